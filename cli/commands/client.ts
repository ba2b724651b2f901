/** `kv client`: shows and changes the clients and their rights, which administrators and parties decide. */

import { isDeepStrictEqual } from "node:util";
import { InvalidArgumentError, Option } from "commander";
import type { ClientRights } from "../../client/base/client-rights.ts";
import { refuseStars } from "../../client/base/stars.ts";
import { quotedBytes } from "../../client/base/text.ts";
import { systemCause } from "../../platform/system-cause.ts";
import { bytesOf, EMPTY, fromHex, hex, latin1 } from "../../protocol/base/bytes.ts";
import { jsonExcess } from "../../protocol/base/json-limits.ts";
import { CLIENTS_MAX } from "../../protocol/base/limits.ts";
import { exactFileText, NOT_TEXT } from "../../protocol/config/file-text.ts";
import { clientIdOf, PUBLIC_KEYS_BYTES, publicKeysFrom } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { isPartyName, shownName } from "../../protocol/governance/names.ts";
import { canonicalPrefixes } from "../../protocol/store/key-ranges.ts";
import { withKv } from "../cluster/session.ts";
import { Command } from "../input/command.ts";
import { millisecondsIn } from "../input/durations.ts";
import { type ArgumentForm, argumentIn, base64Option } from "../input/keys.ts";
import { integerIn } from "../input/numbers.ts";
import { readInput } from "../input/piped-files.ts";
import { revokeOwnClient } from "../party/own-clients.ts";
import { clusterTimeMs, type Invocation, invocationOf, reading } from "../proposal/connection.ts";
import { type Candidates, clientsMeant, keyMeant, mayName } from "../proposal/keys.ts";
import { nameOption, PROPOSED_JSON, type ProposeOptions, parseName, settingCommand } from "../proposal/options.ts";
import { submitChange } from "../proposal/submit.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { prefixJson, timeText } from "../terminal/text.ts";
import { listCommand } from "./client-list.ts";

interface GrantCommandOptions extends ProposeOptions, ArgumentForm {
  readonly name?: string;
  readonly add?: true;
  readonly id?: string;
  readonly keys?: string;
  readonly keyFile?: string;
  readonly read?: readonly string[];
  readonly readHex?: readonly Uint8Array[];
  readonly write?: readonly string[];
  readonly writeHex?: readonly Uint8Array[];
  readonly mayPropose?: readonly string[];
  readonly readAll?: true;
  readonly writeAll?: true;
  readonly expires?: number;
}

export function clientCommand(io: Io): Command {
  return new Command("client")
    .description("manage clients and their access rights")
    .helpText({ examples: ["kv client list", "kv client revoke ID"] })
    .addCommand(addCommand(io))
    .addCommand(grantCommand(io))
    .addCommand(revokeCommand(io))
    .addCommand(listCommand(io))
    .addCommand(limitCommand(io));
}

function hexPrefixes(flags: string, text: string): Option {
  return new Option(flags, text).argParser((prefix, earlier: readonly Uint8Array[] | undefined) => [
    ...(earlier ?? []),
    parseHex(prefix),
  ]);
}

function withRights(command: Command): Command {
  return command
    .bytesOption("--read <prefix...>", "allow reading keys with this prefix")
    .bytesOption("--write <prefix...>", "allow writing keys with this prefix")
    .option("--read-all", "allow reading all keys")
    .option("--write-all", "allow writing all keys")
    .addOption(base64Option())
    .addOption(hexPrefixes("--read-hex <prefix...>", "like --read, but in hexadecimal"))
    .addOption(hexPrefixes("--write-hex <prefix...>", "like --write, but in hexadecimal"))
    .option(
      "--expires <duration>",
      "how long the rights last, such as 90m, 12h or 30d (default: no expiry)",
      millisecondsIn({ min: "1m", max: "10y" }),
    );
}

