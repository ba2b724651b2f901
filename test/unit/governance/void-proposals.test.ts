// Tier: slow-unit
/** What the steps of a void proposal can do, and when a proposal is void (protocol section 11). */

import { expect, it } from "vitest";
import { readPresent } from "../../../admin/reads/read-present.ts";
import { partySteps } from "../../../admin/review/standard-steps.ts";
import { jointStep } from "../../../admin/route/joint-steps.ts";
import { op } from "../../../client/index.ts";
import { bytesOf, hex } from "../../../protocol/base/bytes.ts";
import { clientIdOf, newIdentity, publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { partyGrant } from "../../../protocol/governance/party-file.ts";
import { statementsOf } from "../../../protocol/governance/proposal.ts";
import type { Statement } from "../../../protocol/ordering/administration.ts";
import { rangeOfKey } from "../../../protocol/store/key-ranges.ts";
import { crypto } from "../protocol/view-fixture.ts";
import { GRANT, NamedParties, REMOVAL, THREE } from "./named-cluster.ts";

const orders = <T>(items: readonly T[]): T[][] =>
  items.length === 0
    ? [[]]
    : items.flatMap((item, at) => orders(items.toSpliced(at, 1)).map((rest) => [item, ...rest]));

async function stepsOfDave(parties: NamedParties, leaves: string | null, hasClient = true) {
  const client = newIdentity(crypto);
  const member = parties.keys.newMember(4);
  const joins = {
    name: "dave",
    member: () => member,
    administrator: newIdentity(crypto).signKey,
    client: clientIdOf(crypto, client),
    grant: hasClient ? partyGrant({ name: "dave", client }, "own") : null,
  };
  const { level } = parties.bench.executor;
  const context = { view: parties.view, level, names: await parties.client().reads.names(), isOpen: false };
  return partySteps(crypto, context, { leaves, joins });
}

/** A removal of dave, and a later proposal in which dave replaces himself. */
async function rivals(level: number, parties = new NamedParties(level)) {
  const removal = await parties.propose(REMOVAL);
  const renewal = statementsOf(parties.proposal(await stepsOfDave(parties, "dave")));
  const clients = async () =>
    (await parties.client().reads.clients()).clients.filter(({ state }) => state === "granted");
  return { parties, removal: statementsOf(removal), renewal, clients };
}

async function clientsAfter(level: number, order: readonly number[]): Promise<number> {
  const { parties, removal, renewal, clients } = await rivals(level);
  const steps = [...removal, ...renewal.filter(({ type }) => type === "revoke" || type === "grant")];
  expect(steps.map(({ type }) => type)).toEqual(["revoke", "reconfigure", "revoke", "grant"]);
  for (const at of order) {
    parties.nowMs += 1_000;
    parties.send(steps[at] as Statement, THREE);
    parties.restart();
  }
  return (await clients()).length;
}

it("in no order do the steps of a void replacement leave a removed party a client", async () => {
  for (const order of orders([0, 1, 2, 3])) expect(await clientsAfter(12, order), order.join()).toBe(0);
});

it("at level 11, they still do, because its logs must replay", async () => {
  expect(await clientsAfter(11, [0, 1, 2, 3])).toBe(1);
});

it("a grant that was proposed after an early REVOKE does not outlive the removal, and neither does a later one", async () => {
  const { parties, removal, clients } = await rivals(12);
  const [revoke, leave] = removal as [Statement, Statement];
  parties.send(revoke, THREE);
  parties.nowMs += 1_000;
  const proposal = await parties.approved(
    parties.proposal({ ...GRANT, keys: publicKeysBytes(newIdentity(crypto)) }),
    [0],
  );
  const [grant] = statementsOf(proposal);
  parties.nowMs += 1_000;
  parties.send(leave, THREE);
  expect(await parties.info(proposal)).toMatchObject({ state: "void" });
  expect(parties.send(grant as Statement, THREE)).toBe("refused");
  parties.nowMs += 86_400_000;
  const later = await parties.approved(parties.proposal(GRANT), [0]);
  expect(await parties.info(later)).toMatchObject({ state: "void" });
  expect(parties.send(statementsOf(later)[0] as Statement, THREE)).toBe("refused");
  expect(await clients()).toEqual([]);
});

function withoutDavesKey(): NamedParties {
  const parties = new NamedParties();
  parties.change({ type: "name", names: [{ key: hex(parties.view.members[3]?.signKey as Uint8Array), name: "dave" }] });
  parties.change({ type: "administrators", keys: THREE.map((at) => parties.administrator(at).signKey), threshold: 2 });
  parties.nowMs += 60_000;
  return parties;
}

it.each([
  ["had no administrator key", () => rivals(12, withoutDavesKey())],
  ["was removed at level 11", () => rivals(11)],
])("a void replacement gives no client to a party that %s", async (_, prepare) => {
  const { parties, removal, renewal, clients } = await prepare();
  parties.nowMs += 1_000;
  for (const step of removal) expect(parties.send(step, THREE)).toBe("executed");
  if (parties.bench.executor.level < 12) parties.change({ type: "upgrade", to: 12 });
  for (const step of renewal.filter(({ type }) => type === "revoke" || type === "grant")) {
    parties.send(step, THREE);
    parties.restart();
  }
  expect(await clients()).toEqual([]);
});

it("a party without an administrator key can replace itself", async () => {
  const { parties, renewal, clients } = await rivals(12, withoutDavesKey());
  parties.joining.add(4);
  const { number, notAfterMs } = renewal[0] as Statement;
  await parties.finish(await parties.approved(parties.proposal(renewal, { number, notAfterMs }), THREE));
  expect(await clients()).toHaveLength(1);
});

it("in no order do they leave a client to a party without an administrator key", async () => {
  for (const order of orders([0, 1, 2, 3])) {
    const { parties, removal, renewal, clients } = await rivals(12, withoutDavesKey());
    const isRights = ({ type }: Statement): boolean => type === "revoke" || type === "grant";
    const groups = [
      removal.filter((step) => !isRights(step)),
      ...[...removal, ...renewal].filter(isRights).map((step) => [step]),
    ];
    for (const step of order.flatMap((at) => groups[at] as Statement[])) {
      parties.nowMs += 1_000;
      parties.send(step, THREE);
    }
    expect(await clients(), order.join()).toEqual([]);
  }
});

it("a removed party can return with a client", async () => {
  const parties = new NamedParties();
  await parties.finish(await parties.propose(REMOVAL));
  parties.nowMs += 1_000;
  parties.joining.add(4);
  const returning = await parties.approved(parties.proposal(await stepsOfDave(parties, null)), [0]);
  expect(await parties.info(returning)).toMatchObject({ state: "pending" });
  expect(await parties.reviewText(returning)).not.toContain("will be refused");
  await parties.finish(await parties.approved(returning, [1, 2]));
  expect((await parties.client().reads.clients()).clients.filter(({ state }) => state === "granted")).toHaveLength(1);
});

it("a party that replaces itself keeps its new client", async () => {
  const { parties, renewal, clients } = await rivals(12);
  parties.joining.add(4);
  const { number, notAfterMs } = renewal[0] as Statement;
  await parties.finish(await parties.approved(parties.proposal(renewal, { number, notAfterMs }), THREE));
  expect(await clients()).toHaveLength(1);
});

it("a party that only loses its administrator key keeps its clients", async () => {
  const parties = new NamedParties();
  parties.change({ type: "administrators", keys: THREE.map((at) => parties.administrator(at).signKey) });
  expect((await parties.client().reads.clients()).clients).toMatchObject([{ state: "granted" }]);
});

it.each([
  ["written", op.put("flag", "2")],
  ["deleted", op.delete("flag")],
])("a joint write is void as soon as its key is %s, and the write that did it is done", async (_, operation) => {
  const parties = new NamedParties();
  parties.change({ type: "write", do: [op.put("flag", "0")] });
  const guarded = async (each: typeof operation) => {
    const change = { type: "write", do: [each] } as const;
    const present = await readPresent(
      parties.client(),
      { steps: [jointStep(change)], level: 12, names: new Map() },
      {},
    );
    expect(present?.of(rangeOfKey("flag"))?.modRevision).toBeGreaterThan(0);
    return await parties.approved(parties.proposal([jointStep(change, present, 12)]), [0]);
  };
  const [first, second] = [await guarded(operation), await guarded(op.put("flag", "1"))];
  expect((await parties.list()).map(({ state }) => state)).toEqual(["pending", "pending"]);
  await parties.finish(await parties.approved(first, [1, 2]));
  expect((await parties.list()).map(({ state }) => state)).toEqual(["done", "void"]);
  expect(await parties.info(second)).toMatchObject({
    reason: expect.stringContaining('"flag"'),
    review: { warnings: [] },
  });
});

it("a pending grant is void as soon as its party is removed, or its rights have expired", async () => {
  const parties = new NamedParties();
  const grant = (fields: object) =>
    parties.approved(parties.proposal({ ...GRANT, keys: publicKeysBytes(newIdentity(crypto)), ...fields }), [0]);
  for (const fields of [{}, { name: "bob", expiresMs: parties.nowMs + 500 }, { name: "bob" }]) await grant(fields);
  parties.nowMs += 1_000;
  await parties.finish(await parties.propose(REMOVAL));
  expect((await parties.list()).map(({ state }) => state)).toEqual(["void", "void", "pending", "done"]);
});

it("a client cannot be given the name of a removed party, and keeps its rights", async () => {
  const parties = new NamedParties();
  const client = newIdentity(crypto);
  parties.change({ ...GRANT, keys: publicKeysBytes(client), name: "bob" });
  await parties.finish(await parties.propose(REMOVAL));
  parties.nowMs += 86_400_000;
  const key = hex(bytesOf(clientIdOf(crypto, client)));
  const naming = await parties.approved(parties.proposal({ type: "name", names: [{ key, name: "dave" }] }), [0]);
  expect(await parties.reviewText(naming)).not.toContain("loses: all rights");
  expect(parties.send(statementsOf(naming)[0] as Statement, THREE)).toBe("refused");
  expect((await parties.client().reads.clients()).clients).toContainEqual(
    expect.objectContaining({ id: key, state: "granted" }),
  );
});

it("a NAME from before its removal gives a party no seat", async () => {
  const parties = new NamedParties();
  const names = [{ key: hex(parties.view.members[0]?.signKey as Uint8Array), name: "dave" }];
  const [stale] = statementsOf(parties.proposal({ type: "name", names }));
  parties.nowMs += 1_000;
  const { removal, renewal } = await rivals(12, parties);
  for (const step of [...removal, ...renewal.filter(({ type }) => type === "revoke")]) {
    expect(parties.send(step, THREE)).toBe("executed");
  }
  expect(parties.send(stale as Statement, THREE)).toBe("refused");
});

it("an early REVOKE does not stop a party that replaces its only seat", async () => {
  const parties = withoutDavesKey();
  parties.joining.add(4);
  const proposal = await parties.approved(parties.proposal(await stepsOfDave(parties, "dave", false)), THREE);
  parties.nowMs += 1_000;
  const revoke = statementsOf(proposal).find(({ type }) => type === "revoke");
  expect(parties.send(revoke as Statement, THREE)).toBe("executed");
  await parties.finish(proposal);
  expect(await parties.info(proposal)).toMatchObject({ state: "done" });
});

it("the return of a party is a risk while its void replacement can still run", async () => {
  const { parties, removal, renewal } = await rivals(12);
  const { number, notAfterMs } = renewal[0] as Statement;
  await parties.approved(parties.proposal(renewal, { number, notAfterMs }), [3, 0]);
  parties.nowMs += 1_000;
  for (const step of removal) parties.send(step, THREE);
  parties.nowMs += 1_000;
  const returning = await parties.approved(parties.proposal(await stepsOfDave(parties, null)), [0]);
  expect(await parties.reviewText(returning)).toContain("could replace its clients");
});
