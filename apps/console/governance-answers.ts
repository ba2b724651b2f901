/**
 * Reads grants, proposals and the change record for the page. This runs in `kv ui`, not in the browser, so it can use
 * an administrator key.
 */

import { Governance } from "../../admin/governance.ts";
import { realTransport } from "../../admin/members/network.ts";
import { quotedBytes } from "../../client/base/text.ts";
import { type ClusterChoice, viewStoreOf } from "../../client/files/known-cluster.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { shownName } from "../../protocol/governance/names.ts";
import type { Grants, ProposalLine, Read, ReadProblem } from "./api.ts";

const TIMEOUT_MS = 5_000;
const GRANTS_MAX = 5_000;
const RECORD_PAGE = 20;

export class GovernanceAnswers {
  readonly #cluster: ClusterChoice;
  readonly #identity: Identity;
  /** Opened by the first request, and again after a failure. */
  #opening: Promise<Governance> | null = null;

  constructor(cluster: ClusterChoice, identity: Identity) {
    this.#cluster = cluster;
    this.#identity = identity;
  }

  answer(path: string): Promise<Read<unknown>> | null {
    if (path === "/api/grants") return this.#read(grantsOf);
    if (path === "/api/proposals") return this.#read(proposalsOf);
    if (path === "/api/record") return this.#read((governance) => governance.log({ limit: RECORD_PAGE }));
    const [, id] = /^\/api\/proposals\/([0-9a-f]{4,64})$/.exec(path) ?? [];
    if (id) return this.#read((governance) => governance.get(id));
    const [, before] = /^\/api\/record\/(\d{1,15})$/.exec(path) ?? [];
    return before ? this.#read((governance) => governance.log({ limit: RECORD_PAGE, before: Number(before) })) : null;
  }

  async close(): Promise<void> {
    await (await this.#opening?.catch(() => null))?.close();
  }

  async #read<T>(read: (governance: Governance) => Promise<T>): Promise<Read<T>> {
    try {
      this.#opening ??= this.#open().catch((error: unknown) => {
        this.#opening = null;
        throw error;
      });
      return { value: await read(await this.#opening), problem: null };
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      return { problem: { cause: causeOf(error), text: error.message } };
    }
  }

  async #open(): Promise<Governance> {
    return await Governance.open({
      cluster: this.#cluster.file,
      identity: this.#identity,
      crypto: nodeCrypto,
      transport: await realTransport(),
      timeoutMs: TIMEOUT_MS,
      views: viewStoreOf(this.#cluster),
    });
  }
}

function causeOf({ code }: QuorateError): ReadProblem["cause"] {
  if (code === "NOT_PERMITTED" || code === "REFUSED") return "rights";
  if (code === "QUORUM_UNAVAILABLE" || code === "TIMEOUT") return "quorum";
  if (code === "INVALID_ARGUMENT") return "unknown";
  return "other";
}

async function grantsOf(governance: Governance): Promise<Grants> {
  const [{ open, clients, rules = [] }, names] = await Promise.all([governance.clients(), governance.names()]);
  // "~" sorts after every character of a name.
  const order = (id: string): string => `${names.get(id) ?? "~"} ${id}`;
  const first = clients.toSorted((a, b) => (order(a.id) < order(b.id) ? -1 : 1)).slice(0, GRANTS_MAX);
  const shown = (prefixes: readonly Uint8Array[]): (string | null)[] =>
    prefixes.map((prefix) => (prefix.length === 0 ? null : quotedBytes(prefix)));
  const lines = first.map((client) => {
    const { id, state, effective } = client;
    const { read, write, expiresMs } = state === "expired" ? client : (effective ?? client);
    const role = effective?.isMain
      ? `main client of ${effective.party}`
      : effective?.parent
        ? `added by ${shownName(names.get(effective.parent), effective.parent)}`
        : null;
    return { key: id, name: names.get(id) ?? null, state, role, expiresMs, read: shown(read), write: shown(write) };
  });
  const ruled = rules.map(({ prefix, kind }) => `${quotedBytes(prefix)} (${kind})`);
  return { open, clients: lines, count: clients.length, rules: ruled };
}

async function proposalsOf(governance: Governance): Promise<ProposalLine[]> {
  const proposals = (await governance.list()).toReversed();
  return proposals.map(({ review: { title, note, notAfterMs }, steps: _, ...rest }) => ({
    ...rest,
    title,
    note,
    notAfterMs,
  }));
}
