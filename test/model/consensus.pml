/*
 * Agreement with one faulty member at a time: votes, SYNC, crashes, clean stops and lost journals. The rules, and what
 * is left out, are in docs/internals/protocol/model.md.
 *
 * A message that was sent stays available to everyone, so it may be lost, delayed, reordered or duplicated. The liar
 * has no state: it counts towards every quorum, and as leader it proposes both batches. It cannot forge a signature.
 *
 * Parameters
 * - REGENCIES (up to 3), INSTANCES (up to 5), RESTARTS and LOSSES bound a run.
 * - LIAR: one member lies, from the end of the last recovery on. It can act like a correct one, so a later start adds
 *   nothing.
 * - STOPS: STOPs are messages, and the floor comes from the answers. Otherwise a replica installs any regency at any
 *   time, and the model ASSUMES the floor lemma, which stops.pml checks: a recovery ends in no lower regency than the
 *   replica has ever installed.
 * - FOCUS: each run checks one instance: any one (1), or the last (2). The others are over-approximated: they have one
 *   batch, need no WRITEs, and their ACCEPTs count across regencies. Nobody accepts them after their decision, which
 *   could only raise a bound or a selection.
 * - STRICT: also check that no correct replica equivocates.
 */
#include "common.pml"

#define COUNT(set) (IN(0, set) + IN(1, set) + IN(2, set) + IN(3, set))
#define QUORUM(set) (COUNT((set) | liar) >= Q)

/*
 * A vote or record names instance i, regency r and batch v, which is 0 or 1. A newer one is a higher number, and 0 is
 * no record.
 */
#define VOTE(i, r, v) (2 + ((i) - 1) * 2 * REGENCIES + 2 * (r) + (v))
#define VOTES VOTE(INSTANCES + 1, 0, 0)
#define INSTANCE_OF(x) (((x) / 2 + REGENCIES - 1) / REGENCIES)
#define REGENCY_OF(x) ((x) > 0 -> ((x) / 2 - 1) % REGENCIES : 0)
#define EXACT(i) (!FOCUS || (i) == focus)
#define RECORD(i, r, v) (EXACT(i) -> VOTE(i, r, v) : VOTE(i, 0, 0))

/* The messages that were sent. */
int proposals, syncs, certificates; /* sets of votes */
byte writes[VOTES], accepts[VOTES]; /* sets of senders */
byte stops[REGENCIES];              /* the senders of STOPs for this regency or a higher one */
byte syncedAt[REGENCIES];           /* the lowest instance of a SYNC, or 0 */
byte oldest[REGENCIES * N];         /* 1 + the oldest record in a member's STOPDATAs, or 0 */
int reported[REGENCIES];            /* the records in all STOPDATAs */

/*
 * Each replica's journal: its regency, the highest that it asked for, its newest accept record, and its newest
 * instance.
 */
byte regency[N], wanted[N], record[N], newest[N];
byte unerased; /* the replicas with an outdated, empty clean-stop record */
/*
 * Each replica's memory of its regency: the instances of its last WRITE and PROPOSE, how far it abstains, and whether
 * it may SYNC.
 */
byte wrote[N], proposed[N], abstains[N], sync_state[N];
byte learned[N]; /* the decided instance that ended its recovery, until its next restart or regency */
#define CLOSED 0
#define OPEN 1
#define SENT 2

/* The recovery. */
byte recovering, answered; /* sets */
byte awaited, until, floor;

byte villain, liar; /* the member that will lie, and the same once it does; sets */
byte focus, restarts, losses, recovered;
byte decided[INSTANCES + 1]; /* 1 + the batch that has a quorum of ACCEPTs, or 0 */
byte named;                  /* The batches are alike, so batch 0 is the first to be named in each instance. */
hidden byte k, y, z;

hidden byte decisionAfterSync, syncOfRecord, secondBatch, earlyProposal, proposalAfterRestart, cleanStopWithVote, cleanStopAfterRestart;
hidden byte recoveredDecides, recoveredProposes, recoveredTestifies, recoveredAnswers, restartInRecovery, lossInRecovery;
hidden byte secondRecovery, decisionWithLiar;

