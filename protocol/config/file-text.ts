/** Decodes hand-edited files: UTF-8 or UTF-16, with or without a byte-order mark, and with any line endings. */
import { concat, EMPTY, textOf, utf8 } from "../base/bytes.ts";
import { QuorateError } from "../base/errors.ts";
import { JSON_FILE_BYTES_MAX, JSON_VALUES_MAX, jsonExcess } from "../base/json-limits.ts";
import { type Identity, parseKeyFile, type Role } from "../crypto/identity.ts";
import { type ClusterFile, clusterFileSchema, firstIssue } from "../membership/cluster.ts";
import { compressedText } from "./compression.ts";
import { withHosts } from "./host-name.ts";
import { jsonFaults, settingFault } from "./json-text.ts";

const LF = 0x0a;
const CR = 0x0d;
/** Enough to recognise the encoding. */
const HEAD_BYTES = 4;

/** Converts a file, piece by piece, to UTF-8 with newlines. Invalid UTF-8 stays unchanged. */
export class FileDecoder {
  #head: Uint8Array | null = EMPTY;
  #utf16: InstanceType<typeof TextDecoder> | null = null;
  #endsInCr = false;

  /** @throws TypeError if the file is not valid UTF-16 */
  push(piece: Uint8Array): Uint8Array {
    if (this.#head === null)
      return this.#lines(this.#utf16 ? utf8(this.#utf16.decode(piece, { stream: true })) : piece);
    this.#head = this.#head.length === 0 ? piece : concat([this.#head, piece]);
    return this.#head.length < HEAD_BYTES ? EMPTY : this.#begin(this.#head);
  }

  /** The rest of the text, after the last piece. @throws TypeError if the file is not valid UTF-16 */
  end(): Uint8Array {
    const head = this.#head === null ? EMPTY : this.#begin(this.#head);
    const rest = this.#utf16 ? this.#lines(utf8(this.#utf16.decode())) : EMPTY;
    return concat([head, rest, this.#endsInCr ? Uint8Array.of(LF) : EMPTY]);
  }

  #begin(head: Uint8Array): Uint8Array {
    this.#head = null;
    const [a, b, c, d] = head;
    if (a === 0xef && b === 0xbb && c === 0xbf) return this.#lines(head.subarray(3));
    const little = (a === 0xff && b === 0xfe) || (a !== 0 && b === 0 && c !== 0 && d === 0);
    const big = (a === 0xfe && b === 0xff) || (a === 0 && b !== 0 && c === 0 && d !== 0);
    // The decoder skips the byte-order mark.
    if (little || big) this.#utf16 = new TextDecoder(little ? "utf-16le" : "utf-16be", { fatal: true });
    return this.push(head);
  }

  /** A carriage return at the end of a piece is held back, because a newline may follow. */
  #lines(piece: Uint8Array): Uint8Array {
    if (piece.length === 0 || (!this.#endsInCr && !piece.includes(CR))) return piece;
    const lines = new Uint8Array(piece.length + 1);
    let length = 0;
    for (const byte of piece) {
      if (this.#endsInCr && byte !== LF) lines[length++] = LF;
      this.#endsInCr = byte === CR;
      if (byte !== CR) lines[length++] = byte;
    }
    return lines.subarray(0, length);
  }
}

const lossy = new TextDecoder("utf-8", { ignoreBOM: true });

/** Invalid UTF-8 becomes U+FFFD, which no setting may contain. */
export function fileText(bytes: Uint8Array): string {
  const decoder = new FileDecoder();
  try {
    return lossy.decode(concat([decoder.push(bytes), decoder.end()]));
  } catch {
    return lossy.decode(bytes);
  }
}

/** Null if the file is not valid UTF-8 or UTF-16. */
export function exactFileText(bytes: Uint8Array): string | null {
  const decoder = new FileDecoder();
  try {
    return textOf(concat([decoder.push(bytes), decoder.end()]));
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
  const compressed = compressedText(bytes);
  if (compressed !== null) throw invalid(compressed);
  if (bytes.length > bytesMax) throw invalid(`is too large: it has more than ${bytesMax} bytes`);
  const text = fileText(bytes);
  if (text.includes("\ufffd")) throw invalid("is not text in UTF-8 or UTF-16");
  const excess = jsonExcess(text, valuesMax);
  if (excess !== null) throw invalid(excess);
  const { syntax } = jsonFaults(text);
  if (syntax !== null) throw invalid(`is not JSON (${syntax})`);
  return text.replace(CAPITAL_KEYS, (key) => key.toLowerCase());
}

/** The error text for `clients`, the only setting with a union type. */
const CLIENTS = 'must be "open", or a list of client ids of 64 hexadecimal digits each';

/** @throws QuorateError CONFIG_INVALID */
export function clusterFileFrom(bytes: Uint8Array, name: string): ClusterFile {
  const invalid = (why: string): QuorateError =>
    new QuorateError("CONFIG_INVALID", `${name} ${why}; it must be the cluster.json that kv init wrote`, { name });
  const json: unknown = JSON.parse(jsonFileText(bytes, invalid));
  const parsed = clusterFileSchema.safeParse(json, {
    error: (issue) => (issue.code === "invalid_union" ? CLIENTS : settingFault(issue)),
  });
  if (parsed.success) return withHosts(parsed.data, name);
  if (hasSecretKey(fileText(bytes))) throw invalid("contains a secret key");
  throw new QuorateError("CONFIG_INVALID", `${name}: ${firstIssue(parsed.error)}`, { name });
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
