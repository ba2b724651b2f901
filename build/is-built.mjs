// Exit code 0 lets `prepare` skip the build. npm runs `prepare` also for each `npx kv` in a checkout, which should use the build that is
// there. Plain JavaScript, so that it starts quickly.
import { existsSync } from "node:fs";

// The build writes this file last.
const isComplete = existsSync(new URL("../dist/LICENSES.txt", import.meta.url));
process.exit(process.env.npm_command === "exec" && isComplete ? 0 : 1);
