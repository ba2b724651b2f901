// Tier: slow-unit
/** A replica's configuration: what loads, and that every error is one line that says what to do. */

import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { parse as parseYaml, stringify as yamlText } from "yaml";
import { writeCluster } from "../../../cli/local/write-cluster.ts";
import { type ErrorCode, QuorateError } from "../../../protocol/base/errors.ts";
import { keyFileText, newIdentity } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { loadServerConfig, parseNodeFile, readClusterFile, readKeyFile } from "../../../server/config.ts";
import { eraseKeys } from "../../../server/ports/erase-keys.ts";

let pristine: string;
let folder: string;
let file: string;

beforeAll(async () => {
  pristine = join(mkdtempSync(join(tmpdir(), "quorate-config-")), "cluster");
  await writeCluster({
    directory: pristine,
    replicas: 4,
    hosts: ["127.0.0.1"],
    basePort: 7_000,
    clients: "open",
    signedRequests: false,
  });
});
afterAll(() => rmSync(dirname(pristine), { recursive: true, force: true }));

beforeEach(() => {
  folder = join(mkdtempSync(join(tmpdir(), "quorate-config-")), "cluster");
  cpSync(pristine, folder, { recursive: true });
  file = join(folder, "replica-1", "node.yaml");
});
afterEach(() => rmSync(dirname(folder), { recursive: true, force: true }));

const load = (flags: { logLevel?: string; dataDir?: string } = {}, env: Record<string, string> = {}) =>
  loadServerConfig(file, { flags, env });

const change = (settings: Record<string, unknown>): void => {
  writeFileSync(file, yamlText({ ...(parseYaml(readFileSync(file, "utf8")) as object), ...settings }));
};

const refuses = (action: () => unknown, code: ErrorCode, reason: RegExp): void => {
  let thrown: unknown;
  try {
    action();
  } catch (error) {
    thrown = error;
  }
  expect(thrown).toBeInstanceOf(QuorateError);
  const error = thrown as QuorateError;
  expect(error.message).toMatch(reason);
  expect(error.code).toBe(code);
  expect(error.message).not.toContain("\n");
};

describe("loading a replica's configuration", () => {
  test("loads the files that kv init writes, resolving paths relative to node.yaml", () => {
    const config = load();
    expect(config).toMatchObject({
      file,
      replica: 1,
      clusterPath: join(folder, "cluster.json"),
      keyPath: join(folder, "replica-1", "replica.key"),
      dataDir: join(folder, "replica-1", "data"),
      listen: { host: "127.0.0.1", adminHost: "127.0.0.1", clientPort: 7010, peerPort: 7011, adminPort: 7012 },
      logLevel: "info",
      requestTimeoutMs: 1_000,
      workers: availableParallelism() < 16 ? 0 : 1,
    });
    expect(config.batch.requestsMax).toBeGreaterThan(0);
    expect(config.member.id).toBe(1);
    expect(Buffer.from(config.identity.signKey)).toEqual(Buffer.from(config.member.signKey));
  });

  test("allows listen addresses that differ from the advertised one", () => {
    change({ listen: { host: "0.0.0.0", adminHost: "127.0.0.1" } });
    expect(load().listen).toMatchObject({ host: "0.0.0.0", adminHost: "127.0.0.1" });
    change({ listen: { host: "::" } });
    expect(load().listen).toMatchObject({ host: "::", adminHost: "::" });
  });

  test("reads the optional admin access settings, and rejects a world-readable, short or missing token file", () => {
    expect(load().admin).toEqual({ access: "local", token: null });
    const { admin: _, ...former } = parseYaml(readFileSync(file, "utf8")) as Record<string, unknown>;
    const token = join(dirname(file), "token");
    writeFileSync(token, "0123456789abcdef\n", { mode: 0o600 });
    writeFileSync(file, yamlText(former));
    expect(load().admin).toEqual({ access: "local", token: null });
    change({ admin: { access: "all", tokenFile: "token" } });
    refuses(load, "CONFIG_INVALID", /protects nothing while admin.access is all/);
    change({ admin: { tokenFile: "token" } });
    expect(load().admin).toEqual({ access: "local", token: "0123456789abcdef" });
    chmodSync(token, 0o644);
    refuses(load, "KEY_FILE_PERMISSIONS", /chmod 600/);
    writeFileSync(token, "short", { mode: 0o600 });
    chmodSync(token, 0o600);
    refuses(load, "CONFIG_INVALID", /token.* 16 to 1024/);
    change({ admin: { tokenFile: "nowhere" } });
    refuses(load, "CONFIG_MISSING", /^(?!.*nowhere).*admin.tokenFile/);
  });

  test("prefers flags to environment variables, and environment variables to the file", () => {
    const env = { QUORATE_LOG_LEVEL: "warn", QUORATE_DATA_DIR: "/env/data" };
    change({ logLevel: "debug", dataDir: "elsewhere" });
    expect(load()).toMatchObject({ logLevel: "debug", dataDir: join(folder, "replica-1", "elsewhere") });
    expect(load({}, env)).toMatchObject({ logLevel: "warn", dataDir: "/env/data" });
    const flags = { logLevel: "error", dataDir: "/flag/data" };
    expect(load(flags, env)).toMatchObject({ logLevel: "error", dataDir: "/flag/data" });
  });

  test("accepts a read-only key file and directory", () => {
    chmodSync(join(folder, "replica-1", "replica.key"), 0o400);
    chmodSync(join(folder, "replica-1"), 0o500);
    expect(load().replica).toBe(1);
    chmodSync(join(folder, "replica-1"), 0o700);
  });
});

