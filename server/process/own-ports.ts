/**
 * Opens a replica's ports so that a wrong address can always be corrected (protocol section 7, "Moving a member").
 *
 * Invariants:
 * 1. A port is opened at an address that a proven view, or a signed list, has given to this replica.
 * 2. The view's address is tried first. If it fails, the newest address that the members know follows, and then those
 *    before a move.
 * 3. The only member also serves clients at the address that it has just left, because nobody else can tell them the
 *    new one.
 * 4. A port that stays at an earlier address has an alarm.
 */
import { QuorateError } from "../../protocol/base/errors.ts";
import { earlierAddresses } from "../../protocol/membership/address-list.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import { type Member, memberOf, type View } from "../../protocol/ordering/view.ts";
import type { ListenAddresses, ServerConfig } from "../config.ts";
import type { PortAlarm, PortKind } from "../health/port-alarm.ts";
import { isAwaited } from "../network/base/address-wait.ts";
import { askForViews } from "../network/gateway/ask-for-views.ts";
import type { DriverLogger } from "../ports/logger.ts";
import { serverCrypto } from "../ports/sodium.ts";
import { dialledAt, listenAs, listenAt } from "./listen-at.ts";

const STAYS =
  "listening at an earlier address instead; correct the address with kv view set-address, or free it and restart";

export class OwnPorts {
  readonly #config: ServerConfig;
  readonly #logger: DriverLogger;
  readonly #alarm: PortAlarm;
  readonly #chain: () => ViewChain;
  /** Where clients were served last. */
  #served: ListenAddresses | null = null;

  constructor(config: ServerConfig, logger: DriverLogger, alarm: PortAlarm, chain: () => ViewChain) {
    this.#config = config;
    this.#logger = logger;
    this.#alarm = alarm;
    this.#chain = chain;
  }

  /** `second` is served too. @throws the error of `open` at the view's address */
  openForClients<T>(
    view: View,
    open: (listen: ListenAddresses, second: ListenAddresses | null) => Promise<T>,
  ): Promise<T> {
    const [wanted, left] = [listenAt(this.#config, this.#chain(), view), view.n === 1 ? this.#served : null];
    return this.open("client", view, async (listen) => {
      const others = [wanted, left].filter(
        (at) => at && (at.host !== listen.host || at.clientPort !== listen.clientPort),
      );
      const opened = await open(listen, others[0] ?? null);
      this.#served = listen;
      return opened;
    });
  }

  /** @throws the error of `open` at the view's address */
  async open<T>(port: PortKind, view: View, open: (listen: ListenAddresses) => Promise<T>): Promise<T> {
    const [config, chain] = [this.#config, this.#chain()];
    try {
      const opened = await open(listenAt(config, chain, view));
      this.#alarm.clear(port);
      return opened;
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      const newer = await this.#askMembers();
      const atNewer =
        newer.newest.id > view.id && (await open(listenAt(config, newer, newer.newest)).catch(() => null));
      if (atNewer) {
        this.#alarm.clear(port);
        return atNewer;
      }
      this.#alarm.raise(port, error);
      for (const member of this.#listFallbacks(view, error)) {
        const opened = await open(listenAs(config, member)).catch(() => null);
        if (!opened) continue;
        this.#logger.error({ error: error.message }, STAYS);
        return opened;
      }
      throw error;
    }
  }

  /**
   * One of several members waits for a missing host, which usually appears soon. With a taken port it keeps running, in
   * later views too: it still dials the members with higher ids, and the correction may need its vote.
   */
  #listFallbacks(view: View, error: QuorateError): Member[] {
    const { replica, addresses } = this.#config;
    const own = memberOf(view, replica);
    if (!own || (view.n > 1 && isAwaited(error))) return [];
    return earlierAddresses({ chain: this.#chain(), list: addresses?.list ?? null }, view, own);
  }

  /** The longest chain that any member proves. */
  async #askMembers(): Promise<ViewChain> {
    const [config, chain] = [this.#config, this.#chain()];
    const others = chain.newest.members
      .filter(({ id }) => id !== config.replica)
      .map(dialledAt(config, chain, chain.newest));
    const chains = await Promise.all(
      others.map((member) => askForViews(serverCrypto, chain, member).catch(() => chain)),
    );
    return chains.reduce((longest, each) => (each.newest.id > longest.newest.id ? each : longest), chain);
  }
}
