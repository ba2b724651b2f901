/** The effect of each type of statement, once it has passed the checks of administration.ts. */
import { assertNever, InvariantViolation } from "../../../protocol/base/errors.ts";
import {
  type AdministrationResult,
  administrationRefused,
  decodeUpgrade,
  type Statement,
} from "../../../protocol/ordering/administration.ts";
import type { Retention } from "../../../protocol/ordering/settings.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { BatchPlace } from "../clients/client-records.ts";
import { type AccessParts, executeGrant, executeName, executeRevoke } from "../rights/client-access.ts";
import type { Administration } from "./administration.ts";
import type { Membership } from "./membership.ts";
import { judgeMove } from "./move.ts";
import type { Setting } from "./settings.ts";

export interface Administered extends AccessParts {
  readonly administration: Administration;
  readonly membership: Membership;
  readonly settings: {
    readonly limit: Setting<number>;
    readonly history: Setting<Retention>;
    readonly encryption: Setting<boolean>;
  };
  readonly keepsHistory: boolean;
  moveLeader(leader: ReplicaId): void;
  apply(statement: Statement, place: BatchPlace): AdministrationResult;
}

export function carryOut(parts: Administered, statement: Statement, place: BatchPlace): AdministrationResult {
  const { type, body } = statement;
  const { timestampMs: nowMs } = place;
  switch (type) {
    case "reconfigure":
      throw new InvariantViolation("a RECONFIGURE is executed by the membership");
    case "grant":
      return executeGrant(parts, statement, place);
    case "revoke":
      return executeRevoke(parts, statement);
    case "limit":
    case "history":
    case "encryption":
      if (type === "history" && !parts.keepsHistory)
        return administrationRefused("REFUSED", "this service keeps no history");
      return parts.settings[type].change(body, parts.level.inForce);
    case "name":
      return executeName(parts, statement);
    case "move": {
      const { result, leader } = judgeMove(parts.membership.view, body);
      if (leader !== null) parts.moveLeader(leader);
      return result;
    }
    case "apply":
      return parts.apply(statement, place);
    case "list":
      return parts.grants.list(body, { nowMs, number: parts.administration.number });
    case "invite":
      return administrationRefused(
        "INVALID_ARGUMENT",
        "an invitation is not ordered: members take it at their admin ports",
      );
    case "upgrade":
      return parts.level.raise(decodeUpgrade(body));
    default:
      return assertNever(type);
  }
}
