/**
 * Turns the calls of the SDK into OpenTelemetry spans. Each becomes a child of the span that was active when the
 * program made the call.
 *
 *   import { trace } from "@opentelemetry/api";
 *   traceCalls(trace.getTracer("quorate"));
 */
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { CallTrace } from "quorate/client";

/** The part of OpenTelemetry's `Tracer` that is used here. */
interface Tracer {
  startSpan(
    name: string,
    options: { kind: number; startTime: Date; attributes: Record<string, string | number> },
  ): { setStatus(status: { code: number }): unknown; end(time: Date): void };
}

const SPAN_KIND_CLIENT = 2;
const STATUS_ERROR = 2;

/** Returns the function that stops tracing. */
export function traceCalls(tracer: Tracer): () => void {
  const onCall = (message: unknown): void => {
    const { operation, startMs, durationMs, retries, outcome } = message as CallTrace;
    const attributes = { "db.system.name": "quorate", "db.operation.name": operation, "quorate.retries": retries };
    const span = tracer.startSpan(operation, {
      kind: SPAN_KIND_CLIENT,
      startTime: new Date(startMs),
      attributes: outcome === "ok" ? attributes : { ...attributes, "error.type": outcome },
    });
    if (outcome !== "ok") span.setStatus({ code: STATUS_ERROR });
    span.end(new Date(startMs + durationMs));
  };
  subscribe("quorate:call", onCall);
  return () => void unsubscribe("quorate:call", onCall);
}
