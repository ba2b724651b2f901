/**
 * The URL fragment selects what the page shows, so that links and the back button work. Keys may be any bytes,
 * so they appear in it as base64.
 */

export type KeysRoute =
  | { readonly type: "keys"; readonly prefix: Uint8Array }
  | { readonly type: "changes" }
  | { readonly type: "new" }
  | { readonly type: "key"; readonly key: Uint8Array };

export type GovernanceRoute =
  | { readonly type: "parties" | "grants" | "rules" | "proposals" | "pending" }
  | { readonly type: "proposal"; readonly id: string }
  /** Null for the newest page. */
  | { readonly type: "record"; readonly before: number | null };

export type Route = { readonly type: "cluster" } | { readonly type: "verify" } | KeysRoute | GovernanceRoute;

export function isOfKeys(place: Route): place is KeysRoute {
  return ["keys", "changes", "new", "key"].includes(place.type);
}

export function addressOf(place: Route): string {
  switch (place.type) {
    case "keys":
      return place.prefix.length === 0 ? "#keys" : `#keys/${encoded(place.prefix)}`;
    case "key":
      return `#key/${encoded(place.key)}`;
    case "proposal":
      return `#proposal/${place.id}`;
    case "record":
      return place.before === null ? "#record" : `#record/${place.before}`;
    default:
      return `#${place.type}`;
  }
}

export function routeIn(hash: string): Route {
  const [, type, text = ""] = /^#(\w+)(?:\/([\w-]+))?$/.exec(hash) ?? [];
  const bytes = decoded(text);
  switch (type) {
    case "keys":
      return { type, prefix: bytes };
    case "key":
      return bytes.length > 0 ? { type, key: bytes } : { type: "keys", prefix: bytes };
    case "proposal":
      return /^[0-9a-f]{4,64}$/.test(text) ? { type, id: text } : { type: "proposals" };
    case "record":
      return { type, before: /^\d{1,15}$/.test(text) ? Number(text) : null };
    case "parties":
    case "grants":
    case "rules":
    case "proposals":
    case "verify":
    case "changes":
    case "new":
      return { type };
    default:
      return { type: "cluster" };
  }
}

function encoded(bytes: Uint8Array): string {
  const text = btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
  return text.replaceAll("+", "-").replaceAll("/", "_").replace(/=+$/, "");
}

function decoded(text: string): Uint8Array {
  try {
    const binary = atob(text.replaceAll("-", "+").replaceAll("_", "/"));
    return Uint8Array.from(binary, (character) => character.charCodeAt(0));
  } catch {
    return new Uint8Array();
  }
}
