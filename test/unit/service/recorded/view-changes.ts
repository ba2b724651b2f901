/** View changes for the recordings (script.ts): valid ones, and one for each reason to refuse a change. */
import { latin1 } from "../../../../protocol/base/bytes.ts";
import type { Identity } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { type Change, type Ready, readyStatement } from "../../../../protocol/membership/reconfiguration.ts";
import type { Member, View } from "../../../../protocol/ordering/view.ts";
import { CLUSTER, GENESIS } from "../fixtures.ts";
import { ADMINISTRATOR, identityOf } from "./identities.ts";

const SECOND = identityOf("second administrator");
const WEAK_KEY = new Uint8Array(32);

/** `instance` is the one that executes the change. */
export function changesOf(view: View, instance: number): readonly Change[] {
  const identity = identityOf(`replica ${instance}`);
  const { signKey, boxKey } = identity;
  const port = 1_000 + 10 * instance;
  const address = { host: "h", clientPort: port, peerPort: port + 1, adminPort: port + 2 };
  const member: Member = { id: view.idsBelow, signKey, boxKey, ...address };
  const [first, second] = view.members as [Member, Member];
  const { id } = first;
  const unknownId = view.idsBelow + 7;
  const ready = (claimed: Member, at = instance - 1) => readyOf(identity, { view, member: claimed, instance: at });
  const adding = (change: Partial<Member>): Change => {
    const changed = { ...member, ...change };
    return { type: "add", member: changed, ready: ready(changed) };
  };
  const administrators = (identities: readonly Identity[], threshold: number): Change => {
    const keys = identities.map((each) => each.signKey).sort((a, b) => (latin1(a) < latin1(b) ? -1 : 1));
    return { type: "administrators", keys, threshold };
  };
  return [
    adding({}),
    adding({ boxKey: WEAK_KEY }),
    { type: "setF", f: view.f === 0 ? 1 : 0 },
    { type: "remove", id },
    adding({ boxKey: first.boxKey }),
    administrators([ADMINISTRATOR, SECOND], 1),
    { type: "replace", id, member, ready: ready(member) },
    adding({ id }),
    { type: "setF", f: view.f },
    { type: "setAddress", id, address },
    adding({ clientPort: second.peerPort }),
    { type: "rotateKey", id, signKey, boxKey, ready: ready({ ...first, signKey, boxKey }) },
    { type: "setF", f: 9 },
    { type: "setAddress", id, address: first },
    { type: "add", member, ready: ready(member, instance + 1) },
    { type: "remove", id: unknownId },
    { type: "add", member, ready: ready(first) },
    administrators([ADMINISTRATOR], 1),
    { type: "rotateKey", id, signKey, boxKey: WEAK_KEY, ready: ready(first) },
    { type: "setAddress", id, address: { ...address, adminPort: port } },
    administrators([ADMINISTRATOR], 3),
  ];
}

function readyOf(signer: Identity, claim: { view: View; member: Member; instance: number }): Ready {
  const { view, member, instance } = claim;
  const statement = readyStatement(CLUSTER, { view: view.digest, member, instance, root: GENESIS });
  return { instance, root: GENESIS, signature: nodeCrypto.signer(signer.signSeed)(statement) };
}
