/**
 * For each type of administrators' statement: the level that introduced it, and the codec of its body (protocol section
 * 2).
 */
import { FOUNDING_LEVEL, SINCE } from "../base/levels.ts";
import * as membership from "../membership/reconfiguration.ts";
import { decodeUpgrade, encodeUpgrade, type StatementType } from "../ordering/administration.ts";
import * as grants from "../ordering/grants.ts";
import { decodeMove, encodeMove } from "../ordering/move.ts";
import * as settings from "../ordering/settings.ts";
import { decodeJointWrite, encodeJointWrite } from "./joint-write.ts";
import { decodeNaming, encodeNaming } from "./names.ts";

export interface StatementDefinition<Input, Output = Input> {
  readonly level: number;
  readonly encode: (value: Input) => Uint8Array;
  /** @throws Malformed */
  readonly decode: (body: Uint8Array) => Output;
}

/** The newer forms of GRANT and REVOKE are in party-access.ts. */
export const STATEMENTS = {
  reconfigure: {
    level: FOUNDING_LEVEL,
    encode: membership.encodeReconfiguration,
    decode: membership.decodeReconfiguration,
  },
  grant: { level: FOUNDING_LEVEL, encode: grants.encodeGrant, decode: grants.decodeGrant },
  revoke: { level: FOUNDING_LEVEL, encode: grants.encodeRevocation, decode: grants.decodeRevocation },
  list: { level: FOUNDING_LEVEL, encode: grants.encodeListing, decode: grants.decodeListing },
  invite: { level: FOUNDING_LEVEL, encode: membership.encodeInvitation, decode: membership.decodeInvitation },
  upgrade: { level: FOUNDING_LEVEL, encode: encodeUpgrade, decode: decodeUpgrade },
  limit: { level: SINCE.clientEviction, encode: settings.encodeClientLimit, decode: settings.decodeClientLimit },
  history: { level: SINCE.store, encode: settings.encodeRetention, decode: settings.decodeRetention },
  encryption: {
    level: SINCE.encryption,
    encode: settings.encodeClientEncryption,
    decode: settings.decodeClientEncryption,
  },
  name: { level: SINCE.names, encode: encodeNaming, decode: decodeNaming },
  move: { level: SINCE.leaderMove, encode: encodeMove, decode: decodeMove },
  apply: { level: SINCE.rules, encode: encodeJointWrite, decode: decodeJointWrite },
} as const satisfies Record<StatementType, StatementDefinition<never, unknown>>;

export function encodeStep<T extends StatementType>(
  type: T,
  value: Parameters<(typeof STATEMENTS)[T]["encode"]>[0],
): { readonly type: T; readonly body: Uint8Array } {
  return { type, body: STATEMENTS[type].encode(value as never) };
}
