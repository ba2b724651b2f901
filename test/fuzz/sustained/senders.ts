/** Keeps up one load on a cluster: each answer is followed by a new request, so that no queue drains. */
import { setImmediate as nextPass, setTimeout as sleep } from "node:timers/promises";
import { isRejection } from "../../../protocol/base/errors.ts";
import type { Identity } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto as crypto } from "../../../protocol/crypto/node.ts";
import { authorizationText } from "../../../protocol/gateway/admin-request.ts";
import { decodeGatewayFrame, encodeSealed } from "../../../protocol/gateway/client-frames.ts";
import { sealRequest } from "../../../protocol/gateway/sealed-request.ts";
import type { ClusterFile } from "../../../protocol/membership/cluster.ts";
import { encodeRequest, type Request } from "../../../protocol/ordering/request.ts";
import { WireClient } from "../../support/wire.ts";
import type { Load, Message } from "./loads.ts";

/** Replicas drop requests under overload. After this silence a session assumes that, and sends a new window. */
const SILENCE_MS = 250;
const UNSENT_BYTES_MAX = 2 * 1024 * 1024;
/** For one turn of all sessions together, so that they do not starve the sampling in this process. */
const ROUND_MS = 50;

export interface Sending {
  readonly file: ClusterFile;
  readonly load: Load;
  identity(): Identity;
  count(name: string): void;
  readonly signal: AbortSignal;
}

let sessionNumber = 0;
let serial = 0;

/** Resolves after `signal` is aborted, when all its connections are closed. */
export async function keepUp(sending: Sending): Promise<void> {
  const sender = async (): Promise<void> => {
    while (!sending.signal.aborted) await runSession(sending);
  };
  await Promise.all(Array.from({ length: sending.load.sessions }, sender));
}

async function runSession(sending: Sending): Promise<void> {
  const { file, count } = sending;
  const identity = sending.identity();
  sessionNumber = Math.max(sessionNumber + 1, Date.now() * 1_000);
  const session = sessionNumber;
  const opened = await Promise.allSettled(
    file.members.map(({ id: replica }) => WireClient.open(file, { replica, identity, session })),
  );
  const wires = opened.flatMap((each) => (each.status === "fulfilled" ? [each.value] : []));
  try {
    count(wires.length === opened.length ? "sessions" : "sessions refused");
    if (wires.length === opened.length) await send(sending, identity, wires);
    else await sleep(SILENCE_MS);
  } finally {
    for (const { socket } of wires) socket.terminate();
  }
}

async function send({ load, count, signal }: Sending, identity: Identity, wires: WireClient[]): Promise<void> {
  const [first] = wires as [WireClient];
  let [sent, answered, heardMs] = [0, 0, performance.now()];
  for (const wire of wires) {
    if (!load.readsAnswers) wire.socket.pause();
    wire.socket.on("message", () => {
      for (const bytes of wire.frames.splice(0)) {
        const frame = decodeGatewayFrame(bytes);
        if (wire !== first || isRejection(frame)) continue;
        count(`${load.subject} ${"status" in frame ? frame.status : "outcome" in frame ? frame.outcome : frame.type}`);
        [answered, heardMs] = [Math.min(sent, answered + 1), performance.now()];
      }
    });
  }
  const isOpen = (): boolean => wires.every(({ socket }) => socket.readyState === socket.OPEN);
  const hasRoom = (): boolean => wires.every(({ socket }) => socket.bufferedAmount < UNSENT_BYTES_MAX);
  while (!signal.aborted && isOpen() && answered < load.sessionRequests) {
    const startMs = performance.now();
    while (sent - answered < load.window && sent < load.sessionRequests && hasRoom()) {
      const message = load.message(++serial);
      const sequence = message.kind === "unordered" && load.reusesNumbers ? 1 + (sent % load.window) : 1 + sent;
      sent++;
      if (message.kind === "sealed") for (const wire of wires) wire.send(sealedFrame(wire, identity, message));
      else {
        const ackedBelow = message.kind === "unordered" ? 0 : Math.max(1, sequence - load.window);
        const request = requestOf(first, { sequence, ackedBelow, ...message });
        for (const wire of wires) wire.send(wire.frameOf(request, load.signed ? "signature" : "vector"));
      }
      if (performance.now() - startMs > ROUND_MS / load.sessions) break;
    }
    await sleep(1);
    // Node.js may run timers for as long as one is due, so busy sessions would keep this process from all input.
    await nextPass();
    // A gateway closes a connection with too many sealed requests, but answers each of them.
    if (load.window > 2 && performance.now() - heardMs > SILENCE_MS) [answered, heardMs] = [sent, performance.now()];
  }
}

/** Does not decode the request, which would cost this process as much as the replica. */
function requestOf(
  { cluster, credentials, session }: WireClient,
  fields: Pick<Request, "kind" | "commands" | "sequence" | "ackedBelow">,
): Request {
  const all = { cluster: cluster.id, client: credentials.client, session, deadlineMs: 0, ...fields };
  const bytes = encodeRequest(all);
  return { bytes, digest: crypto.sha256(bytes), key: "", ...all };
}

function sealedFrame(wire: WireClient, keys: Identity, { path, body }: Message & { kind: "sealed" }): Uint8Array {
  const to = { cluster: wire.cluster.id, replica: wire.replica };
  const { boxKey } = wire.cluster.view.members[wire.replica] as { boxKey: Uint8Array };
  const signed = { timestampMs: Date.now(), method: "SEALED", path, body, ...to } as const;
  const authorization = authorizationText(signed, { keys, sign: crypto.signer(keys.signSeed) });
  const { message } = sealRequest(crypto, { boxKey, ...to }, { path, authorization, body });
  return encodeSealed({ id: serial >>> 0, message });
}
