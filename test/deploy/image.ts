/**
 * Runs the steps of deploy/Containerfile, and commands in the result, as a container engine would. This machine's /usr
 * and /etc stand in for the base image, below an overlay; the image is what the steps add.
 */
import { execFileSync } from "node:child_process";
import {
  chmodSync,
  chownSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { type Exit, Program } from "../support/programs.ts";
import type { Network } from "./network.ts";

export const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const NODE = dirname(dirname(realpathSync(process.execPath)));
const PATH = "/usr/local/sbin:/usr/local/bin:/opt/node/bin:/usr/sbin:/usr/bin:/sbin:/bin";

export interface Image {
  /** The folder with the files that the steps wrote. */
  files: string;
  user: string;
  workdir: string;
  env: Record<string, string>;
  volumes: string[];
  entrypoint: string[];
  command: string[];
  healthCheck: string[];
}

export interface Mount {
  readonly from: string;
  readonly to: string;
  readonly readOnly?: boolean;
}

export interface ContainerOptions {
  readonly command?: readonly string[] | undefined;
  readonly env?: Readonly<Record<string, string | undefined>>;
  readonly mounts?: readonly Mount[];
  /** "UID:GID", or "UID:GID:SUPPLEMENTARY". */
  readonly user?: string;
  readonly network?: Network;
  /** For the steps of the build. */
  readonly writable?: boolean;
}

const word = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;

/** Its command is process 1, without capabilities unless it is a step of the build. */
export class Container {
  readonly program: Program;

  constructor(image: Image, options: ContainerOptions = {}) {
    const { mounts = [], network, writable = false } = options;
    const [uid, gid, group] = (options.user ?? image.user).split(":");
    const scratch = mkdtempSync(`${image.files}-run-`);
    const root = join(scratch, "root");
    const overlays = ["usr", "etc"].map((part) => {
      const own = join(image.files, part);
      const layers = writable
        ? `lowerdir=/${part},upperdir=${own},workdir=${scratch}/${part}`
        : `lowerdir=${own}:/${part}`;
      return `mkdir ${scratch}/${part}; mount -t overlay -o ${layers} overlay ${root}/${part}`;
    });
    const bound = [{ from: NODE, to: "/opt/node", readOnly: true }, { from: "/dev", to: "/dev" }, ...mounts];
    for (const { to } of bound) if (to !== "/etc/hosts") mkdirSync(join(image.files, to), { recursive: true });
    const variables = Object.entries({ ...image.env, ...options.env }).map(([name, value]) => word(`${name}=${value}`));
    const command = options.command ?? [...image.entrypoint, ...image.command];
    const dropped = writable ? "" : "--no-new-privs --bounding-set=-all --inh-caps=-all";
    const script = `
mkdir ${root}; mount --bind ${image.files} ${root}
${overlays.join("\n")}
mount -t proc proc ${root}/proc
${bound.map(({ from, to, readOnly }) => `mount --bind ${readOnly ? "-o ro" : ""} ${word(from)} ${root}${to}`).join("\n")}
${writable ? "" : `mount -o remount,bind,ro ${root}`}
exec chroot ${root} setpriv --reuid=${uid} --regid=${gid} ${group ? `--groups=${group}` : "--clear-groups"} ${dropped} \\
  env -i -C ${image.workdir} ${variables.join(" ")} ${command.map(word).join(" ")}`;
    const joins = network ? [`--net=/run/netns/${network.name}`] : [];
    this.program = new Program("nsenter", [
      ...joins,
      "unshare",
      "--mount",
      "--pid",
      "--fork",
      "--kill-child",
      "sh",
      "-ec",
      script,
    ]);
  }

  /** Signals the container's process 1, which ignores a signal that it has no handler for. */
  async stop(graceMs: number): Promise<Exit> {
    const send = (signal: NodeJS.Signals): void => {
      const { pid, ended } = this.program;
      const first = ended ? 0 : Number(readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8"));
      if (first > 0) process.kill(first, signal);
      else this.program.signal(signal);
    };
    send("SIGTERM");
    const timer = setTimeout(() => send("SIGKILL"), graceMs);
    return await this.program.exited.finally(() => clearTimeout(timer));
  }

  async ended(): Promise<Exit & { stdout: string; stderr: string }> {
    return { ...(await this.program.exited), stdout: this.program.stdout, stderr: this.program.stderr };
  }
}

export function builtImage(): Image {
  return JSON.parse(readFileSync(join(process.env.QUORATE_TEST_IMAGE ?? "", "image.json"), "utf8"));
}

/** A new named volume gets the owner and mode of its place in the image. */
export function newVolume(image: Image, place: string, folder: string): Mount {
  const { uid, gid, mode } = statSync(join(image.files, place));
  chownSync(folder, uid, gid);
  chmodSync(folder, mode);
  return { from: folder, to: place };
}

function baseIn(files: string): Image {
  for (const name of ["usr", "etc", "proc", "tmp", "root", "var/lib"])
    mkdirSync(join(files, name), { recursive: true });
  chmodSync(join(files, "tmp"), 0o1777);
  // Links into /usr.
  execFileSync("cp", ["-P", ...["/bin", "/sbin", "/lib", "/lib64"].filter(existsSync), files]);
  return { files, user: "0:0", workdir: "/", env: { PATH }, volumes: [], entrypoint: [], command: [], healthCheck: [] };
}

function copy(image: Image, words: readonly string[], stages: ReadonlyMap<string, Image>): void {
  const stage = /^--from=(.*)/.exec(words[0] ?? "")?.[1];
  const context = stage === undefined ? ROOT : (stages.get(stage)?.files ?? "");
  const to = words.at(-1) ?? "";
  const target = join(image.files, resolve(image.workdir, to));
  for (const name of words.slice(stage === undefined ? 0 : 1, -1)) {
    const from = join(context, name);
    const isInto = to.endsWith("/") && statSync(from).isFile();
    cpSync(from, isInto ? join(target, basename(from)) : target, { recursive: true, verbatimSymlinks: true });
  }
}

/** @throws Error if a step fails, or is of a kind that is not known here */
export async function buildImage(folder: string): Promise<void> {
  const text = readFileSync(join(ROOT, "deploy/Containerfile"), "utf8").replaceAll("\\\n", "");
  const stages = new Map<string, Image>();
  let image = baseIn(join(folder, "base"));
  // Pass on proxy and certificate settings, as a container engine does.
  const outside = Object.entries(process.env).filter(([name]) =>
    /^(?:(?:https?|no)_proxy|NODE_EXTRA_CA_CERTS)$/i.test(name),
  );
  for (const [step, kind = "", rest = ""] of text.matchAll(/^([A-Z]+) (.*)$/gm)) {
    console.log(step);
    const words = rest.split(" ");
    if (kind === "FROM") {
      image = baseIn(join(folder, `stage-${stages.size}`));
      stages.set(words[2] ?? "", image);
    } else if (kind === "RUN") {
      const env = { ...Object.fromEntries(outside), HOME: "/root" };
      const ran = await new Container(image, { command: ["sh", "-c", rest], env, writable: true }).ended();
      if (ran.code !== 0) throw new Error(`${step} failed:\n${ran.stdout}${ran.stderr}`);
    } else if (kind === "WORKDIR") {
      image.workdir = rest;
      mkdirSync(join(image.files, rest), { recursive: true });
    } else if (kind === "COPY") copy(image, words, stages);
    else if (kind === "USER") image.user = rest;
    else if (kind === "ENV") Object.assign(image.env, Object.fromEntries(words.map((pair) => pair.split("="))));
    else if (kind === "VOLUME") image.volumes.push(rest);
    else if (kind === "ENTRYPOINT") image.entrypoint = JSON.parse(rest);
    else if (kind === "CMD") image.command = JSON.parse(rest);
    else if (kind === "HEALTHCHECK") image.healthCheck = JSON.parse(rest.replace(/^.* CMD /, ""));
    else if (kind !== "ARG" && kind !== "EXPOSE") throw new Error(`${kind} is not known here`);
  }
  writeFileSync(join(folder, "image.json"), JSON.stringify(image));
}
