/*
 * STOPs and regency floors, with up to F faulty members at a time and any number of losses and restarts. It checks the
 * FLOOR LEMMA, which consensus.pml assumes unless it has STOPS: a recovery ends in no lower regency than the replica
 * has ever installed. The rules are in docs/internals/protocol/model.md.
 *
 * The conditions on instances are left out, so a recovery may end sooner than in the code. A crash of an ordinary
 * replica changes nothing here. Parameters: N and REGENCIES (up to 5), REACH, and LIAR, which lets members begin to lie
 * at any time. A liar asks for every regency, and answers with 0.
 */
#include "common.pml"

typedef Replica {
  byte regency, wanted; /* its journal */
  byte asked, reached;  /* its highest STOP and its highest regency ever, whatever it remembers */
  byte slot;            /* 1 + the index of its recovery, or 0 */
  byte answered;        /* the recoveries that have its answer */
  bool lies
}
Replica replicas[N];
byte awaited[F], floor[F];
byte busy, faulty;        /* the set of used slots; the number of members that lie or recover */
byte installed;           /* the highest regency that a correct replica has installed */
hidden byte k, j, count, swapped;

hidden byte forgottenStopCounts, floorFromClaim, recoveryAboveZero, restartInRecovery, lossInRecovery, twoRecoveries;
hidden byte liarAfterRecovery;

#define ME replicas[p]
#define SLOT (ME.slot - 1)
#define CLAIMS(q) (replicas[q].wanted > replicas[q].asked && replicas[q].wanted > replicas[q].regency)
#define ASKS(q, r) (q < N && (replicas[q % N].lies || replicas[q % N].asked >= r))
#define ASKERS(r) (ASKS(0, r) + ASKS(1, r) + ASKS(2, r) + ASKS(3, r) + ASKS(4, r))

/*
 * Journaling a STOP without sending it could only raise a floor. Without the rule, a crash may follow the STOP at once.
 */
inline stop(r) {
  d_step {
    r < REGENCIES && !ME.lies && r > ME.asked && (r <= ME.regency + REACH || ASKERS(r) >= W || !HAS(BOUNDED_STOP));
    printf("%d asks for regency %d\n", p, r);
    ME.asked = r; ME.wanted = (HAS(JOURNAL_STOP) -> MAX(ME.wanted, r) : ME.wanted)
  }
}

inline install(r) {
  d_step {
    r < REGENCIES && !ME.lies && r > ME.regency && (r <= installed || ASKERS(r) >= Q);
    printf("%d installs regency %d\n", p, r);
    count = 0;
    for (k : 0 .. N - 1) { count = count + (replicas[k].slot && replicas[k].asked >= r && replicas[k].wanted < r) }
    witness(forgottenStopCounts, r > installed && ASKERS(r) - count < Q);
    ME.regency = r; ME.wanted = MAX(ME.wanted, r); ME.reached = MAX(ME.reached, r); installed = MAX(installed, r)
  }
}

/* Begins the collection of the answers for this replica's recovery. */
inline askAnew() {
  floor[SLOT] = 0;
  for (k : 0 .. N - 1) { replicas[k].answered = replicas[k].answered & ~BIT(SLOT) }; skip
}

inline loseJournal() {
  d_step {
    !ME.lies && (ME.slot || faulty < F);
    printf("%d loses its journal\n", p);
    witness(lossInRecovery, ME.slot && ME.regency > 0);
    witness(twoRecoveries, !ME.slot && busy);
    if
    :: !ME.slot -> ME.slot = 1 + IN(0, busy); busy = busy | BIT(SLOT); faulty++
    :: else
    fi;
    ME.regency = 0; ME.wanted = 0;
    awaited[SLOT] = ANSWERS_AT_FIRST; askAnew()
  }
}

inline restartRecovery() {
  d_step {
    ME.slot;
    printf("%d restarts while it recovers\n", p);
    witness(restartInRecovery, floor[SLOT] > 0);
    awaited[SLOT] = ANSWERS_AFTER_RESTART; askAnew()
  }
}

