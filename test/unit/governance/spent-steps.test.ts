// Tier: slow-unit
/**
 * A step that was executed or overtaken cannot run again, so neither a review nor a proposal's state may count on it.
 */
import { expect, it } from "vitest";
import { Survey } from "../../../admin/ballots/survey.ts";
import { type ProposedChange, stepsOf } from "../../../admin/steps.ts";
import { hex, latin1 } from "../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { clientIdOf, newIdentity, publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { encodePartyRevocation } from "../../../protocol/governance/party-access.ts";
import { type Proposal, statementsOf } from "../../../protocol/governance/proposal.ts";
import type { Statement } from "../../../protocol/ordering/administration.ts";
import { crypto } from "../protocol/view-fixture.ts";
import { Parties, WAIT } from "./parties.ts";

const THREE = [0, 1, 2];
const CLIENT = newIdentity(crypto);
const GRANT = { type: "grant", keys: publicKeysBytes(CLIENT), read: [""], name: "dave" } as const;
const REMOVAL = { type: "removeParty", name: "dave", threshold: 2 } as const;

class NamedParties extends Parties {
  constructor() {
    super();
    const names = ["alice", "bob", "carol", "dave"].map((name, at) => ({
      key: hex(this.administrator(at).signKey),
      name,
    }));
    this.change({ type: "name", names });
    this.change(GRANT);
  }

  change(change: ProposedChange): void {
    for (const step of this.steps(change)) this.atOnce(step);
  }

  async propose(change: ProposedChange, executed: readonly number[] = []): Promise<Proposal> {
    const { reads } = this.client();
    const context = {
      view: this.view,
      level: LEVEL_NEWEST,
      names: await reads.names(),
      clients: await reads.clients(),
    };
    const proposal = await this.approved(this.proposal(stepsOf(crypto, change, context)), THREE);
    for (const at of executed) expect(this.send(statementsOf(proposal)[at] as Statement, THREE)).toBe("executed");
    return proposal;
  }

  async reviewText(proposal: Proposal): Promise<string> {
    const survey = await Survey.take(this.client(), WAIT);
    const tally = survey.find(this.idOf(proposal));
    await survey.look(survey.remainingSteps(tally), WAIT);
    const { effects = [], warnings, risks } = survey.infoOf(tally).review;
    return [...effects, ...warnings, ...risks].map(({ text }) => text).join("\n");
  }
}

it.each([
  ["void if that spared a client", clientIdOf(crypto, CLIENT), "void"],
  ["done if no client is left", null, "done"],
])("a party's removal that a later revocation has overtaken is %s", async (_, except, state) => {
  const parties = new NamedParties();
  const removal = await parties.propose(REMOVAL);
  parties.atOnce({ type: "revoke", body: encodePartyRevocation({ party: "dave", except }) });
  await parties.finish(removal).catch((error: unknown) => expect(error).toMatchObject({ detail: { reason: "VOID" } }));
  const { clients } = await parties.client().reads.clients();
  expect([clients.length, (await parties.info(removal)).state]).toEqual([except ? 1 : 0, state]);
});

it("a review shows who gets a seat if the proposal's executed NAME was changed since", async () => {
  const parties = new NamedParties();
  const { signKey } = newIdentity(crypto);
  const keys = [signKey, ...[1, 2, 3].map((at) => parties.administrator(at).signKey)];
  const rotation = await parties.propose(
    { type: "administrators", keys, names: [{ key: hex(signKey), name: "alice" }] },
    [0],
  );
  parties.change({ type: "name", names: [{ key: hex(signKey), name: "dave" }] });
  const text = await parties.reviewText(rotation);
  await parties.finish(rotation);
  expect(parties.bench.executor.governed.names.get(latin1(signKey))).toBe("dave");
  expect(text).toMatch(/^dave gains: administrator.*dave would have 2 administrators' keys/s);
});

it("the review of a removal does not promise a revocation or a successor that was executed and undone", async () => {
  const parties = new NamedParties();
  const removal = await parties.propose({ ...REMOVAL, successor: "alice" }, [0, 1]);
  expect(await parties.reviewText(removal)).not.toContain("will keep");
  parties.change(GRANT);
  parties.change({ type: "successor", party: "dave", successor: "bob" });
  const text = await parties.reviewText(removal);
  await parties.finish(removal);
  expect((await parties.client().reads.clients()).clients).toMatchObject([{ state: "granted" }]);
  expect(text).not.toMatch(/loses: read every key|belong to alice/);
  expect(text).toContain("1 client of dave will keep");
});
