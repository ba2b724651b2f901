/** The options of `Governance`'s methods and the fields of its changes, so that any other is refused. */
import { CALL, checkOptions, invalidCall, type Known } from "../../client/base/options.ts";
import { refuseStars } from "../../client/base/stars.ts";
import type {
  ApproveOptions,
  FinishOptions,
  ImportOptions,
  PostOptions,
  ProposeOptions,
} from "../ballots/proposal-info.ts";
import type { LogOptions } from "../reads/reads.ts";
import type { ProposedChange } from "./steps.ts";

export const FINISH: Known<FinishOptions> = {
  ...CALL,
  waitMs: true,
  onProgress: true,
  force: true,
  without: true,
  onFindings: true,
  shown: true,
};
const POST: Known<PostOptions> = { ...FINISH, finish: true };
export const APPROVE: Known<ApproveOptions> = { ...POST, confirm: true };
export const PROPOSE: Known<ProposeOptions> = { ...APPROVE, note: true, validMs: true };
export const IMPORT: Known<ImportOptions> = { ...APPROVE, name: true };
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

/** The field of each change whose value null deletes the setting. */
const DELETED_BY: Readonly<Record<string, string>> = { rule: "kind", quota: "bytes", successor: "successor" };

/** @throws QuorateError INVALID_ARGUMENT */
export function checkChange(change: ProposedChange): void {
  if (!Object.hasOwn(CHANGES, change.type)) return;
  checkOptions<object>("propose", change, { type: true, ...CHANGES[change.type] });
  const field = DELETED_BY[change.type];
  if (field && Reflect.get(change, field) === undefined)
    throw invalidCall("propose", `got no ${field}; to delete the ${change.type}, pass ${field}: null`);
  if (change.type === "grant") refuseStars([change.read, change.write]);
  if (change.type === "rule" && change.kind) refuseStars([[change.prefix]]);
}
