/**
 * A replica that is slow with the answers that it collects for clients, or lies in them (protocol section 3, "Collected
 * replies"). In everything else it is the real server. It is correct until it gets SIGUSR2.
 *
 *   lying-collector.ts --config FILE --way slow|lying [--delay-ms MS]
 */
import { parseArgs } from "node:util";
import { collectLessOften } from "../../../platform/garbage-limit.ts";
import { isRejection } from "../../../protocol/base/errors.ts";
import { decodeGatewayFrame } from "../../../protocol/gateway/client-frames.ts";
import { loadServerConfig } from "../../../server/config.ts";
import type { ClientConnection, Gateway } from "../../../server/network/base/contract.ts";
import { type GatewayOptions, openGateway } from "../../../server/network/gateway/gateway.ts";
import { openLogger } from "../../../server/process/open-logger.ts";
import { startServer } from "../../../server/process/server.ts";
import { kvService } from "../../../server/service/kv-service.ts";

const { values } = parseArgs({
  options: { config: { type: "string" }, way: { type: "string" }, "delay-ms": { type: "string", default: "0" } },
});
if (values.way !== "slow" && values.way !== "lying") throw new Error("--way must be slow or lying");
let correct = true;
process.on("SIGUSR2", () => {
  correct = false;
});

function isCollected(frame: Uint8Array): boolean {
  const decoded = decodeGatewayFrame(frame);
  return !isRejection(decoded) && decoded.type === "COLLECTED_REPLY";
}

function spoil(connection: ClientConnection): void {
  const send = connection.send.bind(connection);
  connection.send = (frame) => {
    if (correct || !isCollected(frame)) return send(frame);
    const copy = Uint8Array.from(frame);
    if (values.way === "slow") {
      setTimeout(() => send(copy), Number(values["delay-ms"]));
      return true;
    }
    // The frame ends with the result.
    copy[copy.length - 1] = Number(copy.at(-1)) ^ 1;
    return send(copy);
  };
}

function openLyingGateway(options: GatewayOptions): Promise<Gateway> {
  const { events } = options;
  const onAuthenticated = (connection: ClientConnection, keys: Uint8Array): void => {
    spoil(connection);
    events.onAuthenticated(connection, keys);
  };
  return openGateway({ ...options, events: { ...events, onAuthenticated } });
}

collectLessOften({ adapts: true });
const config = loadServerConfig(values.config ?? "", { env: {} });
const logger = openLogger({ level: config.logLevel, replica: config.replica });
const server = await startServer(config, logger, { service: kvService }, { openGateway: openLyingGateway });
process.stdin.on("end", () => void server.stop().then(() => process.exit(0))).resume();
process.stdout.write(`ready replica=${config.replica} and not to be trusted\n`);
