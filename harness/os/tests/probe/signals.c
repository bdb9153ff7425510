// Who gets a signal, what it does to a wait, and that a trapped instruction leaves a handler alone.
#include "probe.h"

#include <cpuid.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <setjmp.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/time.h>

static volatile int count, taker;
static siginfo_t last;
static sem_t handled;
static sigjmp_buf after_fault;

static void note(int signal, siginfo_t *info, void *context) {
    last = *info;
    taker = gettid();
    count++;
    sem_post(&handled);
}

static void handle(int signal, int flags) {
    count = 0;
    sem_init(&handled, 0, 0);
    sigaction(signal, &(struct sigaction){.sa_sigaction = note, .sa_flags = SA_SIGINFO | flags}, NULL);
}

// The empty set for 0.
static sigset_t *only(int signal) {
    static sigset_t set;
    sigemptyset(&set);
    if (signal) sigaddset(&set, signal);
    return &set;
}

static int is_blocked(int signal) {
    sigset_t mask;
    sigprocmask(SIG_BLOCK, NULL, &mask);
    return sigismember(&mask, signal);
}

static int next_status(pid_t child, int flags) {
    int status;
    return waitpid(child, &status, flags) > 0 ? status & ~WCOREFLAG : -1;
}

static pid_t send_soon(int signal) {
    pid_t parent = getpid();
    pid_t child = fork_or_exit();
    if (child == 0) _exit(usleep(5000) ?: kill(parent, signal));
    return child;
}

static void *idle(void *unused) {
    for (;;) pause();
}

static void *signal_process(void *unused) { return (void *)(long)kill(getpid(), SIGUSR1); }
static void leave_fault(int signal) { siglongjmp(after_fault, 1); }

static void each_signal(void) {
    for (int number = 1; number <= SIGSYS; number++) {
        printf("SIG%s\n", sigabbrev_np(number));
        if (number != SIGKILL && number != SIGSTOP) {
            handle(number, 0);
            SHOW(raise(number) ?: count == 1 && last.si_signo == number && last.si_code == SI_TKILL);
            signal(number, SIG_DFL);
        }
        // In an orphaned group, the signals of a terminal would stop nothing.
        pid_t child = fork_or_exit();
        if (child == 0) _exit(setpgid(0, 0) ?: kill(-getpid(), number));
        if (WIFSTOPPED(SHOW(next_status(child, WUNTRACED)))) SHOW(kill(child, SIGCONT) ?: next_status(child, 0));
    }
    SHOW(kill(getpid(), 99));
    SHOW(kill(INT32_MAX, 0));
}

static void waits(void) {
    siginfo_t info;
    struct timespec moment = {0, 1000000};
    handle(SIGUSR1, SA_RESTART);
    sigprocmask(SIG_BLOCK, only(SIGUSR1), NULL);

    pid_t child = send_soon(SIGUSR1);
    SHOW(sigsuspend(only(0)));
    SHOW(count == 1 && last.si_pid == child && last.si_code == SI_USER && is_blocked(SIGUSR1));
    SHOW(next_status(child, 0));
    SHOW(sigsuspend(BAD));

    SHOW(sigtimedwait(only(SIGUSR1), &info, &moment));
    SHOW(sigtimedwait(only(SIGUSR1), &info, BAD));
    child = send_soon(SIGUSR1);
    SHOW(sigwaitinfo(only(SIGUSR1), &info));
    SHOW(next_status(child, 0) ?: info.si_pid == child);

    handle(SIGRTMIN, 0);
    sigprocmask(SIG_BLOCK, only(SIGRTMIN), NULL);
    for (int value = 0; value < 20; value++) sigqueue(getpid(), SIGRTMIN, (union sigval){value});
    SHOW(nanosleep(&moment, NULL) + count);
    SHOW(sigprocmask(SIG_SETMASK, only(0), NULL) ?: count * 100 + last.si_int);

    child = send_soon(SIGWINCH);
    SHOW(usleep(20000) + next_status(child, 0));
}

