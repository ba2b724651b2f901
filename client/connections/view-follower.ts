/**
 * Follows the views of the cluster (protocol section 7). Invariants:
 * 1. A view is adopted only with its view link. Its number alone is a hint, however many replicas name it.
 * 2. The client never returns to an older view.
 * 3. A replica that sends links without a valid proof is disconnected. Verification stops at the first wrong signature.
 * 4. A list of addresses changes only where members are reached. An older list never replaces a newer one.
 * 5. Other programs may share the store, so nothing in it is replaced that is newer, or belongs to another cluster.
 */
import { assert, isRejection } from "../../protocol/base/errors.ts";

import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Links } from "../../protocol/gateway/capabilities.ts";
import {
  decodeAddressFile,
  encodeAddressFile,
  type KnownAddresses,
  newestValidList,
  partsOfAddressFile,
  replaces,
  replacesAddressFile,
} from "../../protocol/membership/address-list.ts";
import {
  decodeChain,
  encodeChain,
  followLinks,
  linksOfChain,
  replacesChain,
  ViewChain,
} from "../../protocol/membership/view-chain.ts";
import type { View } from "../../protocol/ordering/view.ts";

/**
 * Stores the chain of views that a client has verified. With this store, the client finds the cluster even if members
 * have changed since its cluster file was written. The bytes are verified when they are read, and altered bytes are
 * ignored.
 */
export interface ViewStore {
  /**
   * Returns the bytes of the last `save`, or null if there are none. It is also called before each `save`, and about
   * once a second while the client has no quorum.
   */
  load(): Uint8Array | null | Promise<Uint8Array | null>;
  /** Saves the views. An error is ignored, because the client can fetch lost views again. */
  save(bytes: Uint8Array): void | Promise<void>;
  /**
   * Returns the bytes of the last `saveAddresses`, or null if there are none. Without `loadAddresses` and
   * `saveAddresses`, a client gets the newest list of addresses only from replicas.
   */
  loadAddresses?(): Uint8Array | null | Promise<Uint8Array | null>;
  /** Saves the newest list of addresses. An error is ignored, as for `save`. */
  saveAddresses?(bytes: Uint8Array): void | Promise<void>;
}

/** `nothing`: no new view. `invalid`: a link has no valid proof. */
export type LinksVerdict = "advanced" | "nothing" | "invalid";

/** Loads the stored views and addresses. Returns only the initial view if there are none for this cluster. */
export async function storedViews(crypto: Crypto, genesis: View, store: ViewStore | null): Promise<KnownAddresses> {
  const start: KnownAddresses = { chain: ViewChain.of(genesis), list: null };
  const bytes = await loaded(() => store?.load());
  const chain = bytes === null ? start.chain : decodeChain(crypto, genesis, bytes);
  const known = isRejection(chain) ? start : { chain, list: null };
  const file = await loaded(() => store?.loadAddresses?.());
  const addresses = file === null ? start : decodeAddressFile(crypto, genesis, file);
  if (isRejection(addresses)) return known;
  const further = addresses.chain.newest.id > known.chain.newest.id ? addresses : known;
  return { chain: further.chain, list: addresses.list };
}

async function loaded(load: () => ReturnType<ViewStore["load"]> | undefined): Promise<Uint8Array | null> {
  try {
    return (await load()) ?? null;
  } catch {
    return null;
  }
}

export class ViewFollower {
  readonly #crypto: Crypto;
  readonly #store: ViewStore | null;
  readonly #onAdopted: (view: View) => void;
  #chain: ViewChain;
  #list: KnownAddresses["list"];
  #saved: Promise<void> = Promise.resolve();
  #isRereading = false;

  constructor(options: {
    crypto: Crypto;
    chain: ViewChain;
    list?: KnownAddresses["list"];
    store: ViewStore | null;
    onAdopted: (view: View) => void;
  }) {
    this.#crypto = options.crypto;
    this.#chain = options.chain;
    this.#list = options.list ?? null;
    this.#store = options.store;
    this.#onAdopted = options.onAdopted;
  }

  get chain(): ViewChain {
    return this.#chain;
  }

  get view(): View {
    return this.#chain.newest;
  }

  get known(): KnownAddresses {
    return { chain: this.#chain, list: this.#list };
  }

  /** Resolves when everything adopted is saved, or saving has failed. */
  get saved(): Promise<void> {
    return this.#saved;
  }

  take({ fromView, links }: Pick<Links, "fromView" | "links">): LinksVerdict {
    if (fromView !== this.view.id || links.length === 0) return "nothing";
    const chain = followLinks(this.#crypto, this.#chain, links);
    if (isRejection(chain)) return "invalid";
    assert(chain.newest.id === fromView + links.length, "each adopted view follows the last one, by its link");
    this.#chain = chain;
    this.#keep(async (store) => {
      const stored = await loaded(() => store.load());
      if (!stored || replacesChain(this.#crypto, chain, stored)) await store.save(encodeChain(chain));
    });
    this.#onAdopted(chain.newest);
    return "advanced";
  }

  /** Adopts a newer address list. Returns false if it is old or cannot be verified yet; neither is a fault. */
  takeAddresses(bytes: Uint8Array): boolean {
    const list = newestValidList(this.#crypto, this.known, bytes);
    if (list === null || !replaces(list, this.#list)) return false;
    this.#list = list;
    const chain = this.#chain;
    this.#keep(async (store) => {
      const stored = await loaded(() => store.loadAddresses?.());
      if (stored && !replacesAddressFile(this.#crypto, chain, list, stored)) return;
      await store.saveAddresses?.(encodeAddressFile(chain, list));
    });
    return true;
  }

  /**
   * Adopts what an operator or another program has stored meanwhile, and returns whether that has new addresses. It is
   * trusted no more than a replica's answer: retired keys could sign a longer chain that forks from this one.
   */
  async reread(closing: AbortSignal): Promise<boolean> {
    if (this.#isRereading) return false;
    this.#isRereading = true;
    const views = await loaded(() => this.#store?.load());
    const file = await loaded(() => this.#store?.loadAddresses?.());
    this.#isRereading = false;
    if (closing.aborted) return false;
    const parts = file && partsOfAddressFile(file);
    const addresses = isRejection(parts) ? null : parts;
    for (const bytes of [views, addresses?.links]) {
      const links = bytes && linksOfChain(bytes);
      if (Array.isArray(links)) this.take({ fromView: this.view.id, links: links.slice(this.view.id) });
    }
    return addresses !== null && this.takeAddresses(addresses.encoded);
  }

  #keep(save: (store: ViewStore) => void | Promise<void>): void {
    const store = this.#store;
    if (store !== null) this.#saved = this.#saved.then(() => save(store)).catch(() => undefined);
  }
}
