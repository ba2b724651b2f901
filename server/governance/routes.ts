/**
 * Routes the paths under /governance/ (protocol section 11). Handlers receive only sealed requests signed by a key of
 * the cluster. Each handler checks permissions itself, and must be idempotent.
 */
import { utf8 } from "../../protocol/base/bytes.ts";
import type { SealedAnswer } from "../../protocol/gateway/sealed-request.ts";
import type { GovernanceRequest } from "../network/admin/admin.ts";
import { type BallotRoutesOptions, ballotRoutes } from "./ballot-routes.ts";
import { type ReadsOptions, readHandlers } from "./reads.ts";

export type GovernanceHandler = (request: GovernanceRequest) => SealedAnswer | Promise<SealedAnswer>;

const NOT_FOUND: SealedAnswer = { status: 404, body: utf8("not found\n") };

export interface GovernanceOptions extends ReadsOptions, BallotRoutesOptions {}

export function governanceRoutes(options: GovernanceOptions): GovernanceHandler {
  const handlers = new Map<string, GovernanceHandler>([...readHandlers(options), ...ballotRoutes(options)]);
  return (request) => handlers.get(request.path)?.(request) ?? NOT_FOUND;
}
