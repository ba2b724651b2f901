/** The calls that the API server serves, each with its handler (docs/reference/etcd.md). */
import type { Clock } from "../../client/base/ports.ts";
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
export type Services = Readonly<Record<string, Readonly<Record<string, Handler>>>>;

const unary = (answer: Unary): Handler => ({ streams: false, answer });
const streaming = (answer: Streaming): Handler => ({ streams: true, answer });

interface ServiceParts {
  readonly store: Store;
  readonly clock: Clock;
  readonly reports: Reports;
  readonly login: Login;
  readonly clientUrls: ClientUrls;
  readonly moveLeader?: MoveLeader | undefined;
}

export function servicesOf({ store, clock, reports, login, clientUrls, moveLeader }: ServiceParts): Services {
  const kv = new KvService(store);
  const lease = new LeaseService(store);
  const cluster = new ClusterService(store, clientUrls);
  const maintenance = new MaintenanceService(store, reports, moveLeader);
  const auth = new AuthService(store, login);
  const lock = new LockService(store);
  const election = new ElectionService(store);
  const health = new HealthService(store, clock);
  return {
    "etcdserverpb.KV": {
      Range: unary((request, call) => kv.range(request, call)),
      RangeStream: streaming((requests, call) => kv.rangeStream(requests, call)),
      Put: unary((request) => kv.put(request)),
      DeleteRange: unary((request, call) => kv.deleteRange(request, call)),
      Txn: unary((request, call) => kv.txn(request, call)),
      Compact: unary((request) => kv.compact(request)),
    },
    "etcdserverpb.Watch": {
      Watch: streaming((requests, call) => serveWatches(store, requests, call)),
    },
    "etcdserverpb.Lease": {
      LeaseGrant: unary((request) => lease.leaseGrant(request)),
      LeaseRevoke: unary((request, call) => lease.leaseRevoke(request, call)),
      LeaseKeepAlive: streaming((requests, call) => lease.leaseKeepAlive(requests, call)),
      LeaseTimeToLive: unary((request) => lease.leaseTimeToLive(request)),
      LeaseLeases: unary(() => lease.leaseLeases()),
    },
    "etcdserverpb.Cluster": {
      MemberList: unary((request, call) => cluster.memberList(request, call)),
    },
    "etcdserverpb.Maintenance": {
      Alarm: unary((request) => maintenance.alarm(request)),
      Status: unary(() => maintenance.status()),
      Defragment: unary(() => maintenance.defragment()),
      Hash: unary(() => maintenance.hash()),
      HashKV: unary((request) => maintenance.hashKV(request)),
      MoveLeader: unary((request) => maintenance.moveLeader(request)),
    },
    "etcdserverpb.Auth": {
      AuthStatus: unary((_, call) => auth.authStatus(call)),
      Authenticate: unary((request) => auth.authenticate(request)),
      UserList: unary(() => auth.emptyList()),
      RoleList: unary(() => auth.emptyList()),
    },
    "v3lockpb.Lock": {
      Lock: unary((request, call) => lock.lock(request, call)),
      Unlock: unary((request, call) => lock.unlock(request, call)),
    },
    "v3electionpb.Election": {
      Campaign: unary((request, call) => election.campaign(request, call)),
      Proclaim: unary((request, call) => election.proclaim(request, call)),
      Leader: unary((request) => election.leader(request)),
      Observe: streaming((requests, call) => election.observe(requests, call)),
      Resign: unary((request, call) => election.resign(request, call)),
    },
    "grpc.health.v1.Health": {
      Check: unary((request) => health.check(request)),
      List: unary(() => health.list()),
      Watch: streaming((requests, call) => health.watch(requests, call)),
    },
  };
}
