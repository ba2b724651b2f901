/** The page "Grants": which client may read and write which keys. */
import type { GrantLine, Grants } from "../../api.ts";
import { type Child, make, time } from "../dom.ts";
import { type CommandOf, counted, heading, quiet, table, who } from "./parts.ts";

const ROWS_MAX = 100;

const SEARCH_ID = "find-client";

export function grantsPage({ open, clients, count, rules }: Grants, search: string, command: CommandOf): Child[] {
  if (open) {
    const why = "This cluster is open: every client may read and write every key, so there are no grants.";
    return [heading("Grants", why)];
  }
  const wanted = search.trim();
  const found = clients.filter(({ name, key, read, write }) =>
    [name, key, ...read, ...write].some((text) => text?.includes(wanted)),
  );
  const rows = found.slice(0, ROWS_MAX).map((client) => ({
    attributes: {
      "data-id": client.key,
      class: client.state === "expired" || client.state === "revoked" ? "quiet" : null,
    },
    cells: [
      [who(client), client.role && quiet(client.role)],
      prefixes(client, "read"),
      prefixes(client, "write"),
      validity(client),
    ],
  }));
  const field = make("input", {
    type: "search",
    id: SEARCH_ID,
    value: search,
    autocomplete: "off",
    spellcheck: "false",
  });
  const label = make("label", { for: SEARCH_ID }, "Find a name, an id or a prefix");
  const cuts = [
    found.length > ROWS_MAX ? `These are the first ${ROWS_MAX} of ${found.length.toLocaleString("en")}.` : "",
    count > clients.length
      ? `This page has loaded only ${counted(clients.length, "client")}; kv client list shows all.`
      : "",
    count > 0 && found.length === 0 ? "No client matches." : "",
  ].join(" ");
  return [
    heading(
      "Grants",
      count === 0 ? "No client has rights yet." : `${counted(count, "client")}, and the keys that each may use.`,
    ),
    count > 0 ? make("div", { class: "search", "data-id": "search" }, label, field) : null,
    rows.length > 0 ? table("Grants", ["Client", "Reads", "Writes", "Valid"], rows) : null,
    rules.length > 0 ? quiet(`Rules restrict every client's writes under ${rules.join(", ")}.`) : null,
    cuts.trim() === "" ? null : quiet(cuts),
    make(
      "section",
      {},
      command(
        "To propose a grant:",
        "client grant --key-file FILE --name PARTY/LABEL --read PREFIX --write PREFIX --propose",
      ),
      count > 0 ? command("To propose revoking a client's rights:", "client revoke CLIENT --propose") : null,
    ),
  ];
}

function prefixes(client: GrantLine, right: "read" | "write"): Child[] {
  if (client.state === "revoked") return [make("span", { class: "quiet" }, "nothing")];
  if (client.state === "founding" || client[right].includes(null)) return ["every key"];
  if (client[right].length === 0) return [make("span", { class: "quiet" }, "nothing")];
  return client[right].map((prefix) => make("code", { class: "prefix" }, prefix));
}

function validity({ state, expiresMs }: GrantLine): Child[] {
  if (state === "revoked") return ["revoked"];
  if (state === "founding") return ["founding client"];
  if (expiresMs === null) return ["until revoked"];
  return [state === "expired" ? "expired " : "until ", time(expiresMs)];
}
