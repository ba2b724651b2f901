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
