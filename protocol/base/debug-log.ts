/**
 * How pure code explains a decision; undefined unless the log level is `debug` or `trace`. It is not an effect, because
 * effects schedule work, and the log level must not change what a replica does. `message` is one of a fixed set of
 * texts, by which lines are rate-limited. `detail` never has keys, values or secrets.
 */
export type DebugLog = ((detail: Readonly<Record<string, unknown>>, message: string) => void) | undefined;
