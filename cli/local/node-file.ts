/** The node.yaml that `kv` writes for a new replica. */
import { stringify as yamlText } from "yaml";
import type { NodeFile } from "../../server/config.ts";

type Place = Pick<NodeFile, "replica" | "cluster" | "join" | "listen">;

export function nodeFileText(title: string, { listen, ...place }: Place, mirrored?: readonly string[] | null): string {
  const file: NodeFile = {
    format: 1,
    ...place,
    keyFile: "replica.key",
    dataDir: "data",
    ...(listen ? { listen } : {}),
    admin: { access: "local" },
    logLevel: "info",
    requestTimeoutMs: 1_000,
    ...(mirrored ? { mirrored: [...mirrored] } : {}),
  };
  return `# ${title}; paths are relative to this file.\n${yamlText(file)}`;
}
