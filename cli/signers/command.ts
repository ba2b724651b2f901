/**
 * Signs by running the user's command, without a shell. Errors name only the program, because an argument may be a PIN.
 */
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { addAbortSignal } from "node:stream";
import { lengthAdvice } from "../../admin/signers/signer.ts";
import { systemCause } from "../../platform/system-cause.ts";
import { SIGNATURE_BYTES } from "../../protocol/ordering/request.ts";
import { endTree } from "../running/process-tree.ts";
import { type Io, readAll, writeErr } from "../terminal/io.ts";

const OUTPUT_BYTES_MAX = 4_096;
const WORD = /(?:[^\s"']|"[^"]*"|'[^']*')+/g;

export async function signByCommand(
  { command, io }: { readonly command: string; readonly io: Io },
  message: Uint8Array,
  signal: AbortSignal,
): Promise<Uint8Array> {
  const [program, ...words] = (command.match(WORD) ?? []).map((word) => word.replace(/(["'])(.*?)\1/gs, "$2"));
  if (!program || command.replace(WORD, "").trim())
    throw new Error("the signing command is empty, or has an unclosed quote");
  const mark = `KV_SIGNING_${randomBytes(8).toString("hex")}`;
  const child = spawn(program, words, { env: { ...io.env, [mark]: "1" } });
  await once(child, "spawn").catch((error: unknown) => {
    throw new Error(`cannot run ${program} ${systemCause(error)}`);
  });
  // A command that exits without reading is judged by its status.
  child.stdin.on("error", () => {}).end(message);
  child.stderr.setEncoding("utf8").on("data", (text: string) => writeErr(io, text));
  try {
    const printed = readAll(addAbortSignal(signal, child.stdout), OUTPUT_BYTES_MAX);
    const [output, [status, killedBy]] = await Promise.all([printed, once(child, "exit", { signal })]);
    if (output && status !== 0)
      throw new Error(`${program} failed with ${killedBy ?? `status ${status}`}${lengthAdvice(message)}`);
    if (output?.length === SIGNATURE_BYTES) return output;
    const text = Buffer.from(output ?? [])
      .toString()
      .replace(/\s/g, "");
    if (/^[0-9a-f]{128}$/i.test(text)) return Buffer.from(text, "hex");
    if (/^[\w+/-]{86}(==)?$/.test(text)) return Buffer.from(text, "base64");
    throw new Error(
      `${program} must print only the signature: 64 bytes, raw or in hex or base64${lengthAdvice(message)}`,
    );
  } finally {
    const root = (child.exitCode ?? child.signalCode) === null ? (child.pid ?? null) : null;
    if (signal.aborted) await endTree({ root, group: null, mark });
  }
}
