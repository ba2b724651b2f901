/*
 * Sizes (protocol section 1), rule names and witnesses for all models. Parameters: CFT (0 or 1), N, F, WITNESSES, and
 * WITHOUT, a rule to remove. Spin cannot compile a d_step that ends with a loop, so a `skip` follows such loops.
 */

#define ONE_WRITE 1
#define TWO_PHASES 2
#define JOURNAL_ACCEPT 3
#define JOURNAL_DECISION 4
#define JOURNAL_REGENCY 5
#define ENOUGH_STOPDATA 6
#define VALID_CERTIFICATE 7
#define NEWEST_INSTANCE 8
#define NEWEST_REGENCY 9
#define ABOVE_SYNC 10
#define ABSTAIN 11
#define EARLY_AFTER_ACCEPT 12
#define ONE_SYNC 13
#define ONE_SYNC_AFTER_CLEAN_STOP 14
#define ONE_SYNC_AFTER_RECOVERY 15
#define CLEAN_STOP_KNOWS 16
#define ERASE_CLEAN_STOP 17
#define PASSIVE 18
#define ENOUGH_ANSWERS 19
#define ENOUGH_ANSWERS_AFTER_RESTART 20
#define ONE_BEYOND 21
#define NEWER_RECORD 22
#define EXECUTED 23
#define REGENCY_FLOOR 24
#define CLAIM 25
#define ACCEPT_IN_REGENCY 26
#define JOURNAL_STOP 27
#define BOUNDED_STOP 28
#define REPLAY_FIRST 29
#define JOURNAL_BEFORE_EXECUTION 30
#define FRESH_ANSWERS 31
#define JOINER_ANSWERS 32
#define JOINER_BEFORE_END 33
#define HAS(rule) (WITHOUT != rule)

#if CFT
#define Q (N / 2 + 1)
#define W 1
#define REMEMBERERS (N - Q + 1)
#else
#define Q ((N + F) / 2 + 1)
#define W (F + 1)
#define REMEMBERERS (N - Q + F)
#endif
#define ANSWERS_AT_FIRST (REMEMBERERS - !HAS(ENOUGH_ANSWERS))
#define ANSWERS_AFTER_RESTART (HAS(ENOUGH_ANSWERS_AFTER_RESTART) -> ANSWERS_AT_FIRST : N - F - 1)

#define BIT(k) (1 << (k))
#define IN(k, set) ((set) >> (k) & 1)
#define MAX(a, b) ((a) > (b) -> (a) : (b))

/*
 * Asserts that `condition` never holds, which must fail: check.ts expects this violation, and lets the search continue.
 * `name` is a hidden variable, so it is not part of the state and reports each witness once. Only valid in a d_step,
 * whose undo leaves it set.
 */
inline witness(name, condition) {
  if
  :: WITNESSES && !name && (condition) -> name = 1; assert(!name)
  :: else
  fi
}
