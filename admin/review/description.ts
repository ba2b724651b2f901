/** Types for human-readable descriptions of statements. */
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import type { StatementType } from "../../protocol/ordering/administration.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { Present } from "./present.ts";

/** One signed value. */
export interface Field {
  readonly label: string;
  readonly value: string;
}

/** A description of a proposal's step or of a recorded statement. All text is safe to print. */
export interface Description {
  readonly type: StatementType;
  /** A one-line summary. */
  readonly title: string;
  /**
   * Everything that is signed, with keys in full. Fields with the label `now` are not signed: they show what a write
   * replaces.
   */
  readonly fields: readonly Field[];
  /**
   * Only for a joint write in a review: its operations as lines for a monospaced font. `+` begins a key that is
   * added, `~` one that is changed, and `-` one that is removed; the lines of a long value follow, indented. Unchanged
   * lines are left out only if a signed comparison pins the old value. A deploy has one entry for each setting, with
   * its type. Once the write is done, the old values are unknown.
   */
  readonly difference?: readonly string[];
  /** Only for a joint write of data: what to show instead in a log, because values may be secret. */
  readonly withoutValues?: Pick<Description, "fields" | "difference">;
  /** The consequences of the change. */
  readonly notes: readonly string[];
  /** Risks that an approver could overlook. */
  readonly warnings?: readonly string[];
  /** Why the step should not be signed, or null. */
  readonly fault: string | null;
  /**
   * Only for a grant or a revocation: a client's id with its rights afterwards, or the party whose clients lose theirs.
   */
  readonly access?:
    | { readonly client: string; readonly rights: RightsWords | null }
    | { readonly party: string; readonly except: string | null };
}

/** A client's rights in readable form, with one string per prefix. */
export interface RightsWords {
  readonly read: readonly string[];
  readonly write: readonly string[];
  readonly expires: string;
}

export interface DescriptionContext {
  readonly crypto: Crypto;
  readonly chain: ViewChain;
  /** Names by signing key or client id, in hex. */
  readonly names: Pick<ReadonlyMap<string, string>, "get" | "has">;
  /** True if `names` is empty because they could not be read. */
  readonly namesUnread?: boolean;
  /** Views that earlier steps of the same proposal would create. */
  readonly later?: readonly View[];
  /** True if the step is not executed yet, so that advice is useful. */
  readonly reviews?: boolean;
  /** True if the reviewed step is done, so that `present` does not show what it replaced. */
  readonly isDone?: boolean;
  /** The current state that the steps affect. Null if it could not be read. */
  readonly present?: Present | null | undefined;
  /** True if the state was left unread on purpose, as in a list of proposals. */
  readonly isOverview?: boolean;
}

export type Words = Pick<Description, "title"> & Partial<Description>;
