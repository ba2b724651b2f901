/** The names of writers in listings. */
import { expect, test } from "vitest";
import { namedList } from "../../../../cli/cluster/writer-names.ts";
import { hex } from "../../../../protocol/base/bytes.ts";
import { clientOf } from "../../service/rules/direct-client.ts";
import { id, PARTIES, Shared } from "../../service/rules/fixture.ts";

const items = [...PARTIES, ...PARTIES].map((party) => ({ writer: hex(id(party)), timeMs: 1 }));

test("a listing asks once for each writer's name, and for all of them at the same time", async () => {
  const { service } = clientOf(new Shared(), "alice");
  const events: string[] = [];
  const ask = async (command: Uint8Array) => {
    events.push("ask");
    const answer = await service.ask(command, {});
    events.push("answer");
    return answer;
  };
  const source = (async function* () {
    yield* items;
  })();
  const names = [];
  for await (const { writerName } of namedList({ service: { ask } as never }, source)) names.push(writerName);
  expect(names).toEqual([...PARTIES, ...PARTIES]);
  expect(events.join(" ")).toBe("ask ask ask ask answer answer answer answer");
});

test("a listing that fails still prints what it has read", async () => {
  const source = (async function* () {
    yield* items;
    throw new Error("cut");
  })();
  const shown = [];
  const list = async () => {
    for await (const item of namedList(clientOf(new Shared(), "alice"), source)) shown.push(item);
  };
  await expect(list()).rejects.toThrow("cut");
  expect(shown.length).toBe(items.length);
});
