/**
 * Reads names, clients and rules (protocol section 11, "Reads that a party cannot obstruct"). What administrators
 * control needs a quorum of equal answers. What a party controls is read separately, and settled if the answers keep
 * differing.
 */

import { onAbort } from "../../client/base/cancelling.ts";
import { type ClientList, clientRightsOf } from "../../client/base/client-rights.ts";
import type { Scheduled } from "../../client/base/ports.ts";
import type { Session, WaitOptions } from "../../client/session/session.ts";
import { hex, latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Naming } from "../../protocol/governance/names.ts";
import {
  CLIENTS_READ,
  MANAGED_BYTES_MAX,
  MANAGED_CLIENTS_READ,
  MANAGED_NAMES_READ,
  NAMES_READ,
  POLICY_READ,
  type Read,
  SETTLED_CLIENTS_READ,
  SETTLED_NAMES_READ,
} from "../../protocol/governance/reads.ts";
import type { RuleKind } from "../../protocol/governance/rules.ts";
import { decodeListingPage } from "../../protocol/ordering/grants.ts";
import { type Access, type AccessState, type ClientRecord, clientListOf } from "../review/access-state.ts";
import { type Asking, equalAnswer, OLDER_RELEASE, type PollOptions } from "./equal-answers.ts";
import { type SettledClient, settleClients, settleNames } from "./settling.ts";

/**
 * After one member claims an older release, the others have this long to answer before the older reads are tried too.
 */
const HEAD_START_MS = 1_500;

type Wait = Pick<PollOptions<never>, "timeoutMs" | "signal" | "onUnsupported">;

interface NamesPage {
  readonly names: readonly Naming[];
  readonly more: boolean;
  readonly managing?: readonly string[];
}

export class AccessReads {
  readonly #asking: Asking & { readonly session: Pick<Session, "clusterMs"> };

  constructor(asking: Asking & { readonly session: Pick<Session, "clusterMs"> }) {
    this.#asking = asking;
  }

  names(wait: WaitOptions): Promise<Map<string, string>> {
    return this.#orOlder(
      wait,
      (each) => this.#names(SETTLED_NAMES_READ, each),
      (each) => this.#names(NAMES_READ, each),
    );
  }

  /** `names` saves reading them again. */
  access(wait: WaitOptions, names?: ReadonlyMap<string, string>): Promise<Access> {
    return this.#orOlder(
      wait,
      (each) => this.#access(each, names),
      (each) => this.#olderAccess(each),
    );
  }

  async #names<P extends NamesPage>(
    read: Read<{ after: Uint8Array | null }, P>,
    wait: Wait,
  ): Promise<Map<string, string>> {
    const pages: P[] = [];
    do pages.push(await equalAnswer(this.#asking, read, { after: pages.at(-1)?.names.at(-1)?.key ?? null }, wait));
    while (pages.at(-1)?.more);
    const managed = (pages.at(-1)?.managing ?? []).map((party) =>
      equalAnswer(
        this.#asking,
        MANAGED_NAMES_READ,
        { party },
        { ...wait, settle: (all, confirming) => settleNames(party, all, confirming) },
      ),
    );
    const all = [...pages.map(({ names }) => names), ...(await Promise.all(managed))].flat();
    return new Map(all.map(({ key, name }): [string, string] => [hex(key), name]).sort(([a], [b]) => (a < b ? -1 : 1)));
  }

  async #access(wait: Wait, known?: ReadonlyMap<string, string>): Promise<Access> {
    const [names, clients, { level, rules, successors }] = await Promise.all([
      known ?? this.#names(SETTLED_NAMES_READ, wait),
      this.#clients(wait),
      equalAnswer(this.#asking, POLICY_READ, {}, wait),
    ]);
    const state: AccessState = {
      ...clients,
      level,
      view: this.#asking.session.known.chain.newest,
      names,
      rules: rules.map(({ prefix, kind, shared }) => ({ prefix: latin1(prefix), kind: kind as RuleKind, shared })),
      successors: new Map(successors.map(({ party, successor }) => [party, successor])),
    };
    return { ...clientListOf(state), state };
  }

  async #clients(wait: Wait): Promise<Pick<AccessState, "open" | "clients" | "changing">> {
    const clients = new Map<string, ClientRecord>();
    const add = ({ client, parent }: SettledClient): void =>
      void clients.set(hex(client.id), {
        ...clientRightsOf(client, this.#asking.session.clusterMs),
        parent: parent && hex(parent),
      });
    for (let after: Uint8Array | null = null; ; ) {
      const { listing, managing } = await equalAnswer(this.#asking, SETTLED_CLIENTS_READ, { after }, wait);
      const page = decodeListingPage(listing);
      for (const client of page.clients) add({ client, parent: null });
      after = page.next;
      if (after !== null) continue;
      const options = { ...wait, bytesMax: MANAGED_BYTES_MAX, settle: settleClients };
      const managed: SettledClient[][] = await Promise.all(
        managing.map((party) => equalAnswer(this.#asking, MANAGED_CLIENTS_READ, { party }, options)),
      );
      managed.flat().forEach(add);
      return {
        open: page.open,
        clients,
        changing: managing.filter((_, at) => managed[at]?.some(({ changing }) => changing)),
      };
    }
  }

  async #olderAccess(wait: Wait): Promise<Access> {
    const clients: ClientList["clients"][number][] = [];
    for (let after: Uint8Array | null = null; ; ) {
      const page = decodeListingPage(await equalAnswer(this.#asking, CLIENTS_READ, { after }, wait));
      for (const client of page.clients) clients.push(clientRightsOf(client, this.#asking.session.clusterMs));
      if (page.next === null) return { open: page.open, clients, state: null };
      after = page.next;
    }
  }

  /** One member's claim of an older release may be a lie, so it only starts `older` alongside `newer`. */
  async #orOlder<T>(
    { timeoutMs, signal }: WaitOptions,
    newer: (wait: Wait) => Promise<T>,
    older: (wait: Wait) => Promise<T>,
  ): Promise<T> {
    const stop = new AbortController();
    const forget = onAbort(signal, () => stop.abort(signal?.reason));
    const wait = { timeoutMs, signal: stop.signal };
    let timer: Scheduled | undefined;
    let fallback: Promise<T> | undefined;
    try {
      return await new Promise<T>((resolve, reject) => {
        const fallBack = (): Promise<T> => (fallback ??= older(wait));
        const onUnsupported = (): void => {
          if (!stop.signal.aborted)
            timer ??= this.#asking.clock.after(HEAD_START_MS, () => fallBack().then(resolve, () => undefined));
        };
        newer({ ...wait, onUnsupported })
          .catch((error: unknown) => {
            if (error instanceof QuorateError && error.detail.reason === OLDER_RELEASE) return fallBack();
            throw error;
          })
          .then(resolve, reject);
      });
    } finally {
      timer?.cancel();
      forget();
      stop.abort();
    }
  }
}
