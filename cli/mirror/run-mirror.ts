/**
 * Runs a mirror until a signal. Until it has its first signed tree head, a problem that needs an operator is fatal.
 * Afterwards the mirror keeps serving, and reports each new kind of problem once.
 */

import {
  answerOf,
  clusterSource,
  type FollowerOptions,
  follow,
  type Head,
  MirroredKeys,
  type PublicServer,
  type Served,
  servePublic,
} from "../../apps/mirror/index.ts";
import { systemClock } from "../../client/base/clock.ts";
import { systemCause } from "../../platform/system-cause.ts";
import { latin1, utf8 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { isNoAnswer, withLastingKv } from "../cluster/lasting.ts";
import type { BytesKv } from "../cluster/session.ts";
import type { Globals } from "../input/globals.ts";
import type { Address } from "../input/hosts.ts";
import type { Signals } from "../terminal/interrupt.ts";
import { type Io, writeErr } from "../terminal/io.ts";
import { oneLine, printable } from "../terminal/text.ts";

/** Codes and reasons of transient problems. */
const PASSING: ReadonlySet<string> = new Set(["COMPACTED", "HEAD_GONE", "TIME_AHEAD", "OTHER_ROOT", "BEHIND"]);

export interface MirrorSettings {
  readonly prefix: string;
  readonly listen: Address;
  readonly everyMs: number;
  readonly format: "simple" | "json";
}

/** @throws QuorateError PORT_IN_USE, NOT_PERMITTED, NOT_MIRRORED, LEVEL_TOO_LOW, and the errors of `connect` */
export async function runMirror(globals: Globals, io: Io, settings: MirrorSettings): Promise<void> {
  const { listen, everyMs } = settings;
  const prefix = utf8(settings.prefix);
  const served: Served = { keys: new MirroredKeys(nodeCrypto), prefix: latin1(prefix), everyMs, problem: null };
  const server = await listening(listen, served, io);
  try {
    const mirror = (kv: BytesKv, { asked }: Signals): Promise<void> => {
      const reports = reporter(io, served, { ...settings, url: server.url });
      const source = clusterSource(kv, prefix);
      return follow({ source, keys: served.keys, clock: systemClock(), everyMs, ...reports }, asked);
    };
    await withLastingKv(globals, io, mirror, { outlastsTimeout: true });
  } finally {
    await server.close();
  }
}

async function listening(address: Address, served: Served, io: Io): Promise<PublicServer> {
  const warn = (problem: unknown): void => writeErr(io, `kv: ${oneLine(String(problem))}\n`);
  try {
    return await servePublic({ ...address, answer: (target) => answerOf(served, target), onError: warn, warn });
  } catch (cause) {
    const inUse = (cause as NodeJS.ErrnoException).code === "EADDRINUSE";
    const why = `port ${address.port} on ${address.host} ${inUse ? "is in use" : `cannot be used ${systemCause(cause)}`}`;
    const message = `${why}; choose another address with --listen`;
    throw new QuorateError(inUse ? "PORT_IN_USE" : "CONFIG_INVALID", message, { ...address }, cause);
  }
}

export function reporter(
  io: Io,
  served: Served,
  { prefix, format, url }: Pick<MirrorSettings, "prefix" | "format"> & { readonly url: string },
): Pick<FollowerOptions, "onHead" | "onProblem"> {
  let serves = false;
  const ready = ({ revision }: Head): string => {
    const fields = { url, prefix, revision: `${revision}`, keys: served.keys.size };
    return format === "json" ? JSON.stringify(fields) : `mirror  ${url}`;
  };
  return {
    onHead(head, isLate) {
      if (!serves) io.stdout.write(`${ready(head)}\n`);
      else if (served.problem !== null && !isLate)
        writeErr(io, `kv: the mirror is up to date, at revision ${head.revision}\n`);
      serves = true;
      if (!isLate) served.problem = null;
    },
    onProblem(problem) {
      const kind = typeof problem.detail.reason === "string" ? problem.detail.reason : problem.code;
      const error = explained(kind, printable(utf8(prefix))) ?? problem;
      if (!serves && !PASSING.has(kind) && !isNoAnswer(problem)) throw error;
      const state = serves
        ? `the mirror stays at revision ${served.keys.head?.revision}`
        : "the mirror has no signed tree head yet";
      if (served.problem !== kind) writeErr(io, `kv: ${state}: ${oneLine(error.message)} [${error.code}]\n`);
      served.problem = kind;
    },
  };
}

/** Replaces the SDK's messages, which refer to receipts and calls. */
function explained(kind: string, prefix: string): QuorateError | null {
  switch (kind) {
    case "NOT_PERMITTED": {
      const todo = "ask an administrator to grant it (kv client grant --read PREFIX)";
      return new QuorateError(
        kind,
        `this client needs the right to read all keys with the prefix "${prefix}"; ${todo}`,
      );
    }
    case "NOT_MIRRORED": {
      const todo =
        'add exactly this prefix to "mirrored" in node.yaml on a quorum of replicas, and restart them one at a time';
      const why = `too few replicas maintain a tree for the prefix "${prefix}" (kv status shows which do)`;
      return new QuorateError(kind, `${why}; ${todo}`);
    }
    case "COMPACTED":
      return new QuorateError(kind, "changes that the mirror needs were compacted, so it is reloading the prefix");
    default:
      return null;
  }
}
