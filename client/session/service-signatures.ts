/** What the entrance admits for the methods of `ServiceProxy` that send a command. */
import { optionsOf } from "../base/entrance.ts";
import { BYTES, CONSISTENCY, DEADLINE, FLAG, FUNCTION, INTEGER, type Kind, kind } from "../base/kinds.ts";

const FOR_ORDERED = { onReply: FUNCTION, deadlineMs: DEADLINE };
const FOR_UNORDERED = {
  onReply: FUNCTION,
  consistency: CONSISTENCY,
  ordered: FLAG,
  crowdedOut: FUNCTION,
  immutable: FLAG,
};
const ORDERED = { command: BYTES, options: optionsOf(FOR_ORDERED) };
const UNORDERED = { command: BYTES, options: optionsOf(FOR_UNORDERED) };
const POSITIVE = kind("a positive integer", (value) => Number.isSafeInteger(value) && (value as number) > 0);

export const REQUEST_ID: Kind = optionsOf(
  { session: POSITIVE, sequence: POSITIVE, index: INTEGER },
  { required: ["session", "sequence"] },
);

export const INVOCATIONS = {
  invokeOrdered: ORDERED,
  invokeOrderedHashed: ORDERED,
  invokeUnordered: UNORDERED,
  invokeUnorderedHashed: UNORDERED,
};

export const CANCELLABLE_INVOCATIONS = {
  invokeOrderedAsync: { command: BYTES, options: optionsOf({ ...FOR_ORDERED, hashed: FLAG }) },
  invokeUnorderedAsync: { command: BYTES, options: optionsOf({ ...FOR_UNORDERED, hashed: FLAG }) },
};
