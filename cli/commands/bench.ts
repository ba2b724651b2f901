/** `kv bench`: measures operations per second, their latency, and the CPU time they cost. */

import { Option } from "commander";
import { VALUE_BYTES_MAX } from "../../protocol/base/limits.ts";
import type { BenchOptions } from "../bench/run.ts";
import { KEYS_DEFAULT, KEYS_MAX, type Mix, parseMix, type Workload } from "../bench/workload.ts";
import { Command } from "../input/command.ts";
import { millisecondsIn } from "../input/durations.ts";
import { globalsAndFormat } from "../input/globals.ts";
import { integerIn } from "../input/numbers.ts";
import { usageError } from "../terminal/exit.ts";
import type { Io } from "../terminal/io.ts";

const PUTS_ONLY: Mix = { put: 1, get: 0 };

const HELP = {
  notes:
    "The command writes only keys that begin with bench/.kv- and does not delete them. Throughput is the median of the rounds; latency\n" +
    "and CPU are measured over all rounds. CPU time is available for replicas on this machine and for those with /metrics.\n" +
    "Errors are counted and do not stop the measurement; the client continues after 50 ms. --timeout limits each operation\n" +
    "(default: 30s). If every operation fails, the exit code is 3.\n" +
    "--timeline shows for each interval: responses, errors, 99th percentile, and the longest time without a\n" +
    "response. It also shows when a replica stops responding, responds again, or reports a new leader.",
  json:
    'one line per round, then a summary line {"opsPerSecond","latencyMs":{"mean","p50","p95","p99","max"},"errors",' +
    '"cpuMicrosPerOp":{"client","replicas","byReplica"},"limit":{"opsPerSecond","ratio"} or null,' +
    '"timeline":{"longestGap":{"ms","fromMs"},"errorsByCode":{"TIMEOUT":1}} or null}; --timeline also prints one line' +
    ' per interval, {"round","interval":{"fromMs","toMs"},"operations","opsPerSecond","errors","p99Ms","gapMs","marks"}',
  examples: [
    "kv bench --clients 100 --seconds 10",
    "kv bench --clients 1000 --connections 4 --limit -o json",
    "kv bench --rate 200 --connections 10",
    "kv bench --clients 10 --mix put=1,get=9 --value-bytes 1024",
    "kv bench --clients 100 --seconds 60 --timeline --timeout 2s",
    "kv bench --noop --request-bytes 0 --reply-bytes 4096",
  ],
};

export function benchCommand(io: Io): Command {
  const whole = (flags: string, text: string, range: { min: number; max: number }): Option =>
    new Option(flags, text).argParser(integerIn(range));
  const seconds = (flags: string, text: string, range: { min: string; max: string }): Option =>
    new Option(flags, text).argParser((given) => millisecondsIn(range)(given) / 1_000);
  return new Command("bench")
    .description("measure throughput, latency and CPU per operation")
    .addOption(
      whole("--clients <c>", "number of clients; each sends one operation at a time", { min: 1, max: 10_000 }).default(
        100,
      ),
    )
    .addOption(
      whole(
        "--connections <k>",
        "number of connections to each replica that the clients share (default: one for each client)",
        { min: 1, max: 2_000 },
      ),
    )
    .addOption(
      whole(
        "--rate <r>",
        "start this many operations per second, at random times; --clients limits how many are in flight (default: no rate limit)",
        { min: 1, max: 1_000_000 },
      ).conflicts("limit"),
    )
    .addOption(
      seconds("--seconds <duration>", "length of each measured round", { min: "100ms", max: "1h" }).default(10),
    )
    .addOption(
      seconds("--warmup <duration>", "unmeasured warm-up time before each round", { min: "0s", max: "10m" }).default(3),
    )
    .addOption(whole("--value-bytes <b>", "size of each value written", { min: 0, max: VALUE_BYTES_MAX }).default(100))
    .addOption(whole("--keys <n>", "number of keys to write and read", { min: 1, max: KEYS_MAX }).default(KEYS_DEFAULT))
    .addOption(
      new Option("--mix <weights>", "ratio of writes to reads").argParser(parseMix).default(PUTS_ONLY, "put=1,get=0"),
    )
    .option("--ordered-reads", "send reads through consensus, like writes")
    .option("--noop", "measure an ordered no-op instead of writes and reads")
    .addOption(
      whole("--request-bytes <r>", "with --noop: size of each request", { min: 0, max: VALUE_BYTES_MAX }).default(0),
    )
    .addOption(
      whole("--reply-bytes <p>", "with --noop: size of each reply", { min: 0, max: VALUE_BYTES_MAX }).default(0),
    )
    .option(
      "--limit",
      "also measure this machine's upper limit, by alternating between the cluster and plain echo processes",
    )
    .addOption(whole("--rounds <n>", "number of measured rounds (default: 1; 3 with --limit)", { min: 1, max: 100 }))
    .addOption(
      new Option("--timeline [duration]", "print a line for each interval; here, a bare number is milliseconds")
        .argParser(millisecondsIn({ min: "10ms", max: "1m", bare: "ms" }))
        .preset("250ms"),
    )
    .helpText(HELP)
    .action(async (options: BenchOptions, command: Command) => {
      const { globals, format } = globalsAndFormat(command, ["simple", "table", "json"]);
      const connections = options.connections ?? options.clients;
      if (connections > options.clients) {
        throw usageError(`--connections ${connections} must not exceed --clients ${options.clients}`);
      }
      const { runBench } = await import("../bench/run.ts");
      const workload = workloadOf(options);
      await runBench({ globals, io, workload, options: { ...options, connections }, json: format === "json" });
    });
}

function workloadOf({ noop, requestBytes, replyBytes, mix, valueBytes, keys }: BenchOptions): Workload {
  return noop ? { type: "noop", requestBytes, replyBytes } : { type: "mix", mix, valueBytes, keys };
}
