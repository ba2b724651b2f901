/**
 * Opens a replica's ports so that a wrong address can always be corrected (protocol section 7, "Moving a member").
 *
 * Invariants:
 * 1. A port is opened at an address that a proven view, or a signed list, has given to this replica.
 * 2. The view's address is tried first. If it fails, the newest address that the members know follows, and then the one before a move.
 * 3. The only member also serves clients at the address that it has just left, because nobody else can tell them the new one.
 */
import { QuorateError } from "../../protocol/base/errors.ts";
import { movedFrom } from "../../protocol/membership/address-list.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { ListenAddresses, ServerConfig } from "../config.ts";
import { isAwaited } from "../network/base/address-wait.ts";
import { askForViews } from "../network/gateway/ask-for-views.ts";
import type { DriverLogger } from "../ports/logger.ts";
import { serverCrypto } from "../ports/sodium.ts";
import { dialledAt, listenAs, listenAt } from "./listen-at.ts";

const STAYS =
  "listening at the previous address instead; correct the address with kv view set-address, or free it and restart";

/** `second` is an address at which clients are served too. */
type Open<T> = (listen: ListenAddresses, second: ListenAddresses | null) => Promise<T>;

export class OwnPorts {
  readonly #config: ServerConfig;
  readonly #logger: DriverLogger;
  readonly #chain: () => ViewChain;
  #firstView: number | null = null;

  constructor(config: ServerConfig, logger: DriverLogger, chain: () => ViewChain) {
    this.#config = config;
    this.#logger = logger;
    this.#chain = chain;
  }

  /** @throws the error of `open` at the view's address */
  async open<T>(view: View, open: Open<T>): Promise<T> {
    const [config, chain] = [this.#config, this.#chain()];
    const wanted = listenAt(config, chain, view);
    const moved = movedFrom({ chain, list: config.addresses?.list ?? null }, view, config.replica);
    const previous = moved && listenAs(config, moved);
    this.#firstView ??= view.id;
    try {
      return await open(wanted, view.n === 1 && view.id > this.#firstView ? previous : null);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      const newer = await this.#askMembers();
      const atNewer =
        newer.newest.id > view.id && (await open(listenAt(config, newer, newer.newest), null).catch(() => null));
      if (atNewer) return atNewer;
      // One of several members waits for a host that may still come, because the others could not reach it at the previous one.
      if (view.n > 1 && isAwaited(error)) throw error;
      const atPrevious = previous && (await open(previous, wanted).catch(() => null));
      if (!atPrevious) throw error;
      this.#logger.error({ error: error.message }, STAYS);
      return atPrevious;
    }
  }

  /** The longest chain that any member proves. */
  async #askMembers(): Promise<ViewChain> {
    const [config, chain] = [this.#config, this.#chain()];
    const others = chain.newest.members
      .filter(({ id }) => id !== config.replica)
      .map(dialledAt(config, chain, chain.newest));
    const chains = await Promise.all(others.map((member) => askForViews(serverCrypto, chain, member)));
    return chains.reduce((longest, each) => (each.newest.id > longest.newest.id ? each : longest), chain);
  }
}
