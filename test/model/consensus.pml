/*
 * The safety rules of Quorate's consensus, for Spin. docs/internals/protocol/safety.md explains them by the numbers used here, and
 * says what the model leaves out. check.ts has the configurations.
 *
 * A message that was sent stays available to everyone, so it may be lost, delayed, reordered or duplicated. The liar has no state: it
 * counts towards every quorum, and as leader it proposes both batches. It cannot forge a signature.
 */

/* Parameters: CFT, LIAR and LOSS (0 or 1), CRASHES, REGENCIES (up to 3), INSTANCES (up to 3), STRICT, and WITHOUT, a rule to remove. */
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
#define ONE_SYNC 12
#define EARLY_AFTER_ACCEPT 13
#define EARLY_ONLY_BFT 14
#define ENOUGH_ANSWERS 15
#define ONE_BEYOND 16
#define REGENCY_FLOOR 17
#define NO_TESTIMONY 18
#define SKIP_EARLY 19
#define SYNC_FIRST 20
#define HAS(rule) (WITHOUT != rule)

#if CFT
#define N 3
#else
#define N 4
#endif
#define Q (N - 1) /* With f = 1, n-f is the same number. */
#define EVERYONE ((1 << N) - 1)
#define BIT(p) (1 << (p))
#define COUNT(set) (((set) & 1) + ((set) >> 1 & 1) + ((set) >> 2 & 1) + ((set) >> 3 & 1))
#define QUORUM(set) (COUNT((set) | liar) >= Q)
#define MAX(a, b) ((a) > (b) -> (a) : (b))

/* A vote names instance i, regency r and batch v, which is 0 or 1. A newer record is a higher number, and 0 is no record. */
#define AT(i, r, v) (((i) - 1) * 2 * REGENCIES + 2 * (r) + (v))
#define RECORD(i, r, v) (8 * (i) + 2 * (r) + (v))
#define INSTANCE_OF(record) ((record) / 8)
#define VOTES (2 * REGENCIES * INSTANCES)

/* The messages that were sent. */
bit proposals[VOTES], syncs[VOTES];
byte writes[VOTES], accepts[VOTES]; /* sets of senders */
byte stopData[REGENCIES * N];       /* 1 + the record, or 0 */

/* Each replica's journal: its regency, its newest accept record, and its newest instance, accepted or decided. */
byte regency[N], record[N], newest[N];
/* Each replica's memory of its regency: the instances of its WRITEs and PROPOSEs, bit 0 for its SYNC, and how far it abstains. */
byte wrote[N], proposed[N], abstains[N];

byte liar, lost;          /* sets of at most one replica */
byte lostUntil, floor;    /* the forgotten instances and regencies */
byte crashes;
byte decided[INSTANCES + 1]; /* 1 + the batch that has a quorum of ACCEPTs, or 0 */

/*
 * Three reductions keep the search small. The batches are alike, so batch 0 is the first to be named in each instance. A WRITE for a
 * batch that has its certificate adds nothing, unless it is an equivocation. ACCEPTs for a decided batch are not counted any more.
 */
bit named[INSTANCES + 1];
#define MAY_NAME(i, v) (v == 0 || named[i])

#define R regency[p]
#define SYNC_AT(i, r) (i <= INSTANCES && (syncs[AT(i, r, 0)] || syncs[AT(i, r, 1)]))
#define ABOVE(i, r) (r == 0 || !HAS(ABOVE_SYNC) || i > 1 && SYNC_AT(1, r) || i > 2 && SYNC_AT(2, r))
#define OFFERED(i, r, v) (syncs[AT(i, r, v)] || (proposals[AT(i, r, v)] || liar & BIT(r % N)) && ABOVE(i, r))
#define FOLLOWS(i) (i == 1 || decided[i - 1])
#define FORGOT(p) (lost & BIT(p))
#define TESTIFIES(p) (!FORGOT(p) || INSTANCE_OF(record[p]) > lostUntil || !HAS(NO_TESTIMONY))
/* A replica that has recovered may vote again for a decided batch, because a SYNC can ask for that. */
#define SPEAKS(i, v) (!FORGOT(p) || R >= floor && (i > lostUntil || INSTANCE_OF(record[p]) > lostUntil && decided[i] == v + 1))
#define EARLY(i) ((!CFT || !HAS(EARLY_ONLY_BFT)) && \
  (record[p] / 2 == RECORD(i - 1, R, 0) / 2 || !HAS(EARLY_AFTER_ACCEPT) && proposed[p] & BIT(i - 1)))

inline follow(i) {
  newest[p] = (CRASHES > 0 && HAS(JOURNAL_DECISION) && FOLLOWS(i) -> MAX(newest[p], i - 1) : newest[p])
}

