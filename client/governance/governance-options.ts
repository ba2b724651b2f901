/** The options of `Governance`'s methods and the fields of its changes, so that any other gets a warning. */
import { CALL, checkOptions, type Known, warnOnce } from "../base/options.ts";
import type {
  ApproveOptions,
  FinishOptions,
  ImportOptions,
  PostOptions,
  ProposeOptions,
} from "./ballots/proposal-info.ts";
import type { LogOptions } from "./reads/reads.ts";
import type { ProposedChange } from "./steps.ts";

export const FINISH: Known<FinishOptions> = { ...CALL, waitMs: true, onProgress: true, beforeViewChange: true };
const POST: Known<PostOptions> = { ...FINISH, finish: true };
export const APPROVE: Known<ApproveOptions> = { ...POST, force: true, confirm: true };
export const PROPOSE: Known<ProposeOptions> = { ...APPROVE, note: true, validMs: true, dropOldClients: true };
export const IMPORT: Known<ImportOptions> = { ...POST, name: true };
export const LOG: Known<LogOptions> = { ...CALL, limit: true, before: true };

const CHANGES: { readonly [C in ProposedChange as C["type"]]: Known<Omit<C, "type">> } = {
  write: { if: true, do: true, compare: true },
  rule: { prefix: true, kind: true, shared: true, compare: true },
  quota: { party: true, bytes: true, compare: true },
  successor: { party: true, successor: true, compare: true },
  compact: { revision: true },
  grant: { keys: true, read: true, write: true, expiresMs: true, name: true },
  revoke: { id: true, others: true },
  limitClients: { maxClients: true },
  limitHistory: { limits: true },
  requireEncryption: { required: true },
  moveLeader: { replica: true },
  upgrade: { to: true },
  name: { names: true },
  add: { member: true, name: true },
  replace: { id: true, member: true, name: true },
  remove: { id: true },
  setF: { f: true },
  setAddress: { id: true, address: true },
  rotateKey: { id: true, signKey: true, boxKey: true },
  administrators: { keys: true, threshold: true, names: true },
  addParty: { party: true, threshold: true },
  replaceParty: { name: true, party: true, threshold: true, successor: true },
  removeParty: { name: true, threshold: true, successor: true },
};

export function checkChange(change: ProposedChange): void {
  if (!Object.hasOwn(CHANGES, change.type)) return;
  checkOptions<object>("propose", change, { type: true, ...CHANGES[change.type] });
  if (change.type === "quota" && change.bytes === undefined)
    warnOnce("propose", "deletes the quota, because bytes is undefined; if you mean that, pass null");
}
