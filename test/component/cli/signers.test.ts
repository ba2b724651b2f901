// Tier: component
/** The guards of commands whose administrator key is a signer. */

import { execFileSync } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { expect, test } from "vitest";
import { readIdentityFile } from "../../../client/files/identity-file.ts";
import { newIdentity } from "../../../client/index.ts";
import { folderPerTest } from "../../unit/cli/streams.ts";

const folder = folderPerTest();

test("a public key from a pipe gets a message that names the cause", async () => {
  const pipe = folder.in("pipe");
  execFileSync("mkfifo", ["-m", "600", pipe]);
  const written = writeFile(pipe, Buffer.from(newIdentity().signKey).toString("base64"));
  await expect(readIdentityFile(pipe)).rejects.toThrow("is a public key, which must be in a regular file");
  await written;
});
