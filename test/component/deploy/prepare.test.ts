// Tier: component
/** What the Helm chart's init container does to a replica's volume. */
import { spawnSync } from "node:child_process";
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { UPGRADES_FILE } from "../../../server/process/founding-upgrades.ts";
import { FOUNDING_MARKER } from "../../../storage/directory/on-disk.ts";

const SCRIPT = join(import.meta.dirname, "../../../deploy/helm/quorate/files/prepare.sh");
let top: string;
const home = (name = ""): string => join(top, "replica", name);

beforeEach(() => {
  top = mkdtempSync(join(tmpdir(), "quorate-prepare-"));
  mkdirSync(join(top, "2"));
  for (const name of ["cluster.json", "replica.key", FOUNDING_MARKER, UPGRADES_FILE]) {
    writeFileSync(join(top, "2", name), '{ "clusterId": "abc" }');
  }
});
afterEach(() => rmSync(top, { recursive: true, force: true }));

function prepare(changes: Record<string, string> = {}) {
  const env = {
    ...{ PATH: process.env.PATH, SECRETS: top, QUORATE_REPLICA: "2", QUORATE_KEY_FILE: home("replica.key") },
    ...{ CLUSTER_ID: "abc", FIRST_START_UNTIL: "2999-01-01T00:00:00Z", FROM_SNAPSHOT: "false", ...changes },
  };
  return spawnSync("sh", [SCRIPT], { env, encoding: "utf8" });
}

describe.skipIf(process.platform !== "linux")("the Helm init script prepare.sh", () => {
  test("writes the marker file that permits a cluster's first start to a new volume", () => {
    expect(prepare()).toMatchObject({ status: 0, stderr: "" });
    expect(readdirSync(home("data"))).toEqual([FOUNDING_MARKER, UPGRADES_FILE]);
  });

  test("copies the key but not the first-start marker to an empty volume once FIRST_START_UNTIL has passed", () => {
    expect(prepare({ FIRST_START_UNTIL: "2020-01-01T00:00:00Z" }).status).toBe(0);
    expect([existsSync(home("replica.key")), readdirSync(home("data"))]).toEqual([true, []]);
  });

  test("removes the marker of an interrupted run once FIRST_START_UNTIL has passed, and refuses an invalid time", () => {
    expect(prepare({ FIRST_START_UNTIL: "soon" }).status).toBe(2);
    writeFileSync(`${home()}.new/data/${FOUNDING_MARKER}`.replace("/.new", ".new"), "");
    expect(prepare({ FIRST_START_UNTIL: "2020-01-01T00:00:00Z" }).status).toBe(0);
    expect(readdirSync(home("data"))).toEqual([]);
  });

  test("copies neither the first-start marker nor a removed replica's key to a used volume again", () => {
    prepare();
    for (const name of ["replica.key", `data/${FOUNDING_MARKER}`]) rmSync(home(name));
    writeFileSync(home("replica.key.retired"), "");
    expect(prepare().status).toBe(0);
    expect([existsSync(home("replica.key")), readdirSync(home("data"))]).toEqual([false, [UPGRADES_FILE]]);
  });

  test("resets a key that Kubernetes made group-accessible to mode 600, without needing the Secret", () => {
    prepare();
    chmodSync(home("replica.key"), 0o660);
    rmSync(join(top, "2"), { recursive: true });
    expect([prepare().status, statSync(home("replica.key")).mode & 0o777]).toEqual([0, 0o600]);
  });

  test.each(["replica.key", FOUNDING_MARKER])("reports a Secret without %s and leaves the volume untouched", (name) => {
    rmSync(join(top, "2", name));
    expect(prepare()).toMatchObject({ status: 2, stderr: expect.stringContaining(`has no ${name}`) });
    expect(existsSync(home())).toBe(false);
  });

  test("refuses the Secret and the volume of another cluster", () => {
    expect(prepare({ CLUSTER_ID: "def" }).stderr).toContain("a cluster.json that differs");
    prepare();
    expect(prepare({ CLUSTER_ID: "def" }).stderr).toContain("the volume has the data of another cluster");
  });
});
