// Tier: system
/**
 * The tracing and the signed values of examples/recipes/ with real replicas. The other recipes are in
 * recipes-under-faults.test.ts.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import { expect, test } from "vitest";
import { newIdentity } from "../../../client/index.ts";
import { traceCalls } from "../../../examples/recipes/opentelemetry.ts";
import { getSigned, putSigned } from "../../../examples/recipes/signed-values.ts";
import { TestCluster } from "../../support/cluster.ts";

test("the SDK's tracing example makes one span for each call, in the caller's context and without keys or values", async () => {
  const cluster = await TestCluster.start({ replicas: 1 });
  const kv = await cluster.connect();
  const parent = new AsyncLocalStorage<string>();
  const spans: object[] = [];
  const stop = traceCalls({
    startSpan(name, { attributes, startTime }) {
      const span = { name, attributes, parent: parent.getStore(), status: 0 };
      return {
        setStatus: ({ code }) => Object.assign(span, { status: code }),
        end: (time) => spans.push({ ...span, isInOrder: time >= startTime }),
      };
    },
  });
  await parent.run("write", () => kv.put("secret key", "secret value"));
  await Promise.allSettled([
    parent.run("conflict", () => kv.put("secret key", "secret value", { ifAbsent: true })),
    parent.run("read", () => kv.get("secret key", { stamps: true })),
  ]);
  stop();
  await kv.get("secret key");
  expect(spans).toHaveLength(3);
  const span = (name: string, parent: string, status: number, more = {}) => ({
    name,
    parent,
    status,
    isInOrder: true,
    attributes: {
      "db.system.name": "quorate",
      "db.operation.name": name,
      "quorate.retries": expect.any(Number),
      ...more,
    },
  });
  expect(spans).toEqual(
    expect.arrayContaining([
      span("put", "write", 0),
      span("put", "conflict", 2, { "error.type": "CONFLICT" }),
      span("get", "read", 0),
    ]),
  );
});

test("the SDK's signed-value example accepts a value only if its writer signed it for that key, cluster and version", async () => {
  const cluster = await TestCluster.start({ replicas: 1 });
  const by = { genesis: "ab".repeat(32), identity: newIdentity() };
  const kv = await cluster.connect({ identity: by.identity });
  const read = (key: string, genesis = by.genesis) => getSigned(kv, genesis, key);
  const stored = async (): Promise<string> => (await kv.get("motd"))?.value ?? "";
  expect(await read("motd")).toBeNull();
  const first = await putSigned(kv, by, "motd", "");
  const creation = await stored();
  expect(await read("motd")).toEqual({ value: "", signer: kv.clientId, replaces: 0n });
  await putSigned(kv, by, "motd", "grüße\n\n— two");
  const second = await stored();
  expect(await read("motd")).toEqual({ value: "grüße\n\n— two", signer: kv.clientId, replaces: first });
  await expect(read("motd", "cd".repeat(32))).rejects.toThrow("the signature is not for");

  // Lying replicas can write in the client's name, as these puts do, but they have only its old signatures.
  const forgeries = [
    ["motd", creation, "signed for another version"],
    ["motd", second, "signed for another version"],
    ["motd", second.replace(/^value .*/m, "value ZXZpbA=="), "the signature is not for"],
    ["motd", "plain", "not a signed note"],
    ["other", creation, "the signature is not for"],
  ] as const;
  for (const [key, value, why] of forgeries) {
    await kv.put(key, value);
    await expect(read(key)).rejects.toThrow(why);
  }
  await kv.delete("motd");
  await (await cluster.connect({ identity: newIdentity() })).put("motd", creation);
  await expect(read("motd")).rejects.toThrow("is not its signer");
});
