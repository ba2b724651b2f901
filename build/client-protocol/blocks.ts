/**
 * The blocks on handshake, requests, replies and views. Creating them throws if the page's description differs from the
 * code.
 */
import { createCipheriv } from "node:crypto";
import { bytesOf, EMPTY, utf8 } from "../../protocol/base/bytes.ts";
import * as limits from "../../protocol/base/limits.ts";
import { nodeCrypto as crypto } from "../../protocol/crypto/node.ts";
import { encodeFetchLinks, encodeLinks } from "../../protocol/gateway/capabilities.ts";
import {
  CLOSE_CODES,
  encodeWelcome,
  REPLY_BODIES,
  REPLY_STATUSES,
  type ReplyStatus,
} from "../../protocol/gateway/client-frames.ts";
import { type Change, encodeReconfiguration } from "../../protocol/membership/reconfiguration.ts";
import { followLinks, ViewChain } from "../../protocol/membership/view-chain.ts";
import { EVERYBODY, REQUEST_KINDS } from "../../protocol/ordering/request.ts";
import type { Member } from "../../protocol/ordering/view.ts";
import { commandSchema, encodeCommand, resultSchema } from "../../protocol/store/commands.ts";
import { tabulateVariants } from "./cbor-notation.ts";
import * as example from "./example.ts";
import {
  ascii,
  counted,
  describeAddress,
  type Field,
  fixed,
  formatVectors,
  joined,
  layout,
  requireEqual,
  sized,
  table,
  tag,
  u8,
  u32,
  u53,
  variable,
} from "./layouts.ts";

const { cluster, client, clientId, session, view } = example;
const MAC_BYTES = 16;

const numbered = (names: readonly string[]): string => names.map((name, index) => `${index} ${name}`).join(", ");
const hmac = (key: Uint8Array, data: Uint8Array): string => crypto.mac(crypto.macKey(key), data);

function sharedKey(purpose: string): Uint8Array {
  const secret = crypto.agree(client.boxSecret, example.gateway.boxKey);
  return crypto.hkdf(secret, bytesOf(cluster), utf8(`quorate/key/1/${purpose}`), 32);
}

/** A layout whose SHA-256 is `digest`. */
function hashed(fields: readonly Field[], digest: string): string {
  requireEqual(crypto.sha256(joined(fields)), digest);
  return layout(fields, joined(fields));
}

function handshake(): Record<string, string> {
  const { nonce } = example;
  const check = crypto.sha256(
    joined([sized("quorate/hello-time/1", ""), fixed(cluster, ""), fixed(nonce.subarray(0, 24), "")]),
  );
  requireEqual(hmac(sharedKey("connect"), example.authInput), example.authMac);
  return {
    "client id": hashed(
      [ascii("quorate/client/1"), fixed(client.signKey, "`signKey`"), fixed(client.boxKey, "`boxKey`")],
      clientId,
    ),
    HELLO: layout(
      [
        u8(1),
        u8(limits.WIRE_VERSION, `the wire version, ${limits.WIRE_VERSION}`),
        fixed(cluster, "cluster id"),
        u32(0, "replica id"),
        u32(0, "the replica's view id"),
        fixed(nonce.subarray(0, 16), "*nonce:* random"),
        u8(2, "*nonce:* 2, which means that the replica encrypts"),
        fixed(u53(example.timeMs).bytes.subarray(1), "*nonce:* the cluster's time, in ms since 1970"),
        fixed(
          check.slice(0, 8),
          "*nonce:* the start of SHA-256(sized `quorate/hello-time/1` ‖ cluster id ‖ the nonce's first 24 bytes)",
        ),
      ],
      example.hello,
    ),
    AUTH: layout(
      [
        u8(17),
        u8(limits.WIRE_VERSION, `the wire version, ${limits.WIRE_VERSION}`),
        fixed(example.clientKeys, "the client's `signKey` ‖ `boxKey`"),
        u53(session, "session number"),
        fixed(example.authMac, "HMAC of the *AUTH statement*, with the key for `connect`"),
      ],
      example.auth,
    ),
    "AUTH statement": layout(
      [
        tag("quorate/connect-encrypted/1", cluster),
        u32(0, "replica id"),
        fixed(nonce, "the nonce of the HELLO"),
        fixed(clientId, "client id"),
        u53(session, "session number"),
      ],
      example.authInput,
    ),
    prologue: layout(
      [tag("quorate/client-noise/1", cluster), sized(example.hello, "the whole HELLO")],
      example.prologue,
    ),
    "client handshake": layout(
      [u8(20), variable("rest", example.firstMessage, "Noise message 1, whose payload is the AUTH")],
      example.clientHandshake,
    ),
    "gateway handshake": layout(
      [
        u8(6),
        variable(
          "rest",
          example.secondMessage,
          `Noise message 2, whose payload is WELCOME: the single byte ${encodeWelcome()[0]}`,
        ),
      ],
      example.gatewayHandshake,
    ),
  };
}

