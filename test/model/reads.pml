/*
 * Execution that lags behind decisions, and quorum reads, with up to F faulty members at a time and any number of
 * losses and restarts. It checks that no read misses a write that was acknowledged before the read began. The rules are
 * in docs/internals/protocol/model.md.
 *
 * It ASSUMES agreement, which consensus.pml checks. So there are no batches and no regencies, and a recovery may end
 * sooner than in the code. Each run follows the write of one instance, any one, so a replica's state either includes
 * that write or is stale. Any Q stale answers count as equal. Parameters: INSTANCES, and LIAR, which lets members begin
 * to lie at any time. A liar accepts every instance, acknowledges the write, and gives stale answers.
 */
#include "common.pml"

typedef Replica {
  byte record;            /* the instance of its newest accept record */
  bool journaled;         /* its journal has the write */
  bool executed;          /* its state includes the write */
  bool replays;           /* its journal had the write at its start, and it has not executed it since */
  bool accepted, replied; /* it sent an ACCEPT for the running instance, or a reply to the write, whatever it remembers */
  bool stale;             /* it gave a stale answer to the read */
  bool lies;
  bool recovered;         /* for the witnesses; only one replica at a time is marked */
  byte slot;              /* 1 + the index of its recovery, or 0 */
  byte answered           /* the recoveries that have its answer */
}
Replica replicas[N];
byte awaited[F], until[F];
byte busy, faulty; /* the set of used slots; the number of members that lie or recover */
byte decided, target;
bool acknowledged;
hidden byte k, j, swapped;

hidden byte recoveredDecides, recoveredAnswers, recoveredReads, lostReplyCounts, staleAnswer, replayAfterRestart;
hidden byte restartInRecovery, lossInRecovery, twoRecoveries, liarAfterRecovery;

#define ME replicas[p]
#define SLOT (ME.slot - 1)
#define HOLDS(q, field) (q < N && (replicas[q % N].lies || replicas[q % N].field))
#define COUNT(field) (HOLDS(0, field) + HOLDS(1, field) + HOLDS(2, field) + HOLDS(3, field) + HOLDS(4, field))
#define READS (!ME.lies && (!ME.slot || !HAS(PASSIVE)) && (!ME.replays || !HAS(REPLAY_FIRST)))

/*
 * The batch is journaled with its accept record, and all earlier ones before it. A late ACCEPT could only raise a
 * bound.
 */
inline accept() {
  d_step {
    decided < INSTANCES && ME.record <= decided && !ME.lies && !ME.slot;
    ME.record = decided + 1; ME.journaled = ME.journaled || ME.record >= target; ME.accepted = true;
    printf("%d accepts instance %d\n", p, ME.record);
    witness(recoveredDecides, ME.recovered && COUNT(accepted) == Q)
  }
}

inline execute() {
  d_step {
    decided >= target && !ME.executed && !ME.lies;
    printf("%d executes instance %d, and replies\n", p, target);
    ME.journaled = ME.journaled || HAS(JOURNAL_BEFORE_EXECUTION); ME.executed = true; ME.replays = false; ME.replied = !acknowledged
  }
}

/* The read begins as soon as the write is acknowledged. Its answers come at any later moments. */
inline read() {
  d_step {
    acknowledged && READS && !ME.stale;
    printf("%d answers the read, with %d executions of the write\n", p, ME.executed);
    witness(recoveredReads, ME.recovered && ME.executed);
    ME.stale = !ME.executed;
    witness(staleAnswer, COUNT(stale) == N - Q + (CFT -> 0 : LIAR * F) && ME.stale)
  }
}

/* Begins the collection of the answers for this replica's recovery. */
inline askAnew() {
  awaited[SLOT] = ANSWERS_AT_FIRST; until[SLOT] = 0;
  for (k : 0 .. N - 1) { replicas[k].answered = replicas[k].answered & ~BIT(SLOT) }; skip
}

/* The state is written behind, so a restart may undo executions. */
inline restart() {
  d_step {
    ME.executed || ME.slot;
    printf("%d restarts\n", p);
    witness(replayAfterRestart, acknowledged && ME.executed);
    ME.executed = false; ME.replays = ME.journaled;
    if
    :: ME.slot -> witness(restartInRecovery, !awaited[SLOT]); askAnew()
    :: else
    fi
  }
}

inline wipe() {
  ME.record = 0; ME.journaled = false; ME.executed = false; ME.replays = false; ME.recovered = false
}