#define R regency[p]
#define LEADS (R == p)
#define ACTIVE (!IN(p, liar) && (!IN(p, recovering) || !HAS(PASSIVE)))
#define MAY_NAME(i, v) (v == 0 || EXACT(i) && IN(i, named))
#define FOLLOWS(i) ((i) == 1 || decided[(i) - 1])
#define ABOVE(i, r) (r == 0 || !HAS(ABOVE_SYNC) || syncedAt[r] && syncedAt[r] < i)
#define OFFERED(i, r, v) (IN(VOTE(i, r, v), syncs) || (IN(VOTE(i, r, v), proposals) || IN(r, liar)) && ABOVE(i, r))
#define ACCEPTABLE(i, r, v) (FOLLOWS(i) && (CFT || !EXACT(i) -> OFFERED(i, r, v) && (v == 0 || EXACT(i)) : IN(VOTE(i, r, v), certificates)))
/* Whether some replica can have the accept record x. */
#define EXISTS(x) (EXACT(INSTANCE_OF(x)) -> ACCEPTABLE(INSTANCE_OF(x), REGENCY_OF(x), (x) % 2) : \
  x == VOTE(INSTANCE_OF(x), 0, 0) && FOLLOWS(INSTANCE_OF(x)))
/* A replica votes for no other batch than the one that it knows to be decided. */
#define OPEN_TO(i, v) (decided[i] == v + 1 || i >= INSTANCE_OF(record[p]) && i > learned[p])
/* Early proposals are allowed in both modes, although the code has them only in mode bft. */
#define EARLY(i) (i > 1 && (record[p] / 2 == RECORD(i - 1, R, 0) / 2 || !HAS(EARLY_AFTER_ACCEPT) && proposed[p] == i - 1))

/* Instances beyond the focus only serve to end a recovery. */
#define MATTERS(i) (EXACT(i) || !decided[i] && (i < focus || losses < LOSSES || recovering))

/* WRITEs are tracked only where they can conflict: with STRICT, a correct leader is checked to offer one batch. */
#define CONTESTED(r) (!CFT && (!STRICT || IN(r, villain)))

/* The end of the journal only matters for a restart, as leader or in a contested regency. */
inline journal(i) {
  newest[p] = (restarts < RESTARTS && (p < REGENCIES && R <= p || !CFT && (!STRICT || (villain & BIT(REGENCIES) - 1) >> R)) -> MAX(newest[p], i) : 0)
}

inline follow(i) {
  journal((HAS(JOURNAL_DECISION) && FOLLOWS(i) -> i - 1 : 0))
}

inline forget() {
  wrote[p] = 0; proposed[p] = 0; abstains[p] = 0; learned[p] = 0; sync_state[p] = CLOSED
}

/* Chooses any number of a record. Spin does not allow `select` to end directly at a d_step. */
inline pick() {
  do
  :: x < VOTES - 1 -> x++
  :: break
  od;
  skip
}

/* ---- votes */

/* ACCEPTs for a decided batch add nothing, and are not kept. Nor are its proposals, outside the focus. */
inline decide(i, v) {
  assert(decided[i] != 2 - v); /* agreement */
  decided[i] = v + 1;
  for (k : 0 .. REGENCIES - 1) {
    accepts[VOTE(i, k, v)] = 0;
    proposals = proposals & ~(EXACT(i) -> 0 : BIT(VOTE(i, k, v)))
  }; skip
}

inline propose(i, v) {
  d_step {
    LEADS && ACTIVE && MATTERS(i) && i > proposed[p] && i > abstains[p] && ABOVE(i, R) &&
      (FOLLOWS(i) || EARLY(i)) && MAY_NAME(i, v);
    printf("%d proposes batch %d for instance %d in regency %d\n", p, v, i, R);
    assert(!STRICT || !IN(VOTE(i, R, 1 - v), proposals));
    witness(earlyProposal, !FOLLOWS(i));
    witness(proposalAfterRestart, abstains[p] > 0 && restarts == 1 && abstains[p] == i - 1);
    witness(recoveredProposes, IN(p, recovered));
    follow(i);
    proposed[p] = i; proposals = proposals | BIT(VOTE(i, R, v)); named = named | BIT(i)
  }
}

