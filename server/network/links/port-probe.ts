/** Opens a TCP connection only to see whether the port accepts it. Nothing is sent. */
import { connect, type Socket } from "node:net";
import { DIAL_OPTIONS } from "../../../platform/dial-options.ts";
import type { ProbeResult } from "../base/contract.ts";

/** Calls `then` once, unless the returned socket is destroyed first. */
export function probePort(
  { host, port, timeoutMs }: { readonly host: string; readonly port: number; readonly timeoutMs: number },
  then: (result: ProbeResult) => void,
): Socket {
  const socket = connect({ host, port, timeout: timeoutMs, ...DIAL_OPTIONS });
  const end = (result: ProbeResult): void => {
    socket.destroy();
    then(result);
  };
  socket.once("connect", () => {
    const address = socket.remoteAddress;
    end(address === undefined ? { type: "failed" } : { type: "accepted", address });
  });
  socket.once("timeout", () => end({ type: "failed" }));
  socket.on("error", ({ code }: NodeJS.ErrnoException) =>
    end({ type: code === "ECONNREFUSED" ? "refused" : "failed" }),
  );
  return socket;
}
