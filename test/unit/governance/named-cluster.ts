/** Four parties whose administrators have names. Dave has a client. */
import { expect } from "vitest";
import { remaining } from "../../../admin/ballots/progress.ts";
import { Survey } from "../../../admin/ballots/survey.ts";
import { type ProposedChange, stepsOf } from "../../../admin/route/steps.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { newIdentity, publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { type Proposal, statementsOf } from "../../../protocol/governance/proposal.ts";
import type { Statement } from "../../../protocol/ordering/administration.ts";
import { crypto } from "../protocol/view-fixture.ts";
import { Parties, WAIT } from "./parties.ts";

export const THREE = [0, 1, 2];
export const CLIENT = newIdentity(crypto);
export const GRANT = { type: "grant", keys: publicKeysBytes(CLIENT), read: [""], name: "dave" } as const;
export const REMOVAL = { type: "removeParty", name: "dave", threshold: 2 } as const;

export class NamedParties extends Parties {
  constructor(level = LEVEL_NEWEST) {
    super({ level });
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
      isOpen: false,
    };
    const proposal = await this.approved(this.proposal(stepsOf(crypto, change, context)), THREE);
    for (const at of executed) expect(this.send(statementsOf(proposal)[at] as Statement, THREE)).toBe("executed");
    return proposal;
  }

  async reviewText(proposal: Proposal): Promise<string> {
    const survey = await Survey.take(this.client(), WAIT);
    const tally = survey.find(this.idOf(proposal));
    await survey.look(remaining(tally.proposal, survey.stepsOf(tally)), WAIT);
    const { effects = [], warnings, risks } = survey.infoOf(tally).review;
    return [...effects, ...warnings, ...risks].map(({ text }) => text).join("\n");
  }
}
