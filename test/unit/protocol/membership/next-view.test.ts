import { describe, expect, it } from "vitest";
import { hex } from "../../../../protocol/base/bytes.ts";
import {
  LINK_BATCH_BYTES_MAX,
  READY_AGE_INSTANCES_MAX,
  REPLICA_ID_MAX,
  REPLICAS_MAX,
} from "../../../../protocol/base/limits.ts";
import { type Identity, newIdentity } from "../../../../protocol/crypto/identity.ts";
import {
  nextView,
  REFUSALS,
  type RefusalCode,
  reconfigurationResult,
} from "../../../../protocol/membership/next-view.ts";
import type { Change } from "../../../../protocol/membership/reconfiguration.ts";
import { decodeBatch, encodeBatch } from "../../../../protocol/ordering/batch.ts";
import { decodeRequest } from "../../../../protocol/ordering/request.ts";
import { type Member, memberOf, type View, viewOf } from "../../../../protocol/ordering/view.ts";
import { addressOf, crypto, type Flaws, memberFrom, Reconfigured } from "../view-fixture.ts";

/** The view that results from applying `change` to `view`. Throws if it is refused. */
function made(world: Reconfigured, view: View, change: Change, flaws: Flaws = {}): View {
  const next = nextView(crypto, view, world.batch(view, change, flaws));
  if ("refused" in next) throw new Error(next.refused);
  return next.view;
}

function refusal(world: Reconfigured, view: View, change: Change, flaws: Flaws = {}): RefusalCode | "accepted" {
  const next = nextView(crypto, view, world.batch(view, change, flaws));
  return "refused" in next ? next.refused : "accepted";
}

const sizes = ({ n, f, quorum }: View) => ({ n, f, quorum });
const ids = ({ members }: View) => members.map(({ id }) => id);

/** With keys as text. */
function shown(member: Member | undefined) {
  return member && { ...member, signKey: hex(member.signKey), boxKey: hex(member.boxKey) };
}

describe("applying membership changes (protocol section 7)", () => {
  it("grows a cluster from four replicas to seven, raises f in a separate step, and shrinks back", () => {
    const world = new Reconfigured();
    let view = world.genesis;
    for (const id of [4, 5, 6]) view = made(world, view, world.adding(view, id));
    expect(sizes(view)).toEqual({ n: 7, f: 1, quorum: 5 });
    view = made(world, view, { type: "setF", f: 2 });
    expect(sizes(view)).toEqual({ n: 7, f: 2, quorum: 5 });
    expect(refusal(world, view, { type: "remove", id: 6 })).toBe("SIZES");
    view = made(world, view, { type: "setF", f: 1 });
    for (const id of [0, 5, 3]) view = made(world, view, { type: "remove", id });
    expect(sizes(view)).toEqual({ n: 4, f: 1, quorum: 3 });
    expect(ids(view)).toEqual([1, 2, 4, 6]);
    expect(view).toMatchObject({ id: 8, cluster: world.cluster, mode: "bft", idsBelow: 7 });
    expect(refusal(world, view, { type: "remove", id: 6 })).toBe("SIZES");
  });

  it("replaces every member one by one, and never reuses a replica id", () => {
    const world = new Reconfigured();
    let view = world.genesis;
    for (const id of [0, 1, 2, 3]) view = made(world, view, world.replacing(view, id, id + 4));
    expect(ids(view)).toEqual([4, 5, 6, 7]);
    expect(sizes(view)).toEqual(sizes(world.genesis));
    for (const id of [0, 3, 7]) expect(refusal(world, view, world.adding(view, id))).toBe("ID_USED");
    view = made(world, view, { type: "setF", f: 0 });
    view = made(world, view, { type: "remove", id: 7 });
    expect(refusal(world, view, world.adding(view, 7))).toBe("ID_USED");
  });

  it("changes only the named member's keys or address in a key rotation or an address change", () => {
    const world = new Reconfigured();
    const { genesis } = world;
    const before = memberOf(genesis, 2) as Member;
    const change = world.rotating(genesis, 2) as Extract<Change, { type: "rotateKey" }>;
    const rotated = made(world, genesis, change);
    expect(shown(memberOf(rotated, 2))).toEqual(shown({ ...before, signKey: change.signKey, boxKey: change.boxKey }));
    expect(shown(memberOf(rotated, 2))).not.toEqual(shown(before));
    const address = { host: "replica-2.example", clientPort: 9000, peerPort: 9001, adminPort: 9002 };
    const moved = made(world, rotated, { type: "setAddress", id: 2, address });
    expect(shown(memberOf(moved, 2))).toEqual({ ...shown(memberOf(rotated, 2)), ...address });
    for (const id of [0, 1, 3]) expect(shown(memberOf(moved, id))).toEqual(shown(memberOf(genesis, id)));
    expect([moved.id, moved.idsBelow]).toEqual([2, 4]);
    expect(new Set([genesis.digest, rotated.digest, moved.digest]).size).toBe(3);
  });

  it("preserves leader rotation and the administrator threshold, and replaces administrators on request", () => {
    const world = new Reconfigured({ administrators: 3, threshold: 2 });
    const view = viewOf(crypto, { ...world.genesis, rotation: 64 });
    expect(made(world, view, { type: "setF", f: 0 })).toMatchObject({ rotation: 64, administratorThreshold: 2 });
    const keys = world.administrators.slice(1).map(({ signKey }) => signKey);
    const sorted = keys.sort(Buffer.compare);
    const next = made(world, view, { type: "administrators", keys: sorted, threshold: 1 });
    expect(next.administrators.map(hex)).toEqual(sorted.map(hex));
    expect(next.administratorThreshold).toBe(1);
    const gone = { administrators: world.administrators.slice(0, 1) };
    expect(refusal(world, next, { type: "setF", f: 0 }, gone)).toBe("ADMINISTRATORS");
    expect(refusal(world, next, { type: "setF", f: 0 }, { administrators: world.administrators.slice(1, 2) })).toBe(
      "accepted",
    );
  });
});

