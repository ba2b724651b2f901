/** Which batches of a HISTORY a state transfer may execute (protocol sections 6 and 7). */
import { expect, it } from "vitest";
import { EMPTY } from "../../../protocol/base/bytes.ts";
import { encodeSignedStatement, signStatement } from "../../../protocol/ordering/administration.ts";
import { encodeBatch } from "../../../protocol/ordering/batch.ts";
import type { MessageOf } from "../../../protocol/ordering/messages.ts";
import { encodeRequest } from "../../../protocol/ordering/request.ts";
import { LogFetch, type LogFetchOptions } from "../../../server/recovery/log-fetch.ts";
import { ProvenLog } from "../../../server/recovery/proven-log.ts";
import { segmentOf } from "../../../server/recovery/segments.ts";
import { CLUSTER, crypto, GENESIS, seedOf, viewOfSize } from "./history.ts";

const view = viewOfSize(3, 1, "cft");

function statementBatch(instance: number, type: "reconfigure" | "grant"): Uint8Array {
  const signer = { signKey: view.members[0]?.signKey ?? EMPTY, sign: crypto.signer(seedOf(0)) };
  const signed = signStatement(CLUSTER, { type, number: 1, notAfterMs: 1, body: EMPTY }, [signer]);
  const numbers = { session: 1, sequence: 1, ackedBelow: 0, deadlineMs: 0 };
  const fields = { cluster: CLUSTER, client: GENESIS, ...numbers, kind: "administer" } as const;
  const request = encodeRequest({ ...fields, commands: [encodeSignedStatement(signed)] });
  return encodeBatch({ instance, timestampMs: 1, requests: [request] });
}

it.each([
  ["takes the last batch that a STATUS proves", "grant", 2],
  [
    "leaves out a last batch that may end the view, because the others may need this replica's vote for its link",
    "reconfigure",
    1,
  ],
] as const)("a state transfer %s", (_, type, through) => {
  const batches = [statementBatch(1, "grant"), statementBatch(2, type)];
  const history: MessageOf<"HISTORY"> = {
    type: "HISTORY",
    view: 0,
    regency: 0,
    from: 1,
    previous: GENESIS,
    batches,
    proof: null,
  };
  const { digest } = segmentOf(crypto, view, history).batches[1] ?? expect.unreachable();
  const status = { type: "STATUS", view: 0, regency: 0, decided: 2, digest, abstainingUntil: 0, signature: EMPTY };
  const log = new ProvenLog(1_000_000);
  const fetch = new LogFetch({
    view,
    viewAt: () => view,
    self: 2,
    crypto,
    log,
    port: {
      linkBytesPerSMin: 1e6,
      nowUs: () => 0,
      send: () => undefined,
      verify: (checks: unknown[], then: (valid: boolean[]) => void) => then(checks.map(() => true)),
    },
    offers: { of: (id: number) => id === 0 && { logFirst: 1, decided: 2 }, statuses: new Map([[0, status]]) },
    proven: () => undefined,
  } as unknown as LogFetchOptions);
  fetch.ask(2, null);
  fetch.onHistory(0, history);
  expect(log.through).toBe(through);
});
