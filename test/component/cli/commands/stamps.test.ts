// Tier: component
/** Stamps (writer and time) on the command line, over fake replicas with the real service. */
import { writeFileSync } from "node:fs";
import { expect, onTestFinished, test } from "vitest";
import { stampCells, stampFields } from "../../../../cli/terminal/result-text.ts";
import { systemClock } from "../../../../client/base/clock.ts";
import { hex, utf8 } from "../../../../protocol/base/bytes.ts";
import { clientIdOf, keyFileText, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { clusterFileText } from "../../../../protocol/membership/cluster.ts";
import { KvService } from "../../../../server/service/kv-service.ts";
import { NAME_SPACE } from "../../../../server/service/state.ts";
import type { StoreHistory } from "../../../../server/service/store/contract.ts";
import { LEVEL_5, LEVEL_6 } from "../../../support/levels.ts";
import { kv as run, temporaryFolder } from "../../../unit/cli/streams.ts";
import { crypto, FakeCluster } from "../../../unit/client/fake-replicas.ts";
import { serveWatches } from "../../../unit/client/fake-watches.ts";

/** The key `a` was put once, by the client `bob/app`. */
async function newCluster(level: number) {
  const folder = temporaryFolder();
  onTestFinished(folder.remove);
  const identity = newIdentity(crypto);
  const id = clientIdOf(crypto, identity);
  const transport = new FakeCluster({
    clock: systemClock(),
    n: 4,
    service: (state) => {
      state.named?.set(NAME_SPACE + id, utf8("bob/app"));
      return new KvService(state, () => level);
    },
  });
  serveWatches(transport, () => transport.executor.history as StoreHistory);
  writeFileSync(folder.in("cluster.json"), clusterFileText(transport.file));
  writeFileSync(folder.in("client.key"), keyFileText("client", identity), { mode: 0o600 });
  const kv = (line: string, ...more: string[]) =>
    run(["--cluster", folder.in("cluster.json"), "--timeout", "20s", ...line.split(" "), ...more], {
      network: { transport, fetch },
    });
  await kv("put a 1");
  const timeMs = transport.executor.history?.timeOf?.(1) ?? 0;
  return { kv, timeMs, writer: hex(id), out: async (line: string) => (await kv(line)).out };
}

test("kv get, history and range show a change's writer and time in JSON, and in text only with --stamps", async () => {
  const { kv, out, timeMs, writer } = await newCluster(LEVEL_6);
  const cells = `${new Date(timeMs).toISOString()}\tbob/app (${writer.slice(0, 8)})`;
  for (const line of ["get a", "history a", "range --stamps"]) {
    expect(JSON.parse(await out(`${line} -o json`))).toMatchObject({
      value: "1",
      timeMs,
      writer,
      writerName: "bob/app",
    });
  }
  expect([await out("get a"), await out("get a --stamps")]).toEqual(["1\n", `1\t${cells}\n1\n`]);
  expect([await out("history a"), await out("history a --stamps")]).toEqual([
    "1\tput\ta\t1\n",
    `1\t${cells}\tput\ta\t1\n`,
  ]);
  expect([await out("range"), await out("range --stamps")]).toEqual(["a\t1\n", `a\t${cells}\t1\n`]);
  for (const line of ["get a", "history a", "range"]) {
    expect(await out(`${line} -o table`)).not.toContain("WRITER");
    expect(await out(`${line} -o table --stamps`)).toMatch(/TIME +WRITER.*\n.*bob\/app/);
  }
  expect(await kv("get a --stamps -o raw")).toMatchObject({ code: 2, out: "" });
});

test("kv watch --stamps passes the writer and time to its command in environment variables", async () => {
  const { kv, timeMs, writer } = await newCluster(LEVEL_6);
  const script = `test "$KV_TIME_MS $KV_WRITER $KV_WRITER_NAME" = "${timeMs} ${writer} bob/app" && exit 42`;
  expect(await kv("watch --prefix= --stamps --from-revision 1 -- sh -c", script)).toMatchObject({ code: 42 });
});

test("kv get and history work below protocol level 6, but show no change's writer or time", async () => {
  const { out } = await newCluster(LEVEL_5);
  expect(await out("get a -o json")).toBe(
    '{"key":"a","value":"1","createRevision":"1","modRevision":"1","version":1}\n',
  );
  expect(await out("history a --stamps")).toBe("1\t-\t-\tput\ta\t1\n");
});

test("kv --stamps shows a deletion by lease expiry with a time but no writer, and an out-of-range time as a number", () => {
  expect(stampFields({ timeMs: 5, writer: null })).toEqual({ timeMs: 5, writer: null });
  expect(stampCells({ timeMs: 2 ** 53 - 1, writer: null })).toEqual(["9007199254740991", "(lease ended)"]);
});
