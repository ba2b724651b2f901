/**
 * The order of the test files. Slow ones start first, so that the run does not end with one of them alone. Integration tests often wait and
 * searches never do, so they take turns.
 */
import { BaseSequencer, type TestSpecification } from "vitest/node";

/** Vitest sorts by the durations of its last run. A clean checkout has none, so the slowest files are named here. */
const SLOWEST = /\/(?:(?:upgrade|lost-data|help-examples|views)\.long|simulation\/(?:run|rights\.long))\.test\.ts$/;
const SEARCH = /\/unit\/simulation\/|\/(?:recorded|[a-z-]+\.property)\.test\.ts$/;

const rankOf = ({ moduleId }: TestSpecification): number =>
  SLOWEST.test(moduleId) ? 0 : moduleId.endsWith(".long.test.ts") ? 1 : 2;

export class SlowestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = (await super.sort(files)).sort((one, other) => rankOf(one) - rankOf(other));
    const waiting = sorted.filter(({ moduleId }) => moduleId.includes("/test/integration/"));
    const searches = sorted.filter(({ moduleId }) => SEARCH.test(moduleId));
    const inTurn = waiting.flatMap((file, at) => [file, ...searches.slice(at, at + 1)]);
    return [...new Set([...inTurn, ...searches, ...sorted])];
  }
}
