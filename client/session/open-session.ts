/** Opens the session of a client or an administrator. */

import { isBytes } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { withHosts } from "../../protocol/config/host-name.ts";
import { type ClusterFile, checkedClusterFile, clusterOf } from "../../protocol/membership/cluster.ts";
import { storedViews, type ViewStore } from "../connections/view-follower.ts";
import { SessionNumbers } from "../requests/session-opening.ts";
import { Session, type SessionOptions } from "./session.ts";

export const TIMEOUT_MS = 5_000;

/** Shared by all connections, so that each new session gets a higher number. */
const processNumbers = new SessionNumbers();

interface Opening
  extends Pick<
    SessionOptions,
    "crypto" | "transport" | "clock" | "identity" | "administers" | "isStore" | "onWrongAnswer"
  > {
  readonly cluster: ClusterFile;
  readonly signed?: boolean | undefined;
  readonly sessionNumbers?: SessionNumbers | undefined;
  readonly views?: ViewStore | undefined;
}

/** Only begins to connect. @throws QuorateError CONFIG_INVALID, INVALID_ARGUMENT */
export async function openSession(options: Opening): Promise<Session> {
  const { crypto, transport, clock, identity, administers = false, isStore, onWrongAnswer } = options;
  const { views: store = null, sessionNumbers: numbers = processNumbers } = options;
  const file = checkedClusterFile(options.cluster, "the cluster file");
  if (!isBytes(identity?.boxSecret)) {
    const todo = "for the content of a key file, pass identityFromKeyFile(text)";
    throw new QuorateError("INVALID_ARGUMENT", `identity does not hold keys as byte arrays; ${todo}`);
  }
  // An administrator must be able to correct an invalid host.
  const cluster = clusterOf(crypto, administers ? file : withHosts(file, "the cluster file"));
  const known = await storedViews(crypto, cluster.view, store);
  const signed = options.signed ?? cluster.signedRequests;
  const ports = { crypto, transport, clock, store, numbers };
  return await Session.open({ ...ports, ...known, cluster, identity, signed, administers, isStore, onWrongAnswer });
}
