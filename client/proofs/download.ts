/**
 * Fetches one response from a mirror, with a timeout and a size limit. It follows no redirects and sends no cookies.
 */
import { concat } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { aborted, onAbort } from "../base/cancelling.ts";
import type { Clock } from "../base/ports.ts";
import { quoted } from "../base/text.ts";

export const ANSWER_BYTES_MAX = 8 * 1024 * 1024;
/** The HTTP status for keys outside a mirror's prefix. Proxies do not generate it. */
export const NOT_MIRRORED_STATUS = 422;
const SHOWN_BYTES_MAX = 200;

export interface DownloadLimits {
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

/** @throws QuorateError MIRROR_UNAVAILABLE, NOT_MIRRORED, ABORTED */
export async function download(url: string, { clock, timeoutMs, signal }: DownloadLimits): Promise<Uint8Array> {
  const stop = new AbortController();
  const timer = clock.after(timeoutMs, () => stop.abort());
  const forget = onAbort(signal, () => stop.abort());
  try {
    const response = await fetch(url, { signal: stop.signal, redirect: "manual", credentials: "omit" });
    const { status } = response;
    const body = await bodyOf(response, status === 200 ? ANSWER_BYTES_MAX : SHOWN_BYTES_MAX);
    if (status !== 200) throw refused(status, body);
    if (body.length > ANSWER_BYTES_MAX) throw unavailable(`the answer has more than ${ANSWER_BYTES_MAX} bytes`);
    return body;
  } catch (error) {
    if (signal?.aborted) throw aborted(signal);
    if (error instanceof QuorateError) throw error;
    if (stop.signal.aborted) throw unavailable(`no complete response within ${timeoutMs} ms`);
    const { message, cause } = error as { message: string; cause?: { code?: string; message?: string } };
    throw unavailable(`no answer: ${quoted(cause?.code ?? cause?.message ?? message)}`, error);
  } finally {
    timer.cancel();
    forget();
  }
}

async function bodyOf({ body }: Response, bytesMax: number): Promise<Uint8Array> {
  const reader = body?.getReader();
  let bytes: Uint8Array = new Uint8Array(0);
  let length = 0;
  while (reader) {
    const { value } = (await reader.read()) as { value?: Uint8Array };
    if (value === undefined) break;
    // Grow one buffer, because a list of tiny chunks could take 100 times their size.
    if (length + value.length > bytes.length) bytes = concat([bytes, new Uint8Array(bytes.length + value.length)]);
    bytes.set(value, length);
    length += value.length;
    if (length <= bytesMax) continue;
    await reader.cancel();
    break;
  }
  return bytes.subarray(0, length);
}

function refused(status: number, body: Uint8Array): QuorateError {
  // Browsers show a redirect as status 0.
  if (status === 0 || (status >= 300 && status < 400)) return unavailable("it redirects; use the target URL");
  const [said = ""] = new TextDecoder().decode(body.subarray(0, SHOWN_BYTES_MAX)).split(/[\r\n]/);
  const text = `status ${status}${said === "" || said.startsWith("<") ? "" : `, ${quoted(said)}`}`;
  return status === NOT_MIRRORED_STATUS ? new QuorateError("NOT_MIRRORED", text) : unavailable(text);
}

function unavailable(why: string, cause?: unknown): QuorateError {
  return new QuorateError("MIRROR_UNAVAILABLE", why, {}, cause);
}
