/** Answers `USAGE_READ`: what each party, present or removed, stores and has in the history. */
import { hex, latin1 } from "../../protocol/base/bytes.ts";
import { partyOf } from "../../protocol/governance/names.ts";
import { CLIENT_HOLDER, type UsagePage, type UsageQuestion } from "../../protocol/governance/usage-read.ts";
import type { Executor } from "../service/executor.ts";

export function usagePage(executor: Executor, { clients }: UsageQuestion): UsagePage {
  const { history } = executor;
  const { rules } = executor.governed;
  const asked = new Map(clients.map((id) => [latin1(id), CLIENT_HOLDER + hex(id)]));
  const survey = history?.survey?.((client) => asked.get(client) ?? partyOf(executor.nameOf(client) ?? ""));
  return {
    quotas: rules?.quotas ?? [],
    retainedSeconds: history?.kept?.most.seconds ?? 0,
    ...(survey ?? { changes: 0, cuts: [], holders: [] }),
  };
}
