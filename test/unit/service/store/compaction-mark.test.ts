import { expect, test } from "vitest";
import { NO_COMMAND } from "../../../../protocol/store/commands.ts";
import { LEVEL_8 } from "../../../support/levels.ts";
import { put } from "./fixture.ts";
import { Raised } from "./raised.ts";

const MARK = { type: "compactionMark" } as const;
const compact = (mark: number) => ({ type: "markCompaction", mark, revision: mark - 1 }) as const;

test("the compaction revision stored for the etcd API only increases, cannot be in the future, and survives a restart", () => {
  const replica = new Raised(LEVEL_8);
  replica.run(put("a", ""), put("a", ""), put("a", ""));
  expect(replica.run(MARK, compact(2), compact(2), compact(4))).toMatchObject([
    { revision: 3, mark: null },
    { type: "compacted", oldest: 1 },
    { type: "compactionMark", mark: 2 },
    { code: "FUTURE_REVISION" },
  ]);
  expect(replica.run(compact(3), compact(1))).toMatchObject([{ type: "compacted", oldest: 2 }, { mark: 3 }]);
  replica.restart();
  expect(replica.run(MARK)).toEqual([{ ...MARK, revision: 3, mark: 3 }]);
});

test("the commands that set and read the etcd API's compaction revision are unknown below protocol level 8", () => {
  const replica = new Raised(LEVEL_8 - 1);
  expect(replica.run(MARK, compact(1))).toEqual([NO_COMMAND, NO_COMMAND]);
});
