/** Puts the objections to a plan into words, with the remedy that the command offers. */
import { BY_PROPOSAL, type Objection, type Plan } from "../../apps/restore/index.ts";
import { assertNever, QuorateError } from "../../protocol/base/errors.ts";
import { UNTYPED } from "../import/config-formats.ts";
import { LEASED_CHOICES } from "../input/leased-keys.ts";
import { usageError } from "../terminal/exit.ts";
import { namedKeys } from "../terminal/named-keys.ts";
import { printable } from "../terminal/text.ts";

export const OR_STEPS = "or add --allow-steps if readers may see a mix of both states";

type Command = "restore" | "import";

export function refusalOf(objection: Objection, plan: Plan, command: Command): Error {
  const refusal = (why: string, todo: string): Error => usageError(`${why}; ${todo}; nothing was changed`);
  switch (objection.type) {
    case "incomplete": {
      const todo = "use a complete source, or add --allow-incomplete to restore what it has, and delete nothing";
      return lossRefusal(objection.why, objection.keys, todo);
    }
    case "doubtful":
      return lossRefusal(
        objection.why,
        objection.keys,
        "add --delete-missing if the file is complete, or --keep-new to delete nothing",
      );
    case "unrelated": {
      const why = "the file has none of the present keys, so it may be the wrong one, or another command's output";
      return lossRefusal(why, objection.keys, "check --prefix; to replace all keys, add --delete-missing");
    }
    case "emptied":
      return refusal(
        `the last line may be cut short, and would empty ${objection.keys.map(printable)}`,
        "if you mean that, end it with a newline",
      );
    case "expiring":
      return refusal(`${namedKeys(objection.keys)} with a TTL or lease would not be restored`, LEASED_CHOICES);
    case "shape":
      return refusal(
        `${namedKeys(objection.keys, "name")} would be both a value and a section`,
        "delete the old keys first, or deploy the whole file with kv restore, which replaces them unless it keeps new keys",
      );
    case "types-too-large":
      return refusal(
        `the types of the settings do not fit into ${namedKeys(objection.keys)}`,
        `divide the settings into sections, or ${UNTYPED}`,
      );
    case "types-forbidden":
      return new QuorateError(
        "NOT_PERMITTED",
        `${namedKeys(objection.keys)} cannot be skipped; nothing was changed; you can ${UNTYPED}`,
      );
    case "forbidden":
      return forbiddenError(plan, command);
    case "too-large": {
      const steps = plan.intent.writer === "parties" ? "" : `, ${OR_STEPS}`;
      return usageError(
        `one transaction is not enough: ${objection.why}; nothing was changed; split the file by prefix${steps}`,
      );
    }
    case "quota":
      return objection.error;
    default:
      return assertNever(objection);
  }
}

function lossRefusal(why: string, deleted: readonly Uint8Array[], todo: string): Error {
  const what = deleted.length > 0 ? `The restore would delete ${namedKeys(deleted)}, so nothing` : "Nothing";
  return usageError(`${why}. ${what} was changed; ${todo}`);
}

function forbiddenError({ forbidden, changes, objections }: Plan, command: Command): QuorateError {
  const refused = changes.filter((change) => forbidden.has(change)).length;
  const what = `rights or rules forbid ${refused} of the ${changes.length} changes, so nothing was changed`;
  const needsTypes = objections.some(({ type }) => type === "types-forbidden");
  const propose = command === "restore" ? "add --propose" : "run: kv restore FILE --prefix PREFIX --keep-new --propose";
  const todo = [
    ...(forbidden.values().some((why) => why === BY_PROPOSAL)
      ? [`to propose the changes to the parties, ${propose}`]
      : []),
    ...(command === "restore" && refused < changes.length && !needsTypes
      ? ["add --skip-forbidden to make the others"]
      : []),
    ...(needsTypes && refused < changes.length ? [`you can ${UNTYPED}`] : []),
  ];
  return new QuorateError("NOT_PERMITTED", [what, ...todo].join("; "));
}
