/** The tasks through Quorate's SDK, and through the library `etcd3`. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type * as Sdk from "../../../client/index.ts";
import { prefixEnd } from "../../../protocol/base/bytes.ts";
import { listPages, openClient } from "../scale/etcd-system.ts";
import { copiesOf, entryOf, type Interface, type Pair, putInGroups, swappingTasks, together } from "./tasks.ts";

export async function openSdk(dist: string, cluster: string): Promise<Interface> {
  const { connect, op, compare } = (await import(pathToFileURL(join(dist, "client/index.js")).href)) as typeof Sdk;
  const kv = await connect({ cluster, timeoutMs: 60_000 });
  const puts = (pairs: readonly Pair[]) => pairs.map(([key, value]) => op.put(key, value));
  return {
    close: () => kv.close(),
    tasks: {
      get: async ({ one }) => assert.equal((await kv.get(one[0]))?.value.length, one[1].length),
      put: ({ one }) => kv.put(...one),
      async transaction({ one, group }) {
        const transaction = kv.txn().if(compare(one[0]).exists());
        assert((await transaction.do(...puts(group)).commit()).succeeded);
      },
      async list({ prefix, pairs }) {
        let found = 0;
        for await (const _ of kv.range({ prefix })) found++;
        assert.equal(found, pairs.length);
      },
      async watch({ prefix, pairs, revision }) {
        let found = 0;
        for await (const _ of kv.watch({ prefix, fromRevision: revision })) if (++found === pairs.length) break;
      },
      lock: ({ contenders }) => together(contenders, async () => (await kv.lock("lock")).release()),
      increment: ({ contenders }) => together(contenders, () => kv.increment("counter")),
      append: (input) => together(input.contenders, () => kv.append("log/", entryOf(input))),
      release: (input) =>
        together(input.contenders, () => {
          const stored = op.put(`pkg/elm/${crypto.randomUUID()}`, entryOf(input));
          return kv
            .txn()
            .do(op.increment("pkg/elm"), stored, op.append("releases/", entryOf(input)))
            .commit();
        }),
      import: (input) =>
        putInGroups(copiesOf(input), (group) =>
          kv
            .txn()
            .do(...puts(group))
            .commit(),
        ),
    },
  };
}

export function openEtcd3(url: string): Interface {
  const client = openClient(url);
  const pair = ([key, value]: Pair) => ({ key: Buffer.from(key), value: Buffer.from(value) });
  const puts = (pairs: readonly Pair[]) => pairs.map((each) => ({ request_put: pair(each) }));
  return {
    close: () => void client.close(),
    tasks: {
      get: async ({ one }) => assert.equal((await client.get(one[0]).string())?.length, one[1].length),
      put: ({ one }) => client.kv.put(pair(one)),
      async transaction({ one, group }) {
        const compare = [{ key: Buffer.from(one[0]), target: "Version", result: "Greater", version: 0 } as const];
        assert((await client.kv.txn({ compare, success: puts(group) })).succeeded);
      },
      async list({ prefix, pairs }) {
        const range = { key: Buffer.from(prefix), range_end: Buffer.from(prefixEnd(prefix) ?? "") };
        assert.equal(await listPages(client, range), pairs.length);
      },
      async watch({ prefix, pairs, revision }) {
        const watcher = client.watch().prefix(prefix).startRevision(String(revision)).watcher();
        let found = 0;
        await new Promise((resolve, reject) =>
          watcher.on("error", reject).on("put", () => ++found === pairs.length && resolve(null)),
        );
        await watcher.cancel();
      },
      // The library's own lock does not wait, so this uses etcd's election, which queues like Quorate's lock.
      lock: ({ contenders }) =>
        together(contenders, async () => {
          const campaign = client.election("election").campaign("holder");
          await campaign.wait();
          await campaign.resign();
        }),
      import: (input) => putInGroups(copiesOf(input), (group) => client.kv.txn({ success: puts(group) })),
      ...swappingTasks({
        async read(key) {
          const [found] = (await client.get(key).exec()).kvs;
          return { value: Number(found?.value.toString() ?? 0), modRevision: Number(found?.mod_revision ?? 0) };
        },
        async swap(key, mod_revision, pairs) {
          const compare = [{ key: Buffer.from(key), target: "Mod", result: "Equal", mod_revision } as const];
          return (await client.kv.txn({ compare, success: puts(pairs) })).succeeded;
        },
      }),
    },
  };
}
