/**
 * nginx on loopback as the cache of a mirror, with the configuration of docs/operating/mirrors.md. It ends with this
 * process.
 */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { eventually } from "../../support/eventually.ts";
import { freeBasePort } from "../../support/ports.ts";

const MANUAL = new URL("../../../docs/operating/mirrors.md", import.meta.url);

export interface Nginx {
  readonly url: string;
  /** Of the one process that does all the work. */
  readonly pid: number;
  close(): Promise<void>;
}

const runs = (program: string): boolean => spawnSync(program, ["-v"]).status === 0;

/** Null if it is not on PATH. */
export function installedNginx(): string | null {
  return runs("nginx") ? "nginx" : null;
}

/** Unpacks Debian's package into the folder, without installing it. Null if that fails. */
export function unpackedNginx(folder: string): string | null {
  spawnSync("apt-get", ["download", "nginx"], { cwd: folder, timeout: 30_000 });
  const file = readdirSync(folder).find((name) => /^nginx_.*\.deb$/.test(name));
  if (file !== undefined) spawnSync("dpkg", ["-x", file, "nginx"], { cwd: folder });
  const program = join(folder, "nginx/usr/sbin/nginx");
  return runs(program) ? program : null;
}

function configuration(folder: string, ends: { port: number; mirrorUrl: string }): string {
  const [, documented = ""] = /```nginx\n(.*?)```/s.exec(readFileSync(MANUAL, "utf8")) ?? [];
  const local = documented
    .replace("/var/cache/nginx/mirror", join(folder, "cache"))
    .replace("127.0.0.1:7300", new URL(ends.mirrorUrl).host)
    .replace("listen 8080", `listen 127.0.0.1:${ends.port}`);
  if (!local.includes("listen 127.0.0.1:")) throw new Error("the manual's configuration of nginx has another address");
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (use) => `${use}_temp_path ${folder}/${use};`,
  );
  return `daemon off; master_process off; pid ${folder}/pid; error_log stderr; events { worker_connections 4096; }
    http { access_log off; keepalive_requests 100000000; ${temporary.join(" ")}\n${local}}`;
}

/** @throws Error with its last words if it does not start */
export async function startNginx(program: string, mirrorUrl: string): Promise<Nginx> {
  const folder = mkdtempSync(join(tmpdir(), "quorate-nginx-"));
  const port = await freeBasePort();
  writeFileSync(join(folder, "nginx.conf"), configuration(folder, { port, mirrorUrl }));
  const child = spawn(program, ["-p", folder, "-c", "nginx.conf", "-e", "stderr"], {
    stdio: ["ignore", "ignore", "pipe"],
  });
  let said = "";
  child.stderr.on("data", (text: Buffer) => {
    said = (said + text).slice(-2_000);
  });
  const ended = once(child, "close");
  const kill = (): void => {
    child.kill("SIGKILL");
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  };
  process.once("exit", kill);
  const close = async (): Promise<void> => {
    process.off("exit", kill);
    kill();
    await ended;
  };
  // nginx writes this file after it has bound its port.
  await eventually(() => child.exitCode !== null || readdirSync(folder).includes("pid"));
  if (child.exitCode === null) return { url: `http://127.0.0.1:${port}/keys/`, pid: child.pid ?? 0, close };
  await close();
  throw new Error(`nginx did not start: ${said}`);
}
