/**
 * `released-client.ts SDK CLUSTER PREFIX`: writes with the SDK at that address until its standard input ends, reads
 * everything back, and prints a `ClientReport`. The types are those of today's SDK, which the released one has to fit.
 */

import type { Kv } from "../../client/index.ts";
import type { ClientReport } from "./released.ts";
import { SOAK } from "./soak.ts";

const WRITERS = SOAK ? 4 : 2;
const PAUSE_MS = SOAK ? 10 : 500;

const [sdk = "", cluster = "", prefix = ""] = process.argv.slice(2);
const { connect } = (await import(sdk)) as typeof import("../../client/index.ts");
const kv: Kv<string> = await connect({ cluster, timeoutMs: 60_000 });
let stopping = false;
process.stdin.resume().once("end", () => {
  stopping = true;
});

const errors: string[] = [];
const lost: string[] = [];
let acknowledged = 0;

async function write(key: string): Promise<void> {
  let newest = 0;
  for (let value = 1; !stopping; value++) {
    try {
      await kv.put(key, `${value}`);
      newest = value;
      acknowledged++;
      const entry = await kv.get(key);
      if (entry?.value !== `${value}`) lost.push(`${key}: ${entry?.value} instead of ${value}`);
    } catch (error) {
      errors.push(`${key} ${value}: ${error}`);
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
  const entry = await kv.get(key);
  if (Number(entry?.value) < newest) lost.push(`${key}: ${entry?.value} at the end instead of ${newest}`);
}

await Promise.all(Array.from({ length: WRITERS }, (_, writer) => write(`${prefix}/${writer}`)));
await kv.close();
const report: ClientReport = { acknowledged, errors, lost };
console.log(JSON.stringify(report));
