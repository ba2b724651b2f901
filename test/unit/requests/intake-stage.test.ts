// Tier: slow-unit
/** Both intake stages against the contract suite, and the crash of a worker thread. */
import { expect, test } from "vitest";
import type { Digest } from "../../../protocol/base/bytes.ts";
import {
  INTAKE_REQUESTS_PER_CLIENT_MAX,
  VERIFYING_MAX,
  WAITING_PER_CLIENT_MAX,
} from "../../../protocol/base/limits.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { threadPoolVerifier } from "../../../server/ports/verifier.ts";
import { inThreadStage } from "../../../server/requests/intake-stage/in-thread.ts";
import { workerStage } from "../../../server/requests/intake-stage/worker-stage.ts";
import { SOAK } from "../../support/soak.ts";
import { identityOf } from "../archive/fixture.ts";
import { SELF, TestClient, TestConnection } from "./intake-requests.ts";
import { intakeStageContract } from "./intake-stage-contract.ts";

const { boxSecret } = identityOf(SELF);
intakeStageContract("the event loop", inThreadStage, VERIFYING_MAX + WAITING_PER_CLIENT_MAX);
if (SOAK)
  intakeStageContract("one worker thread", workerStage({ workers: 1, boxSecret }), INTAKE_REQUESTS_PER_CLIENT_MAX);
intakeStageContract("two worker threads", workerStage({ workers: 2, boxSecret }), INTAKE_REQUESTS_PER_CLIENT_MAX);

test("the crash of a worker thread that authenticates client requests is reported as a failure", async () => {
  const failures: string[] = [];
  const failed = new Promise<void>((resolve) => {
    const stage = workerStage({ workers: 1, boxSecret })({
      crypto: nodeCrypto,
      // An invalid cluster id makes key derivation throw in the worker.
      cluster: 7 as unknown as Digest,
      position: () => SELF,
      keysOf: () => null,
      verifier: threadPoolVerifier,
      guard: (work) => work(),
      judged: () => true,
      failed: (error) => {
        failures.push(error.message);
        void stage.close().then(resolve);
      },
    });
    const client = new TestClient("a client");
    const { envelope, request } = client.send({ signed: true, keys: true });
    stage.submit(new TestConnection(client.id), envelope, request);
  });
  await failed;
  expect(failures).toHaveLength(1);
  expect(failures[0]).toMatch(/^intake worker 0 died: /);
});
