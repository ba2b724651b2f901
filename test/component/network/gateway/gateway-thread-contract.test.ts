// Tier: component
import { whyNoUws } from "../../../../server/network/gateway/uws.ts";
import { SOAK } from "../../../support/soak.ts";
import { gatewayContract } from "./gateway-contract.ts";

const implementation = (await whyNoUws()) === null ? "uws" : "ws";
gatewayContract(implementation, { threaded: true });
if (SOAK) gatewayContract(implementation, { threaded: true, encrypted: false });
