/** Sends any request with valid MACs and signatures, on an authenticated connection of its session. */
import type { Channel } from "../../client/base/ports.ts";
import { Credentials } from "../../client/connections/credentials.ts";
import type { Digest } from "../../protocol/base/bytes.ts";
import { isRejection } from "../../protocol/base/errors.ts";
import { clientIdOf, type Identity } from "../../protocol/crypto/identity.ts";
import { encodeFetchLinks } from "../../protocol/gateway/capabilities.ts";
import { decodeGatewayFrame, encodeRequestFrame } from "../../protocol/gateway/client-frames.ts";
import {
  type Authenticator,
  COLLECTOR,
  EVERYBODY,
  encodeEnvelope,
  macAt,
  type Request,
} from "../../protocol/ordering/request.ts";
import type { Member } from "../../protocol/ordering/view.ts";
import type { World } from "../simulation/world.ts";
import { atBoundaries, boundaryNumber } from "./boundaries.ts";

const CONNECTIONS_MAX = 48;

interface Connection {
  readonly channel: Channel;
  /** Null after WELCOME. */
  waiting: Uint8Array[] | null;
}

export class RawClients {
  readonly #world: World;
  readonly #identities: ReadonlyMap<Digest, Identity>;
  readonly #credentials = new Map<string, Credentials>();
  readonly #connections = new Map<string, Connection>();

  constructor(world: World, identities: readonly Identity[]) {
    this.#world = world;
    this.#identities = new Map(identities.map((identity) => [clientIdOf(world.crypto, identity), identity]));
  }

  envelope(request: Request, to: number): Uint8Array {
    const {
      view,
      options,
      scheduler: { random },
    } = this.#world;
    const credentials = this.#credentialsOf(request.client);
    const { macs, signature } = credentials.prove(request.digest, options.signedRequests || random.chance(0.1));
    const authenticator: Authenticator = signature
      ? { type: "signature", signature, mac: macAt(macs, to) }
      : { type: "vector", macs };
    const numbers = atBoundaries(random, { view: view.id, replier: random.pick([0, EVERYBODY, COLLECTOR]) }, 0.03);
    return encodeEnvelope({ keys: random.chance(0.9) ? credentials.publicKeys : null, authenticator, ...numbers });
  }

  /** Usually to all members. */
  send(request: Request): void {
    const {
      view,
      scheduler: { random },
    } = this.#world;
    for (const member of random.chance(0.9) ? view.members : [random.pick(view.members)]) {
      const frames = [encodeRequestFrame(this.envelope(request, member.id), request.bytes)];
      // The highest view numbers are signals.
      if (random.chance(0.05))
        frames.push(encodeFetchLinks(random.pick([boundaryNumber(random), 2 ** 32 - random.below(20)])));
      const { channel, waiting } = this.#connection(request, member);
      if (waiting) waiting.push(...frames);
      else for (const frame of frames) channel.send(frame);
    }
  }

  #credentialsOf(client: Digest): Credentials {
    const { crypto, cluster, view } = this.#world;
    const name = client + view.id;
    const credentials =
      this.#credentials.get(name) ??
      new Credentials(crypto, { ...cluster, view }, this.#identities.get(client) as Identity);
    this.#credentials.set(name, credentials);
    return credentials;
  }

  #connection({ client, session }: Request, member: Member): Connection {
    const name = `${client} ${session} ${member.id}`;
    const known = this.#connections.get(name);
    if (known) return known;
    const { machines, options, scheduler, gateways } = this.#world;
    const channel = gateways.transport(this.#world.endpointOf(options.clients)).open(member, {
      onFrame: (bytes) => {
        const frame = decodeGatewayFrame(bytes);
        if (isRejection(frame)) {
          if (machines[member.id]?.trusted)
            scheduler.fail(new Error(`replica ${member.id} sent a malformed frame: ${frame.code}`));
        } else if (frame.type === "HELLO") {
          const auth = { replica: member.id, nonce: frame.nonce, session };
          channel.send(this.#credentialsOf(client).auth(member.id, auth));
        } else if (frame.type === "WELCOME") {
          for (const each of connection.waiting ?? []) channel.send(each);
          connection.waiting = null;
        }
      },
      onClosed: () => void this.#connections.delete(name),
    });
    const connection: Connection = { channel, waiting: [] };
    if (this.#connections.size >= CONNECTIONS_MAX)
      scheduler.random.pick([...this.#connections.values()]).channel.close();
    this.#connections.set(name, connection);
    return connection;
  }
}
