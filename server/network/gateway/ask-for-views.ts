/**
 * Fetches view links from a member's client port, as a client does. They carry their own proof, so this needs no key
 * and no port of our own.
 */
import { WebSocket } from "ws";
import { isRejection } from "../../../protocol/base/errors.ts";
import { FRAME_BYTES_MAX } from "../../../protocol/base/limits.ts";
import { hostPort } from "../../../protocol/config/host-name.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { encodeFetchLinks } from "../../../protocol/gateway/capabilities.ts";
import { decodeGatewayFrame } from "../../../protocol/gateway/client-frames.ts";
import { followLinks, type ViewChain } from "../../../protocol/membership/view-chain.ts";
import type { Member } from "../../../protocol/ordering/view.ts";

const TIMEOUT_MS = 3_000;

/** Resolves with the chain, as far as the member has extended it in time. Rejects if its host is invalid. */
export async function askForViews(crypto: Crypto, known: ViewChain, { host, clientPort }: Member): Promise<ViewChain> {
  let chain = known;
  const socket = new WebSocket(`ws://${hostPort(host, clientPort)}/`, {
    maxPayload: FRAME_BYTES_MAX,
    perMessageDeflate: false,
  });
  const timer = setTimeout(() => socket.terminate(), TIMEOUT_MS);
  const ask = (): void => socket.send(encodeFetchLinks(chain.newest.id));
  socket.on("open", ask).on("error", () => undefined);
  socket.on("message", (bytes: Buffer) => {
    const frame = decodeGatewayFrame(bytes);
    if (!isRejection(frame) && frame.type === "HELLO") return;
    const longer = isRejection(frame) || frame.type !== "LINKS" ? chain : followLinks(crypto, chain, frame.links);
    if (isRejection(longer) || longer === chain) return socket.terminate();
    chain = longer;
    ask();
  });
  await new Promise((resolve) => socket.once("close", resolve));
  clearTimeout(timer);
  return chain;
}
