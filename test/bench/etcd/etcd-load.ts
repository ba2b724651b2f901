/**
 * The load of `kv bench` for etcd, where etcd's own benchmark tool is missing: the same closed loop, in the same
 * language, over etcd's gRPC interface. It needs more CPU time than etcd's tool. Like etcd's client, each set of
 * connections has one to every member and uses them round-robin. Guarantees: an operation counts only with the
 * status 0.
 */
import { once } from "node:events";
import { type ClientHttp2Session, connect } from "node:http2";
import { latencyHistogram, runPhase } from "../../../cli/bench/closed-loop.ts";

const WINDOW_BYTES = 8 * 1_024 * 1_024;
const FRAME_HEAD_BYTES = 5;
const METHODS = { put: "Put", get: "Range", txn: "Txn" } as const;
/** The fields `result` and `target` of a Compare: NOT_EQUAL and MOD. */
const MODIFIED = Buffer.from([1 << 3, 3, 2 << 3, 2]);

export interface EtcdLoad {
  /** `txn` only from Node.js. */
  readonly operation: keyof typeof METHODS;
  readonly valueBytes: number;
  readonly clients: number;
  /** Sets of connections that the clients share. */
  readonly connections: number;
  readonly seconds: number;
  readonly warmup: number;
  /** Do not use etcd's tool. */
  readonly fromNode?: boolean;
  /** Random arrivals a second, instead of the closed loop. Only from Node.js. */
  readonly rate?: number | undefined;
}

export interface EtcdFigures {
  readonly opsPerSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

/** `cpuUs`: the CPU time until now of all processes. @throws Error when an operation fails */
export async function loadFromNode(
  load: EtcdLoad,
  { urls, keys, cpuUs }: { urls: readonly string[]; keys: readonly string[]; cpuUs: () => number },
): Promise<EtcdFigures & { readonly cpuMicrosPerOp: number }> {
  const sets = await Promise.all(Array.from({ length: load.connections }, () => Promise.all(urls.map(opened))));
  try {
    const path = `/etcdserverpb.KV/${METHODS[load.operation]}`;
    const value = Buffer.alloc(load.valueBytes, "v");
    const operations = Array.from({ length: load.clients }, (_, client) => {
      const set = sets[client % sets.length] as ClientHttp2Session[];
      let cursor = client;
      return (): Promise<void> => {
        const key = keys[Math.floor(Math.random() * keys.length)] as string;
        cursor += 1;
        return call(
          set[cursor % set.length] as ClientHttp2Session,
          path,
          framed(requestOf(load.operation, Buffer.from(key), value)),
        );
      };
    });
    const cpu = { begin: 0, end: 0 };
    const onMeasure = {
      begin: () => {
        cpu.begin = cpuUs();
      },
      end: () => {
        cpu.end = cpuUs();
      },
    };
    const histogram = latencyHistogram();
    const times = { warmupMs: load.warmup * 1_000, measureMs: load.seconds * 1_000, rate: load.rate };
    const { operations: count, errors, elapsedMs } = await runPhase({ operations, ...times, histogram, onMeasure });
    if (errors > 0) throw new Error(`${errors} operations of etcd failed`);
    return {
      opsPerSecond: (count * 1_000) / elapsedMs,
      p50Ms: histogram.percentile(50) / 1_000,
      p99Ms: histogram.percentile(99) / 1_000,
      cpuMicrosPerOp: (cpu.end - cpu.begin) / count,
    };
  } finally {
    for (const session of sets.flat()) session.destroy();
  }
}

async function opened(url: string): Promise<ClientHttp2Session> {
  const session = connect(url, { settings: { initialWindowSize: WINDOW_BYTES } });
  await once(session, "connect");
  session.setLocalWindowSize(WINDOW_BYTES);
  return session;
}

/** A transaction compares the key's revision, and puts the key in both branches. */
function requestOf(operation: EtcdLoad["operation"], key: Buffer, value: Buffer): Buffer[] {
  if (operation === "get") return field(1, key);
  const put = [...field(1, key), ...field(2, value)];
  if (operation === "put") return put;
  const branch = field(2, ...put);
  return [...field(1, MODIFIED, ...field(3, key)), ...field(2, ...branch), ...field(3, ...branch)];
}

function field(number: number, ...parts: Buffer[]): Buffer[] {
  return [Buffer.from([(number << 3) | 2, ...varint(lengthOf(parts))]), ...parts];
}

function framed(parts: readonly Buffer[]): Buffer {
  const head = Buffer.alloc(FRAME_HEAD_BYTES);
  head.writeUInt32BE(lengthOf(parts), 1);
  return Buffer.concat([head, ...parts]);
}

function lengthOf(parts: readonly Buffer[]): number {
  return parts.reduce((sum, { length }) => sum + length, 0);
}

function varint(value: number): number[] {
  return value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...varint(value >>> 7)];
}

function call(session: ClientHttp2Session, path: string, frame: Buffer): Promise<void> {
  return new Promise((resolve, reject) => {
    const headers = { ":method": "POST", ":path": path, "content-type": "application/grpc", te: "trailers" };
    const stream = session.request(headers);
    let status: unknown;
    const readStatus = (answer: Record<string, unknown>): void => {
      status = answer["grpc-status"] ?? status;
    };
    stream.on("response", readStatus).on("trailers", readStatus).on("error", reject);
    stream.on("end", () => (status === "0" ? resolve() : reject(new Error(`gRPC status ${String(status)}`))));
    stream.resume();
    stream.end(frame);
  });
}
