/** Writes and lists many keys through etcd's API, as the API server of Kubernetes does. A list checks what it gets. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type ClientHttp2Session, connect } from "node:http2";
import type Long from "long";
import type { Method } from "protobufjs";
import { loadDefinitions, typesOf } from "../../../apps/etcd/definitions/load.ts";
import { FrameReader, frameOf } from "../../../apps/etcd/grpc-frames.ts";

const WINDOW_BYTES = 8 * 1_024 * 1_024;
const ANSWER_BYTES_MAX = 2 ** 31;
const PREFIX = "/registry/pods/";
const PUTS_PER_TRANSACTION = 100;
const WRITERS = 4;
/** A prime. Stepping by it writes the keys in another order than they are read. */
const STRIDE = 104_729;

const METHODS = loadDefinitions().lookupService("etcdserverpb.KV").methods;

interface Listed {
  readonly header: { readonly revision: Long };
  readonly kvs: readonly { readonly key: Buffer; readonly value: Buffer }[];
  readonly more: boolean;
  readonly count: Long;
}

export interface Data {
  readonly keys: number;
  readonly valueBytes: number;
}

function keyOf(at: number): Buffer {
  return Buffer.from(
    `${PREFIX}namespace-${String(at).padStart(7, "0").slice(0, 4)}/pod-${String(at).padStart(7, "0")}`,
  );
}

export async function writeKeys(url: string, { keys, valueBytes }: Data): Promise<void> {
  const value = randomBytes(valueBytes);
  let next = 0;
  const writer = async (session: ClientHttp2Session): Promise<void> => {
    while (next < keys) {
      const success: object[] = [];
      for (; success.length < PUTS_PER_TRANSACTION && next < keys; next++)
        success.push({ request_put: { key: keyOf((next * STRIDE) % keys), value } });
      await call(session, "Txn", { success });
    }
  };
  await Promise.all(Array.from({ length: WRITERS }, () => during(url, writer)));
}

/** All pages have the revision of the first. `limit` 0 asks for one page. @throws Error if an answer is wrong */
export function listKeys(url: string, { keys, valueBytes }: Data, limit: number): Promise<void> {
  const range_end = keyOf(keys);
  return during(url, async (session) => {
    let from: { key: Buffer; revision?: Long } = { key: Buffer.from(PREFIX) };
    for (let seen = 0; seen < keys;) {
      const { header, kvs, more, count } = (await call(session, "Range", { ...from, range_end, limit })) as Listed;
      const isRight =
        kvs.length === Math.min(limit || keys, keys - seen) &&
        count.equals(keys - seen) &&
        more === seen + kvs.length < keys &&
        kvs.every(({ key, value }, at) => key.equals(keyOf(seen + at)) && value.length === valueBytes);
      if (!isRight) throw new Error(`the page after ${seen} keys is wrong: ${kvs.length} of ${count} keys`);
      seen += kvs.length;
      from = { key: Buffer.concat([keyOf(seen - 1), Buffer.of(0)]), revision: from.revision ?? header.revision };
    }
  });
}

async function during(url: string, use: (session: ClientHttp2Session) => Promise<void>): Promise<void> {
  const session = connect(url, { settings: { initialWindowSize: WINDOW_BYTES } });
  try {
    await once(session, "connect");
    session.setLocalWindowSize(WINDOW_BYTES);
    await use(session);
  } finally {
    session.destroy();
  }
}

function call(session: ClientHttp2Session, name: "Txn" | "Range", message: object): Promise<unknown> {
  const { request, response } = typesOf(METHODS[name] as Method);
  return new Promise((resolve, reject) => {
    const path = `/etcdserverpb.KV/${name}`;
    const stream = session.request({
      ":method": "POST",
      ":path": path,
      "content-type": "application/grpc",
      te: "trailers",
    });
    const frames = new FrameReader(ANSWER_BYTES_MAX);
    let answer: Buffer | undefined;
    let problem: unknown;
    const readStatus = (headers: Record<string, unknown>): void => {
      problem = headers["grpc-message"] ?? problem;
    };
    stream.on("response", readStatus).on("trailers", readStatus).on("error", reject);
    stream.on("data", (chunk: Buffer) => {
      for (const received of frames.push(chunk)) answer = received;
    });
    stream.on("end", () => (answer ? resolve(response.decode(answer)) : reject(new Error(`${name}: ${problem}`))));
    stream.end(frameOf(request.encode(message).finish()));
  });
}
