/*
 * A replica that joins, and loses its journal before or after that (docs/internals/protocol/model.md). It checks "one
 * vote": the joiner never ends a recovery in the old view if it has voted in the new one. Members may lose their
 * journals, or lie; the joiner does not count towards their F. Parameters: those of common.pml, and LIAR.
 */
#include "common.pml"

#define ANSWERS (REMEMBERERS + !CFT - !HAS(JOINER_ANSWERS))
#define COUNT(set) (IN(0, set) + IN(1, set) + IN(2, set) + IN(3, set) + IN(4, set))
#define ENDED (COUNT(accepted | liars) >= Q)

/*
 * Sets of members. `accepted` have sent an ACCEPT for the view's last batch, and `records` still have it in their
 * journals.
 */
byte accepted, records, passive, liars;

/* The joiner. `writes`: it has voted in the new view. `shown`: an answer has the record of the last batch. */
bool writes, forgotten, shown, recovered;
byte answers;

hidden byte recoveredJoins, lossAfterJoin;

active [N] proctype member() {
  do
  :: d_step { !IN(_pid, passive) ->
       accepted = accepted | BIT(_pid); records = records | BIT(_pid);
       printf("%d accepts the last batch\n", _pid) }
  :: d_step { COUNT(passive | liars) < F ->
       passive = passive | BIT(_pid); records = records & ~BIT(_pid);
       printf("%d loses its journal\n", _pid) }
  /*
   * A recovery needs an instance beyond the lost votes. So it ends in this view only if the batch was not decided after
   * all.
   */
  :: d_step { IN(_pid, passive) && !ENDED ->
       passive = passive & ~BIT(_pid); accepted = 0; records = 0; shown = 0;
       printf("%d recovers, after another batch was decided\n", _pid) }
  :: d_step { LIAR && COUNT(passive | liars) < F ->
       liars = liars | BIT(_pid);
       printf("%d begins to lie\n", _pid) }
  :: d_step { forgotten && (!IN(_pid, passive) || !HAS(PASSIVE)) ->
       answers = answers | BIT(_pid); shown = shown || IN(_pid, records & ~liars);
       printf("%d answers\n", _pid) }
  od
}

active proctype joiner() {
  do
  :: d_step { ENDED && !forgotten ->
       writes = 1;
       witness(recoveredJoins, recovered);
       printf("%d votes in the new view\n", _pid) }
  :: d_step { forgotten = 1; shown = 0; answers = (HAS(FRESH_ANSWERS) -> 0 : answers);
       witness(lossAfterJoin, writes);
       printf("%d starts without a journal\n", _pid) }
  :: d_step { forgotten && COUNT(answers) >= ANSWERS && (!shown || !HAS(JOINER_BEFORE_END)) ->
       printf("%d recovers\n", _pid);
       assert(writes == 0);
       forgotten = 0; recovered = 1 }
  od
}