inline decide(i, v) {
  assert(decided[i] != 2 - v); /* agreement */
  decided[i] = v + 1;
  accepts[AT(i, 0, v)] = 0; accepts[AT(i, (1 % REGENCIES), v)] = 0; accepts[AT(i, (2 % REGENCIES), v)] = 0
}

inline propose(i, v) {
  d_step {
    i <= INSTANCES && R % N == p && ABOVE(i, R) && (FOLLOWS(i) || EARLY(i)) && !(proposed[p] & BIT(i)) && i > abstains[p] &&
      MAY_NAME(i, v) && (!FORGOT(p) || R >= floor && i > lostUntil + (!CFT && HAS(SKIP_EARLY)));
    printf("%d proposes batch %d for instance %d in regency %d\n", p, v, i, R);
    assert(!STRICT || !proposals[AT(i, R, 1 - v)]);
    follow(i);
    proposed[p] = proposed[p] | BIT(i);
    proposals[AT(i, R, v)] = 1; named[i] = 1
  }
}

inline write(i, v) {
  d_step {
    !CFT && i <= INSTANCES && FOLLOWS(i) && OFFERED(i, R, v) && SPEAKS(i, v) && i > abstains[p] &&
      (!(wrote[p] & BIT(i)) || !HAS(ONE_WRITE)) && MAY_NAME(i, v) &&
      (!QUORUM(writes[AT(i, R, v)]) || writes[AT(i, R, 1 - v)] & BIT(p));
    printf("%d writes batch %d for instance %d in regency %d\n", p, v, i, R);
    assert(!STRICT || !(writes[AT(i, R, 1 - v)] & BIT(p)));
    follow(i);
    wrote[p] = wrote[p] | BIT(i);
    writes[AT(i, R, v)] = writes[AT(i, R, v)] | BIT(p); named[i] = 1;
    if
    :: !HAS(TWO_PHASES) && QUORUM(writes[AT(i, R, v)]) -> decide(i, v)
    :: else
    fi
  }
}

inline accept(i, v) {
  d_step {
    i <= INSTANCES && FOLLOWS(i) && (CFT -> OFFERED(i, R, v) : QUORUM(writes[AT(i, R, v)])) && SPEAKS(i, v) &&
      !(accepts[AT(i, R, v)] & BIT(p)) && record[p] != RECORD(i, R, 1 - v);
    printf("%d accepts batch %d for instance %d in regency %d\n", p, v, i, R);
    record[p] = MAX(record[p], RECORD(i, R, v));
    newest[p] = MAX(newest[p], i);
    accepts[AT(i, R, v)] = accepts[AT(i, R, v)] | BIT(p);
    if
    :: QUORUM(accepts[AT(i, R, v)]) || decided[i] == v + 1 -> decide(i, v)
    :: else
    fi
  }
}

inline testify() {
  if
  :: R > 0 && TESTIFIES(p) && record[p] % 8 / 2 < R -> stopData[R * N + p] = 1 + record[p]
  :: else
  fi
}

/* Timeouts and STOPs are not modelled: a replica may install a higher regency at any time. */
inline install(r) {
  d_step {
    R < r && r < REGENCIES;
    printf("%d installs regency %d\n", p, r);
    R = r; wrote[p] = 0; proposed[p] = 0; abstains[p] = 0;
    testify()
  }
}

/* A replica that lost its journal may get another replica's certificate with the log. */
inline learn(q) {
  d_step {
    q < N && FORGOT(p) && !TESTIFIES(p) && INSTANCE_OF(record[q]) > lostUntil && decided[INSTANCE_OF(record[q])] == 1 + record[q] % 2;
    printf("%d learns the certificate of %d\n", p, q);
    record[p] = record[q];
    newest[p] = MAX(newest[p], INSTANCE_OF(record[q]));
    testify()
  }
}

inline crash() {
  d_step {
    crashes < CRASHES;
    printf("%d crashes and restarts\n", p);
    crashes++; wrote[p] = 0; proposed[p] = HAS(ONE_SYNC);
    record[p] = (HAS(JOURNAL_ACCEPT) -> record[p] : 0);
    R = (HAS(JOURNAL_REGENCY) -> R : 0);
    abstains[p] = (HAS(ABSTAIN) -> newest[p] + 1 : 0)
  }
}

/* Chooses `size` members of `set`. */
inline choose(set, size) {
  do
  :: COUNT(set) <= size -> break
  :: COUNT(set) > size && set & 1 -> set = set - 1
  :: COUNT(set) > size && set & 2 -> set = set - 2
  :: COUNT(set) > size && set & 4 -> set = set - 4
  :: COUNT(set) > size && set & 8 -> set = set - 8
  od
}

