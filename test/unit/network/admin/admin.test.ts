import { describe, test } from "vitest";
import { whyNoUws } from "../../../../server/network/gateway/uws.ts";
import { adminContract } from "./admin-contract.ts";

const noUws = await whyNoUws();
if (noUws === null) adminContract("uws");
else describe.skip(`admin: uws, which does not run here: ${noUws}`, () => test("the contract", () => undefined));
adminContract("ws");
