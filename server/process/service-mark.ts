/**
 * Notes in the data directory which kind of service runs there. Another one would find the state invalid, and set it
 * aside as damaged, on every replica alike.
 */
import { existsSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { QuorateError } from "../../protocol/base/errors.ts";

const MARK = "service.txt";
const PROGRAMS = { store: "kv-server", custom: "the program of your own service" } as const;
export type ServiceKind = keyof typeof PROGRAMS;

/** A missing or unreadable mark never prevents a start. @throws QuorateError CONFIG_INVALID */
export async function refuseOtherService(dataDir: string, kind: ServiceKind): Promise<void> {
  const other = kind === "store" ? "custom" : "store";
  if (!existsSync(join(dataDir, "state")) || (await markIn(dataDir)) !== other) return;
  const todo = `start that, or if this program reads the same state, delete ${join(dataDir, MARK)}`;
  throw new QuorateError("CONFIG_INVALID", `dataDir: ${dataDir} belongs to ${PROGRAMS[other]}; ${todo}`, { dataDir });
}

/** A full disk must not keep the replica from starting. */
export async function markService(dataDir: string, kind: ServiceKind): Promise<void> {
  if ((await markIn(dataDir)) !== kind)
    await writeFile(join(dataDir, MARK), `${kind}\n`, { mode: 0o600 }).catch(() => undefined);
}

async function markIn(dataDir: string): Promise<string> {
  return (await readFile(join(dataDir, MARK), "utf8").catch(() => "")).trim();
}
