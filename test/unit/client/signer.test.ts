/** Signing with an asynchronous signer, and the public key files that stand for one. */
import { generateKeyPairSync } from "node:crypto";
import { expect, test, vi } from "vitest";
import { limitStep } from "../../../client/admin/administration.ts";
import { type AdministratorSigner, signWith } from "../../../client/signers/signer.ts";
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

test("a signal aborts the wait for a signer that never answers", async () => {
  const stop = new AbortController();
  await expect(approve(() => new Promise(() => stop.abort()), stop.signal)).rejects.toMatchObject({ code: "ABORTED" });
});

const { publicKey, privateKey } = generateKeyPairSync("ed25519");
const der = publicKey.export({ type: "spki", format: "der" });
const lineOf = (key: Uint8Array): string => `ssh-ed25519 ${sshKeyBlob(key).toString("base64")} a comment\r\n`;
const line = lineOf(der.subarray(-32));
const read = (content: string | Buffer) => publicKeyIn(Buffer.from(content), "a.pub");

test("a public key is read from OpenSSH's format, also in UTF-16, and from PEM, DER and base64", () => {
  const pem = publicKey.export({ type: "spki", format: "pem" });
  for (const content of [line, Buffer.from(`\ufeff${line}`, "utf16le"), pem, der, der.subarray(-32).toString("base64")])
    expect(read(content)).toEqual(Uint8Array.from(der.subarray(-32)));
  expect(read(keyFileText("admin", identity))).toBeNull();
});

test.each([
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
