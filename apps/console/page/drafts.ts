/**
 * Keeps unsaved text in the tab's session storage, so that it survives a reload. The text may be a secret, the browser
 * may write that storage to disk, and another user's server may get this port later. So the drafts are encrypted with
 * a key that is derived from the client key (decision 071).
 */
import { concat, EMPTY, utf8 } from "../../../protocol/base/bytes.ts";
import { portableCrypto } from "../../../protocol/crypto/portable.ts";
import type { Written } from "./value-text.ts";

const KEY_BYTES = 32;
const NAME_BYTES = 8;
const NONCE_BYTES = 12;

export interface Draft extends Written {
  /** The name of a new key. */
  readonly name: string;
  /** The revision that the text was based on, in decimal. */
  readonly base: string;
}

interface TextStorage {
  getItem(name: string): string | null;
  setItem(name: string, text: string): void;
  removeItem(name: string): void;
}

export class Drafts {
  readonly #storage: TextStorage;
  readonly #key: Uint8Array;
  /** Differs by client and cluster, so that a console with another key leaves these drafts alone. */
  readonly #name: string;
  readonly #byAddress: Map<string, Draft>;

  constructor(storage: TextStorage, { secret, clusterId }: { secret: Uint8Array; clusterId: string }) {
    const derived = portableCrypto.hkdf(secret, utf8(clusterId), utf8("quorate/drafts/1"), KEY_BYTES + NAME_BYTES);
    this.#storage = storage;
    this.#key = derived.subarray(0, KEY_BYTES);
    this.#name = `quorate-drafts-${derived.subarray(KEY_BYTES).toHex()}`;
    const stored = Uint8Array.fromBase64(storage.getItem(this.#name) ?? "");
    const sealing = { key: this.#key, nonce: stored.subarray(0, NONCE_BYTES), covers: EMPTY };
    const plain = portableCrypto.unseal(sealing, stored.subarray(NONCE_BYTES));
    this.#byAddress = new Map(plain ? JSON.parse(new TextDecoder().decode(plain)) : []);
  }

  get addresses(): string[] {
    return [...this.#byAddress.keys()];
  }

  get(address: string): Draft | null {
    return this.#byAddress.get(address) ?? null;
  }

  /** Null removes the draft. */
  set(address: string, draft: Draft | null): void {
    if (draft) this.#byAddress.set(address, draft);
    else if (!this.#byAddress.delete(address)) return;
    // An older copy must not come back if the new one does not fit.
    this.#storage.removeItem(this.#name);
    if (this.#byAddress.size === 0) return;
    const nonce = portableCrypto.random(NONCE_BYTES);
    const plain = utf8(JSON.stringify([...this.#byAddress]));
    const sealed = portableCrypto.seal({ key: this.#key, nonce, covers: EMPTY }, plain);
    try {
      this.#storage.setItem(this.#name, concat([nonce, sealed]).toBase64());
    } catch {
      // The storage is full. The page still has the text, and the browser asks before it unloads the page.
    }
  }
}
