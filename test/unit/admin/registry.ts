import { readPresent } from "../../../admin/reads/read-present.ts";
import type { Present } from "../../../admin/review/present.ts";
import type { StepContext } from "../../../admin/review/standard-steps.ts";
import type { ProposedChange } from "../../../admin/route/steps.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import type { Step } from "../../../protocol/governance/proposal.ts";
import { ALICE } from "../service/fixtures.ts";
import { adding, id, LONER, only, PARTIES, rule, Shared } from "../service/rules/fixture.ts";
import { put } from "../service/store/fixture.ts";
import { NOW_MS, proposalOf, reviewed, steps } from "./named-parties.ts";
import { readsOf, withStatus } from "./party-reads.ts";

export function registry(level = LEVEL_NEWEST): Shared {
  const cluster = Shared.with(rule("names/", "owned shared"), { level });
  for (const party of PARTIES) cluster.grant(party, { read: [""], write: [`${party}/`] });
  cluster.run("dave", adding("dave", "dave/app", only("names/")));
  cluster.tries("dave/app", put("names/elm", ""), put("names/oak", ""));
  return cluster;
}

/** Without a name, these two clients of the fixture are a risk whenever a party leaves. */
export function withAllNamed(cluster: Shared): Shared {
  for (const client of [id(LONER), ALICE]) cluster.name(client, "auditor");
  return cluster;
}

export const proposed = (cluster: Shared, ...changes: (ProposedChange | Step)[]) =>
  proposedAt(NOW_MS * 1_000, cluster, changes);

export async function proposedAt(
  number: number,
  cluster: Shared,
  changes: (ProposedChange | Step)[],
  form: Partial<StepContext> = {},
) {
  const sources = readsOf(cluster, withStatus(cluster), form.view);
  const { reads, chain, view } = sources;
  const context = { view, level: cluster.executor.level, names: await reads.names() };
  const stepsWith = (present?: Present) =>
    changes.flatMap((change) => ("body" in change ? [change] : steps(change, { ...context, ...form, present })));
  const present = await readPresent(sources, { ...context, steps: stepsWith() }, {});
  const signed = stepsWith(present);
  const review = reviewed(proposalOf(signed, { number }), { ...context, chain, present });
  const plain = (findings: readonly { text: string }[]) => findings.map(({ text }) => text.replace(/ \(\w{8}\)/g, ""));
  return {
    signed,
    review,
    effects: plain(review.effects ?? []),
    warnings: plain([...review.risks, ...review.warnings]).join("\n"),
  };
}
