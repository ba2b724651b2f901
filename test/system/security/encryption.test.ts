// Tier: system
/**
 * An eavesdropper records everything that replicas and clients send each other while a cluster is founded, serves
 * clients, transfers its state, changes its members and saves a snapshot. The recording shows no key and no value, and
 * all static keys together do not decrypt it later (protocol section 2, "Encryption").
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { transformSync } from "esbuild";
import { expect, onTestFinished, test, vi } from "vitest";
import { adminGet, askerOf } from "../../../admin/members/admin-port.ts";
import { fromHex, hex, latin1 } from "../../../protocol/base/bytes.ts";
import { type Identity, parseKeyFile } from "../../../protocol/crypto/identity.ts";
import { temporaryFolder } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { change, prepared } from "../../support/joining.ts";
import { fetched, filledCluster, write } from "../../support/lost-data.ts";
import { record } from "./recorder.ts";
import {
  bytesOn,
  decrypted,
  filesWith,
  handshakeOf,
  isLinkOf,
  KINDS,
  type Recorded,
  recordedIn,
  wordsIn,
} from "./recording.ts";

const KEY = "keyseen";
const VALUE = "valueseen";
/** Parts of the records that `filledCluster` writes. */
const RECORD = ["record/", "xxxxxxxxxxxx"];
const WORDS = [KEY, VALUE, ...RECORD];
const RECORDS = 640;
/** Each record has more than 1,000 bytes. */
const STATE_BYTES_MIN = RECORDS * 1_000;

/** Records this process and every program that the test starts. Returns the folder with the recordings. */
function recordAll(): string {
  const folder = temporaryFolder();
  const recordings = join(folder, "recordings");
  mkdirSync(recordings);
  const recorder = join(folder, "recorder.mjs");
  const source = readFileSync(new URL("./recorder.ts", import.meta.url), "utf8");
  writeFileSync(recorder, transformSync(source, { loader: "ts" }).code);
  vi.stubEnv("QUORATE_RECORDING", recordings);
  vi.stubEnv("NODE_OPTIONS", `--import=${pathToFileURL(recorder).href}`);
  const stop = record(recordings);
  onTestFinished(() => {
    stop();
    vi.unstubAllEnvs();
  });
  return recordings;
}

function identityIn(path: string): Identity {
  return parseKeyFile(readFileSync(path, "utf8"), path).identity;
}

test("captured traffic reveals no stored key or value, and cannot be decrypted later with the replicas' static keys", async () => {
  const folder = recordAll();
  // Each step checks that the recording has at least as many bytes as the step must have sent.
  const bytesOf = (wanted: (each: Recorded) => boolean): number => bytesOn(recordedIn(folder).filter(wanted));
  const filled = await filledCluster({ records: RECORDS, together: 2 });
  const { cluster } = filled;
  const kv = await cluster.connect();
  await kv.put(KEY, VALUE.repeat(20_000));
  expect((await kv.get(KEY))?.value.length).toBe(20_000 * VALUE.length);
  expect(bytesOf(({ kind }) => kind === "client")).toBeGreaterThan(STATE_BYTES_MIN);
  expect(bytesOf(({ kind }) => kind === "link")).toBeGreaterThan(STATE_BYTES_MIN);

  await cluster.wipe(3);
  const before = bytesOf((each) => isLinkOf(each, 3));
  await cluster.startOne(3);
  await write(filled, 40);
  await cluster.votes(3);
  await eventually(() => fetched(cluster, 3));
  expect(bytesOf((each) => isLinkOf(each, 3)) - before).toBeGreaterThan(STATE_BYTES_MIN);

  const joined = await prepared(cluster, 4);
  await change(cluster, ["add", join(joined.folder, "join.json")]);
  await kv.put(KEY, VALUE.repeat(20_001));
  await eventually(async () => bytesOf((each) => isLinkOf(each, 4)) > STATE_BYTES_MIN);

  const file = join(cluster.folder, "saved.qsnap");
  const beforeSaving = bytesOf(({ kind }) => kind === "client");
  expect(await cluster.kv(["snapshot", "save", file], { timeoutMs: 120_000 })).toMatchObject({ code: 0 });
  // The file has the data as it is, so the recording would have it, too, if it were not encrypted.
  const saved = readFileSync(file);
  for (const word of WORDS) expect(saved.includes(word), word).toBe(true);
  expect(bytesOf(({ kind }) => kind === "client") - beforeSaving).toBeGreaterThan(STATE_BYTES_MIN);
  // `kv` falls back to the admin port.
  const asker = askerOf(cluster.file.clusterId, identityIn(join(cluster.directory, "client.key")));
  const sealed = { asker, secret: true, timeoutMs: 60_000, bytesMax: 1 << 20 };
  expect(await adminGet(cluster.member(0), "/status", sealed)).toMatchObject({ problem: null });

  const recorded = recordedIn(folder);
  expect(filesWith(folder, WORDS)).toEqual([]);
  for (const each of recorded) expect(wordsIn(each, WORDS)).toEqual([]);

  // The handshakes of clients and administrators use no static key of theirs. So only the keys of the replicas can help
  // to decrypt them.
  const folders = [...cluster.ids.map((id) => cluster.home(id)), joined.folder];
  const keys = folders.map((home) => identityIn(join(home, "replica.key")));
  const stolen = { cluster: latin1(fromHex(cluster.file.clusterId)), replicas: new Map(keys.entries()) };
  for (const kind of KINDS) {
    const connections = recorded.filter((each) => each.kind === kind && handshakeOf(each)[0].length > 0);
    const handshakes = connections.map((each) => decrypted(each, stolen));
    expect(handshakes.length, kind).toBeGreaterThan(0);
    // The stolen keys decrypt every first message, which has no data of the store. The second message needs an
    // ephemeral key, and the keys of all frames are computed from the key of the second message.
    expect(
      handshakes.filter(([first, second]) => first === null || second !== null),
      kind,
    ).toEqual([]);
  }

  // No ephemeral key is used twice, and none of them is a static key.
  const messages = recorded.filter(({ kind }) => kind !== null).flatMap((each) => handshakeOf(each));
  const ephemeral = messages.filter(({ length }) => length >= 32).map((message) => hex(message.subarray(0, 32)));
  const users = ["client.key", "admin.key"].map((name) => identityIn(join(cluster.directory, name)));
  const lasting = [...keys, ...users].map(({ boxKey }) => hex(boxKey));
  expect(new Set([...lasting, ...ephemeral]).size).toBe(lasting.length + ephemeral.length);
}, 240_000);
