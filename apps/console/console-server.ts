/**
 * The local server of `kv ui`. It hands the browser the page, the cluster file and a client's keys, with which the page
 * reads and writes at the replicas itself. Status reports and governance are read here, with the user's own key.
 */

import { existsSync, readFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { domainToASCII } from "node:url";
import { askerOf } from "../../admin/members/admin-port.ts";
import { isSecure } from "../../admin/members/network.ts";
import type { ViewStore } from "../../client/connections/view-follower.ts";
import { readIdentityFile, readKeyFile, refuseReplicaKeys } from "../../client/files/identity-file.ts";
import { type ClusterChoice, knownChain, knownMembers, viewStoreOf } from "../../client/files/known-cluster.ts";
import { variableFiles } from "../../client/files/variable-files.ts";
import { sameBytes } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { shellPath } from "../../protocol/config/shell-words.ts";
import { type Identity, keyFileText, newIdentity } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import type { ClusterAnswer, StatusReport } from "./api.ts";
import { answerChange, type DevControl, findDevControl } from "./dev-control.ts";
import { GovernanceAnswers } from "./governance-answers.ts";
import { type GuardedServer, json, LOOPBACK, openGuarded, text } from "./guarded-server.ts";
import { StatusReports } from "./status-reports.ts";

const NO_DEV = "this cluster is not run by kv dev on this machine";

/** Served without the token: they contain no secrets. */
const FILES: Readonly<Record<string, readonly [name: string, type: string]>> = {
  "/": ["index.html", "text/html; charset=utf-8"],
  "/main.js": ["main.js", "text/javascript; charset=utf-8"],
  "/style.css": ["style.css", "text/css; charset=utf-8"],
  "/icon.svg": ["icon.svg", "image/svg+xml"],
};

export interface ConsoleOptions {
  readonly cluster: ClusterChoice;
  /** The path of the key file of a client or an administrator. */
  readonly identity: string;
  readonly port: number;
  /** Fetches newer views, if any, and stores them next to the cluster file. */
  readonly follow: () => Promise<void>;
  readonly warn: (text: string) => void;
}

/** When this runs from source, the built page is in `dist`. */
function pageFolder(): URL {
  return new URL(import.meta.url.endsWith(".ts") ? "../../dist/apps/console/page/" : "./page/", import.meta.url);
}

/**
 * The page may run only its own script, and connect only to this server and the replicas. Trusted Types prevents HTML
 * injection.
 */
export function contentPolicy(members: readonly { readonly host: string; readonly clientPort: number }[]): string {
  const scheme = isSecure() ? "wss" : "ws";
  // Browsers dial an international name in its ASCII form, and Node.js throws on most other characters in a header.
  const addresses = members.map(({ host, clientPort }) => `${domainToASCII(host)}:${clientPort}`);
  // A CSP cannot name every host, for example an IPv6 address. With such a host, it allows WebSockets to any.
  const named = addresses.every((address) => /^[a-z\d.-]+:\d+$/.test(address))
    ? addresses.map((address) => `${scheme}://${address}`)
    : [`${scheme}:`];
  return [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "img-src 'self'",
    `connect-src 'self' ${named.join(" ")}`,
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
    "trusted-types 'none'",
  ].join("; ");
}

/** @throws QuorateError PORT_IN_USE, CONFIG_INVALID, and the errors of `readIdentityFile` */
export async function openConsole(options: ConsoleOptions): Promise<GuardedServer & { readonly url: string }> {
  const { cluster, identity, port, follow, warn } = options;
  const store = viewStoreOf(cluster);
  const own = await readIdentityFile(identity);
  // The newest view is needed to tell whether this is an administrator key.
  await follow();
  const reports = new StatusReports(cluster, askerOf(cluster.file.clusterId, own), follow);
  const governance = new GovernanceAnswers(cluster, own);
  // The page derives the key of its drafts from its client key, so a reload must get the same one.
  const guest = newIdentity(nodeCrypto);
  let policy = contentPolicy(await knownMembers(cluster));
  const server = await openGuarded({
    port,
    warn,
    open: (path) => {
      const file = FILES[path];
      if (!file) return null;
      const [name, type] = file;
      return { status: 200, type, body: readFileSync(new URL(name, pageFolder())) };
    },
    headers: () => ({ "Content-Security-Policy": policy, "Cross-Origin-Opener-Policy": "same-origin" }),
    api: async (request) => {
      const read = request.method === "GET" ? governance.answer(request.path) : null;
      if (read) return json(await read);
      switch (`${request.method} ${request.path}`) {
        case "GET /api/cluster":
          return json(await clusterAnswer(cluster, await pageKey(cluster, identity, guest), store));
        case "GET /api/status":
          // This process, or another kv, may have stored a view with other members.
          policy = contentPolicy(await knownMembers(cluster));
          return json(await statusReport(cluster, reports));
        case "POST /api/views":
          await store.save(request.body);
          policy = contentPolicy(await knownMembers(cluster));
          return text(200, "saved");
        default:
          return await answerChange(request, async (replica, condition) => {
            const control = devControlOf(cluster);
            return control ? await control.change(replica, condition) : text(409, NO_DEV);
          });
      }
    },
  });
  const close = async (): Promise<void> => {
    await server.close();
    await governance.close();
  };
  return { ...server, close, url: `http://${LOOPBACK}:${server.port}/#${server.token}` };
}

async function clusterAnswer(cluster: ClusterChoice, keyFile: string | null, store: ViewStore): Promise<ClusterAnswer> {
  const stored = async (load: ViewStore["load"] | undefined): Promise<string | null> => {
    try {
      const bytes = await load?.();
      return bytes?.toBase64() ?? null;
    } catch {
      // There is no such file until the membership changes.
      return null;
    }
  };
  return {
    cluster: cluster.file,
    keyFile,
    options: `--cluster ${shellPath(variableFiles.has(cluster.path) ? cluster.path : resolve(cluster.path))}${isSecure() ? " --secure" : ""}`,
    secure: isSecure(),
    views: await stored(store.load),
    addresses: await stored(store.loadAddresses),
  };
}

async function statusReport(cluster: ClusterChoice, reports: StatusReports): Promise<StatusReport> {
  const [report, local = null] = await Promise.all([reports.read(), devControlOf(cluster)?.replicas()]);
  return { ...report, local };
}

function devControlOf(cluster: ClusterChoice): DevControl | null {
  return existsSync(cluster.path) ? findDevControl(cluster.path) : null;
}

/**
 * The browser never gets an administrator's key. It gets the first available key file: the user's own key unless it is
 * an administrator key, client.key next to the cluster file, or `guest` if the cluster is open. Otherwise null.
 * @throws QuorateError of `readIdentityFile`, for the user's own key
 */
async function pageKey(cluster: ClusterChoice, identity: string, guest: Identity): Promise<string | null> {
  const chain = await knownChain(cluster);
  const beside = join(dirname(cluster.path), "client.key");
  const keys =
    (await clientKeysIn(identity, chain)) ??
    (existsSync(beside) ? await clientKeysIn(beside, chain).catch(unlessUnusable) : null) ??
    (cluster.file.clients === "open" ? guest : null);
  return keys && keyFileText("client", keys);
}

/** Also checks the view, because any key can be made an administrator key, whatever role its file states. */
async function clientKeysIn(path: string, chain: ViewChain): Promise<Identity | null> {
  const keys = await readKeyFile(path);
  const identity = refuseReplicaKeys(keys, path);
  const administers = chain.newest.administrators.some((key) => sameBytes(key, identity.signKey));
  return keys.role === "client" && !administers ? identity : null;
}

function unlessUnusable(error: unknown): null {
  if (error instanceof QuorateError) return null;
  throw error;
}
