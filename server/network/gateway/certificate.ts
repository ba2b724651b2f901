/**
 * The operator's certificate for `wss:`. Its files are read every `RELOAD_MS`, so a renewal needs no restart. While
 * they are invalid, the old certificate stays in use and an alarm is raised. Without any usable certificate, `ws:` is
 * still served.
 */

import { createPrivateKey, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { createSecureContext } from "node:tls";
import { refuseReadable } from "../../../platform/key-file-access.ts";
import { systemCause } from "../../../platform/system-cause.ts";
import { QuorateError } from "../../../protocol/base/errors.ts";
import type { Alarm } from "../../../protocol/status.ts";
import type { DriverLogger } from "../../ports/logger.ts";

/** Absolute paths of PEM files. */
export interface CertificateFiles {
  /** The replica's certificate, then any intermediate ones. */
  readonly certFile: string;
  readonly keyFile: string;
}

export interface Pem {
  readonly cert: string;
  readonly key: string;
}

interface Loaded {
  readonly pem: Pem;
  readonly fromMs: number;
  readonly untilMs: number;
}

const RELOAD_MS = 10_000;
/** The alarm begins when this share of the certificate's lifetime is left. */
const EXPIRY_SHARE = 0.1;

/** Returns `known` if the files have not changed. @throws QuorateError CONFIG_INVALID, KEY_FILE_PERMISSIONS */
export function loadCertificate({ certFile, keyFile }: CertificateFiles, known: Loaded | null = null): Loaded {
  const [cert, key] = [readPem(certFile), readPem(keyFile)];
  refuseReadable(keyFile);
  if (known?.pem.cert === cert && known.pem.key === key) return known;
  const own = parsed(() => new X509Certificate(cert), `${certFile} does not begin with a certificate in PEM format`);
  const secret = parsed(
    () => createPrivateKey(key),
    `${keyFile} does not contain a private key in PEM format without a passphrase`,
  );
  if (!own.checkPrivateKey(secret)) {
    throw invalid(
      `${keyFile} is not the key of the first certificate in ${certFile}; specify a certificate and its own key`,
    );
  }
  parsed(() => createSecureContext({ cert, key }), `${certFile} and ${keyFile} cannot be used for TLS`);
  return { pem: { cert, key }, fromMs: Date.parse(own.validFrom), untilMs: Date.parse(own.validTo) };
}

/** Also refuses an expired certificate. @throws QuorateError CONFIG_INVALID, KEY_FILE_PERMISSIONS */
export function checkCertificate(files: CertificateFiles, nowMs: number): void {
  const { untilMs } = loadCertificate(files);
  if (untilMs <= nowMs)
    throw invalid(`${files.certFile} expired on ${dayOf(untilMs)}; replace it with a new certificate`);
}

function readPem(file: string): string {
  try {
    return readFileSync(file, "utf8");
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    const why = code === "ENOENT" ? "does not exist" : `cannot be read ${systemCause(cause)}`;
    throw invalid(`${file} ${why}`, cause);
  }
}

function parsed<T>(parse: () => T, why: string): T {
  try {
    return parse();
  } catch (cause) {
    throw invalid(why, cause);
  }
}

function invalid(why: string, cause?: unknown): QuorateError {
  return new QuorateError("CONFIG_INVALID", `the certificate for clients: ${why}`, {}, cause);
}

export class Certificate {
  readonly #files: CertificateFiles;
  readonly #logger: DriverLogger;
  readonly #nowMs: () => number;
  readonly #timer: NodeJS.Timeout;
  #loaded: Loaded | null = null;
  #fault: string | null = null;
  #alarm: Alarm | null = null;

  constructor(files: CertificateFiles, { logger, nowMs }: { logger: DriverLogger; nowMs: () => number }) {
    this.#files = files;
    this.#logger = logger;
    this.#nowMs = nowMs;
    this.reload();
    // Check again immediately, so that the alarm is raised at startup.
    if (this.#fault !== null) this.reload();
    this.#timer = setInterval(() => this.reload(), RELOAD_MS);
    this.#timer.unref();
  }

  /** Null while there is no usable certificate. The same object until the certificate changes. */
  get pem(): Pem | null {
    return this.#loaded?.pem ?? null;
  }

  get alarm(): Alarm | null {
    return this.#alarm;
  }

  /** An error counts only if it occurs twice in a row, because the two files may be in the middle of being replaced. */
  reload(): void {
    const fault = this.#load();
    const lasting = fault !== null && fault === this.#fault;
    this.#fault = fault;
    if (lasting)
      this.#warn(this.#loaded ? `${fault}; the previous certificate stays in use` : `${fault}; only ws: works`);
    else if (fault === null) this.#warn(this.#expiry());
  }

  /** Returns what is wrong with the files, or null. */
  #load(): string | null {
    try {
      const next = loadCertificate(this.#files, this.#loaded);
      if (next === this.#loaded) return null;
      const expired = next.untilMs <= this.#nowMs();
      if (expired && this.#loaded) return `${this.#files.certFile} expired on ${dayOf(next.untilMs)}`;
      if (this.#loaded)
        this.#logger.info({ until: dayOf(next.untilMs) }, "new certificate loaded; new client connections use it");
      this.#loaded = next;
      return null;
    } catch (error) {
      return error instanceof Error ? error.message : String(error);
    }
  }

  #expiry(): string | null {
    if (!this.#loaded) return null;
    const { fromMs, untilMs } = this.#loaded;
    const leftMs = untilMs - this.#nowMs();
    if (leftMs > (untilMs - fromMs) * EXPIRY_SHARE) return null;
    const { certFile } = this.#files;
    return `${certFile} ${leftMs > 0 ? "expires" : "expired"} on ${dayOf(untilMs)}; replace it with a new certificate`;
  }

  #warn(detail: string | null): void {
    if (detail === (this.#alarm?.detail ?? null)) return;
    this.#alarm = detail === null ? null : { code: "CERTIFICATE", detail, sinceMs: this.#nowMs() };
    if (detail !== null) this.#logger.warn({ code: "CERTIFICATE" }, detail);
  }

  close(): void {
    clearInterval(this.#timer);
  }
}

function dayOf(ms: number): string {
  return new Date(ms).toISOString().slice(0, 10);
}
