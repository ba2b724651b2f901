/**
 * Opens an administrator's key file. A public key signs by command or agent, which only flags and variables choose
 * (decision 110).
 */

import { statSync } from "node:fs";
import type { AdministratorKey, AdministratorSigner } from "../../admin/signers/signer.ts";
import { readIdentityFile } from "../../client/files/identity-file.ts";
import { readVariable } from "../../platform/environment.ts";
import { PUBLIC_KEY_FORMS, readPublicKey } from "../../platform/public-key-file.ts";
import { readLimited } from "../../platform/read-limited.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { fileText } from "../../protocol/config/file-text.ts";
import { writeErr } from "../terminal/io.ts";
import { counted } from "../terminal/text.ts";
import type { Caller } from "./connecting.ts";

/** Takes the place of admin.key in a party's directory. */
export const ADMIN_PUBLIC_FILE = "admin.pub";
const SIGN_TIMEOUT_MS = 120_000;

type User = Pick<Caller, "globals" | "io">;

/** @throws QuorateError KEY_FILE_UNREADABLE, KEY_FILE_PERMISSIONS, KEY_FILE_INVALID */
export async function readAdministratorKey(
  user: User,
  path: string,
  readSecret = readIdentityFile,
): Promise<AdministratorKey> {
  const signKey = readPublicKey(path);
  if (signKey) return signerFor(user, signKey);
  return await readSecret(path).catch((error: unknown) => {
    throw unknownForm(path) ?? error;
  });
}

/** Advice on file modes and backups would mislead for a file that has no secret key. Null if it may have one. */
function unknownForm(path: string): QuorateError | null {
  try {
    if (!statSync(path).isFile()) return null;
    const bytes = readLimited(path);
    if (/signSeed|boxSecret/.test(fileText(bytes))) return null;
    const forms = `specify a secret key file such as admin.key, or ${PUBLIC_KEY_FORMS}`;
    const what = bytes.length === 0 ? "is empty" : "has no key in a known form";
    return new QuorateError("KEY_FILE_INVALID", `${path} ${what}; ${forms}`, { path });
  } catch {
    return null;
  }
}

function signerFor({ globals, io }: User, signKey: Uint8Array): AdministratorSigner {
  const { signCommand: command, signTimeout = SIGN_TIMEOUT_MS } = globals;
  const who = command === undefined ? "the agent" : "the signing command";
  let expected = 0;
  return {
    signKey,
    async sign(message, { remaining }) {
      const count = counted(remaining, "signature");
      if (remaining !== expected) writeErr(io, `kv: asking ${who} for ${count} with key ${hex(signKey).slice(0, 8)}\n`);
      expected = remaining - 1;
      const [{ signByAgent }, { signByCommand }] = await Promise.all([
        import("./ssh-agent.ts"),
        import("./command.ts"),
      ]);
      const signal = AbortSignal.timeout(signTimeout);
      try {
        if (command !== undefined) return await signByCommand({ command, io }, message, signal);
        return await signByAgent({ path: readVariable(io.env, "SSH_AUTH_SOCK"), signKey }, message, signal);
      } catch (error) {
        const todo = "check whether it waits for a confirmation or a PIN, or raise --sign-timeout";
        const late = `${who} did not answer within ${signTimeout / 1_000} s; ${todo}`;
        throw new QuorateError("SIGNER_FAILED", signal.aborted ? late : (error as Error).message, {}, error);
      }
    },
  };
}
