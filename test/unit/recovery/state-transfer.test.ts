// Tier: slow-unit
/** Collaborative state transfer against honest, lying, slow and missing members (protocol section 6). */
import { describe, expect, it } from "vitest";
import { CHUNK_BYTES_MIN } from "../../../protocol/base/limits.ts";
import type { Message } from "../../../protocol/ordering/messages.ts";
import { Offers } from "../../../server/recovery/offers.ts";
import type { TransferPort } from "../../../server/recovery/transfer-contract.ts";
import { variants } from "../../support/soak.ts";
import { cluster, flipped, lying } from "./cluster.ts";
import { crypto, History, signedRoot, viewOfSize } from "./history.ts";
import { Peer } from "./peer.ts";
import { heldChunks, Run } from "./run.ts";

const IDLE_PORT: TransferPort = {
  nowUs: () => 0,
  linkBytesPerSMin: 1,
  send: () => undefined,
  verify: () => undefined,
  blame: () => undefined,
};

describe("state transfer", () => {
  it.each(variants([1, 2], [3]))(
    "f = %i: fetches the correct state from a single peer's checkpoint when all peers are correct",
    (f) => {
      const { run, history } = cluster(f, []);
      run.until(20);
      expect(run.right).toBe(true);
      expect(run.accepted?.place.instance).toBeGreaterThanOrEqual(history.length - 100);
      expect(run.accepted?.certificate?.instance ?? 0).toBeLessThanOrEqual(run.accepted?.place.instance ?? 0);
      expect(run.donors).toHaveLength(1);
      expect(run.blamed).toEqual([]);
    },
  );

  it.each(variants([1, 2], [3]))("f = %i: fetches the correct state with f peers down", (f) => {
    const down = Array.from({ length: f }, () => ({ down: true }));
    const { run } = cluster(f, down);
    expect(run.until(30).right).toBe(true);
  });

  it("f = 0: accepts a checkpoint that matches the certified log, without comparing state hashes", () => {
    const history = new History(viewOfSize(2, 0), 50);
    const peers = [new Peer({ id: 0, history, checkpoints: [20] })];
    const run = new Run({ history, self: 1, peers }).until(10);
    expect(run.right).toBe(true);
    expect(run.of("computeRoot")).toEqual([]);
  });

  it("asks the peers to take a checkpoint if none has one", () => {
    const { run } = cluster(1, [{ checkpoints: [] }, { checkpoints: [] }, { checkpoints: [] }]);
    expect(run.until(20).right).toBe(true);
    expect(run.sent("FETCH_OFFER").some(({ message }) => message.rootsFrom === 400)).toBe(true);
  });

  it("falls back to replaying the log, where possible, if no peer has a checkpoint newer than the local state", () => {
    const { run, history } = cluster(1, [], { position: 400, optional: true });
    run.until(5);
    expect(history.length).toBe(400);
    expect(run.of("needless")).toHaveLength(1);
    expect(cluster(1, [], { position: 400 }).run.until(5).of("needless")).toEqual([]);
  });

  it("waits longer before falling back to replaying the log if no peer has answered", () => {
    const silent = { down: true };
    const { run } = cluster(1, [silent, silent, silent], { optional: true });
    expect(run.until(15).of("needless")).toEqual([]);
    expect(run.until(10).of("needless")).toHaveLength(1);
  });

  it("falls back to replaying the log after a delay if no peer offers a checkpoint", () => {
    const silent = lying("OFFER", (m) => ({ ...m, checkpoints: [], roots: [] }));
    const { run } = cluster(1, [{ lie: silent }, { lie: silent }, { lie: silent }], { optional: true });
    expect(run.until(18).of("needless")).toEqual([]);
    expect(run.until(4).of("needless")).toHaveLength(1);
  });

  it("falls back to replaying the log, where possible, if no second peer's state hash can confirm the checkpoint", () => {
    const rootless = { checkpoints: [60], height: 100, neverTakes: true };
    const setups = [{ checkpoints: [150] }, rootless, rootless];
    const { run } = cluster(1, setups, { optional: true, position: 100 });
    expect(run.until(8).of("needless")).toEqual([]);
    expect(run.until(12).of("needless")).toHaveLength(1);
    expect(run.donors).toEqual([0]);
    const empty = cluster(1, setups, { position: 100 }).run.until(40);
    expect(empty.of("needless"), "a replica that cannot use the log keeps waiting").toEqual([]);
    expect(empty.accepted).toBeNull();
  });

  it("treats a vote certificate for an instance as proof only that the previous instance was decided", () => {
    const { run, history } = cluster(1, [{ height: 300 }, { height: 300 }, { height: 300 }]);
    expect(run.transfer.state.target).toBe(0);
    const certificate = history.certificate(300);
    const offers = new Offers(viewOfSize(4, 1), () => viewOfSize(4, 1), IDLE_PORT);
    offers.proven(certificate);
    expect(offers.target).toBe(299);
  });

  it("keeps a vote certificate for a batch that it has fetched, but never one for a later batch", () => {
    const { run } = cluster(1, [{ height: 390, logFirst: 1_000 }]);
    expect(run.until(20).accepted).toMatchObject({ place: { instance: 399 }, certificate: { instance: 390 } });
    const { run: all } = cluster(1, []);
    expect(all.until(20).accepted).toMatchObject({ place: { instance: 399 }, certificate: null });
  });

  it("reaches an idle cluster's last instance through matching state hashes, without STATUS heartbeats", () => {
    const { run, history } = cluster(1, [{ checkpoints: [150] }, { checkpoints: [] }, { down: true }], {
      withoutStatus: true,
    });
    run.until(120);
    expect(run.right).toBe(true);
    expect(run.accepted?.place.instance).toBe(history.length);
  });

  it("accepts f+1 signed STATUS heartbeats as proof of an idle cluster's last instance", () => {
    const { run, history } = cluster(1, [{ roots: [400] }, { roots: [400] }, { roots: [400] }]);
    run.until(20);
    expect(run.right).toBe(true);
    expect(run.accepted?.place.instance).toBe(history.length);
  });

  it("completes while the cluster keeps deciding and the peers' state hashes keep changing", () => {
    const { run, history, peers } = cluster(1, [
      { checkpoints: [300] },
      { checkpoints: [280], neverTakes: true },
      { checkpoints: [260], neverTakes: true },
    ]);
    let ticks = 0;
    run.until(60, () => {
      history.grow(history.length + 20);
      // Roots come long after their instance, as images take time.
      if (++ticks % 50 === 0) for (const peer of peers) peer.roots = [history.length - 200, ...peer.roots].slice(0, 4);
    });
    expect(run.right).toBe(true);
    expect(run.accepted?.place.instance).toBeGreaterThan(300);
  });

  it("chooses only a checkpoint that is newer than the local state", () => {
    const { run } = cluster(1, [], { position: 170 });
    run.until(20);
    expect(run.right).toBe(true);
    expect(run.of("chosen")[0]?.header.instance).toBeGreaterThan(170);
  });
});

