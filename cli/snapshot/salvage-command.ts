/** Implements `kv snapshot salvage`: checks its arguments, writes the file, and reports what is proven. */
import { existsSync, realpathSync, statSync } from "node:fs";
import { dirname, resolve, sep } from "node:path";
import { FEW_INODES, lacksInodes } from "../../platform/disk-space.ts";
import { hasCode, QuorateError } from "../../protocol/base/errors.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { type KeylessConfig, loadKeylessConfig, loadServerConfig } from "../../server/config.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeErr, writeOut } from "../terminal/io.ts";
import { lineOn } from "../terminal/progress.ts";
import { timeText } from "../terminal/text.ts";
import { type Destination, deliver, destinationAt } from "./destination.ts";
import { type Salvaged, salvageSnapshot } from "./salvage.ts";
import { withSnapshotFile } from "./source.ts";
import { doubtAbout, sizeText, snapshotJson } from "./text.ts";

export interface SalvageArguments {
  readonly nodeFile: string;
  readonly path: string;
  readonly base: string | null;
  readonly format: "simple" | "json";
}

export async function salvageReplica(io: Io, given: SalvageArguments): Promise<void> {
  const config = loadKeylessConfig(given.nodeFile, { env: io.env });
  const identity = given.base === null ? signingKey(io, given) : null;
  const destination = destinationAt(given.path, io);
  refuseHarmful(destination, config);
  const line = lineOn(io);
  const onPhase = (text: string): void => line.draw(() => text);
  const { base: name } = given;
  const salvage = (path: string): Promise<Salvaged> =>
    name === null
      ? salvageSnapshot({ config, identity, base: null, path, onPhase })
      : withSnapshotFile(io, name, (base) =>
          salvageSnapshot({ config, identity, base, baseName: name, path, onPhase }),
        );
  const salvaged = await deliver(io, destination, salvage)
    .catch((error: unknown) => {
      throw explained(error, destination, config);
    })
    .finally(() => line.erase());
  const said = given.format === "json" ? salvagedJson(given, config, salvaged) : salvagedText(given, config, salvaged);
  if (destination.type === "stdout") writeErr(io, said);
  else await writeOut(io, said);
}

function signingKey({ env }: Io, { nodeFile }: SalvageArguments): Identity {
  try {
    return loadServerConfig(nodeFile, { env }).identity;
  } catch (error) {
    if (!hasCode(error, "KEY_FILE_UNREADABLE")) throw error;
    throw new QuorateError(error.code, `${error.message.split(";")[0]}; only --base needs no key`, error.detail, error);
  }
}

/** Never overwrites a file, which may be the last proven backup. @throws CommandExit (usage) */
function refuseHarmful(destination: Destination, { dataDir }: KeylessConfig): void {
  if (destination.type !== "file") return;
  const { path } = destination;
  if (existsSync(path) && statSync(path).size > 0) throw usageError(`${path} exists; specify a new file`);
  const folder = realpathSync(dirname(resolve(path))) + sep;
  if (existsSync(dataDir) && folder.startsWith(realpathSync(dataDir) + sep)) {
    throw usageError(
      `${path} is in the data directory, which must not be modified; specify a file in another directory`,
    );
  }
}

/** Rewords storage errors, whose messages assume a running replica. */
function explained(error: unknown, destination: Destination, { dataDir }: KeylessConfig): unknown {
  const { code, message } = error as NodeJS.ErrnoException;
  if (destination.type === "file" && (code === "ENOSPC" || code === "EDQUOT" || code === "STORAGE_FULL")) {
    const folder = dirname(resolve(destination.path));
    const todo = `it needs up to three times the size of ${dataDir}; free some space, or specify a file on another disk`;
    const note = lacksInodes(folder) ? ` (${FEW_INODES})` : "";
    return new QuorateError("STORAGE_FAILED", `the disk that holds ${folder} is full${note}: ${todo}`, {}, error);
  }
  if (code !== "STORAGE_DAMAGED") return error;
  const why = `${dataDir} is damaged, or belongs to a service other than the key-value store (${message?.split(";")[0]})`;
  return new QuorateError(code, `${why}; --base needs only the journal`, {}, error);
}

function salvagedText(
  { path, base: basePath }: SalvageArguments,
  { replica }: KeylessConfig,
  salvaged: Salvaged,
): string {
  const { summary, base, logLast, remarks, throwing } = salvaged;
  const { instance, timestampMs } = summary;
  const lines = [
    `salvaged ${path} from replica ${replica}: ${sizeText(summary)}, ${timeText(timestampMs)}`,
    ...remarks,
  ];
  if (base !== null) {
    const added =
      instance > base
        ? `and the certified log from instance ${base + 1} onward`
        : "alone; the log adds no certified instances";
    lines.push(`proven: the whole state, by ${basePath} ${added}`);
  }
  if (base !== null && logLast > instance && throwing !== instance + 1) {
    const what = logLast === instance + 1 ? `instance ${logLast}` : `instances ${instance + 1} to ${logLast}`;
    lines.push(
      `left out: ${what}, which no later certificate proves; run salvage again without --base, and compare the dumps`,
    );
  }
  const doubt = doubtAbout(path, summary);
  if (doubt !== null) lines.push(doubt);
  lines.push("never proven: that the newest writes and revocations are there, or that the old cluster has stopped", "");
  return lines.join("\n");
}

function salvagedJson({ path }: SalvageArguments, { replica }: KeylessConfig, salvaged: Salvaged): string {
  const { summary, base, logLast, remarks } = salvaged;
  const leftOut = Math.max(0, logLast - summary.instance);
  return `${JSON.stringify({ ...snapshotJson(path, summary, salvaged), replica, base, leftOut, remarks })}\n`;
}
