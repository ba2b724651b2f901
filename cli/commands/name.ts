/** `kv name`: the names of members, administrators and clients (protocol section 11). */

import { existsSync } from "node:fs";
import type { Governance } from "../../admin/governance.ts";
import type { KeyName } from "../../admin/review/standard-steps.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { isName, NAME_RULE } from "../../protocol/governance/names.ts";
import { Command } from "../input/command.ts";
import { namedKeyIn } from "../input/public-keys.ts";
import { ADMIN_KEY_OPTION } from "../input/signing-options.ts";
import { invocationOf, READER_KEY_OPTION, reading } from "../proposal/connection.ts";
import { keyMeant, mayName, WHOLE_KEY } from "../proposal/keys.ts";
import { forceOption, PROPOSED_JSON, withPropose } from "../proposal/options.ts";
import { submitChange } from "../proposal/submit.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { tableText } from "../terminal/text.ts";

interface Known {
  readonly key: string;
  /** "none": the key has a name, but currently no role in the cluster. */
  readonly role: "replica" | "administrator" | "client" | "none";
  readonly replica: number | null;
  readonly name: string | null;
}

export function nameCommand(io: Io): Command {
  return new Command("name")
    .description("list and set the names of replicas, administrators and clients")
    .helpText({
      notes: "A name is PARTY or PARTY/LABEL. All keys with the same PARTY belong to one party.",
      examples: ["kv name list", "kv name set 0=alice 1=bob"],
    })
    .addCommand(listCommand(io))
    .addCommand(setCommand(io));
}

async function knownTo(governance: Governance): Promise<Known[]> {
  const [names, { clients }] = await Promise.all([governance.names(), governance.clients()]);
  const { members, administrators } = governance.view;
  const known = (key: string, role: Known["role"], replica: number | null = null): Known => {
    return { key, role, replica, name: names.get(key) ?? null };
  };
  const present = [
    ...members.map(({ id, signKey }) => known(hex(signKey), "replica", id)),
    ...administrators.map((key) => known(hex(key), "administrator")),
    ...clients.filter(({ state }) => state !== "revoked").map(({ id }) => known(id, "client")),
  ];
  const keys = new Set(present.map(({ key }) => key));
  return [
    ...present,
    ...names
      .keys()
      .filter((key) => !keys.has(key))
      .map((key) => known(key, "none")),
  ];
}

function listCommand(io: Io): Command {
  return new Command("list")
    .description("show all replicas, administrators and clients with their keys and names")
    .option(...READER_KEY_OPTION)
    .helpText({
      notes: 'The role "none" is a key that has a name, but no role in the cluster, such as the key of a former party.',
      json: '{"names":[{"key","role":"replica"|"administrator"|"client"|"none","replica":0 or null,"name" or null}]}',
      examples: ["kv name list"],
    })
    .action(async (_options: object, command: Command) => {
      const invocation = invocationOf(io, command, ["simple", "table", "json"]);
      const names = await reading(invocation, knownTo);
      if (invocation.format === "json") return await writeOut(io, `${JSON.stringify({ names })}\n`);
      const rows = names.map(({ key, role, replica, name }) => [
        name ?? "-",
        replica === null ? role : `${role} ${replica}`,
        key,
      ]);
      await writeOut(io, tableText(["NAME", "ROLE", "KEY"], rows));
    });
}

function setCommand(io: Io): Command {
  const command = new Command("set")
    .description("name or rename replicas, administrators and clients (needs an administrator key)")
    .argument("<who=name...>", "up to 32 WHO=NAME pairs; an empty name deletes the existing name")
    .option(...ADMIN_KEY_OPTION)
    .option("--dry-run", "show the steps, but do not sign them")
    .addOption(forceOption());
  return withPropose(command)
    .helpText({
      notes:
        "WHO is a replica id; a key or client id, or its first 8 digits (see kv name list); an existing name that belongs to only one\n" +
        "key; or a file with the output of kv admin-key -o json or kv id -o json.",
      json: `{"applied":true,"steps":[{"type","title","fields"}]}; ${PROPOSED_JSON}`,
      examples: ["kv name set 0=alice 1=bob", "kv name set alice.pub=alice/app --propose"],
    })
    .action(async (pairs: readonly string[]) => {
      const invocation = invocationOf(io, command);
      const wanted = pairs.map(pairIn);
      const known = await reading(invocation, knownTo);
      const names = wanted.map(({ who, name }): KeyName => ({ key: keyOf(who, known), name }));
      if (new Set(names.map(({ key }) => key)).size < names.length) throw usageError("the same key is given twice");
      await submitChange(invocation, { change: { type: "name", names }, manner: "shown" });
    });
}

/** @throws CommandExit (usage) */
function pairIn(text: string): { who: string; name: string } {
  const at = text.lastIndexOf("=");
  if (at < 1) throw usageError(`"${text}" is missing a key or a name: use WHO=NAME, such as 0=alice`);
  const name = text.slice(at + 1);
  if (name !== "" && !isName(name)) throw usageError(`"${name}" is not a valid name: ${NAME_RULE}`);
  return { who: text.slice(0, at), name };
}

/** @throws CommandExit (usage) */
function keyOf(who: string, known: readonly Known[]): string {
  if (WHOLE_KEY.test(who.toLowerCase())) return who.toLowerCase();
  if (/^\d{1,5}$/.test(who)) {
    const member = known.find(({ replica }) => replica === Number(who));
    if (member) return member.key;
    throw usageError(`replica ${who} is not a member; see kv name list`);
  }
  const named = known.some(({ name }) => name === who);
  if (who === "-" || !mayName(who) || (!named && existsSync(who))) return namedKeyIn(who);
  const names = new Map(known.flatMap(({ key, name }) => (name === null ? [] : [[key, name] as const])));
  return keyMeant(who, { keys: known.map(({ key }) => key), names, what: "key" });
}
