// Tier: component
/** `kv dev` before it starts anything. */
import { existsSync, mkdirSync, readdirSync } from "node:fs";
import { createServer } from "node:net";
import { expect, test } from "vitest";
import { listening } from "../../../../server/network/base/listening.ts";
import { folderPerTest, kv } from "../../../unit/cli/streams.ts";

const folder = folderPerTest();

test("kv dev creates no cluster if one of its ports is taken", async () => {
  const server = createServer();
  const port = await listening(server, { listen: { host: "127.0.0.1", port: 0 }, setting: "port" });
  try {
    const dir = folder.in("dev");
    const dev = ["dev", "--dir", dir, "--replicas", "1", "--base-port", `${port}`];
    const { code, err } = await kv(dev);
    expect({ code, err }).toEqual({ code: 2, err: expect.stringMatching(/in use; .*others with --base-port \[PORT/) });
    expect(readdirSync(folder.path)).toEqual([]);
    // An existing empty directory, such as a container volume.
    mkdirSync(dir);
    expect((await kv(dev)).code).toBe(2);
    expect(readdirSync(dir)).toEqual([]);

    // An existing cluster is kept, and the error says that its ports do not change.
    expect((await kv(["init", ...dev.slice(1)])).code).toBe(0);
    const again = await kv([...dev.slice(0, -1), "9000"]);
    expect(again).toMatchObject({
      code: 2,
      err: expect.stringMatching(/keeps its ports; omit --base-port/),
    });
    expect((await kv([...dev, "--clients", "open"])).err).toContain("was created with --clients listed");
    expect(existsSync(dir)).toBe(true);
  } finally {
    server.close();
  }
});
