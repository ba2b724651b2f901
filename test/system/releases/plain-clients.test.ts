// Tier: external
/**
 * Clients of the released package, which cannot encrypt, until administrators forbid them
 * (docs/operating/older-releases.md).
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { bytesOf, hex } from "../../../protocol/base/bytes.ts";
import { clientIdOf, parseKeyFile } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { ANY_SIZE, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { releasedPrograms } from "../../support/released.ts";
import { MISSING } from "../../support/released-package.ts";

const LONG_TIMEOUT = ["--timeout", "60s"];

test.skipIf(MISSING !== null)(
  `replicas serve and list old clients that do not encrypt, but reject them while encryption is required${MISSING ? ` (skipped: ${MISSING})` : ""}`,
  async () => {
    const released = releasedPrograms();
    const cluster = await TestCluster.start(ANY_SIZE);
    const old = (...args: string[]) => cluster.kv([...LONG_TIMEOUT, ...args], { program: released.kv });
    const today = async (...args: string[]): Promise<string> => {
      const { code, stdout, stderr } = await cluster.kv([...LONG_TIMEOUT, ...args]);
      expect(code, stderr).toBe(0);
      return stdout;
    };
    expect(await old("put", "key", "in plain")).toMatchObject({ code: 0 });
    const { identity } = parseKeyFile(readFileSync(join(cluster.folder, "cluster", "client.key"), "utf8"), "");
    const client = hex(bytesOf(clientIdOf(nodeCrypto, identity)));
    expect(await today("view", "show")).toContain(`1 client connected without encryption in the last 7 days`);
    expect(await today("view", "show")).toContain(client);

    await today("client", "encryption", "required", "--yes");
    const refused = async (): Promise<void> => {
      const { code, stderr } = await old("get", "key");
      expect(code).toBe(4);
      expect(stderr).toContain("accepts only encrypted connections");
    };
    await eventually(async () => (await cluster.status(cluster.ids.length - 1)).clientsMustEncrypt);
    await refused();
    expect(await today("get", "key")).toBe("in plain\n");
    // The setting is replicated state, so it survives restarts.
    for (const id of cluster.ids) {
      await cluster.kill(id, "SIGTERM");
      await cluster.startOne(id);
      await cluster.isBack(id);
    }
    await refused();
    await today("client", "encryption", "optional");
    await eventually(async () => (await old("get", "key")).code === 0);
  },
  300_000,
);
