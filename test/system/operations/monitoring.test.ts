// Tier: system
/**
 * docs/monitoring/: the dashboard and the alert rules ask only for metrics and labels that a running replica really
 * has.
 */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { parse } from "yaml";
import { PARTY_LISTEN } from "../../../cli/party/write-party.ts";
import { isLoopback } from "../../../platform/this-machine.ts";
import { TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";

const read = (name: string): string =>
  readFileSync(new URL(`../../../docs/monitoring/${name}`, import.meta.url), "utf8");

interface Rule {
  readonly alert: string;
  readonly expr: string;
  readonly labels: { readonly severity: string };
  readonly annotations: { readonly summary: string; readonly todo: string };
}
interface Panel {
  readonly title: string;
  readonly targets: readonly { readonly expr: string }[];
}

const { groups } = parse(read("alerts.yml")) as { groups: { rules: Rule[] }[] };
const rules = groups.flatMap((group) => group.rules);
const { panels } = JSON.parse(read("grafana.json")) as { panels: Panel[] };

/** Labels that Prometheus adds itself. */
const PROMETHEUS_LABELS = ["job", "instance", "le"];

/** Each metric in an expression, with the labels by which the expression selects. */
function wantedBy(expr: string): { name: string; labels: string[] }[] {
  return [...expr.matchAll(/\b(quorate_\w+)(?:\{([^}]*)\})?/g)].map(([, name = "", matchers = ""]) => ({
    name,
    labels: [...matchers.matchAll(/(\w+)\s*(?:=~|!=|!~|=)/g)].map(([, label = ""]) => label),
  }));
}

test("every metric and label of the dashboard and of the alert rules exists in a running replica", async () => {
  const cluster = await TestCluster.start();
  const kv = await cluster.connect();
  await kv.put("a", "1");
  const seenByFollower = { members: 4, voting_members: 4, leader: 0, instances_behind: 0, cluster_refuses_puts: 0 };
  for (const [name, value] of Object.entries(seenByFollower))
    await eventually(async () =>
      expect((await cluster.http(1, "/metrics")).text).toContain(`\nquorate_${name} ${value}\n`),
    );
  const { text } = await cluster.http(0, "/metrics");
  for (const way of ["sent", "received"])
    expect(text).toMatch(new RegExp(`replica_${way}_bytes_total{replica="1"} [1-9]`));
  const types = new Map([...text.matchAll(/^# TYPE (\w+) (\w+)$/gm)].map(([, name = "", type = ""]) => [name, type]));
  const exprs = [...rules.map(({ expr }) => expr), ...panels.flatMap(({ targets }) => targets.map(({ expr }) => expr))];
  const wanted = exprs.flatMap(wantedBy);
  expect(wanted.length).toBeGreaterThan(20);
  for (const { name, labels } of wanted) {
    const isHistogram = types.get(name.replace(/_bucket$/, "")) === "histogram";
    expect(isHistogram ? name.endsWith("_bucket") : types.has(name), name).toBe(true);
    const [, sample] = new RegExp(`^${name}\\{([^}]*)\\}`, "m").exec(text) ?? [];
    // A counter of faults has no sample before the first fault.
    if (sample === undefined) continue;
    const known = [...PROMETHEUS_LABELS, ...[...sample.matchAll(/(\w+)=/g)].map(([, label]) => label)];
    expect(known, name).toEqual(expect.arrayContaining(labels));
  }
});

test("the documented settings for Prometheus take a party's admin port off loopback, and require the token", () => {
  const [, settings = ""] = /```yaml\n([^`]*tokenFile[^`]*)```/.exec(read("../operating/monitoring.md")) ?? [];
  const { listen = PARTY_LISTEN, admin } = parse(settings);
  expect([isLoopback(listen.adminHost), admin.access]).toEqual([false, "local"]);
});

test("every alert rule has a unique name, a severity, a summary and a remedy", () => {
  const alerts = rules.filter((rule) => !("record" in rule));
  expect(new Set(alerts.map(({ alert }) => alert)).size).toBe(alerts.length);
  for (const { alert, labels, annotations } of alerts) {
    expect(["warning", "critical"], alert).toContain(labels.severity);
    expect(annotations.summary.length, alert).toBeGreaterThan(10);
    expect(annotations.todo, alert).toMatch(/^\S.*\.$/);
  }
});
