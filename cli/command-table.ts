/** The commands of `kv`. Each is loaded on its own, so that a script's `kv get` does not wait for the others. */

import type { Command } from "commander";
import type { Io } from "./terminal/io.ts";

/** A command that has printed its output calls `end` to set a nonzero exit code. */
type MakeCommand = (io: Io, end: (code: number) => void) => Command;

export interface LoadedCommand {
  /** In `kv --help`. */
  readonly heading: string;
  readonly make: MakeCommand;
}

const COMMANDS: Readonly<Record<string, Readonly<Record<string, () => Promise<MakeCommand>>>>> = {
  // These must fit on the first screen of `kv --help`.
  "Everyday commands:": {
    dev: async () => (await import("./commands/dev.ts")).devCommand,
    put: async () => (await import("./commands/put.ts")).putCommand,
    get: async () => (await import("./commands/get.ts")).getCommand,
    delete: async () => (await import("./commands/delete.ts")).deleteCommand,
    list: async () => (await import("./commands/list.ts")).listCommand,
    range: async () => (await import("./commands/range.ts")).rangeCommand,
    watch: async () => (await import("./commands/watch.ts")).watchCommand,
    status: async () => (await import("./commands/status.ts")).statusCommand,
    ui: async () => (await import("./commands/ui.ts")).uiCommand,
  },
  "More commands for keys:": {
    count: async () => (await import("./commands/history.ts")).countCommand,
    history: async () => (await import("./commands/history.ts")).historyCommand,
    cas: async () => (await import("./commands/put.ts")).casCommand,
    increment: async () => (await import("./commands/increment.ts")).incrementCommand,
    append: async () => (await import("./commands/append.ts")).appendCommand,
    txn: async () => (await import("./commands/txn.ts")).txnCommand,
    lease: async () => (await import("./commands/lease.ts")).leaseCommand,
    lock: async () => (await import("./commands/lock.ts")).lockCommand,
  },
  "Create and measure a cluster:": {
    init: async () => (await import("./commands/init.ts")).initCommand,
    bench: async () => (await import("./commands/bench.ts")).benchCommand,
  },
  "Back up, migrate and compact data:": {
    snapshot: async () => (await import("./commands/snapshot.ts")).snapshotCommand,
    recover: async () => (await import("./commands/recover.ts")).recoverCommand,
    import: async () => (await import("./commands/import.ts")).importCommand,
    export: async () => (await import("./commands/import.ts")).exportCommand,
    restore: async () => (await import("./commands/restore.ts")).restoreCommand,
    etcd: async () => (await import("./commands/etcd.ts")).etcdCommand,
    compact: async () => (await import("./commands/history.ts")).compactCommand,
    retention: async () => (await import("./commands/retention.ts")).retentionCommand,
  },
  "Manage clients and access:": {
    client: async () => (await import("./commands/client.ts")).clientCommand,
    whoami: async () => (await import("./commands/whoami.ts")).whoamiCommand,
    id: async () => (await import("./commands/id.ts")).idCommand,
    "client-key": async () => (await import("./commands/id.ts")).clientKeyCommand,
    "admin-key": async () => (await import("./commands/id.ts")).adminKeyCommand,
    name: async () => (await import("./commands/name.ts")).nameCommand,
  },
  "Change the cluster:": {
    view: async () => (await import("./commands/view.ts")).viewCommand,
    leader: async () => (await import("./commands/leader.ts")).leaderCommand,
    proposal: async () => (await import("./commands/proposal.ts")).proposalCommand,
    sign: async () => (await import("./commands/sign.ts")).signCommand,
  },
  "Share a cluster among parties:": {
    party: async () => (await import("./commands/party.ts")).partyCommand,
    rule: async () => (await import("./commands/rule.ts")).ruleCommand,
    offer: async () => (await import("./commands/offer.ts")).offerCommand,
  },
  "Prove and audit:": {
    receipt: async () => (await import("./commands/receipt.ts")).receiptCommand,
    verify: async () => (await import("./commands/verify.ts")).verifyCommand,
    mirror: async () => (await import("./commands/mirror.ts")).mirrorCommand,
    audit: async () => (await import("./commands/audit.ts")).auditCommand,
  },
  "Help and shell completion:": {
    completion: async () => (await import("./commands/completion.ts")).completionCommand,
  },
};

export function isCommand(name: string): boolean {
  return Object.values(COMMANDS).some((group) => Object.hasOwn(group, name));
}

/** Loads the command with this name, or else all, in the order of `kv --help`. */
export async function loadCommands(only?: string): Promise<LoadedCommand[]> {
  const loaded: LoadedCommand[] = [];
  for (const [heading, group] of Object.entries(COMMANDS)) {
    for (const [name, load] of Object.entries(group))
      if (only === undefined || name === only) loaded.push({ heading, make: await load() });
  }
  return loaded;
}
