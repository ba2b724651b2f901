/** Finds out from the replicas' unproven reports whether the user's cluster file, or a replica's, was edited. */

import type { Asker } from "../../admin/members/network.ts";
import { memberText, type StatusAnswer } from "../../admin/members/replica-status.ts";
import type { ClusterChoice } from "../../client/files/known-cluster.ts";
import { newestFile } from "../../client/files/known-cluster.ts";
import { hex, utf8 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { clusterFileFrom } from "../../protocol/config/file-text.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { clusterOf } from "../../protocol/membership/cluster.ts";
import { editsOf } from "../../protocol/membership/cluster-edits.ts";
import { printableText } from "../terminal/text.ts";

/**
 * One line for each differing version of the cluster file. The version that more replicas have is taken as the
 * original.
 */
export async function editedLines(
  choice: ClusterChoice,
  answers: readonly StatusAnswer[],
  asking: { readonly timeoutMs: number; readonly asker: Asker | null },
): Promise<string[]> {
  const own = hex(clusterOf(nodeCrypto, choice.file).genesis);
  const holders = (genesis: string): number[] =>
    answers.filter(({ status }) => status?.genesis === genesis).map(({ replica }) => replica);
  const others = new Set(answers.flatMap(({ status }) => status?.genesis ?? []).filter((genesis) => genesis !== own));
  const lines: string[] = [];
  for (const genesis of others) {
    const replicas = holders(genesis);
    const member = (await newestFile(choice)).members.find(({ id }) => id === replicas[0]);
    const answer = member && (await memberText(member, "/cluster.json", asking));
    if (answer?.problem !== null) continue;
    try {
      const theirs = clusterFileFrom(utf8(answer.text), "");
      if (hex(clusterOf(nodeCrypto, theirs).genesis) !== genesis) continue;
      const who = `replica${replicas.length > 1 ? "s" : ""} ${replicas.join(", ")}`;
      lines.push(
        replicas.length > holders(own).length
          ? `${choice.path} is an edited version of the file used by ${who}: ${editsOf(theirs, choice.file)}. Restore the original file, and use these commands`
          : `the cluster file of ${who} was edited: ${editsOf(choice.file, theirs)}. Restore the original file there, and run kv recover --replica ID`,
      );
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
    }
  }
  return lines.map(printableText);
}
