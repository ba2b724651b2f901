/** A short buffer keeps its whole pool alive. The bounds on queues and caches allow for 8 KiB, not Node's 64 KiB. */
export function useSmallPool(): void {
  Buffer.poolSize = 8 * 1024;
}
