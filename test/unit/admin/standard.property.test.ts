// Tier: slow-unit
/** Whatever the SDK writes from valid arguments is standard, or its refusal names one of two reasons. */
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { NON_STANDARD } from "../../../admin/review/finding.ts";
import { partyOfKey } from "../../../admin/review/parties.ts";
import type { ProposedChange } from "../../../admin/route/steps.ts";
import { op } from "../../../client/kv/operations.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { QuorateError } from "../../../protocol/base/errors.ts";
import { clientIdOf, type Identity, newIdentity, publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { signPartyFile } from "../../../protocol/governance/party-file.ts";
import { SEARCH_MS_MAX, SEED, searched } from "../../support/soak.ts";
import { addressOf, crypto, memberFrom } from "../protocol/view-fixture.ts";
import { administrators, reviewed, names as seated, steps, view, world } from "./named-parties.ts";

const strangers = Array.from({ length: 4 }, () => newIdentity(crypto));
const clientIds = strangers.map((each) => hex(clientIdOf(crypto, each)));
const optional = <T>(arbitrary: fc.Arbitrary<T>) => fc.option(arbitrary, { nil: undefined, freq: 2 });
const list = <T>(arbitrary: fc.Arbitrary<T>, minLength = 0) => fc.array(arbitrary, { minLength, maxLength: 3 });
const record = (type: ProposedChange["type"], fields: Record<string, fc.Arbitrary<unknown>>) =>
  fc.record({ type: fc.constant(type), ...fields }) as fc.Arbitrary<ProposedChange>;

const stranger = fc.constantFrom(...strangers);
const party = fc.constantFrom("alice", "dave", "erin", "fay");
const name = fc.oneof(
  party,
  party.map((each) => `${each}/x`),
  fc.constant(""),
);
const key = fc.constantFrom(...seated.keys(), ...clientIds, ...strangers.map(({ signKey }) => hex(signKey)));
const naming = fc.record({ key, name });
const prefix = fc.constantFrom(
  "",
  "a",
  "a/",
  "\u00e4",
  ".",
  ".quorate/",
  ".quorate/note",
  ".quorate/rule/a",
  ".quorate/quota/*",
  ".quorate/offer/a",
);
const replica = fc.nat(3);
const threshold = optional(fc.integer({ min: 1, max: 4 }));
const member = fc.tuple(fc.integer({ min: 4, max: 5 }), stranger).map(([id, keys]) => memberFrom(id, keys));
const operation = fc.oneof(
  prefix.map((each) => op.put(each || "k", "owned")),
  prefix.map((each) => op.delete(each || "k")),
  prefix.map((each) => op.deleteRange({ prefix: each })),
);
const fileOf = (given: string, admin: Identity) => {
  const about = { name: given, level: 10, address: addressOf(4), join: { clusterId: hex(view.cluster), replica: 4 } };
  return signPartyFile(crypto, about, { replica: strangers[0] as Identity, admin, client: strangers[2] as Identity });
};
const files = ["dave", "erin", "fay"].flatMap((given) =>
  [strangers[1], world.administrators[3]].map((admin) => fileOf(given, admin as Identity)),
);
const joining = fc.record({ file: fc.constantFrom(...files), clients: fc.constantFrom(undefined, "all", "none") });

const change = fc.oneof(
  record("grant", {
    keys: stranger.map(publicKeysBytes),
    read: list(prefix),
    write: list(prefix),
    expiresMs: optional(fc.nat()),
    name: optional(name),
  }),
  record("revoke", { id: key, others: optional(list(key)) }),
  record("name", { names: list(naming, 1) }),
  record("write", { do: list(operation) }),
  record("rule", { prefix, kind: fc.constantFrom("owned", "append", "joint", null), shared: fc.boolean() }),
  record("quota", { party: fc.oneof(party, fc.constant("*")), bytes: fc.option(fc.nat()) }),
  record("successor", { party, successor: fc.option(party) }),
  record("compact", { revision: fc.nat().map(BigInt) }),
  record("limitClients", { maxClients: fc.nat() }),
  record("limitHistory", { limits: fc.record({ seconds: fc.nat(), changes: fc.nat(), bytes: fc.nat() }) }),
  record("moveLeader", { replica }),
  record("upgrade", { to: optional(fc.nat(10)) }),
  record("add", { member, name: optional(name) }),
  record("replace", { id: replica, member, name: optional(name) }),
  record("remove", { id: replica }),
  record("setF", { f: fc.nat(1) }),
  record("setAddress", { id: replica, address: fc.nat(9).map(addressOf) }),
  stranger.chain(({ signKey, boxKey }) =>
    record("rotateKey", { id: replica, signKey: fc.constant(signKey), boxKey: fc.constant(boxKey) }),
  ),
  record("administrators", {
    keys: fc.shuffledSubarray([...administrators, ...strangers.map(({ signKey }) => signKey)], { minLength: 1 }),
    threshold,
    names: optional(list(naming)),
  }),
  record("addParty", { party: joining, threshold }),
  record("replaceParty", { name: party, party: joining, threshold, successor: optional(party) }),
  record("removeParty", { name: party, threshold, successor: optional(party) }),
);

it(
  "only a join with another party's key, and a write that mixes rules with other keys, are not standard",
  async () => {
    const seen = new Set<string>();
    const state = fc.record({ level: fc.constantFrom(6, 7, 10), open: fc.boolean(), renamed: list(naming) });
    const property = fc.property(change, state, (drawn, { level, open, renamed }) => {
      const names = new Map(
        [...seated, ...renamed.map((each) => [each.key, each.name] as const)].filter(([, given]) => given),
      );
      let written: ReturnType<typeof steps>;
      try {
        written = steps(drawn, { level, names, isOpen: open });
      } catch (error) {
        if (error instanceof QuorateError) return;
        throw error;
      }
      const reason = reviewed(written, { level, names }).risks.find(({ code }) => code === NON_STANDARD.code)?.text;
      seen.add(`${drawn.type} ${reason !== undefined}`);
      if (reason === undefined) return;
      // Without a revocation, no step names a leaver whose only key the joiner takes over. The refusal then gives no
      // reason.
      const seats = (given: string) => [...seated.keys()].filter((each) => partyOfKey(names, each) === given);
      const reused = hex(administrators[3] as Uint8Array);
      const takesLastKey = drawn.type === "replaceParty" && seats(drawn.name).join() === reused;
      if ((level < 7 || open) && takesLastKey && JSON.stringify(drawn).includes(reused)) return;
      expect(reason).toMatch(
        drawn.type === "write"
          ? /^this write changes a rule, quota or successor together/
          : /would join with a key that belongs to/,
      );
      if (drawn.type === "write")
        expect(JSON.stringify(drawn.do)).toMatch(/"prefix":"(\.|\.quorate\/)?"|\.quorate\/(rule|quota)/);
    });
    await fc.assert(property, { seed: SEED, numRuns: searched(40_000, 3_000) });
    expect([...seen].filter((each) => each.endsWith("true")).sort()).toEqual([
      "addParty true",
      "replaceParty true",
      "write true",
    ]);
    expect(seen.size).toBeGreaterThan(22);
  },
  SEARCH_MS_MAX,
);
