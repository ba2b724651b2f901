/**
 * Puts an administrator's command on the route of admin/route/. Its signatures go into a proposal (`--propose`), into a
 * file (`--sign-only`), or straight to the cluster. The route is loaded on demand, so that `kv` starts quickly.
 */

import type { Invocation } from "./connection.ts";
import type { Submission } from "./signing.ts";

export async function submitChange(invocation: Invocation, submission: Submission): Promise<void> {
  if (invocation.options.propose)
    return await (await import("./voting.ts")).proposeChange(invocation, submission.change);
  await (await import("./signing.ts")).signChange(invocation, submission);
}