function encryptedFrame(): string {
  const keys = crypto.hkdf(example.noiseKeys.send, EMPTY, utf8("quorate/frame-keys/1"), 96);
  const cipher = createCipheriv("aes-256-ctr", keys.subarray(32, 64), new Uint8Array(16));
  const tables = [example.sealedRequest, example.sealedAgain].map((sealed, index) => {
    const covered = [
      u53(index + 1, "the number of this frame in its direction, from 1"),
      variable("rest", cipher.update(example.requestFrame), "the frame, encrypted with AES-256-CTR"),
    ];
    const mac = hmac(keys.subarray(0, 32), joined(covered)).slice(0, MAC_BYTES);
    return layout([fixed(mac, "MAC of number ‖ encrypted frame"), ...covered], sealed);
  });
  return tables[0] ?? "";
}

function requests(): Record<string, string> {
  const [ownMac = ""] = example.macs;
  requireEqual(hmac(sharedKey("client-to-replica"), example.requestInput).slice(0, MAC_BYTES), ownMac);
  const envelope = (flags: number, meaning: string): Field[] => [
    u32(0, "the client's view id"),
    u32(EVERYBODY, `\`${EVERYBODY.toString(16)}\`: every replica sends the full result`),
    u8(flags, `${flags}: ${meaning}`),
    fixed(example.clientKeys, "the client's `signKey` ‖ `boxKey`"),
  ];
  return {
    REQUEST: layout(
      [u8(18), sized(example.envelope, "envelope"), variable("rest", example.request, "request")],
      example.requestFrame,
    ),
    request: layout(
      [
        ascii("QRQ1"),
        fixed(cluster, "cluster id"),
        fixed(clientId, "client id"),
        u53(session, "session number, as in the AUTH"),
        u53(1, "sequence number, at least 1"),
        u53(1, "`ackedBelow`"),
        u8(REQUEST_KINDS.indexOf("ordered"), `kind: ${numbered(REQUEST_KINDS)}`),
        u53(0, "deadline in the cluster's time, in ms since 1970; 0 for none"),
        counted("u32", [[sized(example.command, "")]], "commands; at least one"),
      ],
      example.request,
    ),
    envelope: layout(
      [
        ...envelope(1, "has the keys"),
        counted(
          "u8",
          example.macs.map((mac) => [fixed(mac, "")]),
          "for each member, in order of id: MAC of the *request statement*, with its key for `client-to-replica`",
        ),
      ],
      example.envelope,
    ),
    "signed envelope": layout(
      [
        ...envelope(3, "has the keys, and is signed"),
        fixed(example.signature, "the client's signature of the request statement"),
        fixed(ownMac, "the receiver's MAC, as above"),
      ],
      example.signedEnvelope,
    ),
    "request statement": layout(
      [
        tag("quorate/request/1", cluster),
        u32(0, "the view id of the envelope"),
        fixed(example.requestDigest, "*request digest:* SHA-256 of the request"),
      ],
      example.requestInput,
    ),
  };
}

