/**
 * One program of a user, for the tests of recipes: `recipe-main.ts CLUSTER ROLE NAME`. It prints each step to stdout,
 * so that a test can freeze or kill it in the middle.
 */
import { connect, type Kv, op } from "quorate/client";
import { add, work } from "../../../examples/recipes/queue.ts";

/** Long enough that a busy machine does not end a lease, and short enough that a test can wait for the end of one. */
const LEASE_SECONDS = 20;
/** Longer than a test freezes a program. */
const TIMEOUT_MS = 120_000;

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const say = (line: string): void => void process.stdout.write(`${line}\n`);

/**
 * Writes its name and fencing number under `written` as long as it has the lock or the leadership, and never stops by
 * itself before that.
 */
async function writeWhileHeld(kv: Kv<string>, name: string, elected: boolean): Promise<void> {
  const lease = await kv.lease(LEASE_SECONDS);
  const lock = elected ? await kv.elect("job", name, { lease }) : await kv.lock("job", { lease });
  say(`holds ${lock.fencingNumber}`);
  for (let count = 1; ; count++) {
    const { succeeded } = await kv
      .txn()
      .if(lock.held)
      .do(op.put("written", `${lock.fencingNumber} ${name}`))
      .commit();
    if (!succeeded) break;
    say(`wrote ${count}`);
    await pause(20);
  }
  say(`refused, aborted=${lock.signal.aborted}`);
}

const ROLES: Readonly<Record<string, (kv: Kv<string>, name: string) => Promise<void>>> = {
  lock: (kv, name) => writeWhileHeld(kv, name, false),
  elect: (kv, name) => writeWhileHeld(kv, name, true),
  async produce(kv, name) {
    for (let count = 1; count <= 50; count++) {
      await add(kv.namespace("queue/"), `${name}-${count}`);
      await pause(20);
    }
    say("done");
  },
  async consume(kv, name) {
    const handle = async (item: string): Promise<string> => {
      say(`handles ${item}`);
      await pause(10);
      return `${item} by ${name}`;
    };
    for (;;) {
      const failed = (error: unknown): void => say(`begins again after: ${error}`);
      await work(kv.namespace("queue/"), handle, { leaseSeconds: LEASE_SECONDS }).catch(failed);
    }
  },
};

const [cluster = "", role = "", name = ""] = process.argv.slice(2);
const kv = await connect({ cluster, timeoutMs: TIMEOUT_MS });
await ROLES[role]?.(kv, name);
await kv.close();
