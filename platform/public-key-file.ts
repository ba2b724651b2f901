/**
 * The Ed25519 public key files that other programs write: OpenSSH's, RFC 4716, PEM, DER and bare base64. Nothing but
 * the key is taken from a file.
 */
import { statSync } from "node:fs";
import { QuorateError } from "../protocol/base/errors.ts";
import { fileText } from "../protocol/config/file-text.ts";
import { isSmallOrder } from "../protocol/crypto/ed25519.ts";
import { readLimited } from "./read-limited.ts";

/** What precedes the 32 bytes of the key, in RFC 8709 and RFC 8410. */
const SSH_PREFIX = "0000000b7373682d6564323535313900000020";
const DER_PREFIX = "302a300506032b6570032100";
/** How DER keys of any algorithm begin: a SEQUENCE, then an algorithm, or the version of a private key. */
const DER_KEY = /^30(?:..){1,3}(?:30..06|(02010[01]))/;
const SSH_TYPE = "(?:ssh|ecdsa|sk)-[\\w@.-]{1,64}";
const PRIVATE_KEY = /^(-----BEGIN [A-Z ]*PRIVATE KEY-----|---- BEGIN SSH2 [A-Z ]*PRIVATE KEY|PuTTY-User-Key-File)/;
const CREATE = "create one with: ssh-keygen -t ed25519";
export const PUBLIC_KEY_FORMS =
  "an Ed25519 public key (OpenSSH, RFC 4716, PEM, DER, or base64 of DER or of its 32 bytes)";

export const sshKeyBlob = (key: Uint8Array): Buffer => Buffer.concat([Buffer.from(SSH_PREFIX, "hex"), key]);

/** A key as its file has it, with what must precede its 32 bytes. `type` is the name of its algorithm in SSH. */
interface FoundKey {
  readonly encoded: Buffer;
  readonly prefix: string;
  readonly type?: string | undefined;
}

const decode = (base64 = ""): Buffer => Buffer.from(base64, "base64");

function derKey(encoded: Buffer): FoundKey[] {
  return DER_KEY.test(encoded.toString("hex", 0, 8)) ? [{ encoded, prefix: DER_PREFIX }] : [];
}

function sshKey(encoded: Buffer): FoundKey {
  const end = 4 + (encoded[3] ?? 0);
  const type = end <= encoded.length ? encoded.toString("latin1", 4, end) : "";
  return { encoded, prefix: SSH_PREFIX, type: new RegExp(`^${SSH_TYPE}$`).test(type) ? type : undefined };
}

/** The keys in PEM and RFC 4716 blocks. A header of RFC 4716 has a colon, and continues after a backslash. */
function armoredKeys(text: string): FoundKey[] {
  const pem = [...text.matchAll(/(?:^|(?<=-----))[ \t]*-----BEGIN [A-Z ]*PUBLIC KEY-----([^-]*)/gm)];
  const ssh = text.split(/^---- BEGIN SSH2 PUBLIC KEY ----/m).slice(1);
  const bodyOf = (block: string): string => block.replaceAll("\\\n", "").replace(/^.*:.*|^---- END[\s\S]*/gm, "");
  return [
    ...pem.map(([, body]) => ({ encoded: decode(body), prefix: DER_PREFIX })),
    ...ssh.map((block) => sshKey(decode(bodyOf(block)))),
  ];
}

/** Bare base64, of 32 bytes or of DER, which may be wrapped. Its padding ends a key. */
function bareKeys(text: string): FoundKey[] {
  if (!/^[\w+/=\s]+$/.test(text)) return [];
  return text
    .split(/(?<==)\s+/)
    .flatMap((word) => (/^[\w+/]{43}=$/.test(word) ? [{ encoded: decode(word), prefix: "" }] : derKey(decode(word))));
}

/**
 * Null for other content, such as Quorate's own key files.
 * @throws QuorateError KEY_FILE_INVALID for a key that cannot be used
 */
export function publicKeyIn(bytes: Buffer, path: string): Uint8Array | null {
  const invalid = (why: string): QuorateError => new QuorateError("KEY_FILE_INVALID", `${path} ${why}`, { path });
  const text = fileText(bytes).trim();
  const lines = [...text.matchAll(new RegExp(`^(${SSH_TYPE})[ \\t]+(\\S+)`, "gm"))];
  const [found, ...others]: FoundKey[] = [
    ...lines.map(([, type, blob]) => ({ encoded: decode(blob), prefix: SSH_PREFIX, type })),
    ...armoredKeys(text),
    ...bareKeys(text),
    ...derKey(bytes),
  ];
  if (PRIVATE_KEY.test(text) || (found?.prefix && DER_KEY.exec(found.encoded.toString("hex", 0, 8))?.[1]))
    throw invalid("is a private key; load it into your agent or token, and specify its public key file (.pub)");
  if (!found) return null;
  if (others.length > 0) throw invalid(`has ${others.length + 1} keys; keep only the administrator's`);
  const { encoded, prefix, type = "ssh-ed25519" } = found;
  if (type.startsWith("sk-")) throw invalid(`is a FIDO key, but only a plain Ed25519 key can sign changes; ${CREATE}`);
  if (type !== "ssh-ed25519") throw invalid(`is an ${type} key, but only an Ed25519 key can sign changes; ${CREATE}`);
  const key = Uint8Array.from(encoded.subarray(-32));
  if (key.length < 32 || encoded.subarray(0, -32).toString("hex") !== prefix || isSmallOrder(key))
    throw invalid("is damaged, or is not an Ed25519 public key; export the key again");
  return key;
}

/**
 * Also null for an unreadable file, and for a pipe, whose content the reader of secret keys needs.
 * @throws like `publicKeyIn`
 */
export function readPublicKey(path: string): Uint8Array | null {
  try {
    return statSync(path).isFile() ? publicKeyIn(readLimited(path), path) : null;
  } catch (error) {
    if (error instanceof QuorateError) throw error;
    return null;
  }
}

export function isPublicKeyFile(path: string): boolean {
  try {
    return readPublicKey(path) !== null;
  } catch {
    return false;
  }
}