type Case = readonly [what: string, RefusalCode | "accepted", (world: Reconfigured, view: View) => [Change, Flaws?]];

const address = (id: number, changed: Partial<Member> = {}) => ({ ...addressOf(id), ...changed });

function adding(world: Reconfigured, view: View, changed: Partial<Member>): Change {
  const fresh = world.newMember(4);
  const identity = world.identities.get(4) as Identity;
  const member = { ...fresh, ...changed };
  return { type: "add", member, ready: world.ready(view, member, { identity }) };
}

/** An `add` with an invalid READY. */
function withBadReady(
  world: Reconfigured,
  view: View,
  lie: { member?: Partial<Member>; view?: View; instance?: number; claimed?: number; foreign?: true },
): Change {
  const member = world.newMember(4);
  const identity = lie.foreign ? newIdentity(crypto) : (world.identities.get(4) as Identity);
  const signed = { ...member, ...lie.member };
  const ready = world.ready(lie.view ?? view, signed, { instance: lie.instance ?? 50, identity });
  return { type: "add", member, ready: { ...ready, instance: lie.claimed ?? ready.instance } };
}

const lowOrder = new Uint8Array(32);
const setF: Change = { type: "setF", f: 0 };

const CASES: readonly Case[] = [
  ["a valid change of f", "accepted", () => [setF]],
  ["a change that is ordered exactly at its expiry time", "accepted", () => [setF, { timestampMs: 2_000 }]],
  ["a change that is ordered 1 ms after its expiry time", "EXPIRED", () => [setF, { timestampMs: 2_001 }]],
  [
    "a change that was signed for a different view",
    "OTHER_VIEW",
    () => [setF, { expected: crypto.sha256(new Uint8Array(1)) }],
  ],
  [
    "a change whose resulting view is not the one that was signed",
    "OTHER_RESULT",
    () => [setF, { resulting: crypto.sha256(new Uint8Array(2)) }],
  ],
  ["a change signed by a non-administrator", "ADMINISTRATORS", () => [setF, { administrators: [newIdentity(crypto)] }]],
  ["an administrator command of another type", "FORM", () => [setF, { statement: { type: "grant" } }]],
  ["a change with a malformed body", "FORM", () => [setF, { statement: { body: new Uint8Array(70) } }]],
  ["a new replica with a previously used id", "ID_USED", (world, view) => [adding(world, view, { id: 3 })]],
  [
    "a new replica with the highest allowed id",
    "accepted",
    (world, view) => [adding(world, view, { id: REPLICA_ID_MAX })],
  ],
  [
    "a new replica with an existing member's signing key",
    "KEY_USED",
    (w, v) => [adding(w, v, { signKey: (v.members[1] as Member).signKey })],
  ],
  [
    "a new replica with an existing member's X25519 key",
    "KEY_USED",
    (w, v) => [adding(w, v, { boxKey: (v.members[1] as Member).boxKey })],
  ],
  [
    "a new replica with a small-order X25519 key",
    "KEY_WEAK",
    (world, view) => [adding(world, view, { boxKey: lowOrder })],
  ],
  [
    "a new replica on a host and port that another member uses",
    "ADDRESS_USED",
    (w, v) => [adding(w, v, { peerPort: addressOf(2).adminPort })],
  ],
  [
    "a new replica whose client port equals its peer port",
    "ADDRESS_USED",
    (w, v) => [adding(w, v, { clientPort: 99, peerPort: 99 })],
  ],
  [
    "a new replica with a member's port numbers on another host",
    "accepted",
    (w, v) => [adding(w, v, address(2, { host: "other", id: 4 }))],
  ],
  [
    "a new replica whose readiness proof is signed by another key",
    "READY_SIGNATURE",
    (world, view) => [withBadReady(world, view, { foreign: true })],
  ],
  [
    "a new replica whose readiness proof was signed for another id",
    "READY_SIGNATURE",
    (world, view) => [withBadReady(world, view, { member: { id: 5 } })],
  ],
  [
    "a new replica whose readiness proof was signed for another port",
    "READY_SIGNATURE",
    (w, v) => [withBadReady(w, v, { member: { adminPort: 9 } })],
  ],
  [
    "a new replica whose readiness proof was signed for another host",
    "READY_SIGNATURE",
    (w, v) => [withBadReady(w, v, { member: { host: "x" } })],
  ],
  [
    "a new replica whose readiness proof was signed for another X25519 key",
    "READY_SIGNATURE",
    (w, v) => [withBadReady(w, v, { member: { boxKey: lowOrder } })],
  ],
  [
    "a new replica whose readiness proof was signed for another view",
    "READY_SIGNATURE",
    (world, view) => [withBadReady(world, view, { view: viewOf(crypto, { ...view, f: 0 }) })],
  ],
  [
    "a new replica whose readiness proof was signed for another consensus instance",
    "READY_SIGNATURE",
    (world, view) => [withBadReady(world, view, { claimed: 51 })],
  ],
  [
    "a new replica whose readiness proof names a future consensus instance",
    "READY_AGE",
    (world, view) => [withBadReady(world, view, { instance: 101 })],
  ],
  [
    "a new replica whose readiness proof has exactly the maximum age",
    "accepted",
    (world, view) => [withBadReady(world, view, { instance: 7 }), { instance: READY_AGE_INSTANCES_MAX + 7 }],
  ],
  [
    "a new replica whose readiness proof is one consensus instance too old",
    "READY_AGE",
    (world, view) => [withBadReady(world, view, { instance: 7 }), { instance: READY_AGE_INSTANCES_MAX + 8 }],
  ],
  ["the removal of a non-member", "NOT_A_MEMBER", () => [{ type: "remove", id: 9 }]],
  ["a removal that would leave fewer than 3f+1 members", "SIZES", () => [{ type: "remove", id: 0 }]],
  ["the replacement of a non-member", "NOT_A_MEMBER", (world, view) => [world.replacing(view, 9, 4)]],
  ["a replacement replica with a previously used id", "ID_USED", (world, view) => [world.replacing(view, 0, 0)]],
  [
    "a replacement replica at the address of the replaced member",
    "accepted",
    (world, view) => {
      const member = { ...world.newMember(4), ...addressOf(1) };
      return [{ type: "replace", id: 1, member, ready: world.ready(view, member) }];
    },
  ],
  [
    "a replacement replica with the keys of the replaced member",
    "KEY_USED",
    (world, view) => {
      const member = { ...(memberOf(view, 1) as Member), ...addressOf(4), id: 4 };
      const ready = world.ready(view, member, { identity: world.identities.get(1) as Identity });
      return [{ type: "replace", id: 1, member, ready }];
    },
  ],
  ["setting f to its current value", "NO_CHANGE", () => [{ type: "setF", f: 1 }]],
  ["an f that is too large for the cluster size", "SIZES", () => [{ type: "setF", f: 2 }]],
  ["an address change for a non-member", "NOT_A_MEMBER", () => [{ type: "setAddress", id: 9, address: address(9) }]],
  ["moving a member to its current address", "NO_CHANGE", () => [{ type: "setAddress", id: 1, address: address(1) }]],
  [
    "moving a member to a port that another member uses",
    "ADDRESS_USED",
    () => [{ type: "setAddress", id: 1, address: address(1, { clientPort: addressOf(0).clientPort }) }],
  ],
  ["a key rotation for a non-member", "NOT_A_MEMBER", (w, v) => [{ ...rotation(w, v), id: 9 } as Change]],
  [
    "a key rotation that reuses the old signing key",
    "KEY_USED",
    (w, v) => [{ ...rotation(w, v), signKey: keysOf(v, 2).signKey }],
  ],
  [
    "a key rotation to another member's X25519 key",
    "KEY_USED",
    (w, v) => [{ ...rotation(w, v), boxKey: keysOf(v, 3).boxKey }],
  ],
  ["a key rotation to a small-order X25519 key", "KEY_WEAK", (w, v) => [{ ...rotation(w, v), boxKey: lowOrder }]],
  [
    "a key rotation whose readiness proof was signed for other keys",
    "READY_SIGNATURE",
    (w, v) => [{ ...rotation(w, v), ...freshKeys() }],
  ],
  ["a key rotation with another member's readiness proof", "READY_SIGNATURE", (w, v) => [{ ...rotation(w, v), id: 1 }]],
  [
    "setting the administrators and their threshold to the current values",
    "NO_CHANGE",
    (_, view) => [{ type: "administrators", keys: view.administrators, threshold: 1 }],
  ],
  [
    "an administrator signature threshold of 0",
    "THRESHOLD",
    (_, view) => [{ type: "administrators", keys: view.administrators, threshold: 0 }],
  ],
  [
    "a signature threshold above the number of administrators",
    "THRESHOLD",
    (_, view) => [{ type: "administrators", keys: view.administrators, threshold: 2 }],
  ],
];

