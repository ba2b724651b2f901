/** A client without the SDK, which neither waits nor backs off. */
import type { Channel } from "../../../client/base/ports.ts";
import { Credentials } from "../../../client/connections/credentials.ts";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { CLOSE_CODES, decodeGatewayFrame, encodeRequestFrame } from "../../../protocol/gateway/client-frames.ts";
import { EVERYBODY, encodeEnvelope, encodeRequest, type Request } from "../../../protocol/ordering/request.ts";
import { encodeCommand } from "../../../protocol/store/commands.ts";
import { identityOf } from "../crypto.ts";
import { type FaultFreeWorld, SECOND_US } from "./fault-free-world.ts";

/**
 * An authenticated client that sends raw frames. `closed` has the times at which a gateway disconnected it for
 * flooding.
 */
export async function rawClient(world: FaultFreeWorld, name: string) {
  const { cluster, crypto } = world;
  const credentials = new Credentials(crypto, cluster, identityOf(name));
  const session = world.clock.wallMs() * 1_000;
  const closed: number[] = [];
  const channels = cluster.view.members.map((member, position) => {
    const channel: Channel = world.transport(1).open(member, {
      onFrame(bytes) {
        const frame = decodeGatewayFrame(bytes);
        if (!("nonce" in frame)) return;
        channel.send(
          credentials.auth(position, {
            replica: member.id,
            nonce: frame.nonce,
            session,
          }),
        );
      },
      onClosed: ({ code }) => code === CLOSE_CODES.FLOOD && closed.push(world.nowUs),
    });
    return channel;
  });
  await world.scheduler.sleep(SECOND_US / 5);
  const frameOf = (sequence: number, commands: Uint8Array[], kind: Request["kind"] = "ordered"): Uint8Array => {
    const numbers = { session, sequence, ackedBelow: 1, deadlineMs: 0 };
    const bytes = encodeRequest({
      cluster: cluster.id,
      client: credentials.client,
      kind,
      commands,
      ...numbers,
    });
    const authenticator = { type: "vector", macs: credentials.prove(crypto.sha256(bytes), false).macs } as const;
    return encodeRequestFrame(
      encodeEnvelope({ view: 0, replier: EVERYBODY, keys: credentials.publicKeys, authenticator }),
      bytes,
    );
  };
  const put = (sequence: number, value: Uint8Array, kind?: Request["kind"]): Uint8Array =>
    frameOf(sequence, [encodeCommand({ type: "put", key: utf8(name), value, ifRevision: null })], kind);
  return { channels, closed, frameOf, put };
}
