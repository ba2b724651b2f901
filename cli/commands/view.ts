/** `kv view`: shows the members of the cluster, and lets administrators change them after seeing the effects. */

import type { KeyName } from "../../admin/review/standard-steps.ts";
import type { Draft } from "../../admin/route/draft.ts";
import type { MembershipChange } from "../../admin/route/steps.ts";
import { knownAddresses } from "../../client/files/known-cluster.ts";
import { NEVER_SENT } from "../../client/session/newest-view.ts";
import { type Digest, hex, latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { LEVEL_NEWEST } from "../../protocol/base/levels.ts";
import { ADMINISTRATORS_MAX } from "../../protocol/base/limits.ts";
import { parseJoinFile, parseRotationFile } from "../../protocol/config/member-file.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { clusterOf } from "../../protocol/membership/cluster.ts";
import type { Address } from "../../protocol/membership/reconfiguration.ts";
import { administers, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import { askerFor } from "../cluster/asker.ts";
import { followOnlyMember } from "../cluster/follow.ts";
import { networkOf, withKv } from "../cluster/session.ts";
import { Command } from "../input/command.ts";
import { parseValidityMs } from "../input/durations.ts";
import { chooseCluster, globalsAndFormat, globalsOf } from "../input/globals.ts";
import { parseHost } from "../input/hosts.ts";
import { integerIn } from "../input/numbers.ts";
import { readJson, signKeyIn } from "../input/public-keys.ts";
import { ADMIN_KEY_OPTION, SIGN_ONLY_OPTION } from "../input/signing-options.ts";
import { invocationOf, previewing } from "../proposal/connection.ts";
import { knownMember } from "../proposal/keys.ts";
import {
  forceOption,
  nameOption,
  PROPOSED_JSON,
  type ProposeOptions,
  parseName,
  withoutOption,
  withPropose,
  withWait,
} from "../proposal/options.ts";
import { submitChange } from "../proposal/submit.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { counted } from "../terminal/text.ts";
import { levelsAmong, statusesOf } from "../view/levels.ts";
import { ofAnotherCluster } from "../view/order-file.ts";
import { setAddressesCommand } from "../view/set-addresses.ts";
import { planOutcome, viewJson, viewText } from "../view/text.ts";

export function viewCommand(io: Io): Command {
  return new Command("view")
    .description("show or change the cluster membership and level")
    .helpText({
      notes:
        "A view is the list of replicas and the number of them that must agree. Each change creates a new view: it adds, removes,\n" +
        "replaces or moves one replica, or changes its keys, f or the administrators. Changes need an administrator key. Clients\n" +
        "discover new views automatically.",
      examples: ["kv view show", "kv view add replica-4/join.json", "kv view set-f 2 --dry-run"],
    })
    .addCommand(showCommand(io))
    .addCommand(fetchCommand(io))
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
    .description("show the current view: members, f and quorum")
    .option(
      "--verifier-keys [view]",
      "print only the members' keys, for other programs that verify receipts; works offline if you give a view number",
      integerIn({ min: 0, max: 0xffff_ffff }),
    )
    .helpText({
      notes:
        "This command needs the key of a client with rights, or an administrator key (--identity admin.key). Without a key, use kv view fetch.",
      json:
        '{"view":0,"mode":"bft","n":4,"f":1,"quorum":3,"level":1,"digest","administrators":{"keys":[],"threshold":1,"names":[]},' +
        '"members":[{"id":0,"name","host","clientPort","peerPort","adminPort","signKey","boxKey","connected":true,"levelNewest":3}]}; ' +
        "levelNewest is the newest level that a member supports, or null if it does not report one; level is null if too few members respond; a name is null if there is none; " +
        'with --verifier-keys: {"view":0,"quorum":3,"verifierKeys":[]}',
      examples: ["kv view show", "kv view show -o json", "kv view show --verifier-keys"],
    })
    .action(async ({ verifierKeys }: { verifierKeys?: number | true }, command: Command) => {
      const { globals, format } = globalsAndFormat(command, ["simple", "table", "json"]);
      const showKeys = async (view: View | number): Promise<void> => {
        const { verifierKeysText } = await import("../receipt/verifier-keys.ts");
        await writeOut(io, await verifierKeysText(chooseCluster(globals), view, format === "json"));
      };
      if (typeof verifierKeys === "number") return await showKeys(verifierKeys);
      await withKv(globals, io, async (kv) => {
        await kv.service.outcome(NEVER_SENT).catch(unlessRefused);
        if (verifierKeys) return await showKeys(kv.view);
        const states = new Map(kv.replicas().map((state) => [state.replica, state]));
        const network = await networkOf(io, await askerFor(globals, chooseCluster(globals)));
        const statuses = await statusesOf(network, kv.view, globals.timeout);
        const levels = levelsAmong(kv.view, statuses);
        const { viewNames } = await import("../../admin/reads/view-names.ts");
        const reports = statuses.map((status) => ({ replica: status.replica, status }));
        const known = await knownAddresses(chooseCluster(globals));
        const names = (await viewNames(network, known, reports, globals.timeout)) ?? new Map();
        const shown = { states, levels, names };
        await writeOut(io, format === "json" ? viewJson(kv.view, shown) : viewText(kv.view, shown));
      });
    });
}

function fetchCommand(io: Io): Command {
  return new Command("fetch")
    .description("fetch and verify the later views, without a key, and save them next to the cluster file")
    .helpText({
      notes:
        "kv verify needs the later views to reject replaced keys. They are verified against the cluster file, and saved as\n" +
        "CLUSTER.views. The exit code is 3 unless a quorum of the newest view reports that it knows no later one.",
      json: '{"view":2,"previousView":0,"replicas":[0,2,3,4],"file":"cluster.json.views"}; file is null in view 0',
      examples: ["kv view fetch --cluster cluster.json"],
    })
    .action(async (_: object, command: Command) => {
      const { globals, format } = globalsAndFormat(command, ["simple", "json"]);
      const { fetchAndSaveViews } = await import("../view/fetch.ts");
      await fetchAndSaveViews(io, globals, format);
    });
}

/** The no-op serves to learn the current view, and to end a withheld change of it, so a refusal is fine. */
function unlessRefused(error: unknown): void {
  const refused = error instanceof QuorateError && (error.code === "REFUSED" || error.code === "NOT_PERMITTED");
  if (!refused) throw error;
}

const replicaId = integerIn({ min: 0, max: 65_535 });

interface Options extends ProposeOptions {
  readonly name?: string;
}

function proposable(name: string, description: string, examples: readonly string[]): Command {
  const command = new Command(name)
    .description(description)
    .option(...ADMIN_KEY_OPTION)
    .option("--dry-run", "show what the change would do without applying it")
    .option("--yes", "do not ask for confirmation")
    .option(
      "--valid-for <duration>",
      "how long the signed change is valid (default: 11m more than --wait; with --propose 7d, with --sign-only 24h; at most 30d)",
      parseValidityMs,
    )
    .option(...SIGN_ONLY_OPTION)
    .helpText({
      notes: "If too few replicas would be running afterwards, the command needs --force.",
      json:
        '{"change":"add replica 4 at …","applied":true,"before":{"view":0,"n":4,"f":1,"quorum":3,"mayStop":1},' +
        '"after":{…}}, and "warnings":[{"code","text"}] if there are any; with --dry-run "applied":false; with --sign-only {"file","signatures":1,"needed":2}; ' +
        "with --propose, the same as kv proposal show",
      examples,
    });
  return withPropose(command).addOption(forceOption());
}

/** `to` is the address that the change gives to a member. */
async function submit(
  io: Io,
  command: Command,
  change: (view: View) => MembershipChange,
  to?: Partial<Address>,
): Promise<void> {
  const invocation = invocationOf(io, command, ["simple", "table", "json"]);
  if (to) await followOnlyMember(invocation.globals, io, invocation.cluster, to);
  await submitChange(invocation, {
    change,
    manner: "confirmed",
    preview: (draft) => planOutcome(draft, false),
    outcome(draft, { view }) {
      const line = `view ${view.id}: n=${view.n} f=${view.f} quorum=${view.quorum}`;
      return {
        json: planOutcome(draft, true).json,
        text: invocation.format === "table" ? viewText(view, null).trimEnd() : line,
      };
    },
  });
}

/** @throws CommandExit (usage) unless there is one name for each key, or none */
function namesOf(keys: readonly Uint8Array[], names: readonly string[] = []): KeyName[] {
  if (names.length > 0 && names.length !== keys.length) {
    throw usageError(
      `--name has ${counted(names.length, "name")} for ${counted(keys.length, "key")}; give one for each key, in the same order`,
    );
  }
  return names.map((name, index) => ({ key: hex(keys[index] as Uint8Array), name }));
}

function addCommand(io: Io): Command {
  return withWait(
    proposable("add", "add a running replica that was prepared with kv init --join", [
      "kv view add replica-4/join.json --yes",
    ]),
  )
    .argument("<join.json>", "the file that kv init --join wrote for the new replica")
    .addOption(nameOption("the new replica"))
    .action((path: string, { name }: Options, command: Command) => {
      const { member } = readMemberFile(command, path, parseJoinFile);
      return submit(io, command, () => ({ type: "add", member, name }));
    });
}

function removeCommand(io: Io): Command {
  return proposable("remove", "remove a replica", ["kv view remove 4"])
    .argument("<id>", "id of the replica", replicaId)
    .action((id: ReplicaId, _: Options, command: Command) => submit(io, command, () => ({ type: "remove", id })));
}

function replaceCommand(io: Io): Command {
  return withWait(
    proposable("replace", "replace a replica with a new one in a single step", [
      "kv view replace 2 replica-4/join.json",
    ]),
  )
    .argument("<id>", "id of the replica to remove", replicaId)
    .argument("<join.json>", "the file that kv init --join wrote for the new replica")
    .addOption(nameOption("the new replica", "that of the replaced one"))
    .action((id: ReplicaId, path: string, { name }: Options, command: Command) => {
      const { member } = readMemberFile(command, path, parseJoinFile);
      return submit(io, command, () => ({ type: "replace", id, member, name }), member);
    });
}

function setFCommand(io: Io): Command {
  return proposable("set-f", "set how many faulty replicas the cluster tolerates", ["kv view set-f 2 --dry-run"])
    .argument("<f>", "at most (n-1)/3; in cft mode at most (n-1)/2", integerIn({ min: 0, max: 63 }))
    .action((f: number, _: Options, command: Command) => submit(io, command, () => ({ type: "setF", f })));
}

function setAddressCommand(io: Io): Command {
  const port = integerIn({ min: 1, max: 65_535 });
  return proposable("set-address", "change the address of a replica", ["kv view set-address 2 --host 10.0.0.9"])
    .argument("<id>", "id of the replica", replicaId)
    .option("--host <host>", "host name or address", parseHost)
    .option("--client-port <port>", "port for clients", port)
    .option("--peer-port <port>", "port for peer connections", port)
    .option("--admin-port <port>", "port for admin HTTP", port)
    .action((id: ReplicaId, options: Partial<Address>, command: Command) =>
      submit(
        io,
        command,
        (view) => {
          const { host, clientPort, peerPort, adminPort } = { ...knownMember(view, id), ...options };
          return { type: "setAddress", id, address: { host, clientPort, peerPort, adminPort } };
        },
        options,
      ),
    );
}

function rotateKeyCommand(io: Io): Command {
  return withWait(
    proposable("rotate-key", "activate the new replica keys created by kv init --rotate-key", [
      "kv view rotate-key replica-2/rotate.json",
    ]),
  )
    .argument("<rotate.json>", "the file with the replica's new public keys")
    .action((path: string, _: Options, command: Command) => {
      const { replica, signKey, boxKey } = readMemberFile(command, path, parseRotationFile);
      return submit(io, command, (view) => ({ type: "rotateKey", id: knownMember(view, replica).id, signKey, boxKey }));
    });
}

interface AdministratorsOptions {
  readonly force?: true;
  readonly name?: readonly string[];
  readonly threshold?: number;
}

function setAdministratorsCommand(io: Io): Command {
  return proposable("set-administrators", "replace the list of administrators, who may change the cluster", [
    "kv view set-administrators alice.pub bob.pub carol.pub --threshold 2",
    "kv view set-administrators new-admin.key --admin-key admin.key",
  ])
    .argument(
      "<key...>",
      "the keys of all administrators: files that kv admin-key wrote or printed (-o json), public key files (OpenSSH, PEM), or 64 hexadecimal digits",
    )
    .option(
      "--threshold <n>",
      "how many administrators must sign a change (default: unchanged)",
      integerIn({ min: 1, max: ADMINISTRATORS_MAX }),
    )
    .option(
      "--name <name...>",
      "a name for each key, in the same order",
      (name, earlier: readonly string[] | undefined) => [...(earlier ?? []), parseName(name)],
    )
    .action((words: readonly string[], { name, threshold, force }: AdministratorsOptions, command: Command) => {
      const keys = words.map((word) => signKeyIn(word));
      if (new Set(keys.map(latin1)).size < keys.length) throw usageError("the same key is given twice");
      if (keys.length > ADMINISTRATORS_MAX)
        throw usageError(`there can be at most ${ADMINISTRATORS_MAX} administrators`);
      const names = namesOf(keys, name);
      return submit(io, command, (view) => {
        // Any 64 digits pass as a key, also a client's id or a key with a typo.
        const sure = keys.filter(
          (key, at) => administers(view, key) || !/^\s*[0-9a-f]{64}\s*$/i.test(words[at] ?? ""),
        ).length;
        const needed = threshold ?? view.administratorThreshold;
        if (!force && sure < needed && needed <= keys.length) throw usageError(LOCKOUT);
        return { type: "administrators", keys, threshold, names };
      });
    });
}

const LOCKOUT =
  "if these digits are not the right keys, nobody can change the cluster again; specify the keys as files, or check them and add --force";

/** @throws QuorateError CONFIG_MISSING, CONFIG_INVALID, CLUSTER_MISMATCH */
function readMemberFile<T extends { readonly cluster: Digest }>(
  command: Command,
  path: string,
  parse: (text: string, path: string) => T,
): T {
  const { id } = clusterOf(nodeCrypto, chooseCluster(globalsOf(command)).file);
  const file = parse(readJson(path), path);
  if (file.cluster === id) return file;
  throw ofAnotherCluster(path);
}

interface UpgradeOptions extends ProposeOptions {
  readonly to?: number;
}

function upgradeCommand(io: Io): Command {
  const command = new Command("upgrade")
    .description("raise the cluster level to enable the features of a new release")
    .option(...ADMIN_KEY_OPTION)
    .option(...SIGN_ONLY_OPTION)
    .option("--to <level>", `target level (default: ${LEVEL_NEWEST})`, integerIn({ min: 1, max: LEVEL_NEWEST }))
    .addOption(withoutOption())
    .addOption(forceOption())
    .option("--dry-run", "show what the change would do without applying it")
    .option("--yes", "do not ask for confirmation");
  return withPropose(command)
    .helpText({
      notes:
        "The level determines which commands all replicas can execute. First install the new release on every replica, then raise the\n" +
        "level. Until then, a replica can be rolled back to the earlier release; afterwards it cannot. A replica that does not support\n" +
        "the new level stops, and resumes when you start the new release on its data.\n" +
        "If the upgrade would shorten the history, the command says how much, and needs --force.\n" +
        "With --propose, each approver checks the releases again.",
      json:
        '{"change":"raise the level","applied":true,"before":{"level":1},"after":{"level":2}}; with --dry-run "applied":false; "warnings":[…] if there are any; ' +
        PROPOSED_JSON,
      examples: ["kv view upgrade --dry-run", "kv view upgrade --without 3", "kv view upgrade --propose"],
    })
    .action(async (options: UpgradeOptions) => {
      const invocation = invocationOf(io, command);
      const { level: before } = await previewing(invocation, ({ route }) =>
        route.call({}, (wait) => route.parts.reads.outcomes([], wait)),
      );
      const { to = LEVEL_NEWEST } = options;
      const json = {
        change: "raise the level",
        applied: false,
        before: { level: before },
        after: { level: Math.max(before, to) },
      };
      const say = (text: string): Promise<void> =>
        writeOut(io, invocation.format === "json" ? `${JSON.stringify(json)}\n` : text);
      if (before >= to) return await say(`level ${before} is already active; nothing to do\n`);
      const jsonOf = ({ review: { risks, warnings } }: Draft, applied: boolean): object => {
        const texts = [...risks, ...warnings].map(({ text }) => text);
        return { ...json, applied, ...(texts.length > 0 && { warnings: texts }) };
      };
      const down = (options.without ?? []).map((id) => `note: replica ${id} must be restarted with this release\n`);
      await submitChange(invocation, {
        change: { type: "upgrade", to },
        manner: "confirmed",
        preview: (draft) => ({ text: `level ${before} -> ${to}\n${down.join("")}`, json: jsonOf(draft, false) }),
        outcome: (draft) => ({ text: `level ${to}`, json: jsonOf(draft, true) }),
      });
    });
}
