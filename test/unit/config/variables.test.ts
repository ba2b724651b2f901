/** Settings from environment variables: their names, their precedence, and that every error names the variable. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { writeCluster } from "../../../cli/local/write-cluster.ts";
import { writeNextKeys } from "../../../cli/local/write-member.ts";
import { readIdentityFile } from "../../../client/files/identity-file.ts";
import { describesReplica } from "../../../protocol/config/setting-variables.ts";
import { loadServerConfig, readSettings, SETTINGS } from "../../../server/config.ts";
import { kv } from "../cli/streams.ts";

const top = mkdtempSync(join(tmpdir(), "quorate-variables-"));
const folder = join(top, "cluster");
const file = join(folder, "replica-1", "node.yaml");
const own = {
  QUORATE_REPLICA: "2",
  QUORATE_CLUSTER: join(folder, "cluster.json"),
  QUORATE_KEY_FILE: join(folder, "replica-2", "replica.key"),
  QUORATE_DATA_DIR: join(folder, "replica-2", "data"),
};

beforeAll(async () => {
  const options = { replicas: 4, hosts: ["127.0.0.1"], basePort: 7_000, signedRequests: false };
  await writeCluster({ directory: folder, clients: "open", ...options });
});
afterAll(() => rmSync(top, { recursive: true, force: true }));

describe("server environment variables", () => {
  test("cover every setting, and override node.yaml", () => {
    const env = {
      QUORATE_FORMAT: "1",
      QUORATE_REPLICA: "3",
      QUORATE_CLUSTER: "/c",
      QUORATE_JOIN: "/j",
      QUORATE_KEY_FILE: "/k",
      QUORATE_DATA_DIR: "/d",
      QUORATE_LISTEN_HOST: "::",
      QUORATE_LISTEN_ADMIN_HOST: "10.0.0.1",
      QUORATE_ADMIN_ACCESS: "all",
      QUORATE_ADMIN_TOKEN_FILE: "/t",
      QUORATE_TLS_CERT_FILE: "/tc",
      QUORATE_TLS_KEY_FILE: "/tk",
      QUORATE_LOG_LEVEL: "warn",
      QUORATE_WORKERS: "2",
      QUORATE_REQUEST_TIMEOUT_MS: "5000",
      QUORATE_BANDWIDTH_MBIT_MIN: "2.5",
      QUORATE_DISK_RESERVE_BYTES: "0",
      QUORATE_CHECKPOINT_PERIOD: "128",
      QUORATE_BATCH_REQUESTS_MAX: "7",
      QUORATE_BATCH_BYTES_MAX: "2048",
      QUORATE_MIRRORED: "pub/, keys/",
    };
    expect(SETTINGS.map(({ variable }) => variable)).toEqual(Object.keys(env));
    expect(readSettings(file, { env }).node).toEqual({
      ...{ format: 1, replica: 3, cluster: "/c", join: "/j", keyFile: "/k", dataDir: "/d", logLevel: "warn" },
      ...{ workers: 2, bandwidthMbitMin: 2.5, requestTimeoutMs: 5_000, diskReserveBytes: 0, checkpointPeriod: 128 },
      listen: { host: "::", adminHost: "10.0.0.1" },
      admin: { access: "all", tokenFile: "/t" },
      tls: { certFile: "/tc", keyFile: "/tk" },
      batch: { requestsMax: 7, bytesMax: 2_048 },
      mirrored: ["pub/", "keys/"],
    });
  });

  test("override one nested setting without resetting its siblings from node.yaml", () => {
    const other = join(folder, "replica-1", "other.yaml");
    writeFileSync(other, `${readFileSync(file, "utf8")}listen: { host: 10.0.0.1, adminHost: 127.0.0.1 }\n`);
    const { listen } = loadServerConfig(other, { env: { QUORATE_LISTEN_ADMIN_HOST: "0.0.0.0" } });
    expect(listen).toMatchObject({ host: "10.0.0.1", adminHost: "0.0.0.0" });
  });

  test("resolve relative paths against the working directory, not node.yaml", () => {
    const env = { QUORATE_DATA_DIR: relative(process.cwd(), own.QUORATE_DATA_DIR), QUORATE_JOIN: "12" };
    const { node } = readSettings(file, { env });
    expect([node.dataDir, node.join]).toEqual([own.QUORATE_DATA_DIR, join(process.cwd(), "12")]);
  });

  test("suffice without node.yaml, in which case admin access defaults to local", () => {
    expect(loadServerConfig(null, { env: own })).toMatchObject({
      file: "",
      replica: 2,
      dataDir: own.QUORATE_DATA_DIR,
      admin: { access: "local", token: null },
      warnings: [],
    });
    expect([describesReplica(own), describesReplica({ ...own, QUORATE_CLUSTER: undefined })]).toEqual([true, false]);
  });

  test("QUORATE_CONFIG selects the configuration file unless the command line names one", () => {
    const env = { QUORATE_CONFIG: join(folder, "replica-3", "node.yaml") };
    expect([loadServerConfig(null, { env }).replica, loadServerConfig(file, { env }).replica]).toEqual([3, 1]);
    expect(describesReplica(env)).toBe(true);
    expect(() => loadServerConfig(null, { env: { QUORATE_CONFIG: "none" } })).toThrow(/^QUORATE_CONFIG: .*not exist/);
  });

  test.each(["\r", "  ", " \t\r"])("may end in %j, as in a .env file", (end) => {
    const env = {
      ...own,
      QUORATE_CONFIG: file,
      QUORATE_WORKERS: "2",
      QUORATE_LOG_LEVEL: "warn",
      QUORATE_LISTEN_HOST: "::",
      QUORATE_MIRRORED: '["a ","b"]',
    };
    const padded = Object.fromEntries(Object.entries(env).map(([name, text]) => [name, text + end]));
    expect(readSettings(null, { env: padded }).node).toEqual(readSettings(null, { env }).node);
    expect(readSettings(null, { env: padded }).node.mirrored).toEqual(["a ", "b"]);
  });

  test("tell kv init --rotate-key where the key file is", () => {
    expect(writeNextKeys(null, own)).toEqual({
      replica: 2,
      keyFile: `${own.QUORATE_KEY_FILE}.next`,
      rotationFile: join(folder, "replica-2", "rotate.json"),
    });
  });

  test.each([
    ["QUORATE_WORKERS", "is not a number", "many", /must be of type number, not "many"/],
    ["QUORATE_WORKERS", "is not an integer", "1.5", /int/],
    ["QUORATE_WORKERS", "exceeds 64", "65", /64/],
    ["QUORATE_WORKERS", "is empty", "", /is empty/],
    ["QUORATE_FORMAT", "is an unknown format number", "2", /must be 1/],
    ["QUORATE_ADMIN_ACCESS", "is neither local nor all", "none", /"none" is not one of local, all/],
    ["QUORATE_LISTEN_HOST", "includes a port", "10.0.0.1:7000", /specify only 10\.0\.0\.1/],
    ["QUORATE_REPLICA", "is not the id of a member", "9", /9 is not a member/],
    ["QUORATE_CLUSTER", "names a missing file", join(top, "none"), /does not exist/],
    ["QUORATE_KEY_FILE", "names a missing file", join(top, "none"), /does not exist/],
    ["QUORATE_ADMIN_TOKEN_FILE", "names a missing file", join(top, "none"), /does not exist/],
  ])("%s is rejected if it %s, and the error names the variable", (variable, _, text, why) => {
    const load = () => loadServerConfig(file, { env: { [variable]: text } });
    expect(load).toThrow(new RegExp(`^${variable}\\b.*${why.source}`));
  });

  test("an error about a missing TLS key file names its variable", () => {
    const env = { QUORATE_TLS_CERT_FILE: file, QUORATE_TLS_KEY_FILE: join(top, "none") };
    expect(() => loadServerConfig(file, { env })).toThrow(/^QUORATE_TLS_KEY_FILE: .*none does not exist/);
  });

  test("a secret key given instead of a path is rejected without being echoed, also by kv and the SDK", async () => {
    const key = readFileSync(own.QUORATE_KEY_FILE, "utf8");
    const why = "contains a secret key, not a path; specify the path of the key file instead";
    for (const env of [{ QUORATE_KEY_FILE: key }, { QUORATE_TLS_KEY_FILE: "-----BEGIN EC PRIVATE KEY-----\nMHcC" }]) {
      expect(() => loadServerConfig(file, { env })).toThrow(new RegExp(`^${Object.keys(env)} ${why}$`));
    }
    const ran = await kv(["id", "--cluster", own.QUORATE_CLUSTER, "--identity", key]);
    expect(ran.err).toBe(`kv: an argument or variable ${why}\n`);
    await expect(readIdentityFile(key)).rejects.toThrow(
      new RegExp(`^the name of the key file ${why}, or pass identityFromKeyFile\\(text\\)$`),
    );
  });

  test("an error about a missing variable names it", () => {
    const others = { ...own, QUORATE_KEY_FILE: undefined };
    expect(() => loadServerConfig(null, { env: others })).toThrow(/^QUORATE_KEY_FILE is not set; /);
    expect(() => loadServerConfig(null, { env: { ...own, QUORATE_TLS_CERT_FILE: "c" } })).toThrow(
      /^QUORATE_TLS_KEY_FILE is not set/,
    );
  });

  test.each([
    ["QUORATE_LOG_LEVL", "QUORATE_LOG_LEVEL"],
    ["QUORATE_LISTEN_ADMINHOST", "QUORATE_LISTEN_ADMIN_HOST"],
    ["QUORATE_HEAP_MB", "QUORATE_HEAP_MIB"],
    ["QOURATE_WORKERS", "QUORATE_WORKERS"],
    ["quorate_workers", "QUORATE_WORKERS"],
  ])("the misspelled variable %s prevents the start", (variable, meant) => {
    expect(() => loadServerConfig(file, { env: { [variable]: "7" } })).toThrow(`rename it to ${meant}, or unset it`);
  });

  test("a variable that resembles no setting is ignored with a warning", () => {
    expect(loadServerConfig(file, { env: { QUORATE_PORT: "7" } }).warnings).toEqual([
      "the variable QUORATE_PORT is not a setting and is ignored; kv-server --help lists the variables",
    ]);
  });

  test("variables set by Kubernetes, kv or the launcher are ignored without a warning", () => {
    const services = ["QUORATE", "QUORATE_CLUSTER", "QUORATE_LISTEN", "QUORATE_REPLICA_0"].flatMap((name) => [
      [`${name}_SERVICE_HOST`, "10.0.0.9"],
      [`${name}_SERVICE_PORT`, "7000"],
      [`${name}_SERVICE_PORT_CLIENT_0`, "7000"],
      [`${name}_PORT`, "tcp://10.0.0.9:7000"],
      ...["", "_PROTO", "_PORT", "_ADDR"].map((part) => [`${name}_PORT_7000_TCP${part}`, "tcp"]),
    ]);
    const others = { KV_CLUSTER: "x", QUORATE_HEAP_MIB: "300", QUORATE_REPLICAS_HERE: "4", PATH: "/bin" };
    const env = { ...Object.fromEntries(services), ...others, QUORATE_STOP_ON_STDIN_END: "1" };
    expect(loadServerConfig(file, { env })).toEqual(loadServerConfig(file, { env: {} }));
  });
});
