// Clocks, sleeps and timers.
#include "probe.h"

#include <semaphore.h>
#include <sys/time.h>
#include <sys/timex.h>
#include <time.h>

enum { MS = 1000000, SECOND = 1000 * MS };

static long now(clockid_t clock) {
    struct timespec time;
    return clock_gettime(clock, &time) ?: time.tv_sec * SECOND + time.tv_nsec;
}

static struct timespec at(long ns) { return (struct timespec){ns / SECOND, ns % SECOND}; }
static void post(union sigval value) { sem_post(value.sival_ptr); }

static void clocks(void) {
    for (clockid_t clock = CLOCK_REALTIME; clock <= CLOCK_BOOTTIME; clock++) {
        // Each clock moves while a loop waits for it, and the vDSO agrees with the call.
        long start = now(clock);
        while (now(clock) < start + MS / 10) {}
        struct timespec time;
        SHOW(syscall(SYS_clock_gettime, clock, &time));
        long called = time.tv_sec * SECOND + time.tv_nsec;
        SHOW(start < called && called <= now(clock));
        SHOW(clock_getres(clock, &time));
    }
    SHOW(now(99));
    SHOW(syscall(SYS_clock_gettime, CLOCK_MONOTONIC, BAD));

    struct timeval day;
    SHOW(gettimeofday(&day, NULL) ?: day.tv_usec < 1000000 && labs(day.tv_sec - now(CLOCK_REALTIME) / SECOND) < 60);
    SHOW(syscall(SYS_gettimeofday, &day, NULL) ?: labs(day.tv_sec - time(NULL)) < 60);
    SHOW(labs(syscall(SYS_time, NULL) - day.tv_sec) < 60);
    SHOW(syscall(SYS_time, BAD));
    SHOW(syscall(SYS_adjtimex, BAD));
}

static void sleeps(void) {
    struct timespec time = at(3 * MS);
    long start = now(CLOCK_MONOTONIC);
    SHOW(syscall(SYS_nanosleep, &time, NULL) ?: now(CLOCK_MONOTONIC) - start >= 3 * MS);
    SHOW(nanosleep(&(struct timespec){0, SECOND}, NULL));
    SHOW(nanosleep(&(struct timespec){-1, 0}, NULL));
    SHOW(nanosleep(BAD, NULL));
    SHOW(clock_nanosleep(99, 0, &time, NULL));

    for (clockid_t clock = CLOCK_REALTIME; clock <= CLOCK_MONOTONIC; clock++) {
        long end = now(clock) + 3 * MS;
        time = at(end);
        SHOW(clock_nanosleep(clock, TIMER_ABSTIME, &time, NULL) ?: now(clock) >= end);
    }
}

static void timers(void) {
    siginfo_t info;
    sigset_t alarms;
    sigemptyset(&alarms);
    sigaddset(&alarms, SIGALRM);
    sigprocmask(SIG_BLOCK, &alarms, NULL);

    struct itimerval interval = {.it_value = {0, 2000}};
    SHOW(alarm(1000));
    SHOW(alarm(500) > 900);
    SHOW(setitimer(ITIMER_REAL, &interval, &interval) ?: interval.it_value.tv_sec > 400);
    SHOW(sigwaitinfo(&alarms, &info));
    SHOW(getitimer(ITIMER_REAL, &interval) ?: timerisset(&interval.it_value));
    SHOW(setitimer(9, &interval, NULL));
    SHOW(getitimer(ITIMER_PROF, BAD));

    timer_t timer;
    struct sigevent event = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGALRM, .sigev_value = {42}};
    struct itimerspec setting = {at(MS), at(now(CLOCK_REALTIME) + MS)};
    SHOW(timer_create(99, &event, &timer));
    SHOW(timer_create(CLOCK_REALTIME, &event, &timer));
    SHOW(timer_settime(timer, TIMER_ABSTIME, &setting, NULL));
    usleep(10000);
    SHOW(sigwaitinfo(&alarms, &info) && info.si_code == SI_TIMER ? info.si_int : -1);
    SHOW(timer_getoverrun(timer) >= 5);
    SHOW(timer_gettime(timer, &setting) ?: setting.it_interval.tv_nsec);
    SHOW(timer_settime(timer, 0, &(struct itimerspec){{INT64_MAX, 0}, {INT64_MAX, 0}}, NULL));
    SHOW(timer_delete(timer));
    SHOW(timer_delete(timer));

    static sem_t rung;
    sem_init(&rung, 0, 0);
    event = (struct sigevent){.sigev_notify = SIGEV_THREAD, .sigev_notify_function = post, .sigev_value.sival_ptr = &rung};
    SHOW(timer_create(CLOCK_MONOTONIC, &event, &timer));
    SHOW(timer_settime(timer, 0, &(struct itimerspec){.it_value = at(MS)}, NULL) ?: sem_wait(&rung));
}

static volatile sig_atomic_t last_signal;
static void note(int signal) { last_signal = signal; }

static void processor_timer(int which, int number) {
    signal(number, note);
    long begun = now(CLOCK_PROCESS_CPUTIME_ID);
    SHOW(setitimer(which, &(struct itimerval){.it_value = {0, 2000}}, NULL));
    while (last_signal != number && now(CLOCK_PROCESS_CPUTIME_ID) < begun + 5L * SECOND) {}
    SHOW(last_signal);
}

// A process began around its `fork`, by the clock that `/proc` counts in. A zombie keeps that time.
static void start_of_process(void) {
    usleep(100000);
    long before = now(CLOCK_BOOTTIME) / (10 * MS), started = 0;
    pid_t child = fork_or_exit();
    if (child == 0) _exit(0);
    waitid(P_PID, child, &(siginfo_t){0}, WEXITED | WNOWAIT);

    char path[32];
    sprintf(path, "/proc/%d/stat", child);
    FILE *figures = fopen(path, "r");
    for (int field = 1; field < 22; field++) (void)!fscanf(figures, "%*s");
    SHOW(fscanf(figures, "%ld", &started));
    SHOW(before - 1 <= started && started <= now(CLOCK_BOOTTIME) / (10 * MS));
    waitpid(child, NULL, 0);
}

void probe_time(void) {
    start_of_process();
    processor_timer(ITIMER_PROF, SIGPROF);
    processor_timer(ITIMER_VIRTUAL, SIGVTALRM);
    clocks();
    sleeps();
    timers();
}
