/** Planted bugs in settings from environment variables, the rotation of backups, and the volumes of the chart. */
import type { Mutation } from "./mutation.ts";

const CONFIG = "server/config.ts";
const VARIABLES = ["test/unit/config/variables.test.ts"];
const BACKUP = "deploy/backup.sh";
const BACKUPS = ["test/unit/deploy/backup.test.ts"];
const PREPARE = "deploy/helm/quorate/files/prepare.sh";
const VOLUMES = ["test/unit/deploy/prepare.test.ts"];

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
  {
    name: "backup-of-a-former-view-counts",
    rule: "only a current backup pushes out an older one",
    changes: [{ file: BACKUP, find: "verify --current", replace: "verify" }],
    suite: "unit",
    tests: BACKUPS,
  },
  {
    name: "damaged-backup-counts",
    rule: "a damaged backup never pushes out a good one",
    changes: [{ file: BACKUP, find: 'sha256sum --check --status "$old.sha256"', replace: "true" }],
    suite: "unit",
    tests: BACKUPS,
  },
  {
    name: "lost-volume-has-never-voted",
    rule: "4: a replica on a new volume may have voted",
    changes: [{ file: PREPARE, find: '[ "$(date +%s)" -lt ', replace: "[ 0 -lt " }],
    suite: "unit",
    tests: VOLUMES,
  },
  {
    name: "secret-brings-back-an-erased-key",
    rule: "7: the keys of a removed replica stay erased",
    changes: [
      {
        file: PREPARE,
        find: 'copy "$home" cluster.json.addresses',
        replace: 'copy "$home" cluster.json.addresses replica.key',
      },
    ],
    suite: "unit",
    tests: VOLUMES,
  },
];
