/**
 * Prints a line of progress every few seconds where there is no terminal, and the slowest files at the end if asked.
 */
import type { Reporter, TestModule, TestSpecification } from "vitest/node";

const LINE_MS = 5_000;

interface ProgressOptions {
  readonly showsProgress: boolean;
  /** How many of the slowest files to list. */
  readonly slowest: number;
  readonly print?: (line: string) => void;
  readonly nowMs?: () => number;
}

export function progressReporter(options: ProgressOptions): Reporter {
  const { showsProgress, slowest, print = console.log, nowMs = () => performance.now() } = options;
  const finished: { readonly file: string; readonly ms: number }[] = [];
  let [files, failed, begunMs, printedMs] = [0, 0, 0, 0];
  return {
    onTestRunStart(specifications: readonly TestSpecification[]) {
      [files, failed, begunMs, printedMs] = [specifications.length, 0, nowMs(), nowMs()];
      finished.length = 0;
    },
    onTestModuleEnd(module: TestModule) {
      const { duration, collectDuration } = module.diagnostic();
      finished.push({ file: module.relativeModuleId, ms: duration + collectDuration });
      if (!module.ok()) failed++;
      if (!showsProgress || nowMs() - printedMs < LINE_MS) return;
      printedMs = nowMs();
      const seconds = Math.round((printedMs - begunMs) / 1_000);
      print(`${seconds} s: ${finished.length} of ${files} files, ${failed} failed; last: ${module.relativeModuleId}`);
    },
    onTestRunEnd() {
      if (slowest > 0) print("Slowest files:");
      for (const { file, ms } of finished.toSorted((a, b) => b.ms - a.ms).slice(0, slowest))
        print(`${(ms / 1_000).toFixed(1).padStart(7)} s  ${file}`);
    },
  };
}
