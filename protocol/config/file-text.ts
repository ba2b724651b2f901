/** Decodes hand-edited files: UTF-8, or UTF-16 with a byte-order mark, with any line endings. */
import { utf8 } from "../base/bytes.ts";
import { QuorateError } from "../base/errors.ts";
import { JSON_FILE_BYTES_MAX, JSON_VALUES_MAX, jsonExcess } from "../base/json-limits.ts";
import { Misfit } from "../base/json-shape.ts";
import { type Identity, parseKeyFile, type Role } from "../crypto/identity.ts";
import { CLUSTER_FILE, type ClusterFile } from "../membership/cluster.ts";
import { withHosts } from "./host-name.ts";
import { jsonFaults, settingFault } from "./json-text.ts";

export const SAVE_AS_TEXT = "decompress the file if it is compressed, or save it as UTF-8";
/** Follows the name of a file. */
export const NOT_TEXT = `is not text in UTF-8 or UTF-16 (${SAVE_AS_TEXT})`;

/** By the byte-order mark, which `TextDecoder` skips but does not follow. PowerShell writes UTF-16. */
export function encodingOf([first, second]: Uint8Array): string {
  return first === 0xff && second === 0xfe ? "utf-16le" : first === 0xfe && second === 0xff ? "utf-16be" : "utf-8";
}

/** Invalid bytes become U+FFFD, which no setting may contain. */
export function fileText(bytes: Uint8Array, { fatal = false } = {}): string {
  return new TextDecoder(encodingOf(bytes), { fatal }).decode(bytes).replace(/\r\n?/g, "\n");
}

/** Null if the file is not valid text. UTF-16 without its mark would be valid UTF-8, but has zero bytes. */
export function exactFileText(bytes: Uint8Array): string | null {
  try {
    const text = fileText(bytes, { fatal: true });
    return text.includes("\0") ? null : text;
  } catch {
    return null;
  }
}

/** Matches keys and ids, including those with uppercase hex digits. */
const CAPITAL_KEYS = /"(?:[0-9a-fA-F]{64}){1,2}"/g;

/** @throws the result of `invalid` if the text is not JSON, or exceeds a limit */
export function jsonFileText(
  bytes: Uint8Array,
  invalid: (why: string) => Error,
  { bytesMax = JSON_FILE_BYTES_MAX, valuesMax = JSON_VALUES_MAX } = {},
): string {
  if (bytes.length > bytesMax) throw invalid(`is too large: it has more than ${bytesMax} bytes`);
  const text = exactFileText(bytes);
  if (text === null || text.includes("\ufffd")) throw invalid(NOT_TEXT);
  const excess = jsonExcess(text, valuesMax);
  if (excess !== null) throw invalid(excess);
  const { syntax } = jsonFaults(text);
  if (syntax !== null) throw invalid(`is not JSON (${syntax})`);
  return text.replace(CAPITAL_KEYS, (key) => key.toLowerCase());
}

/** @throws QuorateError CONFIG_INVALID */
export function clusterFileFrom(bytes: Uint8Array, name: string): ClusterFile {
  const invalid = (why: string): QuorateError =>
    new QuorateError("CONFIG_INVALID", `${name} ${why}; it must be the cluster.json that kv init wrote`, { name });
  const file = CLUSTER_FILE(JSON.parse(jsonFileText(bytes, invalid)));
  if (!(file instanceof Misfit)) return withHosts(file, name);
  if (hasSecretKey(fileText(bytes))) throw invalid("contains a secret key");
  throw new QuorateError("CONFIG_INVALID", `${name}: ${file.text(settingFault(file.issue))}`, { name });
}

/** @throws QuorateError KEY_FILE_INVALID */
export function keyFileFrom(bytes: Uint8Array, name: string): { role: Role; identity: Identity } {
  const invalid = (why: string): QuorateError =>
    new QuorateError(
      "KEY_FILE_INVALID",
      `${name} is not a key file: it ${why}; restore it from a backup, or replace the key (docs/operating/security.md)`,
      { name },
    );
  return parseKeyFile(jsonFileText(bytes, invalid), name);
}

/** Returns one character for each byte. Also takes the URL alphabet, and text that was cut off. */
function decodeBase64(digits: string): string {
  const whole = digits.length % 4 === 1 ? digits.slice(0, -1) : digits;
  return atob(whole.replaceAll("-", "+").replaceAll("_", "/"));
}

/**
 * The bytes of a JSON file that a variable holds as it is, or in base64. `docker --env-file` keeps quotes around it.
 */
export function decodeFileContent(text: string): Uint8Array {
  const content = text.replace(/^(["'])(.*)\1\s*$/s, "$2");
  const [, digits] = /^([\w+/-]{64,})={0,2}$/.exec(content.replace(/\s/g, "")) ?? [];
  return digits ? Uint8Array.from(decodeBase64(digits), (byte) => byte.charCodeAt(0)) : utf8(content);
}

/** Shells and environment files may have removed or escaped the quotes. */
const SECRET_KEY = /"signSeed"\s*:|(?:signSeed|boxSecret)(?:[^\w%]|%\w\w){1,12}[0-9a-fA-F]{16}|PRIVATE KEY-----/;

/** Whether the text contains a key file or a private key in PEM, also in base64. */
export function hasSecretKey(text: string): boolean {
  if (SECRET_KEY.test(text)) return true;
  // Words or directories may precede the base64, so try each alignment. Dropping zero bytes covers UTF-16.
  const hides = (digits: string): boolean =>
    [0, 1, 2, 3].some((at) => SECRET_KEY.test(decodeBase64(digits.slice(at)).replaceAll("\0", "")));
  return text
    .replace(/\s/g, "")
    .split(/[^\w+/-]/)
    .some((digits) => digits.length >= 40 && hides(digits));
}

export const SECRET_AS_PATH = "contains a secret key, not a path; specify the path of the key file instead";

/**
 * Refuses a secret key given as a path, because paths end up in logs. `source` names the argument. @throws QuorateError
 * KEY_FILE_UNREADABLE
 */
export function refuseKeyAsPath(path: string, source: string): void {
  if (!hasSecretKey(path)) return;
  throw new QuorateError("KEY_FILE_UNREADABLE", `${source} ${SECRET_AS_PATH}`);
}
