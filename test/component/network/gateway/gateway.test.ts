// Tier: component
import { describe, test } from "vitest";
import { whyNoUws } from "../../../../server/network/gateway/uws.ts";
import { gatewayContract } from "./gateway-contract.ts";

const noUws = await whyNoUws();
if (noUws === null) gatewayContract("uws");
else
  describe.skip(`the client gateway (uWebSockets.js, which does not run here: ${noUws})`, () =>
    test("passes the shared gateway tests", () => undefined));
gatewayContract("ws");