/*
 * The floor is the highest of exactly `rememberers` answers. Further answers would give the floor of another choice of
 * members.
 */
inline answer(s) {
  d_step {
    s < F && awaited[s % F] && ME.slot != s + 1 && (!ME.slot || !HAS(PASSIVE)) && !IN(s, ME.answered);
    printf("%d answers with regency %d\n", p, ME.wanted);
    witness(floorFromClaim, CLAIMS(p) && ME.wanted > floor[s % F]);
    floor[s % F] = MAX(floor[s % F], ME.wanted); awaited[s % F]--; ME.answered = ME.answered | BIT(s);
    for (k : 0 .. N - 1) { replicas[k].answered = replicas[k].answered & ~(awaited[s % F] -> 0 : BIT(s)) }; skip
  }
}

/* An answer from before the start, here from the time when no member had asked for anything. */
inline answerLate(s) {
  d_step {
    !HAS(FRESH_ANSWERS) && awaited[s] && !ME.slot && !IN(s, ME.answered);
    printf("%d answers with regency 0, in an old message\n", p);
    awaited[s]--; ME.answered = ME.answered | BIT(s)
  }
}

inline recover() {
  d_step {
    ME.slot && !awaited[SLOT] && (ME.regency >= floor[SLOT] || !HAS(REGENCY_FLOOR));
    printf("%d recovers in regency %d, with floor %d\n", p, ME.regency, floor[SLOT]);
    assert(ME.regency >= ME.reached); /* the floor lemma */
    witness(recoveryAboveZero, floor[SLOT] > 0);
    /* All claims beyond the last regency are alike. */
    count = (floor[SLOT] + REACH < REGENCIES -> floor[SLOT] + REACH : REGENCIES);
    ME.wanted = (HAS(CLAIM) -> MAX(ME.wanted, count) : ME.wanted);
    floor[SLOT] = 0; busy = busy & ~BIT(SLOT); ME.slot = 0; faulty--
  }
}

inline startLying() {
  d_step {
    LIAR && !ME.lies && !ME.slot && faulty < F;
    printf("%d lies\n", p);
    count = 0;
    for (k : 0 .. N - 1) { count = count + (k != p && CLAIMS(k)) }
    witness(liarAfterRecovery, count > 0);
    ME.lies = true; ME.regency = 0; ME.wanted = 0; ME.asked = 0; ME.reached = 0; faulty++
  }
}

#define KEY(q) (replicas[q].regency | replicas[q].wanted << 3 | replicas[q].asked << 6 | replicas[q].reached << 9 | \
  replicas[q].slot << 12 | replicas[q].answered << 14 | replicas[q].lies << 16)
#define SWAP(field) swapped = replicas[j].field; replicas[j].field = replicas[j + 1].field; replicas[j + 1].field = swapped

/* The members are alike, so they are kept sorted. Counterexamples keep their numbers instead. */
inline sort() {
  j = 0;
  do
  :: WITHOUT == 0 && j < N - 1 && KEY(j) > KEY(j + 1) ->
    SWAP(regency); SWAP(wanted); SWAP(asked); SWAP(reached); SWAP(slot); SWAP(answered); SWAP(lies);
    j = (j > 0 -> j - 1 : 0)
  :: WITHOUT == 0 && j < N - 1 && KEY(j) <= KEY(j + 1) -> j++
  :: else -> break
  od;
  j = 0
}

active [N] proctype replica() {
  byte p = _pid;
  do
  :: atomic {
    if
    :: stop(1) :: stop(2) :: stop(3) :: stop(4)
    :: install(1) :: install(2) :: install(3) :: install(4)
    :: loseJournal() :: restartRecovery() :: answer(0) :: answer(1) :: answerLate(0) :: recover() :: startLying()
    fi;
    d_step { sort() }
  }
  od
}
