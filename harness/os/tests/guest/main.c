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
        // The counter shows in no register.
        for (;;) __atomic_fetch_add(&flag, 1, __ATOMIC_RELAXED);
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
