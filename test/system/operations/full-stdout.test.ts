// Tier: system
/**
 * Exit code 0 means that all output was written. A limit on the file size stands in for a disk that fills: both cause a
 * short write.
 */
import { statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { buildProgram } from "../../../cli/program.ts";
import { allCommands } from "../../support/all-commands.ts";
import { TestCluster } from "../../support/cluster.ts";
import { compiled, Program } from "../../support/programs.ts";
import { testIo } from "../../unit/cli/streams.ts";

/** Large enough for temporary files. The output file is sparse. */
const LIMIT_KIB = 64 * 1024;

const PRINTING = [
  ...["simple", "json", "table", "raw"].map((format) => `get key -o ${format}`),
  ...["range", "list", "count", "history key", "watch key --from-revision 1", "export", "txn <txn"],
  ...["put b 1", "cas c 1 --expect absent", "delete b", "lease grant 600", "lease list"],
  ...["append entries/ value", "increment counter"],
  ...[
    "snapshot save -",
    "snapshot verify backup",
    "snapshot dump backup",
    "import backup",
    "restore backup --prefix k --dry-run",
  ],
  ...["receipt key", "verify receipt", "audit check archive", "audit log archive"],
  ...[
    "status",
    "view show",
    "retention show",
    "whoami",
    "id",
    "party fingerprint",
    "client list",
    "name list",
    "rule list",
  ],
  ...["proposal list", "proposal log", "proposal show $PROPOSAL", "proposal export $PROPOSAL -"],
  ...["client limit 5000 --sign-only -", "sign - --yes <proposal", "client-key new.key", "admin-key new-admin.key"],
  ...["bench --seconds 1 --warmup 0 --rounds 1 --keys 1", "completion bash", "--help"],
];
/** These print only that they are ready or done. */
const WITHOUT_DATA = ["lock", "dev", "init", "ui", "recover", "etcd", "compact", "leader", "offer", "mirror"];

test("every command that prints data fails if its file takes only a part of a write", {
  timeout: 360_000,
}, async () => {
  const names = buildProgram(testIo(), () => {}, allCommands).commands.map((command) => command.name());
  expect(names.filter((name) => !PRINTING.some((line) => line.split(" ")[0] === name)).toSorted()).toEqual(
    WITHOUT_DATA.toSorted(),
  );

  const cluster = await TestCluster.start({ replicas: 1, clients: "listed" });
  const at = (name: string): string => join(cluster.folder, name);
  const prepare = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await cluster.kv([...args, "--timeout", "60s"]);
    expect(code, stderr).toBe(0);
    return stdout;
  };
  await prepare("put", "key", "value", "--receipt", at("receipt"));
  await prepare("name", "set", "0=alice");
  const { id } = JSON.parse(await prepare("client", "limit", "50000", "--propose", "-o", "json"));
  await prepare("proposal", "export", id, at("proposal"));
  await prepare("snapshot", "save", at("backup"));
  await prepare("audit", "follow", at("archive"), "--once");
  writeFileSync(at("txn"), "\nget key\n\n");
  writeFileSync(at("out"), "");

  const env = { KV_CLUSTER: cluster.clusterPath, KV_TIMEOUT: "60s", PROPOSAL: id };
  const check = async (path: URL, line: string, code: number): Promise<void> => {
    truncateSync(at("out"), LIMIT_KIB * 1024 - 1);
    const script = `ulimit -f ${LIMIT_KIB}; exec "$0" "$1" ${line} >>out`;
    const program = new Program("bash", ["-c", script, process.execPath, fileURLToPath(path)], {
      env,
      cwd: cluster.folder,
    });
    const outcome = [(await program.exited).code, program.stderr, statSync(at("out")).size];
    expect
      .soft(outcome, line)
      .toEqual([code, expect.stringContaining("cannot write to stdout (EFBIG)"), LIMIT_KIB * 1024]);
    expect.soft(program.stderr, line).not.toContain("saved");
  };
  for (const line of PRINTING) await check(compiled("cli/main"), line, 2);
  for (const line of ["config validate", "health"])
    await check(compiled("server/main"), `${line} --config "${join(cluster.home(0), "node.yaml")}"`, 1);
});
