// Tier: external
/**
 * The built SDK uses the `ws` of Bun 1.3. Node.js emulates Bun, with a `ws` that
 * has no event "upgrade".
 */
import { createRequire } from "node:module";
import { expect, onTestFinished, test } from "vitest";
import { TestCluster } from "../../../support/cluster.ts";
import { compiled, Program } from "../../../support/programs.ts";

test.each([
  ["1.3.5", "with", true],
  ["1.4.0", "without", false],
])("the SDK connects under an emulated Bun %s %s Bun's built-in ws module", async (version, _, expected) => {
  const cluster = await TestCluster.start({ replicas: 1 });
  const script = `
    let used = false;
    class WebSocket extends require(${JSON.stringify(createRequire(import.meta.url).resolve("ws"))}) {
      emit(event, ...args) {
        used = true;
        return event !== "upgrade" && super.emit(event, ...args);
      }
    }
    const { getBuiltinModule } = process;
    process.getBuiltinModule = (name) => (name === "ws" ? { WebSocket } : getBuiltinModule(name));
    process.versions.bun = "${version}";
    import(${JSON.stringify(compiled("client/index"))}).then(async ({ connect }) => {
      const kv = await connect({ cluster: "${cluster.clusterPath}", timeoutMs: 60000 });
      await kv.put("a", "1");
      console.log(used + " " + (await kv.get("a")).value);
      await kv.close();
    });`;
  const program = new Program(process.execPath, ["-e", script], { cwd: cluster.folder });
  onTestFinished(() => program.signal("SIGKILL"));
  expect([(await program.exited).code, program.stdout, program.stderr]).toEqual([0, `${expected} 1\n`, ""]);
});
