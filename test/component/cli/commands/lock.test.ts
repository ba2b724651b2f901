// Tier: component
/** `kv lock`: its command runs only while the lock is held, in real processes. */
import { existsSync, readFileSync } from "node:fs";
import { afterEach, describe, expect, test, vi } from "vitest";
import type { BytesKv } from "../../../../cli/cluster/session.ts";
import { type LockTask, runHolding } from "../../../../cli/commands/lock.ts";
import { readTxn } from "../../../../cli/commands/txn.ts";
import { interruptible } from "../../../../cli/terminal/interrupt.ts";
import { Lease } from "../../../../client/base/lease.ts";
import { Lock } from "../../../../client/locking/lock.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { QuorateError } from "../../../../protocol/base/errors.ts";
import { isRunning } from "../../../support/programs.ts";
import { folderPerTest, testIo } from "../../../unit/cli/streams.ts";

const folder = folderPerTest();
afterEach(() => {
  vi.restoreAllMocks();
});

const ABORTED = new QuorateError("ABORTED", "aborted by the caller's signal");

/** A client that acquires the lock when `free` resolves. Aborting `over` simulates losing the lock. */
function client(free: Promise<void> | null = null) {
  const over = new AbortController();
  const released = vi.fn(async () => {});
  const lease = new Lease(
    { id: "00000000075bcd15", seconds: 30, safeUntil: performance.now() + 600_000, over },
    released,
  );
  const key = utf8(`reports/${lease.id}-1`);
  const held = new Lock({ key, lease, ownLease: true }, 17n, released);
  const lock: BytesKv["lock"] = async (_, { signal } = {}) => {
    await Promise.race([free, new Promise((_, reject) => signal?.addEventListener("abort", () => reject(ABORTED)))]);
    return held;
  };
  const tryLock: BytesKv["tryLock"] = async () => (free ? null : held);
  return { over, released, kv: { lock, tryLock } };
}

const never = new Promise<void>(() => {});
const waitOf = (ms: number) => ({ wait: { ms, until: performance.now() + ms } });

function run(script: string, { kv }: ReturnType<typeof client>, task: Partial<LockTask> = {}, terminal = false) {
  const io = testIo({ env: { ...process.env, OUT: folder.in("out") }, terminal });
  const words = ["sh", "-c", script];
  return {
    io,
    ended: interruptible((signals) => runHolding(kv, io, { name: "reports", words, globals: {}, signals, ...task })),
  };
}

const written = (): string => (existsSync(folder.in("out")) ? readFileSync(folder.in("out"), "utf8") : "");
const until = (text: string) => vi.waitFor(() => expect(written()).toContain(text), { timeout: 20_000 });

describe("kv lock running a command", () => {
  test("passes it the fencing token, and a kv txn condition that the lock is held, in environment variables", async () => {
    const it = client();
    const { ended } = run(`printf '%s\\n%s' "$KV_FENCING_NUMBER" "$KV_LOCK_HELD" >"$OUT"; exit 3`, it);
    expect(await ended).toBe(3);
    expect(it.released).toHaveBeenCalledOnce();
    const [number, held] = written().split("\n");
    expect(number).toBe("17");
    const { conditions } = readTxn(utf8(`${held}\nput last-report 42`));
    const key = utf8("reports/00000000075bcd15-1");
    expect(conditions).toEqual([{ of: key, target: "createRevision", relation: "=", operand: 17n }]);
  });

  test("exits with 127 and releases the lock if the command does not exist", async () => {
    const it = client();
    const { io, ended } = run("", it, { words: ["no-such-program"] });
    expect(await ended).toBe(127);
    expect(io.err()).toBe("kv: the command no-such-program was not found\n");
    expect(it.released).toHaveBeenCalledOnce();
  });

  test.each([
    ["without a terminal", false],
    ["on a terminal", true],
  ])("terminates the command when the lock may have been lost, %s", async (_, terminal) => {
    const it = client();
    const { ended } = run(
      `trap 'echo ended >>"$OUT"; exit 0' TERM; echo begun >"$OUT"; while :; do sleep 0.01; done 2>/dev/null`,
      it,
      {},
      terminal,
    );
    const refused = expect(ended).rejects.toMatchObject({
      exitCode: 4,
      message:
        "the lock may have been lost, so the command was terminated: no renewal succeeded in time [LEASE_NOT_FOUND]",
    });
    await until("begun");
    it.over.abort(new QuorateError("LEASE_NOT_FOUND", "no renewal succeeded in time"));
    await refused;
    expect(written()).toBe("begun\nended\n");
  });

  test("kills the command and its children if they ignore SIGTERM after the lock is lost", async () => {
    const it = client();
    const { ended } = run(
      `trap 'echo asked >>"$OUT"' TERM; sh -c 'trap "" TERM; echo $$ >"$OUT"; exec sleep 600' & while :; do sleep 0.01; done 2>/dev/null`,
      it,
    );
    const refused = expect(ended).rejects.toMatchObject({ exitCode: 4 });
    await until("\n");
    const childPid = Number(written());
    it.over.abort(new QuorateError("LEASE_NOT_FOUND", "lost"));
    await until("asked");
    const now = performance.now.bind(performance);
    vi.spyOn(performance, "now").mockImplementation(() => now() + 5_000);
    await refused;
    expect(isRunning(childPid)).toBe(false);
  });

  test.each([
    ["in the background", "sleep 60", true],
    ["with an empty environment", "env -i sleep 60", false],
  ])("ends a child process started %s before releasing the lock", async (_, program, terminal) => {
    const it = client();
    it.released.mockImplementation(async () => expect(isRunning(Number(written()))).toBe(false));
    const { io, ended } = run(`${program} & echo $! >"$OUT"; sleep 0.2`, it, {}, terminal);
    expect([await ended, io.err()]).toEqual([0, expect.stringContaining(`terminating ${Number(written())}, which`)]);
    expect(it.released).toHaveBeenCalledOnce();
  });

  test.skipIf(process.platform !== "linux").each([
    ["leaves its setsid daemon running after the command exits", "exit 0", false, 0],
    ["leaves its setsid daemon running after the command exits on a terminal", "exit 0", true, 0],
    ["leaves its setsid daemon running after the command fails", "exit 7", false, 7],
    ["kills its setsid daemon if a signal kills the command", "kill -KILL $$", false, 137],
  ])("%s", async (_, last, terminal, code) => {
    const daemon = `setsid sh -c 'echo $$; exec sleep 60 >/dev/null' &`;
    const { ended } = run(`daemon=$(${daemon}); sleep 60 & echo $daemon $! >"$OUT"; ${last}`, client(), {}, terminal);
    expect(await ended).toBe(code);
    const running = written()
      .split(" ")
      .map(Number)
      .map((pid) => isRunning(pid) && process.kill(pid, "SIGKILL"));
    expect(running).toEqual([code !== 137, false]);
  });

  test.skipIf(process.platform !== "linux").each(["nohup", "env _=/usr/bin/nohup"])(
    'does not kill a daemon that the command started with "%s"',
    async (start) => {
      const daemon = `${start} sh -c 'echo $$; exec sleep 60 >/dev/null' &`;
      expect(await run(`echo $(${daemon}) >"$OUT"`, client()).ended).toBe(0);
      const pid = Number(written());
      expect(pid > 0 && isRunning(pid) && process.kill(pid, "SIGKILL")).toBe(true);
    },
  );

  test("forwards SIGTERM to the command and waits for it to exit", async () => {
    const it = client();
    const before = process.listenerCount("SIGTERM");
    const { ended } = run(`trap 'exit 9' TERM; echo begun >"$OUT"; while :; do sleep 0.01; done 2>/dev/null`, it);
    await until("begun");
    process.emit("SIGTERM");
    expect(await ended).toBe(9);
    expect(it.released).toHaveBeenCalledOnce();
    expect(process.listenerCount("SIGTERM")).toBe(before);
  });
});

