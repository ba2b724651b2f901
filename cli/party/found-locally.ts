/** Does what `kv party init` and `kv party found` do, for all parties of a test cluster at once. */
import { join } from "node:path";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { type CharterSettings, charterOf } from "../../protocol/governance/charter.ts";
import type { Party } from "../../protocol/governance/party-file.ts";
import { faultsTolerated } from "../../protocol/ordering/view.ts";
import { freeBasePort, HOST } from "../local/free-ports.ts";
import { settingsOf } from "./settings.ts";
import { writeFounding } from "./write-founding.ts";
import { writeParty } from "./write-party.ts";

/** Returns the parties' folders, by the ids of their replicas. @throws QuorateError INVALID_ARGUMENT, PORT_IN_USE */
export async function foundLocally(
  directory: string,
  names: readonly string[],
  clients: CharterSettings["clients"],
): Promise<string[]> {
  const parties: Party[] = [];
  for (const name of names) {
    const port = await freeBasePort();
    const address = { host: HOST, clientPort: port, peerPort: port + 1, adminPort: port + 2 };
    parties.push(await writeParty({ directory: join(directory, name), name, address, joins: null }));
  }
  const faults = faultsTolerated({ n: names.length, mode: "bft" });
  const settings = settingsOf(parties, { dir: directory, clients, faults, quota: false }, null);
  const charter = charterOf(nodeCrypto, parties, { settings });
  const folders = charter.parties.map(({ name }) => join(directory, name));
  for (const [replica, folder] of folders.entries())
    await writeFounding({ directory: folder, charter, replica, snapshot: null });
  return folders;
}
