/** The time by which a command dates a change: the cluster's, which may be ahead of every clock. */
import { QuorateError } from "../../protocol/base/errors.ts";
import { writeErr } from "../terminal/io.ts";
import { administratorsOf } from "../view/administrators.ts";
import { governed, type Invocation } from "./connection.ts";

/** Enough for a handshake between continents. */
const OFFLINE_MS = 2_000;

/** `--sign-only` also works offline: without a quick answer, it uses this machine's clock. */
export async function clusterTimeMs(invocation: Invocation): Promise<number> {
  const { globals } = invocation;
  const { adminKey, signOnly } = invocation.options;
  const caller = signOnly === undefined ? invocation : { ...invocation, globals: { ...globals, timeout: OFFLINE_MS } };
  try {
    return await governed(caller, { keys: await administratorsOf(caller, adminKey), signs: true }, ({ nowMs }) =>
      Math.floor(nowMs),
    );
  } catch (error) {
    if (signOnly === undefined || !(error instanceof QuorateError)) throw error;
    writeErr(
      invocation.io,
      `kv: the cluster did not tell its time (${error.code}), so this machine's clock dates the change\n`,
    );
    return Date.now();
  }
}
