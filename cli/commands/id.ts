/** `kv id`, `kv client-key` and `kv admin-key`: show the public part of a key file, and create keys. */

import { rmSync, writeFileSync } from "node:fs";
import { variableFiles } from "../../client/files/variable-files.ts";
import { systemCause } from "../../platform/system-cause.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { keyFileFrom } from "../../protocol/config/file-text.ts";
import {
  clientIdOf,
  type Identity,
  keyFileText,
  newIdentity,
  publicKeysBytes,
} from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { Command } from "../input/command.ts";
import { chooseCluster, chooseIdentity, globalsOf, refuseEmptyVariable, requireFormat } from "../input/globals.ts";
import { readInput } from "../input/piped-files.ts";
import { usageError } from "../terminal/exit.ts";
import { type Format, type Io, writeOut } from "../terminal/io.ts";

const KEY_MODE = 0o600;

function idText(format: Format, file: string, identity: Identity): string {
  const id = hex(clientIdOf(nodeCrypto, identity));
  const keys = hex(publicKeysBytes(identity));
  if (format === "json") return `${JSON.stringify({ file, id, keys })}\n`;
  return format === "raw" ? id : `id   ${id}\nkeys ${keys}\n`;
}

export function idCommand(io: Io): Command {
  return new Command("id")
    .description("print the client id and public keys of a key file, to send to an administrator")
    .argument("[file]", "client key file (default: --identity, else client.key next to the cluster file)")
    .helpText({
      notes: "-o raw prints only the id.",
      json: '{"file","id","keys"}; this is the input for kv client grant --key-file',
      examples: ["kv id", "kv id alice.key -o json > alice.pub"],
    })
    .action(async (file: string | undefined, _options: object, command: Command) => {
      const globals = globalsOf(command);
      const path = file ?? globals.identity ?? chooseIdentity(globals, chooseCluster(globals));
      refuseEmptyVariable(path, "--identity");
      await writeOut(io, idText(globals.output, path, readClientKey(path)));
    });
}

export function clientKeyCommand(io: Io): Command {
  return new Command("client-key")
    .description("create a client key file (mode 0600) and print its id and public keys")
    .argument("<file>", "file to create; it must not exist")
    .helpText({
      notes:
        "Keep the file private. If the cluster accepts only listed clients, send the id and the public keys to an administrator, who\n" +
        "can grant you rights with kv client grant.",
      json: '{"file","id","keys"}',
      examples: ["kv client-key alice.key", "kv get greeting --identity alice.key"],
    })
    .action(async (file: string, _options: object, command: Command) => {
      const globals = globalsOf(command);
      const identity = newIdentity(nodeCrypto);
      writeNewKey(file, keyFileText("client", identity));
      await writeOut(io, idText(globals.output, file, identity));
    });
}

export function adminKeyCommand(io: Io): Command {
  return new Command("admin-key")
    .description("create an administrator key file (mode 0600) and print its public key")
    .argument("<file>", "file to create; it must not exist")
    .helpText({
      notes:
        "The key becomes valid once the current administrators add it with kv view set-administrators, so send them the output.\n" +
        "Anyone who has the file can sign as this administrator. Store it offline, not on a replica.",
      json: '{"file","signKey"}; this is the input for kv view set-administrators',
      examples: ["kv admin-key alice-admin.key -o json > alice.pub"],
    })
    .action(async (file: string, _options: object, command: Command) => {
      const format = requireFormat(globalsOf(command), ["simple", "json"]);
      const identity = newIdentity(nodeCrypto);
      writeNewKey(file, keyFileText("admin", identity));
      const signKey = hex(identity.signKey);
      await writeOut(io, format === "json" ? `${JSON.stringify({ file, signKey })}\n` : `key ${signKey}\n`);
    });
}

/** @throws QuorateError KEY_FILE_UNREADABLE, KEY_FILE_INVALID */
function readClientKey(file: string): Identity {
  let bytes: Uint8Array;
  try {
    bytes = variableFiles.get(file) ?? readInput(file);
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    const why =
      code === "ENOENT"
        ? "does not exist; create one with: kv client-key FILE"
        : `cannot be read ${systemCause(cause)}`;
    throw new QuorateError("KEY_FILE_UNREADABLE", `key file ${file} ${why}`, { file }, cause);
  }
  const { role, identity } = keyFileFrom(bytes, file);
  if (role !== "client") {
    const message = `${file} contains keys for the role ${role}; specify a client key file`;
    throw new QuorateError("KEY_FILE_INVALID", message, { file });
  }
  return identity;
}

/** @throws CommandExit (usage) when the file exists or cannot be written. */
function writeNewKey(file: string, text: string): void {
  try {
    writeFileSync(file, text, { mode: KEY_MODE, flag: "wx" });
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === undefined) throw error;
    if (code === "EEXIST")
      throw usageError(`${file} already exists; key files are never overwritten, so choose another name`);
    // An empty file would block the next attempt.
    if (code === "ENOSPC" || code === "EDQUOT" || code === "EFBIG") rmSync(file, { force: true });
    throw usageError(`cannot write ${file} ${systemCause(error)}`);
  }
}
