/** TLS for the API server. The files are read for each new connection, so a renewed certificate needs no restart. */

import { readFileSync } from "node:fs";
import { createServer, type Server, type TLSSocket } from "node:tls";
import { trustedCertificates } from "../../platform/trusted-certificates.ts";
import { refusalLog } from "./refusal-log.ts";

/** The paths of PEM files. With `ca`, clients need a certificate from this authority. */
export interface TlsFiles {
  readonly cert: string;
  readonly key: string;
  readonly ca?: string | undefined;
}

/**
 * It does not listen, but serves the sockets that are emitted as its `connection`.
 * @throws Error if the files cannot be used now. Later failures warn once, and keep the last good files in use.
 */
export function tlsServer(files: TlsFiles, accept: (socket: TLSSocket) => void, warn: (text: string) => void): Server {
  let used = contentOf(files);
  let warned = "";
  const clients = files.ca === undefined ? {} : { requestCert: true, rejectUnauthorized: true };
  const server = createServer({ ...used, ...clients, ALPNProtocols: ["h2", "http/1.1"] }, accept);
  server.on("tlsClientError", refusalLogger(warn));
  server.on("tlsClientError", ({ code }: NodeJS.ErrnoException, socket) => {
    // Node.js only reports the timeout, so a peer without a certificate would keep its connection forever.
    if (code === "ERR_TLS_HANDSHAKE_TIMEOUT") socket.destroy();
  });
  return server.prependListener("connection", () => {
    try {
      const content = contentOf(files);
      if (content.cert !== used.cert || content.key !== used.key || content.ca !== used.ca) {
        server.setSecureContext(content);
        used = content;
      }
      warned = "";
    } catch (error) {
      const { message } = error as Error;
      if (message !== warned) warn(`cannot load the TLS files (${message}); still using the previous ones`);
      warned = message;
    }
  });
}

/** A connection that merely closes, like a port probe, is not a refused handshake. */
function refusalLogger(warn: (text: string) => void): (error: Error & { code?: string }, socket: TLSSocket) => void {
  const log = refusalLog(warn, () => performance.now());
  return ({ code = "failed" }, { authorizationError, remoteAddress }) => {
    if (!authorizationError && code === "ECONNRESET") return;
    log(`refused a TLS handshake${remoteAddress ? ` from ${remoteAddress}` : ""} (${authorizationError ?? code})`);
  };
}

function contentOf({ cert, key, ca }: TlsFiles): TlsFiles {
  return {
    cert: pemOf(cert),
    key: pemOf(key),
    ca: ca === undefined ? undefined : trustedCertificates(authoritiesIn(ca)),
  };
}

/** A file can be empty during a rewrite. Node.js would treat that as no certificate, or as the default CAs. */
function pemOf(path: string): string {
  const text = readFileSync(path, "utf8");
  if (text.includes("-----END ")) return text;
  throw Object.assign(new Error(`${path} is not PEM`), { code: "ERR_TLS_NOT_PEM" });
}

function authoritiesIn(path: string): string {
  const text = pemOf(path);
  if (text.includes("CERTIFICATE-----")) return text;
  throw Object.assign(new Error(`${path} holds no certificate`), { code: "ERR_TLS_NOT_PEM" });
}
