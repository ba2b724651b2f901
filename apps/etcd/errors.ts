/**
 * The errors of etcd's API. Clients recognize an error by its text, so texts and codes are exactly those of etcd
 * (api/v3rpc/rpctypes/error.go).
 */
import type { ErrorCode } from "../../protocol/base/errors.ts";

/** The status codes of gRPC. */
export const status = {
  OK: 0,
  CANCELLED: 1,
  UNKNOWN: 2,
  INVALID_ARGUMENT: 3,
  DEADLINE_EXCEEDED: 4,
  NOT_FOUND: 5,
  PERMISSION_DENIED: 7,
  RESOURCE_EXHAUSTED: 8,
  FAILED_PRECONDITION: 9,
  OUT_OF_RANGE: 11,
  UNIMPLEMENTED: 12,
  INTERNAL: 13,
  UNAVAILABLE: 14,
  UNAUTHENTICATED: 16,
} as const;

export class EtcdError extends Error {
  override name = "EtcdError";
  readonly code: number;
  readonly details: string;
  constructor(code: number, details: string) {
    super(details);
    this.code = code;
    this.details = details;
  }
}

/** Clients expect etcd's text, so the reason is only logged. */
export class PermissionDenied extends EtcdError {
  readonly reason: string;
  constructor(reason: string) {
    super(status.PERMISSION_DENIED, "etcdserver: permission denied");
    this.reason = reason;
  }
}

const etcd = (code: number, text: string) => (): EtcdError => new EtcdError(code, `etcdserver: ${text}`);

export const emptyKey = etcd(status.INVALID_ARGUMENT, "key is not provided");
export const keyNotFound = etcd(status.INVALID_ARGUMENT, "key not found");
export const valueProvided = etcd(status.INVALID_ARGUMENT, "value is provided");
export const leaseProvided = etcd(status.INVALID_ARGUMENT, "lease is provided");
export const tooManyOperations = etcd(status.INVALID_ARGUMENT, "too many operations in txn request");
export const duplicateKey = etcd(status.INVALID_ARGUMENT, "duplicate key given in txn request");
export const invalidSort = etcd(status.INVALID_ARGUMENT, "invalid sort option");
export const tooLarge = etcd(status.INVALID_ARGUMENT, "request is too large");
export const compacted = etcd(status.OUT_OF_RANGE, "mvcc: required revision has been compacted");
export const futureRevision = etcd(status.OUT_OF_RANGE, "mvcc: required revision is a future revision");
export const noSpace = etcd(status.RESOURCE_EXHAUSTED, "mvcc: database space exceeded");
export const tooManyRequests = etcd(status.RESOURCE_EXHAUSTED, "too many requests");
export const leaseNotFound = etcd(status.NOT_FOUND, "requested lease not found");
export const leaseExists = etcd(status.FAILED_PRECONDITION, "lease already exists");
export const leaseTooLong = etcd(status.OUT_OF_RANGE, "too large lease TTL");
export const authenticationOff = etcd(status.FAILED_PRECONDITION, "authentication is not enabled");
export const authenticationFailed = etcd(status.INVALID_ARGUMENT, "authentication failed, invalid user ID or password");
export const noUser = etcd(status.INVALID_ARGUMENT, "user name is empty");
export const invalidToken = etcd(status.UNAUTHENTICATED, "invalid auth token");
export const badTransferee = etcd(status.FAILED_PRECONDITION, "bad leader transferee");
export const noLeader = etcd(status.UNAVAILABLE, "no leader");
export const stopped = etcd(status.UNAVAILABLE, "server stopped");
export const timedOut = etcd(status.UNAVAILABLE, "request timed out");
export const deadlineExceeded = (): EtcdError => new EtcdError(status.DEADLINE_EXCEEDED, "context deadline exceeded");
export const clientGone = (): EtcdError => new EtcdError(status.CANCELLED, "the client has cancelled the call");

/**
 * Replaces the error of a step that follows an executed write in the same call. Clients would take that error, such as
 * "too many requests", for a refusal, and repeat the write.
 */
export function failAfterWrite(): never {
  throw timedOut();
}

const COUNTERPARTS: Readonly<Partial<Record<ErrorCode, () => EtcdError>>> = {
  KEY_EMPTY: emptyKey,
  KEY_TOO_LARGE: tooLarge,
  VALUE_TOO_LARGE: tooLarge,
  REQUEST_TOO_LARGE: tooLarge,
  DUPLICATE_KEY: duplicateKey,
  COMPACTED: compacted,
  FUTURE_REVISION: futureRevision,
  STORAGE_FULL: noSpace,
  MEMORY_FULL: noSpace,
  QUOTA_EXCEEDED: noSpace,
  BUSY: tooManyRequests,
  HISTORY_FULL: tooManyRequests,
  LEASE_NOT_FOUND: leaseNotFound,
  LEASE_EXISTS: leaseExists,
  QUORUM_UNAVAILABLE: noLeader,
  CLOSED: stopped,
  TIMEOUT: timedOut,
  // The write may have been executed. etcd returns the same error, and its clients do not retry.
  UNKNOWN_OUTCOME: timedOut,
};

const MAY_BE_EXECUTED: readonly unknown[] = ["unknown", "executed"];
const UNANSWERED: readonly unknown[] = ["QUORUM_UNAVAILABLE", "CLOSED", "TIMEOUT", "UNKNOWN_OUTCOME"];

/** The code of an SDK error. `instanceof` would fail, because the SDK may be in another bundle. */
export function codeOf(error: unknown): string | undefined {
  const { code } = (error ?? {}) as { code?: unknown };
  return typeof code === "string" ? code : undefined;
}

export function etcdErrorOf(error: unknown): EtcdError {
  if (error instanceof EtcdError) return error;
  const code = codeOf(error);
  const { message, detail } = error as {
    message: string;
    detail?: { outcome?: unknown; reason?: unknown; need?: unknown };
  };
  if (code === "ABORTED") return new EtcdError(status.CANCELLED, message);
  // etcd's clients take a refusal for final, so no write that may have been executed gets one.
  if (MAY_BE_EXECUTED.includes(detail?.outcome)) {
    if (detail?.outcome === "executed" || UNANSWERED.includes(code)) return timedOut();
    return new EtcdError(status.UNKNOWN, `it is unknown whether the write was executed; ${message}`);
  }
  if (code === "REFUSED" && (detail?.reason === "STORAGE_FULL" || detail?.reason === "MEMORY_FULL")) return noSpace();
  if (code === "REFUSED" && detail?.reason === "CONFLICT") return keyNotFound();
  if (code === "NOT_PERMITTED") return new PermissionDenied(message);
  // Too few replicas accept the API server's key.
  if (code === "REFUSED" && detail?.need !== undefined) return new PermissionDenied(message);
  if (code === "TXN_TOO_LARGE" || code === "INVALID_ARGUMENT") return new EtcdError(status.INVALID_ARGUMENT, message);
  const counterpart = COUNTERPARTS[code as ErrorCode];
  return counterpart ? counterpart() : new EtcdError(status.UNKNOWN, `${message}${code ? ` [${code}]` : ""}`);
}
