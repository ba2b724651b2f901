/** What reused chunks must not take away from checkpoints: finding damage, and keeping offers. */
import { expect, it } from "vitest";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { nodeCrypto as crypto } from "../../../protocol/crypto/node.ts";
import { BANDWIDTH_MBIT_MIN } from "../../../protocol/ordering/progress.ts";
import { Checkpoints } from "../../../server/archive/checkpoints.ts";
import { WrittenRanges } from "../../../storage/base/written-ranges.ts";
import { FakeClock, MemoryJournal, MemoryState, signerOf, someEntries, viewOfSize } from "./fixture.ts";

/** A replica with a checkpoint of several chunks at instance 1. */
async function checkpointed(period = 4_000) {
  const [clock, state, journal, ranges] = [
    new FakeClock(),
    new MemoryState(),
    new MemoryJournal(),
    new WrittenRanges(),
  ];
  const view = viewOfSize(4);
  const announced: { instance: number; root: string; isWhollyRead: boolean }[] = [];
  const checkpoints = new Checkpoints({
    ...{ crypto, view, genesis: view, self: 1, signer: signerOf(1), journal, state, period, settledFrom: 0, clock },
    bandwidthMbitMin: BANDWIDTH_MBIT_MIN,
    port: {
      executed: () => state.applied.instance,
      busy: () => false,
      hasRequests: () => false,
      announce: ({ instance, root }, isWhollyRead) => announced.push({ instance, root, isWhollyRead }),
      failed: (error) => expect.unreachable(String(error)),
      cut(then) {
        then(Object.assign(state.snapshotNow(), { writes: { ranges, epoch: ranges.endEpoch() } }));
        return true;
      },
    },
  });
  async function execute({ changes = new Map([["z", utf8(`${journal.last}`)]]), raisesLevel = false } = {}) {
    journal.grow(1);
    ranges.mark(changes.keys());
    const digest = journal.records.at(-1)?.digest as string;
    await state.write({ changes, applied: { instance: journal.last, digest, timestampMs: journal.last } });
    checkpoints.executed(journal.last, raisesLevel);
    await clock.run();
  }
  async function request() {
    checkpoints.requested(state.applied.instance);
    await clock.run();
  }
  await execute({ changes: someEntries(2_000, 2_000) });
  await request();
  await clock.run(60e6);
  return { clock, state, checkpoints, announced, execute, request };
}

it("a checkpoint with reused chunks does not count as a reading, and a timed root then finds a lost entry", async () => {
  const { clock, state, checkpoints, announced, execute, request } = await checkpointed();
  state.values.delete("k00000005");
  await execute();
  await request();
  expect(checkpoints.whollyReadAt).toBe(1);
  checkpoints.takeTimedRoot();
  await clock.run(60e6);
  expect(checkpoints.whollyReadAt).toBe(2);
  const [, reused, timed] = announced;
  expect([reused, timed]).toMatchObject([
    { instance: 2, isWhollyRead: false },
    { instance: 2, isWhollyRead: true },
  ]);
  expect(timed?.root).not.toBe(reused?.root);
});

it.each([true, false])("a scheduled checkpoint reads everything if the level is raised there: %s", async (raises) => {
  const { announced, execute } = await checkpointed(8);
  await execute();
  await execute({ raisesLevel: raises });
  expect(announced.at(-1)).toMatchObject({ instance: 3, isWhollyRead: raises });
});

it("requests in a row do not displace an offered checkpoint", async () => {
  const { clock, checkpoints, execute, request } = await checkpointed();
  checkpoints.images.keepOffered();
  const root = checkpoints.images.newest?.image.root as string;
  for (let second = 0; second < 10; second++) {
    await execute();
    await request();
    checkpoints.images.keepOffered();
    await clock.run(1e6);
  }
  expect(checkpoints.images.newest?.instance).toBeGreaterThan(4);
  expect(checkpoints.images.find(1, root)).not.toBeNull();
});
