/** A problem that an operator should look at. */
export interface Alarm {
  /** What is wrong; docs/operating/troubleshooting.md explains the codes. */
  readonly code: string;
  readonly detail: string;
  /** Milliseconds since 1970. */
  readonly sinceMs: number;
}
