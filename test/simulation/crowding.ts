/**
 * An administrator who raises the level of a simulated world, and then sets a limit below the number of clients
 * (protocol section 3, "Client eviction"). Clients are then evicted again and again, and still nothing may be
 * executed twice.
 */
import type { Administration } from "../../admin/administration.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { administrationIn } from "./registrar.ts";
import type { World } from "./world.ts";

/** Endpoints that a world must have to spare for it. */
export const CROWDING_ENDPOINTS = 1;
const PAUSE_US = 400_000;
const MOST = 2;

export class Crowding {
  readonly #world: World;
  readonly #endpoint: number;
  #stopped = false;

  /** `endpoint`: counted like clients. */
  constructor(world: World, endpoint: number) {
    this.#world = world;
    this.#endpoint = endpoint;
  }

  start(): void {
    this.#act().catch((error: unknown) => this.#world.scheduler.fail(error));
  }

  stop(): void {
    this.#stopped = true;
  }

  async #act(): Promise<void> {
    const { scheduler, trace } = this.#world;
    let administration: Administration | null = null;
    const steps = [
      (by: Administration) => by.upgrade(1),
      (by: Administration) => by.limitClients(MOST),
      (by: Administration) => by.limitClients(1),
    ];
    while (!this.#stopped && steps.length > 0) {
      try {
        administration ??= await administrationIn(this.#world, this.#endpoint);
        await steps[0]?.(administration);
        trace.count("crowding: orders executed");
        steps.shift();
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error;
        trace.count(`crowding: ${error.code}`);
        // Another level is in force already: it was executed, and its answer lost.
        if (error.code === "REFUSED" && steps.length === 3) steps.shift();
      }
      await scheduler.sleep(PAUSE_US);
    }
    await administration?.close();
  }
}
