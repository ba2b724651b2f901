// Tier: simulation
/**
 * A donor cannot choose how long a recovery takes by the size of its checkpoint and its rate (protocol section 6,
 * "Trickling").
 */
import { expect, it } from "vitest";
import { ChunkBuilder, encodeManifest, imageHeader } from "../../../protocol/ordering/image.ts";
import type { Message } from "../../../protocol/ordering/messages.ts";
import { variants } from "../../support/soak.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

const FAULTY = 1;
const LATE = 6;

/** Replaces the checkpoint in a member's messages by one of 8 MB. */
function forger({ crypto }: FaultFreeWorld): (message: Message) => Message {
  const chunks = Array.from({ length: 8 }, (_, at) => {
    const builder = new ChunkBuilder();
    builder.add(`key ${at}`, new Uint8Array(1_000_000));
    return Uint8Array.from(builder.take() ?? []);
  });
  const summaries = chunks.map((chunk) => ({ digest: crypto.sha256(chunk), bytes: chunk.length }));
  return (message) => {
    if (message.type === "MANIFEST") return { ...message, manifest: encodeManifest(summaries) };
    if (message.type === "CHUNK") return { ...message, chunk: chunks[message.index] as Uint8Array };
    if (message.type !== "OFFER") return message;
    const checkpoints = message.checkpoints.slice(0, 1).map((header) => imageHeader(crypto, header, summaries));
    return { ...message, checkpoints };
  };
}

type Case = [mbit: number, seconds: number];

it.each(
  variants<Case, Case>(
    [[0.6, 15]],
    [
      [0.16, 15],
      [1.2, 70],
    ],
  ),
)(
  "a donor that sends a false checkpoint of 8 MB at %d Mbit/s delays the recovery of 7 kB by less than %d s",
  async (mbit, seconds) => {
    const world = new FaultFreeWorld({ seed: 1, n: 7, f: 2 });
    const forge = forger(world);
    let forgedChunks = 0;
    world.corrupt(FAULTY, () => ({
      observe: () => undefined,
      idle: () => [],
      rewrite({ to, message }) {
        if (to === LATE && message.type === "CHUNK") forgedChunks++;
        return [{ to, message: to === LATE ? forge(message) : message }];
      },
    }));
    await world.play(seconds + 100, async () => {
      const kv = await world.connect("writer", 0);
      const late = world.machines[LATE];
      late?.crash({ keep: "all", linger: false });
      late?.disk.lose();
      while (world.decided < 100) await kv.put("small", "1");
      await world.scheduler.sleep(20 * SECOND_US);
      // Staggers the checkpoints, because a common one would be preferred. The faulty member's is the newest with f
      // confirmers.
      for (const member of [0, 2, 3, FAULTY, 4, 5]) {
        await kv.put("small", "1");
        await world.scheduler.sleep(SECOND_US / 10);
        world.machines[member]?.replica?.archive.requestRoot(world.decided);
      }
      await kv.put("small", "1");
      world.network.pathMbit = (from, to) => (from === FAULTY && to === LATE ? mbit : Number.POSITIVE_INFINITY);
      late?.start();
      await world.scheduler.sleep(seconds * SECOND_US);
      expect(forgedChunks).toBeGreaterThan(0);
      expect(late?.replica?.core.forgotten).toBeNull();
      expect(late?.replica?.core.lastDecided).toBeGreaterThanOrEqual(100);
    });
  },
);
