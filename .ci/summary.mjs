// `summary.mjs REPORT EXIT_CODE` prints "N passed, N failed" for a test run. An unexpected skip counts as a failure.
import { existsSync, readFileSync } from "node:fs";

const ALLOWED_SKIPS = [
  // CI does not install these shells.
  /\/completion\.test\.ts > .*(?:fish: |zsh )/,
  // A plain clone lacks the public test data (test/support/public-data.ts).
  /\(skipped: the test data ".+" is missing\)/,
];

const [report, exitCode] = process.argv.slice(2);
const files = existsSync(report) ? JSON.parse(readFileSync(report, "utf8")).testResults : [];
let passed = 0;
let failed = 0;
for (const file of files) {
  if (file.status === "failed" && file.assertionResults.length === 0) failed++;
  for (const { status, fullName } of file.assertionResults) {
    const name = `${file.name} > ${fullName}`;
    if (status === "passed") passed++;
    else if (status === "failed") failed++;
    else if (ALLOWED_SKIPS.some((pattern) => pattern.test(name))) console.log(`allowed skip: ${name}`);
    else {
      console.log(`unexpected skip: ${name}`);
      failed++;
    }
  }
}
if (failed === 0 && (exitCode !== "0" || passed === 0)) {
  console.log("the run failed outside any test");
  failed = 1;
}
console.log(`${passed} passed, ${failed} failed`);
process.exitCode = failed > 0 ? 1 : 0;
