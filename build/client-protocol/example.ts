/**
 * One client's session with fixed keys, produced by the product's encoders: the examples of the tables, and the test
 * vectors.
 */
import { hex, latin1, utf8 } from "../../protocol/base/bytes.ts";
import type { MacKey } from "../../protocol/crypto/contract.ts";
import { FrameCipher } from "../../protocol/crypto/frame-cipher.ts";
import {
  clientIdOf,
  type Identity,
  identityFrom,
  type Purpose,
  publicKeysBytes,
  sharedMacKey,
} from "../../protocol/crypto/identity.ts";
import { nodeCrypto as crypto } from "../../protocol/crypto/node.ts";
import { NOISE_NK, NoiseHandshake } from "../../protocol/crypto/noise.ts";
import {
  authStatement,
  encodeAuth,
  encodeHello,
  encodeReply,
  encodeRequestFrame,
  encodeWelcome,
} from "../../protocol/gateway/client-frames.ts";
import {
  CLIENT_HANDSHAKE,
  GATEWAY_HANDSHAKE,
  handshakeFrame,
  handshakePrologue,
  nonceAt,
} from "../../protocol/gateway/client-handshake.ts";
import type { ClusterFile } from "../../protocol/membership/cluster.ts";
import { encodeReconfiguration, readyStatement, withReady } from "../../protocol/membership/reconfiguration.ts";
import { decidedBy, encodeLink, type LinkVote } from "../../protocol/membership/view-chain.ts";
import { encodeSignedStatement, signStatement, statementBytes } from "../../protocol/ordering/administration.ts";
import { encodeBatch } from "../../protocol/ordering/batch.ts";
import { acceptStatement } from "../../protocol/ordering/messages.ts";
import {
  AUTHENTICATOR_BYTES,
  EVERYBODY,
  encodeEnvelope,
  encodeRequest,
  requestStatement,
} from "../../protocol/ordering/request.ts";
import { type Member, viewOf } from "../../protocol/ordering/view.ts";
import { encodeCommand, encodeResult, encodeResults } from "../../protocol/store/commands.ts";

const filled = (byte: number, length = 32): Uint8Array => new Uint8Array(length).fill(byte);
export const identityOf = (byte: number): Identity => identityFrom(filled(byte), filled(byte + 0x10));

function memberFor({ signKey, boxKey }: Identity, id: number): Member {
  const clientPort = 7_000 + 10 * id;
  return { id, signKey, boxKey, host: "127.0.0.1", clientPort, peerPort: clientPort + 1, adminPort: clientPort + 2 };
}

export const cluster = latin1(filled(0xc1));
export const timeMs = 1_800_000_000_000;
export const session = 1_000 * timeMs;
export const client = identityOf(0x01);
export const clientId = clientIdOf(crypto, client);
export const clientKeys = publicKeysBytes(client);
export const gateway = identityOf(0x20);
export const administrator = identityOf(0x40);
const replicas = [0, 1, 2, 3].map((id) => identityOf(0x20 + id));
export const members: readonly Member[] = replicas.map(memberFor);
export const view = viewOf(crypto, {
  id: 0,
  cluster,
  mode: "bft",
  f: 1,
  members,
  administrators: [administrator.signKey],
});
export const clusterFile: ClusterFile = {
  format: 1,
  clusterId: hex(cluster),
  mode: view.mode,
  f: view.f,
  members: members.map((member) => ({ ...member, signKey: hex(member.signKey), boxKey: hex(member.boxKey) })),
  administrators: [hex(administrator.signKey)],
  clients: [hex(clientId)],
  signedRequests: false,
  maxClients: 10_000,
};

export function keyFor(purpose: Purpose, theirs: Identity = gateway): MacKey {
  return sharedMacKey(crypto, { cluster, mine: client, theirs, purpose });
}

// ---- the handshake with replica 0

export const nonce = nonceAt({ ...crypto, random: (length) => filled(0xaa, length) }, cluster, timeMs);
export const hello = encodeHello({ cluster, replica: 0, view: 0, nonce });
export const prologue = handshakePrologue(cluster, hello);
export const authInput = authStatement({ cluster, replica: 0, nonce, client: clientId, session });
export const authMac = crypto.mac(keyFor("connect"), authInput);
export const auth = encodeAuth({ keys: clientKeys, session, mac: authMac, signature: null });
const noise = { pattern: NOISE_NK, prologue };
const initiator = new NoiseHandshake(crypto, {
  ...noise,
  initiator: true,
  theirs: gateway.boxKey,
  ephemeral: filled(0xe1),
});
const responder = new NoiseHandshake(crypto, { ...noise, initiator: false, own: gateway, ephemeral: filled(0xe2) });
export const firstMessage = initiator.write(auth);
responder.read(firstMessage);
export const secondMessage = responder.write(encodeWelcome());
initiator.read(secondMessage);
export const clientHandshake = handshakeFrame(CLIENT_HANDSHAKE, firstMessage);
export const gatewayHandshake = handshakeFrame(GATEWAY_HANDSHAKE, secondMessage);
export const noiseKeys = initiator.keys();