/** @throws CommandExit (usage) */
function prefixesOf(
  options: GrantCommandOptions,
  { mayBeEmpty = false } = {},
): { read: Uint8Array[]; write: Uint8Array[] } {
  if (!options.base64) refuseStars([options.read, options.write], "use --read-hex, --write-hex or --base64");
  const prefixes = (right: "read" | "write"): Uint8Array[] => {
    const texts = (options[right] ?? []).map((text) => argumentIn(text, options, `--${right}`));
    const named = [...texts, ...(options[`${right}Hex`] ?? [])];
    if (named.some((prefix) => prefix.length === 0))
      throw usageError(`a prefix of --${right} is empty; is a variable not set? For all keys, write --${right}-all`);
    return options[`${right}All`] ? [EMPTY, ...named] : named;
  };
  const [read, write] = [prefixes("read"), prefixes("write")];
  if (read.length + write.length === 0 && !mayBeEmpty)
    throw usageError("specify at least one prefix with --read or --write");
  return { read, write };
}

/** @throws CommandExit (usage) */
function proposedPrefixesOf(options: GrantCommandOptions): Uint8Array[] {
  if (!options.base64) refuseStars([options.mayPropose], "use --base64");
  const prefixes = (options.mayPropose ?? []).map((text) => argumentIn(text, options, "--may-propose"));
  if (prefixes.some((prefix) => prefix.length === 0))
    throw usageError("a prefix of --may-propose is empty; is a variable not set?");
  return prefixes;
}

function addCommand(io: Io): Command {
  return withRights(new Command("add"))
    .description("add a client to your party without administrator approval; its rights cannot exceed yours")
    .argument("<file>", "the new client's key file; it is created if it does not exist")
    .requiredOption("--name <name>", "PARTY/LABEL, with your party", parseName)
    .bytesOption("--may-propose <prefix...>", "allow reading keys with this prefix, and proposing changes of them")
    .helpText({
      notes:
        "Only a party's main client, which has the same name as the party, can add clients. They share its quota and its turn in the\n" +
        "request queues. Adding the same key again replaces its name and rights. A client with --may-propose uses --propose without\n" +
        "an administrator's key; its proposals start with no approval.",
      json: '{"id","name","file"}',
      examples: [
        "kv client add shop.key --name alice/shop --read-all --write alice/shop/",
        "kv client add ci.key --name alice/ci --may-propose config/",
      ],
    })
    .action(async (file: string, options: GrantCommandOptions & { readonly name: string }, command: Command) => {
      const { globals, format } = invocationOf(io, command);
      const { name, expires } = options;
      const { read, write } = prefixesOf(options, { mayBeEmpty: options.mayPropose !== undefined });
      const propose = proposedPrefixesOf(options);
      const rights = { read: [...read, ...propose], write, propose };
      const { id } = await withKv(globals, io, async (kv) => {
        const expiresMs = expires && (await kv.now()).timeMs + expires;
        return await kv.addClient({ identity: file, name, expiresMs, ...rights });
      });
      const text = `added ${shownName(name, id)}; its key is in ${file}`;
      await writeOut(io, `${format === "json" ? JSON.stringify({ id, name, file }) : text}\n`);
    });
}

