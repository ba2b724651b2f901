/**
 * The admin port of a replica, on node:http. Answers are never cached.
 * - GET or HEAD /livez, /readyz (alias /health) and /ready answer every caller.
 * - `AdminAccess` guards /metrics, /status, /cluster.json and /snapshot/….
 * - POST /invitation accepts the statement with which administrators let a future member fetch the state.
 * - POST /sealed accepts an encrypted request for any of these paths, or for one below /governance/. The gateway passes
 *   such requests to `answerAtClientPort`.
 */
import type { Server, Socket } from "node:net";
import { createBoundedServer, type HttpBounds } from "../../../platform/bounded-http.ts";
import { socketBudget } from "../../../platform/socket-budget.ts";
import { utf8 } from "../../../protocol/base/bytes.ts";
import type { PublicKeys } from "../../../protocol/crypto/identity.ts";
import type { SignedGet } from "../../../protocol/gateway/admin-request.ts";
import { SEALED_PATH, type SealedAnswer } from "../../../protocol/gateway/sealed-request.ts";
import { type ListenAddress, listening } from "../base/listening.ts";
import { Strangers } from "../base/strangers.ts";
import type { AccessRequest, AdminAccess } from "./admin-access.ts";

export interface HealthCheck {
  readonly name: string;
  readonly ok: boolean;
  readonly detail?: string;
}

/** `ok` decides between the HTTP statuses 200 and 503. */
export interface Health {
  readonly ok: boolean;
  readonly checks: readonly HealthCheck[];
}

export interface AdminRoutes {
  livez(): Health;
  readyz(): Health;
  metrics(): Promise<string>;
  status(): Promise<object>;
  clusterFile?(): object;
  /** If omitted, the paths below /snapshot/ do not exist. */
  snapshot?(request: SnapshotRequest): Promise<SnapshotAnswer>;
  /** The READY of a future member as JSON, or null while there is none. */
  ready?(): string | null;
  /** False if the body is not a valid invitation. */
  invitation?(body: Uint8Array): boolean;
  governance?(request: GovernanceRequest): Promise<SealedAnswer>;
}

/** A sealed request with a valid signature. It may be a replay of one from the last minute. */
export interface GovernanceRequest {
  /** Includes /governance/, but not the query string. */
  readonly path: string;
  /** Empty if the request has no body. The handler may retain it. */
  readonly body: Uint8Array;
  /** The signer: a client, an administrator or a member. Only `signKey` is proven; a client's id covers both keys. */
  readonly keys: PublicKeys;
}

export type SnapshotRequest = SignedGet;

export interface SnapshotAnswer {
  readonly status: 200 | 400 | 401 | 404 | 503;
  readonly body: Uint8Array;
}

export interface Answering {
  readonly routes: AdminRoutes;
  /** If null, everybody may read everything, and there are no encrypted requests. */
  readonly access: AdminAccess | null;
  /** Called when a route throws. The caller gets status 500 without the reason. */
  readonly onError?: (error: unknown) => void;
}

export interface AdminOptions extends Answering {
  readonly listen: ListenAddress;
  /** Named in the error if the port is taken; "adminPort" by default. */
  readonly setting?: string;
  /**
   * Maximum open connections; defaults to the `socketBudget`. `onFull` reports each connection closed at this limit.
   */
  readonly socketsMax?: number;
  readonly onFull?: () => void;
}

export interface Admin {
  readonly port: number;
  close(): Promise<void>;
}

interface Answer {
  readonly status: number;
  readonly type: string;
  readonly body: string | Uint8Array;
  readonly allow?: string;
}

const TEXT = "text/plain; charset=utf-8";
const METRICS = "text/plain; version=0.0.4; charset=utf-8";
const JSON_TYPE = "application/json; charset=utf-8";
const BYTES = "application/octet-stream";
const NOT_FOUND: Answer = { status: 404, type: TEXT, body: "not found\n" };
const OTHER_REPLICA: Answer = { status: 409, type: TEXT, body: "another replica or cluster uses this port\n" };
const UNKNOWN_CALLER = "";
/** Large enough for any invitation. */
const BODY_BYTES_MAX = 16 * 1024;

function headersOf(answer: Answer): Record<string, string> {
  const headers: Record<string, string> = {
    "Content-Type": answer.type,
    "Cache-Control": "no-store",
    "X-Content-Type-Options": "nosniff",
  };
  if (answer.allow) headers.Allow = answer.allow;
  if (answer.status === 401) headers["WWW-Authenticate"] = "Quorate";
  if (answer.status === 503 && answer.type === BYTES) headers["Retry-After"] = "1";
  return headers;
}

