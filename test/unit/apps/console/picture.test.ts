/** The console's cluster summary: the leader, lagging replicas, and verdicts. */
import { readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import type { MemberVerdict } from "../../../../admin/members/judge.ts";
import type { StatusAnswer } from "../../../../admin/members/replica-status.ts";
import { NO_ANSWER_YET } from "../../../../apps/console/conditions.ts";
import { ALARM_ADVICE } from "../../../../apps/console/page/alarm-advice.ts";
import { type Known, named, pictureOf } from "../../../../apps/console/page/picture.ts";
import type { ReportedStatus } from "../../../../protocol/status.ts";

const DIGEST = "ab".repeat(32);
const VIEW = { n: 4, f: 1, quorum: 3, weakQuorum: 2, mode: "bft" } as const;

function answer(replica: number, status: Partial<ReportedStatus> | null = {}): StatusAnswer {
  const about = { replica, host: "127.0.0.1", adminPort: 1 };
  if (!status) return { ...about, status: null, problem: "not running" };
  const usual = { cluster: "", view: 0, regency: 0, leader: 0, decided: 900, executed: 900, revision: "1234" };
  return {
    ...about,
    status: { replica, level: 12, levelNewest: 12, ...usual, historyDigest: DIGEST, state: "voting", ...status },
    problem: null,
  };
}

function known(answers: readonly StatusAnswer[], extra: Partial<Known> = {}): Known {
  return { view: VIEW, answers, local: null, verdicts: [], answering: new Set(), problem: null, ...extra };
}

const everybody = [0, 1, 2, 3].map((replica) => answer(replica));

describe("the console's cluster summary", () => {
  test("reports that all replicas agree in a healthy cluster", () => {
    expect(pictureOf(known(everybody))).toMatchObject({
      tone: "good",
      headline: "All four replicas agree",
      detail: "Replica 0 leads. One replica may fail or even lie without affecting correctness.",
      notes: [],
    });
  });

  test("shows a replica that kv dev stopped as running once it is restarted externally", () => {
    const local = [{ replica: 3, condition: "stopped", changing: false }] as const;
    expect(pictureOf(known([...everybody.slice(0, 3), answer(3, null)], { local })).rows[3]?.state).toBe("stopped");
    expect(pictureOf(known(everybody, { local })).rows).toEqual(pictureOf(known(everybody)).rows);
  });

  test("reports one unresponsive replica of four by name, and two as a loss of quorum", () => {
    const one = [...everybody.slice(0, 3), answer(3, null)];
    expect(pictureOf(known(one))).toMatchObject({ tone: "bad", headline: "Replica 3 does not answer" });
    const two = [answer(0, null), ...one.slice(1)];
    const { headline, detail } = pictureOf(known(two));
    expect(headline).toBe("The cluster has no quorum");
    expect(detail).toMatch(/^Replicas 0 and 3 do not answer\. Reads and writes need 3 of 4 replicas/);
  });

  test("reports a revoked key rather than an outage, even without replica statuses", () => {
    for (const answers of [everybody, [0, 1, 2, 3].map((replica) => answer(replica, null))])
      expect(pictureOf(known(answers, { refused: true, writesFailed: 9 })).headline).toBe(
        "The cluster refuses your key",
      );
  });

  test("warns that with two of six replicas down the cluster can serve requests but cannot replace its leader", () => {
    const without = (...down: number[]) => {
      const answers = [0, 1, 2, 3, 4, 5].map((replica) => answer(replica, down.includes(replica) ? null : {}));
      return pictureOf(known(answers, { view: { ...VIEW, n: 6, quorum: 4 } }));
    };
    expect(without(0, 5)).toMatchObject({ serves: false, headline: "The cluster cannot replace its leader" });
    expect(without(4, 5)).toMatchObject({ serves: true, detail: expect.stringContaining("may stop writes") });
  });

  test("does not report a replica as unresponsive if only its admin port is closed", () => {
    const one = [...everybody.slice(0, 3), answer(3, null)];
    const { headline, rows } = pictureOf(known(one, { answering: new Set([3]) }));
    expect(headline).not.toContain("does not answer");
    expect(rows[3]).toMatchObject({ state: "answers, but gives no status (not running)" });
  });

  test("names no leader when no replica reports its status", () => {
    const answers = everybody.map(({ replica }) => answer(replica, null));
    expect(pictureOf(known(answers, { answering: new Set([0, 1, 2, 3]), writesFailed: 0 }))).toMatchObject({
      headline: "Replicas 0, 1, 2 and 3 have not reported",
      detail: "Reads and writes continue.",
    });
  });

  test("has a headline that fits its rows, whatever this page has seen earlier", () => {
    const kinds = [
      answer,
      (id: number) => answer(id, null),
      (id: number) => ({ ...answer(id, null), problem: NO_ANSWER_YET }),
    ];
    for (let code = 0; code < 3 ** 4; code++) {
      const answers = [0, 1, 2, 3].map((id) => (kinds[Math.floor(code / 3 ** id) % 3] as typeof answer)(id));
      for (const writesFailed of [null, 0]) {
        const { headline, serves, rows } = pictureOf(known(answers, { writesFailed }));
        const count = (tone: string) => rows.filter((row) => row.tone === tone).length;
        expect(headline === "All four replicas agree").toBe(count("good") === 4);
        expect(headline === "The cluster has no quorum").toBe(count("bad") > 1);
        expect(headline === "Checking the replicas…").toBe(count("bad") <= 1 && count("good") < 3);
        expect(serves).toBe(count("good") >= 3);
      }
    }
  });

  test("reports an outage when the replicas run but are partitioned from each other", () => {
    const peers = [true, false, false].map((connected) => ({ connected }));
    expect(pictureOf(known(everybody.map(({ replica }) => answer(replica, { peers }))))).toMatchObject({
      serves: false,
      detail: expect.stringContaining("Replicas 0, 1, 2 and 3 do not reach enough others."),
    });
  });

  test("judges availability by the console's own writes rather than by status reports", () => {
    const nobody = everybody.map(({ replica }) => answer(replica, null));
    expect(pictureOf(known(nobody, { writesFailed: 0, answering: new Set([0, 1, 2]) })).serves).toBe(true);
    expect(pictureOf(known(everybody, { writesFailed: 1 })).serves).toBe(true);
    expect(pictureOf(known(everybody, { writesFailed: 2 }))).toMatchObject({
      serves: false,
      headline: "The cluster is not responding to this page",
    });
  });

  test("counts a non-voting replica as failed", () => {
    const one = [...everybody.slice(0, 3), answer(3, { state: "recalling" })];
    expect(pictureOf(known(one))).toMatchObject({
      headline: "Replica 3 is not up to date",
      detail: "Reads and writes continue. Replica 0 leads. No other replica may fail now.",
    });
    expect(pictureOf(known([...one.slice(0, 2), answer(2, null), ...one.slice(3)]))).toMatchObject({
      headline: "The cluster has no quorum",
      detail: "Replica 2 does not answer. Replica 3 does not vote. Writes need 3 of 4 replicas, so they wait.",
    });
  });

  test("gives one account of an outage in the headline and in the rows", () => {
    const [waiting, cut] = [{ votes: false }, { votes: false, state: "cut off" }] as const;
    const { detail, rows } = pictureOf(known([answer(0, waiting), answer(1, waiting), answer(2, cut), answer(3, cut)]));
    expect(detail).toMatch(/^Replicas 2 and 3 are cut off from the others\. Replicas 0 and 1 do not vote\. /);
    expect(rows.slice(0, 2)).toMatchObject(Array(2).fill({ tone: "busy", state: "not voting" }));
    const peers = [true, false, false].map((connected) => ({ connected }));
    const apart = pictureOf(known(everybody.map(({ replica }) => answer(replica, { peers }))));
    expect(apart.rows).toMatchObject(Array(4).fill({ tone: "busy", state: "reaches too few others" }));
  });

  test("reports a leader change when the leader does not answer", () => {
    const { detail } = pictureOf(known([answer(0, null), ...everybody.slice(1)]));
    expect(detail).toContain("The others are choosing a new leader.");
  });

  test("names a lagging replica and how far it is behind", () => {
    const { headline, rows } = pictureOf(known([...everybody.slice(0, 3), answer(3, { executed: 400 })]));
    expect(headline).toBe("Replica 3 is not up to date");
    expect(rows[3]).toMatchObject({ tone: "busy", state: "500 instances behind" });
  });

  test("does not show the other replicas as lagging when one claims to be far ahead", () => {
    const { headline, rows } = pictureOf(known([answer(0, { executed: 2 ** 50 }), ...everybody.slice(1)]));
    expect(headline).toBe("All four replicas agree");
    expect(rows[1]).toMatchObject({ state: "up to date" });
  });

  test("shows the reason when the page cannot connect", () => {
    const { headline, notes } = pictureOf(known(everybody, { problem: "this identity may not be a client" }));
    expect(headline).toBe("The cluster is not responding to this page");
    expect(notes).toMatchObject([
      { title: "This page cannot connect to the replicas", text: "This identity may not be a client." },
    ]);
  });

  test("shows an alarm together with advice on fixing it", () => {
    const alarms = [{ code: "DISK_LOW", detail: "12 MiB are free", sinceMs: 0 }];
    const { notes } = pictureOf(known([answer(0, { alarms }), ...everybody.slice(1)]));
    expect(notes).toMatchObject([
      {
        title: "Replica 0 has the alarm DISK_LOW",
        text: "12 MiB are free.",
        todo: "Free up disk space, or delete keys and then run kv compact --all; in a multi-party cluster, add --propose.",
      },
    ]);
  });
});

test("the console formats a list of replica ids as English text, such as 'replicas 0, 1 and 3'", () => {
  expect([[2], [1, 2], [0, 1, 3]].map(named)).toEqual(["replica 2", "replicas 1 and 2", "replicas 0, 1 and 3"]);
});

test("the console's advice for each alarm matches the table in docs/operating/troubleshooting.md", () => {
  const page = readFileSync(new URL("../../../../docs/operating/troubleshooting.md", import.meta.url), "utf8");
  const [, table = ""] =
    /\n## Answer an alarm\n(.*?)\n## /s.exec(page.replace(/\[([\w.]+)\]\(.*?\)/g, "docs/operating/$1")) ?? [];
  const rows = [...table.matchAll(/^\| ([A-Z_]+) \| .* \| (.*) \|$/gm)].map(([, code, todo]) => [code, todo]);
  expect(rows.length).toBeGreaterThan(8);
  expect(ALARM_ADVICE).toEqual(Object.fromEntries(rows));
});

describe("the console's verdicts", () => {
  const lie: MemberVerdict = {
    verdict: "observed",
    replica: 2,
    kinds: ["vote", "answer"],
    witnesses: [0, 1],
    lastMs: 0,
  };
  const conditioned = (condition: "lying" | "running") => [{ replica: 2, condition, changing: false }];

  test("names an accused replica with the witnesses and the advice, and counts it as failed", () => {
    const { tone, headline, detail, notes, rows } = pictureOf(known(everybody, { verdicts: [lie] }));
    expect([tone, headline]).toEqual(["bad", "Replica 2 has lied"]);
    expect(detail).toContain("No other replica may fail now.");
    expect(notes).toMatchObject([
      {
        tone: "bad",
        title: null,
        text: expect.stringMatching(
          /wrong answer to a client\. Seen by this page and by replicas 0 and 1, last on .*19\d\d/,
        ),
        todo: expect.stringContaining("Have its operator stop it"),
      },
    ]);
    expect(rows[2]).toMatchObject({ tone: "bad", state: "has lied" });
  });

  test("shows a dispute as a note that changes neither the headline, the rows nor the tolerance", () => {
    const dispute: MemberVerdict = { verdict: "disputed", replica: 2, leader: 0, witnesses: [1, 3], lastMs: 0 };
    const picture = pictureOf(known(everybody, { verdicts: [dispute] }));
    expect({ ...picture, notes: [] }).toEqual(pictureOf(known(everybody)));
    expect(picture.notes).toMatchObject([
      {
        tone: "busy",
        title: "A dispute between replicas 0 and 2 accuses neither",
        todo: expect.stringMatching(/^Stop neither/),
      },
    ]);
  });

  test("warns of wrong answers if more than f replicas are accused", () => {
    expect(pictureOf(known(everybody, { verdicts: [lie, { ...lie, replica: 3 }] }))).toMatchObject({
      serves: false,
      headline: "More replicas lie than this cluster tolerates",
    });
  });

  test("counts a liar of kv dev as correct once it is honest again, and notes its earlier lie", () => {
    const pictureIf = (condition: "lying" | "running") =>
      pictureOf(known(everybody, { verdicts: [lie], local: conditioned(condition) }));
    expect(pictureIf("lying").headline).toBe("Replica 2 has lied");
    expect(pictureIf("running")).toMatchObject({
      headline: "All four replicas agree",
      notes: [{ title: "Replica 2 lied earlier", todo: expect.stringContaining("until you restart kv dev") }],
    });
  });

  test("reports that crash mode does not tolerate even one liar of kv dev", () => {
    const view = { n: 3, f: 1, quorum: 2, weakQuorum: 1, mode: "cft" } as const;
    const { headline, detail } = pictureOf(known(everybody.slice(0, 3), { view, local: conditioned("lying") }));
    expect(headline).toBe("More replicas lie than this cluster tolerates");
    expect(detail).toMatch(/^Replica 2 has lied, and a cluster in crash mode tolerates none\./);
  });
});