describe("the node.yaml loader", () => {
  test.each([
    ["a YAML syntax error", "replica: [1", /node\.yaml: not YAML: .*line/],
    ["a duplicate key", "a: 1\na: 2\n", /not YAML: .*unique/],
    ["a YAML alias", "a: &x [1]\nb: *x\n", /node\.yaml/],
    ["an empty file", "", /must contain settings/],
    ["a list instead of settings", "- 1\n", /must contain settings/],
    ["plain text instead of settings", "just text", /must contain settings/],
    ["a file without a replica id", "format: 1\n", /replica: is missing/],
    ["a non-breaking space after a colon", "format:\u00a01\nreplica: 0\n", /line 1 has a non-breaking space/],
    [
      "non-breaking spaces as indentation",
      "# a\u00a0b\nlisten:\n\u00a0\u00a0host: a\n",
      /line 3 has a non-breaking space/,
    ],
    ["a non-breaking space after a value", "format: 1\ndataDir: data\u00a0\n", /line 2 has a non-breaking space/],
    [
      "a zero-width space after a number",
      "format: 1\nreplica: 0\u200b\n",
      /replica: must be of type number, not "0\\u200b"/,
    ],
    ["a quoted format number", "format: '1'\n", /format: must be 1, not "1"/],
  ])("rejects %s", (_, text, reason) => {
    writeFileSync(file, text);
    refuses(load, "CONFIG_INVALID", reason);
  });

  test.each([
    ["an unknown setting", { color: "red" }, /there is no setting "color"/],
    ["a misspelled nested setting", { listen: { hots: "x" } }, /hots/],
    ["an unknown format number", { format: 2 }, /format/],
    ["a negative replica id", { replica: -1 }, /replica/],
    ["a replica id that is a string", { replica: "1" }, /replica/],
    ["a listen host with a port", { listen: { host: "10.0.0.1:7000" } }, /listen\.host: .*specify only 10\.0\.0\.1/],
    [
      "an admin host with a trailing space",
      { listen: { adminHost: "10.0.0.1 " } },
      /listen\.adminHost: .*it contains a space/,
    ],
    ["an empty dataDir", { dataDir: "" }, /dataDir/],
    ["an unknown log level", { logLevel: "loud" }, /logLevel: must be "trace" or .*, not "loud"/],
    ["a negative number of workers", { workers: -1 }, /workers/],
    ["more than 64 workers", { workers: 65 }, /workers/],
    ["a request timeout of only 1 ms", { requestTimeoutMs: 1 }, /requestTimeoutMs/],
    ["a checkpoint period below 128", { checkpointPeriod: 127 }, /checkpointPeriod: .*128/],
    ["a batch limit of 0 requests", { batch: { requestsMax: 0 } }, /batch\.requestsMax/],
  ])("rejects %s, and names the setting", (_, settings, reason) => {
    change(settings);
    refuses(load, "CONFIG_INVALID", reason);
  });

  test("accepts UTF-16 and any line ending, and invalid UTF-8 in a comment but not in a setting", () => {
    const text = readFileSync(file, "utf8").replaceAll("\n", "\r\n");
    writeFileSync(file, Buffer.from(`\ufeff# Zoë\r\n${text}`, "utf16le"));
    const expected = load();
    writeFileSync(file, Buffer.from(`# Zoë\r${text.replaceAll("\r\n", "\r")}`, "latin1"));
    expect(load()).toEqual(expected);
    writeFileSync(file, Buffer.from(text.replace("dataDir: data", "dataDir: Zoë"), "latin1"));
    refuses(load, "CONFIG_INVALID", /a setting is not UTF-8; save the file as UTF-8/);
  });

  test("applies defaults to a minimal file", () => {
    const text = "{format: 1, replica: 0, cluster: c.json, keyFile: k, dataDir: d}";
    expect(parseNodeFile(text, "x")).toMatchObject({ logLevel: "info", listen: {}, requestTimeoutMs: 1_000 });
  });

  test("rejects a replica id that is not a member, a missing file and a directory", () => {
    change({ replica: 9 });
    refuses(load, "CONFIG_INVALID", /replica: 9 is not a member of .*cluster\.json, which has 0, 1, 2, 3/);
    refuses(
      () => loadServerConfig(join(folder, "none.yaml")),
      "CONFIG_MISSING",
      /none\.yaml does not exist; specify a/,
    );
    refuses(() => loadServerConfig(folder), "CONFIG_INVALID", /cannot be read \(EISDIR\)/);
  });

  test("also validates settings from flags and environment variables", () => {
    refuses(
      () => load({}, { QUORATE_LOG_LEVEL: "loud" }),
      "CONFIG_INVALID",
      /^QUORATE_LOG_LEVEL: "loud" is not one of/,
    );
    refuses(() => load({ logLevel: "" }), "CONFIG_INVALID", /^--log-level is empty/);
    refuses(() => load({}, { QUORATE_DATA_DIR: "" }), "CONFIG_INVALID", /QUORATE_DATA_DIR is empty/);
  });
});