function keysOf(view: View, id: number): Member {
  return memberOf(view, id) as Member;
}

function freshKeys(): { signKey: Uint8Array; boxKey: Uint8Array } {
  const { signKey, boxKey } = newIdentity(crypto);
  return { signKey, boxKey };
}

function rotation(world: Reconfigured, view: View): Extract<Change, { type: "rotateKey" }> {
  return world.rotating(view, 2) as Extract<Change, { type: "rotateKey" }>;
}

describe("validation of membership changes", () => {
  const titleOf = ([what, expected]: Case): string =>
    expected === "accepted" ? `accepts ${what}` : `refuses ${what} (error ${expected})`;

  it.each(CASES.map((row) => [titleOf(row), row[1], row[2]] as const))("%s", (_, expected, of) => {
    const world = new Reconfigured();
    const [change, flaws] = of(world, world.genesis);
    expect(refusal(world, world.genesis, change, flaws)).toBe(expected);
  });

  it("refuses too few administrator signatures, an unknown signer or an invalid signature", () => {
    const world = new Reconfigured({ administrators: 3, threshold: 2 });
    const [a, b, c] = world.administrators as [never, never, never];
    const { genesis } = world;
    expect(refusal(world, genesis, setF, { administrators: [a] })).toBe("ADMINISTRATORS");
    expect(refusal(world, genesis, setF, { administrators: [a, c] })).toBe("accepted");
    expect(refusal(world, genesis, setF, { administrators: [a, b, c] })).toBe("accepted");
    const stranger = newIdentity(crypto);
    expect(refusal(world, genesis, setF, { administrators: [a, b, stranger] })).toBe("ADMINISTRATORS");
    const command = world.command(genesis, setF);
    command[command.length - 1] = (command[command.length - 1] as number) ^ 1;
    const bytes = encodeBatch({ instance: 100, timestampMs: 1_000, requests: [world.request(command)] });
    expect(nextView(crypto, genesis, decodeBatch(crypto, bytes))).toEqual({ refused: "ADMINISTRATORS" });
  });

  it("refuses a replayed change, because it was signed for the previous view", () => {
    const world = new Reconfigured();
    const batch = world.batch(world.genesis, setF);
    const next = nextView(crypto, world.genesis, batch) as { view: View };
    expect(nextView(crypto, next.view, batch)).toEqual({ refused: "OTHER_VIEW" });
  });

  it("refuses a change signed for another cluster with the same administrator", () => {
    const world = new Reconfigured();
    const other = viewOf(crypto, { ...world.genesis, cluster: crypto.sha256(new Uint8Array(8)) });
    const batch = world.batch(world.genesis, setF, { expected: other.digest });
    expect(nextView(crypto, other, batch)).toEqual({ refused: "ADMINISTRATORS" });
  });

  it("refuses a batch that is empty, has more than one request, or holds an ordinary client request", () => {
    const world = new Reconfigured();
    const { genesis } = world;
    const command = world.command(genesis, setF);
    const decoded = (bytes: Uint8Array) => decodeRequest(crypto, bytes);
    const administer = decoded(world.request(command));
    const place = { instance: 100, timestampMs: 1_000 };
    expect(nextView(crypto, genesis, { ...place, requests: [administer] })).toHaveProperty("view");
    for (const requests of [
      [],
      [decoded(world.request(command, "ordered"))],
      [administer, decoded(world.request(command))],
      [administer, decoded(world.request(new Uint8Array([1]), "ordered"))],
    ]) {
      expect(nextView(crypto, genesis, { ...place, requests })).toEqual({ refused: "FORM" });
    }
  });

  it("refuses a batch that is too large to fit into the proof of the change, regardless of its content", () => {
    const world = new Reconfigured();
    const fits = (bytes: number) => {
      const command = new Uint8Array(bytes);
      command.set(world.command(world.genesis, setF));
      const raw = encodeBatch({ instance: 100, timestampMs: 1_000, requests: [world.request(command)] });
      const next = nextView(crypto, world.genesis, decodeBatch(crypto, raw));
      return [raw.length, "refused" in next ? next.refused : "accepted"];
    };
    const [bytes] = fits(500) as [number, string];
    expect(fits(500 + LINK_BATCH_BYTES_MAX - bytes)).toEqual([LINK_BATCH_BYTES_MAX, "FORM"]);
    expect(fits(501 + LINK_BATCH_BYTES_MAX - bytes)).toEqual([LINK_BATCH_BYTES_MAX + 1, "SIZE"]);
  });

  it("refuses to exceed the maximum number of members or the maximum replica id", () => {
    const world = new Reconfigured({ n: REPLICAS_MAX });
    expect(refusal(world, world.genesis, world.adding(world.genesis, REPLICAS_MAX))).toBe("SIZES");
    const small = new Reconfigured();
    const exhausted = viewOf(crypto, { ...small.genesis, idsBelow: REPLICA_ID_MAX + 1 });
    expect(refusal(small, exhausted, adding(small, exhausted, { id: REPLICA_ID_MAX }))).toBe("ID_USED");
    expect(refusal(small, small.genesis, adding(small, small.genesis, { id: REPLICA_ID_MAX + 1 }))).toBe("FORM");
  });

  it("refuses to remove the only member", () => {
    const world = new Reconfigured({ n: 1 });
    expect(refusal(world, world.genesis, { type: "remove", id: 0 })).toBe("SIZES");
  });
});

