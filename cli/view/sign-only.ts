/**
 * `--sign-only`: signs a statement and writes it to a file. Other administrators add their signatures with `kv sign`,
 * and the last one submits it.
 */

import { areAdministrators, signersOf } from "../../client/admin/statements.ts";
import { type ClusterChoice, knownView } from "../../client/files/known-cluster.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { type Statement, signStatement } from "../../protocol/ordering/administration.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { networkOf } from "../cluster/session.ts";
import { chooseCluster, type Globals } from "../input/globals.ts";
import { type Io, writeVerbatim } from "../terminal/io.ts";
import { administratorsOf } from "./administrators.ts";
import { administrationOf, handedOnText } from "./change.ts";
import { HANDED_ROUND_MS, writeOrderFile } from "./order-file.ts";

export async function signedTo(
  file: string,
  options: { globals: Globals; io: Io; adminKey?: readonly string[] | undefined; validFor?: number },
  statement: Pick<Statement, "type" | "body">,
): Promise<void> {
  const { globals, io, adminKey, validFor = HANDED_ROUND_MS } = options;
  const cluster = chooseCluster(globals);
  const identities = await administratorsOf(cluster, adminKey);
  const view = await viewSignedFor(cluster, { globals, io, adminKey, identities });
  const nowMs = Date.now();
  const times = { number: nowMs * 1_000, notAfterMs: nowMs + validFor };
  const signed = signStatement(view.cluster, { ...statement, ...times }, signersOf(nodeCrypto, identities));
  writeOrderFile(file, view.cluster, { type: "statement", signed });
  await writeVerbatim(io, handedOnText(file, view, { ...signed, io, globals }));
}

/**
 * The newest known view. The cluster is asked only if the keys are not those of that view's administrators.
 * @throws QuorateError NOT_ADMINISTRATOR
 */
async function viewSignedFor(
  cluster: ClusterChoice,
  options: {
    globals: Globals;
    io: Io;
    adminKey: readonly string[] | undefined;
    identities: readonly Identity[];
  },
): Promise<View> {
  const { globals, io, adminKey, identities } = options;
  const view = await knownView(cluster);
  if (areAdministrators(view, identities)) return view;
  const network = await networkOf(io);
  const administration = await administrationOf({
    globals,
    cluster,
    network,
    options: adminKey ? { adminKey } : {},
    partial: true,
  });
  try {
    return administration.view;
  } finally {
    await administration.close();
  }
}
