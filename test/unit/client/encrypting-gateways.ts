/** The gateways of fake replicas, with the encryption of real ones. */
import type { Channel, Transport } from "../../../client/base/ports.ts";
import { GatewayEncryption } from "../../../server/network/gateway/gateway-encryption.ts";
import { crypto, type FakeCluster } from "./fake-replicas.ts";

export class EncryptingGateways implements Transport {
  readonly #cluster: FakeCluster;

  constructor(cluster: FakeCluster) {
    this.#cluster = cluster;
    cluster.tellsTime = true;
  }

  open(...[member, events]: Parameters<Transport["open"]>): Channel {
    let encryption: GatewayEncryption | null = null;
    const onFrame = (frame: Uint8Array): void => {
      const own = this.#cluster.replica(member.id).identity;
      encryption ??= new GatewayEncryption({ crypto, cluster: this.#cluster.cluster.id, own, hello: frame });
      events.onFrame(encryption.sent(frame));
    };
    const channel = this.#cluster.open(member, { onFrame, onClosed: (closed) => events.onClosed(closed) });
    return {
      queuedBytes: 0,
      send: (bytes) => {
        const frame = encryption ? encryption.received(bytes) : bytes;
        if (frame) channel.send(frame);
        else channel.close();
      },
      close: () => channel.close(),
    };
  }
}
