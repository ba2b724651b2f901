/**
 * `kv-server`: runs one replica in the foreground, with logs on stderr and one ready line on stdout. The installed
 * program begins with server/launch.sh (build/bundle.ts).
 *
 * Exit codes (process/exit-code.ts):
 * - 0 after SIGTERM or SIGINT, or when the replica was removed from the cluster.
 * - 1 when another start may succeed.
 * - 2 when an operator must change something first.
 */

import { Command, CommanderError } from "commander";
import { collectLessOften } from "../platform/garbage-limit.ts";
import { heapOptionBytes } from "../platform/heap-limit.ts";
import { addSources } from "../platform/stack-sources.ts";
import { systemCause } from "../platform/system-cause.ts";
import { BUILD, versionText } from "../platform/version.ts";
import { completeStdoutWrites } from "../platform/whole-stdout.ts";
import { QuorateError } from "../protocol/base/errors.ts";
import { reachedAt } from "../protocol/membership/address-list.ts";
import { memberOf, type View } from "../protocol/ordering/view.ts";
import { loadServerConfig, newestViewBeside, SETTINGS, type ServerConfig } from "./config.ts";
import { addressFault } from "./health/reachability.ts";
import { serve } from "./library.ts";
import { checkCertificate } from "./network/gateway/certificate.ts";
import { refuseUnusable } from "./process/data-place.ts";
import { exitCodeOf } from "./process/exit-code.ts";
import { refuseOtherData } from "./process/founded-with.ts";
import { checkOriginFile } from "./process/origin-file.ts";
import { probe } from "./process/probe.ts";
import { memoryFor } from "./replica/process-memory.ts";
import { kvService } from "./service/kv-service.ts";

const EXIT_USAGE = 2;
const CONFIG_HELP = "the replica's node.yaml (default: $QUORATE_CONFIG, or only the variables of the settings)";
let served = false;

function complain(error: unknown): number {
  const why = error instanceof Error ? (addSources(error).stack ?? error.message) : String(error);
  process.stderr.write(`kv-server: ${error instanceof QuorateError ? `${error.message} [${error.code}]` : why}\n`);
  return exitCodeOf(error);
}

async function run(options: { config?: string; logLevel?: string }): Promise<number> {
  collectLessOften({ adapts: true });
  // Without launch.sh, derive the memory size from the heap option, by inverting launch.sh's rule.
  const heapBytes = heapOptionBytes();
  if (heapBytes !== null) process.env.QUORATE_MEMORY_MIB ??= String(Math.ceil(memoryFor(heapBytes) / 2 ** 20));
  const flags = options.logLevel === undefined ? {} : { logLevel: options.logLevel };
  const code = await serve({ config: loadServerConfig(options.config ?? null, { flags }), service: kvService });
  served = true;
  return code;
}

function program(done: (code: number) => void): Command {
  const command = new Command("kv-server")
    .description("Runs one replica of a Quorate cluster in the foreground.")
    .version(versionText(BUILD))
    .exitOverride()
    .option("--config <file>", CONFIG_HELP)
    .option("--log-level <level>", "trace, debug, info, warn, error, fatal or silent")
    .addHelpText(
      "after",
      `
Also:
  kv-server config validate --config <file>  checks node.yaml and the files it refers to; changes nothing
  kv-server health --config <file> [--ready] asks the running replica for /livez or /readyz; exit code 0 or 1

Each setting of node.yaml has an environment variable that overrides it:
${SETTINGS.map(({ name, variable }) => `  ${variable.padEnd(28)} ${name}`).join("\n")}

Environment:
  QUORATE_CONFIG               the same as --config, which takes precedence
  QUORATE_MEMORY_MIB           the memory for the whole process, in MiB; by default that of the machine or container
  QUORATE_HEAP_MIB             the heap for keys, in MiB; by default three quarters of that memory beyond 256 MiB
  QUORATE_REPLICAS_HERE        how many replicas share the memory and cores of the machine or container
  QUORATE_STOP_ON_STDIN_END=1  stop when stdin is closed, as on SIGTERM

Examples:
  kv init --replicas 4 --dir .kv
  kv-server --config .kv/replica-0/node.yaml
  kv-server config validate --config .kv/replica-0/node.yaml`,
    )
    .action(async (options: { config?: string; logLevel?: string }) => done(await run(options)));
  return command;
}

