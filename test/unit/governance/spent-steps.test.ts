// Tier: slow-unit
/**
 * A step that was executed or overtaken cannot run again, so neither a review nor a proposal's state may count on it.
 */

import { expect, it } from "vitest";
import { hex, latin1 } from "../../../protocol/base/bytes.ts";
import { clientIdOf, newIdentity } from "../../../protocol/crypto/identity.ts";
import { encodePartyRevocation } from "../../../protocol/governance/party-access.ts";
import { crypto } from "../protocol/view-fixture.ts";
import { CLIENT, GRANT, NamedParties, REMOVAL } from "./named-cluster.ts";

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

it("the review of a removal does not promise a successor that was undone, and a client that was granted meanwhile is revoked", async () => {
  const parties = new NamedParties();
  const removal = await parties.propose({ ...REMOVAL, successor: "alice" }, [0, 1]);
  expect(await parties.reviewText(removal)).not.toContain("will keep");
  parties.change(GRANT);
  parties.change({ type: "successor", party: "dave", successor: "bob" });
  const text = await parties.reviewText(removal);
  await parties.finish(removal);
  expect((await parties.client().reads.clients()).clients).toEqual([]);
  expect(text).not.toMatch(/will keep|belong to alice/);
  expect(text).toContain("loses: read every key");
});
