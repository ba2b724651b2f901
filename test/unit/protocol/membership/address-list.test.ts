/** Address lists (protocol section 7, "Addresses without a quorum"): required signatures, precedence and effect. */
import { expect, test } from "vitest";
import { isRejection } from "../../../../protocol/base/errors.ts";
import { type Identity, newIdentity } from "../../../../protocol/crypto/identity.ts";
import {
  type AddressList,
  decodeAddressFile,
  decodeAddressList,
  encodeAddressFile,
  encodeAddressList,
  newestValidList,
  overruled,
  reachedAt,
  reachedMembers,
  type SignedAddressList,
  signAddressList,
} from "../../../../protocol/membership/address-list.ts";
import type { Change } from "../../../../protocol/membership/reconfiguration.ts";
import { encodeLink, followLinks, ViewChain } from "../../../../protocol/membership/view-chain.ts";
import { type Member, memberOf, type View } from "../../../../protocol/ordering/view.ts";
import { addressOf, crypto, Reconfigured } from "../view-fixture.ts";

const world = new Reconfigured({ administrators: 3, threshold: 2 });
const { genesis } = world;
const start = ViewChain.of(genesis);
/** Every member moved to the ports of replicas 10 and up. */
const moved = genesis.members.map(({ id }) => ({ id, ...addressOf(id + 10) }));

function signed(parts: Partial<AddressList> = {}, signers: readonly Identity[] = world.administrators.slice(0, 2)) {
  const whole = { view: 0, viewDigest: genesis.digest, number: 5, addresses: moved, ...parts };
  const signing = signers.map(({ signKey, signSeed }) => ({ signKey, sign: crypto.signer(signSeed) }));
  // Round-trip the list, so that it compares equal to a decoded one.
  const list = decodeAddressList(encodeAddressList(signAddressList(genesis.cluster, whole, signing)));
  if (isRejection(list)) throw new Error(list.code);
  return list;
}

/** The chain with these changes. */
function chainWith(...changes: ((view: View) => Change)[]): ViewChain {
  let chain = start;
  for (const change of changes) {
    const { link } = world.step(chain.newest, change, 100 * (chain.newest.id + 1));
    const longer = followLinks(crypto, chain, [encodeLink(link)]);
    if (isRejection(longer)) throw new Error(longer.code);
    chain = longer;
  }
  return chain;
}

const taken = (list: SignedAddressList, known: { chain?: ViewChain; list?: SignedAddressList | null } = {}) =>
  newestValidList(crypto, { chain: start, list: null, ...known }, encodeAddressList(list));
const ports = (members: readonly Member[]) => members.map(({ clientPort }) => clientPort);
const setAddress = (id: number, port: number) => (): Change => ({ type: "setAddress", id, address: addressOf(port) });

test("a list of new replica addresses is accepted if enough administrators signed it", () => {
  const list = signed();
  expect(taken(list)).toEqual(list);
  expect(ports(reachedMembers({ chain: start, list }))).toEqual([7100, 7110, 7120, 7130]);
});

test("a replica address list is rejected with too few signatures, an unknown signer or view, or altered bytes", () => {
  const [first] = world.administrators as [Identity];
  expect(taken(signed({}, [first]))).toBe(null);
  expect(taken(signed({}, [first, newIdentity(crypto)]))).toBe(null);
  expect(taken(signed({ viewDigest: crypto.sha256(new Uint8Array(1)) }))).toBe(null);
  expect(taken(signed({ view: 1 }))).toBe(null);
  expect(taken({ ...signed(), number: 6 })).toBe(null);
  expect(newestValidList(crypto, { chain: start, list: null }, Buffer.from("no list"))).toBe(null);
});

test("a signed list of replica addresses is never replaced by an older one", () => {
  const [older, newer] = [signed({ number: 5 }), signed({ number: 6, addresses: [] })];
  expect(taken(newer, { list: older })).toEqual(newer);
  expect(taken(older, { list: newer })).toBe(newer);
  const chain = chainWith(() => ({ type: "setF", f: 0 }));
  const later = signed({ view: 1, viewDigest: chain.newest.digest, number: 1 });
  expect(taken(later, { chain, list: newer })).toEqual(later);
  expect(taken(signed({ number: 7 }), { chain, list: later })).toBe(later);
});

test("a replica address list signed by former administrators is rejected, unless it was saved earlier", () => {
  const { signKey } = newIdentity(crypto);
  const chain = chainWith(() => ({ type: "administrators", keys: [signKey], threshold: 1 }));
  const list = signed();
  expect(taken(list, { chain })).toBe(null);
  expect(decodeAddressFile(crypto, genesis, encodeAddressFile(chain, list))).toMatchObject({ list });
});

test("a signed replica address list changes only addresses, and a later reconfiguration overrides it", () => {
  const list = signed();
  for (const member of genesis.members) {
    const { signKey, boxKey, id } = member;
    const reached = reachedAt({ chain: start, list }, genesis, member);
    expect(reached).toEqual({ id, signKey, boxKey, ...addressOf(id + 10) });
  }
  expect(start.newest.digest).toBe(genesis.digest);
  const chain = chainWith(setAddress(1, 20), setAddress(2, 30), setAddress(1, 1));
  const at = (id: number, view = chain.newest) =>
    reachedAt({ chain, list }, view, memberOf(view, id) as Member).clientPort;
  // Replica 1 moved away and back to its original address: the view still overrides the list.
  expect([0, 1, 2, 3].map((id) => at(id))).toEqual([7100, 7010, 7300, 7130]);
  expect(at(1, genesis)).toBe(7110);
  expect(overruled({ chain, list }, chain.newest)).toEqual([1, 2]);
  expect(overruled({ chain, list }, genesis)).toEqual([]);
});

test("a saved replica address list loads, unless it is truncated or lacks signatures or membership proofs", () => {
  const chain = chainWith((view) => world.replacing(view, 0, 4));
  const list = signed({ view: 1, viewDigest: chain.newest.digest });
  const file = encodeAddressFile(chain, list);
  const known = decodeAddressFile(crypto, genesis, file);
  if (isRejection(known)) throw new Error(known.code);
  expect(known.chain.newest.digest).toBe(chain.newest.digest);
  expect(known.list).toEqual(list);
  const [one] = world.administrators as [Identity];
  for (const bad of [
    file.subarray(0, 40),
    encodeAddressFile(chain, signed({}, [one])),
    encodeAddressFile(start, list),
  ]) {
    expect(isRejection(decodeAddressFile(crypto, genesis, bad))).toBe(true);
  }
});