inline write(i, v) {
  d_step {
    !CFT && EXACT(i) && ACTIVE && i + !HAS(ONE_WRITE) > wrote[p] && i > abstains[p] && FOLLOWS(i) && OFFERED(i, R, v) && MAY_NAME(i, v) &&
      OPEN_TO(i, v) && !IN(p, writes[VOTE(i, R, v)]) && (!IN(VOTE(i, R, v), certificates) || IN(p, writes[VOTE(i, R, 1 - v)]));
    printf("%d writes batch %d for instance %d in regency %d\n", p, v, i, R);
    assert(!STRICT || !IN(p, writes[VOTE(i, R, 1 - v)]));
    witness(secondBatch, v == 1);
    follow(i);
    wrote[p] = (CONTESTED(R) -> i : 0); named = named | BIT(i);
    writes[VOTE(i, R, v)] = writes[VOTE(i, R, v)] | BIT(p);
    if
    :: QUORUM(writes[VOTE(i, R, v)]) ->
      certificates = certificates | BIT(VOTE(i, R, v));
      writes[VOTE(i, R, v)] = (CONTESTED(R) -> writes[VOTE(i, R, v)] : 0);
      if
      :: !HAS(TWO_PHASES) -> decide(i, v)
      :: else
      fi
    :: else
    fi
  }
}

inline sendAccept(x) {
  accepts[x] = accepts[x] | BIT(p);
  if
  :: QUORUM(accepts[x]) || decided[INSTANCE_OF(x)] == 1 + x % 2 -> decide(INSTANCE_OF(x), x % 2)
  :: else
  fi
}

inline accept(i, v) {
  d_step {
    ACTIVE && MATTERS(i) && ACCEPTABLE(i, R, v) && !IN(p, accepts[RECORD(i, R, v)]) && record[p] != RECORD(i, R, v) + 1 - 2 * v &&
      OPEN_TO(i, v) && (decided[i] != v + 1 || record[p] < RECORD(i, R, v));
    printf("%d accepts batch %d for instance %d in regency %d\n", p, v, i, R);
    y = RECORD(i, R, v);
    z = EXACT(i) && !decided[i] && QUORUM(accepts[y] | BIT(p));
    witness(secondBatch, v == 1);
    witness(decisionAfterSync, z && R > 0);
    witness(recoveredDecides, z && IN(p, recovered));
    witness(decisionWithLiar, z && liar && (LOSSES == 0 || IN(p, recovered)));
    record[p] = MAX(record[p], y);
    journal(i);
    sendAccept(y)
  }
}

/*
 * A recovered replica may have a record for which it never sent an ACCEPT. With the rule, `accept` covers sending it
 * later.
 */
inline repeatAccept() {
  d_step {
    !HAS(ACCEPT_IN_REGENCY) && ACTIVE && record[p] > 0 && !IN(p, accepts[record[p]]) && decided[INSTANCE_OF(record[p])] != 1 + record[p] % 2;
    y = record[p];
    printf("%d accepts batch %d for instance %d in regency %d, repeating its record\n", p, y % 2, INSTANCE_OF(y), REGENCY_OF(y));
    sendAccept(y)
  }
}

/* ---- leader change */

/* After the SYNC of a correct replica, STOPDATAs are of no use: `install` asserts that there is no second one. */
#define OBSOLETE(r) (STRICT && syncedAt[r] && !IN(r, villain))

inline testify() {
  if
  :: R > 0 && ACTIVE && REGENCY_OF(record[p]) < R && !OBSOLETE(R) ->
    witness(recoveredTestifies, IN(p, recovered));
    oldest[R * N + p] = (oldest[R * N + p] && oldest[R * N + p] <= record[p] -> oldest[R * N + p] : 1 + record[p]);
    reported[R] = reported[R] | BIT(record[p])
  :: else
  fi
}

inline open() {
  assert(!LEADS || !OBSOLETE(R));
  sync_state[p] = (LEADS && R > 0 -> OPEN : CLOSED)
}

