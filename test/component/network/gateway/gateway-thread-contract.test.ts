// Tier: component
import { whyNoUws } from "../../../../server/network/gateway/uws.ts";
import { gatewayContract } from "./gateway-contract.ts";

const implementation = (await whyNoUws()) === null ? "uws" : "ws";
gatewayContract(implementation, { threaded: true });