inline loseJournal() {
  d_step {
    !ME.lies && (ME.slot || faulty < F);
    printf("%d loses its journal\n", p);
    witness(lossInRecovery, ME.slot && ME.executed);
    witness(twoRecoveries, !ME.slot && busy);
    if
    :: !ME.slot -> ME.slot = 1 + IN(0, busy); busy = busy | BIT(SLOT); faulty++
    :: else
    fi;
    wipe(); askAnew()
  }
}

inline answer(s) {
  d_step {
    s < F && awaited[s % F] && ME.slot != s + 1 && (!ME.slot || !HAS(PASSIVE)) && !IN(s, ME.answered);
    printf("%d answers with instance %d\n", p, ME.record);
    witness(recoveredAnswers, ME.recovered);
    until[s % F] = MAX(until[s % F], ME.record + 1); awaited[s % F]--; ME.answered = ME.answered | BIT(s);
    for (k : 0 .. N - 1) { replicas[k].answered = replicas[k].answered & ~(awaited[s % F] -> 0 : BIT(s)) }; skip
  }
}

/* The replica journals the decided instances up to until + 1, the least that suffices, and executes them. */
inline recover() {
  d_step {
    ME.slot && !awaited[SLOT] && decided > until[SLOT];
    ME.record = until[SLOT] + 1;
    printf("%d recovers with a record for instance %d\n", p, ME.record);
    ME.journaled = ME.journaled || ME.record >= target;
    ME.executed = ME.executed || HAS(EXECUTED) && ME.record >= target;
    ME.replays = ME.replays && !ME.executed; ME.replied = ME.replied || ME.executed && !acknowledged;
    until[SLOT] = 0; busy = busy & ~BIT(SLOT); ME.slot = 0; ME.recovered = COUNT(recovered) == 0; faulty--
  }
}

inline startLying() {
  d_step {
    LIAR && !ME.lies && !ME.slot && faulty < F;
    printf("%d lies\n", p);
    wipe();
    witness(liarAfterRecovery, COUNT(recovered) > faulty);
    ME.accepted = false; ME.replied = false; ME.stale = false; ME.lies = true; faulty++
  }
}

/* Completes the quorums, and drops their votes. */
inline tally() {
  if
  :: COUNT(accepted) >= Q -> decided++; for (k : 0 .. N - 1) { replicas[k].accepted = false }
  :: else
  fi;
  if
  :: !acknowledged && COUNT(replied) >= Q ->
    acknowledged = true;
    for (k : 0 .. N - 1) { witness(lostReplyCounts, replicas[k].replied && !replicas[k].journaled); replicas[k].replied = false }
  :: else
  fi;
  assert(COUNT(stale) < Q) /* no stale read */
}

#define KEY(q) (replicas[q].record | replicas[q].journaled << 3 | replicas[q].executed << 4 | replicas[q].replays << 5 | \
  replicas[q].accepted << 6 | replicas[q].replied << 7 | replicas[q].stale << 8 | replicas[q].lies << 9 | \
  replicas[q].recovered << 10 | replicas[q].slot << 11 | replicas[q].answered << 13)
#define SWAP(field) swapped = replicas[j].field; replicas[j].field = replicas[j + 1].field; replicas[j + 1].field = swapped

/* The members are alike, so they are kept sorted. Counterexamples keep their numbers instead. */
inline sort() {
  j = 0;
  do
  :: WITHOUT == 0 && j < N - 1 && KEY(j) > KEY(j + 1) ->
    SWAP(record); SWAP(journaled); SWAP(executed); SWAP(replays); SWAP(accepted); SWAP(replied); SWAP(stale);
    SWAP(lies); SWAP(recovered); SWAP(slot); SWAP(answered);
    j = (j > 0 -> j - 1 : 0)
  :: WITHOUT == 0 && j < N - 1 && KEY(j) <= KEY(j + 1) -> j++
  :: else -> break
  od;
  j = 0
}

proctype replica(byte p) {
  do
  :: atomic {
    if
    :: accept() :: execute() :: read() :: restart() :: loseJournal() :: answer(0) :: answer(1) :: recover() :: startLying()
    fi;
    d_step { tally(); sort() }
  }
  od
}

init {
  byte p;
  atomic {
    select (target : 1 .. INSTANCES);
    for (p : 0 .. N - 1) { run replica(p) }
  }
}
