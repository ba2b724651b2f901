/**
 * Byzantine leaders (protocol section 5), with real processes and keys: each way of leading badly gets the leader replaced,
 * service goes on, and no client's answer is wrong.
 */

import { expect, test } from "vitest";
import { newIdentity } from "../../../client/index.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { clientIdOf } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { bundled } from "../../support/bundled.ts";
import { Load } from "../../support/load.ts";
import { variants } from "../../support/soak.ts";
import { type UnderLoad, underLoad } from "../../support/under-load.ts";

const LIAR = await bundled(new URL("../../support/lying-leader.ts", import.meta.url));
/** The leader of regency 0. */
const LEADER = 0;
const CORRECT = [1, 2, 3];
/** Longer than a machine stands still: nobody is to be blamed for anything else. */
const T_MS = 2_000;

/** A cluster under load whose first leader is still behaving. */
function led(...way: readonly string[]): Promise<UnderLoad> {
  return underLoad({
    settings: { requestTimeoutMs: T_MS },
    liar: { replica: LEADER, program: LIAR, args: ["--way", ...way] },
  });
}

/** Until the correct replicas have another leader, for one of these reasons, and clients are served. */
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

const DIVIDED = ["BALLOT_DIVIDED", "PROPOSAL_OVERDUE", "REQUEST_OVERDUE"];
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

test.for(WAYS)("a leader that is %s is replaced", async ([way, reasons]) => {
  const running = await led(...way.split(" "));
  running.cluster.signal(LEADER, "SIGUSR2");
  await isReplaced(running, reasons);
  await running.conclude(CORRECT);
});

test("a leader that censors one client is replaced, and the request is executed; others are served meanwhile", async () => {
  const identity = newIdentity();
  const victim = hex(clientIdOf(nodeCrypto, identity));
  const running = await led("censoring", "--victim", victim);
  const { cluster } = running;
  const censored = await cluster.connect({ identity });
  cluster.server(LEADER).signal("SIGUSR2");
  await running.load.progress(50);
  const load = new Load({ connections: [censored], writers: 3, name: "censored", strict: true, putTimeoutMs: 60_000 });
  await load.progress(100, 60_000);
  await isReplaced(running, ["REQUEST_OVERDUE"]);
  await load.stop();
  await running.conclude(CORRECT);
  await load.verify(await cluster.connect());
});
