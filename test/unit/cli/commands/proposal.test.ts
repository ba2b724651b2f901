// Tier: slow-unit
/** What `kv` does about proposals without a connection: the options, and `kv sign` for an exported file. */
import { readFileSync, statSync, truncateSync, writeFileSync } from "node:fs";
import type { Command } from "commander";
import { beforeEach, describe, expect, test } from "vitest";
import { nameProofsText } from "../../../../admin/ballots/name-proofs.ts";
import { hexLines, proposalFileText, withApproval } from "../../../../admin/ballots/proposal-file.ts";
import type { ProposalInfo } from "../../../../admin/ballots/proposal-info.ts";
import type { Network } from "../../../../admin/members/network.ts";
import { jointStep } from "../../../../admin/route/joint-steps.ts";
import { type ProposedChange, stepsOf } from "../../../../admin/route/steps.ts";
import { buildProgram, run as runWith } from "../../../../cli/program.ts";
import { keyMeant } from "../../../../cli/proposal/keys.ts";
import { exportWarnings, shortId, stateLines } from "../../../../cli/proposal/text.ts";
import { systemClock } from "../../../../client/base/clock.ts";
import { compare, op } from "../../../../client/kv/operations.ts";
import { type Digest, fromHex, hex, latin1 } from "../../../../protocol/base/bytes.ts";
import { type Identity, keyFileText, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { castRejection, encodeBallot } from "../../../../protocol/governance/ballot.ts";
import { type Proposal, proposalId } from "../../../../protocol/governance/proposal.ts";
import { encodeStep } from "../../../../protocol/governance/statements.ts";
import { clusterFileText } from "../../../../protocol/membership/cluster.ts";
import { ViewChain } from "../../../../protocol/membership/view-chain.ts";
import { signStatement } from "../../../../protocol/ordering/administration.ts";
import { allCommands } from "../../../support/all-commands.ts";
import { crypto, FakeCluster } from "../../client/fake-replicas.ts";
import { folderPerTest, kv as run, testIo } from "../streams.ts";

const cluster = new FakeCluster({ clock: systemClock(), administrators: 3, threshold: 2 });
const [alice, bob] = cluster.world.administrators as [Identity, Identity];
const connects = (): never => {
  throw new Error("a connection was opened");
};
const network: Network = { transport: { open: connects }, fetch: connects };
const folder = folderPerTest();
let file: string;

beforeEach(() => {
  file = folder.in("p.json");
  writeFileSync(folder.in("cluster.json"), clusterFileText(cluster.file));
  writeFileSync(folder.in("admin.key"), keyFileText("admin", bob), { mode: 0o600 });
});

const kv = (...argv: string[]) => run(["--cluster", folder.in("cluster.json"), ...argv], { network });

/** The text of a file that alice has approved. */
async function exported(
  change: ProposedChange = { type: "limitClients", maxClients: 9 },
  fields: Partial<Proposal> = {},
) {
  const { view } = cluster;
  const nowMs = Date.now();
  const names = new Map([[hex(alice.signKey), "alice"]]);
  const steps = stepsOf(crypto, change, { view, level: 6, names, isOpen: false });
  const proposal = {
    number: nowMs * 1_000,
    notAfterMs: nowMs + 3_600_000,
    note: "",
    dropsOldClients: false,
    steps,
    ...fields,
  };
  const id = hex(proposalId(crypto, view.cluster, proposal));
  const empty = { id, proposal, chain: ViewChain.of(view), names, ballots: [], approvers: [] };
  return proposalFileText(await withApproval(crypto, empty, { administrator: alice, nowMs }));
}

test("administrative kv commands accept --propose, --note and --valid-for, except etcd, party init, sign and view set-addresses", () => {
  const below = (command: Command, path: string): [string, string[]][] => [
    [path, command.options.map(({ long }) => long as string)],
    ...command.commands.flatMap((verb) => below(verb, `${path} ${verb.name()}`)),
  ];
  const signing = below(
    buildProgram(testIo(), () => {}, allCommands),
    "kv",
  ).filter(([, flags]) => flags.includes("--admin-key"));
  const lacking = signing.filter(
    ([, flags]) => !["--propose", "--note", "--valid-for"].every((flag) => flags.includes(flag)),
  );
  const others = lacking.map(([path]) => path).filter((path) => !/^kv proposal | list$/.test(path));
  // `kv etcd` signs for a caller that waits for the answer, and cannot wait for approvals.
  expect(others.sort()).toEqual(["kv etcd", "kv party init", "kv sign", "kv view set-addresses"]);
});

test.each([
  [
    "kv view set-addresses rejects --propose",
    ["view", "set-addresses", "0=10.1.0.1", "--propose"],
    "--propose needs a quorum",
  ],
  [
    "kv client limit rejects --note without --propose",
    ["client", "limit", "5", "--note", "x"],
    "--note can be used only with --propose",
  ],
  [
    "kv client limit rejects --valid-for without --propose",
    ["client", "limit", "5", "--valid-for", "1d"],
    "--valid-for can be used only with",
  ],
  [
    "kv client limit rejects a proposal valid for more than 30 days",
    ["client", "limit", "5", "--propose", "--valid-for", "31d"],
    "from 1ms to 30d",
  ],
  [
    "kv client limit rejects --propose together with --sign-only",
    ["client", "limit", "5", "--propose", "--sign-only", "x"],
    "cannot be used with",
  ],
  [
    "kv client grant rejects a name that is not a lowercase PARTY or PARTY/LABEL",
    ["client", "grant", "--name", "Bob"],
    "a name is PARTY or PARTY/LABEL",
  ],
  ["kv name set rejects an argument that is not WHO=NAME", ["name", "set", "alice"], "use WHO=NAME"],
  [
    "kv proposal show rejects an id of fewer than four digits",
    ["proposal", "show", "7f"],
    "4 to 64 hexadecimal digits",
  ],
  [
    "kv rejects the command approve and suggests kv proposal approve",
    ["approve", "7f3a"],
    "use: kv proposal approve ID",
  ],
])("%s, before it opens a connection", async (_, argv, cause) => {
  expect(await kv(...argv)).toMatchObject({ code: 2, err: expect.stringContaining(cause) });
});

test("kv proposal approve --yes needs the full proposal id, and colliding short ids are shown in full", async () => {
  const [one, other] = ["7f3a".repeat(16), `${"7f3a".repeat(15)}0000`];
  const short = await kv("proposal", "approve", one.slice(0, 63), "--yes");
  expect(short).toMatchObject({ code: 2, err: expect.stringContaining("--yes needs all 64 digits") });
  expect([shortId(one, [one]), shortId(one, [one, other])]).toEqual(["7f3a7f3a7f3a", one]);
});

test("kv rejects a client name as ambiguous if two clients share it or it matches another client's id", () => {
  const keys = ["1".repeat(64), "2".repeat(64), "3".repeat(64), "4".repeat(64)];
  const names = new Map(["bob/app", "bob/app", "44444444"].map((name, at) => [keys[at] as string, name]));
  const meant = (word: string): string => keyMeant(word, { keys, names, what: "client" });
  expect(meant("11111111")).toBe(keys[0]);
  for (const word of ["bob/app", "44444444"]) expect(() => meant(word)).toThrow("is ambiguous");
  expect(() => meant("bob")).toThrow("no client has the name bob");
});

test("kv proposal export refuses to overwrite a key file", async () => {
  const over = await kv("proposal", "export", "7f3a", folder.in("admin.key"));
  expect(over).toMatchObject({ code: 2, err: expect.stringContaining("will not be overwritten") });
});

test("kv proposal export warns of rejections and withdrawals", () => {
  const by = (name: string) => [{ key: "ab".repeat(32), name, castMs: 0 }];
  expect(exportWarnings({ rejections: [], withdrawals: [] })).toEqual([]);
  expect(exportWarnings({ rejections: by("bob"), withdrawals: by("alice/ci") })).toEqual([
    expect.stringContaining("rejected by bob"),
    expect.stringMatching(/withdrawn by alice\/ci.*needs --force/),
  ]);
});

describe("kv sign on an exported proposal for an administrative change", () => {
  test("shows the file's rejections before the question, without unproven names", async () => {
    const notAfterMs = Date.now() + 3_600_000;
    const json = JSON.parse(await exported(undefined, { notAfterMs }));
    const { signKey, signSeed } = cluster.world.administrators[2] as Identity;
    const by = { cluster: cluster.view.cluster, administrator: { signKey, sign: crypto.signer(signSeed) }, nowMs: 1 };
    const rejection = castRejection(crypto, { id: latin1(fromHex(json.id)) as Digest, notAfterMs }, by);
    json.ballots.push(hexLines(encodeBallot(rejection)));
    json.names[hex(signKey)] = "carol";
    writeFileSync(file, JSON.stringify(json));
    const argv = ["--cluster", folder.in("cluster.json"), "sign", file];
    const { err } = await run(argv, { network, terminal: true, stdin: "n\n" });
    expect(err).toMatch(new RegExp(`it was rejected by ${hex(signKey).slice(0, 8)}\n.*approve this\\?`, "s"));
  });

  test("shows the proposal, warns that the party names in it are unproven, and signs only after confirmation", async () => {
    const text = await exported(undefined, { note: "\u001b[2J" });
    writeFileSync(file, text);
    const shown = await kv("sign", file, "--dry-run", "--steps");
    expect(shown.out).toMatch(/says: "\\u\{1b\}\[2J"\nstep 1: allow at most 9 clients\n[\s\S]*no name is proven for/);
    expect(shown.out).not.toContain("alice");
    expect(await kv("sign", file)).toMatchObject({ code: 2, err: expect.stringContaining("--yes") });
    expect(readFileSync(file, "utf8")).toBe(text);
    const signed = await kv("sign", file, "--yes", "-o", "json");
    expect(JSON.parse(signed.out)).toEqual({ file, signatures: 2, needed: 2, id: JSON.parse(text).id });
    expect((await kv("sign", file, "--yes")).out).toMatch(/has 2 of 2 approvals\n.*kv proposal import /);
  });

  test("prints the review, without the signed fields, directly above the confirmation prompt", async () => {
    writeFileSync(file, await exported());
    const argv = ["--cluster", folder.in("cluster.json"), "sign", file];
    const { err } = await run(argv, { network, terminal: true, stdin: "n\n" });
    expect(err).toMatch(
      /\nproposal \w+\nallow at most 9 clients\nvalid until [^\n]*\nwarning: no name is proven[^\n]*\n[^\n]*approve this\?/,
    );
  });

  test("shows a name with its key and date if the second file proves it, and ignores a damaged second file", async () => {
    writeFileSync(file, await exported());
    const naming = { ...encodeStep("name", { key: alice.signKey, name: "alice" }), number: 1e15, notAfterMs: 1e12 };
    const signers = [alice, bob].map(({ signKey, signSeed }) => ({ signKey, sign: crypto.signer(signSeed) }));
    const proofs = nameProofsText([signStatement(cluster.view.cluster, naming, signers)]);
    writeFileSync(`${file}.names`, proofs);
    const line = `named on 2001-09-09T01:46:40.000Z: alice (${hex(alice.signKey).slice(0, 8)})`;
    expect((await kv("sign", file, "--dry-run")).out).toContain(line);
    writeFileSync(`${file}.names`, proofs.slice(0, 99));
    expect(await kv("sign", file, "--yes")).toMatchObject({
      code: 0,
      err: expect.stringContaining("names is ignored"),
    });
  });

  test("refuses one dated in the future even with --force, and a risky one without --force", async () => {
    const ahead = await exported(undefined, { number: (Date.now() + 1_800_000) * 1_000 });
    writeFileSync(file, ahead);
    expect(await kv("sign", file, "--yes", "--force")).toMatchObject({
      code: 4,
      err: expect.stringContaining("minutes ahead"),
    });
    expect(readFileSync(file, "utf8")).toBe(ahead);
    writeFileSync(file, await exported({ type: "administrators", keys: [alice.signKey, newIdentity(crypto).signKey] }));
    expect(await kv("sign", file, "--yes")).toMatchObject({ code: 4, err: expect.stringContaining("add --force") });
    expect((await kv("sign", file, "--yes", "--force")).code).toBe(0);
  });

  test.each<[string, (text: string) => string | Buffer]>([
    ["CRLF line endings", (text) => text.replaceAll("\n", "\r\n")],
    ["CR line endings", (text) => text.replaceAll("\n", "\r")],
    [
      "reordered fields",
      (text) =>
        JSON.stringify(Object.fromEntries(Object.entries(JSON.parse(text)).reverse())).replace("{", "{".padEnd(2_000)),
    ],
    ["a byte order mark", (text) => `\ufeff${text}`],
    ["UTF-16 encoding", (text) => Buffer.from(`\ufeff${text}`, "utf16le")],
  ])("accepts a file with %s", async (_, saved) => {
    writeFileSync(file, saved(await exported()));
    expect(await kv("sign", file, "--yes")).toMatchObject({ code: 0, out: expect.stringContaining("2 of 2") });
  });

  test.each<[string, (text: string) => string, string]>([
    ["truncated", (text) => text.slice(0, 500), "is not JSON"],
    ["truncated to its first bytes", (text) => text.slice(0, 9), "is not JSON"],
    ["broken by line wrapping", (text) => text.replace(/^.{60}/gm, "$&\n"), "was the file truncated or rewrapped?"],
    ["empty", () => "", "is not JSON"],
    ["quoted by a mail program", (text) => text.replace(/^/gm, "> "), "is not JSON"],
    [
      "tampered with",
      (text) => text.replace(/(?<=\[\s*\[\s*"\w{20})\w/, (digit) => (digit === "0" ? "1" : "0")),
      "was changed",
    ],
    ["from another cluster", (text) => text.replace(hex(cluster.view.cluster), "1".repeat(64)), "another cluster"],
  ])("rejects a file that is %s and says why, as does kv proposal import", async (_, damaged, cause) => {
    const text = damaged(await exported());
    writeFileSync(file, text);
    for (const command of [
      ["sign", file, "--yes"],
      ["proposal", "import", file],
    ]) {
      expect(await kv(...command)).toMatchObject({ code: 2, out: "", err: expect.stringContaining(cause) });
    }
    expect(readFileSync(file, "utf8")).toBe(text);
  });

  test("refuses a huge file without reading all of it", async () => {
    for (const beginning of [await exported(), "{"]) {
      writeFileSync(file, beginning);
      truncateSync(file, 8 * 1024 ** 3);
      expect(await kv("sign", file, "--yes")).toMatchObject({ code: 2, err: expect.stringContaining("too large") });
    }
  });
});

test("a finished proposal does not seem to lack approvals if it has raised the threshold", () => {
  const approvals = [{ key: "1".repeat(64), name: "bob", castMs: 0 }];
  const info = {
    id: "",
    reason: null,
    approvals,
    rejections: [],
    withdrawals: [],
    needed: 2,
    steps: [],
  } as unknown as ProposalInfo;
  expect(stateLines({ ...info, state: "pending" })[1]).toBe("1 of 2 approvals: bob (11111111)");
  expect(stateLines({ ...info, state: "done" })[1]).toBe("approvals of present administrators: bob (11111111)");
});

describe("the values of a joint write", () => {
  const write = jointStep({ type: "write", if: [compare("k").value("=", "s3cret-old")], do: [op.put("k", "s3cret")] });
  beforeEach(async () => writeFileSync(file, await exported(undefined, { steps: [write] }), { mode: 0o644 }));

  test.each([[[]], [["--steps"]], [["-o", "json"]]])("reach a pipe only with --values: %j", async (flags) => {
    const { code, out, err } = await kv("sign", file, "--dry-run", ...flags);
    expect([code, out + err]).toEqual([0, expect.not.stringContaining("s3cret")]);
    expect(out).toMatch(/--values shows them|"valuesHidden":true/);
    expect((await kv("sign", file, "--dry-run", "--values", ...flags)).out).toMatch(
      /^(?=.*s3cret-old)(?=.*s3cret\\?")/s,
    );
  });

  test("appear on a terminal", async () => {
    const argv = ["--cluster", folder.in("cluster.json"), "sign", file, "--dry-run"];
    expect((await run(argv, { network, terminal: true })).out).toContain('"s3cret"');
  });

  test("must have been shown before an approver is asked", async () => {
    const io = testIo({ network, stdin: "yes\n" });
    Object.assign(io.stdin, { isTTY: true });
    expect(await runWith(["--cluster", folder.in("cluster.json"), "sign", file], io)).toBe(2);
    expect(io.err()).toContain("nothing was approved; add --values");
  });

  test.skipIf(process.platform === "win32")("make the signed file private", async () => {
    expect(await kv("sign", file, "--yes")).toMatchObject({ code: 0, err: expect.not.stringContaining("s3cret") });
    expect(statSync(file).mode & 0o777).toBe(0o600);
  });
});
