// Tier: component
/** Reading a connection's user from the real socket tables of Linux. */
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { describe, expect, test } from "vitest";
import { SocketOwners } from "../../../platform/socket-owners.ts";
import { connected } from "../../support/socket-pair.ts";

describe.runIf(process.platform === "linux")("the user of a real connection", () => {
  test.for([
    ["127.0.0.1", "127.0.0.1"],
    ["127.0.0.2", "127.0.0.2"],
    ["::1", "::1"],
    ["127.0.0.1", "::ffff:127.0.0.1"],
    ["::ffff:127.0.0.1", "127.0.0.1"],
    ["::ffff:127.0.0.1", "::ffff:127.0.0.1"],
  ])("is found if the server listens on %s and the client calls %s", async ([listening, host]) => {
    const { accepted } = await connected(listening, host);
    expect(await new SocketOwners().peerOf(accepted)).toBe(process.geteuid?.());
  });

  test("is found if the client has closed only its sending side", async () => {
    const { client, accepted } = await connected();
    await once(client.end("request"), "finish");
    expect(await new SocketOwners().peerOf(accepted)).toBe(process.geteuid?.());
  });

  test("is unknown if the client has sent its request and closed", async () => {
    const { client, accepted } = await connected();
    await new Promise((resolve) => client.write("request", resolve));
    await once(client.destroy(), "close");
    expect(await new SocketOwners().peerOf(accepted)).toBeNull();
  });

  test("is unknown after a reset, even if the table has an established socket at the client's port", async () => {
    const { client, accepted } = await connected();
    let table: string | undefined;
    const owners = new SocketOwners(async (path) => {
      table ??= await readFile(path, "latin1");
      if (!client.destroyed) await once(client.resetAndDestroy(), "close");
      return table;
    });
    expect(await owners.peerOf(accepted)).toBeNull();
  });
});
