// Tier: component
/** The check of a connection's user, where that user is unknown. */
import { once } from "node:events";
import { Socket } from "node:net";
import { beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { ownUserCheck } from "../../../../apps/etcd/own-user.ts";
import { SocketOwners } from "../../../../platform/socket-owners.ts";
import { connected } from "../../../support/socket-pair.ts";

describe.runIf(process.platform === "linux")("kv etcd refuses", () => {
  beforeEach(() => {
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    return () => void vi.useRealTimers();
  });

  test("a connection that has closed, and does not log it", async () => {
    const { client, accepted } = await connected();
    await once(client.end("request"), "finish");
    const logged: string[] = [];
    const admits = ownUserCheck((text) => logged.push(text));
    expect([await admits(accepted), logged]).toEqual([false, []]);
  });

  test("an open connection whose user is unknown, and logs it", async () => {
    const { accepted } = await connected();
    const peerOf = vi.spyOn(SocketOwners.prototype, "peerOf").mockResolvedValue(null);
    onTestFinished(() => peerOf.mockRestore());
    const logged: string[] = [];
    const admitted = ownUserCheck((text) => logged.push(text))(accepted);
    await vi.advanceTimersByTimeAsync(1_000);
    expect([await admitted, logged]).toEqual([false, [expect.stringContaining("of an unknown user")]]);
  });
});

test.for([
  ["darwin", /every user of this machine can connect.* use --listen unix:PATH, --password-file/],
  ["win32", /every user of this machine can connect.* use --password-file/],
] as const)("on %s, kv etcd serves every local user, and warns at its start", async ([platform, warning]) => {
  const warnings: string[] = [];
  const admits = ownUserCheck((text) => warnings.push(text), platform);
  expect([await admits(new Socket()), warnings]).toEqual([true, [expect.stringMatching(warning)]]);
});
