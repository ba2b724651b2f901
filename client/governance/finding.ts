/** What a review reports. */

/** Something that an approver must know. `code` is stable, and `text` is one line that is safe to print. */
export interface Finding {
  readonly code: string;
  readonly text: string;
}
