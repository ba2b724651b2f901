/**
 * The intake stage without worker threads (contract.ts), for `workers: 0`. It examines requests immediately, on the event loop. Signatures
 * are verified on the thread pool, only a few at the same time, and clients take turns. So even very many signed requests do not delay the
 * check of the signatures that consensus needs.
 */
import { copyOf } from "../../../protocol/base/bytes.ts";
import { isRejection } from "../../../protocol/base/errors.ts";
import { VERIFYING_MAX } from "../../../protocol/base/limits.ts";
import { costOf } from "../../consensus/queue/client-queue.ts";
import type { SignatureCheck } from "../../consensus/state/contract.ts";
import type { ClientConnection } from "../../network/base/contract.ts";
import { FairTasks } from "../fair-tasks.ts";
import type { IntakeStage, Judged, OpenIntakeStage, Outcome, StageOptions } from "./contract.ts";
import { examine } from "./examine.ts";
import { ConnectionOrder, type Place } from "./order.ts";

interface Signed extends Omit<Judged, "proof"> {
  readonly place: Place;
  readonly check: SignatureCheck;
}

export class InThreadStage implements IntakeStage {
  readonly #options: StageOptions;
  readonly #order: ConnectionOrder;
  readonly #signed = new FairTasks<Signed>();
  #verifying = 0;

  /**
   * If several stages judge requests of the same connections, they must have the same `order`. Otherwise the outcomes for one connection
   * could come in the wrong order.
   */
  constructor(options: StageOptions, order: ConnectionOrder) {
    this.#options = options;
    this.#order = order;
  }

  get waiting(): number {
    return this.#order.waiting;
  }

  submit(connection: ClientConnection, envelopeView: Uint8Array, requestView: Uint8Array): boolean {
    const bytes = envelopeView.length + requestView.length;
    if (!this.#order.room(connection.client, bytes)) return false;
    const { crypto, cluster, keysOf } = this.#options;
    const envelopeBytes = copyOf(envelopeView);
    const by = { crypto, cluster, keysOf, position: this.#options.position() };
    const examined = examine(by, envelopeBytes, copyOf(requestView));
    if (isRejection(examined)) {
      this.#settled(connection, bytes, examined);
      return true;
    }
    const { request, envelope, authentication } = examined;
    if (typeof authentication === "string") {
      this.#settled(connection, bytes, { request, envelope, envelopeBytes, proof: authentication });
      return true;
    }
    if (!this.#signed.room(connection.client, bytes)) return false;
    const place = this.#order.join(connection, bytes);
    const cost = costOf(request);
    const signed = { request, envelope, envelopeBytes, place, check: authentication };
    this.#signed.add(connection.client, signed, { cost, bytes });
    this.#verify();
    return true;
  }

  /**
   * Verifies waiting signatures, a limited number at the same time, so that the thread pool has time for other work. The clients take
   * turns.
   */
  #verify(): void {
    this.#signed.run(
      () => this.#verifying < VERIFYING_MAX,
      ({ place, check, ...judged }) => {
        this.#verifying++;
        this.#options.verifier([check], ([valid]) =>
          this.#options.guard(() => {
            this.#verifying--;
            this.#order.settle(place, { ...judged, proof: valid ? "authentic" : "forged" });
            this.#verify();
          }),
        );
        return 0;
      },
    );
  }

  /**
   * Reports an outcome that is already known. If an earlier request of the connection has no outcome yet, the new outcome is kept until all
   * earlier ones are known.
   */
  #settled(connection: ClientConnection, bytes: number, outcome: Outcome): void {
    if (this.#order.waits(connection)) this.#order.settle(this.#order.join(connection, bytes), outcome);
    else this.#options.judged(connection, outcome);
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}

export const inThreadStage: OpenIntakeStage = (options) =>
  new InThreadStage(options, new ConnectionOrder((connection, outcome) => options.judged(connection, outcome)));