const STATUS_MEANINGS: Readonly<Record<ReplyStatus, readonly [needs: "Q" | "W" | "-", meaning: string]>> = {
  OK: ["Q", "The commands were executed, and the result has their results."],
  SEQUENCE_CONFLICT: ["Q", "Another request has used this sequence number. This one is never executed."],
  DEADLINE: ["Q", "The deadline has passed. The request was not executed."],
  WINDOW_FULL: ["Q", "The sequence number is too far above `ackedBelow`. The outcome is unknown."],
  ACKED: ["Q", "The sequence number is below an earlier `ackedBelow`. The outcome is unknown."],
  CANCELLED: ["Q", "A request of kind `resolve` has cancelled this one. It is never executed."],
  SESSION_EXPIRED: [
    "Q",
    "The outcome is unknown, so do not repeat a write blindly. Compare only the status: each result is a u53, and they may differ. Begin a session above the W-th highest, and draw its first sequence number.",
  ],
  BUSY: ["W", "Pause, then send the same request again."],
  MUST_SIGN: ["W", "Send the same request again with a signed envelope, and sign all later ones."],
  NEWER_VIEW: ["-", "The envelope's view is older or newer than the replica's."],
  REFUSED: [
    "Q",
    "The result is a code in UTF-8, such as NOT_PERMITTED. Another replica may still order the request, so the outcome of a write is unknown.",
  ],
  NOT_READY: [
    "-",
    "This replica cannot answer the unordered request: it is recovering, a command writes, or the result is too large.",
  ],
};

function replies(): Record<string, string> {
  const header = [
    u32(0, "*header:* replica id"),
    u32(0, "*header:* the replica's view id"),
    u53(session, "*header:* session number"),
    u53(1, "*header:* sequence number"),
    u8(REQUEST_KINDS.indexOf("ordered"), "*header:* the request's kind"),
    fixed(example.requestDigest, "*header:* request digest"),
    u8(REPLY_STATUSES.indexOf("OK"), "*header:* status"),
    u53(
      example.instance,
      "*header:* position: the instance that ordered the request, or the store's revision for an unordered one",
    ),
    fixed(example.resultDigest, "*header:* *result digest:* SHA-256 of the result"),
  ];
  const mac = hmac(
    sharedKey("replica-to-client"),
    joined([tag("quorate/reply/1", cluster), fixed(clientId, ""), ...header]),
  );
  return {
    REPLY: layout(
      [
        u8(3),
        ...header,
        fixed(
          mac.slice(0, MAC_BYTES),
          "MAC of tag `quorate/reply/1` ‖ client id ‖ header, with the key for `replica-to-client`",
        ),
        u8(REPLY_BODIES.indexOf("full"), `body: ${numbered(REPLY_BODIES)}`),
        variable("rest", example.result, "the result if the body is `full`, otherwise empty"),
      ],
      example.reply,
    ),
    statuses: table(
      ["status", "name", "needs", "meaning"],
      REPLY_STATUSES.map((name, index) => [index, name, ...STATUS_MEANINGS[name]]),
    ),
    result: layout(
      [counted("u32", [[sized(example.written, "")]], "one result for each command, in order")],
      example.result,
    ),
    commands: tabulateVariants(commandSchema, ["put", "get", "delete"]),
    results: tabulateVariants(resultSchema, ["written", "found", "absent", "deleted", "conflict", "refused"]),
  };
}

function changes(): string {
  const member = view.members[0] as Member;
  const { id, signKey, boxKey } = member;
  const keys = [fixed(signKey, "`signKey`"), fixed(boxKey, "`boxKey`")];
  const address = describeAddress(member);
  const ready = { instance: 1, root: cluster, signature: example.signature };
  const proof = fixed(joined([u53(1), fixed(cluster, ""), fixed(ready.signature, "")]), "READY");
  const [old, added] = [u32(id, "id"), [u32(id, "new id"), ...keys, address, proof]];
  const rows: Readonly<Record<Change["type"], readonly [Change, readonly Field[], string]>> = {
    add: [{ type: "add", member, ready }, added, "adds the member; `idsBelow` becomes its id + 1"],
    remove: [{ type: "remove", id }, [old], "removes the member"],
    replace: [
      { type: "replace", id, member, ready },
      [old, ...added],
      "removes the first member, and adds the second as above",
    ],
    setF: [{ type: "setF", f: 2 }, [u32(2, "f")], "sets f"],
    setAddress: [{ type: "setAddress", id, address: member }, [old, address], "sets the member's host and ports"],
    rotateKey: [{ type: "rotateKey", id, signKey, boxKey, ready }, [old, ...keys, proof], "sets the member's keys"],
    administrators: [
      { type: "administrators", keys: [signKey], threshold: 1 },
      [u8(1, "threshold"), counted("u8", [[fixed(signKey, "")]], "keys")],
      "sets the threshold and the administrators; the keys keep their order in the view's digest",
    ],
  };
  const lines = Object.values(rows).map(([change, fields, effect], number) => {
    const encoded = encodeReconfiguration({ expected: cluster, resulting: cluster, change });
    requireEqual(joined([u8(number), ...fields]), encoded.subarray(2 * cluster.length));
    return [number, fields.map(({ type, meaning }) => (meaning ? `${meaning} (${type})` : type)).join(", "), effect];
  });
  return table(["type", "fields", "effect"], lines);
}

