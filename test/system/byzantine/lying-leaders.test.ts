// Tier: system
/**
 * Byzantine leaders with real processes and keys (protocol section 5): each kind of misbehaviour gets the leader
 * replaced, service continues, and no client gets a wrong answer.
 */

import { expect, test } from "vitest";
import { newIdentity } from "../../../client/index.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { clientIdOf } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { bundled } from "../../support/bundled.ts";
import { Load } from "../../support/load.ts";
import { SOAK, variants } from "../../support/soak.ts";
import { type UnderLoad, underLoad } from "../../support/under-load.ts";

const LIAR = await bundled(new URL("../../support/lying-leader.ts", import.meta.url));
/** The leader of regency 0. */
const LEADER = 0;
const CORRECT = [1, 2, 3];
/** Longer than the stalls of a busy machine, so that only the misbehaviour causes a leader change. */
const REQUEST_TIMEOUT_MS = 2_000;

/** A cluster under load whose first leader is still behaving. */
function startWithLyingLeader(...way: readonly string[]): Promise<UnderLoad> {
  return underLoad({
    settings: { requestTimeoutMs: REQUEST_TIMEOUT_MS },
    liar: { replica: LEADER, program: LIAR, args: ["--way", ...way] },
  });
}

/** Waits until the correct replicas have replaced the leader for one of these reasons, and clients are served. */
async function isReplaced({ cluster, load }: UnderLoad, reasons: readonly string[]): Promise<void> {
  const { leader } = await cluster.leadership({ from: 1, ids: CORRECT });
  expect(leader).not.toBe(LEADER);
  const faults = (await Promise.all(CORRECT.map((replica) => cluster.faults(replica)))).flat();
  const suspected = faults.filter(({ source, from }) => source === "message" && from === String(LEADER));
  const codes = suspected.map(({ code }) => code);
  expect(
    codes.filter((code) => reasons.includes(code)),
    codes.join(", "),
  ).not.toEqual([]);
  await load.progress(200, 60_000);
}

const DIVIDED = ["PROPOSAL_OVERDUE", "REQUEST_OVERDUE"];
const WAYS = variants(
  [["equivocating", DIVIDED]],
  [
    ["voting-twice", DIVIDED],
    ["silent", ["REQUEST_OVERDUE"]],
    ["garbage", ["BATCH_MAGIC"]],
    ["slow --share 0.9", ["SLOW_LEADER"]],
    ["slow --share 0.3", ["SLOW_LEADER"]],
  ],
);

test.for(WAYS)("a Byzantine leader (%s) is replaced, and clients are served again", async ([way, reasons]) => {
  const running = await startWithLyingLeader(...way.split(" "));
  running.cluster.signal(LEADER, "SIGUSR2");
  await isReplaced(running, reasons);
  await running.conclude(CORRECT);
});

if (SOAK)
  test("a leader that censors one client is replaced, and that client's writes succeed", async () => {
    const identity = newIdentity();
    const victim = hex(clientIdOf(nodeCrypto, identity));
    const running = await startWithLyingLeader("censoring", "--victim", victim);
    const { cluster } = running;
    const censored = await cluster.connect({ identity });
    cluster.server(LEADER).signal("SIGUSR2");
    await running.load.progress(50);
    const load = new Load({
      connections: [censored],
      writers: 3,
      name: "censored",
      strict: true,
      putTimeoutMs: 60_000,
    });
    await load.progress(100, 60_000);
    await isReplaced(running, ["INCLUSION_OVERDUE"]);
    await load.stop();
    await running.conclude(CORRECT);
    await load.verify(await cluster.connect());
  });
