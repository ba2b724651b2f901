// Prints "N passed, N failed[, N skipped]" from the JSON report of the test run; fails if there is none.
import { readFileSync } from "node:fs";

function counted(file) {
  let report;
  try {
    report = JSON.parse(readFileSync(file, "utf8"));
  } catch {
    console.log("the test run left no report: it ended before any test ran");
    return { passed: 0, failed: 1, skipped: 0 };
  }
  const brokenSuites = report.testResults.filter((one) => one.status === "failed" && one.assertionResults.length === 0);
  return {
    passed: report.numPassedTests,
    failed: report.numFailedTests + brokenSuites.length,
    skipped: report.numPendingTests + report.numTodoTests,
  };
}

const { passed, failed, skipped } = counted(process.argv[2]);
console.log(`${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ""}`);
process.exit(failed > 0 || passed === 0 ? 1 : 0);
