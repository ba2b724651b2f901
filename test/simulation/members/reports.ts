/** What `kv` learns from a simulated machine. The replica's own code decides what it reports. */

import type { AbsenceSources } from "../../../admin/reads/absence.ts";
import { STILL_COMPLETABLE } from "../../../admin/review/finding.ts";
import { reviewOf } from "../../../admin/review/review.ts";
import { type ProposedChange, stepsOf } from "../../../admin/route/steps.ts";
import { hex, utf8 } from "../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import type { Proposal } from "../../../protocol/governance/proposal.ts";
import type { Change } from "../../../protocol/membership/reconfiguration.ts";
import type { ReportedStatus } from "../../../protocol/status.ts";
import { stateOf } from "../../../server/health/replica-state.ts";
import { Health, type HealthParts } from "../../../server/health/status.ts";
import { Voters } from "../../../server/health/voters.ts";
import { joiner } from "../administration.ts";
import { identityOf } from "../crypto.ts";
import type { Machine } from "../machine.ts";
import type { World } from "../world.ts";

function createVoters({ parts: { options, cluster } }: Machine): Voters {
  return new Voters({ ...options, cluster }, { alarm: null });
}

/** Null while its client port is closed. */
function readStatus(machine: Machine): ReportedStatus | null {
  const { host, self, parts } = machine;
  if (host?.stage.type !== "replica") return null;
  const { stage, views } = host;
  const { view, regency, leader, lastDecided, forgotten } = stage.replica.core.state;
  const voters = createVoters(machine);
  voters.check({ stage: { ...stage, links: { ...stage.links, connected: () => [] } }, views }, 0);
  const others = stage.executor.view.members.filter(({ id }) => id !== self);
  return {
    replica: self,
    cluster: hex(parts.cluster.id),
    view,
    regency,
    leader,
    decided: lastDecided.instance,
    executed: stage.replica.executedInstance,
    revision: "0",
    historyDigest: "",
    level: stage.executor.level,
    levelNewest: LEVEL_NEWEST,
    state: stateOf(stage),
    votes: voters.hindrance(stage) === null,
    forgotten,
    recovery: host.recovery,
    peers: others.map(({ id }) => ({
      connected: stage.links.connected().includes(id),
      decided: stage.replica.core.statusOf(id)?.decided ?? null,
    })),
  };
}

export function answersReady(machine: Machine): boolean {
  const { host, self, parts } = machine;
  const identity = identityOf(`replica ${self}`);
  const config = { replica: self, cluster: parts.cluster, member: joiner(self) };
  const used = { host, config, keys: { current: identity, next: identity }, voters: createVoters(machine) };
  return host !== null && new Health(used as unknown as HealthParts).ready() !== null;
}

export function sourcesIn(world: World): AbsenceSources {
  const ask: AbsenceSources["members"]["ask"] = async ({ id }) => {
    const status = readStatus(world.machines[id] as Machine);
    if (!status) return { problem: "no answer", cause: "unreachable" };
    return { problem: null, status: 200, body: utf8(JSON.stringify(status)) };
  };
  return {
    crypto: world.crypto,
    clock: world.clock,
    members: { ask },
    known: () => ({ chain: world.chain, list: null }),
  };
}

/** Whether the review of a change tells its proposer to keep what a pending one names. */
export function warnsOfAbandoned(world: World, changes: Record<"abandoned" | "replacement", Change>): boolean {
  const { crypto, chain, view, level } = world;
  const known = { level, names: new Map<string, string>() };
  const proposalOf = (change: Change): Proposal => {
    const steps = stepsOf(crypto, change as ProposedChange, { ...known, view, isOpen: true });
    return { number: 0, notAfterMs: 1, note: "", dropsOldClients: true, steps };
  };
  const pending = [{ id: "", proposal: proposalOf(changes.abandoned), approvers: [] }];
  const review = reviewOf(proposalOf(changes.replacement), {
    ...known,
    crypto,
    chain,
    nowMs: 0,
    pending,
  });
  return review.warnings.some(({ code }) => code === STILL_COMPLETABLE);
}
