// Tier: slow-unit
/** Output formats for key history, numbers and leases, and lease keep-alive. */
import { describe, expect, test, vi } from "vitest";
import { numberText, writeVersions } from "../../../../cli/commands/history.ts";
import { keepOn, leaseText, writeLeases } from "../../../../cli/commands/lease.ts";
import type { ShownChange } from "../../../../cli/terminal/change-text.ts";
import { deletedRangeText } from "../../../../cli/terminal/result-text.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { QuorateError } from "../../../../protocol/base/errors.ts";
import { testIo } from "../streams.ts";

async function* listed<T>(each: readonly T[]): AsyncGenerator<T> {
  yield* each;
}

describe("a key's versions in kv history", () => {
  const keyBytes = utf8("k\t");
  const put = { type: "put", keyBytes, revision: 15n, createRevision: 12n, version: 3n, lease: null } as const;
  const versions: readonly ShownChange[] = [
    { type: "delete", keyBytes, revision: 16n },
    { ...put, value: utf8("x\u001b\n") },
    { ...put, revision: 14n, value: Uint8Array.of(0xff) },
    { ...put, revision: 12n, lease: "00000000075bcd15" },
  ];
  const shown = async (format: "simple" | "json" | "table", each = versions) => {
    const io = testIo();
    const count = await writeVersions(io, format, listed(each));
    expect(count).toBe(each.length);
    return io.out();
  };

  test("are printed as lines with control characters escaped", async () => {
    expect(await shown("simple")).toBe(
      "16\tdelete\tk\\t\n15\tput\tk\\t\tx\\x1b\\n\n14\tput\tk\\t\t\\xff\n12\tput\tk\\t\n",
    );
  });

  test("are printed as a table, or not at all if there are none", async () => {
    const [header, deleted, newest] = (await shown("table")).split("\n");
    expect([header, deleted, newest]).toEqual([
      "REVISION  CHANGE  CREATED  VERSION  LEASE             VALUE",
      "16        delete",
      "15        put     12       3                          x\\x1b\\n",
    ]);
    expect(await shown("table", [])).toBe("");
  });

  test("are printed as JSON without loss, using base64 for binary values", async () => {
    const lines = (await shown("json")).trimEnd().split("\n");
    const key = "k\t";
    const written = { type: "put", key, createRevision: "12", version: 3 };
    expect(lines.map((line) => JSON.parse(line))).toEqual([
      { type: "delete", key, revision: "16" },
      { ...written, revision: "15", value: "x\u001b\n" },
      { ...written, revision: "14", valueBase64: "/w==" },
      { ...written, revision: "12", lease: "00000000075bcd15" },
    ]);
  });
});

test("kv prints counts, deleted ranges and leases in the simple, raw, JSON and table formats", () => {
  const forms = ["simple", "raw", "json", "table"] as const;
  expect(forms.map((form) => numberText(form, "count", 3))).toEqual(["3\n", "3", '{"count":3}\n', "COUNT\n3\n"]);
  expect(numberText("json", "oldest", 12n)).toBe('{"oldest":"12"}\n');
  expect(forms.map((form) => deletedRangeText(form, { deleted: 3, revision: 17n }))).toEqual([
    "deleted 3 revision 17\n",
    "3",
    '{"deleted":3,"revision":"17"}\n',
    "DELETED  REVISION\n3        17\n",
  ]);
  const lease = { id: "00000000075bcd15", seconds: 60 };
  expect(forms.map((form) => leaseText(form, lease))).toEqual([
    "lease 00000000075bcd15 seconds 60\n",
    "00000000075bcd15",
    '{"id":"00000000075bcd15","seconds":60}\n',
    "LEASE             SECONDS\n00000000075bcd15  60\n",
  ]);
});

test("kv lease list prints leases in the simple, JSON and table formats", async () => {
  const lease = { id: "00000000075bcd15", owner: "ab", seconds: 60, leftMs: 41_999 };
  const shown = async (format: "simple" | "json" | "table") => {
    const io = testIo();
    await writeLeases(io, format, listed([lease]));
    return io.out();
  };
  expect(await shown("simple")).toBe("00000000075bcd15\t60\t41\tab\n");
  expect(await shown("json")).toBe('{"id":"00000000075bcd15","seconds":60,"leftMs":41999,"owner":"ab"}\n');
  expect(await shown("table")).toBe("LEASE             SECONDS  LEFT  CLIENT\n00000000075bcd15  60       41    ab\n");
});

describe("kv lease keep", () => {
  const timeout = new QuorateError("TIMEOUT", "no answer");
  /** Keeps a 9 ms lease alive, so that renewals are due immediately. `answer` gets the number of each renewal. */
  const keep = (answer: (renewal: number) => number, asked = new AbortController()) => {
    let renewals = 0;
    return { asked, ended: keepOn(async () => answer(++renewals), 0.009, asked.signal) };
  };

  test("renews the lease until the command is interrupted", async () => {
    const asked = new AbortController();
    const answer = vi.fn((renewal: number) => {
      if (renewal === 3) asked.abort();
      if (renewal > 3) throw new Error("renewed after the abort");
      return 9;
    });
    await keep(answer, asked).ended;
    expect(answer).toHaveBeenCalledTimes(3);
  });

  test("fails as soon as a renewal returns LEASE_NOT_FOUND", async () => {
    const over = new QuorateError("LEASE_NOT_FOUND", "over");
    const answer = vi.fn((renewal: number) => {
      if (renewal === 2) throw over;
      return 9;
    });
    await expect(keep(answer).ended).rejects.toBe(over);
    expect(answer).toHaveBeenCalledTimes(2);
  });

  test("gives up with the timeout error when no renewal succeeds for a whole TTL", async () => {
    const it = keep(() => {
      throw timeout;
    });
    await expect(it.ended).rejects.toBe(timeout);
  });
});
