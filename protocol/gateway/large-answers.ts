/**
 * A client says that it accepts answers to watches with more than `WATCH_CHANGES_MAX` changes (docs/internals/store.md, "Watches"). For this, it asks
 * for view links with a special value instead of the number of a view. Gateways do not answer this, but older gateways send an empty
 * answer. Clients of earlier releases never send this value, and cannot read such large answers.
 */
export const LARGE_ANSWERS_ACCEPTED = 0xffff_fffc;
