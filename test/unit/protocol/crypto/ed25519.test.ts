// Tier: slow-unit
/** Signature verification gives the same result on every version of Node.js (decision 045). */
import { describe, expect, it } from "vitest";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import type { Crypto } from "../../../../protocol/crypto/contract.ts";
import { isSmallOrder } from "../../../../protocol/crypto/ed25519.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { portableCrypto } from "../../../../protocol/crypto/portable.ts";
import { changedView } from "../../../../protocol/membership/next-view.ts";
import { type Change, readyStatement } from "../../../../protocol/membership/reconfiguration.ts";
import { encodeLink, followLinks, ViewChain } from "../../../../protocol/membership/view-chain.ts";
import { certificateChecks, isVerified, type SignatureCheck } from "../../../../protocol/ordering/certificate.ts";
import { writeStatement } from "../../../../protocol/ordering/messages.ts";
import { serverCrypto } from "../../../../server/ports/sodium.ts";
import { threadPoolVerifier } from "../../../../server/ports/verifier.ts";
import { sampled } from "../../../support/soak.ts";
import { Reconfigured } from "../view-fixture.ts";
import { neutralSignature, SMALL_ORDER_ENCODINGS, signatureVectors } from "./signature-vectors.ts";

const vectors = signatureVectors();
const IMPLEMENTATIONS: readonly (readonly [string, Crypto])[] = [
  ["the Node.js backend", nodeCrypto],
  ["the libsodium backend", serverCrypto],
  ["the browser backend", portableCrypto],
];

const onThreadPool = (checks: readonly SignatureCheck[]): Promise<readonly boolean[]> =>
  new Promise((resolve) => threadPoolVerifier(checks, resolve));

describe("the check for small-order Ed25519 points", () => {
  it("recognises all 14 encodings of small-order points, and none of them with a flipped bit", () => {
    expect(SMALL_ORDER_ENCODINGS).toHaveLength(14);
    for (const encoding of SMALL_ORDER_ENCODINGS) {
      expect(isSmallOrder(encoding)).toBe(true);
      for (let at = 0; at < 32; at++) {
        const other = Uint8Array.from(encoding, (byte, index) => (index === at ? byte ^ 0x10 : byte));
        expect(isSmallOrder(other)).toBe(false);
      }
    }
  });
});

describe("an Ed25519 signature received directly from its signer", () => {
  const wanted = vectors.map(({ holds, small }) => holds && !small);

  it("is tested with valid and invalid vectors, both with and without small-order points", () => {
    const kinds = new Set(vectors.map(({ holds, small }) => `${holds} ${small}`));
    expect(kinds.size).toBe(4);
  });

  for (const [name, crypto] of IMPLEMENTATIONS) {
    it(`is accepted by ${name} only if it verifies and has no small-order point`, () => {
      const verdicts = vectors.map(({ publicKey, message, signature }) => crypto.verify(publicKey, message, signature));
      expect(verdicts).toEqual(wanted);
    });
  }

  it("is accepted by the thread pool verifier only if it verifies and has no small-order point", async () => {
    const checks = vectors.map(({ publicKey, message, signature }) => ({ publicKey, statement: message, signature }));
    expect(await onThreadPool(checks)).toEqual(wanted);
  });
});

describe("an Ed25519 signature relayed by another replica", () => {
  const relayed = sampled(5, vectors);
  const wanted = relayed.map(({ holds }) => holds);

  for (const [name, crypto] of IMPLEMENTATIONS) {
    it(`is accepted by ${name} if it verifies, even with small-order points`, () => {
      const verdicts = relayed.map((one) => crypto.verifyRelayed(one.publicKey, one.message, one.signature));
      expect(verdicts).toEqual(wanted);
    });
  }

  it("is accepted by the thread pool verifier if it verifies, even with small-order points", async () => {
    const checks = relayed.map(({ publicKey, message, signature }) => {
      const check: SignatureCheck = { publicKey, statement: message, signature, relayed: true };
      return check;
    });
    expect(await onThreadPool(checks)).toEqual(wanted);
  });
});

describe("signatures with small-order points that older releases accepted", () => {
  const world = new Reconfigured({ n: 4 });
  const { genesis } = world;
  /** Replica 3 signs with the neutral point as R; the others sign normally. */
  const votesOn = (statement: Uint8Array) =>
    [0, 1, 3].map((replica) => {
      const { signSeed, signKey } = world.identities.get(replica) as { signSeed: Uint8Array; signKey: Uint8Array };
      const small = replica === 3;
      return {
        replica,
        signature: small ? neutralSignature(signSeed, signKey, statement) : nodeCrypto.signer(signSeed)(statement),
      };
    });

  it("stay valid in a WRITE certificate", async () => {
    const place = { view: 0, regency: 1, instance: 5, digest: nodeCrypto.sha256(utf8("a batch")) };
    const certificate = { ...place, votes: votesOn(writeStatement(genesis.cluster, place)) };
    const checks = certificateChecks(genesis, certificate) as SignatureCheck[];
    for (const [, crypto] of IMPLEMENTATIONS) expect(checks.every((check) => isVerified(crypto, check))).toBe(true);
    expect(await onThreadPool(checks)).toEqual([true, true, true]);
  });

  it("stay valid in an already decided join of a replica, but are refused in a new one", () => {
    const change = world.adding(genesis, 4) as Extract<Change, { type: "add" }>;
    const made = changedView(nodeCrypto, genesis, { change, instance: 100 });
    if ("refused" in made) throw new Error(made.refused);
    const { instance, root } = change.ready as NonNullable<typeof change.ready>;
    const { signSeed, signKey } = world.identities.get(4) as { signSeed: Uint8Array; signKey: Uint8Array };
    const statement = readyStatement(genesis.cluster, {
      view: genesis.digest,
      member: change.member,
      instance,
      root,
    });
    const signature = neutralSignature(signSeed, signKey, statement);
    const crafted: Change = { ...change, ready: { instance, root, signature } };
    const batch = world.batchBytes(genesis, crafted, { resulting: made.view.digest });
    const link = world.link(genesis, batch);
    for (const [, crypto] of IMPLEMENTATIONS) {
      // The change is refused before administrators sign it, but one that was already decided is still executed.
      expect(changedView(crypto, genesis, { change: crafted, instance: 100 })).toEqual({ refused: "READY_SIGNATURE" });
      const chain = followLinks(crypto, ViewChain.of(genesis), [encodeLink(link)]);
      expect(chain).toMatchObject({ newest: { digest: made.view.digest } });
    }
  });
});

it("the libsodium crypto backend has its own Ed25519 signer, which produces the same signatures as node:crypto", () => {
  expect(serverCrypto.signer).not.toBe(nodeCrypto.signer);
  const seed = new Uint8Array(32).fill(7);
  for (const data of [new Uint8Array(0), utf8("a statement"), new Uint8Array(100_000)]) {
    expect(Buffer.from(serverCrypto.signer(seed)(data))).toEqual(Buffer.from(nodeCrypto.signer(seed)(data)));
  }
});
