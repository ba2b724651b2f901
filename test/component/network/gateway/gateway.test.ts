// Tier: component
import { describe, test } from "vitest";
import { whyNoUws } from "../../../../server/network/gateway/uws.ts";
import { SOAK } from "../../../support/soak.ts";
import { gatewayContract } from "./gateway-contract.ts";

const noUws = await whyNoUws();
if (noUws === null) {
  gatewayContract("uws");
  if (SOAK) gatewayContract("uws", { encrypted: false });
} else
  describe.skip(`the client gateway (uWebSockets.js, which does not run here: ${noUws})`, () =>
    test("passes the shared gateway tests", () => undefined));
// In the gate, gateway-tls.test.ts has the ws library with encrypted clients.
if (SOAK) gatewayContract("ws");
gatewayContract("ws", { encrypted: false });