describe("the cluster file", () => {
  const cluster = (): string => join(folder, "cluster.json");

  test("is rejected if it is missing, is not JSON, has an invalid field, or has too few replicas for f", () => {
    const text = readFileSync(cluster(), "utf8");
    writeFileSync(cluster(), "nope");
    refuses(load, "CONFIG_INVALID", /cluster\.json is not JSON/);
    writeFileSync(cluster(), text.replace('"f": 1', '"f": 2'));
    refuses(load, "CONFIG_INVALID", /4 replicas cannot tolerate f=2/);
    writeFileSync(cluster(), text.replace('"127.0.0.1"', '"127.0.0.1 "'));
    refuses(
      load,
      "CONFIG_INVALID",
      /members\.0\.host: "127\.0\.0\.1 " is not a host name or address: it contains a space/,
    );
    writeFileSync(cluster(), text.replace('"open"', "true"));
    refuses(load, "CONFIG_INVALID", /clients: must be "open", or a list of client ids/);
    writeFileSync(cluster(), text.replace('"mode"', '"extra": 1, "mode"'));
    refuses(() => readClusterFile(cluster()), "CONFIG_INVALID", /extra/);
    rmSync(cluster());
    refuses(load, "CONFIG_MISSING", /cluster\.json does not exist/);
  });
});

test("a replica refuses to start with an address list that its administrators did not sign", () => {
  const list = join(folder, "cluster.json.addresses");
  expect(load().addresses).toBe(null);
  writeFileSync(list, "not signed by anybody");
  refuses(
    load,
    "CONFIG_INVALID",
    /cluster\.json\.addresses: not an address list signed by this cluster's administrators/,
  );
});

