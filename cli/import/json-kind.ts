/**
 * Tells a JSON configuration from an export, and from the output of etcdctl and Consul, which are often named `.json`
 * too. Only a configuration is ever taken for one.
 */
import type { Fields } from "../input/jsonl.ts";

/** `content` may be only the beginning of a large file. */
export function isJsonConfig(content: string): boolean {
  const text = content.trimStart();
  // JSON has no comments, and the reader of configurations says so.
  if (!text.startsWith("{")) return text.startsWith("/");
  try {
    const fields: Fields = JSON.parse(text);
    return !isRecord(fields) && !isEtcdResponse(fields);
  } catch {
    // Several documents, a large one, or a damaged one. Only records can be valid then.
    const [line = ""] = text.split("\n", 1);
    return !/^\{\s*"(header|kvs|count)"/.test(text) && !/"(key|value)(Base64)?"\s*:|\}$/i.test(line.trimEnd());
  }
}

/** The only line of an export, or of another command's output. A setting may be named `key` or `type` too. */
function isRecord(fields: Fields): boolean {
  const has = (pattern: RegExp): boolean => Object.keys(fields).some((name) => pattern.test(name));
  if (fields.type === "mark" && typeof fields.version === "object") return true;
  if (!has(/^key(Base64)?$/i)) return false;
  return has(/^(value(Base64)?|mod_?revision)$/i) || ["put", "delete", "folder"].includes(fields.type as string);
}

function isEtcdResponse({ header, kvs, count: _count, more: _more, ...others }: Fields): boolean {
  const hasRevision = typeof header === "object" && header !== null && "revision" in header;
  return Object.keys(others).length === 0 && (hasRevision || Array.isArray(kvs));
}
