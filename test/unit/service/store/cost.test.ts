/** What commands cost beyond their requests (protocol section 8, "Work and results"). */
import { expect, it, vi } from "vitest";
import { EMPTY, utf8 } from "../../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { COMMAND_COST, ENTRY_COST, KEY_COST, REQUEST_COMMANDS_MAX } from "../../../../protocol/base/limits.ts";
import { uncountedCommands } from "../../../../protocol/ordering/command-count.ts";
import { decodeStoreResult, encodeStoreCommand, type StoreCommand } from "../../../../protocol/store/store-commands.ts";
import { KvService } from "../../../../server/service/kv-service.ts";
import { ServiceSpace } from "../../../../server/service/service-space.ts";
import { ReplicatedState } from "../../../../server/service/state.ts";

const KEYS = 100;
const ALL = { from: utf8("k"), to: utf8("l") };
const PAGE = { ...ALL, limit: 0, keysOnly: true, reverse: false };
const CONTEXT = { instance: 1, timestampMs: 1, client: "c", allRights: true, replyFull: false };
const bytes = (command: StoreCommand) => Uint8Array.from(encodeStoreCommand(command));
const put = (key: string) => bytes({ type: "put", key: utf8(key), value: EMPTY, ifRevision: null });
const COMPARISON = { ...ALL, target: 3, relation: 0, number: 1, bytes: EMPTY };

function filled(): KvService {
  const service = new KvService(
    new ServiceSpace(new ReplicatedState({ get: () => undefined }), () => LEVEL_NEWEST),
    () => LEVEL_NEWEST,
  );
  service.beginBatch({ ...CONTEXT, requests: [] });
  for (let key = 0; key < KEYS; key++) service.execute(put(`k${key}`), CONTEXT);
  return service;
}

it.each<[string, StoreCommand, number]>([
  ["a key count", { type: "count", ...ALL, revision: 0 }, KEY_COST],
  [
    "a range comparison in a transaction",
    { type: "txn", conditions: [COMPARISON], success: [], failure: [] },
    KEY_COST,
  ],
  ["a range read", { type: "rangeAt", ...PAGE, revision: 0 }, KEY_COST + ENTRY_COST],
  ["the legacy range command", { type: "range", ...PAGE }, KEY_COST + ENTRY_COST],
])("%s is charged the same execution cost per key with and without consensus", (_, command, each) => {
  const service = filled();
  service.query(bytes(command));
  expect(service.queryCost).toBe(KEYS * each);
  service.execute(bytes(command), CONTEXT);
  expect(service.executionCost).toBe(KEYS * each);
});

it("a deleteRange is charged one command's execution cost per key, and none of it carries over to the next put", () => {
  const service = filled();
  service.execute(bytes({ type: "deleteRange", ...ALL }), CONTEXT);
  expect(service.executionCost).toBe(KEYS * (KEY_COST + COMMAND_COST));
  service.execute(put("k"), CONTEXT);
  expect(service.executionCost).toBe(0);
});

it("a refused keys-only read of versions loads none of them", () => {
  const state = new ServiceSpace(new ReplicatedState({ get: () => undefined }), () => LEVEL_NEWEST);
  const service = new KvService(state, () => LEVEL_NEWEST);
  service.beginBatch({ ...CONTEXT, requests: [] });
  const large = bytes({ type: "put", key: utf8("k"), value: new Uint8Array(1024 * 1024), ifRevision: null });
  for (const command of [large, large]) service.execute(command, CONTEXT);
  const versions = bytes({ type: "versions", key: utf8("k"), below: 2, limit: 1, keysOnly: true });
  const loads = vi.spyOn(state.named as Required<typeof state.named>, "getOlder");
  const results = Array.from({ length: 100 }, () => decodeStoreResult(service.execute(versions, CONTEXT)).type);
  const answered = results.indexOf("refused");
  expect(answered).toBeGreaterThan(0);
  expect(loads).toHaveBeenCalledTimes(answered);
});

it("transaction operations beyond a request's maximum command count are reported as extra execution cost", () => {
  const transaction = bytes({ type: "txn", conditions: [], success: Array(999).fill(put("k")), failure: [] });
  expect(uncountedCommands([transaction])).toBe(0);
  expect(uncountedCommands(Array(15).fill(transaction))).toBe(15_000 - REQUEST_COMMANDS_MAX);
});
