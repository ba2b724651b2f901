/**
 * A *proposal* is a list of statements that administrators approve together (protocol section 11). It has one encoding,
 * and its id covers the cluster and every byte, so an id is unambiguous.
 */
import { type Digest, textOf, utf8 } from "../base/bytes.ts";
import { Malformed } from "../base/errors.ts";
import { type Reader, Writer } from "../base/layout.ts";
import type { Crypto } from "../crypto/contract.ts";
import { STATEMENT_TYPES, type Statement } from "../ordering/administration.ts";
import { writeTag } from "../ordering/view.ts";

const DAY_MS = 24 * 60 * 60_000;

export const PROPOSAL_STEPS_MAX = 32;
/** Maximum total size of the steps' bodies. */
export const PROPOSAL_BYTES_MAX = 256 * 1024;
export const NOTE_BYTES_MAX = 1024;
export const PROPOSAL_VALID_MS = 7 * DAY_MS;
export const PROPOSAL_VALID_MS_MAX = 30 * DAY_MS;
/** How far a proposal's time may be ahead of the clock of the approver or replica. */
export const PROPOSAL_AHEAD_MS_MAX = 10 * 60_000;

/** One statement of a proposal, without its number and expiry. */
export type Step = Pick<Statement, "type" | "body">;

/** Everything that an approval signs. */
export interface Proposal {
  /** The proposal's creation time, in microseconds since 1970. Step k is the statement with this number + k. */
  readonly number: number;
  /** The latest time at which a step may be executed, in milliseconds since 1970. */
  readonly notAfterMs: number;
  /** Any text that the proposer chose. Escape it before you show it. */
  readonly note: string;
  /** It has no effect, but stored proposals have signed it. */
  readonly dropsOldClients: boolean;
  readonly steps: readonly Step[];
}

export function statementsOf({ number, notAfterMs, steps }: Proposal): Statement[] {
  return steps.map(({ type, body }, index) => ({ type, number: number + index, notAfterMs, body }));
}

export function proposalId(crypto: Pick<Crypto, "sha256">, cluster: Digest, proposal: Proposal): Digest {
  return crypto.sha256(writeProposal(writeTag(new Writer(1024), "quorate/proposal/1", cluster), proposal).view());
}

export function writeProposal(writer: Writer, proposal: Proposal): Writer {
  const { number, notAfterMs, dropsOldClients, note, steps } = proposal;
  writer.u53(number).u53(notAfterMs).u8(Number(dropsOldClients)).bytes(utf8(note)).u8(steps.length);
  for (const { type, body } of steps) writer.u8(1 + STATEMENT_TYPES.indexOf(type)).bytes(body);
  return writer;
}

/**
 * Does not parse the steps' bodies.
 * @throws Malformed; PROPOSAL_UNKNOWN for a flag or step that this release does not know
 */
export function readProposal(reader: Reader): Proposal {
  const [number, notAfterMs, flags] = [reader.u53(), reader.u53(), reader.u8()];
  if (flags > 1) throw new Malformed("PROPOSAL_UNKNOWN");
  const note = textOf(reader.bytes(NOTE_BYTES_MAX));
  if (note === null) throw new Malformed("PROPOSAL_NOTE");
  const steps = Array.from({ length: reader.u8() }, (): Step => {
    const type = STATEMENT_TYPES[reader.u8() - 1];
    if (type === undefined) throw new Malformed("PROPOSAL_UNKNOWN");
    return { type, body: reader.bytes(PROPOSAL_BYTES_MAX) };
  });
  const proposal = { number, notAfterMs, note, dropsOldClients: flags === 1, steps };
  if (excessOf(proposal) !== null) throw new Malformed("PROPOSAL_SIZE");
  return proposal;
}

/** Which limit of the format the proposal breaks, or null. */
export function excessOf({ number, note, steps }: Proposal): string | null {
  if (steps.length === 0 || steps.length > PROPOSAL_STEPS_MAX) {
    return `a proposal has 1 to ${PROPOSAL_STEPS_MAX} steps, not ${steps.length}`;
  }
  const bytes = steps.reduce((sum, { body }) => sum + body.length, 0);
  if (bytes > PROPOSAL_BYTES_MAX)
    return `the steps of a proposal have at most ${PROPOSAL_BYTES_MAX} bytes, not ${bytes}`;
  if (utf8(note).length > NOTE_BYTES_MAX) return `the note of a proposal has at most ${NOTE_BYTES_MAX} bytes`;
  return Number.isSafeInteger(number + steps.length) ? null : "the number of the proposal is too high";
}
