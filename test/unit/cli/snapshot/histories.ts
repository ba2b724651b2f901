/**
 * Histories of a cluster whose keys the test holds: genuine ones, and ones forged with old keys. Each can be written
 * as a snapshot file, or as the data directory of a replica.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { viewsBeside } from "../../../../client/files/view-file.ts";
import { type Digest, hex, utf8 } from "../../../../protocol/base/bytes.ts";
import { encode } from "../../../../protocol/base/codec.ts";
import type { Position } from "../../../../protocol/base/position.ts";
import { clientIdOf, type Identity, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto as crypto } from "../../../../protocol/crypto/node.ts";
import { type Cluster, type ClusterFile, clusterFileText, clusterOf } from "../../../../protocol/membership/cluster.ts";
import { changedView } from "../../../../protocol/membership/next-view.ts";
import { encodeReconfiguration, readyStatement } from "../../../../protocol/membership/reconfiguration.ts";
import { encodeChain, encodeLink, ViewChain } from "../../../../protocol/membership/view-chain.ts";
import { encodeSignedStatement, type Statement, signStatement } from "../../../../protocol/ordering/administration.ts";
import { decodeBatch, encodeBatch, historyDigest } from "../../../../protocol/ordering/batch.ts";
import { encodeManifest, imageHeader, rootOf, rootStatement } from "../../../../protocol/ordering/image.ts";
import {
  acceptStatement,
  encodeMessage,
  imageHeaderSchema,
  writeStatement,
} from "../../../../protocol/ordering/messages.ts";
import { encodeRequest } from "../../../../protocol/ordering/request.ts";
import { type Member, memberOf, type View } from "../../../../protocol/ordering/view.ts";
import { encodeCommand } from "../../../../protocol/store/commands.ts";
import { readClusterFile, readKeyFile } from "../../../../server/config.ts";
import { chunksOf, manifestOf } from "../../../../server/foreign/chunks.ts";
import { Executor } from "../../../../server/service/executor.ts";
import { foundingOf } from "../../../../server/service/executor-options.ts";
import { kvService } from "../../../../server/service/kv-service.ts";
import { SnapshotWriter } from "../../../../server/snapshot/file.ts";
import type { InstanceRecord } from "../../../../storage/base/contract.ts";
import { openStorage } from "../../../../storage/directory/on-disk.ts";
import { kv } from "../streams.ts";

/** Instance i is ordered i seconds later, unless a test names another time. */
export const START_MS = Date.UTC(2030, 0, 1);

type Entries = ReadonlyMap<string, Uint8Array>;

/** The folder of `kv init`, and every key that a replica ever had. */
export class Keys {
  readonly directory: string;
  readonly clusterPath: string;
  readonly file: ClusterFile;
  readonly cluster: Cluster;
  readonly #bySignKey = new Map<string, Identity>();

  private constructor(directory: string) {
    this.directory = directory;
    this.clusterPath = join(directory, "cluster.json");
    this.file = readClusterFile(this.clusterPath);
    this.cluster = clusterOf(crypto, this.file);
    for (const { id } of this.file.members) this.keep(readKeyFile(this.of(id, "replica.key"), "replica"));
  }

  static async create(directory: string, ...options: string[]): Promise<Keys> {
    await kv(["init", "--dir", directory, ...options]);
    return new Keys(directory);
  }

  of(replica: number, name: string): string {
    return join(this.directory, `replica-${replica}`, name);
  }

  keep(identity: Identity): Identity {
    this.#bySignKey.set(hex(identity.signKey), identity);
    return identity;
  }

  identity(view: View, replica: number): Identity {
    return this.#bySignKey.get(hex((memberOf(view, replica) as Member).signKey)) as Identity;
  }

  votes(view: View, replicas: readonly number[], statement: Uint8Array) {
    return replicas.map((replica) => ({
      replica,
      signature: crypto.signer(this.identity(view, replica).signSeed)(statement),
    }));
  }
}

interface Step {
  readonly record: InstanceRecord | null;
  readonly position: Position;
  readonly entries: Entries;
}

interface Ordering {
  readonly timestampMs?: number;
  readonly upgrades?: boolean;
  /** The replicas that sign the certificate; null for a batch that was fetched after it was decided. */
  readonly voters?: readonly number[] | null;
}

/** Immutable, so that two histories can share a prefix. */
export class History {
  readonly keys: Keys;
  readonly chain: ViewChain;
  /** By instance, from 0. */
  readonly #steps: readonly Step[];

  private constructor(keys: Keys, chain: ViewChain, steps: readonly Step[]) {
    this.keys = keys;
    this.chain = chain;
    this.#steps = steps;
  }

