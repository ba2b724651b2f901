/**
 * Adds the names of writers to entries and changes. A name that cannot be read is left out, since the id is always
 * shown.
 */
import type { Stamped } from "../../client/base/kv-types.ts";
import { WriterNames } from "../../client/commands/stamps.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { ShownStamp } from "../terminal/result-text.ts";

const READ_AHEAD = 1_000;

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

/** Reads ahead, so that the names of many writers share a request. */
export async function* namedList<T extends Stamped>(
  kv: Connection,
  items: AsyncIterable<T>,
): AsyncGenerator<T & ShownStamp> {
  const name = namer(kv);
  const held: T[] = [];
  const nameHeld = async (): Promise<(T & ShownStamp)[]> => {
    const group = held.splice(0);
    const samples = new Map(group.map((item) => [item.writer, item]));
    const names = new Map(
      (await Promise.all([...samples.values()].map(name))).map((each) => [each.writer, each.writerName]),
    );
    return group.map((item) => (item.writer ? { ...item, writerName: names.get(item.writer) } : item));
  };
  try {
    for await (const item of items) if (held.push(item) === READ_AHEAD) yield* await nameHeld();
  } catch (error) {
    yield* await nameHeld();
    throw error;
  }
  yield* await nameHeld();
}
