/** Signs through an SSH agent (draft-miller-ssh-agent). For an Ed25519 key, the agent signs the bytes as they are. */
import { connect } from "node:net";
import { addAbortSignal } from "node:stream";
import { lengthAdvice } from "../../admin/signers/signer.ts";
import { sshKeyBlob } from "../../platform/public-key-file.ts";
import { Writer } from "../../protocol/base/layout.ts";
import { SIGNATURE_BYTES } from "../../protocol/ordering/request.ts";

const REQUEST_IDENTITIES = 11;
const SIGN_REQUEST = 13;
const SIGN_RESPONSE = 14;
const NO_FLAGS = 0;
const ANSWER_BYTES_MAX = 256 * 1024;
const START = "start ssh-agent and load the key with ssh-add, or specify --sign-command";

export async function signByAgent(
  { path, signKey }: { readonly path: string | undefined; readonly signKey: Uint8Array },
  message: Uint8Array,
  signal: AbortSignal,
): Promise<Uint8Array> {
  if (!path) throw new Error(`there is no agent, because SSH_AUTH_SOCK is not set; ${START}`);
  const blob = sshKeyBlob(signKey);
  // A refusal has no reason, so check first that the agent has the key.
  const keys = await exchange(path, Buffer.of(REQUEST_IDENTITIES), signal);
  if (!keys) throw new Error(`${path} (SSH_AUTH_SOCK) does not answer as an agent; ${START}`);
  if (!keys.includes(blob))
    throw new Error("the key is not loaded, or the agent is locked; run ssh-add, or specify --sign-command");
  const request = new Writer().u8(SIGN_REQUEST).bytes(blob).bytes(message).u32(NO_FLAGS).finish();
  const answer = await exchange(path, request, signal);
  if (!answer) throw new Error(`the agent closed the connection${lengthAdvice(message)}`);
  if (answer[0] === SIGN_RESPONSE) return answer.subarray(-SIGNATURE_BYTES);
  throw new Error(
    `the agent refused: the confirmation was declined, or could not be shown (SSH_ASKPASS), or the key was added with ssh-add -h, which allows only logins${lengthAdvice(message)}`,
  );
}

/** Null if the connection ends without a whole answer. */
async function exchange(path: string, request: Uint8Array, signal: AbortSignal): Promise<Buffer | null> {
  const socket = addAbortSignal(signal, connect({ path }));
  socket.write(new Writer().bytes(request).finish());
  let received = Buffer.alloc(0);
  try {
    for await (const chunk of socket) {
      received = Buffer.concat([received, chunk]);
      const length = received.length < 4 ? 0 : received.readUInt32BE();
      if (length > ANSWER_BYTES_MAX) break;
      if (received.length >= 4 + length) return received.subarray(4, 4 + length);
    }
  } catch (error) {
    const { syscall, code } = error as NodeJS.ErrnoException;
    if (syscall === "connect") throw new Error(`there is no agent at ${path} (SSH_AUTH_SOCK, ${code}); ${START}`);
  }
  return null;
}
