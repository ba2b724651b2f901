/** A span of the monotonic clock. */
export interface Period {
  readonly fromUs: number;
  readonly untilUs: number;
}

export function overlapUs(period: Period | null, fromUs: number, untilUs: number): number {
  return period ? Math.max(0, Math.min(period.untilUs, untilUs) - Math.max(period.fromUs, fromUs)) : 0;
}

export function cutOff(period: Period | null, atUs: number): Period | null {
  return period && { fromUs: period.fromUs, untilUs: Math.min(period.untilUs, atUs) };
}
