/**
 * Both halves of a watch together (docs/internals/store.md, "Watches"): `Kv.watch` and the watches of real replicas,
 * which execute at different paces, lose connections and restart. One of them lies.
 */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { bytesOf, type Digest } from "../../../../protocol/base/bytes.ts";
import { ALL_RIGHTS } from "../../../../protocol/ordering/grants.ts";
import type { ClientConnection } from "../../../../server/network/base/contract.ts";
import { ReadPauses } from "../../../../server/requests/read-pauses.ts";
import { Watches } from "../../../../server/requests/watches/watches.ts";
import type { StoreHistory } from "../../../../server/service/store/contract.ts";
import { searched } from "../../../support/soak.ts";
import { ModelStore } from "../../service/store/model-store.ts";
import { behaviours, crypto, type FakeClock, type Unordered } from "../fake-replicas.ts";
import { connected } from "../fixture.ts";

/** The watches of one replica, which has executed the history up to `executed`. */
class Replica {
  executed = 0;
  #watches: Watches;
  readonly #clock: FakeClock;
  readonly #history: StoreHistory;
  readonly #answers = new Map<Digest, Unordered["answer"]>();
  readonly #connections = new WeakMap<object, ClientConnection>();

  constructor(clock: FakeClock, store: ModelStore) {
    const at = (): number => this.executed;
    this.#clock = clock;
    this.#history = {
      get revision() {
        return at();
      },
      compacted: 0,
      *changes(after) {
        for (const change of store.changes(after)) if (change.revision <= at()) yield change;
      },
      changesOf: () => [],
      scanAll: () => [],
    };
    this.#watches = this.#open();
  }

  /** Drops the replica's watches, but keeps its connections. */
  restart(): void {
    this.#answers.clear();
    this.#watches = this.#open();
  }

  #open(): Watches {
    const executed = (): number => this.executed;
    const serve = (): void => {
      if (this.#watches === watches) watches.runPass();
    };
    const clock = { nowUs: () => this.#clock.now * 1_000 };
    const watches: Watches = new Watches(
      {
        crypto,
        executor: {
          history: this.#history,
          level: 6,
          nameOf: () => null,
          rightsOf: () => ALL_RIGHTS,
          // Agreed time rises by 7 ms with each revision. So a period of `PERIOD_MS` (watches.ts) contains a few
          // revisions.
          get applied() {
            return { instance: 0, digest: "", timestampMs: 7 * executed() };
          },
        },
        clock,
      },
      {
        readiness: { answersReads: true, admits: () => true },
        schedule: () => this.#clock.turnEnd(serve),
        wakeUp: { by: (atUs) => void this.#clock.after(Math.max(1, atUs / 1_000 - this.#clock.now), serve) },
      },
      {
        send: (_, { digest }, { status, position, result }) =>
          this.#answers.get(digest)?.({ status, position, body: "full", result: result as Uint8Array }) ?? false,
      },
      new ReadPauses(clock),
    );
    return watches;
  }

  take({ connection, request, answer }: Unordered): boolean {
    const { client, session } = request;
    const known =
      this.#connections.get(connection) ?? ({ client, account: client, session, queuedBytes: 0 } as ClientConnection);
    this.#connections.set(connection, known);
    this.#answers.set(request.digest, answer);
    const envelope = { view: 0, replier: 0, keys: null, authenticator: { type: "vector", macs: "" } } as const;
    return this.#watches.receive(known, request, envelope) !== null;
  }

  execute(revision: number): void {
    this.executed = Math.max(this.executed, revision);
    this.#watches.runPass();
  }
}

test("every watch gets all changes once and in order from real replicas, despite lag, restarts and one liar", async () => {
  const property = fc.property(
    fc.integer({ min: 0, max: 3 }),
    fc.constantFrom(behaviours.silent, behaviours.withholding, behaviours.wrongResult, null),
    fc.constantFrom(0, 40),
    fc.array(fc.tuple(fc.integer({ min: 0, max: 9 }), fc.integer({ min: 0, max: 3 })), {
      minLength: 20,
      maxLength: 60,
    }),
    async (liar, behaviour, apartMs, steps) => {
      const { clock, cluster, kv } = await connected({ level: 0 });
      const store = new ModelStore();
      const replicas = cluster.replicas.map(() => new Replica(clock, store));
      cluster.onUnordered = (unordered) => replicas[unordered.replica.id]?.take(unordered) ?? false;
      cluster.replica(liar).behaviour = behaviour;
      // These watches share a stream if they begin together.
      const watches = ["a", "a", "ab", "b", ""].map((prefix) => ({ prefix, seen: [] as string[], over: false }));
      const expected: { readonly key: string; readonly revision: number }[] = [];
      const read = async (watch: (typeof watches)[number]): Promise<void> => {
        for await (const { key, revision } of kv.watch({ prefix: watch.prefix, fromRevision: 1n })) {
          watch.seen.push(`${key}${revision}`);
          if (watch.over) break;
        }
      };
      for (const [index, watch] of watches.entries()) {
        clock.after(index * apartMs, () => void read(watch).catch(() => undefined));
      }
      for (const [step, id] of steps) {
        if (step < 5) {
          const keys = step === 0 ? ["b"] : step < 4 ? ["a"] : ["a", "ab", "b"];
          const revision = store.commit(keys.map((key) => ({ key, value: bytesOf("x".repeat(800)), lease: "" })));
          for (const key of keys) expected.push({ key, revision });
        } else if (step < 7) replicas[id]?.execute(store.revision);
        else if (step === 7) cluster.disconnect(cluster.replica(id));
        else if (step === 8) replicas[id]?.restart();
        else {
          await clock.advance(id * 50);
          if (id === 3 && watches[1]) watches[1].over = true;
        }
      }
      for (const replica of replicas) replica.execute(store.revision);
      await clock.advance(60_000);
      for (const { prefix, seen, over } of watches) {
        const all = expected
          .filter(({ key }) => key.startsWith(prefix))
          .map(({ key, revision }) => `${key}${revision}`);
        expect(seen).toEqual(over ? all.slice(0, seen.length) : all);
      }
      await Promise.all([kv.close(), clock.advance(1_000)]);
    },
  );
  await fc.assert(property, { numRuns: searched(50) });
}, 300_000);
