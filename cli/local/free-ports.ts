/**
 * Loopback ports for tests and benchmarks, in slots of ten: the spacing of replicas in `kv init`. A process claims a
 * slot by listening on its last port until it exits. So no two processes get the same port, even while the server that
 * uses it is down.
 */
import { createServer, type Server } from "node:net";
import { QuorateError } from "../../protocol/base/errors.ts";
import { firstTaken } from "./ports.ts";

export const HOST = "127.0.0.1";
/**
 * Above 10080, which `fetch` and browsers refuse, and below the ports of the releases' stored clusters and the
 * ephemeral ones.
 */
const PORTS = { from: 10_100, below: 30_200 };
const SLOT_SIZE = 10;

let next = PORTS.from;

/** Rejects if the port is taken. */
export function listenOn(port: number): Promise<Server> {
  const server = createServer((socket) => socket.destroy()).unref();
  return new Promise((resolve, reject) => {
    server.once("error", reject).listen({ host: HOST, port, exclusive: true }, () => resolve(server));
  });
}

async function claim(first: number): Promise<Server | null> {
  const lock = await listenOn(first + SLOT_SIZE - 1).catch(() => null);
  const others = Array.from({ length: SLOT_SIZE - 1 }, (_, offset) => ({ host: HOST, port: first + offset }));
  if (lock && (await firstTaken(others)) === null) return lock;
  lock?.close();
  return null;
}

/** The first port of consecutive slots. The caller may use the first nine ports of each. */
export async function freeBasePort(slots = 1): Promise<number> {
  const size = slots * SLOT_SIZE;
  for (let searched = 0; searched < PORTS.below - PORTS.from; searched += size) {
    const base = next + size <= PORTS.below ? next : PORTS.from;
    next = base + size;
    const locks = await Promise.all(Array.from({ length: slots }, (_, slot) => claim(base + slot * SLOT_SIZE)));
    if (!locks.includes(null)) return base;
    for (const lock of locks) lock?.close();
  }
  throw new QuorateError("PORT_IN_USE", `there are no ${size} consecutive free ports on ${HOST}`);
}
