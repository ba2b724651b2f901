/** The messages between the page of `kv ui` and its local server, as JSON. */

import type { ProposalInfo } from "../../admin/ballots/proposal-info.ts";
import type { StatusAnswer } from "../../admin/members/replica-status.ts";
import type { Review } from "../../admin/review/review.ts";
import type { ClientRights } from "../../client/base/client-rights.ts";
import type { ClusterFile } from "../../protocol/membership/cluster.ts";
import type { LocalReplica } from "./conditions.ts";

/** Response to GET /api/cluster: what the page needs to connect to the replicas directly. */
export interface ClusterAnswer {
  readonly cluster: ClusterFile;
  /** The content of a client's key file. Null if `kv ui` has only an administrator's key. */
  readonly keyFile: string | null;
  /** The `kv` options that select this cluster, quoted for a shell. */
  readonly options: string;
  /** The page must connect with wss:. */
  readonly secure: boolean;
  /** The verified views and addresses stored next to the cluster file, as base64. */
  readonly views: string | null;
  readonly addresses: string | null;
}

/** Response to GET /api/status. */
export interface StatusReport {
  /** The newest verified view, whose members were asked. */
  readonly cluster: ClusterFile;
  readonly replicas: readonly StatusAnswer[];
  readonly parties: Parties;
  /** Null unless a `kv dev` runs this cluster on this machine. */
  readonly local: readonly LocalReplica[] | null;
}

/**
 * Why something could not be read from a quorum. `unknown`: no such proposal.
 */
export interface ReadProblem {
  readonly cause: "rights" | "quorum" | "unknown" | "other";
  readonly text: string;
}

export type Read<T> = { readonly value: T; readonly problem: null } | { readonly problem: ReadProblem };

/** A signing key or a client id, in hexadecimal digits, and the name that a quorum reports for it. */
export interface Named {
  readonly key: string;
  readonly name: string | null;
}

/** The members and administrators of the newest verified view. */
export interface Parties {
  readonly members: readonly (Named & {
    readonly replica: number;
    readonly host: string;
    readonly clientPort: number;
  })[];
  readonly administrators: readonly Named[];
  readonly threshold: number;
  /** False until a quorum has reported the names. */
  readonly knowsNames: boolean;
}

/** The rights in force. Prefixes are quoted and escaped; the empty one is null. */
export interface GrantLine extends Named, Pick<ClientRights, "state" | "expiresMs"> {
  /** Its role in its party, in words. */
  readonly role: string | null;
  readonly read: readonly (string | null)[];
  readonly write: readonly (string | null)[];
}

/** Value of GET /api/grants. */
export interface Grants {
  /** Every client has all rights. */
  readonly open: boolean;
  /** The first clients in name order; `count` is the total. */
  readonly clients: readonly GrantLine[];
  readonly count: number;
  /** The prefixes whose rules restrict all writes, each with its kind. */
  readonly rules: readonly string[];
}

/** An item of GET /api/proposals, which lists the newest first. GET /api/proposals/ID returns a `ProposalInfo`. */
export interface ProposalLine
  extends Omit<ProposalInfo, "review" | "steps">,
    Pick<Review, "title" | "note" | "notAfterMs"> {}
