/**
 * Runs the whole key directory on this machine until Ctrl-C: four parties, a mirror, a mirror that lies, and the web
 * page. README.md explains it.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { startLiar } from "./liar.mjs";
import { found, PARTIES, PREFIX, publish, shareDirectory } from "./parties.mjs";
import { endAll, KV, KV_SERVER, start } from "./programs.mjs";
import { startSite } from "./site.mjs";

const NAMES = ["alice/mail", "alice/releases", "bob/releases", "carol/backups", "carol/releases", "dave/releases"];
/** Each party uses three ports in a block of ten. The mirror, the lying mirror and the page use the next ones. */
const PORTS = 43;

function basePortOption() {
  const { values } = parseArgs({ options: { "base-port": { type: "string", default: "7400" } } });
  const port = Number(values["base-port"]);
  if (Number.isInteger(port) && port >= 1 && port + PORTS <= 65_536) return port;
  throw new Error(`--base-port must be a number from 1 to ${65_536 - PORTS}`);
}

/** @param {string} top */
async function run(top) {
  const basePort = basePortOption();
  const [mirrorPort, liarPort, sitePort] = [basePort + 40, basePort + 41, basePort + 42];
  const cluster = join(top, "alice", "cluster.json");

  console.log(`Founding a cluster of ${PARTIES.join(", ")} in ${top}`);
  await found(top, basePort);
  const replicas = PARTIES.map((party) =>
    start(KV_SERVER, ["--config", join(top, party, "node.yaml")], { ready: /^ready /m, failed: fail }),
  );
  await Promise.all(replicas);

  console.log("Approving the rule for the directory");
  const { mirrorKey, writers } = await shareDirectory(top);
  for (const name of NAMES) await publish(top, name);

  console.log("Starting the mirrors");
  const mirror = `http://127.0.0.1:${mirrorPort}/`;
  const options = ["--prefix", PREFIX, "--listen", `127.0.0.1:${mirrorPort}`, "--every", "1s", "--timeout", "60s"];
  await start(KV, ["mirror", ...options, "--cluster", cluster, "--identity", mirrorKey], {
    ready: /http:/,
    failed: fail,
  });
  const lies = await startLiar({ port: liarPort, mirror, cluster, names: NAMES });
  // One of the liar's mirrors will keep showing the key that this replaces.
  await publish(top, "bob/releases");
  const mirrors = [{ label: "is honest", url: mirror }, ...lies];
  const site = await startSite({ port: sitePort, cluster, settings: { prefix: PREFIX, writers, mirrors } });

  console.log(`
Open ${site}

Publish a key as alice, and see it on the page. She cannot change a name that another party has published:
  kv put ${PREFIX}alice/web KEY --cluster ${cluster}
Read one through the mirror:
  kv get ${PREFIX}bob/releases --mirror ${mirror} --cluster ${cluster}

Ctrl-C ends everything, and deletes the folder.`);
}

const top = mkdtempSync(join(tmpdir(), "key-directory-"));
let ending = false;

/** @param {number} code */
async function end(code) {
  if (ending) return;
  ending = true;
  await endAll();
  rmSync(top, { recursive: true, force: true });
  process.exit(code);
}

/** @param {Error} error */
function fail(error) {
  const hint = /PORT_IN_USE|EADDRINUSE/.test(error.message)
    ? "\nMove the example to other ports with --base-port."
    : "";
  if (!ending) console.error(error.message + hint);
  void end(1);
}

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => end(0));
process.on("uncaughtException", fail);
run(top).catch(fail);
