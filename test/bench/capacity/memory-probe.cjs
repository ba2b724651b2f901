// Loaded into each process of `long-run`. Appends what remains after a full collection to a file named after the process.
const { appendFileSync, readdirSync } = require("node:fs");

require("node:v8").setFlagsFromString("--expose-gc");
const collect = require("node:vm").runInNewContext("gc");

if (require("node:worker_threads").isMainThread) {
  setInterval(() => {
    collect();
    collect();
    const { heapUsed, external } = process.memoryUsage();
    const { code_and_metadata_size, bytecode_and_metadata_size } = require("node:v8").getHeapCodeStatistics();
    const code = code_and_metadata_size + bytecode_and_metadata_size;
    const sample = { atMs: Date.now(), heapUsed, external, code, descriptors: readdirSync("/dev/fd").length };
    appendFileSync(`${process.env.QUORATE_TEST_SAMPLES}/${process.pid}`, `${JSON.stringify(sample)}\n`);
  }, 20_000).unref();
}
