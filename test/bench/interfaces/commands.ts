/** The tasks through `kv` and `etcdctl`, each as a whole process. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { run } from "../../support/programs.ts";
import { copiesOf, entryOf, type Input, type Interface, swappingTasks, together } from "./tasks.ts";

const WAIT_MS = 120_000;

function programOf(file: string, before: readonly string[]) {
  return async (args: readonly string[], stdin = ""): Promise<string> => {
    const { code, stdout, stderr } = await run(file, [...before, ...args], { stdin, timeoutMs: WAIT_MS });
    assert.equal(code, 0, `${args[0]}: ${stderr}`);
    return stdout;
  };
}

const linesOf = (text: string): number => text.split("\n").length - 1;
const putsOf = ({ group }: Pick<Input, "group">): string =>
  group.map(([key, value]) => `put ${key} "${value}"\n`).join("");

export function openKv(program: string, cluster: string): Interface {
  const kv = programOf(process.execPath, [program, "--cluster", cluster, "--timeout", "1m"]);
  const record = ([key, value]: readonly string[]): string => `${JSON.stringify({ key, value })}\n`;
  return {
    close: () => undefined,
    tasks: {
      get: async ({ one }) => assert((await kv(["get", one[0]])).includes(one[1])),
      put: ({ one }) => kv(["put", one[0], "--file", "-"], one[1]),
      transaction: (input) => kv(["txn"], `if ${input.one[0]} exists\n${putsOf(input)}`),
      list: async ({ prefix, pairs }) => assert.equal(linesOf(await kv(["range", "--prefix", prefix])), pairs.length),
      watch: ({ prefix, pairs, revision }) =>
        kv(["watch", "--prefix", prefix, "--from-revision", String(revision), "--count", String(pairs.length)]),
      lock: ({ contenders }) => together(contenders, () => kv(["lock", "lock", "--", "true"])),
      increment: ({ contenders }) => together(contenders, () => kv(["increment", "counter"])),
      append: (input) => together(input.contenders, () => kv(["append", "log/", "--file", "-"], entryOf(input))),
      release: (input) =>
        together(input.contenders, () => {
          const value = `"${entryOf(input)}"`;
          return kv(
            ["txn"],
            `increment pkg/elm\nput pkg/elm/${crypto.randomUUID()} ${value}\nappend releases/ ${value}\n`,
          );
        }),
      import: (input) => kv(["import", "-"], copiesOf(input).map(record).join("")),
      export: async ({ prefix, pairs }) => assert(linesOf(await kv(["export", "--prefix", prefix])) >= pairs.length),
    },
  };
}

/** It has no import. */
export function openEtcdctl(program: string, url: string): Interface {
  const before = [`--endpoints=${url}`, "--command-timeout=1m"];
  const etcdctl = programOf(program, before);
  return {
    close: () => undefined,
    tasks: {
      get: async ({ one }) => assert((await etcdctl(["get", one[0]])).includes(one[1])),
      put: ({ one }) => etcdctl(["put", one[0]], one[1]),
      transaction: async (input) =>
        assert.match(await etcdctl(["txn"], `version("${input.one[0]}") > "0"\n\n${putsOf(input)}\n\n`), /^SUCCESS/),
      list: async ({ prefix, pairs }) =>
        assert.equal(linesOf(await etcdctl(["get", "--prefix", prefix])), 2 * pairs.length),
      async watch({ prefix, pairs, revision }) {
        // It never ends by itself. Each change has three lines.
        const args = [...before, "watch", "--prefix", prefix, `--rev=${revision}`];
        const watch = spawn(program, args, { stdio: ["ignore", "pipe", "ignore"], timeout: WAIT_MS });
        let left = 3 * pairs.length;
        for await (const text of watch.stdout.setEncoding("latin1")) {
          left -= linesOf(text);
          if (left <= 0) break;
        }
        watch.kill("SIGKILL");
        assert.equal(left, 0);
      },
      lock: ({ contenders }) => together(contenders, () => etcdctl(["lock", "lock", "true"])),
      export: async ({ prefix, pairs }) =>
        assert((await etcdctl(["get", "--prefix", prefix, "-w", "json"])).includes(`"count":${pairs.length}`)),
      ...swappingTasks({
        async read(key) {
          const [found] = JSON.parse(await etcdctl(["get", key, "-w", "json"])).kvs ?? [];
          return { value: Number(atob(found?.value ?? "")), modRevision: found?.mod_revision ?? 0 };
        },
        swap: async (key, modRevision, group) =>
          (await etcdctl(["txn"], `mod("${key}") = "${modRevision}"\n\n${putsOf({ group })}\n\n`)).startsWith(
            "SUCCESS",
          ),
      }),
    },
  };
}
