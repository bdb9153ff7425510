// `guest ACT` does one thing that only a simulation can judge.
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/epoll.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static volatile long flag;

static void *set_flag_later(void *unused) {
    usleep(5000);
    flag = 1;
    return NULL;
}

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_spinlock_t spin_lock;

static void *set_flag_under_locks(void *unused) {
    for (int time = 1; time <= 3; time++) {
        usleep(5000);
        pthread_mutex_lock(&mutex);
        pthread_spin_lock(&spin_lock);
        flag = time;
        pthread_spin_unlock(&spin_lock);
        pthread_mutex_unlock(&mutex);
    }
    return NULL;
}

// Counts its rounds on the stack, and in a word that shows in no register.
static long poll_under_locks(long wanted) {
    static int all_rounds;
    long rounds = 0;
    for (long seen = 0; seen < wanted; rounds++) {
        pthread_mutex_lock(&mutex);
        pthread_spin_lock(&spin_lock);
        seen = flag;
        pthread_spin_unlock(&spin_lock);
        pthread_mutex_unlock(&mutex);
        __atomic_fetch_add(&all_rounds, 2, __ATOMIC_RELAXED);
    }
    return rounds + all_rounds;
}

static void wait_in_bursts(void) {
    while (!flag) for (int round = 0; round < 1000000000 && !flag; round++) {}
}

static void *signal_process(void *unused) {
    usleep(1000);
    kill(getpid(), SIGUSR1);
    return NULL;
}

static void note_thread(int signal) { flag = gettid(); }

int main(int count, char **arguments) {
    const char *act = arguments[1];
    pthread_t thread;

    if (strcmp(act, "chance") == 0) {
        long drawn;
        getrandom(&drawn, sizeof drawn, 0);
        printf("%lx %lx %p %d %llx\n", drawn, *(long *)getauxval(AT_RANDOM), &drawn, getpid(), __builtin_ia32_rdtsc());
    } else if (strcmp(act, "spin") == 0) {
        pthread_create(&thread, NULL, set_flag_later, NULL);
        while (!flag) {}
    } else if (strcmp(act, "endless") == 0) {
        while (!flag) {}
    } else if (strcmp(act, "poll") == 0) {
        pthread_create(&thread, NULL, set_flag_later, NULL);
        while (!flag) __builtin_ia32_rdtsc();
    } else if (strcmp(act, "count") == 0) {
        pthread_spin_init(&spin_lock, 0);
        pthread_create(&thread, NULL, set_flag_under_locks, NULL);
        for (int time = 1; time <= 3; time++) printf("%ld\n", poll_under_locks(time));
    } else if (strcmp(act, "bursts") == 0) {
        pthread_create(&thread, NULL, set_flag_later, NULL);
        wait_in_bursts();
    } else if (strcmp(act, "bounded") == 0) {
        // Neither bound shows in the flags of some rounds.
        long count = 0, rounds = 0;
        while (!(count >> 26)) count++;
        for (long at = 0; at < 256 * count; at += 256) rounds++;
        return count != 1 << 26 || rounds != count;
    } else if (strcmp(act, "hash") == 0) {
        for (;;) flag = flag * 6364136223846793005 + 1;
    } else if (strcmp(act, "compute") == 0) {
        signal(SIGTRAP, note_thread);
        sighold(SIGTRAP);
        // Some of these rounds are long enough for a look, on a fast processor and on a slow one.
        for (long length = 1 << 20; length <= 1 << 26; length *= 2) {
            for (flag = 0; flag < length; flag++) {}
            syscall(SYS_time, NULL);
        }
        return signal(SIGTRAP, SIG_DFL) != note_thread;
    } else if (strcmp(act, "signal") == 0) {
        signal(SIGUSR1, note_thread);
        pthread_create(&thread, NULL, signal_process, NULL);
        pause();
        return flag != getpid();
    } else if (strcmp(act, "tomorrow") == 0) {
        return clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &(struct timespec){time(NULL) + 86400, 0}, NULL);
    } else if (strcmp(act, "unknown") == 0) {
        syscall(999);
    } else if (strcmp(act, "io_uring") == 0) {
        return syscall(SYS_io_uring_setup, 0, NULL) < 0;
    } else if (strcmp(act, "fallback") == 0) {
        syscall(SYS_io_uring_setup, 0, NULL);
        epoll_wait(epoll_create1(0), &(struct epoll_event){0}, 1, 0);
        syscall(SYS_io_uring_setup, 0, NULL);
        return 3;
    } else {
        return 2;
    }
    return 0;
}
