/** Real links with somebody in between who decides what leaves; all else goes through. */
import type { MessageType } from "../../protocol/ordering/messages.ts";
import type { Links } from "../../server/network/base/contract.ts";

export abstract class WrappedLinks implements Links {
  readonly port: number;
  protected readonly inner: Links;

  constructor(inner: Links & { readonly port: number }) {
    this.inner = inner;
    this.port = inner.port;
  }

  abstract send(peer: number, payload: Uint8Array): void;

  flush(): void {
    this.inner.flush();
  }

  punish(peer: number, code: string): void {
    this.inner.punish(peer, code);
  }

  connected(): readonly number[] {
    return this.inner.connected();
  }

  knows(peer: number, type: MessageType): boolean {
    return this.inner.knows(peer, type);
  }

  queuedBytes(peer: number): number {
    return this.inner.queuedBytes(peer);
  }

  admit(...given: Parameters<Links["admit"]>) {
    return this.inner.admit(...given);
  }

  dismiss(...given: Parameters<Links["dismiss"]>) {
    return this.inner.dismiss(...given);
  }

  probe(...given: Parameters<Links["probe"]>) {
    return this.inner.probe(...given);
  }

  throttle(...given: Parameters<Links["throttle"]>) {
    return this.inner.throttle(...given);
  }

  traffic(...given: Parameters<Links["traffic"]>) {
    return this.inner.traffic(...given);
  }

  close(): Promise<void> {
    return this.inner.close();
  }
}