function views(): Record<string, string> {
  const chain = followLinks(crypto, ViewChain.of(view), [example.link, example.secondLink]);
  requireEqual(chain instanceof ViewChain ? chain.newest.digest : "", example.grownView.digest);
  const members = view.members.map((member) => [
    u32(member.id),
    fixed(member.signKey, ""),
    fixed(member.boxKey, ""),
    sized(member.host, ""),
    ...[member.clientPort, member.peerPort, member.adminPort].map((port) => u32(port)),
  ]);
  return {
    view: hashed(
      [
        tag("quorate/view/1", cluster),
        u32(0, "view id"),
        u8(0, "mode: 0 bft, 1 cft"),
        u32(view.f, "f"),
        u32(0, "rotation"),
        counted(
          "u32",
          members,
          "members in order of id: `id`, `signKey`, `boxKey`, `host` in UTF-8, `clientPort`, `peerPort`, `adminPort`",
        ),
        counted(
          "u32",
          view.administrators.map((key) => [sized(key, "")]),
          "the administrators' keys",
        ),
        u32(1, "`administratorThreshold`"),
        u32(view.idsBelow, "`idsBelow`"),
      ],
      view.digest,
    ),
    FETCH_LINKS: layout([u8(19), u32(0, "the client's view id")], encodeFetchLinks(0)),
    LINKS: layout(
      [
        u8(4),
        u32(0, "the view id of the FETCH_LINKS"),
        counted(
          "u8",
          [[sized(example.link, "")]],
          `view links from that view on; at most ${limits.LINKS_PER_ANSWER_MAX}`,
        ),
      ],
      encodeLinks(0, [example.link]),
    ),
    ...viewLink(),
    ...signedInputs(),
    changes: changes(),
  };
}

/** A view link and what it contains. */
function viewLink(): Record<string, string> {
  const { place, signed } = example;
  const signatures = signed.signatures.map(({ key, signature }) => [fixed(key, ""), fixed(signature, "")]);
  const votes = example.votes.map(({ replica, signature }) => [u32(replica), fixed(signature, "")]);
  return {
    "view link": layout(
      [
        ascii("QLN1"),
        u53(place.instance, "instance"),
        u32(place.regency, "regency"),
        fixed(place.previous, "the previous history digest"),
        sized(place.batch, "batch"),
        counted("u8", votes, "votes in order of id: replica id, signature of the *accept statement*"),
      ],
      example.link,
    ),
    batch: layout(
      [
        fixed("QBT1", "`QBT1` or `QBT5`"),
        u53(place.instance, "instance, as in the view link"),
        u53(example.timeMs, "time in ms since 1970"),
        counted(
          "u32",
          [[sized(example.administering, "")]],
          "exactly one request, of kind `administer`, whose only command is a *signed statement*",
        ),
      ],
      example.batch,
    ),
    "signed statement": layout(
      [
        u8(1, "1, for RECONFIGURE"),
        u53(signed.number, "number"),
        u53(signed.notAfterMs, "expiry in ms since 1970"),
        sized(
          example.body,
          "the digest of the current view (32 bytes), that of the next view (32 bytes), and a *change*",
        ),
        counted("u8", signatures, "administrators' keys and signatures"),
        variable("rest", EMPTY, "empty, or a READY"),
      ],
      example.statement,
    ),
  };
}

