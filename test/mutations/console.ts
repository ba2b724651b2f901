/** Planted bugs in what the console hands to the browser, and in the names and times that replicas report. */
import type { Change, Mutation } from "./mutation.ts";

function unit(name: string, rule: string, test: string, change: Change): Mutation {
  return { name, rule, changes: [change], suite: "unit", tests: [`test/unit/${test}.test.ts`] };
}

const NO_ADMINISTRATOR = "11: an administrator's key never enters the browser";

export const CONSOLE_BUGS: readonly Mutation[] = [
  unit("console-trusts-the-role-in-a-key-file", NO_ADMINISTRATOR, "cli/ui/page-key", {
    file: "cli/ui/page-key.ts",
    find: 'role === "client" && !administers',
    replace: 'role === "client" || !administers',
  }),
  unit("timing-sent-to-a-released-replica", "2: a replica sends only messages that both ends know", "health/voters", {
    file: "server/health/voters.ts",
    find: 'if (!links.knows(peer, "TIMING")) continue;',
    replace: "",
  }),
  unit("names-make-an-alarm-too-long", "11: kv of every release can read the status", "health/mentions", {
    file: "server/health/mentions.ts",
    find: "detail.length > ALARM_DETAIL_LENGTH_MAX",
    replace: "alarm.detail.length > ALARM_DETAIL_LENGTH_MAX",
  }),
];