function grantCommand(io: Io): Command {
  return withRights(settingCommand("grant"))
    .description("grant rights to a client, replacing its existing rights unless --add is given")
    .argument("[client]", "name or id of a client that already has a grant, or a client's public keys", (word) =>
      word.toLowerCase(),
    )
    .option("--add", "keep the client's current rights and, without --expires, their expiry")
    .addOption(nameOption("the client"))
    .option("--id <id>", "the client's id; the command checks that it matches the keys")
    .option("--keys <hex>", "the client's public keys, as printed by kv id")
    .option("--key-file <file>", "a file with the public keys: the output of kv id -o json, or 128 hexadecimal digits")
    .helpText({
      notes:
        "Unless it was created with --clients open, a cluster accepts only the clients in cluster.json and clients with a grant. To read a\n" +
        "range, a client needs read access to every key in it. A client with only write access to a key can see its revisions, but not\n" +
        "its value. With --name PARTY and no prefixes, a new key gets the rights and expiry of that party's main client.\n" +
        "As CLIENT, a party's name means all of its main clients that have not expired.",
      json:
        '{"id","keys","read":[{"text":"a/","hex":"612f"}],"write":[],"expires":"2026-01-31T00:00:00.000Z" or null}, and "others" if there are several; ' +
        PROPOSED_JSON,
      examples: [
        "kv client grant --key-file alice.pub --read shared/ --write alice/ --read alice/",
        "kv client grant alice --add --write shared/ --propose",
        "kv client grant ops/contractor --add --expires 30d",
        "kv client grant --key-file new.pub --name alice --propose",
        "kv client grant --keys HEX --read-all --expires 30d",
        "kv client grant --key-file alice.pub --name alice/app --write shared/ --propose",
      ],
    })
    .action(async (client: string | undefined, options: GrantCommandOptions, command: Command) => {
      const invocation = invocationOf(io, command);
      const grants: NewGrant[] = [];
      for (const grantee of await granteesOf(invocation, options, client))
        grants.push(await grantFor(invocation, options, grantee));
      const [first, ...others] = grants as [NewGrant, ...NewGrant[]];
      await submitChange(invocation, {
        change: { type: "grant", ...first, name: options.name, others },
        manner: "quiet",
        outcome: () => ({
          json: { ...grantJson(first), ...(others.length > 0 && { others: others.map(grantJson) }) },
          text: grants
            .map((each) => `granted ${idOf(each.keys)} (${rightsText({ ...each, expiresMs: each.expiresMs ?? null })})`)
            .join("\n"),
        }),
      });
    });
}

interface Grantee {
  readonly keys: Uint8Array;
  readonly present?: ClientRights | undefined;
}

interface NewGrant extends Pick<ClientRights, "read" | "write"> {
  readonly keys: Uint8Array;
  readonly expiresMs: number | undefined;
}

/** @throws CommandExit (usage) */
async function grantFor(
  invocation: Invocation,
  options: GrantCommandOptions,
  { keys, present }: Grantee,
): Promise<NewGrant> {
  const id = idOf(keys);
  if (options.id !== undefined && options.id.toLowerCase() !== id) {
    throw usageError(`--id does not match these keys, whose id is ${id}; check whose keys they are`);
  }
  const predecessor = present ? undefined : await predecessorOf(invocation, options);
  const kept = predecessor ?? (options.add ? present : undefined);
  const { expires } = options;
  const mayBeEmpty = predecessor !== undefined || (kept !== undefined && expires !== undefined);
  const named = prefixesOf(options, { mayBeEmpty });
  const keptMs = kept && keptExpiryMs(kept, options);
  return {
    keys,
    read: [...(kept?.read ?? []), ...named.read],
    write: [...(kept?.write ?? []), ...named.write],
    expiresMs: expires === undefined ? keptMs : (await clusterTimeMs(invocation)) + expires,
  };
}

function grantJson({ keys, read, write, expiresMs }: NewGrant): object {
  const expires = expiresMs ? timeText(expiresMs) : null;
  return { id: idOf(keys), keys: hex(keys), read: read.map(prefixJson), write: write.map(prefixJson), expires };
}

/**
 * A grant with a party's name and no prefixes rotates its main key, so the new key gets the rights of the present one.
 * @throws CommandExit (usage)
 */
async function predecessorOf(invocation: Invocation, options: GrantCommandOptions): Promise<ClientRights | undefined> {
  const { name } = options;
  if (name === undefined || !isPartyName(name)) return undefined;
  const { read, write } = prefixesOf(options, { mayBeEmpty: true });
  if (read.length + write.length > 0) return undefined;
  const { clients, names } = await knownClients(invocation);
  const mains = clients.filter(({ id, state }) => names.get(id) === name && state !== "expired");
  const [first] = mains;
  if (first && mains.every((main) => areSameRights(main, first))) return first;
  const why = first ? `the main clients of ${name} have different rights` : `${name} has no main client with rights`;
  throw usageError(`${why}, so specify the new key's with --read or --write`);
}

