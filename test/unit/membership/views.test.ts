/** View links from unauthenticated peers are verified before they are used (protocol section 7). */
import { expect, test } from "vitest";
import { type Identity, newIdentity } from "../../../protocol/crypto/identity.ts";
import { encodeLink } from "../../../protocol/membership/view-chain.ts";
import { Views } from "../../../server/membership/views.ts";
import { crypto, Reconfigured } from "../protocol/view-fixture.ts";

function worldOfLinks() {
  const world = new Reconfigured();
  const first = world.step(world.genesis, (view) => world.adding(view, 4), 100);
  const second = world.step(first.view, (view) => world.replacing(view, 0, 5), 200);
  const views = new Views({ crypto, genesis: world.genesis, nowUs: () => 0, misbehaved: () => undefined });
  return { views, links: [first.link, second.link] as const };
}

test("a replica verifies a peer's proofs of membership changes that extend its newest view, without applying them yet", () => {
  const { views, links } = worldOfLinks();
  const both = links.map(encodeLink);
  expect(views.leadingOn(both)).toEqual({ proven: both, all: true });
  expect(views.chain.newest.id).toBe(0);
});

test("a replica stops verifying membership change proofs at the first that is forged, out of order, duplicated or malformed", () => {
  const { views, links } = worldOfLinks();
  const [first, second] = links.map(encodeLink) as [Uint8Array, Uint8Array];
  const forged = { ...links[0], votes: links[0].votes.map((vote) => ({ ...vote, signature: new Uint8Array(64) })) };
  expect(views.leadingOn([second])).toEqual({ proven: [], all: false });
  expect(views.leadingOn([encodeLink(forged)])).toEqual({ proven: [], all: false });
  expect(views.leadingOn([first, Buffer.from("no link"), second])).toEqual({ proven: [first], all: false });
  expect(views.leadingOn([first, first])).toEqual({ proven: [first], all: false });
});

test("a replica skips, without an error, membership change proofs that another peer has already delivered", () => {
  const { views, links } = worldOfLinks();
  const [first, second] = links.map(encodeLink) as [Uint8Array, Uint8Array];
  views.receive(1, { type: "LINKS", view: 1, regency: 0, links: [first] }, 0);
  expect(views.chain.newest.id).toBe(1);
  expect(views.leadingOn([first])).toEqual({ proven: [], all: true });
  expect(views.leadingOn([first, second])).toEqual({ proven: [second], all: true });
});

test("a replica recognizes only the newest view's administrators, not the replaced ones", () => {
  const world = new Reconfigured();
  const before = world.administrators[0] as Identity;
  const after = newIdentity(crypto);
  const keys = [after.signKey];
  const { link } = world.step(world.genesis, () => ({ type: "administrators", keys, threshold: 1 }), 100);
  const views = new Views({ crypto, genesis: world.genesis, nowUs: () => 0, misbehaved: () => undefined });
  const heard = () => [before, after].map(({ signKey }) => views.administers(signKey));
  expect(heard()).toEqual([true, false]);
  views.receive(1, { type: "LINKS", view: 1, regency: 0, links: [encodeLink(link)] }, 0);
  expect(heard()).toEqual([false, true]);
});
