// Tier: simulation
/** `Kv.transact` in whole clusters: tellers move money between few accounts, and record each transfer in a ledger. */
import { expect, test } from "vitest";
import { json } from "../../../client/base/codecs.ts";
import { QuorateError, UnknownOutcomeError } from "../../../client/base/errors.ts";
import type { Kv } from "../../../client/kv/kv.ts";
import { variants } from "../../support/soak.ts";
import { falseReplies } from "../byzantine/tactics-answers.ts";
import { seeded } from "../random.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

const NAMES = ["ada", "bob", "eve", "max"];
const TOTAL = 100;
const REPLICAS = [0, 1, 2, 3];

const accountsOf = (kv: Kv) => kv.namespace("accounts/").withCodec(json<number>());
const ledgerOf = (kv: Kv) => kv.namespace("ledger/").withCodec(json<{ from: string; to: string; amount: number }>());

/** Reads one account after the other, so that transfers come between the reads. */
function readBalances(kv: Kv): Promise<number[]> {
  return kv.transact(async (tx) => {
    const balances: number[] = [];
    for (const name of NAMES) balances.push((await tx.get(accountsOf(kv), name)) ?? 0);
    return balances;
  });
}

async function hasCommitted(kv: Kv, error: unknown): Promise<boolean> {
  if (error instanceof UnknownOutcomeError) {
    const outcome = await kv.outcome(error.requestId);
    return outcome.type === "replied" && outcome.result?.type === "txn" && outcome.result.succeeded;
  }
  if (error instanceof QuorateError && ["TIMEOUT", "QUORUM_UNAVAILABLE"].includes(error.code)) return false;
  throw error;
}

test.each(variants([1, 4], [2, 3, 5, 6, 7, 8]))(
  "a bank keeps its total and books each transfer once, despite contention, crashes and a lying replica (seed %i)",
  async (seed) => {
    const world = new FaultFreeWorld({ seed });
    const { scheduler } = world;
    const random = seeded(seed);
    const reached = { lies: 0, retries: 0, unknownOutcomes: 0, audits: 0 };
    const self = seed % REPLICAS.length;
    const others = REPLICAS.filter((id) => id !== self);
    const tactic = falseReplies({ self, others, random, guild: { crypto: world.crypto } });
    world.corrupt(self, () => ({
      rewrite: (outgoing) => [outgoing],
      observe: () => undefined,
      idle: () => [],
      answer(answer) {
        const lies = tactic.answer?.(answer);
        if (lies) reached.lies++;
        return lies ?? [answer];
      },
    }));
    const booked: string[] = [];
    let isOpen = true;
    let beforeCommit = (): void => undefined;

    const transfer = async (kv: Kv, id: string): Promise<void> => {
      const [accounts, from, to] = [accountsOf(kv), random.pick(NAMES), random.pick(NAMES)];
      let attempts = 0;
      try {
        await kv.transact(
          async (tx) => {
            if (attempts++ > 0) reached.retries++;
            const balance = (await tx.get(accounts, from)) ?? 0;
            const amount = Math.min(balance, 1 + random.below(40));
            // Empty accounts are deleted, so that absent keys are contended too.
            if (amount === balance) tx.delete(accounts, from);
            else tx.put(accounts, from, balance - amount);
            tx.put(accounts, to, ((await tx.get(accounts, to)) ?? 0) + amount);
            tx.put(ledgerOf(kv), id, { from, to, amount });
            beforeCommit();
          },
          { timeoutMs: 1_000 },
        );
      } catch (error) {
        if (error instanceof UnknownOutcomeError) reached.unknownOutcomes++;
        if (!(await hasCommitted(kv, error))) return;
      }
      booked.push(id);
    };
    const serve = async (teller: number): Promise<void> => {
      const kv = await world.connect(`teller ${teller}`, teller);
      for (let count = 0; isOpen; count++) await transfer(kv, `${teller}/${count}`);
    };
    const audit = async (kv: Kv): Promise<void> => {
      for (; isOpen; reached.audits++) expect((await readBalances(kv)).reduce((sum, each) => sum + each)).toBe(TOTAL);
    };
    const awaitTransfers = async (): Promise<void> => {
      for (const goal = booked.length + 15; booked.length < goal;)
        await new Promise<void>((resolve) => {
          beforeCommit = resolve;
        });
    };
    /** Each correct replica loses power while a commit is on its way, and then all of them do. */
    const crash = async (): Promise<void> => {
      for (const ids of [...others.map((id) => [id]), others]) {
        await awaitTransfers();
        await scheduler.sleep(100 + random.below(1_000));
        for (const id of ids) world.machines[id]?.crash({ keep: "none", linger: false });
        await scheduler.sleep(2 * SECOND_US);
        for (const id of ids) world.machines[id]?.start();
      }
      await awaitTransfers();
      isOpen = false;
    };

    await world.play(300, async () => {
      const kv = await world.connect("auditor", 0);
      await accountsOf(kv).put("ada", TOTAL);
      await Promise.all([...[1, 2, 3, 4].map(serve), audit(kv), crash()]);
      const { entries } = await ledgerOf(kv).page({ limit: 10_000 });
      expect(entries.map(({ key }) => key)).toEqual(booked.sort());
      expect(entries.filter(({ version }) => version !== 1n)).toEqual([]);
      const sumOf = (side: "from" | "to", name: string): number =>
        entries.reduce((sum, { value }) => sum + (value[side] === name ? value.amount : 0), 0);
      expect(await readBalances(kv)).toEqual(
        NAMES.map((name) => (name === "ada" ? TOTAL : 0) + sumOf("to", name) - sumOf("from", name)),
      );
    });
    for (const [situation, count] of Object.entries(reached)) expect(count, situation).toBeGreaterThan(0);
  },
);
