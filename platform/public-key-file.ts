/** The Ed25519 public key files that other programs write: OpenSSH's, PEM, DER and bare base64. Nothing but the key is taken from a file. */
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
const CREATE = "create one with: ssh-keygen -t ed25519";

export const sshKeyBlob = (key: Uint8Array): Buffer => Buffer.concat([Buffer.from(SSH_PREFIX, "hex"), key]);

/** Null for other content, such as Quorate's own key files. @throws QuorateError KEY_FILE_INVALID for a key that cannot be used */
export function publicKeyIn(bytes: Buffer, path: string): Uint8Array | null {
  const invalid = (why: string): QuorateError => new QuorateError("KEY_FILE_INVALID", `${path} ${why}`, { path });
  const text = fileText(bytes).trim();
  const der = DER_KEY.exec(bytes.toString("hex", 0, 8));
  if (der?.[1] || /^(-----BEGIN [A-Z ]*PRIVATE KEY-----|PuTTY-User-Key-File)/.test(text))
    throw invalid("is a private key; load it into your agent or token, and specify its public key file (.pub)");
  const lines = [...text.matchAll(/^((?:ssh|ecdsa|sk)-[\w@.-]{1,64})[ \t]+(\S+)/gm)];
  if (lines.length > 1) throw invalid(`has ${lines.length} keys; keep only the administrator's line`);
  const [, type = "ssh-ed25519", blob] = lines[0] ?? [];
  if (type.startsWith("sk-")) throw invalid(`is a FIDO key, but only a plain Ed25519 key can sign changes; ${CREATE}`);
  if (type !== "ssh-ed25519") throw invalid(`is an ${type} key, but only an Ed25519 key can sign changes; ${CREATE}`);
  const bare = /^[\w+/]{43}=$/.exec(text)?.[0];
  const base64 = blob ?? bare ?? /^-----BEGIN [A-Z ]*PUBLIC KEY-----([^-]*)/.exec(text)?.[1];
  if (base64 === undefined && !der) return null;
  const encoded = base64 === undefined ? bytes : Buffer.from(base64, "base64");
  const key = Uint8Array.from(encoded.subarray(-32));
  const prefix = blob ? SSH_PREFIX : bare ? "" : DER_PREFIX;
  if (encoded.subarray(0, -32).toString("hex") === prefix && !isSmallOrder(key)) return key;
  throw invalid("is damaged, or is not an Ed25519 public key; export the key again");
}

/** Also null for an unreadable file, and for a pipe, whose content the reader of secret keys needs. @throws like `publicKeyIn` */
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
