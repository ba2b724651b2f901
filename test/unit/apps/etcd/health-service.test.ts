/** gRPC's health service. */
import { expect, test, vi } from "vitest";
import { status } from "../../../../apps/etcd/errors.ts";
import { QuorateError } from "../../../../protocol/base/errors.ts";
import { startApiServer } from "./fixture.ts";

const HEALTH = "grpc.health.v1.Health";
const [SERVING, NOT_SERVING, SERVICE_UNKNOWN] = [{ status: 1 }, { status: 2 }, { status: 3 }];

test("the etcd API's health service knows only the whole server", async () => {
  const apiServer = await startApiServer();
  const unknown = { service: "etcdserverpb.KV" };
  expect(await apiServer.call(`${HEALTH}/List`)).toEqual({ statuses: { "": SERVING } });
  await expect(apiServer.call(`${HEALTH}/Check`, unknown)).rejects.toMatchObject({ code: status.NOT_FOUND });
  const watch = apiServer.stream(`${HEALTH}/Watch`);
  await watch.send(unknown);
  await apiServer.clock.advance(3_000);
  expect(watch.answers).toEqual([SERVICE_UNKNOWN]);
});

test("health watches report each change once, and share their reads until they are cancelled", async () => {
  const { clock, store, stream } = await startApiServer();
  const watches = [stream(`${HEALTH}/Watch`), stream(`${HEALTH}/Watch`)];
  for (const watch of watches) await watch.send({});
  const history = vi.spyOn(store, "history").mockRejectedValue(new QuorateError("TIMEOUT", "no answer"));
  await clock.advance(3_000);
  expect(history).toHaveBeenCalledTimes(3);
  history.mockRestore();
  await clock.advance(3_000);
  for (const watch of watches) {
    expect(watch.answers).toEqual([SERVING, NOT_SERVING, SERVING]);
    watch.cancel();
  }
  await clock.advance(2_000);
  expect(await Promise.all(watches.map(({ ended }) => ended))).toEqual([undefined, undefined]);
});
