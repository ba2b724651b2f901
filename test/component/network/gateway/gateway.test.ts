// Tier: component
import { whyNoUws } from "../../../../server/network/gateway/uws.ts";
import { gatewayContract } from "./gateway-contract.ts";

// test/system/packaging/uws.test.ts runs this file on a Node.js where the library loads.
if ((await whyNoUws()) === null) gatewayContract("uws");
gatewayContract("ws");
