/**
 * The replicated state as a service sees it. Every key of a service enters the state here, and becomes the name of an
 * entry. Names are latin1, because the disk and the checkpoints keep one byte for each character.
 */
import { bytesOf, latin1, ownCopyOf } from "../../protocol/base/bytes.ts";
import { Malformed } from "../../protocol/base/errors.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import type { CommandCounter, NamedEntries, Service, ServiceState } from "./contract.ts";
import { type ReplicatedState, SERVICE_SPACE, WIDE_SPACE } from "./state.ts";

const BEYOND_LATIN1 = /[\u0100-\uffff]/;

export function isLatin1(key: string): boolean {
  return !BEYOND_LATIN1.test(key);
}

/** UTF-16, big-endian: unlike UTF-8, it keeps every string apart, and in the same order. */
function wideName(key: string): string {
  return WIDE_SPACE + Buffer.from(key, "utf16le").swap16().toString("latin1");
}

/** The key of an entry in `WIDE_SPACE`. @throws Malformed if no key has this name */
export function wideKeyOf(name: string): string {
  const bytes = Buffer.from(name.slice(WIDE_SPACE.length), "latin1");
  const key = bytes.length % 2 === 0 ? bytes.swap16().toString("utf16le") : "";
  if (isLatin1(key)) throw new Malformed("STORED_KEY");
  return key;
}

/**
 * The disk gives a part of a Buffer, and memory a part of a slab. A service that could tell them apart, as `toString`
 * and many encoders do, would compute other results on another replica. The store alone needs no copy.
 */
export function handedOut(state: ServiceState, bytes: Uint8Array): Uint8Array {
  return state.isStoreAlone ? bytes : ownCopyOf(bytes);
}

export class ServiceSpace implements ServiceState {
  readonly #state: ReplicatedState;
  readonly #level: () => number;
  /** The counter of the first store that was created on this state. */
  adopted: CommandCounter | undefined;
  #plainStore: Service | undefined;
  isStoreAlone = false;

  constructor(state: ReplicatedState, level: () => number) {
    this.#state = state;
    this.#level = level;
  }

  get cacheBytesMax(): number {
    return this.#state.cacheBytesMax;
  }

  get named(): NamedEntries {
    return this.isStoreAlone ? this.#state : this.#copying;
  }

  readonly #copying: NamedEntries = {
    get: (name) => this.#handOut(this.#state.get(name)),
    getOlder: (name) => this.#handOut(this.#state.getOlder(name)),
    release: (name) => this.#state.release(name),
    set: (name, value) => this.#state.set(name, value),
    delete: (name) => this.#state.delete(name),
  };

  adopt(counter: CommandCounter, plainStore?: Service): void {
    this.adopted ??= counter;
    this.#plainStore ??= plainStore;
    this.#state.hasStore = true;
  }

  /** Call with the service that the replica runs. */
  serve(service: Service): void {
    this.isStoreAlone = service === this.#plainStore;
  }

  get(key: string): Uint8Array | undefined {
    return this.#handOut(this.#state.get(this.#nameOf(key)));
  }

  #handOut(value: Uint8Array | undefined): Uint8Array | undefined {
    return value && handedOut(this, value);
  }

  set(key: string, value: Uint8Array): void {
    this.#state.set(this.#nameOf(key), value);
  }

  delete(key: string): void {
    this.#state.delete(this.#nameOf(key));
  }

  #nameOf(key: string): string {
    const name = SERVICE_SPACE + key;
    if (isLatin1(name)) return name;
    // A refusal would have to throw, so one client could halt every replica. Earlier levels store each low byte.
    return this.#level() >= SINCE.wideKeys ? wideName(key) : latin1(bytesOf(name));
  }
}