function addressWarnings({ addresses, replica, listenHost }: ServerConfig, view: View): string[] {
  const members = view.members.map((member) => (addresses ? reachedAt(addresses, view, member) : member));
  const self = members.find(({ id }) => id === replica);
  const fault = self && addressFault({ self, members, bound: listenHost ?? self.host });
  return fault ? [fault] : [];
}

function configProgram(): Command {
  const validate = new Command("validate")
    .description("Checks the configuration files without starting the replica or changing anything.")
    .exitOverride()
    .option("--config <file>", CONFIG_HELP)
    .action(async ({ config: file }: { config?: string }) => {
      const config = loadServerConfig(file ?? null);
      const view = newestViewBeside(config);
      for (const warning of [...(config.warnings ?? []), ...addressWarnings(config, view)]) {
        process.stderr.write(`kv-server: warning: ${warning}\n`);
      }
      // The replica may run as another user, so this user's permissions say nothing.
      refuseUnusable(config.dataDir, () => undefined);
      await refuseOtherData(config);
      for (const warning of await checkOriginFile(config)) process.stderr.write(`kv-server: warning: ${warning}\n`);
      if (config.tls) checkCertificate(config.tls, Date.now());
      const place = memberOf(view, config.replica) ? `of ${view.n}, f=${view.f}` : `(not a member of view ${view.id})`;
      process.stdout.write(
        `${config.file || "the environment"} is valid: replica ${config.replica} ${place}, data in ${config.dataDir}\n`,
      );
    });
  return new Command("kv-server config").description("Inspects a configuration.").exitOverride().addCommand(validate);
}

/** Container engines treat exit code 1 as "unhealthy", and reserve 2. */
async function health(argv: readonly string[]): Promise<number> {
  const { config, ready } = new Command("kv-server health")
    .description("Checks whether the replica on this machine is running. Exits with 0 if it is, and with 1 otherwise.")
    .exitOverride()
    .option("--config <file>", CONFIG_HELP)
    .option("--ready", "also check that it is voting and has a quorum")
    .parse([...argv], { from: "user" })
    .opts<{ config?: string; ready?: true }>();
  try {
    const { ok, text } = await probe(loadServerConfig(config ?? null), ready ? "/readyz" : "/livez");
    process.stdout.write(`${text}\n`);
    return ok ? 0 : 1;
  } catch (error) {
    complain(error);
    return 1;
  }
}

async function main(argv: readonly string[]): Promise<number> {
  try {
    if (argv[0] === "health") return await health(argv.slice(1));
    if (argv[0] === "config") {
      await configProgram().parseAsync(argv.slice(1), { from: "user" });
      return 0;
    }
    let code = 0;
    await program((result) => {
      code = result;
    }).parseAsync([...argv], { from: "user" });
    return code;
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : EXIT_USAGE;
    return complain(error);
  }
}

process.on("uncaughtExceptionMonitor", addSources);
let lostOutput = false;
completeStdoutWrites((error) => {
  if (!lostOutput) process.stderr.write(`kv-server: cannot write to stdout ${systemCause(error)}\n`);
  lostOutput = true;
});
// A replica does not depend on its ready line, and must not be restarted because of it.
void main(process.argv.slice(2)).then((code) => process.exit(code === 0 && lostOutput && !served ? 1 : code));

/** Whether a replica has run in this process. Only then does build/start-program.ts cache the compiled code. */
export function isTypical(): boolean {
  return served;
}
