/**
 * One call takes effect at most once, and never if its caller was told that it was not executed (protocol section 3).
 * `exactly-once.ts` cannot see this: a write that the SDK sends again in a new session is another request. Calls with
 * the same command of the same client cannot be told apart in the log, so they are counted.
 */
import { hex, latin1 } from "../../../protocol/base/bytes.ts";
import { decodeStoreResult } from "../../../protocol/store/store-commands.ts";
import { Violation } from "../contract.ts";
import type { Called, RunObserver } from "./events.ts";
import type { ExecutedChange, ExecutedCommand, ReplayListener } from "./replay.ts";

const COMMAND_BYTES_SHOWN = 40;

interface Account {
  /** Those that may have been executed. */
  calls: number;
  readonly instances: number[];
}

export class CallsOnceChecker implements RunObserver, ReplayListener {
  readonly #accounts = new Map<string, Account>();

  called(call: Called): void {
    const name = nameOf(call);
    const account = this.#accounts.get(name) ?? { calls: 0, instances: [] };
    this.#accounts.set(name, account);
    account.calls++;
  }

  notExecuted(call: Called): void {
    const account = this.#accounts.get(nameOf(call)) as Account;
    account.calls--;
    judge(call, account);
  }

  ran(executed: ExecutedCommand, changes: readonly ExecutedChange[]): void {
    const account = this.#accounts.get(nameOf(executed));
    if (!account || (changes.length === 0 && decodeStoreResult(executed.result).type !== "leaseGranted")) return;
    account.instances.push(executed.instance);
    judge(executed, account);
  }
}

function nameOf({ client, command }: Called): string {
  return client + latin1(command);
}

function judge({ client, command }: Called, { calls, instances }: Account): void {
  if (instances.length <= calls) return;
  const words = latin1(command.subarray(0, COMMAND_BYTES_SHOWN))
    .replace(/[^!-~]+/g, " ")
    .trim();
  const what = `the command "${words}" of client ${hex(client).slice(0, 8)}`;
  const effects = `takes effect in instances ${instances.join(", ")}`;
  throw new Violation("calls-once", `${what} ${effects}; calls that may have been executed: ${calls}`);
}
