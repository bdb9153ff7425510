// Processes, threads, futexes, System V's objects, and what a program can learn about its computer.
#include "probe.h"

#include <linux/futex.h>
#include <pthread.h>
#include <sched.h>
#include <semaphore.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/msg.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/sem.h>
#include <sys/shm.h>
#include <sys/sysinfo.h>
#include <sys/times.h>
#include <sys/utsname.h>

// Starts a process that exits with the value of an expression.
#define CHILD(...) ({ pid_t new = fork_or_exit(); if (new == 0) _exit((long)(__VA_ARGS__)); new; })

static const struct timespec MOMENT = {0, 2000000};
static char *const EXIT_7[] = {"/bin/sh", "-c", "exit 7", NULL};

static int status_of(pid_t child) {
    int status;
    return waitpid(child, &status, 0) == child ? status : -1;
}

static pthread_t start(void *(*body)(void *), void *argument) {
    pthread_t thread;
    pthread_create(&thread, NULL, body, argument);
    return thread;
}

static long join(pthread_t thread) {
    void *result;
    pthread_join(thread, &result);
    return (long)result;
}

static long futex(void *word, int operation, int value, const void *time, void *second, int third) {
    return syscall(SYS_futex, word, operation, value, time, second, third);
}

static void *sleep_for_ever(void *unused) { return (void *)(long)pause(); }
static void *execute(void *path) { return (void *)(long)execv(path, EXIT_7); }
static void *exit_with_4(void *unused) { _exit(4); }
static void *outlive(void *thread) { _exit(5 + join((pthread_t)thread)); }
static void *wait_on(void *word) { return (void *)futex(word, FUTEX_WAIT_BITSET_PRIVATE, 0, NULL, NULL, 2); }
static void *lock_and_unlock(void *mutex) { return (void *)(long)(pthread_mutex_lock(mutex) ?: pthread_mutex_unlock(mutex)); }

static void children(void) {
    SHOW(wait(NULL));
    SHOW(status_of(CHILD(3)));
    SHOW(status_of(CHILD(syscall(SYS_exit, 6))));
    SHOW(status_of(CHILD(setsid() == getpid() && getpgrp() == getsid(0))));
    SHOW(waitpid(CHILD(0), BAD, 0));

    siginfo_t info;
    struct rusage usage;
    pid_t child = CHILD(pause());
    SHOW(waitpid(child, NULL, WNOHANG));
    SHOW(waitid(P_PID, child, &info, WEXITED | WNOHANG) + info.si_pid);
    SHOW(waitid(P_PID, child, &info, 0));
    SHOW(kill(child, SIGTERM));
    SHOW(waitid(P_PID, child, &info, WEXITED | WNOWAIT));
    SHOW(info.si_code == CLD_KILLED && info.si_status == SIGTERM);
    SHOW(wait4(child, NULL, 0, &usage) == child);

    static volatile int written;
    if ((child = vfork()) == 0) {
        nanosleep(&MOMENT, NULL);
        written = 1;
        _exit(2);
    }
    SHOW(written);
    SHOW(status_of(child));
    SHOW(posix_spawn(&child, "/missing", NULL, NULL, EXIT_7, NULL));
    SHOW(system("exit 9"));
    SHOW(execute(BAD));
    SHOW(execute("/"));
    SHOW(status_of(CHILD(fexecve(open("/bin/sh", O_RDONLY), EXIT_7, environ))));
}

static void threads(void) {
    SHOW(join(start(execute, "/missing")));
    SHOW(status_of(CHILD(start(sleep_for_ever, NULL), execute("/bin/sh"))));
    SHOW(status_of(CHILD(start(sleep_for_ever, NULL), join(start(execute, "/bin/sh")))));
    SHOW(status_of(CHILD(join(start(exit_with_4, NULL)))));
    SHOW(status_of(CHILD(start(outlive, (void *)pthread_self()), pthread_exit(NULL), 0)));
    SHOW(WTERMSIG(status_of(CHILD(start(sleep_for_ever, NULL), abort(), 0))));

    pthread_t thread = start(sleep_for_ever, NULL);
    nanosleep(&MOMENT, NULL);
    SHOW(pthread_cancel(thread));
    SHOW(join(thread) == (long)PTHREAD_CANCELED);
}

