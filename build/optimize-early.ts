/**
 * The build puts this at the head of `kv-server`. It changes when V8 optimizes a function (decision 075): most of a
 * replica's code runs once for each instance, so with few clients it would stay unoptimized for many seconds.
 *
 * It must run before start-program.ts reads the code cache, which V8 accepts only with the options of the run that
 * wrote it.
 */
import { setFlagsFromString } from "node:v8";

const { v8_enable_maglev: hasMaglev } = process.config.variables as { readonly v8_enable_maglev?: number };

// Maglev is V8's quick optimizing compiler, which Node.js lacks on some processors. Without it, TurboFan must not wait.
if (hasMaglev) {
  setFlagsFromString("--invocation-count-for-maglev=30");
  setFlagsFromString("--minimum-invocations-after-ic-update=5");
  setFlagsFromString("--invocation-count-for-turbofan=30000");
}
