/** Signing with an asynchronous signer, and the public key files that stand for one. */
import { generateKeyPairSync, webcrypto } from "node:crypto";
import { expect, test, vi } from "vitest";
import { limitStep } from "../../../admin/route/steps.ts";
import { type AdministratorSigner, signWith, usableKey } from "../../../admin/signers/signer.ts";
import { publicKeyIn, sshKeyBlob } from "../../../platform/public-key-file.ts";
import { EMPTY } from "../../../protocol/base/bytes.ts";
import { keyFileText, newIdentity } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto as crypto } from "../../../protocol/crypto/node.ts";
import { castApproval } from "../../../protocol/governance/ballot.ts";
import type { SigningAdministrator } from "../../../protocol/ordering/administration.ts";

type Sign = AdministratorSigner["sign"];
const identity = newIdentity(crypto);
const { signKey } = identity;
const signNow = (message: Uint8Array) => Uint8Array.from(crypto.signer(identity.signSeed)(message));
const proposal = { number: 1, notAfterMs: 9, note: "", dropsOldClients: false, steps: [limitStep(1), limitStep(2)] };
const cast = (administrator: SigningAdministrator) =>
  castApproval(crypto, proposal, { cluster: crypto.sha256(EMPTY), administrator, nowMs: 1 });
const approve = (sign: Sign, signal?: AbortSignal) =>
  signWith(crypto, [{ signKey, sign }], ([by]) => cast(by), { signal });

test("a signer casts the same ballot as the secret key, and is told how many signatures remain", async () => {
  const sign = vi.fn<Sign>(async (message) => signNow(message));
  expect(await approve(sign)).toEqual(cast({ signKey, sign: signNow }));
  expect(sign.mock.calls.map(([, { remaining }]) => remaining)).toEqual([3, 2, 1]);
});

test.each<[string, Sign, string]>([
  ["uses another key", async (message) => crypto.signer(new Uint8Array(32))(message), "another key"],
  ["changes the message", async (message) => signNow(message.fill(0)), "is invalid"],
  ["returns nothing", async () => undefined as never, "64 bytes"],
  ["rejects", () => Promise.reject(new Error("sealed")), "sealed"],
])("a signer that %s fails the call, and is not asked again", async (_, faulty, cause) => {
  const sign = vi.fn(faulty);
  await expect(approve(sign)).rejects.toMatchObject({ code: "SIGNER_FAILED", message: expect.stringContaining(cause) });
  expect(sign).toHaveBeenCalledOnce();
});

test("a signer may give its key and its signatures as WebCrypto does, in an ArrayBuffer", async () => {
  const { subtle } = webcrypto;
  const pair = (await subtle.generateKey("Ed25519", false, ["sign", "verify"])) as webcrypto.CryptoKeyPair;
  const raw = await subtle.exportKey("raw", pair.publicKey);
  const sign = (message: Uint8Array) => subtle.sign("Ed25519", pair.privateKey, Uint8Array.from(message));
  const signature = await signWith(crypto, [usableKey({ signKey: raw, sign } as never)], ([by]) => by.sign(EMPTY));
  expect(crypto.verify(new Uint8Array(raw), EMPTY, signature)).toBe(true);
});

test.each([
  [256, /failed$/],
  [257, /failed; the message has 257 bytes, and some OpenPGP tokens sign at most 256/],
  [1_025, /failed; the message has 1025 bytes, which may be too long for this signer/],
])("the failure of a signer says whether a message of %i bytes may be too long", async (length, text) => {
  const signer = { signKey, sign: () => Promise.reject(new Error("failed")) };
  await expect(signWith(crypto, [signer], ([by]) => by.sign(new Uint8Array(length)))).rejects.toThrow(text);
});

test("a signal aborts the wait for a signer that never answers", async () => {
  const stop = new AbortController();
  await expect(approve(() => new Promise(() => stop.abort()), stop.signal)).rejects.toMatchObject({ code: "ABORTED" });
});

const { publicKey, privateKey } = generateKeyPairSync("ed25519");
const der = publicKey.export({ type: "spki", format: "der" });
const lineOf = (key: Uint8Array): string => `ssh-ed25519 ${sshKeyBlob(key).toString("base64")} a comment\r\n`;
const line = lineOf(der.subarray(-32));
const pem = `${publicKey.export({ type: "spki", format: "pem" })}`;
const wrapped = (bytes: Buffer): string => bytes.toString("base64").replace(/.{40}/g, "$&\r\n");
const rfc4716 = (blob: Buffer): string =>
  `---- BEGIN SSH2 PUBLIC KEY ----\r\nComment: "a long \\\r\ncomment"\r\n${wrapped(blob)}\r\n---- END SSH2 PUBLIC KEY ----\r\n`;
const putty = rfc4716(sshKeyBlob(der.subarray(-32)));
const read = (content: string | Buffer) => publicKeyIn(Buffer.from(content), "a.pub");

test("a public key is read from OpenSSH's format, also in UTF-16, and from RFC 4716, PEM, DER and base64", () => {
  const base64 = [der.toString("base64"), wrapped(der), der.subarray(-32).toString("base64")];
  for (const content of [line, Buffer.from(`\ufeff${line}`, "utf16le"), putty, pem, der, ...base64])
    expect(read(content)).toEqual(Uint8Array.from(der.subarray(-32)));
  expect(read(keyFileText("admin", identity))).toBeNull();
});

test.each([
  ["PEM", pem],
  ["PEM without line ends", pem.replaceAll("\n", "")],
  ["RFC 4716", putty],
  ["base64", `${der.toString("base64")}\n`],
])("a second key in %s is refused", (_, content) => {
  expect(publicKeyIn(Buffer.from(content), "a.pub")).toEqual(read(line));
  expect(() => publicKeyIn(Buffer.from(content + content), "a.pub")).toThrow("has 2 keys");
});

test.each([
  ["is an ssh-rsa key", rfc4716(Buffer.from("AAAAB3NzaC1yc2EAAAADAQAB", "base64"))],
  ["is a private key", "---- BEGIN SSH2 ENCRYPTED PRIVATE KEY ----"],
  ["is a private key", privateKey.export({ type: "pkcs8", format: "der" }).toString("base64")],
  ["is damaged", putty.slice(0, 80)],
  ["is damaged", der.toString("base64").slice(0, 40)],
  ["is an ssh-rsa key", "ssh-rsa AAAAB3NzaC1yc2E"],
  ["is a FIDO key", "sk-ssh-ed25519@openssh.com AAAAGnNr"],
  ["is a private key", privateKey.export({ type: "pkcs8", format: "pem" })],
  ["is not an Ed25519 public key", generateKeyPairSync("x25519").publicKey.export({ type: "spki", format: "pem" })],
  ["is a private key", privateKey.export({ type: "pkcs8", format: "der" })],
  ["is not an Ed25519 public key", Buffer.from("30820122300d06092a864886f70d0101010500", "hex")],
  ["is not an Ed25519 public key", "-----BEGIN RSA PUBLIC KEY-----\nMIIBCgKCAQEA\n-----END RSA PUBLIC KEY-----"],
  ["has 2 keys", line + line],
  ["is damaged", line.slice(0, 55)],
  ["is damaged", lineOf(new Uint8Array(32))],
])("a public key file is refused if it %s", (cause, content) => {
  expect(() => read(content)).toThrow(cause);
});
