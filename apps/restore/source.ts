/** What a plan is made from, besides the present keys. Names of keys are latin1 throughout this app. */
import type { ExpiryOptions } from "../../client/base/kv-types.ts";
import type { Kv } from "../../client/kv/kv.ts";
import type { Exceptions } from "../../protocol/config/deployed-settings.ts";

export type BytesKv = Kv<Uint8Array>;

/** A configuration file, a backup or an earlier revision. */
export interface Source {
  /** Null for a key that is left alone because it had a lease. */
  readonly values: ReadonlyMap<string, Uint8Array | null>;
  /** The keys of `values` that had a lease, and must not become permanent. */
  readonly expiring?: ReadonlySet<string>;
  /** How the source shows that it lacks data of the prefix, or null. */
  readonly lack: string | null;
  /** Why nobody can tell whether it does, or null. */
  readonly doubt: string | null;
  readonly configuration?: Configuration;
}

export interface Configuration {
  /** Null if the file is stored as plain keys. */
  readonly types: FileTypes | null;
  /** A key whose value may have been cut off the file. */
  readonly openKey: Uint8Array | null;
}

/** What the text of a file's keys cannot say. Its names are text, without the prefix. */
export interface FileTypes {
  readonly exceptions: Exceptions;
  readonly settings: Set<string>;
  readonly sections: Set<string>;
  /** False for a flat file of text, whose keys say everything. */
  isNeeded: boolean;
}

/** What the user wants done with the source. */
export interface Intent {
  readonly prefix: Uint8Array;
  /** Who makes the changes. Only this client's rights and quota can be judged. */
  readonly writer: "client" | "parties" | "nobody";
  /** The keys that the source lacks stay. */
  readonly keepsNew: boolean;
  /** Changes that exceed one transaction may take several. */
  readonly allowsSteps: boolean;
  /** Of all settings; by default they end permanent. */
  readonly expiry?: Pick<ExpiryOptions, "ttl" | "keepTtl">;
  /** Of the keys that had a lease, in seconds. */
  readonly leasedTtl?: number | undefined;
  /** Other clients' writes of the settings do not stop the plan; only changes of their types do. */
  readonly overwrites?: boolean;
  readonly allowIncomplete?: boolean | undefined;
  readonly deleteMissing?: boolean | undefined;
  readonly skipForbidden?: boolean | undefined;
  /** Whether the changes carry the values that they replace. */
  readonly keepsValues?: boolean | undefined;
}
