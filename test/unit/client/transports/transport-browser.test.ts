/** A mistyped host in a view does not crash a page. */
import { expect, onTestFinished, test, vi } from "vitest";
import { browserTransport } from "../../../../client/transports/transport-browser.ts";
import { EMPTY } from "../../../../protocol/base/bytes.ts";

test("the SDK's browser transport fails a connection to an invalid host name without dialling, and names the host", async () => {
  const dial = vi.fn();
  vi.stubGlobal("WebSocket", dial);
  onTestFinished(() => void vi.unstubAllGlobals());
  const member = { id: 0, host: "a:1", clientPort: 1, peerPort: 2, adminPort: 3, signKey: EMPTY, boxKey: EMPTY };
  const closed = new Promise((onClosed) => browserTransport().open(member, { onFrame: () => undefined, onClosed }));
  expect(await closed).toEqual({ code: 0, reason: expect.stringContaining("a:1") });
  expect(dial).not.toHaveBeenCalled();
});