function areSameRights(one: ClientRights, other: ClientRights): boolean {
  return isDeepStrictEqual([one.read, one.write, one.expiresMs], [other.read, other.write, other.expiresMs]);
}

/**
 * An added client also keeps its parent's expiry, because the grant ends that dependency.
 * @throws CommandExit (usage)
 */
function keptExpiryMs(
  { state, expiresMs: own, effective }: ClientRights,
  { expires }: GrantCommandOptions,
): number | undefined {
  const expiresMs = effective?.expiresMs ?? own ?? undefined;
  if (state !== "expired" || expires !== undefined) return expiresMs;
  throw usageError(
    `the client's rights expired at ${timeText(own ?? 0)}; to renew them, add --expires; to replace them, omit --add`,
  );
}

function rightsText({ read, write, expiresMs }: Pick<ClientRights, "read" | "write" | "expiresMs">): string {
  const words = (prefixes: readonly Uint8Array[]): string =>
    canonicalPrefixes(prefixes.map(latin1))
      .map((prefix) => (prefix === "" ? "every key" : quotedBytes(bytesOf(prefix))))
      .join(", ") || "nothing";
  return `read ${words(read)}; write ${words(write)}; expires ${expiresMs === null ? "never" : timeText(expiresMs)}`;
}

const idOf = (keys: Uint8Array): string => hex(clientIdOf(nodeCrypto, publicKeysFrom(keys)));

/**
 * The cluster is contacted only for a name or `--add`, so that `--sign-only` works offline.
 * @throws CommandExit (usage)
 */
async function granteesOf(
  invocation: Invocation,
  options: GrantCommandOptions,
  word: string | undefined,
): Promise<Grantee[]> {
  // No name or id is as long as public keys.
  const isKeys = word?.length === 2 * PUBLIC_KEYS_BYTES && /^[0-9a-f]+$/.test(word);
  if (word !== undefined && (options.keys ?? options.keyFile) !== undefined)
    throw usageError("specify either the client's name or its keys");
  if (word === undefined || isKeys) {
    const keys = word === undefined ? keysOf(options) : fromHex(word);
    const list = options.add && (await reading(invocation, (governance) => governance.clients()));
    return [{ keys, present: list?.clients.find(({ id, state }) => id === idOf(keys) && state !== "revoked") }];
  }
  return (await clientsToGrant(invocation, options, word)).map((present) => {
    if (present.keys) return { keys: present.keys, present };
    throw usageError(`${word} has all rights from cluster.json; to narrow them, pass its keys with --keys`);
  });
}

function revokeCommand(io: Io): Command {
  return settingCommand("revoke")
    .description("revoke all rights of a client")
    .argument("<client>", "client name or id (64 hexadecimal digits, or at least the first 8)", (id) =>
      id.toLowerCase(),
    )
    .helpText({
      notes:
        "A party's name means all of its main clients.\n" +
        "A party's main client can permanently revoke the clients named PARTY or PARTY/LABEL without approval. Only administrators\n" +
        "can revoke other clients, including those in cluster.json. Requests that the client has already sent may still be executed\n" +
        "before the revocation.",
      json: `{"id","revoked":true}, and "ids" if there are several; ${PROPOSED_JSON}`,
      examples: ["kv client revoke ID", "kv client revoke alice/shop", "kv client revoke bob/app --propose"],
    })
    .action(async (client: string, _options: object, command: Command) => {
      const invocation = invocationOf(io, command);
      const own = await revokeOwnClient(invocation, client);
      const ids = own ?? (mayName(client) ? clientsMeant(client, await knownClients(invocation)) : [client]);
      const [id = client, ...others] = ids;
      const outcome = {
        json: { id, revoked: true, ...(others.length > 0 && { ids }) },
        text: ids.map((each) => `revoked ${each}`).join("\n"),
      };
      if (own)
        return await writeOut(io, `${invocation.format === "json" ? JSON.stringify(outcome.json) : outcome.text}\n`);
      await submitChange(invocation, {
        change: { type: "revoke", id, others },
        manner: "quiet",
        outcome: () => outcome,
      });
    });
}

