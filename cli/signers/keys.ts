/** Opens an administrator's key file. A public key signs by command or agent, which only flags and variables choose (decision 110). */
import { readIdentityFile } from "../../client/files/identity-file.ts";
import type { AdministratorKey, AdministratorSigner } from "../../client/signers/signer.ts";
import { readVariable } from "../../platform/environment.ts";
import { readPublicKey } from "../../platform/public-key-file.ts";
import { hex } from "../../protocol/base/bytes.ts";
import type { Globals } from "../input/globals.ts";
import { type Io, writeErr } from "../terminal/io.ts";

/** Takes the place of admin.key in a party's directory. */
export const ADMIN_PUBLIC_FILE = "admin.pub";
const SIGN_TIMEOUT_MS = 120_000;

interface User {
  readonly globals: Globals;
  readonly io: Io;
}

/** @throws QuorateError KEY_FILE_UNREADABLE, KEY_FILE_PERMISSIONS, KEY_FILE_INVALID */
export async function readAdministratorKey(user: User, path: string): Promise<AdministratorKey> {
  const signKey = readPublicKey(path);
  return signKey ? signerFor(user, signKey) : await readIdentityFile(path);
}

function signerFor({ globals, io }: User, signKey: Uint8Array): AdministratorSigner {
  const { signCommand: command, signTimeout = SIGN_TIMEOUT_MS } = globals;
  const who = command === undefined ? "the agent" : "the signing command";
  let expected = 0;
  return {
    signKey,
    async sign(message, { remaining }) {
      const count = remaining === 1 ? "1 signature" : `${remaining} signatures`;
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
        if (!signal.aborted) throw error;
        const todo = "check whether it waits for a confirmation or a PIN, or raise --sign-timeout";
        throw new Error(`${who} did not answer within ${signTimeout / 1_000} s; ${todo}`);
      }
    },
  };
}
