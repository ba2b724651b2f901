/** The calls of etcd that the API server does not serve, each with the reason that its callers get. */

const MEMBERS = "this API server is the only member that etcd's clients see; change the replicas with: kv view";
const USERS = "this API server uses its own client key and has no users; grant rights with: kv client grant";

export const UNSERVED: Readonly<Record<string, string>> = {
  ...of("etcdserverpb.Cluster", MEMBERS, ["MemberAdd", "MemberRemove", "MemberUpdate", "MemberPromote"]),
  ...of(
    "etcdserverpb.Maintenance",
    "etcd snapshots are not supported; save a Quorate snapshot with: kv snapshot save",
    ["Snapshot"],
  ),
  ...of("etcdserverpb.Maintenance", "etcd downgrades are not supported; see: kv view upgrade", ["Downgrade"]),
  ...of("etcdserverpb.Auth", USERS, [
    "AuthEnable",
    "AuthDisable",
    "UserAdd",
    "UserGet",
    "UserDelete",
    "UserChangePassword",
    "UserGrantRole",
    "UserRevokeRole",
    "RoleAdd",
    "RoleGet",
    "RoleDelete",
    "RoleGrantPermission",
    "RoleRevokePermission",
  ]),
};

function of(service: string, reason: string, calls: readonly string[]): Record<string, string> {
  return Object.fromEntries(calls.map((call) => [`/${service}/${call}`, reason]));
}