describe("fetching the log during state transfer", () => {
  it("uses several peers in parallel, but not the one that sends the checkpoint", () => {
    const { run } = cluster(2, [], { length: 3000 });
    run.until(20);
    const [donor] = run.donors;
    const asked = new Set(run.sent("FETCH_HISTORY").map(({ to }) => to));
    expect(asked.size).toBeGreaterThanOrEqual(4);
    expect(asked.has(donor as number)).toBe(false);
    const first = run.sent("FETCH_HISTORY").slice(0, 4);
    expect(new Set(first.map(({ message }) => message.from)).size).toBe(4);
  });

  it("uses the peer that sends the checkpoint if no other peer has the log", () => {
    const { run } = cluster(1, [{ logFirst: 390 }, {}, { logFirst: 390 }]);
    run.until(40);
    expect(run.right).toBe(true);
    expect(run.sent("FETCH_HISTORY").some(({ to }) => to === run.donors[0])).toBe(true);
  });

  it("completes although one peer sends only empty answers, and never asks it for the same or an earlier instance again", () => {
    // The others are silent at first, so that the peer with the empty answers is the only idle one.
    let silent = true;
    const late = { lie: lying("HISTORY", (m) => (silent ? null : m)) };
    const empty = { lie: lying("HISTORY", (m) => ({ ...m, batches: [], proof: null })) };
    const { run, peers } = cluster(1, [late, empty, late]);
    run.until(5);
    silent = false;
    run.until(60);
    expect(run.right).toBe(true);
    const froms = peers[1]?.asked.flatMap((message) => (message.type === "FETCH_HISTORY" ? [message.from] : [])) ?? [];
    expect(froms).not.toEqual([]);
    expect(froms).toEqual([...new Set(froms)].sort((a, b) => a - b));
  });

  it("switches from a silent peer to another one", () => {
    const { run } = cluster(1, [{ lie: lying("HISTORY", () => null) }, {}, {}]);
    expect(run.until(20).right).toBe(true);
  });

  it.each([
    ["a modified batch", lying("HISTORY", (m) => ({ ...m, batches: m.batches.map(flipped) })), "HISTORY_CHAIN"],
    [
      "a wrong previous digest",
      lying("HISTORY", (m) => ({ ...m, previous: m.proof?.certificate.digest ?? "" })),
      "HISTORY_CHAIN",
    ],
    [
      "a forged certificate",
      lying("HISTORY", (m) => {
        if (!m.proof) return m;
        const { certificate } = m.proof;
        const votes = certificate.votes.map((vote) => ({ ...vote, signature: flipped(vote.signature) }));
        return { ...m, proof: { ...m.proof, certificate: { ...certificate, votes } } };
      }),
      "HISTORY_CERTIFICATE",
    ],
    [
      "a certificate with too few votes",
      lying("HISTORY", (m) => {
        if (!m.proof) return m;
        const { certificate } = m.proof;
        return { ...m, proof: { ...m.proof, certificate: { ...certificate, votes: certificate.votes.slice(1) } } };
      }),
      "HISTORY_CHAIN",
    ],
  ] as const)("reports and stops asking a peer that sends %s", (_name, lie, code) => {
    const { run, peers } = cluster(1, [{ lie }, {}, {}]);
    run.until(20);
    expect(run.right).toBe(true);
    expect(run.blamed).toEqual([`0 ${code}`]);
    expect(peers[0]?.count("FETCH_HISTORY")).toBe(1);
  });

  it("completes with a small limit on the log buffer", () => {
    const { run } = cluster(1, [], { length: 3000, logBufferBytesMax: 64 * 1024 });
    expect(run.until(60).right).toBe(true);
  });
});

