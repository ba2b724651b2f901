/**
 * What a cache knows of its keys' owners. Rules, names and successors change without a change of the keys, so it reads
 * them again.
 */
import { latin1 } from "../../protocol/base/bytes.ts";
import { ownerNamed } from "../../protocol/governance/permissions.ts";
import type { CallOptions, KeyEntry } from "../base/kv-types.ts";
import { sameValue } from "../base/same-value.ts";
import type { Commands } from "../commands/commands.ts";
import { type OwnerPolicy, readOwnerPolicy } from "../commands/decoding.ts";
import { readName } from "../commands/stamps.ts";

type Writer = string | null | undefined;

export class Owners {
  /** Rises whenever `of` may return another owner for an entry. */
  version = 0;
  readonly #commands: Commands;
  readonly #prefix: string;
  readonly #parties = new Map<Writer, string | null>();
  #policy: OwnerPolicy | undefined;

  constructor(commands: Commands, prefix: Uint8Array) {
    this.#commands = commands;
    this.#prefix = latin1(prefix);
  }

  /** The entry's writer must be known: see `learn`. */
  of({ keyBytes, writer }: KeyEntry): string | null {
    const isOwned = this.#policy?.rules.of(this.#prefix + latin1(keyBytes))?.kind === "owned";
    return (isOwned && this.#parties.get(writer)) || null;
  }

  /** Calls `use` when all these writers are known, before `refresh` can forget one. */
  async learn(writers: ReadonlySet<Writer>, call: CallOptions, use: () => void): Promise<void> {
    for (;;) {
      const unknown = [...writers].filter((writer) => !this.#parties.has(writer));
      if (unknown.length === 0) return use();
      await this.#read(unknown, call);
    }
  }

  /** Reads the rules and the parties of these writers again, and forgets all other writers. */
  async refresh(writers: ReadonlySet<Writer>, call: CallOptions): Promise<void> {
    for (const writer of this.#parties.keys()) if (!writers.has(writer)) this.#parties.delete(writer);
    if (writers.size > 0) await this.#read([...writers], call);
  }

  async #read(writers: readonly Writer[], call: CallOptions): Promise<void> {
    const asked = { ...call, consistency: "linearizable" } as const;
    const [policy, names] = await Promise.all([
      readOwnerPolicy(this.#commands, call),
      Promise.all(writers.map((writer) => (writer ? readName(this.#commands.service, writer, asked) : null))),
    ]);
    if (!sameValue(policy.me.rules, this.#policy?.me.rules)) this.version++;
    this.#policy = policy;
    for (const [at, writer] of writers.entries()) {
      const party = ownerNamed(policy, names[at] ?? null);
      if (this.#parties.has(writer) && this.#parties.get(writer) !== party) this.version++;
      this.#parties.set(writer, party);
    }
  }
}
