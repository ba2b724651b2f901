/**
 * Executes the example client's requests on the real store, so that the vectors have the results that a replica sends.
 */
import { bytesOf } from "../../protocol/base/bytes.ts";
import { assert } from "../../protocol/base/errors.ts";
import { LEVEL_NEWEST } from "../../protocol/base/levels.ts";
import { nodeCrypto as crypto } from "../../protocol/crypto/node.ts";
import { clusterOf } from "../../protocol/membership/cluster.ts";
import { decodeRequest, encodeRequest, type RequestKind } from "../../protocol/ordering/request.ts";
import { foundingEntries } from "../../server/service/administration/founding-entries.ts";
import { Executor } from "../../server/service/executor.ts";
import { foundingOf } from "../../server/service/executor-options.ts";
import { kvService } from "../../server/service/kv-service.ts";
import { administrator, clientId, clusterFile, numbers, timeMs } from "./example.ts";

export function startExecutor(): Executor {
  const names = [administrator.signKey, bytesOf(clientId)].map((key) => ({ key, name: "alice" }));
  const stored = new Map(foundingEntries(crypto, { level: LEVEL_NEWEST, names }));
  const founded = clusterOf(crypto, clusterFile);
  const applied = { instance: 0, digest: founded.genesis, timestampMs: timeMs };
  const executor = new Executor({ crypto, stored, applied, service: kvService, ...foundingOf(founded) });
  for (const [key, value] of stored) executor.loader.load(key, value);
  return executor;
}

export function buildRequest(kind: RequestKind, sequence: number, command: Uint8Array): Uint8Array {
  const ackedBelow = kind === "unordered" ? 0 : 1;
  return encodeRequest({ ...numbers, sequence, ackedBelow, kind, commands: [command] });
}

/** Returns the whole result of the reply. */
export function executeRequest(executor: Executor, bytes: Uint8Array): Uint8Array {
  const request = decodeRequest(crypto, bytes);
  const batch = { instance: executor.applied.instance + 1, timestampMs: timeMs, requests: [request] };
  const [reply] = executor.execute(batch, request.digest).replies;
  assert(reply?.status === "OK" && reply.result, "an example request is executed");
  return reply.result;
}
