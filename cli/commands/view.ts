/** `kv view`: shows the members of the cluster, and lets administrators change them after seeing the effects. */

import { readFileSync } from "node:fs";
import { Command, Option } from "commander";
import { systemCause } from "../../files/system-cause.ts";
import { fromHex, latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { ADMINISTRATORS_MAX } from "../../protocol/base/limits.ts";
import { jsonFileText } from "../../protocol/config/file-text.ts";
import { parseJoinFile, parseRotationFile } from "../../protocol/config/member-file.ts";
import { isSmallOrder } from "../../protocol/crypto/ed25519.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { clusterOf } from "../../protocol/membership/cluster.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import { askerFor } from "../cluster/admin-port.ts";
import { networkOf } from "../cluster/network.ts";
import { withKv } from "../cluster/session.ts";
import { type ClusterChoice, chooseCluster, globalsOf, helpTail, requireFormat } from "../input/globals.ts";
import { parseHost } from "../input/hosts.ts";
import { integerIn } from "../input/numbers.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { applied, type ChangeOptions, changeCommand, unattended, withWait } from "../view/change.ts";
import { levelsAmong, statusesOf } from "../view/levels.ts";
import { plainClientsAmong } from "../view/plain-clients.ts";
import { setAddressesCommand } from "../view/set-addresses.ts";
import { viewJson, viewText } from "../view/text.ts";
import { upgradeCommand } from "../view/upgrade.ts";

export function viewCommand(io: Io): Command {
  return new Command("view")
    .description("show the membership, and change it with an administrator's key")
    .addHelpText(
      "after",
      helpTail({
        notes:
          "A view is the list of the replicas, and how many of them must agree. Every change creates the next view: it adds, removes,\n" +
          "replaces or moves one replica, or changes its keys, f or the administrators. Clients learn about it automatically.",
        examples: ["kv view show", "kv view add replica-4/join.json", "kv view set-f 2 --dry-run"],
      }),
    )
    .addCommand(showCommand(io))
    .addCommand(addCommand(io))
    .addCommand(removeCommand(io))
    .addCommand(replaceCommand(io))
    .addCommand(setFCommand(io))
    .addCommand(setAddressCommand(io))
    .addCommand(setAddressesCommand(io))
    .addCommand(rotateKeyCommand(io))
    .addCommand(upgradeCommand(io))
    .addCommand(setAdministratorsCommand(io));
}

function showCommand(io: Io): Command {
  return new Command("show")
    .description("show the view in force: members, f, quorum")
    .addHelpText(
      "after",
      helpTail({
        notes:
          "This command needs the key of a client that has rights, or the key of an administrator: --identity admin.key. " +
          'It says "not encrypted" for a member that cannot encrypt ("encrypted":false in JSON), because its release is too old.\n' +
          "It also names the clients that connected without encryption in the last 7 days. kv client encryption can forbid this.",
        json:
          '{"view":0,"mode":"bft","n":4,"f":1,"quorum":3,"level":1,"digest","administrators":{"keys":[],"threshold":1},' +
          '"members":[{"id":0,"host","clientPort","peerPort","adminPort","signKey","boxKey","connected":true,"encrypted":true,"levelNewest":3}],' +
          '"plainClients":{"refused":false,"count":1,"newest":[{"client","last"}]}}; ' +
          "levelNewest is the newest level that a member knows, or null if it does not tell; level is null if too few members answer",
        examples: ["kv view show", "kv view show -o json"],
      }),
    )
    .action(async (_options: object, command: Command) => {
      const globals = globalsOf(command);
      const format = requireFormat(globals, ["simple", "table", "json"]);
      await withKv(globals, io, async (kv) => {
        await kv.get("\0", { ordered: true }).catch(unlessRefused);
        const states = new Map(kv.replicas().map((state) => [state.replica, state]));
        const network = await networkOf(io, await askerFor(globals, chooseCluster(globals)));
        const statuses = await statusesOf(network, kv.view, globals.timeout);
        const levels = levelsAmong(kv.view, statuses);
        const shown = { states, levels, plainClients: plainClientsAmong(kv.view, statuses) };
        await writeOut(io, format === "json" ? viewJson(kv.view, shown) : viewText(kv.view, shown));
      });
    });
}

/** The read of `kv view show` only serves to learn the current view, which a quorum's refusal does too. */
function unlessRefused(error: unknown): void {
  const refused = error instanceof QuorateError && (error.code === "REFUSED" || error.code === "NOT_PERMITTED");
  if (!refused) throw error;
}

const replicaId = integerIn({ min: 0, max: 65_535 });

function addCommand(io: Io): Command {
  return withWait(
    changeCommand("add", "add a replica that kv init --join prepared and that is running", [
      "kv view add replica-4/join.json --yes",
    ]),
  )
    .argument("<join.json>", "the file that kv init --join wrote for it")
    .action((path: string, options: ChangeOptions, command: Command) =>
      applied(io, command, options, (cluster) => {
        const member = joining(path, cluster);
        return { change: (_, ready) => ({ type: "add", member, ready }), joins: () => member, invited: true };
      }),
    );
}

function removeCommand(io: Io): Command {
  return changeCommand("remove", "remove a replica", ["kv view remove 4"])
    .argument("<id>", "id of the replica", replicaId)
    .action((id: ReplicaId, options: ChangeOptions, command: Command) =>
      applied(io, command, options, () => unattended(() => ({ type: "remove", id }))),
    );
}

function replaceCommand(io: Io): Command {
  return withWait(
    changeCommand("replace", "replace a replica by a new one, in one step", ["kv view replace 2 replica-4/join.json"]),
  )
    .argument("<id>", "id of the replica to remove", replicaId)
    .argument("<join.json>", "the file that kv init --join wrote for the new replica")
    .action((id: ReplicaId, path: string, options: ChangeOptions, command: Command) =>
      applied(io, command, options, (cluster) => {
        const member = joining(path, cluster);
        return { change: (_, ready) => ({ type: "replace", id, member, ready }), joins: () => member, invited: true };
      }),
    );
}

function setFCommand(io: Io): Command {
  return changeCommand("set-f", "set how many faulty replicas the cluster tolerates", ["kv view set-f 2 --dry-run"])
    .argument("<f>", "at most (n-1)/3; in cft mode at most (n-1)/2", integerIn({ min: 0, max: 63 }))
    .action((f: number, options: ChangeOptions, command: Command) =>
      applied(io, command, options, () => unattended(() => ({ type: "setF", f }))),
    );
}

interface AddressOptions extends ChangeOptions {
  readonly host?: string;
  readonly clientPort?: number;
  readonly peerPort?: number;
  readonly adminPort?: number;
}

function setAddressCommand(io: Io): Command {
  const port = integerIn({ min: 1, max: 65_535 });
  return changeCommand("set-address", "change the address of a replica", ["kv view set-address 2 --host 10.0.0.9"])
    .argument("<id>", "id of the replica", replicaId)
    .addOption(new Option("--host <host>", "host name or address").argParser(parseHost))
    .addOption(new Option("--client-port <port>", "port for clients").argParser(port))
    .addOption(new Option("--peer-port <port>", "port for the other replicas").argParser(port))
    .addOption(new Option("--admin-port <port>", "port for operators").argParser(port))
    .action((id: ReplicaId, options: AddressOptions, command: Command) =>
      applied(io, command, options, () =>
        unattended((view) => {
          const { host, clientPort, peerPort, adminPort } = knownMember(view, id);
          const { host: newHost = host, clientPort: clients = clientPort, peerPort: peers = peerPort } = options;
          const address = {
            host: newHost,
            clientPort: clients,
            peerPort: peers,
            adminPort: options.adminPort ?? adminPort,
          };
          return { type: "setAddress", id, address };
        }),
      ),
    );
}

function rotateKeyCommand(io: Io): Command {
  return withWait(
    changeCommand("rotate-key", "change a replica's keys to the new ones that kv init --rotate-key created", [
      "kv view rotate-key replica-2/rotate.json",
    ]),
  )
    .argument("<rotate.json>", "the file with its new public keys")
    .action((path: string, options: ChangeOptions, command: Command) =>
      applied(io, command, options, (cluster) => {
        const { replica: id, cluster: theirs, signKey, boxKey } = parseRotationFile(readJson(path), path);
        refuseForeign(path, theirs === clusterOf(nodeCrypto, cluster.file).id);
        return {
          change: (_, ready) => ({ type: "rotateKey", id, signKey, boxKey, ready }),
          joins: (view) => ({ ...knownMember(view, id), signKey, boxKey }),
          invited: false,
        };
      }),
    );
}

interface AdministratorsOptions extends ChangeOptions {
  readonly threshold?: number;
}

function setAdministratorsCommand(io: Io): Command {
  return changeCommand("set-administrators", "replace the list of administrators, who may change the cluster", [
    "kv view set-administrators alice.pub bob.pub carol.pub --threshold 2",
    "kv view set-administrators new-admin.key --admin-key admin.key",
  ])
    .argument(
      "<key...>",
      "the keys of all administrators: files that kv admin-key wrote or printed (-o json), or 64 hexadecimal digits",
    )
    .addOption(
      new Option("--threshold <n>", "how many administrators must sign a change (default: as many as now)").argParser(
        integerIn({ min: 1, max: ADMINISTRATORS_MAX }),
      ),
    )
    .action((names: readonly string[], options: AdministratorsOptions, command: Command) =>
      applied(io, command, options, () => {
        const keys = administratorKeys(names);
        return unattended((view) => ({
          type: "administrators",
          keys,
          threshold: options.threshold ?? view.administratorThreshold,
        }));
      }),
    );
}

/** In ascending order. @throws CommandExit (usage), QuorateError CONFIG_MISSING */
function administratorKeys(names: readonly string[]): readonly Uint8Array[] {
  const keys = new Map(names.map(signKeyIn).map((key) => [latin1(key), key]));
  if (keys.size < names.length) throw usageError("the same key is given twice");
  if (keys.size > ADMINISTRATORS_MAX) throw usageError(`there are at most ${ADMINISTRATORS_MAX} administrators`);
  return [...keys.entries()].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, key]) => key);
}

