/** A cluster that exists only as keys: it has a cluster file, changes its view, and signs any note, true or not. */
import { type Digest, hex, utf8 } from "../../../../protocol/base/bytes.ts";
import { type Identity, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { type Charter, charteredClusterFile } from "../../../../protocol/governance/charter.ts";
import { signPartyFile } from "../../../../protocol/governance/party-file.ts";
import { type ClusterFile, clusterOf } from "../../../../protocol/membership/cluster.ts";
import type { Change } from "../../../../protocol/membership/reconfiguration.ts";
import { encodeChain, encodeLink, ViewChain } from "../../../../protocol/membership/view-chain.ts";
import type { Mode, View } from "../../../../protocol/ordering/view.ts";
import { type KeysNote, type Note, type NotedPut, noteText } from "../../../../protocol/proofs/note.ts";
import { noteKey, type ReceiptParts, receiptText, type SignedNote } from "../../../../protocol/proofs/receipt.ts";
import { isRefusal } from "../../../../protocol/proofs/refusal.ts";
import type { Trust } from "../../../../protocol/proofs/verify.ts";
import { rangeOfKey } from "../../../../protocol/store/key-ranges.ts";
import { LEVEL_6 } from "../../../support/levels.ts";
import { addressOf, crypto, Reconfigured } from "../view-fixture.ts";

export const WRITER: Digest = crypto.sha256(utf8("a writer"));
export const TIME_MS = 1_800_000_000_000;

export function put(key: string, value: string, more: Partial<NotedPut> = {}): NotedPut {
  const stamp = { timeMs: TIME_MS - 500, writer: WRITER };
  const valueHash = crypto.sha256(utf8(value));
  return { type: "put", key, modRevision: 3, ...stamp, createRevision: 2, version: 2, valueHash, ...more };
}

export class Notary {
  readonly world: Reconfigured;
  readonly file: ClusterFile;
  readonly genesis: Digest;
  chain: ViewChain;

  constructor(options: { n?: number; mode?: Mode; file?: Partial<ClusterFile>; world?: Reconfigured } = {}) {
    this.world = options.world ?? new Reconfigured(options);
    const { cluster, mode, f, members, administrators } = this.world.genesis;
    this.file = {
      format: 1,
      clusterId: hex(cluster),
      mode,
      f,
      members: members.map((member) => ({ ...member, signKey: hex(member.signKey), boxKey: hex(member.boxKey) })),
      administrators: administrators.map(hex),
      clients: "open",
      signedRequests: false,
      maxClients: 100,
      ...options.file,
    };
    const { genesis, view } = clusterOf(crypto, this.file);
    // The file may name another cluster id than the world has chosen.
    Object.assign(this.world, { cluster: view.cluster, genesis: view });
    this.genesis = genesis;
    this.chain = ViewChain.of(view);
  }

  /** The trust state of a verifier that knows the views up to this one. */
  trust(view = 0): Trust {
    return { crypto, genesis: this.genesis, chain: this.chain.upTo(view) };
  }

  /** The content of cluster.json.views. */
  get views(): Uint8Array {
    return encodeChain(this.chain);
  }

  /** Ends the newest view at this time, for example with `(view) => notary.world.rotating(view, 0)`. */
  change(changeOf: (view: View) => Change, timestampMs = TIME_MS): void {
    const view = this.chain.newest;
    const instance = 100 + view.id;
    const flaws = { instance, timestampMs, statement: { notAfterMs: timestampMs } };
    this.decide(this.world.batchBytes(view, changeOf(view), flaws), instance);
  }

  /** Ends the newest view with this batch. */
  decide(batch: Uint8Array, instance: number): void {
    const view = this.chain.newest;
    const link = this.world.link(view, batch, { instance, identities: this.world.identitiesOf(view) });
    const longer = this.chain.extended(crypto, link);
    if (longer === null) throw new Error("the change is refused");
    this.chain = longer;
  }

  /** The lines that all kinds of note have, for the newest view. */
  header(): Omit<KeysNote, "kind" | "entries"> {
    const { genesis, chain } = this;
    return { genesis, view: chain.newest.id, revision: 5, timeMs: TIME_MS, ranges: [rangeOfKey("color")] };
  }

  /** A note stating that "color" is "red", unless `more` overrides it. */
  keys(more: Partial<KeysNote> = {}): KeysNote {
    return { ...this.header(), kind: "keys", entries: [put("color", "red")], ...more };
  }

  /** By default the first quorum of the note's view signs. */
  sign(note: Note, signers?: readonly number[], text = noteText(note)): SignedNote {
    const view = this.chain.of(note.view) as View;
    const identities = this.world.identitiesOf(view);
    const signatures = (signers ?? view.members.slice(0, view.quorum).map(({ id }) => id)).map((id) => {
      const { signKey, signSeed } = identities.get(id) as Identity;
      return { ...noteKey(crypto, this.genesis, { id, signKey }), signature: crypto.signer(signSeed)(utf8(text)) };
    });
    return { text, signatures };
  }

  /** With the links up to the note's view. */
  receipt(note: Note, more: Partial<ReceiptParts> & { signers?: readonly number[] } = {}): string {
    const links = this.chain.upTo(note.view).linksFrom(0).map(encodeLink);
    return receiptText({ links, ...this.sign(note, more.signers), ...more });
  }
}

/** A cluster that alice, bob, carol and dave have founded. */
export function charteredNotary(): { notary: Notary; charter: Charter; clients: Identity[] } {
  const world = new Reconfigured({ administrators: 4, threshold: 3 });
  const clients = world.administrators.map(() => newIdentity(crypto));
  const parties = ["alice", "bob", "carol", "dave"].map((name, id) => {
    const keys = { replica: world.identities.get(id), admin: world.administrators[id], client: clients[id] };
    const party = { name, level: LEVEL_6, address: addressOf(id) };
    return signPartyFile(crypto, party, keys as Record<keyof typeof keys, Identity>);
  });
  const settings = { level: LEVEL_6, mode: "bft", f: 1, threshold: 3, faultModel: "plain" } as const;
  const rights = { signedRequests: false, maxClients: 100, clients: "own" } as const;
  const charter: Charter = { format: 1, settings: { ...settings, ...rights }, parties };
  return { notary: new Notary({ world, file: charteredClusterFile(crypto, charter) }), charter, clients };
}

/** `REASON: message` of the refusal, or "accepted". Any other error is rethrown. */
export function outcomeOf(verify: () => unknown): string {
  try {
    verify();
    return "accepted";
  } catch (error) {
    if (isRefusal(error)) return `${error.detail.reason}: ${error.message}`;
    throw error;
  }
}
