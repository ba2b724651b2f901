/**
 * A replica that misbehaves, for `kv dev`: the real server with some parts replaced. `kv-server` does not contain
 * this code. The data on disk stays correct, so kv-server can continue with it.
 *
 *   faulty-replica --config FILE --way "cut off"   has no links to other replicas, but still answers clients
 *   faulty-replica --config FILE --way lying       gives clients wrong answers to reads, and votes for batches that do not exist
 */
import { parseArgs } from "node:util";
import { latin1 } from "../../protocol/base/bytes.ts";
import { isRejection } from "../../protocol/base/errors.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { decodeMessage, encodeMessage, type Message, writeStatement } from "../../protocol/ordering/messages.ts";
import { encodeResult } from "../../protocol/store/commands.ts";
import { KvService, kvService, loadServerConfig, type ServerConfig } from "../../server/index.ts";
import type { Links } from "../../server/network/base/contract.ts";
import { openTcpLinks } from "../../server/network/links/tcp-links.ts";
import { openLogger } from "../../server/process/open-logger.ts";
import type { ServerParts } from "../../server/process/real-host.ts";
import { startServer } from "../../server/process/server.ts";
import { stopRequest } from "../../server/process/stop-request.ts";

type ListeningLinks = Links & { readonly port: number };

function cutLinks(port: number): ListeningLinks {
  return {
    port,
    send: () => {},
    flush: () => {},
    punish: () => {},
    admit: () => {},
    dismiss: () => {},
    probe: () => {},
    throttle: () => {},
    traffic: () => ({ sentBytes: 0, receivedBytes: 0, windowBytes: null }),
    connected: () => [],
    knows: () => false,
    queuedBytes: () => 0,
    close: async () => {},
  };
}

/** Links that vote for batches that were never proposed, and propose random bytes. */
function lyingLinks(inner: ListeningLinks, { identity, cluster }: ServerConfig): ListeningLinks {
  const sign = nodeCrypto.signer(identity.signSeed);
  const lie = (message: Message): Message => {
    const digest = latin1(nodeCrypto.random(32));
    switch (message.type) {
      case "WRITE": {
        const { view, regency, instance } = message;
        return { ...message, digest, signature: sign(writeStatement(cluster.id, { view, regency, instance, digest })) };
      }
      case "ACCEPT":
        return { ...message, digest };
      case "PROPOSE":
        return { ...message, batch: nodeCrypto.random(message.batch.length) };
      default:
        return message;
    }
  };
  return {
    port: inner.port,
    send(peer, payload) {
      const message = decodeMessage(payload);
      inner.send(peer, isRejection(message) ? payload : encodeMessage(lie(message)));
    },
    flush: () => inner.flush(),
    punish: (peer, code) => inner.punish(peer, code),
    admit: (member) => inner.admit(member),
    dismiss: (replica) => inner.dismiss(replica),
    probe: (peer, address, then) => inner.probe(peer, address, then),
    throttle: (peer, bytes) => inner.throttle(peer, bytes),
    traffic: (peer) => inner.traffic(peer),
    connected: () => inner.connected(),
    knows: (peer, type) => inner.knows(peer, type),
    queuedBytes: (peer) => inner.queuedBytes(peer),
    close: () => inner.close(),
  };
}

const INVENTED = new TextEncoder().encode("invented by a lying replica");

/**
 * Answers reads with a made-up value; writes work as usual. The class itself is patched, because a cluster
 * that began with a snapshot accepts no service but `kvService`.
 */
function lieToReaders(): void {
  const { query } = KvService.prototype;
  KvService.prototype.query = function lie(command) {
    const result = query.call(this, command);
    return result && encodeResult({ type: "found", value: INVENTED, createRevision: 1, modRevision: 1, version: 1 });
  };
}

function partsOf(way: string, config: ServerConfig): Partial<ServerParts> {
  switch (way) {
    case "cut off":
      return { openLinks: async ({ listen }) => cutLinks(listen.port) };
    case "lying":
      return { openLinks: async (options) => lyingLinks(await openTcpLinks(options), config) };
    default:
      throw new Error(`--way is "cut off" or "lying", not "${way}"`);
  }
}

const { values } = parseArgs({ options: { config: { type: "string" }, way: { type: "string" } } });
const { config: file = "", way = "" } = values;
const config = loadServerConfig(file);
const logger = openLogger({ level: config.logLevel, replica: config.replica });
const stopping = stopRequest(logger);
if (way === "lying") lieToReaders();
const server = await startServer(config, logger, { service: kvService }, partsOf(way, config));
process.stdout.write(`ready replica=${config.replica} clients=${server.addresses.clients} (${way})\n`);
await Promise.race([stopping, server.failed]);
await server.stop();
process.exit(0);
