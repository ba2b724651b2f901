// Tier: simulation
/** No single replica holds back a watch or a mirror's load (protocol section 3, "Slow sources"). */
import { expect, test } from "vitest";
import type { Kv } from "../../../client/kv/kv.ts";
import { recordSenders } from "../../unit/client/watch/senders.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

const READER = 1;
const REPLY_FRAME = 3;

/** A writer, and a reader whose *first source* is the first replica that sends it a value. */
class Readers extends FaultFreeWorld {
  first = -1;
  /** The first source passes on one reply in this time. */
  gapUs = 0;
  readonly senders = recordSenders();
  readonly lags: number[] = [];
  /** The greatest age of a delivered value, in seconds. */
  oldest = 0;

  limitFirst(mbit: number): void {
    this.network.bandwidth.pathRate = (from, to) =>
      from === this.first && to === this.endpointOf(READER) ? mbit / 8 : Number.POSITIVE_INFINITY;
  }

  limitReader(mbit: number): void {
    this.network.bandwidth.limit(this.endpointOf(READER), mbit);
  }

  connectReader(): Promise<Kv<string>> {
    const inner = this.transport(READER);
    let freeUs = 0;
    return this.connect("reader", READER, {
      open: (member, events) =>
        inner.open(member, {
          onClosed: (closed) => events.onClosed(closed),
          onFrame: (frame) => {
            if (this.first < 0 && frame.length > 2_000) this.first = member.id;
            if (this.gapUs === 0 || member.id !== this.first || frame[0] !== REPLY_FRAME) return events.onFrame(frame);
            freeUs = Math.max(this.nowUs, freeUs + this.gapUs);
            this.scheduler.after(freeUs - this.nowUs, () => events.onFrame(frame));
          },
        }),
    });
  }

  async write({ count, bytes, perSecond }: { count: number; bytes: number; perSecond: number }): Promise<void> {
    const kv = await this.connect("writer", 0);
    const puts: Promise<unknown>[] = [];
    for (let at = 0; at < count; at++) {
      puts.push(kv.put(`k/${at}`, `${this.nowUs}`.padEnd(bytes)));
      await this.scheduler.sleep(SECOND_US / perSecond);
    }
    await Promise.all(puts);
  }

  async watch(count: number): Promise<void> {
    const changes = (await this.connectReader()).watch({
      prefix: "k/",
      fromRevision: 1n,
      deletes: false,
      onLag: (lagMs: number) => this.lags.push(lagMs),
    });
    for (let at = 0; at < count; at++) {
      const { value: change } = await changes.next();
      expect(change?.key).toBe(`k/${at}`);
      this.oldest = Math.max(this.oldest, (this.nowUs - Number(change?.value)) / SECOND_US);
    }
  }
}

test.each(["trickles", "has a thin link"])("a watch stays within 5 s of the writes if its sender %s", async (how) => {
  const world = new Readers({});
  if (how === "trickles") world.gapUs = 190_000;
  else world.limitFirst(0.1);
  await world.play(60, () => Promise.all([world.watch(100), world.write({ count: 100, bytes: 2_000, perSecond: 20 })]));
  expect(world.oldest).toBeLessThan(5);
  expect([world.senders.length, world.lags]).toEqual([2, []]);
});

test("a watch completes a long catch-up over its own slow link with few senders, and reports its lag", async () => {
  const world = new Readers({});
  world.limitReader(1);
  await world.play(60, async () => {
    await world.write({ count: 40, bytes: 100_000, perSecond: 50 });
    await world.watch(40);
  });
  expect(world.senders.length).toBeLessThanOrEqual(5);
  expect(world.lags.at(-1)).toBeGreaterThan(30_000);
});

test("a load of pages, as a mirror makes it, loses under 5 s to a replica that needs 16 s for each", async () => {
  const world = new Readers({});
  world.limitFirst(0.1);
  await world.play(60, async () => {
    await world.write({ count: 30, bytes: 100_000, perSecond: 50 });
    const [kv, sinceUs] = [await world.connectReader(), world.nowUs];
    let keys = 0;
    for (let continuation: string | undefined; keys < 30;) {
      const page = await kv.page({ prefix: "k/", stamps: true, continuation });
      keys += page.entries.length;
      continuation = page.continuation ?? undefined;
    }
    // The lower bound shows that the slow replica was asked.
    expect(world.nowUs - sinceUs).toBeGreaterThan(SECOND_US);
    expect(world.nowUs - sinceUs).toBeLessThan(5 * SECOND_US);
  });
});
