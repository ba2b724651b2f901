/** Rollback detection in the first instance of a view (protocol sections 4 and 7). */

import { expect, it } from "vitest";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { writeStatement } from "../../../../protocol/ordering/messages.ts";
import { startInView } from "../../../../server/consensus/agreement/restart.ts";
import { VoteRecovery } from "../../../../server/consensus/agreement/vote-recovery.ts";
import { CoreContext } from "../../../../server/consensus/state/context.ts";
import { CLUSTER, coreView, GENESIS, signerOf } from "../../../simulation/core-replica.ts";
import { fastCrypto } from "../../../simulation/fast-crypto.ts";
import { RELEASE_CONSENSUS } from "../../../simulation/release.ts";
import { IDLE_DRIVER } from "../../../support/core-options.ts";

const SELF = 3;
const END = 9;

/** Enters the view that begins after `END`. A peer then reports this replica's WRITE in the view's first instance. */
function detectsRollback(returning: Parameters<typeof startInView>[0]["returning"]): boolean {
  const view = coreView(4);
  const context = new CoreContext({
    view,
    self: SELF,
    ...IDLE_DRIVER,
    crypto: fastCrypto,
    signer: signerOf(SELF),
    authenticate: () => "authentic",
    settled: () => false,
    levelNewest: LEVEL_NEWEST,
    level: () => LEVEL_NEWEST,
    firstInstance: END + 1,
    viewAt: () => view,
    options: RELEASE_CONSENSUS,
  });
  const lastDecided = { instance: END, digest: GENESIS, timestampMs: 0 };
  const start = startInView({ lastDecided, newest: null, hear: 1, returning });
  const recovery = new VoteRecovery(
    context,
    { executedUpTo: END, certifiedUpTo: 0, newestAccepted: null },
    { number: 0 },
    start,
  );
  const place = { view: view.id, regency: 0 };
  const write = { ...place, instance: END + 1, digest: GENESIS };
  const yourWrite = { ...write, signature: signerOf(SELF)(writeStatement(CLUSTER, write)) };
  const nothing = { newest: null, logFirst: 0, logBytes: 0, checkpoints: [], roots: [] };
  recovery.onOffer(0, { type: "OFFER", ...place, wanted: 0, decided: END, ...nothing, yourWrite });
  const verify = context.takeEffects().find((effect) => effect.type === "verify") ?? expect.unreachable();
  context.verified(
    verify.ticket,
    verify.checks.map((check) => fastCrypto.verify(check.publicKey, check.statement, check.signature)),
  );
  return recovery.forgotten !== null;
}

it("a replica shown its own vote in a view's first instance infers a disk rollback only if it has no record of entering that view", () => {
  expect(detectsRollback(null)).toBe(true);
  expect(detectsRollback({ regency: 0, wanted: 0 })).toBe(false);
});
