/**
 * Commands whose effects differ between levels. Every release gets the same bytes, and its own results are the truth,
 * so a replay by the rules of another level ends in other keys, or at least in another root.
 */

import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { openAdminSession } from "../../../admin/members/admin-session.ts";
import { nextNumber, submitStatement } from "../../../admin/members/statements.ts";
import { signWith } from "../../../admin/signers/signer.ts";
import { readIdentityFile } from "../../../client/files/identity-file.ts";
import { wsTransport } from "../../../client/transports/transport-ws.ts";
import { bytesOf } from "../../../protocol/base/bytes.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import { publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { encodeNaming } from "../../../protocol/governance/names.ts";
import type { Step } from "../../../protocol/governance/proposal.ts";
import { signStatement } from "../../../protocol/ordering/administration.ts";
import { JOINT_WRITER } from "../../../protocol/store/stamp.ts";
import {
  decodeStoreResult,
  encodeStoreCommand,
  KEY_COUNT_TARGET,
  type StoreCommand,
  type StoreResult,
} from "../../../protocol/store/store-commands.ts";
import type { TestCluster } from "../../support/cluster.ts";
import { type Release, releasedSdk } from "../../support/released-package.ts";
import { jointWrite, keyOf, rule } from "../../unit/service/rules/fixture.ts";
import { compare, count, lease, put, remove, set, txn } from "../../unit/service/store/fixture.ts";

const DAY_SECONDS = 86_400;
const COUNTED_KEYS = 200;

/** The levels at which the probes leave these keys. Plain numbers, so that a change of `SINCE` cannot move them. */
const MARKS: Readonly<Record<string, readonly [from: number, to?: number]>> = {
  ".quorate/rule/from-level-7/": [7],
  ".quorate/rule/log/": [9],
  "below-level-11": [2, 10],
  "from-level-2": [2],
  "from-level-6": [6],
  "from-level-8": [8],
  shared: [12],
};

/** Asserts that the probes have had the effects of this level, and so tell it from the others. */
export function expectMarksOf(level: number, keys: readonly unknown[]): void {
  const expected = Object.entries(MARKS).filter(([, [from, to = level]]) => from <= level && level <= to);
  expect(keys.filter((key) => Object.hasOwn(MARKS, String(key)))).toEqual(expected.map(([key]) => key));
}

/** If the level has refused the lease, an id that does not exist. */
const leaseIn = (result?: StoreResult): Uint8Array => (result && "id" in result ? result.id : lease("x"));

const nested = (depth: number, inner: StoreCommand): StoreCommand =>
  depth === 0 ? inner : txn([], [nested(depth - 1, inner)]);

async function orderUnreviewed(cluster: TestCluster, step: Step): Promise<void> {
  const key = await readIdentityFile(join(cluster.directory, "admin.key"));
  const { session } = await openAdminSession(
    { cluster: cluster.file, crypto: nodeCrypto, transport: wsTransport },
    key,
  );
  onTestFinished(async () => void (await session.close()));
  const statement = { ...step, number: nextNumber(Date.now()), notAfterMs: Date.now() + 60_000 };
  const signed = await signWith(nodeCrypto, [key], (by) => signStatement(session.chain.newest.cluster, statement, by));
  await submitStatement(session, signed, { timeoutMs: 60_000 });
}

/** The connections stay open, because the end of a session would remove its results from the state. */
export async function sendProbes(cluster: TestCluster, release: Release, level: number): Promise<void> {
  const sdk = releasedSdk(release);
  const files = { cluster: cluster.clusterPath, timeoutMs: 60_000 };
  const service = await sdk.connectService(files);
  const administrators = [join(cluster.directory, "admin.key")];
  const administration = await sdk.connectAdministration({ ...files, administrators });
  onTestFinished(async () => void (await Promise.all([service.close(), administration.close()])));
  const send = (...commands: StoreCommand[]) =>
    Promise.all(commands.map(async (each) => decodeStoreResult(await service.invokeOrdered(encodeStoreCommand(each)))));

  const [granted, shared, renewed, written] = await send(
    { type: "grantLease", id: null, seconds: DAY_SECONDS },
    { type: "shareLease", seconds: DAY_SECONDS },
    { type: "shareLease", seconds: 7 * DAY_SECONDS },
    put("counted", "parent"),
    { type: "grantLease", id: lease("j"), seconds: DAY_SECONDS },
    put("replaced", "1"),
    put("deleted", "1"),
    ...Array.from({ length: COUNTED_KEYS }, (_, at) => put(`counted/${at}`, `${at}`)),
  );
  await send(
    put("replaced", "2"),
    remove("deleted"),
    // Level 6 changes the ids of leases.
    set("leased", "1", { lease: leaseIn(granted) }),
    set("shared", "1", { lease: leaseIn(shared) }),
    set("log/leased", "1", { lease: lease("j") }),
  );

  await administration.grant({ keys: publicKeysBytes(keyOf("app")), read: ["counted/"], write: ["own/"] });
  await cluster.agreement();
  const app = await sdk.connect({ ...files, identity: keyOf("app") });
  onTestFinished(() => app.close());
  // Level 7 changes the text of this refusal.
  await expect(app.put("forbidden", "1")).rejects.toMatchObject({ code: "NOT_PERMITTED" });
  if (level >= SINCE.rules) {
    // An internal method of the SDKs before 0.9.0, whose replicas today's SDK need not work with.
    const internal = administration as unknown as { order?(step: Step): Promise<void> };
    const order = (step: Step) => internal.order?.(step) ?? orderUnreviewed(cluster, step);
    const mayBeRefused = (error: unknown): void => expect(error).toMatchObject({ code: "REFUSED" });
    await order({ type: "apply", body: jointWrite(rule("from-level-7/", "append")) });
    // Below level 9, the leased key vetoes this rule.
    await order({ type: "apply", body: jointWrite(rule("log/", "append")) }).catch(mayBeRefused);
    // From level 10 on, the joint writer cannot have a name.
    const naming = encodeNaming({ key: bytesOf(JOINT_WRITER), name: "joint" });
    await order({ type: "name", body: naming }).catch(mayBeRefused);
  }

  const revision = written?.type === "written" ? written.modRevision : 0;
  const counts = Array.from({ length: 1_000 }, () => count("counted/", "counted0", revision));
  const hasAllKeys = { ...compare("counted/", "version", "=", COUNTED_KEYS, "counted0"), target: KEY_COUNT_TARGET };
  await send(
    txn([], [put("from-level-2", "1")]),
    nested(6, put("from-level-6", "1")),
    { type: "whoami" },
    txn([hasAllKeys], [put("from-level-8", "1")]),
    // Refused if the rule for its key exists.
    { type: "revokeLease", id: lease("j") },
    // Both work from level 9 to level 11.
    { type: "keepLeases", ids: [leaseIn(renewed)] },
    { type: "revokeLease", id: leaseIn(shared) },
    // Last, because from level 11 on it also makes the later commands of its request fail.
    txn([], [put("below-level-11", "1"), ...counts]),
  );
}
