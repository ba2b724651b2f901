/** The calls that the API server serves, each with its handler (docs/reference/etcd.md). */
import type { Method } from "protobufjs";
import type { Clock } from "../../client/base/ports.ts";
import { assert } from "../../protocol/base/errors.ts";
import { AuthService, type ClientUrls, ClusterService, MaintenanceService, type MoveLeader } from "./administration.ts";
import type { Call, StreamCall } from "./calls.ts";
import { HealthService } from "./health-service.ts";
import { KvService } from "./kv-service.ts";
import { LeaseService } from "./lease-service.ts";
import { ElectionService, LockService } from "./lock-services.ts";
import type { Login } from "./login.ts";
import type { Reports } from "./reports.ts";
import type { Store } from "./store.ts";
import { serveWatches } from "./watch-service.ts";

type Unary = (request: never, call: Call) => Promise<object>;
/** The call ends when the promise resolves. */
type Streaming = (requests: AsyncIterable<never>, call: StreamCall<object>) => Promise<void>;

export interface UnaryHandler {
  readonly streams: false;
  readonly answer: Unary;
}

export interface StreamHandler {
  readonly streams: true;
  readonly answer: Streaming;
}

export type Handler = UnaryHandler | StreamHandler;

/** Each call of definitions/ is served by the method of the same name, such as `hashKV` for HashKV. */
export type Services = Readonly<Record<string, object>>;

interface ServiceParts {
  readonly store: Store;
  readonly clock: Clock;
  readonly reports: Reports;
  readonly login: Login;
  readonly clientUrls: ClientUrls;
  readonly moveLeader?: MoveLeader | undefined;
}

export function servicesOf({ store, clock, reports, login, clientUrls, moveLeader }: ServiceParts): Services {
  const watch: Streaming = (requests, call) => serveWatches(store, requests, call);
  return {
    "etcdserverpb.KV": new KvService(store),
    "etcdserverpb.Watch": { watch },
    "etcdserverpb.Lease": new LeaseService(store),
    "etcdserverpb.Cluster": new ClusterService(store, clientUrls),
    "etcdserverpb.Maintenance": new MaintenanceService(store, reports, moveLeader),
    "etcdserverpb.Auth": new AuthService(store, login),
    "v3lockpb.Lock": new LockService(store),
    "v3electionpb.Election": new ElectionService(store),
    "grpc.health.v1.Health": new HealthService(store, clock),
  };
}

export function handlerOf(service: object, { name, responseStream }: Method): Handler {
  const answer: unknown = Reflect.get(service, name.charAt(0).toLowerCase() + name.slice(1));
  assert(typeof answer === "function", `the call ${name} has a method`);
  return { streams: responseStream === true, answer: answer.bind(service) };
}
