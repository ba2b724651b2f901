/**
 * Binds each call to its message types, and handles what all calls share: the token, `hasleader`, metrics and the log
 * of denials.
 */
import type { Method, Type } from "protobufjs";
import { type Call, inTurns } from "./calls.ts";
import { loadDefinitions, typesOf } from "./definitions/load.ts";
import { EtcdError, status } from "./errors.ts";
import type { Leader } from "./leader.ts";
import type { Login } from "./login.ts";
import { type Handler, handlerOf, type Services, type StreamHandler } from "./services.ts";
import type { Store } from "./store.ts";

const MEMBERS = "this API server is the only member that etcd's clients see; change the replicas with: kv view";
const SNAPSHOTS = "etcd snapshots are not supported; save a Quorate snapshot with: kv snapshot save";
const USERS = "this API server uses its own client key and has no users; grant rights with: kv client grant";

/** The calls of etcd that the API server does not serve, each with the reason that its callers get. */
const UNSERVED: readonly (readonly [path: RegExp, reason: string])[] = [
  [/^\/etcdserverpb\.Cluster\/Member(Add|Remove|Update|Promote)$/, MEMBERS],
  [/^\/etcdserverpb\.Maintenance\/Snapshot$/, SNAPSHOTS],
  [/^\/etcdserverpb\.Maintenance\/Downgrade$/, "etcd downgrades are not supported; see: kv view upgrade"],
  [/^\/etcdserverpb\.Auth\/Auth(Enable|Disable)$/, USERS],
  [/^\/etcdserverpb\.Auth\/User(Add|Get|Delete|ChangePassword|GrantRole|RevokeRole)$/, USERS],
  [/^\/etcdserverpb\.Auth\/Role(Add|Get|Delete|GrantPermission|RevokePermission)$/, USERS],
];

export interface Route {
  readonly handler: Handler;
  readonly request: Type;
  readonly response: Type;
  readonly method: Method;
  readonly counts: Counts;
}

interface Counts {
  started: number;
  readonly ended: Map<number, number>;
}

/** Routes by gRPC path, such as `/etcdserverpb.KV/Range`. */
export type Routes = ReadonlyMap<string, Route>;

const WITHOUT_TOKEN = [
  "/etcdserverpb.Auth/Authenticate",
  "/etcdserverpb.Auth/AuthStatus",
  "/grpc.health.v1.Health/Check",
  "/grpc.health.v1.Health/List",
  "/grpc.health.v1.Health/Watch",
];

export function routesOf(services: Services, leader: Leader, store: Store, login: Login): Routes {
  const definitions = loadDefinitions();
  const routes = new Map<string, Route>();
  for (const [service, served] of Object.entries(services)) {
    for (const [name, method] of Object.entries(definitions.lookupService(service).methods)) {
      const counts: Counts = { started: 0, ended: new Map() };
      const path = `/${service}/${name}`;
      const guards = { leader, login: WITHOUT_TOKEN.includes(path) ? null : login };
      const handler = guarded(handlerOf(served, method), guards, counts, (error) => store.failureOf(name, error));
      routes.set(path, { handler, method, counts, ...typesOf(method) });
    }
  }
  return routes;
}

/** @throws EtcdError with the reason if the call is not served */
export function routeOf(routes: Routes, path: string): Route {
  const route = routes.get(path);
  if (route) return route;
  const [, reason = `unknown method ${path}`] = UNSERVED.find(([pattern]) => pattern.test(path)) ?? [];
  throw new EtcdError(status.UNIMPLEMENTED, reason);
}

function guarded(
  handler: Handler,
  { leader, login }: { leader: Leader; login: Login | null },
  counts: Counts,
  failureOf: (error: unknown) => EtcdError,
): Handler {
  const counted = async <T>(call: Call, answer: () => Promise<T>): Promise<T> => {
    const { requiresLeader, token } = call;
    counts.started++;
    let code: number = status.OK;
    try {
      login?.check(token);
      if (requiresLeader) leader.require();
      return await answer();
    } catch (error) {
      code = failureOf(error).code;
      // The SDK reports every abort alike, but the signal tells a deadline from a cancellation.
      if (code === status.CANCELLED && call.signal.reason instanceof EtcdError) code = call.signal.reason.code;
      throw error;
    } finally {
      counts.ended.set(code, (counts.ended.get(code) ?? 0) + 1);
    }
  };
  if (!handler.streams) {
    return {
      streams: false,
      answer: (request, call) => counted(call, () => handler.answer(request, call)),
    };
  }
  const answer: StreamHandler["answer"] = (requests, call) => handler.answer(inTurns(requests, call.signal), call);
  return {
    streams: true,
    answer: (requests, call) =>
      counted(call, () =>
        call.requiresLeader
          ? leader.during(call.signal, (signal) => answer(requests, { ...call, signal }))
          : answer(requests, call),
      ),
  };
}
