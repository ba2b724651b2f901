// Tier: component
/** Listen addresses that are not yet available at boot (docs/operating/deploy.md). */
import { createServer } from "node:net";
import { expect, test } from "vitest";
import { QuorateError } from "../../../../protocol/base/errors.ts";
import { AddressWait } from "../../../../server/network/base/address-wait.ts";
import { listenError, listening } from "../../../../server/network/base/listening.ts";

/** Reserved for documentation: no machine has it. */
const NOWHERE = { host: "192.0.2.9", port: 7001 };
const setting = "peerPort of replica 0";

const lines: string[] = [];
const logger = { warn: (_fields: object, message: string) => void lines.push(message) };

test("a server at startup retries listening until its address becomes available, and logs the wait once", async () => {
  lines.length = 0;
  const wait = new AddressWait(logger, { retryMs: 1 });
  let tries = 0;
  const opened = wait.until(async () =>
    ++tries < 5 ? await listening(createServer(), { listen: NOWHERE, setting }) : 7,
  );
  expect(await opened).toBe(7);
  expect(lines).toEqual([
    expect.stringMatching(/^waiting for an address to become available: cannot listen on 192\.0\.2\.9:7001/),
  ]);
});

test.each(["ENOTFOUND", "EAI_AGAIN"])(
  "a server at startup retries listening if the DNS lookup of its host name fails with %s",
  async (code) => {
    const wait = new AddressWait(logger, { retryMs: 1 });
    let tries = 0;
    const opened = wait.until(async () => {
      if (++tries === 1)
        throw listenError({ listen: { host: "replica-0.example", port: 1 }, setting, cause: { code } });
      return tries;
    });
    expect(await opened).toBe(2);
  },
);

test("a server's wait for its listen address fails at once if the port is in use, and can be aborted", async () => {
  const wait = new AddressWait(logger);
  const taken = listenError({ listen: NOWHERE, setting, cause: { code: "EADDRINUSE" } });
  await expect(wait.until(() => Promise.reject(taken))).rejects.toBe(taken);
  const waiting = wait.until(() => listening(createServer(), { listen: NOWHERE, setting }));
  wait.end();
  await expect(waiting).rejects.toMatchObject({ code: "ABORTED", cause: expect.any(QuorateError) });
});