static void futexes(void) {
    int word = 0, other = 0;
    SHOW(futex(&word, FUTEX_WAIT, 1, NULL, NULL, 0));
    SHOW(futex(&word, FUTEX_WAIT, 0, &MOMENT, NULL, 0));
    SHOW(futex(&word, FUTEX_WAIT, 0, BAD, NULL, 0));
    SHOW(futex(BAD, FUTEX_WAIT, 0, NULL, NULL, 0));
    SHOW(futex((char *)&word + 1, FUTEX_WAKE, 1, NULL, NULL, 0));
    SHOW(futex(&word, FUTEX_WAIT_BITSET | FUTEX_CLOCK_REALTIME, 0, &MOMENT, NULL, -1));
    SHOW(futex(&word, FUTEX_WAIT_BITSET, 0, NULL, NULL, 0));
    SHOW(futex(&word, FUTEX_CMP_REQUEUE, 0, NULL, &other, 1));
    SHOW(futex(&word, FUTEX_UNLOCK_PI, 0, NULL, NULL, 0));
    SHOW(futex(&word, 99, 0, NULL, NULL, 0));

    pthread_t thread = start(wait_on, &word);
    while (futex(&word, FUTEX_CMP_REQUEUE_PRIVATE, 0, (void *)1, &other, 0) == 0) sched_yield();
    SHOW(futex(&word, FUTEX_WAKE_PRIVATE, 1, NULL, NULL, 0));
    SHOW(futex(&other, FUTEX_WAKE_BITSET_PRIVATE, 1, NULL, NULL, 1));
    SHOW(futex(&word, FUTEX_WAKE_OP_PRIVATE, 1, (void *)1, &other, FUTEX_OP(FUTEX_OP_ADD, 5, FUTEX_OP_CMP_EQ, 0)));
    SHOW(join(thread) + other);
}

static void shared_locks(int protocol) {
    // The child sees the same memory at another address.
    int memory = shmget(IPC_PRIVATE, 4096, 0600);
    struct { sem_t ready; pthread_mutex_t mutex; } *own = shmat(memory, NULL, 0), *other = shmat(memory, NULL, 0);
    struct shmid_ds status;
    SHOW(shmctl(memory, IPC_RMID, NULL));
    SHOW(shmctl(memory, IPC_STAT, &status) ?: status.shm_nattch + status.shm_dtime);

    pthread_mutexattr_t kind;
    pthread_mutexattr_init(&kind);
    pthread_mutexattr_setpshared(&kind, PTHREAD_PROCESS_SHARED);
    pthread_mutexattr_setrobust(&kind, PTHREAD_MUTEX_ROBUST);
    pthread_mutexattr_setprotocol(&kind, protocol);
    SHOW(pthread_mutex_init(&own->mutex, &kind));
    sem_init(&own->ready, 1, 0);

    pid_t child = CHILD(usleep(2000), pthread_mutex_lock(&other->mutex), sem_post(&other->ready), usleep(2000));
    SHOW(sem_wait(&own->ready));
    SHOW(pthread_mutex_lock(&own->mutex) == EOWNERDEAD);
    SHOW(pthread_mutex_consistent(&own->mutex));
    SHOW(status_of(child));

    pthread_t thread = start(lock_and_unlock, &own->mutex);
    nanosleep(&MOMENT, NULL);
    SHOW(pthread_mutex_unlock(&own->mutex));
    SHOW(join(thread));

    // An orphan dies with its parent, and comes to this process.
    int orphan;
    SHOW(prctl(PR_SET_CHILD_SUBREAPER, 1));
    SHOW(status_of(CHILD(CHILD(prctl(PR_SET_PDEATHSIG, SIGKILL), sem_post(&own->ready), pause()), sem_wait(&own->ready))));
    SHOW(wait(&orphan) > 0 ? orphan : -1);
    SHOW(shmdt(own));
}

