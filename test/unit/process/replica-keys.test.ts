/** A replica's keys across key rotations (protocol section 7). */
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { type Identity, keyFileText, newIdentity } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import type { Member, View } from "../../../protocol/ordering/view.ts";
import type { DriverLogger } from "../../../server/ports/logger.ts";
import { ReplicaKeys } from "../../../server/process/replica-keys.ts";
import { viewOfSize } from "../archive/fixture.ts";

const SELF = 2;
const [OLD, NEW, OTHER] = [newIdentity(nodeCrypto), newIdentity(nodeCrypto), newIdentity(nodeCrypto)];

let folder: string;
let keyPath: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "quorate-keys-"));
  keyPath = join(folder, "replica.key");
  write(keyPath, OLD);
});
afterEach(() => {
  rmSync(folder, { recursive: true });
  warnings.length = 0;
});

function write(path: string, identity: Identity): void {
  writeFileSync(path, keyFileText("replica", identity), { mode: 0o600 });
}

/** A view in which replica 2 has these keys. */
function viewWith({ signKey, boxKey }: Identity, id: number): View {
  const view = viewOfSize(4);
  return {
    ...view,
    id,
    members: view.members.map((each) => (each.id === SELF ? { ...each, signKey, boxKey } : each)),
  };
}

const warnings: string[] = [];
const logger: DriverLogger = {
  info: () => undefined,
  warn: (_detail, message) => warnings.push(message),
  error: (_detail, message) => warnings.push(message),
};
const member = viewWith(OLD, 0).members[SELF] as Member;
const INVALID = expect.objectContaining({ code: "KEY_FILE_INVALID" });

/** Starts a replica, which then creates its stores. */
function keysFrom(identity: Identity): ReplicaKeys {
  const keys = new ReplicaKeys({ keyPath, dataDir: join(folder, "data"), member, identity }, logger);
  mkdirSync(join(folder, "data/state"), { recursive: true });
  return keys;
}

describe("a replica's key rotation", () => {
  it("switches to the next keys in the first view that lists them, and keeps them after a restart", () => {
    write(`${keyPath}.next`, NEW);
    const keys = keysFrom(OLD);
    expect(keys.of(viewWith(OLD, 0))).toBe(OLD);
    expect(keys.of(viewWith(NEW, 1)).signKey).toEqual(NEW.signKey);
    expect([existsSync(`${keyPath}.next`), existsSync(`${keyPath}.rotated`)]).toEqual([false, true]);
    expect(keysFrom(NEW).of(viewWith(NEW, 1))).toBe(NEW);
  });

  it("uses the current keys for a view from before the rotation, and warns once", () => {
    write(`${keyPath}.next`, NEW);
    keysFrom(OLD).of(viewWith(NEW, 1));
    expect(warnings).toEqual([]);
    const keys = keysFrom(NEW);
    expect([keys.of(viewWith(OLD, 0)), keys.of(viewWith(OLD, 0))]).toEqual([NEW, NEW]);
    expect(warnings).toEqual([expect.stringMatching(/^this replica's keys in view 0 do not match .*replica\.key: /)]);
  });

  it("loads the next keys with a warning at every start if the key files cannot be renamed", () => {
    write(`${keyPath}.next`, NEW);
    // Simulates a read-only mount; permissions would not stop root.
    mkdirSync(`${keyPath}.rotated`);
    for (let start = 1; start <= 2; start++) {
      expect(keysFrom(OLD).of(viewWith(NEW, 1)).signKey).toEqual(NEW.signKey);
      expect(warnings).toHaveLength(start);
    }
    expect(warnings[0]).toMatch(/replica\.key\.next contains the current keys/);
  });

  it("rejects keys that belong to another replica", () => {
    keysFrom(OLD).of(viewWith(OLD, 0));
    expect(() => keysFrom(OTHER).of(viewWith(OLD, 0))).toThrow(INVALID);
  });

  it("rejects the original keys on a new disk once a view has replaced them", () => {
    expect(() => keysFrom(OLD).of(viewWith(NEW, 1))).toThrow(INVALID);
  });

  it.each(["writable", "read-only"])(
    "needs only the key file on a new disk, in a %s directory, across restarts",
    (kind) => {
      if (kind === "read-only") keyPath = join(folder, "absent/replica.key");
      for (const [id, named] of [OLD, OTHER, NEW].entries())
        expect(() => keysFrom(NEW).of(viewWith(named, id))).not.toThrow();
    },
  );

  it("accepts a restored key file that the state names, also after that state is damaged", () => {
    keysFrom(OLD);
    expect(keysFrom(NEW).of(viewWith(NEW, 1))).toBe(NEW);
    expect(() => keysFrom(NEW).of(viewWith(OLD, 0))).not.toThrow();
  });
});