describe("state transfer with Byzantine peers", () => {
  const confirmers = { roots: [300] };

  it.each([
    ["chunk", lying("CHUNK", (m) => ({ ...m, chunk: flipped(m.chunk) })), "CHUNK_DIGEST"],
    ["manifest", lying("MANIFEST", (m) => ({ ...m, manifest: flipped(m.manifest) })), "MANIFEST_DIGEST"],
  ] as const)(
    "reports a peer that sends a corrupt checkpoint %s, and switches to the next peer",
    (_name, lie, code) => {
      const { run } = cluster(1, [{ lie }, confirmers, confirmers]);
      run.until(20);
      expect(run.right).toBe(true);
      expect(run.donors).toEqual([0, 1]);
      expect(run.blamed).toEqual([`0 ${code}`]);
    },
  );

  it("keeps the verified chunks from a peer that sends a corrupt one, and fetches only the rest elsewhere", () => {
    const lie = lying("CHUNK", (m) => (m.index < 2 ? m : { ...m, chunk: flipped(m.chunk) }));
    const same = { checkpoints: [180] };
    // Member 1 offers the checkpoint only after the drop, or it would send chunks from the start.
    const late = {
      ...same,
      lie: lying("OFFER", (offer): Message => (run.dropped.length > 0 ? offer : { ...offer, checkpoints: [] })),
    };
    const { run, peers, history } = cluster(
      1,
      [{ ...same, lie }, late, { checkpoints: [170] }].map((setup) => ({ ...setup, logFirst: 181, neverTakes: true })),
    );
    run.until(20);
    expect(run.right).toBe(true);
    expect(run.donors).toEqual([0, 1]);
    expect(run.blamed).toEqual(["0 CHUNK_DIGEST"]);
    const fetched = peers[1]?.asked.flatMap((message) => (message.type === "FETCH_CHUNK" ? [message.index] : []));
    expect(fetched).toEqual([...history.image(180).chunks.keys()].slice(2));
  });

  it("drops a peer whose forged checkpoint contradicts the state hashes of f+1 other peers", () => {
    const { run } = cluster(1, [{ extra: { evil: "1" } }, confirmers, confirmers]);
    run.until(20);
    expect(run.right).toBe(true);
    expect(run.dropped).toEqual(["0 CHECKPOINT_ROOT"]);
    expect(run.of("dropped")).toHaveLength(1);
  });

  it("drops a peer whose claimed checkpoint instance contradicts the certified log", () => {
    const { run } = cluster(1, [{ heightLie: 50 }, confirmers, confirmers]);
    run.until(20);
    expect(run.right).toBe(true);
    expect(run.dropped).toEqual(["0 CHECKPOINT_HISTORY"]);
  });

  it("drops a peer whose checkpoint timestamp is later than the batches after it", () => {
    const lie = lying("OFFER", (m) => ({
      ...m,
      checkpoints: m.checkpoints.map((header) => ({ ...header, timestampMs: 9_000_000 })),
    }));
    const { run } = cluster(1, [{ lie }, confirmers, confirmers]);
    run.until(20);
    expect(run.right).toBe(true);
    expect(run.dropped).toEqual(["0 CHECKPOINT_TIME"]);
  });

  it("does not fetch a checkpoint with an inflated size", () => {
    const lie = lying("OFFER", (m) => ({
      ...m,
      checkpoints: m.checkpoints.map((header) => ({ ...header, bytes: header.bytes * 100, chunks: 90_000 })),
    }));
    const { run, peers } = cluster(1, [{ lie }, confirmers, confirmers]);
    run.until(20);
    expect(run.right).toBe(true);
    expect(peers[0]?.count("FETCH_MANIFEST")).toBe(0);
  });

  it("f = 2: rejects a forged state that its sender and a colluding peer both sign", () => {
    const evil = { extra: { evil: "1" } };
    const { run } = cluster(2, [
      { ...evil, checkpoints: [250] },
      { ...evil, checkpoints: [240], roots: [300] },
      { roots: [300] },
    ]);
    run.until(60);
    expect(run.right).toBe(true);
    expect(run.donors[0]).toBe(0);
    expect(run.donors.at(-1)).toBeGreaterThan(1);
    expect(run.blamed).toContain("0 CHECKPOINT_ROOT");
  });

  it("keeps a checkpoint although a state hash below the confirmed instance differs, and blames nobody", () => {
    const { run } = cluster(1, [{}, { roots: [300], rootExtra: { evil: "1" } }, { roots: [350] }]);
    run.until(20);
    expect(run.right).toBe(true);
    expect(run.donors).toEqual([0]);
    expect(run.blamed).toEqual([]);
  });

  it("ignores state hashes with bad signatures and reports their sender", () => {
    const lie = lying("OFFER", (m) => ({
      ...m,
      roots: m.roots.map((root) => ({ ...root, signature: flipped(root.signature) })),
    }));
    const { run } = cluster(1, [{}, { lie }, { roots: [350] }]);
    run.until(20);
    expect(run.right).toBe(true);
    expect(run.blamed).toEqual(["1 ROOT_SIGNATURE"]);
  });

  it("does not try to catch up to an instance that a forged certificate claims", () => {
    const lie = lying("OFFER", (m) => {
      if (!m.newest) return m;
      return { ...m, decided: 10_000_000, newest: { ...m.newest, instance: 10_000_000 } };
    });
    const { run } = cluster(1, [{}, { lie }, {}]);
    run.until(20);
    expect(run.right).toBe(true);
    expect(run.blamed).toEqual(["1 OFFER_CERTIFICATE"]);
    expect(run.transfer.state.target).toBeLessThan(1000);
  });

  it("does not wait to compare a state hash claimed for an instance far beyond the last decided one", () => {
    const { run, peers } = cluster(1, [{ checkpoints: [180] }, { checkpoints: [160] }, { down: true }]);
    const far = peers[1] as Peer;
    run.until(30, (current) => {
      if (current.nowUs > 0) return;
      current.deliver(far.id, {
        type: "ROOT",
        view: 0,
        regency: 0,
        ...signedRoot(far.id, 9_000_000, crypto.sha256(new Uint8Array(1))),
      });
    });
    expect(run.right).toBe(true);
  });
});

