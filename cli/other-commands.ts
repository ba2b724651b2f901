/** The commands that do not read or write keys. Loading them would delay every `kv get`. */

import { auditCommand } from "./commands/audit.ts";
import { benchCommand } from "./commands/bench.ts";
import { clientCommand } from "./commands/client.ts";
import { completionCommand } from "./commands/completion.ts";
import { devCommand } from "./commands/dev.ts";
import { etcdCommand } from "./commands/etcd.ts";
import { compactCommand } from "./commands/history.ts";
import { adminKeyCommand, clientKeyCommand, idCommand } from "./commands/id.ts";
import { exportCommand, importCommand } from "./commands/import.ts";
import { initCommand } from "./commands/init.ts";
import { leaderCommand } from "./commands/leader.ts";
import { mirrorCommand } from "./commands/mirror.ts";
import { nameCommand } from "./commands/name.ts";
import { offerCommand } from "./commands/offer.ts";
import { partyCommand } from "./commands/party.ts";
import { proposalCommand } from "./commands/proposal.ts";
import { receiptCommand } from "./commands/receipt.ts";
import { recoverCommand } from "./commands/recover.ts";
import { restoreCommand } from "./commands/restore.ts";
import { retentionCommand } from "./commands/retention.ts";
import { ruleCommand } from "./commands/rule.ts";
import { signCommand } from "./commands/sign.ts";
import { snapshotCommand } from "./commands/snapshot.ts";
import { statusCommand } from "./commands/status.ts";
import { uiCommand } from "./commands/ui.ts";
import { verifyCommand } from "./commands/verify.ts";
import { viewCommand } from "./commands/view.ts";
import { whoamiCommand } from "./commands/whoami.ts";
import type { CommandGroups } from "./key-commands.ts";

export const otherCommands: CommandGroups = (io, end) => ({
  "Run and monitor a cluster:": [
    devCommand(io),
    initCommand(io),
    statusCommand(io, end),
    uiCommand(io),
    benchCommand(io),
  ],
  "Back up, migrate and compact data:": [
    snapshotCommand(io),
    recoverCommand(io),
    importCommand(io),
    exportCommand(io),
    restoreCommand(io, end),
    etcdCommand(io),
    compactCommand(io),
    retentionCommand(io),
  ],
  "Manage clients and access:": [
    clientCommand(io),
    whoamiCommand(io),
    idCommand(io),
    clientKeyCommand(io),
    adminKeyCommand(io),
    nameCommand(io),
  ],
  "Change the cluster:": [viewCommand(io), leaderCommand(io), proposalCommand(io), signCommand(io)],
  "Share a cluster among parties:": [partyCommand(io), ruleCommand(io), offerCommand(io)],
  "Prove and audit:": [receiptCommand(io), verifyCommand(io), mirrorCommand(io), auditCommand(io, end)],
  "Help and shell completion:": [completionCommand(io)],
});
