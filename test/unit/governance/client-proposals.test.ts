/** The invariants of "Proposals of clients" and "Withdrawals" in protocol section 11. */
import { describe, expect, test } from "vitest";
import { Survey } from "../../../admin/ballots/survey.ts";
import { isProposedBy } from "../../../admin/ballots/tally.ts";
import { findProposal, finishTally, propose } from "../../../admin/route/ballot-route.ts";
import type { Route } from "../../../admin/route/route.ts";
import type { ProposedChange } from "../../../admin/route/steps.ts";
import { withdraw } from "../../../admin/route/withdrawal.ts";
import { bytesOf, type Digest, hex } from "../../../protocol/base/bytes.ts";
import { PROPOSERS_MAX } from "../../../protocol/base/limits.ts";
import { clientIdOf, type Identity, newIdentity, publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { consentBytes, encodeAddedGrant } from "../../../protocol/governance/added-clients.ts";
import {
  BALLOTS_MAX,
  type Ballot,
  castApproval,
  castSubmission,
  castWithdrawal,
  encodeHead,
  proposerTimeMs,
  WITHDRAWALS_MAX,
} from "../../../protocol/governance/ballot.ts";
import {
  decodeHeads,
  encodeBallots,
  encodeSlots,
  FETCH_PATH,
  HEADS_PATH,
} from "../../../protocol/governance/ballot-requests.ts";
import { type Proposal, proposalId } from "../../../protocol/governance/proposal.ts";
import { PRESENT_KEYS_MAX } from "../../../protocol/governance/reads.ts";
import { encodeGrant } from "../../../protocol/ordering/grants.ts";
import type { Member } from "../../../protocol/ordering/view.ts";
import { encodeStoreCommand, type StoreCommand } from "../../../protocol/store/store-commands.ts";
import { renderProposal } from "../apps/console/proposal-page.ts";
import { crypto } from "../protocol/view-fixture.ts";
import { request } from "../service/fixtures.ts";
import { outcome, resultsIn } from "../service/rules/fixture.ts";
import { CLIENT, NamedParties, THREE } from "./named-cluster.ts";
import { answering, WAIT } from "./parties.ts";

const put = (key: string, value = "1"): ProposedChange => ({ type: "write", do: [{ type: "put", key, value }] });

/** Dave's main client may read everything, and adds the pipelines. */
class Pipelines extends NamedParties {
  #sequence = 0;

  run(command: StoreCommand): string {
    const sequence = ++this.#sequence;
    const sent = {
      cluster: this.keys.cluster,
      client: clientIdOf(crypto, CLIENT),
      session: this.nowMs * 1_000 + sequence,
      sequence,
    };
    const reply = this.bench.one(request({ ...sent, commands: [encodeStoreCommand(command)] }), this.nowMs);
    return resultsIn(reply).map(outcome).join();
  }

  add(key: Identity, { propose = ["config/"], read = ["config/"] } = {}): string {
    const signed = consentBytes({ cluster: this.keys.cluster, parent: clientIdOf(crypto, CLIENT) });
    const grant = encodeAddedGrant(encodeGrant({ keys: publicKeysBytes(key), expiresMs: 0, read, write: [] }), propose);
    return this.run({ type: "addClient", grant, name: "dave/ci", consent: crypto.signer(key.signSeed)(signed) });
  }

  pipeline(rights?: Parameters<Pipelines["add"]>[1]): Identity {
    const key = newIdentity(crypto);
    expect(this.add(key, rights)).toBe("clientChanged");
    return key;
  }

  revoke(key: Identity): string {
    return this.run({ type: "revokeClient", client: bytesOf(clientIdOf(crypto, key)) });
  }

  submission(by: Identity, proposal: Proposal): Ballot {
    return castSubmission(crypto, proposal, this.caster(by));
  }

  withdrawal(by: Identity | number, proposal: Proposal): Ballot {
    const id = proposalId(crypto, this.keys.cluster, proposal);
    return castWithdrawal(crypto, { id, notAfterMs: proposal.notAfterMs }, this.caster(by));
  }

  /** As much of a route as proposing with a client's key and withdrawing need. Sending steps does nothing. */
  route(key: Identity): Route {
    const parts = this.client(key);
    return {
      parts,
      voters: [key],
      view: this.view,
      session: parts.session,
      finish: async () => [],
    } as unknown as Route;
  }

  /** Makes replica 0 list and deliver a ballot, unchecked. */
  plant(ballot: Ballot): void {
    this.liars.set(0, async (asked, truth) => {
      if (asked.path === FETCH_PATH) return answering(encodeBallots([ballot]));
      return asked.path === HEADS_PATH ? answering(encodeHead(ballot)) : await truth(asked);
    });
  }
}

describe("the right to propose", () => {
  test("does not exist below level 13", () => {
    expect(new Pipelines(12).add(newIdentity(crypto))).toBe("INVALID_ARGUMENT");
  });

  test("needs the right to read, and is limited for each party", () => {
    const cluster = new Pipelines();
    expect(cluster.add(newIdentity(crypto), { propose: ["other/"] })).toBe("INVALID_ARGUMENT");
    const keys = Array.from({ length: PROPOSERS_MAX }, () => cluster.pipeline());
    expect(cluster.add(newIdentity(crypto))).toBe("REFUSED");
    expect(cluster.add(keys[0] as Identity)).toBe("clientChanged");
  });

  test("does not follow from the right to read", async () => {
    const cluster = new Pipelines();
    for (const reader of [cluster.pipeline({ propose: [] }), CLIENT])
      expect(await cluster.store(0).post(cluster.submission(reader, cluster.proposal(put("config/a"))))).toBe(
        "stranger",
      );
  });

  test("survives a restart, and its ballots are deleted when it ends", async () => {
    const cluster = new Pipelines();
    const key = cluster.pipeline();
    await propose(cluster.route(key), put("config/a"), WAIT);
    cluster.restart();
    expect(await cluster.list()).toHaveLength(1);
    expect(cluster.revoke(key)).toBe("clientChanged");
    expect(await cluster.list()).toEqual([]);
    expect(cluster.files(0).content.size).toBe(0);
  });

  test("belongs to nobody while members lack the read", async () => {
    const cluster = new Pipelines(12);
    for (const id of [0, 1])
      cluster.liars.set(id, async () => ({ problem: null, status: 404, body: new Uint8Array() }));
    expect(await cluster.client().reads.proposers()).toEqual([]);
  });
});

describe("a client's proposal", () => {
  test("has no approval, and needs the whole threshold", async () => {
    const cluster = new Pipelines();
    const { id } = await propose(cluster.route(cluster.pipeline()), put("config/a"), WAIT);
    expect(await cluster.list()).toMatchObject([{ id, state: "pending", approvals: [], client: { name: "dave/ci" } }]);
    const { proposal } = (await Survey.take(cluster.client(), WAIT)).find(id);
    await cluster.approved(proposal, [0, 1]);
    await expect(cluster.finish(proposal)).rejects.toMatchObject({ code: "REFUSED" });
    await cluster.finish(await cluster.approved(proposal, [2]));
    expect((await cluster.info(proposal)).state).toBe("done");
  });

  test.each<[string, ProposedChange]>([
    ["writes another key", put("other/a")],
    ["deletes beyond the prefix", { type: "write", do: [{ type: "deleteRange", prefix: "config" }] }],
    [
      "compares another key",
      {
        type: "write",
        if: [{ of: "secret", target: "value", relation: "=", operand: "x" }],
        do: [{ type: "put", key: "config/a", value: "1" }],
      },
    ],
    ["changes a rule", { type: "rule", prefix: "config/", kind: "joint" }],
    ["is no write", { type: "limitClients", maxClients: 9 }],
  ])("that %s is refused by the client, the replicas and the readers", async (_, change) => {
    const cluster = new Pipelines();
    const prefixes = [".quorate/", "config/"];
    const key = cluster.pipeline({ propose: prefixes, read: prefixes });
    await expect(propose(cluster.route(key), change, WAIT)).rejects.toMatchObject({ code: "NOT_PERMITTED" });
    const ballot = cluster.submission(key, cluster.proposal(change));
    expect(await cluster.store(1).post(ballot)).toBe("outside");
    cluster.plant(ballot);
    expect(await cluster.list()).toEqual([]);
  });

  test("is ignored if a faulty member has made up its client", async () => {
    const cluster = new Pipelines();
    cluster.plant(cluster.submission(newIdentity(crypto), cluster.proposal(put("config/a"))));
    expect(await cluster.list()).toEqual([]);
  });

  test("evicts no other key's, and is refused instead of evicting an open one of its own", async () => {
    const cluster = new Pipelines();
    const [key, other] = [cluster.pipeline(), cluster.pipeline()];
    await cluster.approved(cluster.proposal(put("config/a")), [3]);
    await propose(cluster.route(other), put("config/b"), WAIT);
    const flood = Array.from({ length: BALLOTS_MAX + 3 }, () =>
      cluster.submission(key, cluster.proposal(put("config/c"))),
    );
    await cluster.client(key).box.post(flood, WAIT);
    expect(await cluster.store(0).heads()).toHaveLength(BALLOTS_MAX + 2);
    cluster.nowMs++;
    await expect(propose(cluster.route(key), put("config/d"), WAIT)).rejects.toMatchObject({
      detail: { reason: "PROPOSALS_FULL" },
    });
  });

  test("does not keep one with an approval from being found void", async () => {
    const cluster = new Pipelines();
    const key = cluster.pipeline();
    const ifWritten = (keys: string[]): ProposedChange => ({
      type: "write",
      if: keys.map((of) => ({ of, target: "modRevision", relation: "=", operand: 1n })),
      do: [{ type: "put", key: "config/a", value: "1" }],
    });
    for (let at = 0; at * 1_000 < PRESENT_KEYS_MAX; at++) {
      const large = cluster.proposal(ifWritten(Array.from({ length: 1_000 }, (_, n) => `config/${at}.${n}`)));
      await cluster.client().box.post([cluster.submission(key, large)], WAIT);
    }
    cluster.nowMs++;
    const outdated = await cluster.approved(cluster.proposal(ifWritten(["config/gone"])), [0]);
    expect((await cluster.info(outdated)).state).toBe("void");
  });

  test("is all that its client sees, even if it knows another's id", async () => {
    const cluster = new Pipelines();
    const key = cluster.pipeline();
    const foreign = await cluster.approved(cluster.proposal(put("config/a")), [0]);
    const { id } = await propose(cluster.route(key), put("config/b"), WAIT);
    const parts = cluster.client(key);
    await parts.box.post([cluster.withdrawal(key, foreign)], WAIT);
    expect(await cluster.list(parts)).toMatchObject([{ id }]);
    const slot = Buffer.from(hex(cluster.administrator(0).signKey) + cluster.idOf(foreign), "hex").toString("latin1");
    const asked = { path: FETCH_PATH, body: encodeSlots([slot]), bytesMax: 1_000_000, ...WAIT };
    expect(await parts.members.ask(cluster.view.members[0] as Member, asked)).toMatchObject({ body: { length: 0 } });
    const elsewhere = { ranges: [{ from: bytesOf("other/"), to: null }], clients: [] };
    await expect(parts.reads.present(elsewhere)).rejects.toMatchObject({ code: "NOT_PERMITTED" });
  });

  test("is not listed to a client of 0.9.0, and neither is a withdrawal", async () => {
    const cluster = new Pipelines();
    const route = cluster.route(cluster.pipeline());
    await withdraw(route, (await propose(route, put("config/a"), WAIT)).id, WAIT);
    const answer = await cluster
      .client()
      .members.ask(cluster.view.members[0] as Member, { path: HEADS_PATH, bytesMax: 1_000, ...WAIT });
    expect(answer.problem === null && decodeHeads(answer.body)).toEqual([]);
  });
});

describe("a withdrawal", () => {
  test("survives reposts and restarts, and makes finishing need force", async () => {
    const cluster = new Pipelines();
    const proposal = await cluster.approved(cluster.proposal(put("config/a")), THREE);
    const [id, route] = [cluster.idOf(proposal), cluster.route(cluster.administrator(0))];
    await withdraw(route, id, WAIT);
    await cluster.approved(proposal, THREE);
    cluster.restart();
    const found = await findProposal(route, id, WAIT);
    const refusal = { detail: { reason: "WITHDRAWN" } };
    await expect(finishTally(route, found, WAIT)).rejects.toMatchObject(refusal);
    // The review that was forced had not shown it.
    await expect(finishTally(route, found, { ...WAIT, force: true, shown: [] })).rejects.toMatchObject(refusal);
    await finishTally(route, found, { ...WAIT, force: true });
  });

  test("is in the review and the console, like a rejection", async () => {
    const cluster = new Pipelines();
    const proposal = await cluster.approved(cluster.proposal(put("config/a")), [0]);
    await cluster.client().box.post([cluster.withdrawal(0, proposal), cluster.rejection(1, proposal)], WAIT);
    const info = await cluster.info(proposal);
    const page = renderProposal(info.review, info);
    expect(page).toMatch(/Withdrawn.*needs --force\s+It was withdrawn by alice.*It was rejected by bob/s);
    expect(page).not.toContain("proposal approve");
  });

  test("is never evicted by later ones", async () => {
    const cluster = new Pipelines();
    const of = (at: number) => ({ id: String(at).padEnd(32) as Digest, notAfterMs: cluster.nowMs + 60_000 });
    const post = (at: number) => cluster.store(0).post(castWithdrawal(crypto, of(at), cluster.caster(0)));
    for (let at = 0; at < WITHDRAWALS_MAX; at++) expect(await post(at)).toBe("kept");
    expect(await post(WITHDRAWALS_MAX)).toBe("quota");
    cluster.nowMs += 60_001;
    expect(await post(WITHDRAWALS_MAX)).toBe("kept");
  });

  test("of a client does not count beyond its prefixes", async () => {
    const cluster = new Pipelines();
    const proposal = await cluster.approved(cluster.proposal(put("other/a")), [0]);
    await cluster.client().box.post([cluster.withdrawal(cluster.pipeline(), proposal)], WAIT);
    expect((await cluster.info(proposal)).withdrawals).toEqual([]);
  });

  test.each<[string, (cluster: Pipelines, key: Identity) => string]>([
    ["ends", (cluster, key) => cluster.revoke(key)],
    ["moves to another prefix", (cluster, key) => cluster.add(key, { propose: ["other/"], read: ["other/"] })],
  ])("of an approved proposal stays when its client's right %s", async (_, change) => {
    const cluster = new Pipelines();
    const key = cluster.pipeline();
    const [proposal, later] = [cluster.proposal(put("config/a")), cluster.proposal(put("config/b"))];
    await cluster.client().box.post([cluster.submission(key, proposal), cluster.withdrawal(key, proposal)], WAIT);
    for (const each of [proposal, later]) await cluster.approved(each, THREE);
    expect(change(cluster, key)).toBe("clientChanged");
    await cluster.list();
    cluster.restart();
    expect(await cluster.info(proposal)).toMatchObject({ withdrawals: [{}], client: {} });
    const route = cluster.route(cluster.administrator(0));
    const found = await findProposal(route, cluster.idOf(proposal), WAIT);
    await expect(finishTally(route, found, WAIT)).rejects.toMatchObject({ detail: { reason: "WITHDRAWN" } });
    expect(await cluster.store(0).post(cluster.submission(key, later))).not.toBe("kept");
    await cluster.store(0).post(cluster.withdrawal(key, later));
    expect((await cluster.info(later)).withdrawals).toEqual([]);
  });

  test("is kept once for all former proposers", async () => {
    const cluster = new Pipelines();
    const proposal = await cluster.approved(cluster.proposal(put("config/a")), [0]);
    for (let round = 0; round < 3; round++) {
      const key = cluster.pipeline();
      await cluster.client().box.post([cluster.submission(key, proposal), cluster.withdrawal(key, proposal)], WAIT);
      cluster.revoke(key);
    }
    expect((await cluster.info(proposal)).withdrawals).toHaveLength(1);
    expect(cluster.files(0).content.size).toBe(3);
  });

  test("of a key without the right does not count for what no client may propose", async () => {
    const cluster = new Pipelines();
    const key = cluster.pipeline();
    const proposal = await cluster.approved(cluster.proposal({ type: "limitClients", maxClients: 9 }), [0]);
    await cluster.client().box.post([cluster.withdrawal(key, proposal)], WAIT);
    cluster.revoke(key);
    expect((await cluster.info(proposal)).withdrawals).toEqual([]);
  });

  test("is for the proposer, whom a backdated approval does not displace", async () => {
    const cluster = new Pipelines();
    const proposal = cluster.proposal(put("config/a"));
    const at = (by: number, nowMs: number) => castApproval(crypto, proposal, { ...cluster.caster(by), nowMs });
    await cluster.client().box.post([at(0, proposerTimeMs(proposal)), at(1, 1)], WAIT);
    const tally = (await Survey.take(cluster.client(), WAIT)).find(cluster.idOf(proposal));
    expect(isProposedBy(tally, cluster.administrator(0).signKey)).toBe(true);
    await expect(withdraw(cluster.route(cluster.administrator(1)), hex(tally.id), WAIT)).rejects.toMatchObject({
      detail: { reason: "NOT_PROPOSER" },
    });
  });

  test("is refused below level 13", async () => {
    const cluster = new Pipelines(12);
    const proposal = await cluster.approved(cluster.proposal(put("config/a")), [0]);
    await expect(withdraw(cluster.route(cluster.administrator(0)), cluster.idOf(proposal), WAIT)).rejects.toMatchObject(
      { code: "LEVEL_TOO_LOW" },
    );
    expect(await cluster.store(0).post(cluster.withdrawal(0, proposal))).toBe("stranger");
  });
});
