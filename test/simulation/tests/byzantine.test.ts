// Tier: simulation
import { describe, expect, it } from "vitest";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { encodeLeader } from "../../../protocol/gateway/capabilities.ts";
import { encodeCollectedReply, encodeReply } from "../../../protocol/gateway/client-frames.ts";
import { encodeBatch } from "../../../protocol/ordering/batch.ts";
import { certificateChecks } from "../../../protocol/ordering/certificate.ts";
import { decodeMessage, encodeMessage, type Message, type StopData } from "../../../protocol/ordering/messages.ts";
import { encodeEnvelope, encodeRequest } from "../../../protocol/ordering/request.ts";
import { attackerOf, TACTICS, type TacticName } from "../byzantine/attacker.ts";
import { Guild } from "../byzantine/guild.ts";
import { mutated } from "../byzantine/mutate.ts";
import type { Attacker, Outgoing } from "../contract.ts";
import { CLUSTER, coreView, GENESIS, signerOf } from "../core-replica.ts";
import { fastCrypto } from "../fast-crypto.ts";
import { seeded } from "../random.ts";

const view = coreView(4);
const place = { view: 0, regency: 1, instance: 1 };
const signature = new Uint8Array(64);
const batch = encodeBatch({ instance: 1, timestampMs: 7, requests: [] });
const digest = fastCrypto.sha256(utf8("digest"));
const request = encodeRequest({
  cluster: CLUSTER,
  client: digest,
  session: 1,
  sequence: 1,
  ackedBelow: 1,
  kind: "ordered",
  deadlineMs: 0,
  commands: [utf8("command")],
});
const withRequest = encodeBatch({ instance: 1, timestampMs: 8, requests: [request] });

const mac = "0123456789abcdef";
const envelope = encodeEnvelope({
  view: 0,
  replier: 0,
  keys: null,
  authenticator: { type: "vector", macs: mac.repeat(4) },
});
const asked = { view: 0, session: 2, sequence: 1, kind: "ordered", requestDigest: digest } as const;
const reply = {
  ...asked,
  replica: 3,
  status: "OK",
  position: 1,
  resultDigest: digest,
  body: "full",
  result: utf8("digest"),
} as const;
const authentic = (fields: Parameters<typeof encodeReply>[3]): Uint8Array =>
  encodeReply(fastCrypto, fastCrypto.macKey(signature), { cluster: CLUSTER, client: digest }, fields);
const frames = [
  authentic(reply),
  encodeCollectedReply(
    reply,
    mac,
    [0, 1].map((replica) => ({ replica, mac: utf8(mac) })),
  ),
  encodeLeader({ view: 0, regency: 0, collects: false, direct: false, full: false }),
];

/** A coalition of attackers with only replica 3, which knows the genesis digest. */
function guildOf3(): Guild {
  const guild = new Guild(view, fastCrypto);
  guild.join(3, signerOf(3));
  guild.see(0, { type: "STATUS", view: 0, regency: 0, decided: 0, digest: GENESIS, abstainingUntil: 0, signature });
  return guild;
}

function liar(name: TacticName, seed = 1): { attacker: Attacker; guild: Guild } {
  const guild = guildOf3();
  const character = { rates: new Map([[name, 1]]), consistency: 0 };
  return { guild, attacker: attackerOf({ self: 3, sign: signerOf(3), guild, random: seeded(seed), character }) };
}

function sentBy(attacker: Attacker, message: Message): Outgoing[] {
  return [0, 1, 2].flatMap((to) => [...attacker.rewrite({ to, message }, 0)]);
}

describe("the simulator's message mutator", () => {
  it("produces many different decodable variants of a message, and leaves the original unchanged", () => {
    const certificate = { ...place, digest, votes: [0, 1, 2].map((replica) => ({ replica, signature })) };
    const data: StopData = { replica: 1, record: certificate, signature };
    const messages: Message[] = [
      { type: "PROPOSE", ...place, batch, envelopes: [] },
      { type: "WRITE", ...place, digest, signature },
      { type: "STATUS", view: 0, regency: 0, decided: 3, digest, abstainingUntil: 0, signature },
      { type: "STOP", view: 0, regency: 2, named: [digest] },
      {
        type: "SYNC",
        view: 0,
        regency: 2,
        stopData: [data, { ...data, replica: 2, record: null }],
        batch,
        envelopes: [],
      },
    ];
    const random = seeded(3);
    for (const message of messages) {
      const before = Buffer.from(encodeMessage(message)).toString("hex");
      const results = new Set<string>();
      for (let round = 0; round < 200; round++) {
        const lie = mutated(message, random);
        if (!lie) continue;
        const bytes = encodeMessage(lie);
        expect(decodeMessage(bytes)).toMatchObject({ type: message.type });
        results.add(Buffer.from(bytes).toString("hex"));
      }
      results.delete(before);
      expect(results.size).toBeGreaterThan(10);
      expect(Buffer.from(encodeMessage(message)).toString("hex")).toBe(before);
    }
  });
});

