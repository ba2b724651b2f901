/**
 * The admin port of a replica. GET (or HEAD) /livez, /readyz (alias /health) and /ready answer every caller. `AdminAccess` decides who may
 * read /metrics, /status, /cluster.json and /snapshot/…. POST /sealed takes an encrypted GET for any of these paths. POST /invitation takes an invitation:
 * with it, administrators allow a replica that will become a member to fetch the state. Answers are never cached.
 */
import { createServer } from "node:http";
import { concat, EMPTY, utf8 } from "../../../protocol/base/bytes.ts";
import type { SignedGet } from "../../../protocol/gateway/admin-request.ts";
import { SEALED_PATH } from "../../../protocol/gateway/sealed-request.ts";
import { type ListenAddress, listening } from "../base/listening.ts";
import { socketBudget } from "../base/socket-budget.ts";
import type { AccessRequest, AdminAccess } from "./admin-access.ts";

export interface HealthCheck {
  readonly name: string;
  readonly ok: boolean;
  /** One line with the reason, for operators. */
  readonly detail?: string;
}

/** `ok` decides the HTTP status of the answer (200 or 503). `checks` contains the reasons. */
export interface Health {
  readonly ok: boolean;
  readonly checks: readonly HealthCheck[];
}

export interface AdminRoutes {
  livez(): Health;
  readyz(): Health;
  /** Returns all metrics as Prometheus text. */
  metrics(): Promise<string>;
  /** Returns the answer to /status: any object that JSON can represent. */
  status(): Promise<object>;
  /** Returns the content of the cluster file with which this replica runs. */
  clusterFile?(): object;
  /** Answers requests for paths below /snapshot/. Without this function, these paths do not exist. */
  snapshot?(request: SnapshotRequest): Promise<SnapshotAnswer>;
  /**
   * Returns the READY of this replica as JSON, or null while there is none. With a READY, a replica that will become a member confirms that
   * it has the state (protocol/membership/reconfiguration.ts).
   */
  ready?(): string | null;
  /** Takes an invitation that administrators signed. Returns false when the body is not a valid one. */
  invitation?(body: Uint8Array): boolean;
}

export type SnapshotRequest = SignedGet;

export interface SnapshotAnswer {
  readonly status: 200 | 400 | 401 | 404 | 503;
  readonly body: Uint8Array;
}

export interface AdminOptions {
  readonly listen: ListenAddress;
  readonly routes: AdminRoutes;
  /** Decides who may read what. Without `access`, everybody may read everything here, and the port takes no encrypted requests. */
  readonly access?: AdminAccess;
  /** The setting that the error names when the port is taken; "adminPort" by default. */
  readonly setting?: string;
  /** Greatest number of open connections; by default that of `socketBudget`. */
  readonly socketsMax?: number;
  /** Called when a connection was refused because the greatest number of connections is open. */
  readonly onFull?: () => void;
  /** Called when the function for a path threw an error. The caller gets status 500 without the reason. */
  readonly onError?: (error: unknown) => void;
}

export interface Admin {
  readonly port: number;
  close(): Promise<void>;
}

interface Answer {
  readonly status: number;
  readonly type: string;
  readonly body: string | Uint8Array;
  /** The methods that the path accepts. This is set only if the request used another method. */
  readonly allow?: string;
}

const TEXT = "text/plain; charset=utf-8";
const METRICS = "text/plain; version=0.0.4; charset=utf-8";
const JSON_TYPE = "application/json; charset=utf-8";
const BYTES = "application/octet-stream";
/** The largest body that is accepted. Every invitation is smaller. */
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
  /** The body of a POST. Empty when it is larger than `BODY_BYTES_MAX`. */
  readonly body: Uint8Array;
}

function onlyFor(methods: readonly string[]): Answer {
  const body = `only ${methods.join(" and ")} ${methods.length > 1 ? "are" : "is"} allowed\n`;
  return { status: 405, type: TEXT, body, allow: methods.join(", ") };
}

function invitationAnswer(routes: AdminRoutes, { method, body }: AdminRequest): Answer {
  if (method !== "POST") return onlyFor(["POST"]);
  if (routes.invitation?.(body)) return { status: 204, type: TEXT, body: "" };
  return { status: 400, type: TEXT, body: "no invitation that counts here\n" };
}

