/**
 * The connection of a simulated client once more, as a `Kv` of which every call and answer is reported to the checkers,
 * whichever method was called. Its caller closes the connection.
 */
import { utf8 as text } from "../../client/base/codecs.ts";
import type { Clock } from "../../client/base/ports.ts";
import { Kv } from "../../client/kv/kv.ts";
import { partsOf } from "../../client/kv/kv-parts.ts";
import type { ServiceProxy } from "../../client/session/service-proxy.ts";
import type { Digest } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { RunObserver } from "./checkers/events.ts";

export interface Reporting {
  readonly client: Digest;
  readonly clock: Clock;
  readonly observer: RunObserver;
  nowUs(): number;
}

/** The SDK says that the call was not executed, and never will be. */
export function wasNotExecuted(error: unknown): boolean {
  return (
    error instanceof QuorateError && (error.detail.outcome === "not-sent" || error.detail.outcome === "not-executed")
  );
}

type Invoke = (command: Uint8Array, options?: object) => Promise<Uint8Array>;

export function reportedKv(kv: Kv<string>, reporting: Reporting): Kv<string> {
  const service = reported(kv.service, reporting);
  return new Kv(partsOf(service, text, { clock: reporting.clock, orderedReads: false, consistency: "linearizable" }));
}

function reported(service: ServiceProxy, { client, nowUs, observer }: Reporting): ServiceProxy {
  const reports =
    (invoke: Invoke): Invoke =>
    async (command, options) => {
      const callUs = nowUs();
      observer.called?.({ client, command });
      try {
        const result = await invoke.call(service, command, options);
        observer.acknowledged?.({ client, command, result, callUs, returnUs: nowUs() });
        return result;
      } catch (error) {
        if (wasNotExecuted(error)) observer.notExecuted?.({ client, command });
        throw error;
      }
    };
  const invocations: Readonly<Record<string, Invoke>> = {
    invokeOrderedHashed: reports(service.invokeOrderedHashed),
    invokeUnorderedHashed: reports(service.invokeUnorderedHashed),
    // A Kv calls these, because its arguments have passed the entrance.
    order: reports(service.order as Invoke),
    ask: reports(service.ask as Invoke),
  };
  return new Proxy(service, {
    get(target, name) {
      const known = typeof name === "string" && Object.hasOwn(invocations, name) ? invocations[name] : undefined;
      const member: unknown = known ?? Reflect.get(target, name, target);
      return typeof member === "function" ? member.bind(target) : member;
    },
  });
}
