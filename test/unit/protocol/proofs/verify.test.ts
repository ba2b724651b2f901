import { expect, it } from "vitest";
import { verifyReceipt } from "../../../../client/proofs/verify-receipt.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { Notary } from "./notary.ts";

it("verifies a receipt across a change of the view, from the cluster file alone", () => {
  const notary = new Notary();
  notary.change((view) => notary.world.rotating(view, 0));
  const receipt = verifyReceipt(notary.receipt(notary.keys(), { values: [utf8("red")] }), { cluster: notary.file });
  expect(receipt).toMatchObject({ view: 1, signers: [0, 1, 2], current: true, entries: [{ value: "red" }] });
});
