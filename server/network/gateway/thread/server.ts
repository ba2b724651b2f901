/**
 * The event loop's half of a WebSocket server (carrier.ts) on its own thread (decision 077). The thread (relay.ts) does
 * system calls, framing, TLS and encryption. All rules stay here, in client-session.ts.
 *
 * Invariants:
 * 1. The frames and events of a connection keep their order, in both directions.
 * 2. The event loop gets at most one message with events in each pass, so clients cannot keep it from its other work.
 * 3. The event loop never waits for the thread, except when the process exits.
 * 4. A frame counts as unread from `send` until the operating system has taken it, including while it is in transit to
 *    the thread.
 */
import { Worker } from "node:worker_threads";
import { bytesOf, concat, latin1 } from "../../../../protocol/base/bytes.ts";
import { assert, QuorateError } from "../../../../protocol/base/errors.ts";
import { Writer } from "../../../../protocol/base/layout.ts";
import { watchWorker, workerProgram } from "../../../ports/worker-threads.ts";
import type { Carrier, CarrierEncryption, GatewayServer, GatewayServerOptions } from "../carrier.ts";
import type { Pem } from "../certificate.ts";
import type { ClientSession } from "../client-session.ts";
import {
  EVENT,
  type Events,
  eachRecord,
  type FromThread,
  LOOP,
  ORDER,
  Records,
  sharedNumber,
  type ThreadData,
  type ToThread,
} from "./records.ts";

export interface ThreadServerOptions extends GatewayServerOptions<ClientSession> {
  readonly implementation: ThreadData["implementation"];
  /** Makes the port accept TLS, too. Returns the current certificate, or null. */
  readonly tls?: (() => Pem | null) | undefined;
  readonly failed: (error: Error) => void;
}

/** A new certificate reaches the thread within this time. */
const CERTIFICATE_MS = 500;
/** Commands for the thread are flushed at the end of the current task, or earlier at this size. */
const ORDERS_BYTES = 1024 * 1024;
/** How long an exiting process waits for the thread to close its sockets. */
const EXIT_MS_MAX = 5_000;

interface Orders {
  readonly queueBytesMax: number;
  order(kind: number, connection: number, bytes?: Uint8Array): void;
}

class ThreadCarrier implements Carrier {
  readonly remote: string;
  readonly encryption: CarrierEncryption;
  readonly #server: Orders;
  readonly #number: number;
  readonly #unread: Int32Array;

  constructor(server: Orders, { number, remote, unread }: { number: number; remote: string; unread: Int32Array }) {
    this.remote = remote;
    this.#server = server;
    this.#number = number;
    this.#unread = unread;
    this.encryption = {
      begin: ({ send, receive }, account) => {
        server.order(ORDER.account, number, bytesOf(account));
        server.order(ORDER.encrypt, number, concat([send, receive]));
      },
      acceptGcm: () => server.order(ORDER.acceptGcm, number),
    };
  }

