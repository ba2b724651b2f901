/** Runs `limitedWrites` once for each argument, such as "mbit=50,writers=4,mode=cft,replicas=3,site2=5,trace". */
import { LIMITED_WRITES, type LimitedWrites, limitedWrites } from "./service/limited-writes.ts";

function optionsOf(argument: string): LimitedWrites {
  const siteMbit: Record<number, number> = {};
  let options: LimitedWrites = { siteMbit };
  for (const [name = "", value] of argument.split(",").map((pair) => pair.split("="))) {
    if (name in LIMITED_WRITES) options = { ...options, [name]: Number(value) };
    else if (/^site\d+$/.test(name)) siteMbit[Number(name.slice(4))] = Number(value);
    else if (name === "mode" && (value === "bft" || value === "cft")) options = { ...options, mode: value };
    else if (name === "trace") options = { ...options, listener: console.log };
    else throw new Error(`${name} is none of ${Object.keys(LIMITED_WRITES).join(", ")}, siteN, mode, trace`);
  }
  return options;
}

function rounded(_name: string, value: unknown): unknown {
  if (typeof value !== "number" || value === 0) return value;
  return Number(value.toFixed(2)) || undefined;
}

for (const argument of process.argv.slice(2)) {
  console.log(argument, JSON.stringify(await limitedWrites(optionsOf(argument)), rounded).replaceAll('"', ""));
}