static void system_v(void) {
    int set = semget(IPC_PRIVATE, 1, 0600);
    struct sembuf take = {0, -1, 0}, try = {0, -1, IPC_NOWAIT}, give = {0, 1, 0};
    SHOW(semop(set, &try, 1));
    SHOW(semop(set, BAD, 1));
    SHOW(semop(set, &take, 1 << 30));
    SHOW(semtimedop(set, &take, 1, &MOMENT));
    pid_t child = CHILD(usleep(2000), semop(set, &give, 1));
    SHOW(semop(set, &take, 1) + status_of(child));
    SHOW(semctl(set, 0, GETVAL));
    SHOW(semctl(set, 0, IPC_RMID));

    int queue = msgget(IPC_PRIVATE, 0600);
    long message[2] = {1, 42};
    SHOW(msgrcv(queue, message, 8, 0, IPC_NOWAIT));
    child = CHILD(usleep(2000), msgsnd(queue, message, 8, 0));
    SHOW(msgrcv(queue, message, 8, 0, 0) + status_of(child));
    SHOW(msgctl(queue, IPC_RMID, NULL));
}

static void computer(void) {
    char bytes[300];
    cpu_set_t cores;
    struct sysinfo info;
    struct rusage usage;
    struct utsname names;
    SHOW(getrandom(bytes, sizeof bytes, 0));
    SHOW(syscall(SYS_getrandom, BAD, 1, 0));
    SHOW(syscall(SYS_getrandom, bytes, 1, 0x100));
    SHOW(sched_getaffinity(0, sizeof cores, &cores) ?: CPU_ISSET(sched_getcpu(), &cores));
    SHOW(sched_getaffinity(0, 3, &cores));
    SHOW(sched_setaffinity(0, sizeof cores, &cores));
    SHOW(sched_getaffinity(INT32_MAX, sizeof cores, &cores));
    SHOW(sched_setaffinity(0, sizeof cores, &(cpu_set_t){0}));
    SHOW(sched_getscheduler(-1));
    SHOW(sched_setparam(0, &(struct sched_param){1}));
    SHOW(sched_rr_get_interval(0, &(struct timespec){0}));
    SHOW(setpriority(PRIO_PROCESS, 0, 19) ?: status_of(CHILD(getpriority(PRIO_PROCESS, 0))));
    SHOW(syscall(SYS_getcpu, BAD, NULL));
    SHOW(sysinfo(&info) ?: info.mem_unit == 1 && info.freeram < info.totalram);
    SHOW(sysinfo(BAD));
    SHOW(getrusage(RUSAGE_SELF, &usage));
    SHOW(getrusage(9, &usage));
    SHOW(syscall(SYS_times, BAD));
    SHOW(getgroups(-1, NULL));
    SHOW(uname(&names) ?: strcmp(names.sysname, "Linux"));
    SHOW(mincore((void *)((long)bytes & -4096), 1, bytes) ?: bytes[0]);
    SHOW(prctl(PR_SET_DUMPABLE, 0) ?: prctl(PR_GET_DUMPABLE));
}

static long used_us(int who) {
    struct rusage usage;
    getrusage(who, &usage);
    return (usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * 1000000 + usage.ru_utime.tv_usec + usage.ru_stime.tv_usec;
}

static void *use_processor(void *unused) {
    while (used_us(RUSAGE_THREAD) < 10000) {}
    return NULL;
}

// Each thread has its own time, and that of a child passes to its parent.
static void processor_times(void) {
    long own = used_us(RUSAGE_THREAD), all = used_us(RUSAGE_SELF), of_children = used_us(RUSAGE_CHILDREN);
    pthread_t thread;
    pthread_create(&thread, NULL, use_processor, NULL);
    pthread_join(thread, NULL);
    SHOW(used_us(RUSAGE_SELF) - all > used_us(RUSAGE_THREAD) - own + 5000);
    pid_t child = CHILD(use_processor(NULL), 0);
    SHOW(waitid(P_PID, child, &(siginfo_t){0}, WEXITED | WNOWAIT) ?: used_us(RUSAGE_CHILDREN) - of_children);
    SHOW(status_of(child) ?: used_us(RUSAGE_CHILDREN) - of_children > 5000);
}

void probe_processes(void) {
    SHOW(setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0}));
    children();
    threads();
    futexes();
    shared_locks(PTHREAD_PRIO_NONE);
    shared_locks(PTHREAD_PRIO_INHERIT);
    system_v();
    processor_times();
    computer();
}