  get queuedBytes(): number {
    return Atomics.load(this.#unread, 0);
  }

  send(frame: Uint8Array): boolean {
    const waiting = this.queuedBytes;
    if (waiting > 0 && waiting + frame.length > this.#server.queueBytesMax) return false;
    Atomics.add(this.#unread, 0, frame.length);
    this.#server.order(ORDER.send, this.#number, frame);
    return true;
  }

  /** The thread itself joins adjacent frames of a connection into one write. */
  readonly together = (send: () => void): void => send();

  end(code: number, reason: string): void {
    this.#server.order(ORDER.end, this.#number, new Writer().u32(code).raw(bytesOf(reason)).finish());
  }
}

class ThreadServer implements Orders {
  readonly queueBytesMax: number;
  readonly listening: Promise<number>;
  readonly #options: ThreadServerOptions;
  readonly #worker: Worker;
  readonly #exited: Promise<void>;
  readonly #loop = sharedNumber();
  readonly #ended = sharedNumber();
  readonly #orders = new Records();
  readonly #sessions = new Map<number, ClientSession>();
  readonly #certificates: NodeJS.Timeout | undefined;
  #pem: Pem | null;
  #state: "starting" | "open" | "closed" = "starting";

  constructor(options: ThreadServerOptions) {
    const { sessions, listen, setting, socketsMax, implementation, tls } = options;
    const { limits } = sessions;
    this.#options = options;
    this.queueBytesMax = limits.queueBytesMax;
    this.#pem = tls?.() ?? null;
    const shared = { loop: this.#loop, ended: this.#ended };
    const settings = { listen, setting, socketsMax, implementation, limits };
    const workerData: ThreadData = { ...settings, ...shared, tls: tls ? { pem: this.#pem } : null };
    const worker = new Worker(workerProgram(import.meta.url), { name: "gateway", workerData, execArgv: [] });
    this.#worker = worker;
    this.#exited = new Promise((resolve) => worker.once("exit", () => resolve()));
    this.#certificates = tls && setInterval(() => this.#renew(tls()), CERTIFICATE_MS);
    process.on("exit", this.#exit);
    this.listening = new Promise((resolve, reject) => {
      watchWorker(worker, "the gateway's thread", (error) => {
        if (this.#state === "open") options.failed(error);
        else reject(error);
      });
      worker.on("message", (message: FromThread) => {
        if (message.type === "events") this.#handle(message);
        else if (message.type === "refused") reject(new QuorateError(message.code, message.message, message.detail));
        else {
          this.#state = "open";
          resolve(message.port);
        }
      });
    });
  }

  order(kind: number, connection: number, bytes?: Uint8Array): void {
    if (this.#state === "closed") return;
    if (kind === ORDER.end) this.#sessions.delete(connection);
    // Flush only before a frame, so that the WELCOME and the keys reach the thread together, before the client can
    // answer.
    if (kind === ORDER.send && this.#orders.bytes >= ORDERS_BYTES) this.#flush();
    if (this.#orders.count === 0) queueMicrotask(this.#flush);
    this.#orders.add(kind, connection, bytes);
  }

  /** A server that never listened leaves the sessions to others that share them. */
  async close({ listened = true } = {}): Promise<void> {
    this.#flush();
    this.#state = "closed";
    clearInterval(this.#certificates);
    // The thread sends the close frames itself.
    this.#post({ type: "close" });
    if (listened) this.#options.sessions.close();
    await this.#exited;
    process.off("exit", this.#exit);
  }

  readonly #flush = (): void => {
    if (this.#orders.count === 0) return;
    const records = this.#orders.take();
    this.#post({ type: "orders", records }, [records]);
  };

  #post(message: ToThread, moved: ArrayBuffer[] = []): void {
    this.#worker.postMessage(message, moved);
  }

  #renew(pem: Pem | null): void {
    if (pem !== this.#pem) this.#post({ type: "certificate", pem });
    this.#pem = pem;
  }

  #handle({ records, counters, full, faults }: Events): void {
    setImmediate(this.#ready);
    if (this.#state === "closed") return;
    const { sessions } = this.#options;
    for (let count = 0; count < full; count++) sessions.full();
    for (const [code, remote] of faults) sessions.fault(code, remote);
    let opened = 0;
    eachRecord(records, (kind, number, bytes) => {
      if (kind === EVENT.opened) this.#open(number, latin1(bytes), counters[opened++]);
      else this.#deliver(kind, number, bytes);
    });
  }

  #open(number: number, remote: string, unread: Int32Array | undefined): void {
    assert(unread, "each new connection has a counter");
    const session = this.#options.sessions.open(new ThreadCarrier(this, { number, remote, unread }));
    if (!session.closed) this.#sessions.set(number, session);
  }

  #deliver(kind: number, number: number, bytes: Uint8Array): void {
    const session = this.#sessions.get(number);
    // This side may have ended the connection while the event was on its way.
    if (!session) return;
    if (kind === EVENT.decrypted) session.decrypted(bytes);
    else if (kind === EVENT.forged) session.decrypted(null);
    else if (kind !== EVENT.gone) session.received(bytes, kind === EVENT.binary);
    else {
      this.#sessions.delete(number);
      session.gone(bytes.length > 0 ? latin1(bytes) : null);
    }
  }

  readonly #ready = (): void => {
    Atomics.store(this.#loop, 0, LOOP.ready);
    Atomics.notify(this.#loop, 0);
  };

  /** Waits for the thread, because Node.js aborts on exit if a thread has open uWebSockets.js sockets. */
  readonly #exit = (): void => {
    Atomics.store(this.#loop, 0, LOOP.exiting);
    Atomics.notify(this.#loop, 0);
    this.#post({ type: "exit" });
    Atomics.wait(this.#ended, 0, 0, EXIT_MS_MAX);
  };
}

/** @throws QuorateError PORT_IN_USE, CONFIG_INVALID */
export async function openThreadServer(options: ThreadServerOptions): Promise<GatewayServer> {
  const server = new ThreadServer(options);
  try {
    return { port: await server.listening, close: () => server.close() };
  } catch (error) {
    await server.close({ listened: false });
    throw error;
  }
}
