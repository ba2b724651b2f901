/** The generated blocks of docs/reference/store-protocol.md. */

import { EMPTY } from "../../protocol/base/bytes.ts";
import { assert } from "../../protocol/base/errors.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { nodeCrypto as crypto } from "../../protocol/crypto/node.ts";
import { encodeGrant } from "../../protocol/ordering/grants.ts";
import { decodeRequest } from "../../protocol/ordering/request.ts";
import { decodeResults, encodeResults } from "../../protocol/store/commands.ts";
import { isOperation } from "../../protocol/store/operations.ts";
import {
  decodeStoreResult,
  encodeStoreCommand,
  encodeStoreResult,
  KEY_COUNT_TARGET,
  levelOfCommand,
  RELATIONS,
  type StoreCommand,
  type StoreResult,
  storeCommandSchema,
  storeResultSchema,
  TARGETS,
} from "../../protocol/store/store-commands.ts";
import { filterOf } from "../../server/requests/watches/filter.ts";
import { Reports } from "../../server/requests/watches/reports.ts";
import type { Executor } from "../../server/service/executor.ts";
import { explainVariants, formatValue, formatVariant } from "./cbor-notation.ts";
import { clientId, cluster } from "./example.ts";
import { buildRequest, executeRequest, startExecutor } from "./example-replica.ts";
import { counted, type Field, fixed, formatVectors, layout, sized, table, tag, u32, u53 } from "./layouts.ts";
import { consentInput, EXAMPLES, grant } from "./store-examples.ts";
import { COMMAND_MEANINGS, RESULT_MEANINGS } from "./store-meanings.ts";

interface Exchange {
  readonly command: StoreCommand;
  readonly result: StoreResult;
  readonly request: "ordered" | "unordered" | "either";
}

function decodeOnlyResult(results: Uint8Array): StoreResult {
  return decodeStoreResult(decodeResults(results)[0] ?? EMPTY);
}

function runCommand(executor: Executor, command: StoreCommand, sequence: number): Exchange {
  if (command.type === "unwatch") return { command, result: { type: "noop", payload: EMPTY }, request: "unordered" };
  const stamps = command.type === "stamped";
  const read = stamps ? command.command : command;
  if (read.type === "watch") {
    assert(executor.history, "the store has a history");
    const filter = filterOf(crypto, { stamps, ...read });
    const { answer } = new Reports(crypto).next(executor.history, filter, { told: read.after, clean: read.after });
    return { command, result: decodeOnlyResult(answer.result), request: "unordered" };
  }
  const bytes = encodeStoreCommand(command);
  const isQuery = executor.query(decodeRequest(crypto, buildRequest("unordered", sequence, bytes))) !== null;
  const result = decodeOnlyResult(executeRequest(executor, buildRequest("ordered", sequence, bytes)));
  return { command, result, request: isQuery ? "either" : "ordered" };
}

function runExamples(): Exchange[] {
  const executor = startExecutor();
  return EXAMPLES.map(([command, expected], index) => {
    const exchange = runCommand(executor, command, index + 1);
    const { type } = exchange.result;
    assert(type === expected, `the example of ${command.type} gives ${type}, not ${expected}`);
    return exchange;
  });
}

function tabulateCommands(exchanges: readonly Exchange[]): string {
  const rows = Object.entries(COMMAND_MEANINGS).map(([name, meaning]) => {
    const own = exchanges.filter(({ command }) => command.type === name);
    const { command, request } = own.find((each) => each.request === "either") ?? (own[0] as Exchange);
    const results = new Set(own.map(({ result }) => result.type).filter((type) => type !== "refused"));
    const array = formatVariant(storeCommandSchema, name);
    return [
      name,
      array,
      levelOfCommand(command),
      request,
      command.type === "txn" || isOperation(command) ? "yes" : "",
      [...results].join(", "),
      meaning,
    ];
  });
  return table(["name", "CBOR array", "level", "request", "in txn", "results", "meaning"], rows);
}

const OPERANDS: Readonly<Record<(typeof TARGETS)[number], string>> = {
  value: "`bytes`, compared bytewise",
  createRevision: "`number`",
  modRevision: "`number`",
  version: "`number`",
  lease: "`bytes`, compared as a signed big-endian integer; empty for none, which counts as 0",
};

function describeConditions(): Record<string, string> {
  const targets = TARGETS.map((name, index) => [index, `\`${name}\``, OPERANDS[name]]);
  const keyCount = [KEY_COUNT_TARGET, `the number of keys in the range, from level ${SINCE.keyCounts} on`, "`number`"];
  return {
    targets: table(["`target`", "compares", "operand"], [...targets, keyCount]),
    relations: table(
      ["`relation`", "holds if"],
      RELATIONS.map((sign, index) => [index, `target ${sign} operand`]),
    ),
  };
}

function describeReports(exchanges: readonly Exchange[]): Record<string, string> {
  const whole = exchanges.map(({ result }) => result).find((result) => result.type === "changes");
  assert(whole, "the examples have a watch report");
  const middle = whole.after + 1;
  const vectors = [whole, { ...whole, upTo: middle }, { ...whole, after: middle }].flatMap(({ type, after, upTo }) => {
    const changes = whole.changes.filter(({ revision }) => after < revision && revision <= upTo);
    const bytes = encodeResults([encodeStoreResult({ type, after, upTo, changes })]);
    const name = `report after ${after} up to ${upTo}`;
    return [
      [name, bytes],
      [`digest of the ${name}`, crypto.sha256(bytes)],
    ];
  });
  const encoded = encodeStoreResult(whole);
  const meaning = "the result `changes` for this interval, or `stampedChanges` for a stamped watch";
  return {
    report: layout([u32(1), sized(encoded, meaning)], encodeResults([encoded])),
    "report vectors": formatVectors(Object.fromEntries(vectors)),
  };
}

function describeAddedClient(): Record<string, string> {
  const listPrefixes = (right: "read" | "write"): Field =>
    counted(
      "u32",
      grant[right].map((prefix) => [sized(prefix, "")]),
      `the prefixes of the keys that it may ${right}`,
    );
  return {
    grant: layout(
      [
        fixed(grant.keys, "the new client's `signKey` ‖ `boxKey`"),
        u53(grant.expiresMs, "expiry in ms since 1970; 0 for never"),
        listPrefixes("read"),
        listPrefixes("write"),
      ],
      encodeGrant(grant),
    ),
    consent: layout([tag("quorate/add-client/1", cluster), fixed(clientId, "the main client's id")], consentInput),
  };
}

function listVectors(exchanges: readonly Exchange[]): string {
  const vectors = exchanges.flatMap(({ command, result }, index) => [
    [
      `command ${index + 1}: ${command.type} ${formatValue(storeCommandSchema.wire(command))}`,
      encodeStoreCommand(command),
    ],
    [`result ${index + 1}: ${result.type} ${formatValue(storeResultSchema.wire(result))}`, encodeStoreResult(result)],
  ]);
  return formatVectors(Object.fromEntries(vectors));
}

export function describeStore(): Record<string, string> {
  const exchanges = runExamples();
  return {
    commands: tabulateCommands(exchanges),
    results: explainVariants(storeResultSchema, RESULT_MEANINGS),
    ...describeConditions(),
    ...describeReports(exchanges),
    ...describeAddedClient(),
    vectors: listVectors(exchanges),
  };
}
