/**
 * The intake stage for `workers: 0` (contract.ts), which examines requests at once on the event loop. Only a few
 * signatures are verified at a time, round-robin by client, so a flood of signed requests does not delay the checks
 * of consensus.
 */
import { copyOf } from "../../../protocol/base/bytes.ts";
import { isRejection } from "../../../protocol/base/errors.ts";
import { VERIFYING_MAX } from "../../../protocol/base/limits.ts";
import { requestCost } from "../../consensus/queue/admission.ts";
import type { SignatureCheck } from "../../consensus/state/contract.ts";
import type { ClientConnection } from "../../network/base/contract.ts";
import { FairTasks } from "../fair-tasks.ts";
import type { IntakeStage, Judged, OpenIntakeStage, Outcome, StageOptions } from "./contract.ts";
import { examine } from "./examine.ts";
import { ConnectionOrder, type QueuedRequest } from "./order.ts";

interface Signed extends Omit<Judged, "proof"> {
  readonly place: QueuedRequest;
  readonly check: SignatureCheck;
}

export class InThreadStage implements IntakeStage {
  readonly #options: StageOptions;
  readonly #order: ConnectionOrder;
  readonly #signed = new FairTasks<Signed>();
  #verifying = 0;
  #closed = false;

  /** Stages that handle the same connections must share one `order`, to keep each connection's outcomes in order. */
  constructor(options: StageOptions, order: ConnectionOrder) {
    this.#options = options;
    this.#order = order;
  }

  get waiting(): number {
    return this.#order.waiting;
  }

  submit(connection: ClientConnection, envelopeView: Uint8Array, requestView: Uint8Array): boolean {
    const bytes = envelopeView.length + requestView.length;
    if (!this.#order.room(connection.account, bytes)) return false;
    const { crypto, cluster, keysOf } = this.#options;
    const envelopeBytes = copyOf(envelopeView);
    const by = { crypto, cluster, keysOf, position: this.#options.position() };
    const examined = examine(by, envelopeBytes, connection.ownsFrames ? requestView : copyOf(requestView));
    if (isRejection(examined)) {
      this.#settled(connection, bytes, examined);
      return true;
    }
    const { request, envelope, authentication } = examined;
    if (typeof authentication === "string") {
      this.#settled(connection, bytes, { request, envelope, envelopeBytes, proof: authentication });
      return true;
    }
    if (!this.#signed.room(connection.account, bytes)) return false;
    const place = this.#order.join(connection, bytes);
    // Not `costOf`, which decodes transactions. That work belongs into the account's turn.
    const cost = requestCost(bytes, request.commands.length);
    this.#order.hold(place, request);
    const signed = { request, envelope, envelopeBytes, place, check: authentication };
    this.#signed.add(connection.account, signed, { cost, bytes });
    this.#verify();
    return true;
  }

  #verify(): void {
    this.#signed.run(
      () => this.#verifying < VERIFYING_MAX,
      ({ place, check, ...judged }) => {
        this.#verifying++;
        this.#options.verifier([check], ([valid]) =>
          this.#options.guard(() => {
            this.#verifying--;
            if (this.#closed) return;
            this.#order.settle(place, { ...judged, proof: valid ? "authentic" : "forged" });
            this.#verify();
          }),
        );
        return 0;
      },
    );
  }

  /** Reports a known outcome, after those of the connection's earlier requests. */
  #settled(connection: ClientConnection, bytes: number, outcome: Outcome): void {
    if (this.#order.waits(connection)) this.#order.settle(this.#order.join(connection, bytes), outcome);
    else this.#options.judged(connection, outcome);
  }

  close(): Promise<void> {
    this.#closed = true;
    return Promise.resolve();
  }
}

export const inThreadStage: OpenIntakeStage = (options) =>
  new InThreadStage(options, new ConnectionOrder((connection, outcome) => options.judged(connection, outcome)));
