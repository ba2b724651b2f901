/** The process of delay-proxy.ts. It gets lists of routes, and answers each with a `ProxyAnswer`. */
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { Bandwidth, Flow } from "../../simulation/bandwidth.ts";
import { seeded } from "../../simulation/random.ts";
import { type LossyPath, lossPauseUs, rateUnderLoss } from "../../simulation/tcp-loss.ts";
import { BACK_HOST, type Dialer, FRONT_HOST, OUTSIDE, type ProxyAnswer, type Route } from "./delay-proxy.ts";

/** `length u32 | magic u32 | version u8 | cluster 32 | from u32` begins a link between replicas. */
const DIALER_AT = 4 + 4 + 1 + 32;
/** Timers count whole milliseconds. Bytes may leave so much early, so that the mean delay is right. */
const EARLY_MS = 0.5;
/** For one direction of a connection. The sender waits above it. */
const UNDER_WAY_BYTES_MAX = 16 * 1_024 * 1_024;
const PACKET_BYTES = 16 * 1_024;

const routes = new Map<number, Route>();
const bandwidth = new Bandwidth({
  get nowUs() {
    return performance.now() * 1_000;
  },
  after(delayUs, run) {
    const timer = setTimeout(run, Math.max(0, Math.ceil(delayUs / 1_000)));
    return { cancel: () => clearTimeout(timer) };
  },
});
/** By `pathKey`. */
const lossyRates = new Map<string, number>();
const pathKey = (from: number, to: number): string => `${Math.min(from, to)} ${Math.max(from, to)}`;
const random = seeded(1);
let sentBytes = 0;

/** One direction of a connection. Null stands for its end. */
class Line {
  readonly #source: Socket;
  readonly #target: Socket;
  readonly #quality: LossyPath;
  readonly #underWay: { readonly chunk: Buffer | null; readonly dueMs: number }[] = [];
  readonly #path: Flow;
  #bytes = 0;

  constructor(source: Socket, target: Socket, quality: LossyPath, path: Flow) {
    this.#path = path;
    this.#source = source;
    this.#target = target;
    this.#quality = quality;
    source.on("data", (chunk: Buffer) => this.take(chunk)).on("close", () => this.take(null));
    target.on("drain", () => this.#flow()).on("close", () => bandwidth.drop(path));
  }

  take(chunk: Buffer | null): void {
    const path = this.#path;
    if (chunk === null) {
      bandwidth.send(path, 0, () => this.#delay(null));
      return;
    }
    const step = bandwidth.limits(path.from, path.to) ? PACKET_BYTES : chunk.length;
    const pauseUs = this.#quality.lossRate > 0 ? lossPauseUs(this.#quality, chunk.length, random) : 0;
    for (let at = 0; at < chunk.length; at += step) {
      const packet = chunk.subarray(at, at + step);
      bandwidth.send(path, packet.length, () => this.#delay(packet, at + step >= chunk.length ? pauseUs : 0));
    }
    this.#flow();
  }

  /** A pause also holds back all later bytes. */
  #delay(chunk: Buffer | null, pauseUs = 0): void {
    if (this.#path.from !== OUTSIDE) sentBytes += chunk?.length ?? 0;
    this.#bytes += chunk?.length ?? 0;
    const dueMs = performance.now() + (this.#quality.roundTripUs / 2 + pauseUs) / 1_000;
    if (this.#underWay.push({ chunk, dueMs }) === 1) this.#deliver();
    else this.#flow();
  }

  #deliver(): void {
    const nowMs = performance.now();
    this.#target.cork();
    for (let next = this.#underWay[0]; next && next.dueMs <= nowMs + EARLY_MS; next = this.#underWay[0]) {
      this.#underWay.shift();
      this.#bytes -= next.chunk?.length ?? 0;
      if (next.chunk) this.#target.write(next.chunk);
      else this.#target.end();
    }
    this.#target.uncork();
    this.#flow();
    const [next] = this.#underWay;
    if (next) setTimeout(() => this.#deliver(), Math.max(1, Math.round(next.dueMs - nowMs - EARLY_MS)));
  }

  #flow(): void {
    const full = this.#bytes > UNDER_WAY_BYTES_MAX || bandwidth.queuedBytes(this.#path) > 0;
    if (full || this.#target.writableNeedDrain) this.#source.pause();
    else this.#source.resume();
  }
}

/** Both systems send their greeting in one piece, and the dialer speaks first. */
function dialerOf({ roundTripMs, dialers }: Route, first: Buffer): Dialer {
  const outsider = { member: OUTSIDE, roundTripMs };
  if (!dialers) return outsider;
  const dialer =
    dialers.system === "etcd"
      ? Number(/^x-peerurls: .*:(\d+)/im.exec(first.toString("latin1"))?.[1])
      : first.length >= DIALER_AT + 4 && first.readUInt32BE(DIALER_AT);
  return (dialer === false ? undefined : dialers.known[dialer]) ?? outsider;
}

function join(near: Socket, port: number): void {
  near.on("error", () => {});
  near.once("data", (first: Buffer) => {
    const route = routes.get(port) as Route;
    const { member, roundTripMs } = dialerOf(route, first);
    const far = connect({ host: BACK_HOST, port, noDelay: true }).on("error", () => {});
    const quality = { lossRate: route.lossRate, roundTripUs: roundTripMs * 1_000 };
    if (quality.lossRate > 0) {
      lossyRates.set(pathKey(member, route.member), rateUnderLoss(quality));
      bandwidth.pathRate = (from, to) => lossyRates.get(pathKey(from, to)) ?? Number.POSITIVE_INFINITY;
    }
    new Line(far, near, quality, new Flow(route.member, member));
    new Line(near, far, quality, new Flow(member, route.member)).take(first);
  });
}

async function serve(wanted: readonly Route[]): Promise<void> {
  for (const route of wanted) {
    const { port, member, mbit } = route;
    if (mbit !== null) bandwidth.limit(member, mbit);
    const listens = routes.has(port);
    routes.set(port, route);
    if (listens) continue;
    const server = createServer({ noDelay: true }, (socket) => join(socket, port));
    await once(server.listen({ host: FRONT_HOST, port, backlog: 4_096 }), "listening");
  }
}

process.on("disconnect", () => process.exit(0));
process.on("message", (wanted: Route[]) => {
  const answer = (problem: string): unknown => process.send?.({ problem, sentBytes } satisfies ProxyAnswer);
  serve(wanted).then(
    () => answer(""),
    (error: Error) => answer(error.message),
  );
});
