/** What the four parties do: found the cluster, agree on rights, and publish keys. Each uses only its own folder. */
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
    await kv("party", "found", "--dir", join(top, party), "--clients", "none", ...files);
    appendFileSync(join(top, party, "node.yaml"), `mirrored: [${PREFIX}]\n`);
  }
}

/**
 * Lets each party write its own part of the directory, and the mirror read all of it.
 * @param {string} top
 * @returns the mirror's key file, and the names of the clients by their ids
 */
export async function grantRights(top) {
  const mirrorKey = join(top, "mirror.key");
  /** @type {{ name: string, keys: string, write: string[] }[]} */
  const grants = [{ name: "alice/mirror", keys: (await kv("client-key", mirrorKey)).keys, write: [] }];
  for (const party of PARTIES) {
    const { keys } = await kv("id", join(top, party, "client.key"));
    grants.push({ name: party, keys, write: [`${PREFIX}${party}/`] });
  }
  /** @param {string} party */
  const administrator = (party) =>
    connectGovernance({
      cluster: join(top, party, "cluster.json"),
      identity: join(top, party, "admin.key"),
      timeoutMs: TIMEOUT_MS,
    });
  const [alice, bob, carol] = await Promise.all([administrator("alice"), administrator("bob"), administrator("carol")]);
  // Three of the four must approve.
  for (const { name, keys, write } of grants) {
    const { id } = await alice.propose({ type: "grant", name, keys: Buffer.from(keys, "hex"), read: [PREFIX], write });
    await bob.approve(id);
    await carol.approve(id);
  }
  const writers = Object.fromEntries(await alice.names());
  await Promise.all([alice.close(), bob.close(), carol.close()]);
  return { mirrorKey, writers };
}

export function newPublicKey() {
  return generateKeyPairSync("ed25519").publicKey.export({ type: "spki", format: "der" }).toString("base64");
}

/**
 * Publishes a new key, with the client of the party that owns the name.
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