/** Answers an encrypted GET. The answer is encrypted, too. */
async function sealedAnswer(options: AdminOptions, access: AdminAccess, request: AdminRequest): Promise<Answer> {
  if (request.method !== "POST") return onlyFor(["POST"]);
  const opened = access.open(request.body);
  if (!opened) return { status: 400, type: TEXT, body: "not encrypted for this replica\n" };
  const { path: url, authorization } = opened.request;
  const { remote } = request;
  const inner = { ...partsOf(url), authorization, method: "GET", body: EMPTY, sealed: true, remote };
  const { status, body } = await answerTo(options, inner);
  return {
    status: 200,
    type: BYTES,
    body: opened.seal({ status, body: typeof body === "string" ? utf8(body) : body }),
  };
}

function partsOf(url: string): { path: string; query: string } {
  const [path = "", ...query] = url.split("?");
  return { path, query: query.join("?") };
}

/** Returns why this caller may not read this path, or null. */
function refusalOf({ access }: AdminOptions, request: AdminRequest): string | null {
  if (!access) return null;
  if (SNAPSHOT_PATHS.has(request.path)) return access.refusesSnapshot(request);
  return GUARDED.has(request.path) ? access.refusesStatus(request) : null;
}

/** Answers one request. The promise never rejects. */
async function answerTo(options: AdminOptions, request: AdminRequest): Promise<Answer> {
  const { routes, access } = options;
  const verbose = new URLSearchParams(request.query).has("verbose");
  try {
    const snapshot = routes.snapshot && SNAPSHOT_PATHS.has(request.path);
    if (request.path === "/invitation" && routes.invitation) return invitationAnswer(routes, request);
    if (request.path === SEALED_PATH && access) return await sealedAnswer(options, access, request);
    if (!PATHS.has(request.path) && !snapshot) return { status: 404, type: TEXT, body: "not found\n" };
    const methods = snapshot ? ["GET"] : ["GET", "HEAD"];
    if (!methods.includes(request.method)) return onlyFor(methods);
    const why = refusalOf(options, request);
    if (why !== null) return { status: 403, type: TEXT, body: `${why}\n` };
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
/** `AdminAccess` decides who may read these paths. Everybody may read the health checks and /ready. */
const GUARDED = new Set(["/metrics", "/status", "/cluster.json"]);
const SNAPSHOT_PATHS = new Set(["/snapshot/offer", "/snapshot/manifest", "/snapshot/chunk", "/snapshot/log"]);

const PROXY_HEADERS = ["forwarded", "x-forwarded-for", "x-real-ip"];

/** The caller behind a proxy has no known address, so that a proxy on this machine does not make everybody local. */
function callerOf(address: string, header: (name: string) => unknown): string {
  return PROXY_HEADERS.some(header) ? "" : address;
}

/** Collects a request's body. A body that is too large counts as empty. */
class Body {
  #chunks: Uint8Array[] = [];
  #bytes = 0;

  add(chunk: Uint8Array): void {
    this.#bytes += chunk.length;
    if (this.#bytes <= BODY_BYTES_MAX) this.#chunks.push(chunk);
    else this.#chunks = [];
  }

  get bytes(): Uint8Array {
    return this.#chunks.length > 0 ? concat(this.#chunks) : EMPTY;
  }
}

const REQUEST_MS_MAX = 10_000;
/** By default Node looks for late requests only every 30 s, and until then silent callers would keep their sockets. */
const TIMEOUTS = { headersTimeout: REQUEST_MS_MAX, requestTimeout: REQUEST_MS_MAX, connectionsCheckingInterval: 2_000 };

/** @throws QuorateError PORT_IN_USE, CONFIG_INVALID */
export async function openAdmin(options: AdminOptions): Promise<Admin> {
  const server = createServer(TIMEOUTS, (request, response) => {
    const body = new Body();
    request.on("data", (chunk: Uint8Array) => body.add(chunk));
    const { method = "", headers, socket } = request;
    const remote = callerOf(socket.remoteAddress ?? "", (name) => headers[name]);
    const caller = { authorization: headers.authorization ?? "", remote };
    const asked = { method, ...partsOf(request.url ?? ""), ...caller, sealed: false };
    request.on("end", () => {
      void answerTo(options, { ...asked, body: body.bytes }).then((answer) => {
        // The length is set here, because Node.js does not add it to an answer to HEAD.
        const length = { "Content-Length": String(Buffer.byteLength(answer.body)) };
        response.writeHead(answer.status, { ...headersOf(answer), ...length }).end(answer.body);
      });
    });
  });
  server.maxConnections = options.socketsMax ?? socketBudget().admin;
  server.on("drop", () => options.onFull?.());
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
