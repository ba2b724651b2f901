// Tier: slow-unit
/** After any deploys, merges, puts and rollbacks, every section means what a plain object would. */
import { parseEnv } from "node:util";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { parse as parseYaml } from "yaml";
import { connect, deployedObject } from "../../../../client/index.ts";
import { newCluster } from "../commands/fake-cluster.ts";

type Tree = { [name: string]: unknown };

const isSection = (value: unknown): value is Tree =>
  typeof value === "object" && value !== null && !Array.isArray(value) && Object.keys(value).length > 0;
const TEXTS = ["x", "1.10", "false", "null", "81e2345", "007", "[1]"];
const { tree } = fc.letrec<{ tree: Tree; value: unknown }>((tie) => ({
  tree: fc.dictionary(fc.constantFrom("a", "b", "a0", "c"), tie("value"), { minKeys: 1, noNullPrototype: true }),
  value: fc.oneof(
    { maxDepth: 2 },
    fc.constantFrom<unknown>(...TEXTS, true, false, null, 80, [1, "2"], {}),
    tie("tree"),
  ),
}));
const action = fc.oneof(
  fc.record({ type: fc.constantFrom("deploy", "import", "keep-new", "section"), file: tree, at: fc.nat() }),
  fc.record({ type: fc.constantFrom("put", "rollback", "redeploy"), text: fc.constantFrom(...TEXTS), at: fc.nat() }),
);

function sectionsOf(section: Tree, prefix = "app/"): [string, Tree][] {
  const inner = Object.entries(section).flatMap(([name, value]) =>
    isSection(value) ? sectionsOf(value, `${prefix}${name}/`) : [],
  );
  return [[prefix, section], ...inner];
}

/** False if a value and a section would share a name. */
function merge(into: Tree, file: Tree): boolean {
  return Object.entries(file).every(([name, value]) => {
    if (name in into && isSection(value) !== isSection(into[name])) return false;
    if (name in into && isSection(value)) return merge(into[name] as Tree, value);
    into[name] = structuredClone(value);
    return true;
  });
}

test("every section equals the model, in the SDK and in each format", { timeout: 120_000 }, async () => {
  const property = fc.asyncProperty(tree, fc.array(action, { minLength: 3, maxLength: 6 }), async (first, actions) => {
    const { kv, cluster, network } = newCluster();
    await using sdk = await connect({ cluster, transport: network.transport });
    const states: [bigint, Tree][] = [];
    let model: Tree = {};
    for (const each of [{ type: "deploy", file: first, at: 0 }, ...actions]) {
      const next = structuredClone(model);
      const sections = sectionsOf(next);
      const [prefix, section] = sections[each.at % sections.length] as [string, Tree];
      if ("file" in each) {
        const isMerge = each.type === "import" || each.type === "keep-new";
        const [where, part] = each.type === "deploy" ? ["app/", next] : [prefix, section];
        if (!isMerge) for (const name of Object.keys(part)) delete part[name];
        const fits = merge(part, each.file);
        const verb = each.type === "import" ? "import" : `restore --yes --${isMerge ? "keep-new" : "delete-missing"}`;
        const { code, err } = await kv(`${verb} - --format json --prefix ${where}`, JSON.stringify(each.file));
        expect(code, err).toBe(fits ? 0 : 2);
        if (fits) model = next;
      } else if (each.type === "put") {
        const name = Object.keys(section).find((own) => typeof section[own] === "string");
        if (name) await sdk.put(prefix + name, each.text);
        if (name) section[name] = each.text;
        model = next;
      } else if (each.type === "rollback") {
        const [revision, earlier] = states[each.at % states.length] as [bigint, Tree];
        expect(await kv(`restore --prefix app/ --revision ${revision} --yes`)).toMatchObject({ code: 0 });
        model = earlier;
      } else {
        const { out } = await kv(`export --format yaml --prefix ${prefix}`);
        expect(await kv(`restore - --format yaml --prefix ${prefix} --yes`, out)).toMatchObject({ code: 0 });
      }
      const { revision } = await sdk.page({ limit: 1 });
      // Each action is at most one transaction.
      expect(revision - (states.at(-1)?.[0] ?? 0n)).toBeLessThanOrEqual(1n);
      states.push([revision, model]);
      for (const [folder, wanted] of sectionsOf(model))
        expect(deployedObject(await Array.fromAsync(sdk.namespace(folder).range()))).toEqual(wanted);
    }
    for (const [folder, wanted] of sectionsOf(model)) {
      const exported = async (format: string) => (await kv(`export --format ${format} --prefix ${folder}`)).out;
      expect(JSON.parse(await exported("json"))).toEqual(wanted);
      expect(parseYaml(await exported("yaml"))).toEqual(wanted);
      if (Object.values(wanted).some(isSection)) continue;
      const texts = Object.entries(wanted).map(([name, v]) => [name, typeof v === "string" ? v : JSON.stringify(v)]);
      expect({ ...parseEnv(await exported("env")) }).toEqual(Object.fromEntries(texts));
    }
  });
  await fc.assert(property, { numRuns: 16, seed: 1 });
});
