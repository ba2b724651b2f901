/** Clients that break no rule, but would monopolize the cluster if nothing stopped them. */
import type { Kv } from "../../../client/kv/kv.ts";
import { op } from "../../../client/kv/operations.ts";
import { EMPTY, utf8 } from "../../../protocol/base/bytes.ts";
import { isRejection } from "../../../protocol/base/errors.ts";
import { decodeClientFrame } from "../../../protocol/gateway/client-frames.ts";
import { encodeStoreCommand } from "../../../protocol/store/store-commands.ts";
import { altered } from "../altered-transport.ts";
import { spoiled } from "../mallory.ts";
import { provingTo } from "../strangers.ts";
import { counts, cutFromLeader } from "./bystander.ts";
import type { FaultFreeWorld } from "./fault-free-world.ts";

/** Prepares what the client needs, and returns one step of what it does again and again. */
type OddClient = (world: FaultFreeWorld) => Promise<() => Promise<unknown>>;

export const ODD_ENDPOINT = 0;
const BACKLOG_EVERY_US = 2_000_000;
const KEYS = 1_500;
const RANGE = { from: utf8("a/"), to: utf8("a0"), revision: 0 };

async function fill(kv: Kv<string>, keys: number): Promise<void> {
  for (let from = 0; from < keys; from += 500) {
    await kv
      .txn()
      .do(...Array.from({ length: 500 }, (_, at) => op.put(`a/${from + at}`, "")))
      .commit();
  }
}

const reader =
  (read: (kv: Kv<string>) => Promise<unknown>): OddClient =>
  async (world) => {
    const kv = await world.connect("odd", ODD_ENDPOINT);
    await fill(kv, KEYS);
    return () => read(kv);
  };

const PAGE = Uint8Array.from(
  encodeStoreCommand({ type: "rangeAt", ...RANGE, limit: 0, keysOnly: true, reverse: false }),
);

/** Only the members in `shown` get the backlog. Then all get a small request, which queues behind it. */
const backlog =
  (shown: (member: number) => boolean, send: (kv: Kv<string>) => Promise<unknown>[]): OddClient =>
  async (world) => {
    const open = await world.connect("odd", ODD_ENDPOINT);
    const transport = altered(world.transport(ODD_ENDPOINT), (frame, { id }) => {
      const decoded = decodeClientFrame(frame);
      return shown(id) || isRejection(decoded) || decoded.type !== "REQUEST" ? [frame] : [];
    });
    return async () => {
      const hidden = await world.connect("odd", ODD_ENDPOINT, transport);
      const sent = Promise.allSettled(send(hidden));
      await world.scheduler.sleep(10_000);
      await hidden.close();
      await Promise.all([sent, open.get("odd", { ordered: true }), world.scheduler.sleep(BACKLOG_EVERY_US)]);
    };
  };

const resolves = (kv: Kv<string>): Promise<unknown>[] =>
  Array.from({ length: 1_000 }, (_, at) => kv.outcome({ session: 1, sequence: 5_000 + at, index: 0 }));

export const ODD_CLIENTS = {
  "shows a backlog to the leader": backlog((member) => member === 0, resolves),
  "shows a backlog to the leader and a follower": backlog((member) => member <= 1, resolves),
  "hides a backlog from the leader": backlog((member) => member > 0, resolves),
  "shows a backlog to all": backlog(() => true, resolves),
  "shows a large request to the leader": backlog(
    (member) => member === 0,
    (kv) => Array.from({ length: 1_000 }, () => kv.put("odd", "v")),
  ),
  "counts, ordered": reader((kv) => kv.service.invokeOrderedHashed(counts(24))),
  "counts, unordered": reader((kv) => kv.service.invokeUnorderedHashed(counts(24))),
  "lists, ordered": reader((kv) => kv.service.invokeOrderedHashed(PAGE)),
  "lists, unordered": reader((kv) => kv.service.invokeUnorderedHashed(PAGE)),
  async "fills and deletes"(world) {
    const kv = await world.connect("odd", ODD_ENDPOINT);
    return () => fill(kv, 500).then(() => kv.deletePrefix("a/"));
  },
  /** The leader expects it back after each of its writes. */
  async "writes now and then"(world) {
    const kv = await world.connect("odd", ODD_ENDPOINT);
    const rate = await world.writeRate([kv], 100_000);
    const pauseUs = (world.scheduler.random.pick([0.5, 1, 2, 3]) * 1_000_000) / rate;
    return () => kv.put("odd", "v").then(() => world.scheduler.sleep(pauseUs));
  },
  async "cannot reach the leader"(world) {
    cutFromLeader(world, ODD_ENDPOINT);
    const kv = await world.connect("odd", ODD_ENDPOINT);
    return () => kv.put("odd", "v");
  },
  /** Each follower gets other requests, which only it can check. The leader gets them when they look overdue there. */
  async "shows the leader its requests late"(world) {
    const sessions = world.machines.slice(1).map(({ self }) => {
      const transport = altered(world.transport(ODD_ENDPOINT), (frame, { id }) => {
        const decoded = decodeClientFrame(frame);
        if (isRejection(decoded) || decoded.type !== "REQUEST" || world.nowUs >= shownUs) return [frame];
        return id === self ? [spoiled(decoded, (position) => position !== self)] : [];
      });
      return world.connect("odd", ODD_ENDPOINT, transport);
    });
    let shownUs = 0;
    const connected = await Promise.all(sessions);
    return () => {
      shownUs = world.nowUs + 100_000;
      return Promise.all(connected.map((kv) => kv.service.invokeOrdered(EMPTY, { onReply: () => undefined })));
    };
  },
  /** A new identity each time, whose request only the leader can check. */
  async "deceives the leader"(world) {
    let count = 0;
    return async () => {
      const leader = world.machines[1]?.replica?.core.leader ?? 0;
      const kv = await world.connect(
        `odd ${count++}`,
        ODD_ENDPOINT,
        provingTo(new Set([leader]), world.transport(ODD_ENDPOINT)),
      );
      await kv.put("odd", "v", { timeoutMs: 200 }).catch(() => undefined);
      await kv.close();
    };
  },
} satisfies Record<string, OddClient>;

export type OddClientKind = keyof typeof ODD_CLIENTS;
