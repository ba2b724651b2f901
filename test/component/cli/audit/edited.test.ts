// Tier: component
/** What the holder of an archive, who has no key, can make `kv audit check --cluster` say. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { logName, OTHER_HISTORY_FILE, snapshotName } from "../../../../apps/audit/folder.ts";
import { headBytes, recordBytes, type Start } from "../../../../apps/audit/log-file.ts";
import { concat, utf8 } from "../../../../protocol/base/bytes.ts";
import { nodeCrypto as crypto } from "../../../../protocol/crypto/node.ts";
import { encodeMessage, type MessageOf } from "../../../../protocol/ordering/messages.ts";
import { Audited, puts, segment } from "../../../unit/cli/audit/audited.ts";
import { kv } from "../../../unit/cli/streams.ts";

const INVENTED = crypto.sha256(utf8("invented"));

async function setUp() {
  const audited = await Audited.create("--clients", "open");
  const { keys, directory } = audited;
  const [real, fork] = [puts(audited.history, 10), puts(audited.history, 10, "other")];
  mkdirSync(directory);
  const write = (
    { name, file = keys.file, ...start }: Partial<Start> & { number: number; name?: string; file?: typeof keys.file },
    ...log: MessageOf<"HISTORY">[]
  ): void => {
    const digest = start.instance ? real.record(start.instance).digest : keys.cluster.genesis;
    const head = headBytes(file, real.chain, { instance: 0, digest, snapshot: null, ...start });
    const records = log.map((history) => recordBytes("history", encodeMessage(history)));
    writeFileSync(join(directory, name ?? logName(start.number)), concat([head, ...records]));
  };
  write({ number: 1 }, segment(real, 1));
  return { audited, real, fork, write, trusting: ["--cluster", keys.clusterPath] };
}

type Edit = (parts: Awaited<ReturnType<typeof setUp>>) => void;
const OTHER = { name: OTHER_HISTORY_FILE, number: 0, instance: 3, digest: INVENTED };

describe("kv audit check with a trusted cluster file", () => {
  it("shows every write of an open cluster whose archive calls it closed, and reports damage", async () => {
    const { audited, real, write, trusting } = await setUp();
    expect(await audited.check(...trusting)).toMatchObject({ code: 0, changes: 3 });
    write({ number: 1, file: { ...audited.keys.file, clients: [] } }, segment(real, 1));
    expect(await audited.check(...trusting)).toMatchObject({ code: 4, changes: 3, findings: [{ type: "damage" }] });
    const log = await kv(["audit", "log", audited.directory, ...trusting]);
    expect(log).toMatchObject({ code: 4, out: expect.stringContaining("key/3") });
  });

  it("reports a gap although the files were renumbered from 0", async () => {
    const { audited, real, write, trusting } = await setUp();
    const path = join(audited.directory, snapshotName(1));
    await real.writeSnapshot(path, { roots: { 0: 6, 1: 6 }, checkpoint: 6 });
    write({ number: 0 }, segment(real, 1));
    write({ number: 1, instance: 6, snapshot: crypto.sha256(readFileSync(path)) }, segment(real, 7));
    expect(await audited.findings(...trusting)).toEqual(["gap"]);
  });

  const unsigned: Record<string, Edit> = {
    "a record is removed": ({ write, real }) => write({ number: 1 }, segment(real, 1), segment(real, 7)),
    "a record is repeated": ({ write, real }) => write({ number: 1 }, segment(real, 1), segment(real, 1)),
    "a header has an invented digest": ({ write, real }) =>
      write({ number: 2, instance: 3, digest: INVENTED }, segment(real, 4)),
    "true log follows an invented header": ({ write, real }) => {
      write({ number: 2, instance: 6, digest: INVENTED });
      write({ number: 3, instance: 6 }, segment(real, 7));
    },
    "true log overlaps an invented header": ({ write, real }) => {
      write({ number: 2, instance: 5, digest: INVENTED });
      write({ number: 3, instance: 3 }, segment(real, 4));
    },
    "the evidence is empty": ({ audited }) => writeFileSync(join(audited.directory, OTHER_HISTORY_FILE), ""),
    "the evidence is the same history": ({ write, real }) => write(OTHER, segment(real, 1)),
    "the evidence has no certificate": ({ write, fork }) => write(OTHER, { ...segment(fork, 1), proof: null }),
  };

  it.each(Object.entries(unsigned))("reports damage, and accuses no member, if %s", async (_, edit) => {
    const parts = await setUp();
    edit(parts);
    const findings = await parts.audited.findings(...parts.trusting);
    expect(findings).toContain("damage");
    expect(findings).not.toContain("contradiction");
  });

  const signed: Record<string, Edit> = {
    "the next record": ({ write, real, fork }) => write({ number: 1 }, segment(real, 1), segment(fork, 4)),
    "the next file": ({ write, fork }) =>
      write({ number: 2, instance: 3, digest: fork.record(3).digest }, segment(fork, 4)),
    "an overlapping file": ({ write, fork }) => write({ number: 2 }, segment(fork, 1)),
    "the evidence": ({ write, fork }) => write(OTHER, segment(fork, 4)),
  };

  it.each(Object.entries(signed))("reports a contradiction if %s has another certified history", async (_, edit) => {
    const parts = await setUp();
    edit(parts);
    const findings = await parts.audited.findings(...parts.trusting);
    expect(findings).toContain("contradiction");
    expect(findings).not.toContain("damage");
  });
});
