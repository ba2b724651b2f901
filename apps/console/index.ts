/** The console: the local server of `kv ui`, and the control server of `kv dev`. */
export type { Changeable, Condition, LocalReplica } from "./conditions.ts";
export { openConsole } from "./console-server.ts";
export { openDevControl } from "./dev-control.ts";
