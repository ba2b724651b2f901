/** Opens a port, with the same errors for every server of a replica (docs/reference/errors.md). */

import type { Server } from "node:net";
import { QuorateError } from "../../../protocol/base/errors.ts";
import { hostPort } from "../../../protocol/config/host-name.ts";

export interface ListenAddress {
  readonly host: string;
  /** 0 means any free port. */
  readonly port: number;
}

export interface ListenOptions {
  readonly listen: ListenAddress;
  /** Named in the error if the port cannot be opened. */
  readonly setting: string;
}

const SANDBOX = "a sandbox or system security policy forbids it";
/** Errors that another address or port would not fix. */
const NOT_THE_ADDRESS: Readonly<Record<string, string>> = {
  EACCES: SANDBOX,
  EPERM: SANDBOX,
  EAFNOSUPPORT: "this address family (IPv6?) is disabled here, or forbidden (RestrictAddressFamilies= in systemd)",
  EMFILE: "this process has too many open files; raise the limit (LimitNOFILE= in systemd, or ulimit -n)",
  ENFILE: "the system has too many open files",
};

/** Resolves with the port. @throws QuorateError PORT_IN_USE, CONFIG_INVALID */
export function listening(server: Server, options: ListenOptions): Promise<number> {
  const { listen, setting } = options;
  return new Promise((resolve, reject) => {
    const failed = (cause: unknown): void => reject(listenError({ listen, setting, cause }));
    server.once("error", failed);
    server.listen({ host: listen.host, port: listen.port, exclusive: true }, () => {
      server.off("error", failed);
      const address = server.address();
      resolve(typeof address === "object" && address !== null ? address.port : listen.port);
    });
  });
}

/** PORT_IN_USE, or CONFIG_INVALID for every other cause. */
export function listenError(options: ListenOptions & { cause: unknown }): QuorateError {
  const { listen, setting, cause } = options;
  const code = systemCode(cause);
  const detail = { host: listen.host, port: listen.port, errno: code };
  if (code === "EADDRINUSE") {
    const message = `port ${listen.port} is in use: stop the process that uses it, or change ${setting} with kv view set-address (set-addresses if no quorum answers)`;
    return new QuorateError("PORT_IN_USE", message, detail, cause);
  }
  if (code === "EACCES" && listen.port < 1_024) {
    const why = `cannot listen on ${hostPort(listen.host, listen.port)} (EACCES): low ports are reserved for root`;
    const todo =
      "allow kv-server to use them (AmbientCapabilities=CAP_NET_BIND_SERVICE in systemd), or use ports 1024 and above";
    return new QuorateError("CONFIG_INVALID", `${why}; ${todo}`, detail, cause);
  }
  if (NOT_THE_ADDRESS[code]) {
    const message = `cannot listen on ${hostPort(listen.host, listen.port)} (${code}): ${NOT_THE_ADDRESS[code]}`;
    return new QuorateError("CONFIG_INVALID", message, detail, cause);
  }
  const otherwise = "or, when no quorum answers, with kv view set-addresses";
  const todo = `check listen in node.yaml and the variables QUORATE_LISTEN_HOST and QUORATE_LISTEN_ADMIN_HOST, or change host and ${setting} with kv view set-address, ${otherwise}`;
  const message = `cannot listen on ${hostPort(listen.host, listen.port)} (${code}): ${todo}`;
  return new QuorateError("CONFIG_INVALID", message, detail, cause);
}

function systemCode(cause: unknown): string {
  const code = (cause as { code?: unknown } | null)?.code;
  return typeof code === "string" ? code : "unknown";
}
