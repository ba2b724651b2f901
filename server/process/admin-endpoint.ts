/**
 * The admin port, which moves when a view gives the replica another address.
 *
 * Invariant: from the first successful open until `close`, one port always answers: the old one stays until the new one
 * is open. The first open may be late, because this machine may not have the address yet.
 */

import { hostPort } from "../../protocol/config/host-name.ts";
import type { PortAlarm } from "../health/port-alarm.ts";
import { type Admin, type AdminOptions, openAdmin } from "../network/admin/admin.ts";
import { isAwaited } from "../network/base/address-wait.ts";
import type { DriverLogger } from "../ports/logger.ts";

type Listen = AdminOptions["listen"];

const RETRY_MS = 5_000;

export interface AdminEndpointOptions extends Omit<AdminOptions, "listen"> {
  readonly logger: DriverLogger;
  readonly portAlarm: PortAlarm;
}

export class AdminEndpoint {
  readonly #options: AdminEndpointOptions;
  #open: { readonly admin: Admin; readonly listen: Listen } | null = null;
  #wanted: Listen;
  #moving: Promise<void> = Promise.resolve();
  #retry: NodeJS.Timeout | null = null;
  #closed = false;

  private constructor(options: AdminEndpointOptions, listen: Listen) {
    this.#options = options;
    this.#wanted = listen;
  }

  /** @throws QuorateError PORT_IN_USE, CONFIG_INVALID */
  static async open(options: AdminEndpointOptions, listen: Listen): Promise<AdminEndpoint> {
    const endpoint = new AdminEndpoint(options, listen);
    try {
      endpoint.#open = { admin: await openAdmin({ ...options, listen }), listen };
    } catch (error) {
      if (!isAwaited(error)) throw error;
      options.logger.warn({}, `waiting for the admin port's address to become available: ${(error as Error).message}`);
      endpoint.#tryLater();
    }
    return endpoint;
  }

  get url(): string {
    const { host } = this.#open?.listen ?? this.#wanted;
    return `http://${hostPort(host, this.#open?.admin.port ?? this.#wanted.port)}/`;
  }

  /** Resolves when the port is open at the new address, or the failure has been logged. */
  move(listen: Listen): Promise<void> {
    this.#wanted = listen;
    return this.#try(true);
  }

  #try(first: boolean): Promise<void> {
    this.#moving = this.#moving.then(() => this.#move(first));
    return this.#moving;
  }

  async #move(first: boolean): Promise<void> {
    if (this.#retry) clearTimeout(this.#retry);
    const listen = this.#wanted;
    const before = this.#open;
    const { logger, portAlarm } = this.#options;
    if (this.#closed) return;
    // A move that failed may have been taken back.
    if (listen.host === before?.listen.host && listen.port === before.listen.port) return portAlarm.clear("admin");
    let next: Admin;
    try {
      next = await openAdmin({ ...this.#options, listen });
    } catch (error) {
      portAlarm.raise("admin", error as Error);
      if (first)
        logger.error(
          { error: String(error), ...listen },
          `failed to move the admin port; it stays at ${this.url} for now`,
        );
      this.#tryLater();
      return;
    }
    this.#open = { admin: next, listen };
    portAlarm.clear("admin");
    await before?.admin.close();
    logger.info({ ...listen }, before ? "admin port moved" : "admin port opened");
  }

  #tryLater(): void {
    this.#retry = setTimeout(() => void this.#try(false), RETRY_MS);
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.#moving;
    if (this.#retry) clearTimeout(this.#retry);
    await this.#open?.admin.close();
  }
}