describe("kv lock waiting for the lock", () => {
  test("stops on Ctrl-C without running the command", async () => {
    const { ended } = run('echo begun >"$OUT"', client(never));
    process.emit("SIGINT");
    expect([await ended, written()]).toEqual([null, ""]);
  });

  test.each([
    [0, "another client has the lock"],
    [30, "another client still has the lock after 30 ms"],
  ])("gives up on a held lock after --wait %i ms, but acquires a free one", async (ms, message) => {
    await expect(run('echo begun >"$OUT"', client(never), waitOf(ms)).ended).rejects.toMatchObject({
      exitCode: 3,
      message,
    });
    expect(written()).toBe("");
    expect(await run("exit 7", client(), waitOf(ms)).ended).toBe(7);
  });

  test("reports an outage during --wait as QUORUM_UNAVAILABLE, not as a held lock", async () => {
    const it = client(never);
    it.kv.tryLock = () => Promise.reject(new QuorateError("QUORUM_UNAVAILABLE", "nobody is there"));
    await expect(run("", it, waitOf(30)).ended).rejects.toMatchObject({ code: "QUORUM_UNAVAILABLE" });
  });
});

test("kv lock reports a failed release and still exits with the command's code", async () => {
  const it = client();
  it.released.mockRejectedValue(new QuorateError("TIMEOUT", "no answer\u001b"));
  const { io, ended } = run("exit 5", it);
  expect(await ended).toBe(5);
  expect(io.err()).toBe("kv: failed to release the lock, so it remains held for up to 30 s: no answer\\x1b\n");
});

describe("kv lock --conflict-exit-code", () => {
  test.each([
    [0, 0, "has the lock"],
    [75, 1, "still has the lock after 1 ms"],
  ])("exits with %i if another client has the lock after %i ms", async (conflictExitCode, ms, text) => {
    const { io, ended } = run('echo ran >"$OUT"', client(never), { ...waitOf(ms), conflictExitCode });
    expect([await ended, io.err(), written()]).toEqual([conflictExitCode, `kv: another client ${text}\n`, ""]);
  });

  test("does not apply if the cluster stopped answering during the wait", async () => {
    const it = client(never);
    const outage = new QuorateError("QUORUM_UNAVAILABLE", "no quorum");
    it.kv.tryLock = vi.fn().mockResolvedValueOnce(null).mockRejectedValue(outage);
    vi.spyOn(performance, "now").mockReturnValue(0);
    await expect(run("true", it, { ...waitOf(1), conflictExitCode: 0 }).ended).rejects.toBe(outage);
  });

  test.each([0, 1])("does not apply if the cluster has not answered after %i ms", async (ms) => {
    const it = client(never);
    it.kv.tryLock = () => Promise.reject(new QuorateError("QUORUM_UNAVAILABLE", "no quorum"));
    const { ended } = run("true", it, { ...waitOf(ms), conflictExitCode: 0 });
    await expect(ended).rejects.toMatchObject({ code: "QUORUM_UNAVAILABLE" });
  });
});
