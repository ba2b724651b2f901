/**
 * The steps of approved proposals, which anybody may keep and send: in any order, many times, and in the name of any
 * client (protocol section 11). They go past the intake, so replicas really order what they could answer at once.
 */
import { bytesOf, utf8 } from "../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../protocol/base/levels.ts";
import { clientIdOf, publicKeysBytes } from "../../protocol/crypto/identity.ts";
import { encodeNaming } from "../../protocol/governance/names.ts";
import { RECORD_LIMITS, type RecordLimits } from "../../protocol/governance/record.ts";
import { encodeUpgrade, type Statement } from "../../protocol/ordering/administration.ts";
import { encodeGrant, encodeRevocation } from "../../protocol/ordering/grants.ts";
import { DEFAULT_RETENTION, encodeClientLimit, encodeRetention } from "../../protocol/ordering/settings.ts";
import { Administrator } from "./administration.ts";
import { identityOf } from "./crypto.ts";
import { type Random, seeded } from "./random.ts";
import type { World } from "./world.ts";

const PAUSE_US = 300_000;
const MONTH_MS = 30 * 24 * 3_600_000;
/** A proposal may be this much older than its approval. */
const AGE_MS_MAX = 3_000;

export interface StepsPlan {
  readonly seed: number;
  /** Mostly so small that the record is cut. */
  readonly record: RecordLimits;
}

export function drawSteps(random: Random): StepsPlan {
  const { entriesMax, bytesMax } = RECORD_LIMITS;
  const record = { entriesMax: random.pick([1, 3, 8, entriesMax]), bytesMax: random.pick([1_000, bytesMax, bytesMax]) };
  return { seed: random.below(2 ** 31), record };
}

export class ApprovedSteps {
  readonly #world: World;
  readonly #administrator: Administrator;
  readonly #random: Random;
  readonly #limits: boolean;
  readonly #approved: Statement[] = [];
  #stopped = false;

  /** `limits`: whether steps may change the number of clients. */
  constructor(world: World, { seed, limits }: { readonly seed: number; readonly limits: boolean }) {
    this.#world = world;
    this.#administrator = new Administrator(world);
    this.#random = seeded(seed);
    this.#limits = limits;
  }

  start(): void {
    const random = this.#random;
    this.#world.scheduler.after(random.below(2 * PAUSE_US), () => {
      if (this.#stopped) return;
      do this.#approve();
      while (random.chance(0.3));
      for (let left = 1 + random.below(4); left > 0; left--) {
        const step = random.pick(random.chance(0.5) ? this.#approved.slice(-4) : this.#approved);
        this.#administrator.send(step, this.#world.crypto.sha256(utf8(`carrier ${random.below(3)}`)));
      }
      this.start();
    });
  }

  stop(): void {
    this.#stopped = true;
  }

  #approve(): void {
    const random = this.#random;
    const times = this.#world.machines.map(({ trusted, executor }) => (trusted && executor?.applied.timestampMs) || 0);
    const agreedMs = Math.max(...times);
    const fresh = Math.max(0, agreedMs - random.below(AGE_MS_MAX)) * 1_000 + random.below(1_000);
    const number = random.chance(0.1) ? (this.#approved.at(-1)?.number ?? fresh) : fresh;
    const notAfterMs = agreedMs + (random.chance(0.1) ? random.below(2_000) : MONTH_MS);
    this.#approved.push({ ...this.#change(), number, notAfterMs });
  }

  #change(): Pick<Statement, "type" | "body"> {
    const random = this.#random;
    const client = identityOf(`client proposed ${random.below(2)}`);
    const id = clientIdOf(this.#world.crypto, client);
    const mark = this.#approved.length;
    const roll = random.next();
    if (roll < 0.3) {
      const body = encodeGrant({ keys: publicKeysBytes(client), expiresMs: 0, read: [`p/${mark}`], write: [] });
      return { type: "grant", body };
    }
    if (roll < 0.55) return { type: "revoke", body: encodeRevocation(id) };
    if (roll < 0.6) return { type: "upgrade", body: encodeUpgrade(LEVEL_NEWEST) };
    if (roll < 0.65) {
      return {
        type: "history",
        body: encodeRetention({ ...DEFAULT_RETENTION, seconds: DEFAULT_RETENTION.seconds + mark }),
      };
    }
    if (roll < 0.75 && this.#limits) return { type: "limit", body: encodeClientLimit(1_000 + mark) };
    return { type: "name", body: encodeNaming({ key: bytesOf(id), name: random.chance(0.2) ? "" : `party/${mark}` }) };
  }
}
