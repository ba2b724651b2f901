/**
 * The twin oracle: a result depends only on the stored state and the batch. A plain replica only executes. Its *twin*
 * gets the same batches, but also screens requests, answers reads, writes at other times, and restarts. They must give
 * the same replies, charges and deferrals, and store the same entries, and neither may throw. Every hit of a memo is
 * verified.
 */
import { deepStrictEqual } from "node:assert";
import { bytesOf, type Digest, EMPTY, hex } from "../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { CLIENT_IDLE_MS_MAX, KEY_BYTES_MAX, REQUEST_COMMANDS_MAX } from "../../../protocol/base/limits.ts";

import { standsAlone } from "../../../protocol/ordering/administration.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { encodeStoreCommand, type StoreCommand, TARGETS } from "../../../protocol/store/store-commands.ts";
import type { BatchOutcome } from "../../../server/service/executor.ts";
import type { OrderedReply } from "../../../server/service/screening.ts";
import { type Random, seeded } from "../../simulation/random.ts";
import { setMemosVerified } from "../../support/verified-memos.ts";
import { Author } from "../generator/author.ts";
import { idOf } from "../generator/cast.ts";
import { independentChoices, often } from "../generator/choices.ts";
import type { World } from "../generator/fields.ts";
import { drawPlan, ORDERED_ROUTES, type Route, UNORDERED_ROUTES } from "../generator/plans.ts";
import { buildScene, type Scene } from "../generator/scene.ts";
import { drawShape } from "../generator/shape.ts";
import type { MemoryDisk } from "../subject/memory-disk.ts";
import { outcomeOfAnswer, outcomeOfReply } from "../subject/outcomes.ts";
import { type Input, Replica } from "../subject/replica.ts";
import { Report, type Run, replayCommand } from "./report.ts";

const BATCHES = 200;
const SCALE = { itemsMax: 12, bytesMax: 64 * 1024 };
/** Often beyond the history, so that deleted keys are forgotten. */
const PASSED_MS = [0, ...often(6, 5), 1_000, 6_000, 31_000, 61_000, ...often(5, 2 * 3_600_000)];
/** Keys that code might use as a marker, or that an object already has. */
const ODD_KEYS = ["", "\0", "\xff", "0", "__proto__", "k".repeat(KEY_BYTES_MAX)];

const summaryOf = ({ status, instance, resultDigest }: OrderedReply): string =>
  `${status} in ${instance}: ${hex(resultDigest)}`;

function without(clients: ReadonlySet<Digest>, { work, ...others }: Omit<BatchOutcome, "replies">): object {
  return { ...others, work: new Map([...(work ?? [])].filter(([client]) => !clients.has(client))) };
}

class History {
  readonly #random: Random;
  readonly #report: Report;
  readonly #scene: Scene;
  readonly #plain: Replica;
  readonly #world: World;
  readonly #twinDisk: MemoryDisk;
  #twin: Replica;
  /** The batches that the twin would lose in a crash. */
  #unwritten: Uint8Array[] = [];
  #batchesWithoutRights = 0;