async function knownClients(invocation: Invocation): Promise<Candidates & { clients: ClientRights[] }> {
  const [names, { clients }] = await reading(invocation, (governance) =>
    Promise.all([governance.names(), governance.clients()]),
  );
  const known = clients.filter(({ state }) => state !== "revoked");
  return { clients: known, names, keys: known.map(({ id }) => id), what: "client with rights" };
}

/**
 * A party's name means its main clients, but not one that was left to expire, or to whose rights nothing can be added.
 */
async function clientsToGrant(
  invocation: Invocation,
  options: GrantCommandOptions,
  word: string,
): Promise<ClientRights[]> {
  const among = await knownClients(invocation);
  const { clients } = among;
  const meant = clientsMeant(word, among);
  const onlyAdds = options.add && options.expires === undefined;
  const changed = clients.filter(
    ({ id, state, keys }) => meant.includes(id) && state !== "expired" && (keys || !onlyAdds),
  );
  if (changed.length > 0 && (options.name ?? options.id) === undefined) return changed;
  const only = keyMeant(word, among);
  return clients.filter(({ id }) => id === only);
}

function limitCommand(io: Io): Command {
  return settingCommand("limit")
    .description("set the maximum number of clients (maxClients)")
    .argument("<clients>", "from 1 to 1000000", integerIn({ min: 1, max: CLIENTS_MAX }))
    .helpText({
      notes:
        "Replicas keep the sessions of this many clients, and evict the least recently used client when there are more. In a cluster\n" +
        "created with kv init --clients listed, this is also the maximum number of clients with rights. The new\n" +
        "limit overrides maxClients in cluster.json; the file does not change. A replica's /status endpoint\n" +
        "shows the current limit.",
      json: `{"maxClients":50000}; ${PROPOSED_JSON}`,
      examples: ["kv client limit 50000"],
    })
    .action(async (maxClients: number, _options: object, command: Command) => {
      await submitChange(invocationOf(io, command), {
        change: { type: "limitClients", maxClients },
        manner: "quiet",
        outcome: () => ({ json: { maxClients }, text: `at most ${maxClients} clients` }),
      });
    });
}

/** @throws CommandExit (usage) */
function keysOf({ keys, keyFile }: GrantCommandOptions): Uint8Array {
  if ((keys === undefined) === (keyFile === undefined))
    throw usageError("specify the client's name, or its public keys with --keys or --key-file");
  const text = (keys ?? keysText(keyFile as string)).toLowerCase();
  if (!/^[0-9a-f]+$/.test(text) || text.length !== 2 * PUBLIC_KEYS_BYTES) {
    const where = keys === undefined ? `${keyFile} does not contain` : "--keys does not contain";
    throw usageError(`${where} public keys: ${2 * PUBLIC_KEYS_BYTES} hexadecimal digits, as kv id prints them`);
  }
  return fromHex(text);
}

/** @throws CommandExit (usage) */
function keysText(file: string): string {
  let bytes: Uint8Array;
  try {
    bytes = readInput(file);
  } catch (error) {
    throw usageError(`--key-file ${file} cannot be read ${systemCause(error)}`);
  }
  const text = exactFileText(bytes)?.trim();
  if (text === undefined) throw usageError(`--key-file ${file} ${NOT_TEXT}`);
  if (!text.startsWith("{") || jsonExcess(text) !== null) return text;
  try {
    const { keys } = JSON.parse(text) as { keys?: unknown };
    return typeof keys === "string" ? keys : "";
  } catch {
    return "";
  }
}

function parseHex(text: string): Uint8Array {
  if (text.length % 2 !== 0 || !/^[0-9a-fA-F]*$/.test(text))
    throw new InvalidArgumentError("Expected pairs of hexadecimal digits.");
  return fromHex(text);
}