inline stop(r) {
  d_step {
    STOPS && r < REGENCIES && !IN(p, liar) && !IN(p, stops[r]) && (r <= R + 1 || COUNT(stops[r] | liar) >= W);
    printf("%d asks for regency %d\n", p, r);
    wanted[p] = MAX(wanted[p], r);
    for (k : 1 .. r) { stops[k] = stops[k] | BIT(p) }; skip
  }
}

inline install(r) {
  d_step {
    R < r && r < REGENCIES && !IN(p, liar) && (!STOPS || QUORUM(stops[r]));
    printf("%d installs regency %d\n", p, r);
    R = r; wanted[p] = (STOPS -> MAX(wanted[p], r) : 0);
    forget(); journal(0); testify();
    if
    :: ACTIVE -> open()
    :: else
    fi
  }
}

#define RANK(x) (HAS(NEWEST_REGENCY) -> (HAS(NEWEST_INSTANCE) -> (x) / 2 : REGENCY_OF(x) + ((x) > 0)) : INSTANCE_OF(x))
#define PERMITS(q, r, x) (q < N && (IN(q, liar) || oldest[r * N + q % N] && RANK(oldest[r * N + q % N] - 1) <= RANK(x)))
#define ENOUGH(r, x) (PERMITS(0, r, x) + PERMITS(1, r, x) + PERMITS(2, r, x) + PERMITS(3, r, x) >= N - F - !HAS(ENOUGH_STOPDATA))
/*
 * Whether some n-f STOPDATAs select record x. The liar's has no record, or any that exists. 0 and 1 stand for the two
 * free batches.
 */
#define SELECTABLE(r, x) (x < 2 -> ENOUGH(r, 0) && (x == 0 || EXACT(1)) : \
  (IN(x, reported[r]) || liar && REGENCY_OF(x) < r && (EXISTS(x) || !HAS(VALID_CERTIFICATE))) && ENOUGH(r, x))
#define SYNC_INSTANCE(x) (x < 2 -> 1 : INSTANCE_OF(x))

inline sendSync(r, x) {
  printf("%d sends a SYNC with batch %d for instance %d in regency %d\n", r, x % 2, SYNC_INSTANCE(x), r);
  witness(syncOfRecord, x >= 2);
  syncs = syncs | BIT(VOTE(SYNC_INSTANCE(x), r, x % 2));
  syncedAt[r] = (syncedAt[r] && syncedAt[r] < SYNC_INSTANCE(x) -> syncedAt[r] : SYNC_INSTANCE(x))
}

/* The SYNC does not wait for the journal, so it may be far ahead of it. */
inline synchronize() {
  sync_state[p] == OPEN && ENOUGH(p, VOTES - 1);
  pick();
  d_step {
    if
    :: SELECTABLE(p, x) && (x != 1 || IN(1, named)) ->
      sendSync(p, x);
      named = named | BIT(SYNC_INSTANCE(x)); sync_state[p] = SENT;
      if
      :: OBSOLETE(p) -> reported[p] = 0; for (k : 0 .. N - 1) { oldest[p * N + k] = 0 }; skip
      :: else
      fi
    :: else
    fi;
    x = 0
  }
}

/* A lying synchronizer sends every valid SYNC as soon as it can. */
inline lie() {
  z = (IN(1, liar) -> 1 : 2);
  if
  :: z < REGENCIES && IN(z, liar) && ENOUGH(z, VOTES - 1) ->
    for (y : 0 .. VOTES - 1) {
      if
      :: !IN(VOTE(SYNC_INSTANCE(y), z, y % 2), syncs) && SELECTABLE(z, y) -> sendSync(z, y)
      :: else
      fi
    }; skip
  :: else
  fi
}

/* ---- restarts */

inline countRestart() {
  restarts++;
  for (k : 0 .. N - 1) { newest[k] = (restarts < RESTARTS -> newest[k] : 0) }; skip
}

#define MAY_RESTART (restarts < RESTARTS && !IN(p, liar | recovering) && (LEADS || CONTESTED(R)))

