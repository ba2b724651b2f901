// Tier: simulation
/**
 * Counts the work for one request of clients on their own connections. The limits are today's counts, rounded up: raise
 * one only for work that cannot be done once per batch or connection.
 */
import { expect, test } from "vitest";
import { open } from "../../../client/open.ts";
import { SessionNumbers } from "../../../client/requests/session-opening.ts";
import { encrypting } from "../../../client/transports/encryption.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { identityOf } from "../crypto.ts";
import { FaultFreeWorld } from "../service/fault-free-world.ts";

const CLIENTS = 50;
const WARM_UP = 20;
const MEASURED = 32;

function counted(crypto: Crypto, counts: { hashes: number; macs: number }): Crypto {
  const { sha256, mac } = crypto;
  return Object.assign(crypto, {
    sha256(data: Uint8Array) {
      counts.hashes++;
      return sha256(data);
    },
    mac(...given: Parameters<Crypto["mac"]>) {
      counts.macs++;
      return mac(...given);
    },
  });
}

test.for([
  {
    operation: "put",
    client: { hashes: 2.1, macs: 8.2, frames: 1.1 },
    replicas: { hashes: 8.9, macs: 10.3, frames: 1.1, messages: 1 },
  },
  {
    operation: "get",
    client: { hashes: 2.1, macs: 10.3, frames: 3.1 },
    replicas: { hashes: 6.3, macs: 12.4, frames: 3.1, messages: 0.1 },
  },
] as const)("a $operation stays within its budget of hashes, MACs and messages", async ({ operation, ...limits }) => {
  const world = new FaultFreeWorld({ observers: () => [] });
  const counts = {
    client: { hashes: 0, macs: 0, frames: 0 },
    replicas: { hashes: 0, macs: 0, frames: 0, messages: 0 },
  };
  const crypto = counted({ ...world.crypto }, counts.client);
  counted(world.crypto, counts.replicas);
  world.links.onSent = () => void counts.replicas.messages++;
  const wire = world.gateways.wire(world.endpointOf(0));
  const transport = encrypting(
    {
      open(member, { onFrame, onClosed }) {
        const channel = wire.open(member, {
          onFrame(bytes) {
            counts.replicas.frames++;
            onFrame(bytes);
          },
          onClosed,
        });
        const send = channel.send.bind(channel);
        channel.send = (frame) => {
          counts.client.frames++;
          send(frame);
        };
        return channel;
      },
    },
    crypto,
  );

  const before = await world.play(60, async () => {
    const options = {
      cluster: world.file,
      crypto,
      transport,
      clock: world.clock,
      sessionNumbers: new SessionNumbers(),
    };
    const sessions = await Promise.all(
      Array.from({ length: CLIENTS }, (_, at) => open<string>({ ...options, identity: identityOf(`client ${at}`) })),
    );
    await sessions[0]?.put("key", "value");
    const run = (times: number) =>
      Promise.all(
        sessions.map(async (kv) => {
          for (let done = 0; done < times; done++) await (operation === "put" ? kv.put("key", "value") : kv.get("key"));
        }),
      );
    await run(WARM_UP);
    const warm = structuredClone(counts);
    await run(MEASURED);
    return warm;
  });

  for (const side of ["client", "replicas"] as const) {
    for (const [name, limit] of Object.entries(limits[side])) {
      const of = (all: typeof counts) => (all[side] as Record<string, number>)[name] ?? 0;
      expect
        .soft((of(counts) - of(before)) / (CLIENTS * MEASURED), `${name} of the ${side}`)
        .toBeLessThanOrEqual(limit);
    }
  }
});