// The timer keeps ringing, so one of its signals meets each wait at any speed.
static void restarts(void) {
    sem_t never;
    struct timespec rest;
    sem_init(&never, 0, 0);
    pid_t child = fork_or_exit();
    if (child == 0) idle(NULL);

    handle(SIGALRM, 0);
    ualarm(1000, 1000);
    SHOW(next_status(child, 0));
    SHOW(sem_wait(&never));

    handle(SIGALRM, SA_RESTART);
    SHOW(pause());
    SHOW(nanosleep(&(struct timespec){100, 0}, &rest));
    SHOW(rest.tv_sec > 50 && rest.tv_sec <= 100);
    SHOW(next_status(send_soon(0), 0));
    ualarm(0, 0);

    handle(SIGCHLD, SA_RESTART);
    SHOW(kill(child, SIGKILL) ?: sem_wait(&handled));
    SHOW(last.si_pid == child && last.si_code == CLD_KILLED);
    SHOW(next_status(child, 0));
    signal(SIGCHLD, SIG_IGN);
    SHOW(next_status(send_soon(0), 0));
    signal(SIGCHLD, SIG_DFL);
}

static void threads(void) {
    pthread_t thread;
    pid_t child = fork_or_exit();
    if (child == 0) pthread_create(&thread, NULL, idle, NULL), idle(NULL);
    for (int round = 0; round < 2; round++) {
        usleep(2000);
        SHOW(kill(child, SIGSTOP) ?: next_status(child, WUNTRACED));
        SHOW(kill(child, SIGCONT) ?: next_status(child, WCONTINUED));
    }
    SHOW(kill(child, SIGTERM) ?: next_status(child, 0));

    handle(SIGUSR1, SA_RESTART);
    pthread_create(&thread, NULL, signal_process, NULL);
    SHOW(sem_wait(&handled) ?: last.si_pid == getpid() && last.si_code == SI_USER);
    pthread_join(thread, NULL);

    pthread_create(&thread, NULL, idle, NULL);
    SHOW(pthread_kill(thread, SIGUSR1) ?: sem_wait(&handled) ?: taker != getpid());
    sigprocmask(SIG_BLOCK, only(SIGUSR1), NULL);
    SHOW(kill(getpid(), SIGUSR1) ?: sem_wait(&handled) ?: taker != getpid());
}

static void traps(void) {
    unsigned a, b, c, d;
    signal(SIGSEGV, leave_fault);
    SHOW(__builtin_ia32_rdtsc() > 0 && !is_blocked(SIGSEGV));
    sigprocmask(SIG_BLOCK, only(SIGSEGV), NULL);
    SHOW(__builtin_ia32_rdtscp(&a) > 0 && is_blocked(SIGSEGV));
    SHOW(__get_cpuid(1, &a, &b, &c, &d) && d & bit_SSE2 && is_blocked(SIGSEGV));

    sigprocmask(SIG_UNBLOCK, only(SIGSEGV), NULL);
    if (sigsetjmp(after_fault, 1) == 0) *(volatile char *)BAD = 0;
    SHOW(signal(SIGSEGV, SIG_DFL) == leave_fault);
}

// The child is stopped again and again, so a stop meets each wait at any speed.
static void stops(void) {
    fflush(stdout);
    pid_t waiter = fork_or_exit();
    if (waiter == 0) {
        int ends[2];
        char byte;
        socketpair(AF_UNIX, SOCK_STREAM, 0, ends);
        setsockopt(ends[0], SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){100}, sizeof(struct timeval));
        SHOW(epoll_wait(epoll_create1(0), &(struct epoll_event){0}, 1, -1));
        SHOW(sigwaitinfo(only(SIGUSR2), NULL));
        SHOW(read(ends[0], &byte, 1));
        SHOW(poll(NULL, 0, 30));
        exit(0);
    }
    while (waitpid(waiter, NULL, WNOHANG) == 0) {
        kill(waiter, SIGSTOP);
        usleep(2000);
        kill(waiter, SIGCONT);
        usleep(2000);
    }
}

void probe_signals(void) {
    stops();
    setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
    sigprocmask(SIG_SETMASK, only(0), NULL);
    each_signal();
    waits();
    restarts();
    threads();
    traps();
}
