/**
 * TCP links for tests: members with fresh keys on loopback. Start them from the highest id down, so that ports are
 * known.
 */
import { type Digest, latin1 } from "../../../../protocol/base/bytes.ts";
import { type Identity, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import type { Member, ReplicaId } from "../../../../protocol/ordering/view.ts";
import type { LinkEvents, Links } from "../../../../server/network/base/contract.ts";
import type { ChainPort } from "../../../../server/network/links/presentation.ts";
import { type LinkLimits, openTcpLinks } from "../../../../server/network/links/tcp-links.ts";
import { eventually } from "../../../support/eventually.ts";
import type { LinksHarness } from "../../../unit/network/links/links-contract.ts";

export const CLUSTER = latin1(new Uint8Array(32).fill(7)) as Digest;

export async function until(condition: () => boolean, what: string): Promise<void> {
  await eventually(() => Boolean(condition()), { what, timeoutMs: 20_000, everyMs: 5 });
}

export class TcpHarness implements LinksHarness {
  readonly identities = new Map<ReplicaId, Identity>();
  readonly members: (Member & { peerPort: number })[] = [];
  readonly opened: Links[] = [];
  readonly until = until;

  constructor(ids: readonly ReplicaId[]) {
    for (const id of ids) {
      const identity = newIdentity(nodeCrypto);
      this.identities.set(id, identity);
      const { signKey, boxKey } = identity;
      this.members.push({ id, signKey, boxKey, host: "127.0.0.1", clientPort: 1, peerPort: 0, adminPort: 1 });
    }
  }

  member(id: ReplicaId): Member & { peerPort: number } {
    return this.members.find((member) => member.id === id) as Member & { peerPort: number };
  }

  identity(id: ReplicaId): Identity {
    return this.identities.get(id) as Identity;
  }

  /** `members` lets one replica see others at other addresses (a proxy). */
  async start(
    id: ReplicaId,
    events: LinkEvents,
    options: {
      limits?: Partial<LinkLimits>;
      members?: readonly Member[];
      identity?: Identity;
      cluster?: Digest;
      chain?: ChainPort;
      nonce?: () => Uint8Array;
    } = {},
  ): Promise<Links & { port: number }> {
    const links = await openTcpLinks({
      crypto: nodeCrypto,
      cluster: options.cluster ?? CLUSTER,
      self: id,
      identity: options.identity ?? this.identity(id),
      members: options.members ?? this.members,
      listen: { host: "127.0.0.1", port: this.member(id).peerPort },
      events,
      ...(options.chain ? { chain: options.chain } : {}),
      ...(options.nonce ? { nonce: options.nonce } : {}),
      limits: { backoffMsMin: 5, backoffMsMax: 50, ...options.limits },
    });
    this.member(id).peerPort = links.port;
    this.opened.push(links);
    return links;
  }

  async stop(): Promise<void> {
    await Promise.all(this.opened.map((links) => links.close()));
  }
}
