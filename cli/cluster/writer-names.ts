/** Adds the names of writers to entries and changes. A name that cannot be read is left out, since the id is always shown. */
import type { Stamped } from "../../client/base/kv-types.ts";
import { WriterNames } from "../../client/commands/stamps.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { ShownStamp } from "../terminal/stamp-text.ts";

type Connection = ConstructorParameters<typeof WriterNames>[0];

export function namer(kv: Connection, signal?: AbortSignal): <T extends Stamped>(item: T) => Promise<T & ShownStamp> {
  const names = new WriterNames(kv);
  return async (item) => {
    if (!item.writer) return item;
    try {
      return { ...item, writerName: await names.of(item.writer, { signal }) };
    } catch (error) {
      if (error instanceof QuorateError && error.code !== "ABORTED") return item;
      throw error;
    }
  };
}

export async function* named<T extends Stamped>(
  kv: Connection,
  items: AsyncIterable<T>,
  signal?: AbortSignal,
): AsyncGenerator<T & ShownStamp> {
  const name = namer(kv, signal);
  for await (const item of items) yield await name(item);
}
