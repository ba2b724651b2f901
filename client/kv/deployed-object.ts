/** Turns the keys of a deployed configuration file back into its object. */
import { DeployedSettings, type Level } from "../../protocol/config/deployed-settings.ts";
import { Signature } from "../base/entrance.ts";
import { parseJson } from "../base/json-numbers.ts";
import { objectWith } from "../base/kinds.ts";

const DEPLOYED_OBJECT = new Signature("deployedObject", {
  entries: objectWith("a cache or an array", Symbol.iterator),
});

/**
 * Returns the object of a file that was deployed with `kv restore` or `kv import`, with its types and nested names.
 * Pass all entries of the prefix or of one section, from a namespace with the default codec. Large integers are
 * bigints.
 * @throws QuorateError DECODE_FAILED if the keys do not form an object, such as `db` together with `db/port`
 * @example
 * ```ts
 * await using cache = await kv.namespace("config/").cache();
 * console.log(deployedObject(cache));
 * ```
 */
export function deployedObject(
  entries: Iterable<{ readonly key: string; readonly value: string }>,
): Record<string, unknown> {
  DEPLOYED_OBJECT.admit([entries]);
  const deployed = new DeployedSettings(Array.from(entries, ({ key, value }) => [key, value]));
  const objectOf = (levels: ReadonlyMap<string, Level>): Record<string, unknown> =>
    Object.fromEntries(
      Array.from(levels, ([own, { name, content }]) => [
        own,
        typeof content === "string" ? parseJson(deployed.jsonOf(name, content)) : objectOf(content),
      ]),
    );
  return objectOf(deployed.nest());
}
