/** The log levels `debug` and `trace` (docs/operating/monitoring.md, "Debug a replica"). */
import { expect, onTestFinished, test, vi } from "vitest";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { LogNames } from "../../../server/health/log-names.ts";
import { type DriverLogger, limitToLevel } from "../../../server/ports/logger.ts";
import { traceStep } from "../../../server/ports/step-trace.ts";
import { ThrottledLogger } from "../../../server/ports/throttled-logger.ts";

const BASIC = { info: vi.fn(), warn: vi.fn(), error: vi.fn() };

function wrap(output: DriverLogger, level: string): DriverLogger {
  const logger = new ThrottledLogger(new LogNames().logger(limitToLevel(output, level)));
  onTestFinished(() => logger.flush());
  return logger;
}

test.each([
  ["info", 0, 0],
  ["debug", 10, 0],
  ["trace", 10, 50],
])("at level %s, a logger gets %i of 50 equal debug lines and %i of 50 trace lines", (level, debugs, traces) => {
  const output = { ...BASIC, debug: vi.fn(), trace: vi.fn() };
  const logger = wrap(output, level);
  for (let line = 0; line < 50; line++) {
    logger.debug?.({}, "decision");
    logger.trace?.({}, "step");
  }
  expect([Boolean(logger.debug), Boolean(logger.trace)]).toEqual([debugs > 0, traces > 0]);
  expect(output.debug.mock.contexts).toEqual(Array(debugs).fill(output));
  expect(output.trace.mock.contexts).toEqual(Array(traces).fill(output));
});

test("a logger without debug and trace works at level trace", () => {
  const logger = wrap(BASIC, "trace");
  logger.info({}, "started");
  expect([logger.debug, logger.trace]).toEqual([undefined, undefined]);
  expect(BASIC.info).toHaveBeenCalledWith({}, "started");
});

test("a traced step has numbers, codes and lengths, but no bytes, other text or unknown objects", () => {
  const trace = vi.fn();
  const secrets = { digest: "secret", batch: utf8("secret"), keys: ["secret"], entries: { secret: 1 } };
  const input = { type: "message", from: 2, message: { type: "PROPOSE", instance: 7, ...secrets } };
  traceStep({ ...BASIC, trace }, "core", { type: "tick" }, [{ type: "wake" }]);
  traceStep({ ...BASIC, trace }, "core", input, [{ type: "journal" }]);
  const message = { type: "PROPOSE", instance: 7, batch: { length: 6 }, keys: { length: 1 } };
  expect(trace.mock.calls).toEqual([[{ input: { ...input, message }, effects: [{ type: "journal" }] }, "core step"]]);
});
