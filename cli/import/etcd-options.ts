/** Connection options and error advice for `kv import --from-etcd`. Options and variables follow etcdctl. */

import { readFileSync } from "node:fs";
import { createSecureContext } from "node:tls";
import type { EtcdClientOptions } from "../../apps/etcd/index.ts";
import { type EtcdError, status } from "../../apps/etcd/index.ts";
import { readVariable } from "../../platform/environment.ts";
import { trustedCertificates } from "../../platform/trusted-certificates.ts";
import { CommandExit, EXIT, usageError } from "../terminal/exit.ts";
import type { Io } from "../terminal/io.ts";

export interface EtcdOptions {
  readonly etcdCacert?: string;
  readonly etcdCert?: string;
  readonly etcdKey?: string;
  readonly etcdUser?: string;
}

/** @throws CommandExit (usage) */
export function clientOptionsOf(
  endpoint: string,
  options: EtcdOptions,
  env: Io["env"],
): Omit<EtcdClientOptions, "timeoutMs"> {
  const paths = [
    options.etcdCacert ?? readVariable(env, "ETCDCTL_CACERT"),
    options.etcdCert ?? readVariable(env, "ETCDCTL_CERT"),
    options.etcdKey ?? readVariable(env, "ETCDCTL_KEY"),
  ];
  const [ca, cert, key] = paths.map((path) => (path ? readFileSync(path) : undefined));
  if (!cert !== !key) throw usageError("a certificate for etcd needs both --etcd-cert and --etcd-key");
  const [, scheme = ca || cert ? "https" : "http", host, port = ":2379"] =
    /^(?:(https?):\/\/)?([\w.-]+|\[[\da-f:.]+\])(:\d{1,5})?\/?$/i.exec(endpoint.trim()) ?? [];
  const url = `${scheme.toLowerCase()}://${host}${port}`;
  if (host === undefined || !URL.canParse(url)) {
    throw usageError("--from-etcd needs an address such as 127.0.0.1:2379 or https://etcd.example:2379");
  }
  if (url.startsWith("http:") && (options.etcdCacert || options.etcdCert)) {
    throw usageError(`${url} does not use TLS; use https://, or omit the certificates`);
  }
  try {
    const secureContext = createSecureContext({ ca: ca && trustedCertificates(ca.toString("latin1")), cert, key });
    return { url, tls: { secureContext }, user: userOf(options, env) };
  } catch (error) {
    if (error instanceof CommandExit) throw error;
    throw usageError(
      `the files for etcd must be PEM, and the key must belong to the certificate (${(error as Error).message})`,
    );
  }
}

function userOf({ etcdUser }: EtcdOptions, env: Io["env"]): EtcdClientOptions["user"] {
  const given = etcdUser ?? readVariable(env, "ETCDCTL_USER");
  if (!given) return null;
  const separate = readVariable(env, "ETCDCTL_PASSWORD");
  if (separate) return { name: given, password: separate };
  const [, name, password] = /^([^:]*):(.*)$/s.exec(given) ?? [];
  if (name === undefined || password === undefined)
    throw usageError("etcd's user needs a password; set ETCDCTL_PASSWORD");
  return { name, password };
}

const ADVICE: readonly (readonly [RegExp, string])[] = [
  [
    /compacted/,
    "etcd was compacted during the copy; import again, with its automatic compaction paused if this repeats",
  ],
  [
    /user name is empty|authentication failed/,
    "specify a user with --etcd-user, and put the password in ETCDCTL_PASSWORD",
  ],
  [/permission denied/, "use a user that may read all keys, or choose the keys with --prefix"],
  [/altnames/, "use a name or address that is listed in its certificate"],
  [/self.signed|unable to (verify|get)/, "specify its CA certificate with --etcd-cacert"],
  [/alert/, "specify a client certificate that it accepts, with --etcd-cert and --etcd-key"],
  [
    /ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UNREACH|no response|no leader|timed out/,
    "is etcd running there, and is it healthy?",
  ],
  [/./, "is this etcd's client port, does it need https:// or http://, and does it need --etcd-cert?"],
];

/** Adds advice to etcd errors; others pass through. `instanceof` would fail, because the class is in another bundle. */
export function explained(error: unknown, url: string): unknown {
  if ((error as Error).name !== "EtcdError") return error;
  const { code, details } = error as EtcdError;
  const [, advice] = ADVICE.find(([pattern]) => pattern.test(details)) ?? [];
  const why = /SSL routines:[^:]*:([^:]+)/.exec(details)?.[1] ?? details;
  return new CommandExit(
    code === status.UNAVAILABLE ? EXIT.UNAVAILABLE : EXIT.REFUSED,
    // Node.js advises an option of its own, which `kv` does not take.
    `etcd at ${url}: ${why.replace(/; if the root CA is installed .*/, "")}; ${advice}`,
  );
}
