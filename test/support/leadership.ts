/** Waits for a replica that was away. */
import type { TestCluster } from "./cluster.ts";

export const isBack = (cluster: TestCluster, replica: number): Promise<void> => cluster.isBack(replica);
