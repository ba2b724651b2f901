/** Names the product's function in which a piece of work spends the most time. */
import { readFileSync } from "node:fs";
import type { Profiler } from "node:inspector";
import { Session } from "node:inspector/promises";
import { fileURLToPath } from "node:url";

const PRODUCT = /(?:^|\/)((?:server|protocol|storage|platform)\/.*\.ts)$/;
const CALLERS = 4;

const bundles = new Map<string, string[]>();

/** In a bundle, a comment before each module names its file. */
function fileOf({ url, lineNumber }: Profiler.ProfileNode["callFrame"]): string {
  if (!url.endsWith(".cjs")) return url;
  if (!bundles.has(url)) {
    let file = "";
    const lines = readFileSync(url.startsWith("file:") ? fileURLToPath(url) : url, "utf8").split("\n");
    const files = lines.map((line) => {
      file = /^\/\/ (\S+\.[cm]?[jt]s)$/.exec(line)?.[1] ?? file;
      return file;
    });
    bundles.set(url, files);
  }
  return bundles.get(url)?.[lineNumber] ?? "";
}

export interface Hottest {
  readonly name: string;
  /** Its share of the product's samples, and its callers. */
  readonly detail: string;
}

/** Time in libraries, in native code and in closures counts for the nearest named caller in the product. */
function hottestIn({ nodes }: Profiler.Profile): Hottest {
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const found = new Map<string, { hits: number; most: number; callers: readonly string[] }>();
  let total = 0;
  const visit = ({ callFrame, hitCount = 0, children = [] }: Profiler.ProfileNode, outer: readonly string[]): void => {
    const file = fileOf(callFrame);
    // The generator encodes with the product's code.
    if (file.includes("fuzz/generator/")) return;
    const own = callFrame.functionName && PRODUCT.exec(file)?.[1];
    const stack = own ? [`${callFrame.functionName} (${own})`, ...outer] : outer;
    const [name, ...callers] = stack;
    if (name) {
      const before = found.get(name) ?? { hits: 0, most: -1, callers };
      found.set(name, {
        ...(hitCount > before.most ? { most: hitCount, callers } : before),
        hits: before.hits + hitCount,
      });
      total += hitCount;
    }
    for (const id of children) visit(byId.get(id) as Profiler.ProfileNode, stack);
  };
  visit(nodes[0] as Profiler.ProfileNode, []);
  const [first] = [...found].sort(([, a], [, b]) => b.hits - a.hits);
  if (!first) return { name: "no function of the product", detail: "" };
  const [name, { hits, callers }] = first;
  const path = [...new Set(callers)].slice(0, CALLERS).join(" < ");
  return { name, detail: `${Math.round((100 * hits) / total)}% of the samples, from ${path}` };
}

export async function findHottest(work: () => Promise<unknown>): Promise<Hottest> {
  const session = new Session();
  session.connect();
  try {
    await session.post("Profiler.enable");
    await session.post("Profiler.start");
    await work();
    return hottestIn((await session.post("Profiler.stop")).profile);
  } finally {
    session.disconnect();
  }
}
