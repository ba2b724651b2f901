/** What the four parties do: found the cluster, agree on a rule, and publish keys. Each uses only its own folder. */
import { generateKeyPairSync } from "node:crypto";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { connect, connectGovernance } from "quorate/client";
import { kv } from "./programs.mjs";

export const PARTIES = ["alice", "bob", "carol", "dave"];
export const PREFIX = "keys/";
const TIMEOUT_MS = 60_000;

/**
 * @param {string} top the folder of all parties
 * @param {number} basePort
 */
export async function found(top, basePort) {
  const files = [];
  for (const [index, party] of PARTIES.entries()) {
    const address = ["--host", "127.0.0.1", "--base-port", String(basePort + 10 * index)];
    const { partyFile } = await kv("party", "init", party, ...address, "--dir", join(top, party));
    files.push(partyFile);
  }
  for (const party of PARTIES) {
    await kv("party", "found", "--dir", join(top, party), "--quota", "64MiB", ...files);
    appendFileSync(join(top, party, "node.yaml"), `mirrored: [${PREFIX}]\n`);
  }
}

/**
 * Makes the directory a registry: a name belongs to the party that publishes it first. alice adds the mirror's client
 * by herself.
 * @param {string} top
 * @returns the mirror's key file, and the names of the clients by their ids
 */
export async function shareDirectory(top) {
  /** @param {string} party */
  const optionsOf = (party) => ({ cluster: join(top, party, "cluster.json"), timeoutMs: TIMEOUT_MS });
  /** @param {string} party */
  const administrator = (party) => connectGovernance({ ...optionsOf(party), identity: join(top, party, "admin.key") });
  const [alice, bob, carol] = await Promise.all([administrator("alice"), administrator("bob"), administrator("carol")]);
  // Three of the four must approve.
  const { id } = await alice.propose({ type: "rule", prefix: PREFIX, kind: "owned", shared: true });
  await bob.approve(id);
  await carol.approve(id);

  const mirrorKey = join(top, "mirror.key");
  const client = await connect(optionsOf("alice"));
  await client.addClient({ identity: mirrorKey, name: "alice/mirror", read: [PREFIX] });
  const writers = Object.fromEntries(await alice.names());
  await Promise.all([client.close(), alice.close(), bob.close(), carol.close()]);
  return { mirrorKey, writers };
}

export function newPublicKey() {
  return generateKeyPairSync("ed25519").publicKey.export({ type: "spki", format: "der" }).toString("base64");
}

/**
 * Publishes a new key, with the client of the party with which the name begins.
 * @param {string} top
 * @param {string} name such as "alice/mail"
 */
export async function publish(top, name) {
  const [party = ""] = name.split("/");
  const client = await connect({ cluster: join(top, party, "cluster.json"), timeoutMs: TIMEOUT_MS });
  try {
    await client.put(PREFIX + name, newPublicKey());
  } finally {
    await client.close();
  }
}