inline crash() {
  d_step {
    MAY_RESTART;
    printf("%d crashes and restarts\n", p);
    forget();
    record[p] = (HAS(JOURNAL_ACCEPT) -> record[p] : 0);
    R = (HAS(JOURNAL_REGENCY) -> R : 0);
    abstains[p] = (HAS(ABSTAIN) -> newest[p] + !IN(p, unerased) : 0);
    if
    :: !HAS(ONE_SYNC) -> open()
    :: else
    fi;
    countRestart()
  }
}

/* A longer journal only makes a replica abstain longer, except that it permits a clean stop. */
inline catchUp() {
  d_step {
    MAY_RESTART && abstains[p] > newest[p] && newest[p] < INSTANCES && decided[newest[p] + 1];
    printf("%d journals the decision of instance %d\n", p, newest[p] + 1);
    newest[p]++
  }
}

/*
 * With ERASE_CLEAN_STOP, a crash before the erasure equals another clean stop. A stop that writes no record equals a
 * crash.
 */
inline stopCleanly() {
  d_step {
    MAY_RESTART && (abstains[p] <= newest[p] || !HAS(CLEAN_STOP_KNOWS));
    printf("%d stops cleanly and restarts\n", p);
    witness(cleanStopAfterRestart, abstains[p] > 0);
    wrote[p] = (wrote[p] > newest[p] -> wrote[p] : 0);
    proposed[p] = (proposed[p] > newest[p] -> proposed[p] : 0);
    witness(cleanStopWithVote, wrote[p] || proposed[p]);
    unerased = (HAS(ERASE_CLEAN_STOP) || wrote[p] || proposed[p] -> unerased & ~BIT(p) : unerased | BIT(p));
    abstains[p] = newest[p]; learned[p] = 0;
    if
    :: HAS(ONE_SYNC_AFTER_CLEAN_STOP) -> sync_state[p] = CLOSED
    :: !HAS(ONE_SYNC_AFTER_CLEAN_STOP) && sync_state[p] == CLOSED && REGENCY_OF(record[p]) < R -> open()
    :: else
    fi;
    countRestart()
  }
}

/* ---- lost journals */

inline erase() {
  R = 0; wanted[p] = 0; record[p] = 0; newest[p] = 0; unerased = unerased & ~BIT(p); recovered = recovered & ~BIT(p);
  forget()
}

/* The members that never lead are alike, so the first loss is at a leader or at the first of them that is left. */
#define REPRESENTS (losses > 0 || p <= REGENCIES + IN(REGENCIES, villain))

inline loseJournal() {
  d_step {
    losses < LOSSES && !(recovering & ~BIT(p)) && REPRESENTS;
    printf("%d loses its journal\n", p);
    witness(lossInRecovery, recovering && answered);
    floor = (STOPS -> 0 : MAX(floor, R));
    losses++; recovering = BIT(p); answered = 0; awaited = ANSWERS_AT_FIRST; until = 0;
    erase()
  }
}

inline restartRecovery() {
  d_step {
    restarts < RESTARTS && IN(p, recovering) && (answered || !awaited);
    printf("%d restarts while it recovers\n", p);
    witness(restartInRecovery, !awaited);
    until = (HAS(ENOUGH_ANSWERS_AFTER_RESTART) || awaited -> 0 : until);
    floor = (STOPS -> 0 : floor);
    answered = 0; awaited = (until -> ANSWERS_AFTER_RESTART : ANSWERS_AT_FIRST);
    countRestart()
  }
}

/*
 * Further answers, or the replica's own record, could only raise `until`, and would give the floor of another choice of
 * members.
 */
inline answer() {
  d_step {
    awaited && !IN(p, recovering | answered);
    printf("%d answers with instance %d and regency %d\n", p, INSTANCE_OF(record[p]), wanted[p]);
    witness(recoveredAnswers, IN(p, recovered));
    until = MAX(until, INSTANCE_OF(record[p]) + HAS(ONE_BEYOND));
    floor = MAX(floor, wanted[p]);
    awaited--; answered = (awaited -> answered | BIT(p) : 0)
  }
}