describe("the simulator's Byzantine replicas", () => {
  it("equivocate as leader by proposing two valid batches, and send each follower the matching WRITE", () => {
    const { attacker, guild } = liar("equivocation");
    const proposals = sentBy(attacker, { type: "PROPOSE", view: 0, regency: 3, instance: 1, batch, envelopes: [] });
    const shown = proposals.map(({ message }) =>
      message.type === "PROPOSE" ? guild.learnBatch(message.batch, [])?.digest : null,
    );
    expect(new Set(shown).size).toBe(2);
    const own = guild.learnBatch(batch, [])?.digest ?? "";
    const writes = sentBy(attacker, guild.write(3, { regency: 3, instance: 1 }, own));
    expect(writes.map(({ message }) => ("digest" in message ? message.digest : null))).toEqual(shown);
  });

  it("complete a valid certificate by adding their own vote to the votes they observed", () => {
    const guild = guildOf3();
    const before = guild.certify(place, digest);
    expect(before).toBeNull();
    for (const from of [0, 1]) {
      const signed = new Guild(view, fastCrypto);
      signed.join(from, signerOf(from));
      guild.see(from, signed.write(from, place, digest));
    }
    const certificate = guild.certify(place, digest);
    const checks = certificate && certificateChecks(view, certificate);
    expect(checks?.length).toBe(view.quorum);
    expect(checks?.every((check) => fastCrypto.verify(check.publicKey, check.statement, check.signature))).toBe(true);
  });

  const recoveryMessages: readonly Message[] = [
    {
      type: "OFFER",
      view: 0,
      regency: 0,
      wanted: 0,
      decided: 9,
      newest: { ...place, digest, votes: [] },
      yourWrite: { regency: 0, instance: 1, digest, signature },
      logFirst: 1,
      logBytes: 1_000,
      checkpoints: [{ instance: 5, digest, timestampMs: 1, chunks: 1, bytes: 100, manifest: digest }],
      roots: [{ instance: 5, root: digest, signature }],
    },
    { type: "MANIFEST", view: 0, regency: 0, instance: 5, root: digest, manifest: new Uint8Array(36) },
    { type: "CHUNK", view: 0, regency: 0, instance: 5, root: digest, index: 0, chunk: new Uint8Array(40) },
    { type: "ROOT", view: 0, regency: 0, instance: 5, root: digest, signature },
  ];

  it("alter, drop, delay or inject at least one message under each of their attack tactics", () => {
    for (const name of Object.keys(TACTICS) as TacticName[]) {
      let marks = 0;
      for (let seed = 1; seed <= 20; seed++) {
        const { attacker, guild } = liar(name, seed);
        guild.learnBatch(batch, []);
        const messages: Message[] = [
          { type: "PROPOSE", view: 0, regency: 3, instance: 1, batch: withRequest, envelopes: [utf8("envelope")] },
          guild.write(3, place, digest),
          { type: "ACCEPT", ...place, digest },
          { type: "WRITE", ...place, instance: 2, digest, signature },
          guild.status(3, { view: 0, regency: 1, decided: 2, digest, abstainingUntil: 0 }),
          { type: "STOPDATA", view: 0, regency: 2, record: { ...place, digest, votes: [] }, signature },
          { type: "HISTORY", view: 0, regency: 0, from: 1, previous: digest, batches: [batch], proof: null },
          { type: "FORWARD", view: 0, regency: 0, request, envelope },
          { type: "REPLY_MACS", view: 0, regency: 0, instance: 1, macs: utf8(mac) },
          ...recoveryMessages,
        ];
        for (const frame of frames) {
          const honest = { frame, authentic };
          const [sent, ...more] = attacker.answer?.(honest) ?? [];
          if (sent !== honest || more.length > 0) marks++;
        }
        for (const from of [0, 1, 2]) attacker.observe(from, { type: "WRITE", ...place, digest, signature });
        for (const data of [0, 1])
          attacker.observe(data, { type: "STOPDATA", view: 0, regency: 3, record: null, signature });
        for (const message of messages) {
          const [sent, ...more] = attacker.rewrite({ to: 1, message }, 0);
          if (sent?.message !== message || more.length > 0 || sent.delayUs) marks++;
        }
        for (let times = 0; times < 10; times++) marks += attacker.idle(0).length;
      }
      expect(marks, name).toBeGreaterThan(0);
    }
  });
});
