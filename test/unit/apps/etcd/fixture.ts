/**
 * The etcd API server over fake replicas that run the real service. Requests are written in etcd's JSON form and pass
 * through the protobuf definitions, as those of real clients do.
 */
import type { Type } from "protobufjs";
import { partsOf } from "../../../../apps/etcd/encoded-entries.ts";
import { etcdErrorOf } from "../../../../apps/etcd/errors.ts";
import { jsonOf, messageOf } from "../../../../apps/etcd/json-messages.ts";
import { Leader } from "../../../../apps/etcd/leader.ts";
import { Login } from "../../../../apps/etcd/login.ts";
import { Monitoring } from "../../../../apps/etcd/monitoring.ts";
import { type ReplicaReport, Reports } from "../../../../apps/etcd/reports.ts";
import { routeOf, routesOf } from "../../../../apps/etcd/routes.ts";
import { servicesOf } from "../../../../apps/etcd/services.ts";
import { Store } from "../../../../apps/etcd/store.ts";
import type { FakeClock } from "../../client/fake-replicas.ts";
import { awaitResult } from "../../client/fixture.ts";
import { connectedToService } from "../../client/real-store.ts";

const ADDRESS = "127.0.0.1:2379";
/** Simulated time allowed for a call. A few calls need a second request to the cluster. */
const ANSWER_MS = 500;

// biome-ignore lint/suspicious/noExplicitAny: tests look into answers of many types.
export type Answer = any;

/** Keys and values are text in tests. */
export const base64 = (text: string): string => Buffer.from(text).toString("base64");

/** Encodes and decodes an answer, and turns bytes into text and 64-bit numbers into numbers. */
function shown(type: Type, answer: object): Answer {
  const decoded = type.toObject(type.decode(Buffer.concat(partsOf(type, answer))), { longs: Number, defaults: true });
  const readable = (value: unknown): unknown => {
    if (Buffer.isBuffer(value)) return value.toString();
    if (Array.isArray(value)) return value.map(readable);
    if (typeof value !== "object" || value === null) return value;
    return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, readable(each)]));
  };
  return readable(decoded);
}

export interface ApiServer {
  readonly clock: FakeClock;
  /** Answers one request, such as `call("etcdserverpb.KV/Range", { key: base64("a") })`. */
  call(path: string, request?: object, options?: CallOptions): Promise<Answer>;
  /** Like `call`, but lets no time pass, and answers with etcd's JSON. */
  start(path: string, request: object, signal: AbortSignal): Promise<Answer>;
  stream(path: string, options?: CallOptions): Stream;
  /** Gets a page such as `/health?serializable=true`. */
  page(url: string): Promise<Answer>;
  readonly store: Store;
  readonly logged: readonly string[];
}

interface CallOptions {
  readonly requiresLeader?: boolean;
  /** Cancels a unary call. */
  readonly signal?: AbortSignal;
}

/** A call with a stream of requests and answers. */
export interface Stream {
  readonly answers: Answer[];
  /** Resolves when the call has ended. */
  readonly ended: Promise<unknown>;
  send(request: object): Promise<void>;
  /** Applies backpressure to each answer with events, or to every answer, until the returned function is called. */
  stall(options?: { readonly everyAnswer?: boolean }): () => void;
  cancel(): void;
}

/** `reported` is what the replicas report about themselves. */
export async function startApiServer(
  reported: readonly ReplicaReport[] | Promise<never> = [],
  service?: Awaited<ReturnType<typeof connectedToService>>,
): Promise<ApiServer> {
  const { clock, kv } = service ?? (await connectedToService());
  const logged: string[] = [];
  const store = new Store(
    kv,
    async () => kv,
    clock,
    (text) => logged.push(text),
  );
  const reports = new Reports(async () => reported);
  const leader = new Leader(store, clock);
  const login = new Login();
  const clientUrls = (address: string): string[] => [`http://${address}`];
  const routes = routesOf(servicesOf({ store, clock, reports, login, clientUrls }), leader, store, login);
  const monitoring = new Monitoring({ store, reports, leader, routes });
  const handlerOf = (path: string) => routeOf(routes, `/${path}`);
  return {
    clock,
    store,
    logged,
    async page(url) {
      const [path = "", query] = url.split("?");
      const page = monitoring.page(path, new URLSearchParams(query));
      await clock.advance(6_000);
      return page;
    },
    async call(path, json = {}, { requiresLeader = false, signal = new AbortController().signal } = {}) {
      const { handler, request, response } = handlerOf(path);
      if (handler.streams) throw new Error(`${path} is a stream`);
      const message = messageOf(request, json);
      const answering = handler.answer(message, { signal, address: ADDRESS, requiresLeader });
      const answer = await awaitResult(clock, answering, ANSWER_MS).catch((error) => {
        throw etcdErrorOf(error);
      });
      return shown(response, answer);
    },
    async start(path, json, signal) {
      const { handler, request, response } = handlerOf(path);
      if (handler.streams) throw new Error(`${path} is a stream`);
      const answer = await handler.answer(messageOf(request, json), {
        signal,
        address: ADDRESS,
        requiresLeader: false,
      });
      return jsonOf(response, response.decode(Buffer.concat(partsOf(response, answer))));
    },
    stream(path, { requiresLeader = false } = {}) {
      const { handler, request, response } = handlerOf(path);
      if (!handler.streams) throw new Error(`${path} is no stream`);
      const gone = new AbortController();
      const waiting: object[] = [];
      let wake = (): void => undefined;
      async function* requests(): AsyncGenerator<never> {
        while (!gone.signal.aborted) {
          const next = waiting.shift();
          if (next) yield messageOf(request, next);
          else
            await new Promise<void>((resolve) => {
              wake = resolve;
            });
        }
      }
      const answers: Answer[] = [];
      let drained = Promise.resolve();
      let stallsEveryAnswer = false;
      const send = async (answer: object): Promise<void> => {
        answers.push(shown(response, answer));
        if (stallsEveryAnswer || "events" in answer) await drained;
      };
      const ended = handler
        .answer(requests(), { signal: gone.signal, address: ADDRESS, requiresLeader, send })
        .catch((error) => error);
      return {
        answers,
        ended,
        async send(message) {
          waiting.push(message);
          wake();
          await clock.advance(200);
        },
        stall({ everyAnswer = false } = {}) {
          stallsEveryAnswer = everyAnswer;
          let drain = (): void => undefined;
          drained = new Promise((resolve) => {
            drain = resolve;
          });
          return drain;
        },
        cancel() {
          gone.abort(new Error("cancelled"));
          wake();
        },
      };
    },
  };
}