describe("the membership change protocol", () => {
  it("rejects a batch that contains a RECONFIGURE and any other request", () => {
    const world = new Reconfigured();
    const reconfigure = world.request(world.command(world.genesis, setF));
    const put = world.request(new Uint8Array([1]), "ordered");
    const place = { instance: 100, timestampMs: 1_000 };
    for (const requests of [
      [reconfigure, put],
      [put, reconfigure],
      [reconfigure, world.request(world.command(world.genesis, setF))],
    ]) {
      expect(() => decodeBatch(crypto, encodeBatch({ ...place, requests }))).toThrow("BATCH_RECONFIGURE");
    }
    expect(decodeBatch(crypto, encodeBatch({ ...place, requests: [reconfigure] })).requests).toHaveLength(1);
    expect(decodeBatch(crypto, encodeBatch({ ...place, requests: [put] })).requests).toHaveLength(1);
  });

  it("rejects a RECONFIGURE in the newer batch format QBT3, which older clients cannot read", () => {
    const world = new Reconfigured();
    const requests = [world.request(world.command(world.genesis, setF))];
    const batch = encodeBatch({ instance: 100, timestampMs: 1_000, requests, outlined: true });
    expect(() => decodeBatch(crypto, batch)).toThrow("BATCH_RECONFIGURE");
  });

  it("reports a reconfiguration to its sender as executed, or as refused with a code", () => {
    expect(reconfigurationResult({ view: new Reconfigured().genesis })).toEqual({ type: "executed" });
    const refused = reconfigurationResult({ refused: "SIZES" });
    expect(refused).toEqual({ type: "refused", code: "REFUSED", message: `SIZES: ${REFUSALS.SIZES}` });
    expect(reconfigurationResult({ refused: "ADMINISTRATORS" })).toMatchObject({ code: "NOT_ADMINISTRATOR" });
  });

  it("includes in the view digest which replica ids have been used", () => {
    const { genesis } = new Reconfigured();
    expect(genesis.idsBelow).toBe(4);
    expect(viewOf(crypto, { ...genesis, idsBelow: 5 }).digest).not.toBe(genesis.digest);
    expect(viewOf(crypto, { ...genesis }).digest).toBe(genesis.digest);
    const identity = newIdentity(crypto);
    expect(viewOf(crypto, { ...genesis, members: [memberFrom(0, identity)], f: 0 }).n).toBe(1);
  });
});