/** What the signatures in a view link cover. */
function signedInputs(): Record<string, string> {
  const { place, signed } = example;
  return {
    "administrators' input": layout(
      [
        tag("quorate/administer/1", cluster),
        u8(1, "1, for RECONFIGURE"),
        u53(signed.number, "number"),
        u53(signed.notAfterMs, "expiry"),
        sized(example.body, "the two digests and the change"),
      ],
      example.administratorInput,
    ),
    "history digest": hashed(
      [
        tag("quorate/history/1", cluster),
        u53(place.instance, "instance"),
        fixed(place.previous, "the previous history digest"),
        fixed(crypto.sha256(place.batch), "SHA-256 of the batch"),
      ],
      example.historyDigest,
    ),
    "accept statement": layout(
      [
        tag("quorate/accept/1", cluster),
        u32(0, "the current view id"),
        u32(place.regency, "regency"),
        u53(place.instance, "instance"),
        fixed(example.historyDigest, "history digest"),
      ],
      example.acceptInput,
    ),
  };
}

const CLOSE_MEANINGS: Readonly<Record<keyof typeof CLOSE_CODES, string>> = {
  BAD_FRAME: "a frame or request is malformed, or has a wrong MAC or signature",
  UNAUTHENTICATED: "the handshake failed or took too long",
  NOT_A_CLIENT: "this identity has no rights, or no longer has them",
  TOO_SLOW: "the client does not read its replies; with megabytes unread, the connection may be cut without a code",
  SUPERSEDED: "a newer connection has the same client and session",
  TOO_MANY_CONNECTIONS: "the replica, or this client's share of it, is full",
  FLOOD: "the client ignored BUSY; it may reconnect later",
  GOING_AWAY: "the replica stops, or enters another view",
};

function bounds(): Record<string, string> {
  const rows = [
    ["key, in bytes; at least 1", limits.KEY_BYTES_MAX],
    ["value, in bytes", limits.VALUE_BYTES_MAX],
    ["request, in bytes", limits.REQUEST_BYTES_MAX],
    ["commands in a request", limits.REQUEST_COMMANDS_MAX],
    ["WebSocket message from a replica, in bytes", limits.FRAME_BYTES_MAX],
    ["ordered sequence numbers from `ackedBelow` on", limits.SESSION_WINDOW],
    ["handshake, in ms", limits.HANDSHAKE_MS_MAX],
    ["silence, in ms; the answer to the replica's WebSocket ping ends it", limits.IDLE_CONNECTION_MS_MAX],
  ] as const;
  const codes = Object.entries(CLOSE_CODES).map(([name, code]) => [
    code,
    name,
    CLOSE_MEANINGS[name as keyof typeof CLOSE_CODES],
  ]);
  return {
    limits: table(
      ["what", "at most"],
      rows.map(([what, most]) => [what, most.toLocaleString("en")]),
    ),
    "close codes": table(["code", "name", "cause"], codes),
  };
}

function vectors(): string {
  const values = {
    "client id": clientId,
    "replica 0 boxKey": example.gateway.boxKey,
    "key for connect": sharedKey("connect"),
    HELLO: example.hello,
    AUTH: example.auth,
    "client handshake": example.clientHandshake,
    "gateway handshake": example.gatewayHandshake,
    "Noise key, client to replica": example.noiseKeys.send,
    "frame keys, client to replica": crypto.hkdf(example.noiseKeys.send, EMPTY, utf8("quorate/frame-keys/1"), 96),
    "get sky": encodeCommand({ type: "get", key: utf8("sky") }),
    "put sky=blue": example.command,
    "request digest": example.requestDigest,
    REQUEST: example.requestFrame,
    "REQUEST, encrypted as frame 1": example.sealedRequest,
    "REQUEST, encrypted as frame 2": example.sealedAgain,
    "signed envelope for replica 0": example.signedEnvelope,
    REPLY: example.reply,
    "REPLY, encrypted as frame 1": example.sealedReply,
    "digest of view 0": view.digest,
    "view link": example.link,
    "digest of view 1": example.nextView.digest,
    "second view link": example.secondLink,
    "digest of view 2": example.grownView.digest,
  };
  return formatVectors(values);
}

export function blocks(): Readonly<Record<string, string>> {
  return {
    ...handshake(),
    "encrypted frame": encryptedFrame(),
    ...requests(),
    ...replies(),
    ...views(),
    ...bounds(),
    vectors: vectors(),
  };
}
