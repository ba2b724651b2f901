/** A state transfer asserts the transitions between its phases (protocol section 6). */
import { expect, it } from "vitest";
import { InvariantViolation } from "../../../protocol/base/errors.ts";
import type { TransferInput } from "../../../server/recovery/transfer-contract.ts";
import { cluster, lying } from "./cluster.ts";

const DISCARDED: TransferInput = { type: "discarded", held: new Map() };

it("a transfer that has no donor yet throws at the report of a discard", () => {
  expect(() => cluster(1, []).run.input(DISCARDED)).toThrow(InvariantViolation);
});

it.each<[TransferInput, string]>([
  [DISCARDED, "from attempting to searching"],
  [{ type: "completed" }, "from fetching to ready"],
  [{ type: "replayed" }, "from fetching to ready"],
])("a transfer that is fetching chunks throws at the report %o", (report, transition) => {
  const silent = { lie: lying("CHUNK", () => null) };
  const { run } = cluster(1, [silent, silent, silent]);
  expect(run.until(2).transfer.state.phase).toBe("checkpoint");
  expect(() => run.input(report)).toThrow(transition);
});
