/**
 * A snapshot's content as JSON lines. The lines and their order depend only on the content, not on the instance, the
 * time or the signers, so `diff` of two dumps shows just what has changed.
 */
import { bytesField, bytesOf, EMPTY, hex } from "../../protocol/base/bytes.ts";
import type { ListedClient } from "../../protocol/ordering/grants.ts";
import type { VerifiedSnapshot } from "../../server/snapshot/verify.ts";
import { Marks } from "../input/marks.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { prefixJson, timeText } from "../terminal/text.ts";

const WRITE_CHARACTERS = 64 * 1024;

export async function writeDump(io: Io, snapshot: VerifiedSnapshot): Promise<void> {
  let text = "";
  for (const record of recordsOf(snapshot)) {
    text += `${JSON.stringify(record)}\n`;
    if (text.length < WRITE_CHARACTERS) continue;
    await writeOut(io, text);
    text = "";
  }
  await writeOut(io, text);
}

function* recordsOf({ summary: { level, view }, contents }: VerifiedSnapshot): Generator<object> {
  const marks = new Marks(EMPTY);
  yield { type: "mark", version: marks.opening };
  const settings = { level, mode: view.mode, f: view.f, threshold: view.administratorThreshold, ...contents.settings };
  for (const [name, value] of Object.entries(settings)) yield { type: "setting", name, value };
  for (const { id, host, signKey } of view.members) yield { type: "member", id, host, signKey: hex(signKey) };
  for (const signKey of view.administrators.map(hex).sort()) yield { type: "administrator", signKey };
  for (const client of contents.clients) yield clientRecord(client);
  for (const key of [...contents.names.keys()].sort()) {
    yield { type: "name", of: hex(bytesOf(key)), name: contents.names.get(key) };
  }
  for (const [key, version] of contents.keys()) {
    marks.add(bytesOf(key));
    const stamp = version.stamp?.();
    yield {
      type: "key",
      ...bytesField("key", bytesOf(key)),
      ...bytesField("value", version.value()),
      createRevision: String(version.createRevision),
      modRevision: String(version.modRevision),
      version: version.version,
      lease: version.lease === "" ? undefined : hex(bytesOf(version.lease)),
      timeMs: stamp?.timeMs,
      writer: stamp?.writer ? hex(stamp.writer) : undefined,
    };
  }
  yield { type: "mark", version: marks.closing };
}

function clientRecord(client: ListedClient): object {
  const record = { type: "client", id: hex(client.id), state: client.type };
  if (client.type !== "granted") return record;
  const { keys, read, write, expiresMs } = client;
  const expires = expiresMs === 0 ? null : timeText(expiresMs);
  return { ...record, keys: hex(keys), read: read.map(prefixJson), write: write.map(prefixJson), expires };
}