describe("state transfer with unresponsive checkpoint sources", () => {
  it("switches from a stalled peer to the next, without fetching the same chunks again", () => {
    let chunks = 0;
    const lie = lying("CHUNK", (m) => (++chunks > 1 ? null : m));
    const { run, peers, history } = cluster(1, [{ lie }, { roots: [300] }, { roots: [300] }]);
    run.until(30);
    expect(run.right).toBe(true);
    expect(run.dropped).toEqual(["0 STALLED"]);
    const all = history.image(peers[1]?.checkpoints[0] ?? 0).chunks.length;
    expect(peers[1]?.count("FETCH_CHUNK")).toBe(all - 1);
  });

  it("switches to the next peer, without reporting a fault, if a checkpoint is no longer available", () => {
    const { run, peers } = cluster(1, [{}, { roots: [300] }, { roots: [300] }]);
    run.until(20, (current) => {
      const [donor] = peers;
      if (donor && current.nowUs >= 1_000_000) return;
      if (donor && donor.count("FETCH_MANIFEST") === 0)
        donor.options.lie = lying("MANIFEST", (m) => ({ ...m, manifest: new Uint8Array(0) }));
    });
    expect(run.right).toBe(true);
    expect(run.dropped).toEqual(["0 CHECKPOINT_GONE"]);
    expect(run.blamed).toEqual([]);
  });

  it("fetches the same checkpoint from another peer if the first one no longer has it", () => {
    const idle = { checkpoints: [400], neverTakes: true };
    const lie = lying("MANIFEST", (m) => ({ ...m, manifest: new Uint8Array(0) }));
    const { run, history } = cluster(1, [{ ...idle, lie }, idle, idle]);
    run.until(30);
    expect(run.right).toBe(true);
    expect(run.dropped).toEqual(["0 CHECKPOINT_GONE"]);
    expect(run.accepted?.place.instance).toBe(history.length);
  });

  it("retries a peer that offers a previously unavailable checkpoint again", () => {
    const idle = { checkpoints: [400], neverTakes: true };
    const silent = lying("MANIFEST", () => null);
    const { run, peers } = cluster(1, [idle, { ...idle, lie: silent }, { ...idle, lie: silent }]);
    run.until(60, (current) => {
      const [donor] = peers;
      if (!donor) return;
      const gone = current.nowUs < 3_000_000;
      donor.options.lie = lying("MANIFEST", (m) => (gone ? { ...m, manifest: new Uint8Array(0) } : m));
    });
    expect(run.right).toBe(true);
    expect(run.dropped[0]).toBe("0 CHECKPOINT_GONE");
  });

  it("resends outstanding requests at once when the source reconnects", () => {
    let lost = true;
    const lie = lying("CHUNK", (m) => (lost ? null : m));
    const { run } = cluster(1, [{ lie }, { roots: [300] }, { roots: [300] }]);
    run.until(2);
    lost = false;
    run.input({ type: "disconnected", peer: 0 });
    run.input({ type: "connected", peer: 0 });
    run.until(1);
    expect(run.right).toBe(true);
    expect(run.donors).toEqual([0]);
  });
});

describe("resuming a state transfer after a restart", () => {
  it("does not fetch checkpoint chunks again that are already on disk", () => {
    const first = cluster(1, []);
    const chunks = first.history.image(first.peers[1]?.checkpoints[0] ?? 0).chunks;
    expect(chunks.length).toBeGreaterThan(2);
    expect(chunks.slice(0, -1).every((chunk) => chunk.length >= CHUNK_BYTES_MIN)).toBe(true);
    const { run, peers } = cluster(1, [], { held: heldChunks(chunks.slice(0, 2)) });
    run.until(20);
    expect(run.right).toBe(true);
    expect(peers[1]?.count("FETCH_CHUNK")).toBe(chunks.length - 2);
  });

  it("fetches no chunks if all are already on disk, and ignores those of other checkpoints", () => {
    const first = cluster(1, []);
    const held = heldChunks(first.history.image(first.peers[1]?.checkpoints[0] ?? 0).chunks);
    for (const [digest, chunk] of heldChunks(first.history.image(7, { other: "1" }).chunks)) held.set(digest, chunk);
    const { run, peers } = cluster(1, [], { held });
    run.until(20);
    expect(run.right).toBe(true);
    expect(peers[1]?.count("FETCH_CHUNK")).toBe(0);
  });
});
