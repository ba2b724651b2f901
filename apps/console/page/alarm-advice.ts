/**
 * What to do about each alarm. The texts are those of the table in docs/operating/troubleshooting.md; a test compares
 * them.
 */
export const ALARM_ADVICE: Readonly<Record<string, string>> = {
  CERTIFICATE: "install a valid certificate and its key; `detail` says what is wrong",
  CLOCK_WRONG: "correct the clock that is wrong",
  CLUSTER_MISMATCH:
    "restore the original `cluster.json` on the replica that differs, and run `kv recover --replica ID` there",
  CONNECTIONS_FULL:
    "raise the limit: see docs/operating/sizing.md. An admin port never has more than 256, so find the program that holds them",
  CONTRADICTION: "check the file with `kv verify`, and keep it: see docs/operating/recovery.md",
  CUT_OFF:
    "check this replica's network: firewalls, packet loss, and whether large packets pass (MTU). If several replicas have the alarm, check the members that it names",
  DISK_FULL: "free up what the alarm names; keys cannot be deleted in this state",
  DISK_LOW:
    "free up disk space, or delete keys and then run `kv compact --all`; in a multi-party cluster, add `--propose`",
  DISK_SLOW: "check the device, its I/O limits, and what else uses it",
  DISK_STALLED: "check the device, its mount and the kernel log. The replica resumes when the disk responds",
  DUPLICATE_REPLICA:
    "stop the duplicate permanently. If there is none, check the network between the two replicas; the reporting replica may also be faulty",
  LEVEL_LOW: "once all members run this release, run `kv view upgrade`: see docs/operating/upgrading.md",
  LOG_FILE_LOST:
    "exclude the data directory from log rotation and cleanup jobs. If the disk is full, free up space before you restart",
  MEMORY_LOW: "see docs/operating/sizing.md",
  NOT_VOTING:
    "if it is fetching a large checkpoint, wait, and follow its progress in `recovery`; otherwise check its log, links and clock",
  OTHER_HISTORY: "see docs/operating/recovery.md",
  PORT_UNAVAILABLE: "correct the address with `kv view set-address`, or free the port and restart the replica",
  QUOTAS_TOO_LARGE: "give the replica more disk or memory, or lower the quotas with `kv rule quota`",
  REPAIRED:
    "check the disk, unless you ran `kv recover`. If the alarm names old files, delete them when you know the cause. Once it says that recovery is complete, restart the replica to clear it",
  ROLLED_BACK:
    "find out whether an old copy was restored, or the disk lost writes. Once the alarm says that recovery is complete, restart the replica to clear it",
  ROOT_MISMATCH:
    "check the disk of the replica that differs from the others. It repairs itself only if a quorum of the others agrees; otherwise see STATE_SPLIT",
  STATE_SPLIT: "do not run `kv recover`, and keep your earlier backups: see docs/operating/recovery.md",
  VIEWS_MISSING: "wait, or copy an administrator's `cluster.json.views` to `data/journal/VIEWS` and restart",
  SNAPSHOT_MISSING: "wait, or copy `charter.json` or `data/snapshot` from a founding member and restart",
  TIME_AHEAD:
    "correct the clocks; then wait as long as `kv status` says, or restore the cluster: see docs/operating/troubleshooting.md",
  UNREACHABLE:
    "check `listen.host` and the firewall, that the other replicas are running, and that no copy of this replica is running at its address",
};
