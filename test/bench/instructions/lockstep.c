/*
 * Preloaded into unmodified Node.js processes, this makes a cluster with real sockets and disks repeat its schedule:
 * - One process runs at a time, until its event loop would block. Then the next one in the ring gets the token.
 * - The main threads see a common clock, which advances by a fixed step with each time slice.
 * - Other threads run only just before the event loop polls, so a disk write or a compilation always completes at the same point.
 * Under callgrind, instructions are counted while `counting` is set, and each such period is written to its own file.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>
#include <valgrind/callgrind.h>

#define THREADS_MAX 64
/* A process that never blocks must not stop the clock. */
#define POLLS_PER_SLICE_MAX 1000
#define STANDSTILL_CPU_NS_MAX 10000000
#define WALL_START_US 1800000000000000
#define MONOTONIC_START_US 1000000000

/* The file LOCKSTEP_FILE. ring.ts writes the first two fields. */
static struct {
  atomic_int step_us;
  atomic_int counting;
  _Atomic int64_t now_us;
  atomic_int may_run[];
} *ring;

static int place, places, has_token, counting, polls;
static int64_t now_us;
static __thread int is_main, slot = -1;
static atomic_int threads, busy_threads;
static pthread_cond_t *_Atomic awaited[THREADS_MAX];
static pthread_cond_t *deferred[THREADS_MAX];

static int (*real_clock_gettime)(clockid_t, struct timespec *);
static int (*real_epoll_pwait)(int, struct epoll_event *, int, int, const sigset_t *);
static int (*real_pthread_cond_wait)(pthread_cond_t *, pthread_mutex_t *);
static int (*real_pthread_cond_signal)(pthread_cond_t *);
static int (*real_pthread_cond_broadcast)(pthread_cond_t *);
#define REAL(name) (real_##name ? real_##name : (real_##name = dlsym(RTLD_NEXT, #name)))

static void wake(atomic_int *word) { syscall(SYS_futex, word, FUTEX_WAKE, 1); }

__attribute__((constructor)) static void join_ring(void) {
  place = atoi(getenv("LOCKSTEP_PLACE"));
  places = atoi(getenv("LOCKSTEP_PLACES"));
  int file = open(getenv("LOCKSTEP_FILE"), O_RDWR);
  ring = mmap(NULL, sizeof *ring + places * sizeof(atomic_int), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (ring == MAP_FAILED) abort();
  close(file);
  is_main = 1;
  has_token = place == 0;
}

static void await_token(void) {
  while (!atomic_exchange(&ring->may_run[place], 0)) syscall(SYS_futex, &ring->may_run[place], FUTEX_WAIT, 0, NULL);
  has_token = 1;
  polls = 0;
  now_us = ring->now_us += ring->step_us;
  if (counting == ring->counting) return;
  counting = ring->counting;
  if (counting) {
    CALLGRIND_START_INSTRUMENTATION;
  } else {
    CALLGRIND_DUMP_STATS;
    CALLGRIND_STOP_INSTRUMENTATION;
  }
}

static void pass_token(void) {
  atomic_int *next = &ring->may_run[(place + 1) % places];
  *next = 1;
  wake(next);
  await_token();
}

static void mark_busy(pthread_cond_t *condition) {
  for (int thread = 0; thread < threads; thread++) {
    pthread_cond_t *expected = condition;
    if (atomic_compare_exchange_strong(&awaited[thread], &expected, NULL)) busy_threads++;
  }
}

static int64_t read_cpu_ns(void) {
  struct timespec time;
  REAL(clock_gettime)(CLOCK_PROCESS_CPUTIME_ID, &time);
  return time.tv_sec * 1000000000 + time.tv_nsec;
}

/* Gives up if the threads stand still: a compiler thread may wait for a garbage collection by the main thread. */
static void await_threads(void) {
  for (int busy; (busy = busy_threads) > 0;) {
    int64_t before_ns = read_cpu_ns();
    syscall(SYS_futex, &busy_threads, FUTEX_WAIT, busy, &(struct timespec){1, 0});
    if (busy_threads == busy && read_cpu_ns() - before_ns < STANDSTILL_CPU_NS_MAX) return;
  }
}

static void run_threads(void) {
  await_threads();
  for (int thread = 0; thread < threads; thread++) {
    if (!deferred[thread]) continue;
    mark_busy(deferred[thread]);
    REAL(pthread_cond_signal)(deferred[thread]);
    deferred[thread] = NULL;
    await_threads();
  }
}

int epoll_pwait(int epoll, struct epoll_event *events, int max, int timeout_ms, const sigset_t *signals) {
  if (!is_main) return REAL(epoll_pwait)(epoll, events, max, timeout_ms, signals);
  int64_t due_us = timeout_ms < 0 ? INT64_MAX : now_us + timeout_ms * (int64_t)1000;
  run_threads();
  if (!has_token) await_token();
  if (++polls > POLLS_PER_SLICE_MAX) pass_token();
  for (;; pass_token()) {
    int ready = REAL(epoll_pwait)(epoll, events, max, 0, signals);
    if (ready != 0 || now_us >= due_us) return ready;
  }
}

/* Reads the real clock too, so that a reading has its usual cost. */
int clock_gettime(clockid_t clock, struct timespec *time) {
  int status = REAL(clock_gettime)(clock, time);
  if (!is_main) return status;
  int64_t us = now_us + (clock == CLOCK_REALTIME ? WALL_START_US : MONOTONIC_START_US);
  *time = (struct timespec){us / 1000000, us % 1000000 * 1000};
  return status;
}

int gettimeofday(struct timeval *time, void *zone) {
  struct timespec now;
  int status = clock_gettime(CLOCK_REALTIME, &now);
  *time = (struct timeval){now.tv_sec, now.tv_nsec / 1000};
  return status;
}

/* A thread is busy from the signal until its next wait. Each pool must have one thread, so that the signal's receiver is known. */
int pthread_cond_wait(pthread_cond_t *condition, pthread_mutex_t *mutex) {
  if (is_main) return REAL(pthread_cond_wait)(condition, mutex);
  int is_new = slot < 0;
  if (is_new && (slot = threads++) >= THREADS_MAX) abort();
  if (!atomic_exchange(&awaited[slot], condition) && !is_new && --busy_threads == 0) wake(&busy_threads);
  return REAL(pthread_cond_wait)(condition, mutex);
}

/* Node.js waits for its threads while it starts, before the clock runs. */
int pthread_cond_signal(pthread_cond_t *condition) {
  for (int thread = 0; is_main && now_us > 0 && thread < threads; thread++) {
    if (awaited[thread] != condition) continue;
    deferred[thread] = condition;
    return 0;
  }
  mark_busy(condition);
  return REAL(pthread_cond_signal)(condition);
}

int pthread_cond_broadcast(pthread_cond_t *condition) {
  mark_busy(condition);
  return REAL(pthread_cond_broadcast)(condition);
}
