/** Cuts a scan of the state into slices, and pauses after each while clients are being served. */
import { type PaceClock, pause } from "./pause.ts";

/** A slice ends after `sliceUs`. Its pause is `pauseTimes` as long. */
export interface Duty {
  readonly sliceUs: number;
  readonly pauseTimes: number;
}

/** For a checkpoint that one member computes while the others form a quorum. */
const HALF_DUTY: Duty = { sliceUs: 4_000, pauseTimes: 1 };
/**
 * For a checkpoint that all members compute or send at once. The slices are short, because a put passes each event
 * loop several times, and may wait for one each time.
 */
export const QUARTER_DUTY: Duty = { sliceUs: 1_000, pauseTimes: 3 };
/** For such work if it is not urgent. */
export const LIGHT_DUTY: Duty = { sliceUs: 1_000, pauseTimes: 7 };

const SLICE_US_MAX = HALF_DUTY.sliceUs;
/** A slice also ends after this many bytes. */
const SLICE_BYTES = 256 * 1024;
const ENTRIES_PER_CLOCK_READ = 16;

export interface Pace {
  readonly clock: PaceClock;
  readonly busy: () => boolean;
  readonly duty?: Duty;
}

export class Pacer {
  readonly #pace: Required<Pace>;
  #sinceUs: number;
  #sliceUs: number;
  #bytes = 0;
  #entries = 0;

  constructor({ clock, busy, duty = HALF_DUTY }: Pace) {
    this.#pace = { clock, busy, duty };
    this.#sliceUs = duty.sliceUs;
    this.#sinceUs = clock.nowUs();
  }

  /** Counts one entry. If it ends the slice, the caller must `rest`. */
  endsSlice(bytes: number): boolean {
    this.#bytes += bytes;
    if (this.#bytes >= SLICE_BYTES) return true;
    if (++this.#entries % ENTRIES_PER_CLOCK_READ !== 0) return false;
    return this.#pace.clock.nowUs() - this.#sinceUs >= this.#sliceUs;
  }

  async rest(): Promise<void> {
    const { clock, busy, duty } = this.#pace;
    const endedUs = clock.nowUs();
    // Capped, because a long slice may have been spent waiting for the disk or other work.
    const workedUs = Math.min(Math.max(endedUs - this.#sinceUs, 1), 2 * duty.sliceUs);
    const pauseUs = busy() ? duty.pauseTimes * workedUs : 0;
    await pause(clock, pauseUs);
    this.#sinceUs = clock.nowUs();
    this.#bytes = 0;
    // Under peak load each pause ends late. With fixed slices, the scan would then hardly advance.
    const lateUs = this.#sinceUs - endedUs - pauseUs;
    this.#sliceUs = Math.min(SLICE_US_MAX, Math.max(duty.sliceUs, lateUs / duty.pauseTimes));
  }
}
