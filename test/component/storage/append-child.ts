/**
 * `append-child DIRECTORY`: appends instances after the newest one in the journal, and prints the number of each once
 * it is acknowledged. The test that starts it kills it.
 */
import { writeSync } from "node:fs";
import { openStorage } from "../../../storage/directory/on-disk.ts";
import { asAppend, FOUNDING, historyOf } from "../../unit/storage/history.ts";

const storage = await openStorage({ directory: process.argv[2] ?? "", founding: FOUNDING });
const { last } = storage.journal.atOpen;
const records = historyOf({ count: last + 20_000, bytes: 300 }).slice(last);
const applied = { ...storage.state.applied };

let next = 0;

/** Concurrent calls keep several appends in flight. State writes lag behind the journal. */
async function run(): Promise<void> {
  for (;;) {
    const record = records[next++];
    if (!record) return;
    const { instance, digest } = record;
    await storage.journal.append([asAppend(record)]);
    writeSync(1, `${instance}\n`);
    if (instance % 10 !== 0 || instance <= applied.instance) continue;
    applied.instance = instance;
    const changes = new Map([[`key ${instance % 7}`, Buffer.from(String(instance))]]);
    await storage.state.write({ changes, applied: { instance, digest, timestampMs: instance } });
  }
}

await Promise.all([run(), run(), run(), run()]);
