/** Planted bugs in settings from environment variables, and in the rotation of backups. */
import type { Mutation } from "./mutation.ts";

const CONFIG = "server/config.ts";
const VARIABLES = ["test/unit/config/variables.test.ts"];

export const DEPLOYMENT_BUGS: readonly Mutation[] = [
  {
    name: "open-admin-port-without-a-file",
    rule: "2: a replica without node.yaml asks callers on other machines for a key",
    changes: [{ file: CONFIG, find: "{ format: 1, admin: {} }", replace: "{ format: 1 }" }],
    suite: "unit",
    tests: VARIABLES,
  },
  {
    name: "variable-replaces-its-group",
    rule: "a variable changes only its own setting",
    changes: [
      { file: "protocol/config/setting-variables.ts", find: "withSetting(former, ", replace: "withSetting({}, " },
    ],
    suite: "unit",
    tests: VARIABLES,
  },
];