// ---- a put and its reply

export const command = encodeCommand({ type: "put", key: utf8("sky"), value: utf8("blue"), ifRevision: null });
export const numbers = { cluster, client: clientId, session, sequence: 1, ackedBelow: 1, deadlineMs: 0 };
export const request = encodeRequest({ ...numbers, kind: "ordered", commands: [command] });
export const requestDigest = crypto.sha256(request);
export const requestInput = Uint8Array.from(requestStatement(cluster, view.id, requestDigest));
export const macs = replicas.map((theirs) =>
  crypto.mac(keyFor("client-to-replica", theirs), requestInput).slice(0, AUTHENTICATOR_BYTES),
);
const route = { view: view.id, replier: EVERYBODY, keys: clientKeys };
export const envelope = encodeEnvelope({ ...route, authenticator: { type: "vector", macs: macs.join("") } });
export const signature = crypto.signer(client.signSeed)(requestInput);
export const signedEnvelope = encodeEnvelope({
  ...route,
  authenticator: { type: "signature", signature, mac: macs[0] ?? "" },
});
export const requestFrame = encodeRequestFrame(envelope, request);
export const written = encodeResult({ type: "written", createRevision: 1, modRevision: 1, version: 1 });
export const result = encodeResults([written]);
export const resultDigest = crypto.sha256(result);
export const instance = 9;
const answered = { replica: 0, view: 0, session, sequence: 1, requestDigest, position: instance, resultDigest, result };
export const reply = encodeReply(
  crypto,
  keyFor("replica-to-client"),
  { cluster, client: clientId },
  { ...answered, kind: "ordered", status: "OK", body: "full" },
);

const sending = FrameCipher.encrypting(crypto, noiseKeys, "unknown");
export const sealedRequest = sending.seal(requestFrame);
export const sealedAgain = sending.seal(requestFrame);
export const sealedReply = FrameCipher.encrypting(crypto, responder.keys(), "unknown").seal(reply);

// ---- a view link: replica 3 moves

export const address = { host: "10.0.0.4", clientPort: 7_000, peerPort: 7_001, adminPort: 7_002 };
const moved = members.map((member) => (member.id === 3 ? { ...member, ...address } : member));
export const nextView = viewOf(crypto, { ...view, id: 1, members: moved });
export const body = encodeReconfiguration({
  expected: view.digest,
  resulting: nextView.digest,
  change: { type: "setAddress", id: 3, address },
});
export const signers = [{ signKey: administrator.signKey, sign: crypto.signer(administrator.signSeed) }];
export const signed = signStatement(
  cluster,
  { type: "reconfigure", number: session, notAfterMs: timeMs + 60_000, body },
  signers,
);
export const administratorInput = statementBytes(cluster, signed);
export const statement = encodeSignedStatement(signed);
export const administering = encodeRequest({ ...numbers, sequence: 2, kind: "administer", commands: [statement] });
export const batch = encodeBatch({ instance: instance + 1, timestampMs: timeMs, requests: [administering] });
export const place = { instance: instance + 1, regency: 0, previous: latin1(filled(0xbb)), batch };
export const historyDigest = decidedBy(crypto, cluster, { ...place, votes: [] });
export const acceptInput = acceptStatement(cluster, { view: view.id, ...place, digest: historyDigest });
const votesOn = (input: Uint8Array): LinkVote[] =>
  replicas
    .slice(0, view.quorum)
    .map(({ signSeed }, replica) => ({ replica, signature: crypto.signer(signSeed)(input) }));
export const votes = votesOn(acceptInput);
export const link = encodeLink({ ...place, votes });

// ---- a second view link: replica 4 joins, and its READY follows the signatures

const joiner = identityOf(0x24);
const member = memberFor(joiner, 4);
export const grownView = viewOf(crypto, { ...nextView, id: 2, members: [...moved, member], idsBelow: 5 });

function joiningLink(): Uint8Array {
  const change = { type: "add", member, ready: null } as const;
  const body = encodeReconfiguration({ expected: nextView.digest, resulting: grownView.digest, change });
  const approved = signStatement(cluster, { ...signed, number: signed.number + 1, body }, signers);
  const state = { instance: place.instance, root: latin1(filled(0xdd)) };
  const claim = readyStatement(cluster, { view: nextView.digest, member, ...state });
  const command = encodeSignedStatement(
    withReady(approved, { ...state, signature: crypto.signer(joiner.signSeed)(claim) }),
  );
  const requests = [encodeRequest({ ...numbers, sequence: 3, kind: "administer", commands: [command] })];
  const instance = place.instance + 1;
  const batch = encodeBatch({ instance, timestampMs: timeMs, requests, attaches: true });
  const at = { instance, regency: 0, previous: historyDigest, batch };
  const digest = decidedBy(crypto, cluster, { ...at, votes: [] });
  return encodeLink({ ...at, votes: votesOn(acceptStatement(cluster, { view: nextView.id, ...at, digest })) });
}

export const secondLink = joiningLink();
