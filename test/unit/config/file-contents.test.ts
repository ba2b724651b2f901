/** The content of key and cluster files in variables, and what users give as a path by mistake. */
import { readFileSync, writeFileSync } from "node:fs";
import { inspect } from "node:util";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { writeCluster } from "../../../cli/local/write-cluster.ts";
import {
  connect,
  identityFromKeyFile,
  newIdentity,
  optionsFromEnvironment,
  QuorateError,
} from "../../../client/index.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { keyFileText } from "../../../protocol/crypto/identity.ts";
import { readSettings } from "../../../server/config.ts";
import { kv, temporaryFolder } from "../cli/streams.ts";

const folder = temporaryFolder();
const cluster = folder.in("c/cluster.json");
const node = folder.in("c/replica-0/node.yaml");
const keys = newIdentity();
const text = keyFileText("client", keys);
const FORMS = {
  text,
  "one quoted line": `'${JSON.stringify(JSON.parse(text))}'`,
  base64: btoa(text),
  "wrapped base64": btoa(text).replace(/.{60}/g, "$&\r\n"),
  "base64 of UTF-16": Buffer.from(`\ufeff${text}`, "utf16le").toString("base64"),
};
const MANGLED = {
  "unquoted text": text.replaceAll('"', ""),
  "escaped text": JSON.stringify(text),
  "a URL": encodeURIComponent(text),
};
const BARE = { hex: Buffer.from(text).toString("hex"), "its seed": hex(keys.signSeed) };

beforeAll(async () => {
  const options = { replicas: 1, hosts: ["127.0.0.1"], basePort: 7_000, signedRequests: false };
  await writeCluster({ directory: folder.in("c"), clients: "open", ...options });
});
afterAll(folder.remove);

function nodeFileWith(setting: string, value: string): string {
  const path = folder.in("node.yaml");
  writeFileSync(
    path,
    readFileSync(node, "utf8").replace(new RegExp(`${setting}:.*`), `${setting}: ${JSON.stringify(value)}`),
  );
  return path;
}

describe("content in a variable", () => {
  test.each(Object.entries(FORMS))("the SDK and kv read a key as %s", async (_, KV_IDENTITY_DATA) => {
    expect(hex(identityFromKeyFile(KV_IDENTITY_DATA).signSeed)).toBe(hex(keys.signSeed));
    expect(optionsFromEnvironment({ KV_IDENTITY_DATA })).toEqual({
      cluster: ".kv/cluster.json",
      identity: identityFromKeyFile(text),
    });
    expect((await kv(["id", "-o", "json"], { env: { KV_IDENTITY_DATA } })).out).toContain(hex(keys.signKey));
  });

  test("a path in an option takes precedence, and one in a variable is refused as ambiguous", async () => {
    const KV_IDENTITY = folder.in("c/client.key");
    const expected = await kv(["id", KV_IDENTITY]);
    expect(await kv(["id", "--identity", KV_IDENTITY], { env: { KV_IDENTITY_DATA: text } })).toEqual(expected);
    const [env, both] = [{ KV_IDENTITY, KV_IDENTITY_DATA: text }, "KV_IDENTITY and KV_IDENTITY_DATA are both set"];
    expect(await kv(["id"], { env })).toEqual({ code: 2, out: "", err: expect.stringContaining(both) });
    expect(() => optionsFromEnvironment(env)).toThrow(both);
  });

  test.each(["KV_CLUSTER", "KV_CLUSTER_DATA", "KV_IDENTITY", "KV_IDENTITY_DATA"])(
    "an empty %s selects no default",
    (name) => {
      expect(() => optionsFromEnvironment({ [name]: "" })).toThrow(`${name} is empty`);
      expect(optionsFromEnvironment({ KV_CLUSTER: "c.json", KV_CLUSTER_DATA: "" })).toEqual({ cluster: "c.json" });
    },
  );

  test("an error names the variable", async () => {
    expect(() => optionsFromEnvironment({ KV_CLUSTER_DATA: text })).toThrow(/^KV_CLUSTER_DATA contains a secret key/);
    expect(() => optionsFromEnvironment({ KV_IDENTITY_DATA: keyFileText("replica", keys) })).toThrow(
      /^KV_IDENTITY_DATA holds a replica's/,
    );
    const env = { KV_CLUSTER_DATA: readFileSync(cluster, "base64") };
    expect((await kv(["id"], { env })).err).toContain("set KV_IDENTITY_DATA");
  });
});

test("the SDK refuses a viewFile that holds something else", async () => {
  for (const viewFile of [cluster, folder.in("c/admin.key")])
    await expect(connect({ cluster, identity: folder.in("c/client.key"), viewFile })).rejects.toThrow(
      "holds something else",
    );
});

describe("a key in place of a path", () => {
  test.each(Object.entries({ ...FORMS, ...MANGLED, ...BARE }))(
    "the SDK and kv do not repeat it as %s",
    async (_, secret) => {
      const said = [
        await connect({ cluster, identity: secret }).catch(inspect),
        await connect({ cluster: secret }).catch(inspect),
        (await kv(["id"], { env: { KV_IDENTITY: secret } })).err,
        (await kv(["id", "--cluster", secret])).err,
        (await kv(["id", secret])).err,
      ];
      for (const message of said) {
        expect(message).toMatch(/(not|must be) a path/);
        for (const piece of secret.match(/\w{16}/g) ?? []) expect(message).not.toContain(piece);
      }
    },
  );

  test.each(Object.entries({ ...FORMS, ...MANGLED }))("a replica does not repeat it as %s", (_, secret) => {
    const refusal = /^\S+ contains a secret key, not a path; [a-z ]+$/;
    expect(() => readSettings(secret, { env: {} })).toThrow(refusal);
    expect(() => readSettings(node, { env: { QUORATE_KEY_FILE: secret } })).toThrow(refusal);
    expect(() => readSettings(nodeFileWith("keyFile", secret), { env: {} })).toThrow(refusal);
  });

  test("connect says what to pass instead of parsed JSON or bytes", async () => {
    for (const identity of [JSON.parse(text), Buffer.from(text)]) {
      const connecting = connect({ cluster, identity });
      await expect(connecting).rejects.toBeInstanceOf(QuorateError);
      await expect(connecting).rejects.toThrow("identityFromKeyFile(text)");
    }
  });
});

test.each([0, Number.NaN])("connect refuses a connectTimeoutMs of %s", async (connectTimeoutMs) => {
  await expect(connect({ cluster, connectTimeoutMs })).rejects.toThrow("above 0 for connectTimeoutMs");
});

test("kv and a replica refuse a path that begins with a tilde", async () => {
  expect((await kv(["id", "--identity=~/a.key"])).err).toMatch(/^kv: --identity begins with ~,/);
  expect((await kv(["id", "~ada/a.key"])).err).toMatch(/^kv: FILE begins with ~ada,/);
  for (const path of ["./~/a.key", "~a.key"]) expect((await kv(["id", path])).err).not.toContain("begins with");
  expect(() => readSettings(nodeFileWith("dataDir", "~/data"), { env: {} })).toThrow(/^dataDir begins with ~,/);
  expect(() => readSettings(node, { env: { QUORATE_DATA_DIR: "~" } })).toThrow(/^QUORATE_DATA_DIR begins/);
});
