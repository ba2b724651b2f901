/**
 * A cluster that serves a `History` to a real follower, with members that can lie or be silent, and an archive of it.
 */
import { readdirSync } from "node:fs";
import { dirname } from "node:path";
import { onTestFinished } from "vitest";
import type { Finding } from "../../../../apps/audit/walk.ts";
import { ArchiveWriter } from "../../../../apps/audit/writer.ts";
import type { Fetched } from "../../../../apps/backup/admin-client.ts";
import { type FollowEvent, type FollowedCluster, Follower } from "../../../../cli/audit/follower.ts";
import { nodeCrypto as crypto } from "../../../../protocol/crypto/node.ts";
import type { ViewChain } from "../../../../protocol/membership/view-chain.ts";
import { encodeUpgrade } from "../../../../protocol/ordering/administration.ts";
import type { MessageOf } from "../../../../protocol/ordering/messages.ts";
import { encodeStoreCommand, type StoreCommand } from "../../../../protocol/store/store-commands.ts";
import { verifySnapshot } from "../../../../server/snapshot/verify.ts";
import { History, Keys } from "../snapshot/histories.ts";
import { kv, temporaryFolder } from "../streams.ts";

export function ordered(history: History, ...commands: StoreCommand[]): History {
  return commands.reduce(
    (each, command) => each.decide([each.request("ordered", encodeStoreCommand(command))]),
    history,
  );
}

/** Upgrades to level 6, which takes six instances. */
export function atLevel6(history: History): History {
  return [1, 2, 3, 4, 5, 6].reduce((each, level) => each.administer("upgrade", encodeUpgrade(level)), history);
}

export function puts(history: History, count: number, value = "v"): History {
  return Array.from({ length: count }).reduce((each: History) => each.put(`key/${each.last + 1}`, value), history);
}

/** A log segment as a replica sends it: at most three batches. The history's newest batch stays unproven. */
export function segment(history: History, from: number): MessageOf<"HISTORY"> {
  const to = Math.min(from + 2, history.last);
  const batches = Array.from({ length: to - from + 1 }, (_, at) => history.record(from + at).batch);
  const { certificate, batchDigest } = history.record(Math.min(to + 1, history.last));
  const previous = from === 1 ? history.keys.cluster.genesis : history.record(from - 1).digest;
  const proof = certificate && { links: to < history.last ? [batchDigest] : [], certificate };
  return { type: "HISTORY", view: 0, regency: 0, from, previous, batches, proof };
}

export interface Behaviour {
  readonly silent?: true;
  readonly status?: number;
  readonly offer?: Partial<MessageOf<"OFFER">>;
  readonly send?: (from: number) => MessageOf<"HISTORY"> | null | Promise<MessageOf<"HISTORY">>;
}

export interface Checked {
  readonly code: number;
  readonly whole: boolean;
  readonly instance: number;
  readonly findings: readonly Finding[];
  readonly remarks: readonly string[];
  readonly receipts: readonly { readonly verdict: string; readonly why: string | null }[];
  readonly executed: readonly { readonly after: { instance: number }; readonly last: { instance: number } }[];
}

export class Audited {
  readonly keys: Keys;
  readonly in: (name: string) => string;
  readonly directory: string;
  history: History;
  logFirst = 1;
  /** The instance of a snapshot, if it is not the newest. */
  snapshotAt: number | undefined;
  /** What the cluster does while a snapshot is saved. */
  whileSaving: ((history: History) => History) | undefined;
  fileBytes: number | undefined;
  readonly members = new Map<number, Behaviour>();
  readonly events: FollowEvent[] = [];
  readonly said: string[] = [];

  private constructor(keys: Keys, inFolder: (name: string) => string) {
    this.keys = keys;
    this.in = inFolder;
    this.directory = inFolder("archive");
    this.history = History.of(keys);
  }

  static async create(...options: string[]): Promise<Audited> {
    const folder = temporaryFolder();
    onTestFinished(folder.remove);
    return new Audited(await Keys.create(folder.in("cluster"), ...options), folder.in);
  }

  get files(): string[] {
    return readdirSync(this.directory)
      .filter((name) => !name.startsWith("."))
      .sort();
  }

  open(): Promise<ArchiveWriter> {
    const { directory, fileBytes } = this;
    const onRemark = (text: string): void => void this.said.push(text);
    return ArchiveWriter.open({ crypto, directory, clusterFile: this.keys.file, onRemark, fileBytes });
  }

  async following(
    use: (follower: Follower, archive: ArchiveWriter) => Promise<void>,
    graceMs = 600_000,
  ): Promise<void> {
    const archive = await this.open();
    const follower = new Follower({
      ...{ crypto, archive, cluster: this.#cluster(archive.chain), hasFirstState: true, graceMs },
      onEvent: (event) => this.events.push(event),
      onTrouble: (text) => this.said.push(text),
    });
    await use(follower, archive).finally(() => archive.close());
  }

  /** Like `kv audit follow --once`, which orders an empty batch. */
  once(history = this.history, { waitMs = 60_000, graceMs = 600_000 } = {}): Promise<void> {
    this.history = history;
    return this.following((follower) => follower.catchUp(waitMs), graceMs);
  }

  async check(...more: string[]): Promise<Checked> {
    const { code, out, err } = await kv([
      "audit",
      "check",
      this.directory,
      "-o",
      "json",
      ...more,
      ...(more.includes("--cluster") ? [] : ["--any-cluster"]),
    ]);
    if (out === "") throw new Error(err);
    return { code, ...JSON.parse(out) };
  }

  async findings(...more: string[]): Promise<string[]> {
    return (await this.check(...more)).findings.map(({ type }) => type);
  }

  #cluster(archived: ViewChain): FollowedCluster {
    let chain = archived;
    const told = async <T>(id: number, answer: (own: Behaviour) => T | null | Promise<T>): Promise<Fetched<T>> => {
      const own = this.members.get(id) ?? {};
      if (own.silent) return await new Promise(() => {});
      const value = own.status === undefined ? await answer(own) : null;
      return value === null
        ? { value: null, problem: "does not offer it", status: own.status }
        : { value, problem: null };
    };
    return {
      known: () => ({ chain, members: chain.newest.members }),
      order: async () => {
        this.history = this.history.decide([]);
        if (this.history.chain.newest.id >= chain.newest.id) chain = this.history.chain;
        return true;
      },
      offer: ({ id }) =>
        told<MessageOf<"OFFER">>(id, ({ offer }) => ({
          ...{
            type: "OFFER",
            view: this.history.chain.newest.id,
            regency: 0,
            wanted: 0,
            newest: null,
            yourWrite: null,
          },
          ...{ decided: this.history.last, logFirst: this.logFirst, logBytes: 0, checkpoints: [], roots: [], ...offer },
        })),
      history: ({ id }, { from }) => told(id, ({ send }) => (send ? send(from) : segment(this.history, from))),
      saveSnapshot: async (file) => {
        if (this.whileSaving) {
          this.history = this.whileSaving(this.history);
          chain = this.history.chain;
        }
        const last = this.snapshotAt ?? this.history.last;
        await this.history.writeSnapshot(file, { roots: { 0: last, 1: last }, checkpoint: last });
        const { summary, state } = await verifySnapshot({
          file,
          crypto,
          clusterFile: null,
          scratchParent: dirname(file),
        });
        await state.close();
        return summary;
      },
    };
  }
}