/* The liar's votes may complete quorums of earlier rounds. */
inline startLying() {
  liar = villain;
  for (k : 0 .. N - 1) {
    if
    :: IN(k, liar) ->
      printf("%d lies\n", k);
      regency[k] = 0; wanted[k] = 0; record[k] = 0; newest[k] = 0; wrote[k] = 0; proposed[k] = 0; abstains[k] = 0;
      learned[k] = 0; sync_state[k] = CLOSED;
      for (y : 0 .. REGENCIES - 1) { oldest[y * N + k] = 0 }
    :: else
    fi
  }
  for (y : 2 .. VOTES - 1) {
    writes[y] = writes[y] & ~liar; accepts[y] = accepts[y] & ~liar;
    certificates = certificates | (QUORUM(writes[y]) -> BIT(y) : 0);
    if
    :: QUORUM(accepts[y]) -> decide(INSTANCE_OF(y), y % 2)
    :: else
    fi
  }
  recovered = recovered & ~liar
}

/*
 * Nobody sees what a passive replica journals, so it does all of that in this step. Its newest record x is for a
 * decided batch, or is a newer one from a regency that it has been in. It knows that until + 1 is decided: it proposes
 * only above it, and writes in no earlier one.
 */
inline recover() {
  IN(p, recovering) && !awaited && until < INSTANCES && decided[until + 1] && (R >= floor || !HAS(REGENCY_FLOOR));
  pick();
  d_step {
    if
    :: (x < 2 -> x == 0 && !HAS(NEWER_RECORD) :
        INSTANCE_OF(x) > until && EXISTS(x) && (decided[INSTANCE_OF(x)] == 1 + x % 2 || REGENCY_OF(x) <= R && x > VOTE(until + 1, 0, 1))) ->
      printf("%d recovers with a record of batch %d for instance %d in regency %d\n", p, x % 2, INSTANCE_OF(x), REGENCY_OF(x));
      witness(secondRecovery, recovered);
      record[p] = x; y = MAX(until + 1, INSTANCE_OF(x)); journal(y);
      learned[p] = (!FOCUS || focus <= until + 1 -> until + 1 : 0);
      wrote[p] = (CONTESTED(R) -> until : 0); proposed[p] = (LEADS -> until + 1 : 0);
      wanted[p] = (STOPS && HAS(CLAIM) -> MAX(wanted[p], floor + 1) : wanted[p]);
      recovering = 0; recovered = recovered | BIT(p); until = 0; floor = 0;
      testify();
      if
      :: !HAS(ONE_SYNC_AFTER_RECOVERY) -> open()
      :: else
      fi;
      if
      :: LIAR && losses == LOSSES -> startLying()
      :: else
      fi
    :: else
    fi;
    x = 0
  }
}

#define BOTH(step, i) :: step(i, 0) :: step(i, 1)
#define STEPS(i) BOTH(propose, i) BOTH(write, i) BOTH(accept, i)

proctype replica(byte p) {
  byte x;
  do
  :: atomic {
    if
    STEPS(1)
#if INSTANCES > 1
    STEPS(2)
#endif
#if INSTANCES > 2
    STEPS(3)
#endif
#if INSTANCES > 3
    STEPS(4)
#endif
#if INSTANCES > 4
    STEPS(5)
#endif
    :: repeatAccept()
#if REGENCIES > 1
    :: stop(1) :: install(1) :: synchronize()
#endif
#if REGENCIES > 2
    :: stop(2) :: install(2)
#endif
#if RESTARTS
    :: crash() :: catchUp() :: stopCleanly() :: restartRecovery()
#endif
#if LOSSES
    :: loseJournal() :: answer() :: recover()
#endif
    fi;
#if LIAR && REGENCIES > 1
    d_step { lie() }
#endif
  }
  od
}

init {
  byte p;
  atomic {
    if
    :: FOCUS == 1 -> select (focus : 1 .. INSTANCES)
    :: FOCUS == 2 -> focus = INSTANCES
    :: else
    fi;
    if
    :: LIAR -> select (p : 0 .. REGENCIES); /* the members that never lead are alike */
      villain = BIT(p)
    :: else
    fi;
    if
    :: LIAR && LOSSES == 0 -> printf("%d lies\n", p); liar = villain
    :: else
    fi;
    for (p : 0 .. N - 1) { run replica(p) }
  }
}
