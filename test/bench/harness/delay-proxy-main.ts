/** The process of delay-proxy.ts. It gets lists of routes, and answers each with "" or a problem. */
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { BACK_HOST, FRONT_HOST, type Route } from "./delay-proxy.ts";

/** `length u32 | magic u32 | version u8 | cluster 32 | from u32` begins a link between replicas. */
const DIALER_AT = 4 + 4 + 1 + 32;
/** Timers count whole milliseconds. Bytes may leave so much early, so that the mean delay is right. */
const EARLY_MS = 0.5;
/** For one direction of a connection. The sender waits above it. */
const UNDER_WAY_BYTES_MAX = 16 * 1_024 * 1_024;

const routes = new Map<number, Route>();

/** One direction of a connection. Null stands for its end. */
class Line {
  readonly #source: Socket;
  readonly #target: Socket;
  readonly #delayMs: number;
  readonly #underWay: { readonly chunk: Buffer | null; readonly dueMs: number }[] = [];
  #bytes = 0;

  constructor(source: Socket, target: Socket, delayMs: number) {
    this.#source = source;
    this.#target = target;
    this.#delayMs = delayMs;
    source.on("data", (chunk: Buffer) => this.take(chunk)).on("close", () => this.take(null));
    target.on("drain", () => this.#flow());
  }

  take(chunk: Buffer | null): void {
    this.#bytes += chunk?.length ?? 0;
    if (this.#underWay.push({ chunk, dueMs: performance.now() + this.#delayMs }) === 1) this.#deliver();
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
    if (this.#bytes > UNDER_WAY_BYTES_MAX || this.#target.writableNeedDrain) this.#source.pause();
    else this.#source.resume();
  }
}

/** Both systems send their greeting in one piece, and the dialer speaks first. */
function roundTripFor({ roundTripMs, dialers }: Route, first: Buffer): number {
  if (!dialers) return roundTripMs;
  const dialer =
    dialers.system === "etcd"
      ? Number(/^x-peerurls: .*:(\d+)/im.exec(first.toString("latin1"))?.[1])
      : first.length >= DIALER_AT + 4 && first.readUInt32BE(DIALER_AT);
  return (dialer === false ? undefined : dialers.roundTripsMs[dialer]) ?? roundTripMs;
}

function join(near: Socket, port: number): void {
  near.on("error", () => {});
  near.once("data", (first: Buffer) => {
    const delayMs = roundTripFor(routes.get(port) as Route, first) / 2;
    const far = connect({ host: BACK_HOST, port, noDelay: true }).on("error", () => {});
    new Line(far, near, delayMs);
    new Line(near, far, delayMs).take(first);
  });
}

async function serve(wanted: readonly Route[]): Promise<void> {
  for (const route of wanted) {
    const { port } = route;
    const listens = routes.has(port);
    routes.set(port, route);
    if (listens) continue;
    const server = createServer({ noDelay: true }, (socket) => join(socket, port));
    await once(server.listen({ host: FRONT_HOST, port, backlog: 4_096 }), "listening");
  }
}

process.on("disconnect", () => process.exit(0));
process.on("message", (wanted: Route[]) => {
  serve(wanted).then(
    () => process.send?.(""),
    (error: Error) => process.send?.(error.message),
  );
});