describe("key files", () => {
  const key = (): string => join(folder, "replica-1", "replica.key");

  test.each([0o644, 0o640, 0o604, 0o660].map((mode) => [mode.toString(8), mode] as const))(
    "are rejected with mode %s, which gives others access, and the error gives the chmod command",
    (_, mode) => {
      chmodSync(key(), mode);
      refuses(load, "KEY_FILE_PERMISSIONS", new RegExp(`run: chmod 600 ${key()}$`));
      chmodSync(key(), 0o600);
      expect(load().replica).toBe(1);
    },
  );

  test.each([0o600, 0o400, 0o700].map((mode) => [mode.toString(8), mode] as const))(
    "are accepted with mode %s, whatever the permissions of their directory",
    (_, mode) => {
      chmodSync(key(), mode);
      for (const folderMode of [0o755, 0o777, 0o1777]) {
        chmodSync(dirname(key()), folderMode);
        expect(load().replica).toBe(1);
      }
    },
  );

  test("are checked for the permissions of a symbolic link's target", () => {
    const elsewhere = join(folder, "open");
    mkdirSync(elsewhere, { mode: 0o755 });
    cpSync(key(), join(elsewhere, "k"));
    chmodSync(join(elsewhere, "k"), 0o644);
    rmSync(key());
    symlinkSync(join(elsewhere, "k"), key());
    refuses(load, "KEY_FILE_PERMISSIONS", /chmod 600/);
    chmodSync(join(elsewhere, "k"), 0o600);
    expect(load().replica).toBe(1);
  });

  test("may differ from the cluster file after the first start, unless they are another member's", () => {
    writeFileSync(key(), keyFileText("replica", newIdentity(nodeCrypto)));
    refuses(load, "KEY_FILE_INVALID", /do not match those of replica 1/);
    rmSync(join(folder, "replica-1", "data"), { recursive: true });
    expect(load).not.toThrow();
    cpSync(join(folder, "replica-2", "replica.key"), key());
    refuses(load, "KEY_FILE_INVALID", /do not match those of replica 1/);
  });

  test("are rejected if missing, a directory, corrupt, or made for another role or replica", () => {
    const text = readFileSync(key(), "utf8");
    cpSync(join(folder, "replica-2", "replica.key"), key());
    refuses(load, "KEY_FILE_INVALID", /do not match those of replica 1 in .*cluster\.json/);
    writeFileSync(key(), "garbage");
    refuses(load, "KEY_FILE_INVALID", /not a key file: it is not JSON/);
    writeFileSync(key(), text.replace('"replica"', '"client"'));
    refuses(load, "KEY_FILE_INVALID", /role client; specify a key file for role replica$/);
    writeFileSync(key(), text.replace(/"signKey": "../, '"signKey": "00'));
    refuses(load, "KEY_FILE_INVALID", /do not match its secret keys/);
    rmSync(key());
    refuses(load, "KEY_FILE_UNREADABLE", /does not exist/);
    mkdirSync(key(), { mode: 0o700 });
    refuses(load, "KEY_FILE_UNREADABLE", /is not a file/);
  });

  test("fail to load with REPLICA_RETIRED if they were erased on the replica's removal, until keys are put back", () => {
    const text = readFileSync(key(), "utf8");
    eraseKeys(key());
    expect([existsSync(key()), statSync(`${key()}.retired`).mode & 0o777]).toEqual([false, 0o600]);
    refuses(load, "REPLICA_RETIRED", /^replica 1 was removed from the cluster .* a new replica.*: kv init --join$/);
    // A key file that is its own mount point cannot be deleted, only emptied.
    writeFileSync(key(), "", { mode: 0o600 });
    refuses(load, "REPLICA_RETIRED", /^replica 1 was removed/);
    writeFileSync(key(), text, { mode: 0o600 });
    expect(load().replica).toBe(1);
  });

  test("are loaded only for the role that they were made for", () => {
    expect(readKeyFile(join(folder, "admin.key"), "admin").signKey.length).toBe(32);
    refuses(
      () => readKeyFile(join(folder, "admin.key"), "client"),
      "KEY_FILE_INVALID",
      /role admin; specify a key file for role client$/,
    );
  });
});
