/** Key files as people, containers and secret stores leave them (docs/operating/security.md). */
import { execFileSync, spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { isPrivate } from "../../../files/key-file-access.ts";

const [ROOT, ME, OTHER] = [0, 1_000, 2_000];

test.each([
  ["mine alone", 0o600, ME, ME, true],
  ["mine, and my group reads", 0o640, ME, ME, false],
  ["root's, and my group reads: a secret of Kubernetes, a credential of systemd", 0o440, ROOT, ME, true],
  ["root's, and my group writes", 0o660, ROOT, ME, false],
  ["root's, and everybody reads", 0o444, ROOT, ME, false],
  ["somebody's whose group reads", 0o640, OTHER, ME, false],
  ["root's for root, and a group reads", 0o640, ROOT, ROOT, false],
])("a key file that is %s", (_, mode, owner, uid, expected) => {
  expect(isPrivate({ mode, uid: owner }, uid)).toBe(expected);
});

const mountable = spawnSync("unshare", ["--mount", "true"]).status === 0;

test.skipIf(!mountable)("a secret that everybody in a container reads, on a mount that nobody there can write", () => {
  const module = new URL("../../../files/key-file-access.ts", import.meta.url);
  const program = `
    import { execFileSync } from "node:child_process";
    import { refuseReadable } from ${JSON.stringify(module.href)};
    const look = () => { try { refuseReadable("/mnt/key"); return "taken"; } catch (error) { return error.code; } };
    console.log(look(), execFileSync("mount", ["-o", "remount,ro", "/mnt"]).length, look());`;
  const shell = 'mount -t tmpfs tmpfs /mnt && echo {} >/mnt/key && chmod 444 /mnt/key && exec "$@"';
  const node = [process.execPath, "--import", "tsx", "--input-type=module", "-e", program];
  const cwd = fileURLToPath(new URL("../../..", import.meta.url));
  const said = execFileSync("unshare", ["--mount", "sh", "-c", shell, "sh", ...node], { cwd, encoding: "utf8" });
  expect(said).toBe("KEY_FILE_PERMISSIONS 0 taken\n");
});
