/** Adapts advice to a cluster in which one administrator cannot make a change alone. */

const PROPOSABLE = [
  "view (?:add|remove|replace|set-f|set-address|rotate-key|upgrade|set-administrators)",
  "client (?:grant|limit)",
  "party (?:add|replace|remove|successor)",
  "rule (?:set|delete|quota)",
  "name set",
  "leader move",
  "retention set",
];
const ADVISED = new RegExp(`\\bkv (?:${PROPOSABLE.join("|")})(?![\\w-])(?![^;)]*--(?:propose|sign-only|help))`, "g");

export function withProposals(text: string): string {
  return text.replace(ADVISED, "$& --propose");
}

/** How the replicas and the SDK end a refusal under a joint rule, whichever command has sent the write. */
export const PROPOSE_ADVICE = /\buse --propose\b/;

/** For a command that has no `--propose`, such as `kv cas` or `kv import`. */
export function withProposingCommand(text: string): string {
  return text.replace(PROPOSE_ADVICE, "use kv put --propose or kv txn --propose");
}
