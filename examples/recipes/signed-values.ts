/**
 * Values that their writer signs. A stamp relies on the replicas: more than f faulty ones can write in any client's
 * name, but cannot forge its signature. The stored value is a signed note (c2sp.org/signed-note), and costs the
 * replicas nothing.
 *
 *   await putSigned(kv, { genesis, identity }, "motd", "hello"); // `identity` is that of `kv`, from `identityFromKeyFile`
 *   const signed = await getSigned(kv, genesis, "motd");
 *
 * `genesis` is the digest in the line `cluster` of any receipt. The note names the revision that it replaces, so
 * replicas cannot present it as a later version. They can still delete a key, and then repeat a note that once created
 * it.
 */
import { createHash, createPrivateKey, createPublicKey, sign, verify } from "node:crypto";
import type { Identity, Kv } from "quorate/client";

const NOTE = /^quorate\/signed-value\/1\n.*\n.*\nreplaces (\d+)\nvalue (\S*)\n\n— (\w{128}) (\S+)\n$/;

const encoded = (text: string): string => Buffer.from(text).toString("base64");
const jwk = (signKey: Uint8Array) => ({ kty: "OKP", crv: "Ed25519", x: Buffer.from(signKey).toString("base64url") });

function noteText(genesis: string, key: string, replaces: bigint, value: string): string {
  return `quorate/signed-value/1\ncluster ${genesis}\nkey ${encoded(key)}\nreplaces ${replaces}\nvalue ${encoded(value)}\n`;
}

/** Returns the new revision. @throws ConflictError if another client changes the key meanwhile */
export async function putSigned(
  kv: Kv<string>,
  by: { genesis: string; identity: Identity },
  key: string,
  value: string,
): Promise<bigint> {
  const { signSeed, signKey, boxKey } = by.identity;
  const replaces = (await kv.get(key))?.modRevision ?? 0n;
  const text = noteText(by.genesis, key, replaces, value);
  const secret = createPrivateKey({
    format: "jwk",
    key: { ...jwk(signKey), d: Buffer.from(signSeed).toString("base64url") },
  });
  // The signer's name is its two public keys, from which readers compute its client id.
  const name = Buffer.concat([signKey, boxKey]).toString("hex");
  const keyId = createHash("sha256").update(`${name}\n\x01`).update(signKey).digest().subarray(0, 4);
  const signature = Buffer.concat([keyId, sign(null, Buffer.from(text), secret)]).toString("base64");
  return (await kv.put(key, `${text}\n— ${name} ${signature}\n`, { ifRevision: replaces })).revision;
}

/**
 * Null if the key is absent. Check that `signer` is a client id that you trust with this key. Once the history has
 * dropped the version before, only a reader that remembers its revision can compare it with `replaces`.
 * @throws Error unless the writer in the stamp has signed this value for this key and version
 */
export async function getSigned(
  kv: Kv<string>,
  genesis: string,
  key: string,
): Promise<{ value: string; signer: string; replaces: bigint } | null> {
  const entry = await kv.get(key, { stamps: true });
  if (entry === null) return null;
  const [, digits, base64 = "", name = "", signature = ""] = NOTE.exec(entry.value) ?? [];
  if (digits === undefined) throw new Error(`the value of ${key} is not a signed note`);
  const [replaces, value, keys] = [BigInt(digits), Buffer.from(base64, "base64").toString(), Buffer.from(name, "hex")];
  const text = Buffer.from(noteText(genesis, key, replaces, value));
  const signer = createHash("sha256").update("quorate/client/1").update(keys).digest("hex");
  if (signer !== entry.writer) throw new Error(`the writer of ${key} is not its signer`);
  const publicKey = createPublicKey({ format: "jwk", key: jwk(keys.subarray(0, 32)) });
  if (!verify(null, text, publicKey, Buffer.from(signature, "base64").subarray(4))) {
    throw new Error(`the signature is not for this value, the key ${key} and this cluster`);
  }
  let fits = entry.version === 1n ? replaces === 0n : replaces >= entry.createRevision;
  for await (const previous of kv.history(key, { before: entry.modRevision, limit: 1 })) {
    if (previous.type === "put") fits &&= previous.revision === replaces;
  }
  if (!fits) throw new Error(`the value of ${key} was signed for another version`);
  return { value, signer, replaces };
}