/** Lists the failed checks, and with `?verbose` all checks. */
function healthAnswer(name: string, health: Health, verbose: boolean): Answer {
  const lines: string[] = [];
  for (const check of health.checks) {
    if (check.ok && !verbose) continue;
    lines.push(`[${check.ok ? "+" : "-"}]${check.name} ${check.ok ? "ok" : "failed"}`);
    if (check.detail !== undefined) lines.push(`    ${check.detail}`);
  }
  lines.push(health.ok ? (verbose ? `${name} passed` : "ok") : `${name} failed`);
  return { status: health.ok ? 200 : 503, type: TEXT, body: `${lines.join("\n")}\n` };
}

interface AdminRequest extends AccessRequest {
  readonly method: string;
  /** Empty if a plain HTTP body exceeds `BODY_BYTES_MAX`. */
  readonly body: Uint8Array;
}

function onlyFor(methods: readonly string[]): Answer {
  const body = `only ${methods.join(" and ")} ${methods.length > 1 ? "are" : "is"} allowed\n`;
  return { status: 405, type: TEXT, body, allow: methods.join(", ") };
}

function invitationAnswer(routes: AdminRoutes, { method, body }: AdminRequest): Answer {
  if (method !== "POST") return onlyFor(["POST"]);
  if (routes.invitation?.(body)) return { status: 204, type: TEXT, body: "" };
  return { status: 400, type: TEXT, body: "not a valid invitation for this replica\n" };
}

async function governanceAnswer({ routes, access }: Answering, request: AdminRequest): Promise<Answer> {
  if (!access || !routes.governance) return NOT_FOUND;
  const keys = access.signerOf(request);
  if (typeof keys === "string") return { status: 403, type: TEXT, body: `${keys}\n` };
  const { path, body } = request;
  return { type: BYTES, ...(await routes.governance({ path, body, keys })) };
}

async function postedSealedAnswer(options: Answering, { method, body, remote, host }: AdminRequest): Promise<Answer> {
  if (method !== "POST") return onlyFor(["POST"]);
  const answer = await sealedAnswer(options, body, { remote, host });
  if (!answer) return { status: 400, type: TEXT, body: "not encrypted for this replica\n" };
  return { status: 200, type: BYTES, body: answer };
}

type Caller = Pick<AccessRequest, "remote" | "host">;

/** Null if the request was not encrypted for this replica. */
async function sealedAnswer(options: Answering, message: Uint8Array, caller: Caller): Promise<Uint8Array | null> {
  const opened = options.access?.open(message);
  if (!opened) return null;
  const { path: url, authorization, body: sent } = opened.request;
  const method = sent.length > 0 ? "POST" : "GET";
  const inner = { ...partsOf(url), authorization, method, body: sent, sealed: true, ...caller };
  const { status, body } = await answerTo(options, inner);
  return opened.seal({ status, body: typeof body === "string" ? utf8(body) : body });
}

/**
 * Answers a sealed request from the gateway; null if it was not encrypted for this replica. Its sender never counts as
 * a caller on this machine, because a proxy in front of the client port would make every caller look local.
 */
export function answerAtClientPort(options: Answering, message: Uint8Array): Promise<Uint8Array | null> {
  return sealedAnswer(options, message, { remote: UNKNOWN_CALLER });
}

function partsOf(url: string): { path: string; query: string } {
  const [path = "", ...query] = url.split("?");
  return { path, query: query.join("?") };
}

function refusalOf({ access }: Answering, request: AdminRequest): string | null {
  if (!access) return null;
  if (SNAPSHOT_PATHS.has(request.path)) return access.refusesSnapshot(request);
  return GUARDED.has(request.path) ? access.refusesStatus(request) : null;
}