/* The others answer at the moment of the loss, which gives the lowest bounds. Some quorum has asked for the highest installed regency. */
inline loseJournal() {
  atomic {
    LOSS && !lost;
    members = EVERYONE - BIT(p); choose(members, (HAS(ENOUGH_ANSWERS) -> 2 : 1));
    askers = EVERYONE; choose(askers, Q);
    for (k : 0 .. N - 1) {
      lostUntil = (members & ~liar & BIT(k) -> MAX(lostUntil, INSTANCE_OF(record[k])) : lostUntil);
      floor = (HAS(REGENCY_FLOOR) && members & ~liar & (askers | BIT(k)) -> MAX(floor, regency[k]) : floor)
    }
    lost = BIT(p); lostUntil = lostUntil + HAS(ONE_BEYOND);
    printf("%d loses its journal, and stays silent up to instance %d and below regency %d\n", p, lostUntil, floor);
    R = 0; record[p] = 0; newest[p] = 0; wrote[p] = 0; proposed[p] = 0; abstains[p] = 0;
    members = 0; askers = 0; k = 0
  }
}

#define EACH(step) :: step(1, 0) :: step(1, 1) :: step(2, 0) :: step(2, 1) :: step(3, 0) :: step(3, 1)

proctype replica(byte p) {
  byte members, askers, k;
  do
  EACH(propose)
  EACH(write)
  EACH(accept)
  :: install(1) :: install(2)
  :: learn(0) :: learn(1) :: learn(2) :: learn(3)
  :: crash()
  :: loseJournal()
  od
}

/* The liar's STOPDATA has no record, or any certificate that exists. */
inline claim(i, v) {
  if
  :: i <= INSTANCES && (QUORUM(writes[AT(i, 0, v)]) || !HAS(VALID_CERTIFICATE)) -> selected = RECORD(i, 0, v)
  :: i <= INSTANCES && r > 1 && QUORUM(writes[AT(i, 1, v)]) -> selected = RECORD(i, 1, v)
  fi
}

#define RANK(record) (HAS(NEWEST_REGENCY) -> (HAS(NEWEST_INSTANCE) -> record : (record) % 8 + (record > 0)) : INSTANCE_OF(record))

#define WITNESS(k) (k < N && stopData[r * N + k % N] -> BIT(k) : 0)
#define WITNESSES (liar | WITNESS(0) | WITNESS(1) | WITNESS(2) | WITNESS(3))
#define HAS_ACTED(r) (proposed[r] > 1 || record[r] % 8 / 2 == r)
/* A synchronizer sends only a batch that continues its own history. */
#define CONTINUES(r) (liar & BIT(r) || INSTANCE_OF(selected) >= INSTANCE_OF(record[r]) || decided[INSTANCE_OF(selected)] == 1 + selected % 2)

/* Sends the SYNC of regency r. The liar sends as many different valid ones as it can. */
proctype synchronizer(byte r) {
  byte members, selected, k;
  do
  :: atomic {
    COUNT(WITNESSES) >= Q - !HAS(ENOUGH_STOPDATA) &&
      (liar & BIT(r) || regency[r] == r && !(proposed[r] & 1) && TESTIFIES(r) && !(HAS(SYNC_FIRST) && HAS_ACTED(r)));
    members = WITNESSES;
    choose(members, Q - !HAS(ENOUGH_STOPDATA));
    if
    :: skip
    :: members & liar -> if :: skip EACH(claim) fi
    fi;
    for (k : 0 .. N - 1) {
      selected = (members & ~liar & BIT(k) && RANK((stopData[r * N + k] - 1)) > RANK(selected) -> stopData[r * N + k] - 1 : selected)
    }
    if
    :: selected == 0 -> selected = RECORD(1, 0, 0)
    :: selected == 0 && MAY_NAME(1, 1) -> selected = RECORD(1, 0, 1)
    :: else
    fi;
    if
    :: CONTINUES(r) ->
      printf("%d sends a SYNC with batch %d for instance %d in regency %d\n", r, selected % 2, INSTANCE_OF(selected), r);
      syncs[AT(INSTANCE_OF(selected), r, selected % 2)] = 1; named[INSTANCE_OF(selected)] = 1;
      proposed[r] = proposed[r] | !(liar & BIT(r))
    :: else
    fi;
    members = 0; selected = 0; k = 0
  }
  od
}

init {
  byte p;
  atomic {
    if
    :: !LIAR
    :: LIAR -> select (p : 0 .. REGENCIES); /* the members that never lead are alike */
      liar = BIT(p);
      printf("%d lies\n", p)
    fi;
    for (p : 0 .. N - 1) {
      if
      :: !(liar & BIT(p)) -> run replica(p)
      :: else
      fi
    }
    for (p : 1 .. REGENCIES - 1) { run synchronizer(p) }
  }
}
