/** What the downloads of a plan's checkpoint and log have in common. */
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import type { Patience } from "../../server/recovery/patience.ts";
import type { AdminClient } from "./admin-client.ts";
import type { Draft } from "./draft.ts";
import type { Failures } from "./failures.ts";
import type { OfferPoll } from "./offer-poll.ts";
import type { Plan } from "./plan.ts";
import type { SaveClock } from "./waiting.ts";

export interface SavePhase {
  readonly phase: "asking" | "chunks" | "log" | "verifying";
  /** The part of the phase to which `share` refers. */
  readonly step?: string;
  /** From 0 to 1; null while unknown. */
  readonly share: number | null;
  readonly bytes: number;
  readonly donor: number | null;
}

export interface Download {
  readonly crypto: Crypto;
  readonly chain: ViewChain;
  readonly client: AdminClient;
  readonly clock: SaveClock;
  readonly plan: Plan;
  readonly poll: OfferPoll;
  readonly failures: Failures;
  readonly patience: Patience;
  readonly draft: Draft;
  readonly onPhase: (phase: SavePhase) => void;
  /** Called when a replica sends no data or wrong data, when the download is slow, and if the file may lack writes. */
  readonly onTrouble: (line: string) => void;
}
