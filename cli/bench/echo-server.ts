/**
 * The process that stands in for a replica in the fan-out limit (fan-out-limit.ts): a real gateway that encrypts, and
 * answers every request at once with a reply of the right size. Arguments: replica id, bytes of one result. It exits
 * when stdin closes.
 */
import { hex } from "../../protocol/base/bytes.ts";
import { newIdentity, publicKeysBytes } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { openGateway } from "../../server/network/gateway/gateway.ts";
import { ECHO_CLUSTER, echoReplies } from "./echo-replies.ts";

const [replica = 0, resultBytes = 0] = process.argv.slice(2).map(Number);
const replyTo = echoReplies(replica, resultBytes);
const identity = newIdentity(nodeCrypto);
const gateway = await openGateway({
  crypto: nodeCrypto,
  identity,
  cluster: ECHO_CLUSTER,
  view: 0,
  replica,
  listen: { host: "127.0.0.1", port: 0 },
  events: {
    admit: () => true,
    hasExpired: () => false,
    accountOf: (client) => client,
    administers: () => false,
    links: () => [],
    addresses: () => null,
    collector: () => null,
    serves: () => true,
    sealed: async () => null,
    onRepeat: () => {},
    onUpload: () => {},
    timeMs: () => Date.now(),
    onRequest: (connection, envelope, request) => connection.send(replyTo(envelope, request)),
    onAuthenticated: () => {},
    onFull: () => {},
    onClosed: () => {},
    onFault: () => {},
  },
});
process.stdin.on("end", () => process.exit(0)).resume();
process.stdout.write(`port ${gateway.port} keys ${hex(publicKeysBytes(identity))}\n`);
