/** The logger of a replica. `pino` has this interface. */
export interface DriverLogger {
  info(detail: Readonly<Record<string, unknown>>, message: string): void;
  warn(detail: Readonly<Record<string, unknown>>, message: string): void;
  error(detail: Readonly<Record<string, unknown>>, message: string): void;
  /** Explains decisions. Called only if the setting `logLevel` is `debug` or `trace`. */
  debug?(detail: Readonly<Record<string, unknown>>, message: string): void;
  /** Receives the inputs and effects of the protocol. Called only if the setting `logLevel` is `trace`. */
  trace?(detail: Readonly<Record<string, unknown>>, message: string): void;
}

export type Log = DriverLogger["info"];

/**
 * Returns `logger` without the methods that `level` disables, so that `logger.debug?.(…)` does not even evaluate its
 * arguments. A program's logger may have them regardless of the level, as `console` does.
 */
export function limitToLevel(logger: DriverLogger, level: string): DriverLogger {
  const limited: DriverLogger = {
    info: (detail, message) => logger.info(detail, message),
    warn: (detail, message) => logger.warn(detail, message),
    error: (detail, message) => logger.error(detail, message),
  };
  const traces = level === "trace";
  if ((traces || level === "debug") && typeof logger.debug === "function") limited.debug = logger.debug.bind(logger);
  if (traces && typeof logger.trace === "function") limited.trace = logger.trace.bind(logger);
  return limited;
}
