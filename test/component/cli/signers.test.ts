// Tier: component
/** The guards of commands whose administrator key is a signer. */

import { execFileSync } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { expect, test } from "vitest";
import { revokesClient } from "../../../cli/signers/connecting.ts";
import { readIdentityFile } from "../../../client/files/identity-file.ts";
import { newIdentity } from "../../../client/index.ts";
import { type Digest, hex } from "../../../protocol/base/bytes.ts";
import { clientIdOf, type Identity } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { encodePartyRevocation } from "../../../protocol/governance/party-access.ts";
import { steps, view, world } from "../../unit/admin/named-parties.ts";
import { folderPerTest } from "../../unit/cli/streams.ts";
import { Reconfigured } from "../../unit/protocol/view-fixture.ts";

const folder = folderPerTest();

test("refuses to revoke the party of the client in use, unless that client is exempt", () => {
  const client = newIdentity();
  const id = clientIdOf(nodeCrypto, client);
  const names = new Map([[hex(id), "alice"]]);
  const revokes = (except: Digest | null) =>
    revokesClient(new Reconfigured({}).genesis, client, {
      steps: [{ type: "revoke", body: encodePartyRevocation({ party: "alice", except }) }],
      names,
    });
  expect([revokes(null), revokes(id)]).toEqual([true, false]);
});

test("a change that removes the connecting replica before its last step cannot be sent with that key", () => {
  const list = steps({ type: "removeParty", name: "dave" });
  const cuts = (id: number) => revokesClient(view, world.identities.get(id) as Identity, { steps: list });
  expect([cuts(3), cuts(2)]).toEqual([true, false]);
});

test("a public key from a pipe gets a message that names the cause", async () => {
  const pipe = folder.in("pipe");
  execFileSync("mkfifo", ["-m", "600", pipe]);
  const written = writeFile(pipe, Buffer.from(newIdentity().signKey).toString("base64"));
  await expect(readIdentityFile(pipe)).rejects.toThrow("is a public key, which must be in a regular file");
  await written;
});