/** @throws CommandExit (usage), QuorateError CONFIG_MISSING */
function signKeyIn(name: string): Uint8Array {
  const text = /^[0-9a-fA-F]{64}$/.test(name) ? name : signKeyOf(readJson(name));
  if (text === null) {
    throw usageError(
      `${name} does not contain an administrator's key; name a file that kv admin-key wrote, or a file with its output`,
    );
  }
  const key = fromHex(text);
  if (isSmallOrder(key))
    throw usageError(
      `${name}: this key is not safe, because anybody could sign with it; create another one with kv admin-key`,
    );
  return key;
}

function signKeyOf(text: string): string | null {
  const { signKey, role = "admin" } = (JSON.parse(text) ?? {}) as { signKey?: unknown; role?: unknown };
  return role === "admin" && typeof signKey === "string" && /^[0-9a-f]{64}$/.test(signKey) ? signKey : null;
}

/** @throws QuorateError REFUSED */
function knownMember(view: View, id: ReplicaId): Member {
  const member = memberOf(view, id);
  if (member) return member;
  const ids = view.members.map((other) => other.id).join(", ");
  throw new QuorateError("REFUSED", `replica ${id} is not a member; the members are ${ids}`, {
    reason: "NOT_A_MEMBER",
  });
}

/** @throws QuorateError CONFIG_MISSING, CONFIG_INVALID, CLUSTER_MISMATCH */
function joining(path: string, cluster: ClusterChoice): Member {
  const { cluster: theirs, member } = parseJoinFile(readJson(path), path);
  refuseForeign(path, theirs === clusterOf(nodeCrypto, cluster.file).id);
  return member;
}

function refuseForeign(path: string, ours: boolean): void {
  if (ours) return;
  throw new QuorateError("CLUSTER_MISMATCH", `${path} was made for another cluster; name a file of this cluster`, {
    path,
  });
}

/** @throws QuorateError CONFIG_MISSING, CONFIG_INVALID */
function readJson(path: string): string {
  let bytes: Uint8Array;
  try {
    bytes = readFileSync(path);
  } catch (cause) {
    throw new QuorateError(
      "CONFIG_MISSING",
      `${path} cannot be read ${systemCause(cause)}; name a file that kv init wrote`,
      { path },
      cause,
    );
  }
  return jsonFileText(bytes, (why) => new QuorateError("CONFIG_INVALID", `${path} ${why}`, { path }));
}
