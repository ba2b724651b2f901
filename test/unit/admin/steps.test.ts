/** The steps that a change becomes (protocol section 11, "What an approver sees"). */
import { describe, expect, it } from "vitest";
import { hex } from "../../../protocol/base/bytes.ts";
import { newIdentity } from "../../../protocol/crypto/identity.ts";
import { decodeUpgrade } from "../../../protocol/ordering/administration.ts";
import { crypto } from "../protocol/view-fixture.ts";
import { joiningParty, names, reviewed, steps } from "./named-parties.ts";

const typesOf = (list: readonly { type: string }[]): string => list.map(({ type }) => type).join(" ");

describe("a proposal for a replica's new address", () => {
  const move = (host: string) =>
    steps({ type: "setAddress", id: 3, address: { host, clientPort: 7030, peerPort: 7031, adminPort: 7032 } });

  it.each(["localhost:7030", "1.2.3.4.5", ":::"])("is rejected for the invalid host name '%s'", (host) => {
    expect(() => move(host)).toThrow(`"${host}" is not a host name or address`);
  });

  it.each(["q.erin.example", "::1", "10.0.0.7"])("is accepted for the valid host '%s'", (host) => {
    expect(typesOf(move(host))).toBe("reconfigure");
  });
});

describe("the steps of a proposal that changes parties", () => {
  it("come in the order: invite the replica, change members, change rights, set names, change administrators", () => {
    const change = { type: "replaceParty", name: "dave", party: joiningParty("erin") } as const;
    const review = reviewed(steps(change));
    expect(typesOf(review.steps)).toBe("invite reconfigure revoke grant name name name reconfigure");
    expect(review).toMatchObject({ refusals: [], risks: [] });
    expect(review.parties.map(({ party }) => party)).toEqual(["alice", "bob", "carol", "erin"]);
  });

  it("include no grant in a cluster that admits any client, since it would refuse the grant", () => {
    const list = steps({ type: "addParty", party: joiningParty("erin") }, { isOpen: true });
    expect(typesOf(list)).toBe("invite reconfigure name name name reconfigure");
  });

  it("set the number of required administrator signatures to the quorum size, unless a threshold is given", () => {
    const last = (threshold?: number) =>
      reviewed(steps({ type: "addParty", party: joiningParty("erin"), threshold })).steps.at(-1);
    expect(last()?.title).toContain("4 of 5 must sign");
    expect(last(3)?.title).toContain("3 of 5 must sign");
  });

  it("lower f before a removal that leaves too few replicas, and need --force if f becomes 0", () => {
    const review = reviewed(steps({ type: "removeParty", name: "dave" }));
    expect(review.steps.map(({ title }) => title)).toEqual([
      "set f from 1 to 0: view 0 -> 1",
      expect.stringMatching(/^remove replica 3 of dave \(\w{8}\): view 1 -> 2$/),
      "revoke all clients of party dave",
      "set the administrators' keys: 2 of 3 must sign: view 2 -> 3",
    ]);
    expect(review).toMatchObject({
      refusals: [],
      risks: expect.arrayContaining([expect.objectContaining({ code: "PARTY_POWER" })]),
    });
    expect(review.risks[1]).toMatchObject({ code: "UNGUARDED_REMOVAL", text: expect.stringMatching(/^replica 3 /) });
  });

  it("may replace a party with itself, but fail for a name in use, an unknown party or a modified party file", () => {
    expect(reviewed(steps({ type: "replaceParty", name: "dave", party: joiningParty("dave") })).risks).toEqual([]);
    expect(() => steps({ type: "addParty", party: joiningParty("bob") })).toThrow("the party bob already exists");
    expect(() => steps({ type: "removeParty", name: "erin" })).toThrow("the parties are alice, bob, carol, dave");
    const file = { ...joiningParty("erin").file, name: "frank" };
    expect(() => steps({ type: "addParty", party: { file } })).toThrow("the file was changed");
  });
});

it("a proposal to rotate a replica's key gives the new key the party name of the old one", () => {
  const { signKey, boxKey } = newIdentity(crypto);
  const review = reviewed(steps({ type: "rotateKey", id: 2, signKey, boxKey }));
  expect(review.steps.at(-1)?.title).toBe(`name replica 2: carol (${hex(signKey).slice(0, 8)})`);
  expect(review.risks).toEqual([]);
});

it("a proposal to upgrade the protocol level has one step per level", () => {
  const levels = (to?: number) => steps({ type: "upgrade", to }, { level: 3 }).map(({ body }) => decodeUpgrade(body));
  expect([levels(), levels(4)]).toEqual([[4, 5, 6, 7, 8, 9, 10, 11, 12, 13], [4]]);
  expect(() => levels(3)).toThrow("level 3 is in force");
});

it("a departing party's successor must be another party, and the error lists them or says that there is none", () => {
  const change = { type: "removeParty", name: "dave", successor: "erin" } as const;
  expect(() => steps(change)).toThrow("one of the other parties: alice, bob, carol");
  const onlyDave = new Map([...names].filter(([, name]) => name === "dave"));
  expect(() => steps(change, { names: onlyDave })).toThrow("no other administrator has a name");
});