/** Never rejects. */
async function answerTo(options: Answering, request: AdminRequest): Promise<Answer> {
  const { routes, access } = options;
  const verbose = new URLSearchParams(request.query).has("verbose");
  try {
    const snapshot = routes.snapshot && SNAPSHOT_PATHS.has(request.path);
    if (request.path === "/invitation" && routes.invitation) return invitationAnswer(routes, request);
    if (request.path === SEALED_PATH && access && !request.sealed) return await postedSealedAnswer(options, request);
    if (request.path.startsWith("/governance/")) return await governanceAnswer(options, request);
    if (!PATHS.has(request.path) && !snapshot) return NOT_FOUND;
    const methods = snapshot ? ["GET"] : ["GET", "HEAD"];
    if (!methods.includes(request.method)) return onlyFor(methods);
    const why = refusalOf(options, request);
    if (why !== null) return { status: 403, type: TEXT, body: `${why}\n` };
    if (HEALTH_PATHS.has(request.path) && access?.isMeantForOther(request.query)) return OTHER_REPLICA;
    if (routes.snapshot && snapshot) return { type: BYTES, ...(await routes.snapshot(request)) };
    switch (request.path) {
      case "/livez":
        return healthAnswer("livez", routes.livez(), verbose);
      case "/metrics":
        return { status: 200, type: METRICS, body: await routes.metrics() };
      case "/ready": {
        const ready = routes.ready?.() ?? null;
        return ready === null
          ? { status: 404, type: TEXT, body: "not ready\n" }
          : { status: 200, type: JSON_TYPE, body: `${ready}\n` };
      }
      case "/cluster.json":
        return { status: 200, type: JSON_TYPE, body: `${JSON.stringify(routes.clusterFile?.() ?? null)}\n` };
      case "/status":
        return { status: 200, type: JSON_TYPE, body: `${JSON.stringify(await routes.status())}\n` };
      default:
        return healthAnswer("readyz", routes.readyz(), verbose);
    }
  } catch (error) {
    options.onError?.(error);
    return { status: 500, type: TEXT, body: "internal error, see the log\n" };
  }
}
const PATHS = new Set(["/ready", "/livez", "/readyz", "/health", "/metrics", "/status", "/cluster.json"]);
const HEALTH_PATHS = new Set(["/livez", "/readyz", "/health"]);
const GUARDED = new Set(["/metrics", "/status", "/cluster.json"]);
const SNAPSHOT_PATHS = new Set(["/snapshot/offer", "/snapshot/manifest", "/snapshot/chunk", "/snapshot/log"]);

const PROXY_HEADERS = ["forwarded", "x-forwarded-for", "x-real-ip"];

/** Treats a proxied caller's address as unknown, so that a local proxy does not make every caller look local. */
function callerOf(address: string, header: (name: string) => unknown): string {
  return PROXY_HEADERS.some(header) ? UNKNOWN_CALLER : address;
}

/**
 * One request is started per iteration of the event loop. Most of an answer's work follows an `await`, where a time
 * slice would not measure it.
 */
const BOUNDS: HttpBounds = {
  sliceMs: 0,
  bodyBytesMax: BODY_BYTES_MAX,
  unsentBytesMax: 64 * 1024 * 1024,
  sharedPipelinedMax: 1_024,
};

const REQUEST_MS_MAX = 10_000;
/** Node's default 30 s check interval would let silent callers hold their sockets for too long. */
const TIMEOUTS = { headersTimeout: REQUEST_MS_MAX, requestTimeout: REQUEST_MS_MAX, connectionsCheckingInterval: 2_000 };

/**
 * At the limit, closes the least recently used connection of the address that has the most. Refusing the new one would
 * let a single caller fail the liveness probe. Call the returned function for each request.
 */
function evictWhenFull(server: Server, options: AdminOptions): (socket: Socket) => void {
  const socketsMax = options.socketsMax ?? socketBudget().admin;
  const open = new Strangers<Socket>();
  const noteUse = (socket: Socket): void => {
    open.delete(socket);
    if (!socket.destroyed) open.add(socket, socket.remoteAddress ?? UNKNOWN_CALLER);
  };
  server.on("connection", (socket) => {
    noteUse(socket);
    socket.once("close", () => open.delete(socket));
    const evicted = open.size > socketsMax ? open.nextToEvict() : undefined;
    if (!evicted) return;
    // Its "close" comes only after the other connections of this iteration have been accepted.
    open.delete(evicted);
    evicted.destroy();
    options.onFull?.();
  });
  return noteUse;
}

/** @throws QuorateError PORT_IN_USE, CONFIG_INVALID */
export async function openAdmin(options: AdminOptions): Promise<Admin> {
  const server = createBoundedServer(TIMEOUTS, BOUNDS, async (request, response, body) => {
    const { method = "", headers, socket } = request;
    const remote = callerOf(socket.remoteAddress ?? "", (name) => headers[name]);
    const caller = { authorization: headers.authorization ?? "", remote, host: headers.host };
    noteUse(socket);
    const answer = await answerTo(options, { method, body, sealed: false, ...partsOf(request.url ?? ""), ...caller });
    // Node.js does not set Content-Length in responses to HEAD.
    const length = { "Content-Length": String(Buffer.byteLength(answer.body)) };
    response.writeHead(answer.status, { ...headersOf(answer), ...length }).end(answer.body);
  });
  // Callers such as netcat close their side after the request. By default, Node.js then drops a request that still
  // waits.
  Object.assign(server, { httpAllowHalfOpen: true });
  // A caller that has given up looks the same, and must not keep its connection while an answer hangs.
  server.on("connection", (socket) => socket.once("end", () => socket.setTimeout(REQUEST_MS_MAX)));
  const noteUse = evictWhenFull(server, options);
  const port = await listening(server, { listen: options.listen, setting: options.setting ?? "adminPort" });
  return {
    port,
    async close() {
      const closed = new Promise<void>((resolve) => server.close(() => resolve()));
      server.closeAllConnections();
      await closed;
    },
  };
}