  static of(keys: Keys, entries: Iterable<readonly [string, Uint8Array]> = []): History {
    const position = { instance: 0, digest: keys.cluster.genesis, timestampMs: 0 };
    return new History(keys, ViewChain.of(keys.cluster.view), [{ record: null, position, entries: new Map(entries) }]);
  }

  get last(): number {
    return this.#steps.length - 1;
  }

  record(instance: number): InstanceRecord {
    return this.#step(instance).record as InstanceRecord;
  }

  put(key: string | Uint8Array, value: string | Uint8Array, ordering: Ordering = {}): History {
    const bytes = (given: string | Uint8Array) => (typeof given === "string" ? utf8(given) : given);
    const command = encodeCommand({ type: "put", key: bytes(key), value: bytes(value), ifRevision: null });
    return this.decide([this.request("ordered", command)], ordering);
  }

  administer(type: Statement["type"], body: Uint8Array): History {
    return this.decide([this.request("administer", this.statement(type, body))], { upgrades: type === "upgrade" });
  }

  /** Signed by the administrator, for the next instance. */
  statement(type: Statement["type"], body: Uint8Array): Uint8Array {
    const { signKey, signSeed } = readKeyFile(join(this.keys.directory, "admin.key"), "admin");
    const statement = { type, number: this.last + 1, notAfterMs: 2 * START_MS, body };
    const signed = signStatement(this.keys.cluster.id, statement, [{ signKey, sign: crypto.signer(signSeed) }]);
    return encodeSignedStatement(signed);
  }

  get client(): Digest {
    return clientIdOf(crypto, readKeyFile(join(this.keys.directory, "client.key"), "client"));
  }

  /** For the next instance. */
  request(kind: "ordered" | "administer", command: Uint8Array, client = this.client): Uint8Array {
    const numbers = { session: START_MS, sequence: this.last + 1, ackedBelow: 0, deadlineMs: 0 };
    return encodeRequest({ cluster: this.keys.cluster.id, client, ...numbers, kind, commands: [command] });
  }