  private constructor(parts: {
    random: Random;
    report: Report;
    scene: Scene;
    plain: Replica;
    twin: Replica;
    disk: MemoryDisk;
  }) {
    const { random, scene, plain } = parts;
    this.#random = random;
    this.#report = parts.report;
    this.#scene = scene;
    this.#plain = plain;
    this.#twin = parts.twin;
    this.#twinDisk = parts.disk;
    // Few keys, so that commands meet.
    const some = (key: (n: number) => string) => () =>
      random.chance(0.15) ? random.pick(ODD_KEYS) : key(random.below(4));
    const { prefix, live, deleted, fresh } = scene.keys;
    const keys = { prefix, live: some(live), deleted: some(deleted), fresh: some(fresh) };
    const { executor } = plain;
    this.#world = {
      ...scene,
      keys,
      executor,
      author: new Author(executor),
      choices: independentChoices(random),
      listMax: 2,
    };
  }

  static async begin(seed: number, report: Report): Promise<History> {
    const random = seeded(seed);
    const level = random.chance(0.7) ? LEVEL_NEWEST : random.below(LEVEL_NEWEST);
    report.count(`first level: ${level}`);
    const drawn = drawShape(independentChoices(random), SCALE);
    // Refused requests reach few caches.
    const isOpen = random.chance(0.6);
    const { scene, builder } = await buildScene({
      ...drawn,
      level,
      ...(isOpen && { sender: "alice", shortage: 0, rules: 0 }),
    });
    const disk = scene.disk.copy();
    return new History({ random, report, scene, plain: builder, twin: await Replica.start(disk), disk });
  }

  /** The sender has been without rights for a while, so little more would happen. */
  get isStuck(): boolean {
    return this.#batchesWithoutRights > 10;
  }

  async step(): Promise<void> {
    const random = this.#random;
    await this.#executeBatch();
    if (random.chance(0.5)) await this.#writeAndCompare();
    if (random.chance(0.1)) await this.#restart();
    for (let left = random.below(3); left > 0; left--) await this.#read(this.#draw(UNORDERED_ROUTES));
    if (random.chance(0.8)) await this.#read({ type: "request", bytes: this.#probe("unordered") });
    this.#twin.pass();
    if (!this.#twin.executor.rightsOf(idOf(this.#scene.shape.sender))) this.#batchesWithoutRights++;
  }

  async end(): Promise<void> {
    await this.#writeAndCompare();
  }

  #draw(routes: readonly Route[]): Input {
    const plan = drawPlan(this.#world, routes);
    this.#report.count(`inputs: ${plan.name}`);
    return plan.next(this.#random.pick([1, 1, 2, 3]) / REQUEST_COMMANDS_MAX).input;
  }

  /**
   * The smallest questions about one key. Only the first lookup of a batch sees what reads have left in a cache, and
   * random commands are mostly refused before they make any.
   */
  #probe(kind: "ordered" | "unordered"): Uint8Array {
    const random = this.#random;
    const { author, keys } = this.#world;
    const key = bytesOf(random.chance(0.5) ? random.pick(ODD_KEYS) : keys.live(0));
    const range = { from: key, to: Uint8Array.of(...key, 0) };
    const compared = { ...range, target: random.below(TARGETS.length), relation: 0, number: 0, bytes: EMPTY };
    const command = random.pick<StoreCommand>([
      { type: "get", key },
      { type: "versions", key, below: 0, limit: 0, keysOnly: false },
      { type: "count", ...range, revision: 0 },
      ...often<StoreCommand>(3, { type: "txn", conditions: [compared], success: [], failure: [] }),
    ]);
    return author.request(idOf(this.#scene.shape.sender), kind, [encodeStoreCommand(command)]);
  }

  #screened(): Request[] {
    const input = this.#draw(this.#random.chance(0.5) ? ["write"] : ORDERED_ROUTES);
    if (input.type !== "request") return [];
    const request = this.#twin.admit(input.bytes);
    const { screening } = this.#twin.executor;
    if (this.#random.chance(0.3)) screening.settled(request);
    if (this.#random.chance(0.3)) screening.grows(request, this.#random.pick(["disk", "memory"]));
    return [request];
  }

  async #executeBatch(): Promise<void> {
    const random = this.#random;
    const screened = Array.from({ length: random.below(5) }, () => this.#screened()).flat();
    if (random.chance(0.7)) screened.unshift(this.#twin.admit(this.#probe("ordered")));
    // Some requests are never ordered.
    const chosen = [...new Map(screened.filter(() => random.chance(0.9)).map((each) => [each.key, each])).values()];
    const alone = chosen.find(standsAlone);
    const requests = alone ? [alone] : chosen.filter((_, at) => at === 0 || bytesUpTo(chosen, at) < 2 ** 21);
    const batch = this.#plain.propose(requests, random.chance(0.005) ? CLIENT_IDLE_MS_MAX : random.pick(PASSED_MS));
    const forgotten = this.#repeatersForgottenByTwin(requests);
    const { replies, ...charges } = this.#plain.outcomeOf(batch, []);
    await this.#plain.write();
    const { replies: twinReplies, ...twinCharges } = this.#twin.outcomeOf(batch, requests);
    deepStrictEqual(twinReplies.map(summaryOf), replies.map(summaryOf), "the replies differ");
    deepStrictEqual(without(forgotten, twinCharges), without(forgotten, charges), "the charges or deferrals differ");
    this.#unwritten.push(batch);
    for (const reply of replies) this.#report.count(`outcomes: ${outcomeOfReply(reply)}`);
    this.#report.count("batches");
  }

  /** A replica remembers only in memory what it has charged, so after a restart it charges a repetition once more. */
  #repeatersForgottenByTwin(requests: readonly Request[]): Set<Digest> {
    const [plain, twin] = [this.#plain.executor.screening, this.#twin.executor.screening];
    const forgotten = requests.filter((request) => plain.isRepetition(request) && !twin.isRepetition(request));
    return new Set(forgotten.map(({ client }) => client));
  }

  async #writeAndCompare(): Promise<void> {
    await this.#twin.write();
    this.#unwritten = [];
    if (this.#random.chance(0.3)) await this.#twin.saveIndex();
    const [ours, theirs] = [this.#scene.disk.entries, this.#twinDisk.entries];
    deepStrictEqual(theirs.size, ours.size, "the numbers of entries differ");
    for (const [name, value] of ours) {
      const other = theirs.get(name);
      if (!other || Buffer.compare(value, other) !== 0) throw new Error(`the entry ${hex(name)} differs`);
    }
  }

  /** A read must also get the same answer before and after. */
  async #restart(): Promise<void> {
    const read = this.#draw(["unordered", "unordered", "receipt", "governance"]);
    const before = await this.#read(read);
    const cacheBytesMax = this.#random.pick([0, 2_048, 32_768, undefined]);
    this.#twin = await Replica.start(this.#twinDisk, { cacheBytesMax, usesSavedIndex: this.#random.chance(0.7) });
    this.#report.count(`restarts: saved index ${this.#twin.savedIndex}`);
    for (const batch of this.#unwritten) this.#twin.execute(batch);
    deepStrictEqual(await this.#read(read), before, "a restart changes the answer to a read");
  }

  async #read(input: Input): Promise<string> {
    const twin = this.#twin;
    const answer = input.type === "request" ? twin.answer(twin.admit(input.bytes)) : await twin.govern(input);
    if (input.type === "request") this.#report.count(`answers: ${outcomeOfAnswer(answer)}`);
    if (typeof answer !== "string") return Buffer.from(answer).toString("latin1");
    // Watches and their limits do not survive a restart.
    return answer.startsWith("watch") ? "watch" : answer;
  }
}

function bytesUpTo(requests: readonly Request[], last: number): number {
  return requests.slice(0, last + 1).reduce((sum, { bytes }) => sum + bytes.length, 0);
}

async function runHistory(seed: number, report: Report): Promise<void> {
  let batch = 0;
  try {
    const history = await History.begin(seed, report);
    for (batch = 1; batch <= BATCHES && !history.isStuck; batch++) await history.step();
    await history.end();
  } catch (error) {
    const trace = ((error as Error).stack ?? "").split("\n").slice(0, 8).join("\n").slice(0, 1_500);
    report.found(`batch ${batch}: ${trace}`, replayCommand("twin", `${seed}`));
  }
}

/** A case is one history, and its id is its seed. */
export async function searchTwin({ seed, goesOn, say }: Run): Promise<Report> {
  const report = new Report(say);
  setMemosVerified(true);
  for (let cases = 0; cases === 0 || goesOn(cases); cases++) await runHistory(seed + cases, report);
  return report;
}
