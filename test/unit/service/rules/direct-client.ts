/** The SDK on top of one executor, without a network. */
import type { BytesKv } from "../../../../cli/cluster/session.ts";
import { systemClock } from "../../../../client/base/clock.ts";
import { bytes } from "../../../../client/base/codecs.ts";
import { Kv } from "../../../../client/kv/kv.ts";
import { partsOf } from "../../../../client/kv/kv-parts.ts";
import type { ServiceProxy } from "../../../../client/session/service-proxy.ts";
import { bytesOf, hex } from "../../../../protocol/base/bytes.ts";
import { decodeResults } from "../../../../protocol/store/commands.ts";
import { decodeStoreCommand } from "../../../../protocol/store/store-commands.ts";
import { id, type Shared } from "./fixture.ts";

/** A client whose every command is executed at once, in a batch of its own. */
export function clientOf(cluster: Shared, label: string): BytesKv {
  const invoke = async (command: Uint8Array) => {
    const { result } = cluster.one(cluster.requestBy(label, decodeStoreCommand(command)), cluster.nowMs);
    return decodeResults(result as Uint8Array)[0];
  };
  const service = {
    clientId: hex(bytesOf(id(label))),
    floor: { revision: 0, compare() {}, raise() {} },
    ...{ ask: invoke, order: invoke },
  };
  return new Kv(
    partsOf(service as unknown as ServiceProxy, bytes, {
      clock: systemClock(),
      orderedReads: false,
      consistency: "linearizable",
    }),
  );
}