  /** Rotates the keys of these replicas, which takes one instance and one view each. */
  rotate(...replicas: number[]): History {
    return replicas.reduce((history: History, id) => history.#rotate(id), this);
  }

  /** The same instances with a different view chain. */
  withChain(chain: ViewChain): History {
    return new History(this.keys, chain, this.#steps);
  }

  /** Writes its view chain next to the cluster file, where verifiers read it. */
  publishViews(): void {
    writeFileSync(viewsBeside(this.keys.clusterPath), encodeChain(this.chain));
  }

  /**
   * With the log after `checkpoint` up to `end`, which the next instance certifies. `roots` has, by replica, the
   * instance of the root that it signs in the newest view.
   */
  async writeSnapshot(path: string, parts: { roots: Record<number, number>; checkpoint?: number; end?: number }) {
    const { checkpoint = this.last, end = checkpoint } = parts;
    const { manifest, header } = await this.#image(checkpoint);
    const view = this.chain.newest;
    const writer = await SnapshotWriter.create(path);
    await writer.add("cluster", utf8(clusterFileText(this.keys.file)));
    for (const link of this.chain.linksFrom(0)) await writer.add("link", encodeLink(link));
    await writer.add("header", encode(imageHeaderSchema, header));
    await writer.add("manifest", encodeManifest(manifest));
    for await (const chunk of chunksOf(this.#entries(checkpoint))) await writer.add("chunk", chunk);
    for (let from = checkpoint + 1; from <= end; from++) {
      const { batchDigest, certificate } = this.record(from + 1);
      const log = { from, previous: this.#step(from - 1).position.digest, batches: [this.record(from).batch] };
      const proof = certificate && { links: [batchDigest], certificate };
      await writer.add("history", encodeMessage({ type: "HISTORY", view: view.id, regency: 0, ...log, proof }));
    }
    const roots = [];
    for (const [replica, instance] of Object.entries(parts.roots)) {
      const root = rootOf(crypto, this.chain.genesis, (await this.#image(instance)).header);
      const statement = rootStatement(view.cluster, { view: view.id, instance, root });
      roots.push(...this.keys.votes(view, [Number(replica)], statement).map((vote) => ({ ...vote, instance, root })));
    }
    await writer.addRoots(roots);
    await writer.finish();
  }

  /** As a crash leaves it: the state after `applied`, the journal from `logFrom` on, and the view links. */
  async writeData(
    replica: number,
    parts: { applied: number; logFrom?: number; entries?: Entries; edit?: (record: InstanceRecord) => InstanceRecord },
  ): Promise<void> {
    const { applied, logFrom = 1, edit = (record) => record } = parts;
    const { id: cluster, genesis } = this.keys.cluster;
    const directory = this.keys.of(replica, "data");
    const storage = await openStorage({ directory, founding: { cluster, replica, genesis } });
    const records = this.#steps.flatMap(({ record }) => (record ? [edit(record)] : []));
    await storage.journal.append(records.map((record) => ({ type: "instance", ...record })));
    const { position, entries } = this.#step(applied);
    if (applied > 0) await storage.state.write({ changes: parts.entries ?? entries, applied: position });
    for (const [viewId, link] of this.chain.linksFrom(0).entries()) {
      await storage.state.writeNote(`link ${viewId}`, encodeLink(link));
    }
    if (logFrom > 1) await storage.journal.truncate(logFrom);
    await storage.close();
  }

  entriesAt(instance: number): Entries {
    return this.#step(instance).entries;
  }

  #step(instance: number): Step {
    return this.#steps[instance] as Step;
  }

  async *#entries(instance: number) {
    yield sorted(this.entriesAt(instance));
  }

  async #image(instance: number) {
    const manifest = await manifestOf(crypto, this.#entries(instance));
    return { manifest, header: imageHeader(crypto, this.#step(instance).position, manifest) };
  }

  #rotate(id: number): History {
    const { keys } = this;
    const view = this.chain.newest;
    const { signKey, boxKey, signSeed } = keys.keep(newIdentity(crypto));
    const instance = this.last + 1;
    const claim = { instance: this.last, root: keys.cluster.genesis };
    const member = { ...(memberOf(view, id) as Member), signKey, boxKey };
    const signature = crypto.signer(signSeed)(readyStatement(view.cluster, { view: view.digest, member, ...claim }));
    const change = { type: "rotateKey", id, signKey, boxKey, ready: { ...claim, signature } } as const;
    const resulting = (changedView(crypto, view, { change, instance }) as { view: View }).view.digest;
    const next = this.administer("reconfigure", encodeReconfiguration({ expected: view.digest, resulting, change }));
    const { batch, digest } = next.record(instance);
    const statement = acceptStatement(view.cluster, { view: view.id, regency: 0, instance, digest });
    const previous = this.#step(this.last).position.digest;
    const link = { instance, regency: 0, previous, batch, votes: keys.votes(view, [0, 1, 2], statement) };
    return next.withChain(this.chain.extended(crypto, link) as ViewChain);
  }

  decide(requests: readonly Uint8Array[], ordering: Ordering = {}): History {
    const { cluster } = this.keys;
    const instance = this.last + 1;
    const view = this.chain.newest;
    const { timestampMs = START_MS + 1_000 * instance, voters = view.mode === "cft" ? [] : [0, 1, 2] } = ordering;
    const batch = Uint8Array.from(
      encodeBatch({ instance, timestampMs, requests, upgrades: ordering.upgrades ?? false }),
    );
    const batchDigest = crypto.sha256(batch);
    const { position: applied, entries: before } = this.#step(this.last);
    const digest = historyDigest(crypto, { cluster: cluster.id, instance, previous: applied.digest, batchDigest });
    const executor = new Executor({ crypto, ...foundingOf(cluster), stored: before, applied, service: kvService });
    for (const [key, value] of sorted(before)) executor.loader.load(key, value);
    executor.execute(decodeBatch(crypto, batch), digest);
    const entries = new Map(before);
    for (const [key, value] of executor.takeGroup()?.changes ?? []) {
      if (value) entries.set(key, Uint8Array.from(value));
      else entries.delete(key);
    }
    const place = { view: view.id, regency: 0, instance, digest };
    const certificate = voters && { ...place, votes: this.keys.votes(view, voters, writeStatement(cluster.id, place)) };
    const record = { ...place, batchDigest, batch, certificate };
    return new History(this.keys, this.chain, [...this.#steps, { record, position: executor.applied, entries }]);
  }
}

function sorted(entries: Entries): [string, Uint8Array][] {
  return [...entries].sort(([a], [b]) => (a < b ? -1 : 1));
}

/** The values of the keys that `kv snapshot dump` prints. */
export async function dumpedValues(path: string): Promise<Record<string, string>> {
  const { out } = await kv(["snapshot", "dump", path]);
  const lines = out.trim().split("\n");
  const records = lines.map((line) => JSON.parse(line) as { type: string; key: string; value: string });
  return Object.fromEntries(records.filter(({ type }) => type === "key").map(({ key, value }) => [key, value]));
}
