// Pipes, duplicates, epoll, poll, select, and the descriptors for events, timers, signals and processes.
//
// A child that sleeps first only makes it likely that its parent blocks. What is printed does not depend on that.

#include "probe.h"

#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/inotify.h>
#include <sys/ioctl.h>
#include <sys/select.h>
#include <sys/sendfile.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

static char bytes[1 << 20];
static volatile sig_atomic_t caught;

static void catch(int number) { caught = number; }

// What a descriptor is ready for now.
static int ready(int number) {
    struct pollfd polled = {number, POLLIN | POLLOUT, 0};
    poll(&polled, 1, 0);
    return polled.revents;
}

static int watch(int poller, int operation, int number, unsigned events) {
    return epoll_ctl(poller, operation, number, &(struct epoll_event){events, {.fd = number}});
}

// The bits of the next event, or 0.
static int next_event(int poller, int timeout_ms) {
    struct epoll_event event = {0};
    return epoll_wait(poller, &event, 1, timeout_ms) < 0 ? -1 : (int)event.events;
}

static void pipes(void) {
    int ends[2], count;
    SHOW(pipe(BAD));
    SHOW(pipe(ends));
    SHOW(fcntl(ends[0], F_GETFL));
    SHOW(fcntl(ends[1], F_GETFL));
    SHOW(read(ends[0], bytes, 0));
    SHOW(read(ends[1], bytes, 1));
    SHOW(write(ends[0], "a", 1));
    SHOW(write(ends[1], BAD, 1));
    SHOW(write(ends[1], "", 0));
    SHOW(writev(ends[1], BAD, 1));

    struct iovec two[] = {{"ab", 2}, {"cde", 3}};
    SHOW(writev(ends[1], two, 2));
    SHOW(pwritev2(ends[1], two, 2, -1, 0));
    SHOW(pwritev2(ends[1], two, 2, 0, 0));
    SHOW(vmsplice(ends[1], two, 1, 0));
    SHOW(read(ends[0], BAD, 1));
    SHOW(ioctl(ends[0], FIONREAD, &count) ?: count);
    SHOW(readv(ends[0], &(struct iovec){bytes, 100}, 1));
    SHOW(isatty(ends[0]));

    // Duplicates share O_NONBLOCK, and each keeps the pipe open.
    int copy = fcntl(ends[1], F_DUPFD_CLOEXEC, 100);
    SHOW(fcntl(copy, F_SETFL, O_NONBLOCK));
    SHOW(fcntl(ends[1], F_GETFL));
    SHOW(write(ends[1], bytes, sizeof bytes));
    SHOW(write(ends[1], bytes, 1));
    SHOW(ready(copy));
    SHOW(read(ends[0], bytes, sizeof bytes));
    SHOW(dup3(copy, copy, 0));
    SHOW(dup2(copy, 101));
    SHOW(close(ends[1]));
    SHOW(dup2(STDIN_FILENO, copy));
    SHOW(ready(ends[0]));
    SHOW(syscall(SYS_close_range, 100, 101, 0));
    SHOW(ready(ends[0]));
    SHOW(read(ends[0], bytes, 1));
    SHOW(close(ends[0]));
    SHOW(close(ends[0]));
    SHOW(ready(ends[0]));

    pipe(ends);
    close(ends[0]);
    signal(SIGPIPE, catch);
    SHOW(write(ends[1], "a", 1));
    SHOW(caught);
    close(ends[1]);
}

static void pipes_between_processes(void) {
    // A blocking write is complete, and repeats no byte.
    int ends[2], status;
    pipe(ends);
    if (fork_or_exit() == 0) {
        for (size_t at = 0; at < sizeof bytes; at++) bytes[at] = at % 101;
        _exit(write(ends[1], bytes, sizeof bytes) != sizeof bytes);
    }
    close(ends[1]);
    long total = 0, wrong = 0;
    for (long count; (count = read(ends[0], bytes, 50000)) > 0; total += count)
        for (long at = 0; at < count; at++) wrong += bytes[at] != (total + at) % 101;
    SHOW(total);
    SHOW(wrong);
    SHOW(wait(&status) > 0 && status == 0);
    close(ends[0]);

    // An exec closes the pipe, while the process lives on.
    pipe2(ends, O_CLOEXEC);
    int child = fork_or_exit();
    if (child == 0) _exit(execl("/bin/sleep", "sleep", "1000", NULL));
    close(ends[1]);
    SHOW(read(ends[0], bytes, 1));
    struct pollfd process = {syscall(SYS_pidfd_open, child, 0), POLLIN, 0};
    SHOW(poll(&process, 1, 0));
    kill(child, SIGKILL);
    SHOW(poll(&process, 1, -1));
    wait(NULL);

    mkfifo("fifo", 0600);
    SHOW(open("fifo", O_WRONLY | O_NONBLOCK));
    for (int writer_is_late = 0; writer_is_late < 2; writer_is_late++) {
        if (fork_or_exit() == 0) {
            usleep(writer_is_late ? 5000 : 0);
            _exit(write(open("fifo", O_WRONLY), "abc", 3));
        }
        usleep(writer_is_late ? 0 : 5000);
        int fifo = open("fifo", O_RDONLY);
        SHOW(fcntl(fifo, F_GETFL) & O_NONBLOCK);
        // The open has waited for the writer, so this is not the end of the stream.
        fcntl(fifo, F_SETFL, O_NONBLOCK);
        SHOW(read(fifo, bytes, 1) != 0);
        wait(NULL);
        close(fifo);
    }
}

static void copies(void) {
    int first[2], second[2], file = open("source", O_RDWR | O_CREAT, 0600);
    off_t offset = 2;
    pipe(first);
    pipe(second);
    write(file, "abcdefgh", 8);
    SHOW(splice(first[0], NULL, second[1], NULL, 9, SPLICE_F_NONBLOCK));
    SHOW(splice(first[0], &offset, second[1], NULL, 9, 0));
    SHOW(splice(file, NULL, file, NULL, 9, 0));
    SHOW(sendfile(first[1], file, BAD, 100));
    SHOW(sendfile(first[1], file, &offset, 100));
    SHOW(offset);
    SHOW(tee(first[0], second[1], 2, 0));
    SHOW(splice(first[0], NULL, second[1], NULL, 100, 0));
    SHOW(splice(second[0], NULL, file, NULL, 100, 0));

    int target = open("target", O_RDWR | O_CREAT, 0600);
    lseek(file, 4, SEEK_SET);
    SHOW(sendfile(target, file, NULL, 100));
    SHOW(lseek(file, 0, SEEK_CUR));
    SHOW(pread(target, bytes, 100, 0));
    SHOW(memcmp(bytes, "efghcdcdefgh", 12));
}

static void *write_later(void *end) {
    usleep(5000);
    write(*(int *)end, "a", 1);
    return NULL;
}

static void pollers(void) {
    int ends[2], poller = epoll_create1(0), file = open("/proc/self/exe", O_RDONLY);
    struct epoll_event event;
    pipe(ends);
    SHOW(watch(poller, EPOLL_CTL_ADD, file, EPOLLIN));
    SHOW(watch(poller, EPOLL_CTL_ADD, 999, EPOLLIN));
    SHOW(watch(poller, EPOLL_CTL_ADD, poller, EPOLLIN));
    SHOW(watch(poller, EPOLL_CTL_MOD, ends[0], EPOLLIN));
    SHOW(watch(ends[1], EPOLL_CTL_ADD, ends[0], EPOLLIN));
    SHOW(epoll_ctl(poller, EPOLL_CTL_ADD, ends[0], BAD));
    SHOW(epoll_wait(poller, &event, 0, 0));
    SHOW(next_event(ends[0], -1));
    SHOW(ready(file));

    SHOW(watch(poller, EPOLL_CTL_ADD, ends[0], EPOLLIN));
    SHOW(next_event(poller, 2));
    unsigned modes[] = {0, EPOLLET, EPOLLONESHOT};
    for (int mode = 0; mode < 3; mode++) {
        SHOW(watch(poller, EPOLL_CTL_MOD, ends[0], EPOLLIN | modes[mode]));
        write(ends[1], "a", 1);
        SHOW(epoll_wait(poller, BAD, 1, 0));
        SHOW(next_event(poller, 0));
        SHOW(next_event(poller, 0));
        write(ends[1], "a", 1);
        SHOW(next_event(poller, 0));
        read(ends[0], bytes, 2);
        SHOW(next_event(poller, 0));
        SHOW(watch(poller, EPOLL_CTL_ADD, ends[0], EPOLLIN));
    }

    int outer = epoll_create(1);
    SHOW(watch(poller, EPOLL_CTL_MOD, ends[0], EPOLLIN));
    SHOW(watch(outer, EPOLL_CTL_ADD, poller, EPOLLIN | EPOLLET));
    SHOW(watch(poller, EPOLL_CTL_ADD, outer, EPOLLIN));
    for (int round = 0; round < 2; round++) {
        read(ends[0], bytes, round);
        SHOW(next_event(poller, 0));
        pthread_t writer;
        pthread_create(&writer, NULL, write_later, &ends[1]);
        SHOW(next_event(outer, -1));
        pthread_join(writer, NULL);
    }
    SHOW(ready(poller));

    // A registration belongs to the description, and outlives its number.
    int copy = dup(ends[0]);
    close(ends[0]);
    SHOW(next_event(poller, 0));
    close(copy);
    SHOW(next_event(poller, 0));
}

static void selects(void) {
    int ends[2];
    fd_set reads, writes;
    struct timeval time = {0, 2000};
    pipe(ends);
    FD_ZERO(&reads);
    FD_SET(ends[0], &reads);
    SHOW(select(FD_SETSIZE, &reads, NULL, NULL, &time));
    SHOW(FD_ISSET(ends[0], &reads) + time.tv_usec);
    SHOW(select(-1, NULL, NULL, NULL, &time));
    SHOW(select(9, BAD, NULL, NULL, &time));
    SHOW(poll(BAD, 1, 0));
    SHOW(poll(NULL, 0, 1));

    write(ends[1], "a", 1);
    FD_SET(ends[0], &reads);
    FD_SET(ends[1], &reads);
    writes = reads;
    SHOW(syscall(SYS_select, FD_SETSIZE, &reads, &writes, NULL, NULL));
    SHOW(FD_ISSET(ends[0], &reads) && FD_ISSET(ends[1], &writes));
    close(ends[0]);
    SHOW(select(FD_SETSIZE, &reads, NULL, NULL, NULL));
}

static void counters_and_timers(void) {
    eventfd_t count;
    int poller = epoll_create1(0), counter = eventfd(0, EFD_NONBLOCK);
    SHOW(eventfd_read(counter, &count));
    SHOW(read(counter, bytes, 4));
    SHOW(write(counter, bytes, 4));
    SHOW(eventfd_write(counter, UINT64_MAX));
    watch(poller, EPOLL_CTL_ADD, counter, EPOLLIN | EPOLLET);
    for (int round = 0; round < 2; round++) {
        SHOW(eventfd_write(counter, 2));
        SHOW(next_event(poller, 0));
        SHOW(next_event(poller, 0));
    }
    SHOW(eventfd_write(counter, UINT64_MAX - 1));
    SHOW(eventfd_read(counter, &count) ?: (long)count);
    SHOW(eventfd_read(eventfd(5, EFD_SEMAPHORE), &count) ?: (long)count);

    int timer = timerfd_create(CLOCK_REALTIME, 0);
    struct itimerspec late = {{7, 0}, {1000, 0}}, often = {{0, 2000000}, {0, 2000000}}, old;
    SHOW(timerfd_create(99, 0));
    SHOW(timerfd_settime(counter, 0, &late, NULL));
    SHOW(timerfd_settime(timer, 0, BAD, NULL));
    SHOW(timerfd_settime(timer, 0, &late, NULL));
    SHOW(ready(timer));
    SHOW(timerfd_gettime(timer, &old) ?: old.it_value.tv_sec > 900);
    SHOW(timerfd_settime(timer, 0, &often, &old) ?: old.it_interval.tv_sec);
    watch(poller, EPOLL_CTL_ADD, timer, EPOLLIN | EPOLLET);
    for (int round = 0; round < 2; round++) {
        SHOW(next_event(poller, -1));
        usleep(5000);
        SHOW(eventfd_read(timer, &count) ?: count >= 3);
    }
    SHOW(read(timer, &count, sizeof count));
    late.it_interval.tv_sec = 0;
    SHOW(timerfd_settime(timer, TFD_TIMER_ABSTIME, &late, NULL));
    SHOW(eventfd_read(timer, &count) ?: (long)count);
}

static void signals_and_notices(void) {
    sigset_t blocked, none;
    sigemptyset(&none);
    blocked = none;
    sigaddset(&blocked, SIGUSR1);
    sigaddset(&blocked, SIGIO);
    sigprocmask(SIG_BLOCK, &blocked, NULL);
    signal(SIGUSR1, catch);

    int poller = epoll_create1(0);
    struct epoll_event event;
    SHOW(raise(SIGUSR1) ?: ppoll(NULL, 0, NULL, &none));
    SHOW(raise(SIGUSR1) ?: pselect(0, NULL, NULL, NULL, &(struct timespec){0}, &none));
    SHOW(raise(SIGUSR1) ?: epoll_pwait(poller, &event, 1, -1, &none));

    struct signalfd_siginfo info;
    int signals = signalfd(-1, &blocked, 0);
    SHOW(read(signals, &info, 1));
    watch(poller, EPOLL_CTL_ADD, signals, EPOLLIN | EPOLLET);
    for (int round = 0; round < 2; round++) {
        SHOW(ready(signals));
        pid_t parent = getpid();
        if (fork_or_exit() == 0) _exit(usleep(5000) ?: kill(parent, SIGUSR1));
        SHOW(next_event(poller, -1));
        SHOW(read(signals, &info, sizeof info) > 0 ? info.ssi_signo : 0);
        wait(NULL);
    }

    int ends[2];
    pipe(ends);
    SHOW(fcntl(ends[0], F_SETOWN, getpid()));
    SHOW(fcntl(ends[0], F_SETFL, O_ASYNC));
    write(ends[1], "a", 1);
    SHOW(read(signals, &info, sizeof info) > 0 ? info.ssi_signo : 0);
    close(ends[0]);
    sigprocmask(SIG_UNBLOCK, &blocked, NULL);

    int notices = inotify_init1(0);
    SHOW(inotify_add_watch(notices, ".", IN_CREATE));
    if (fork_or_exit() == 0) _exit(usleep(5000) ?: mkdir("noticed", 0700));
    SHOW(read(notices, bytes, 100));
    SHOW(inotify_rm_watch(notices, 1));
    wait(NULL);
    close(notices);
}

void probe_descriptors(void) {
    pollers();
    selects();
    if (is_linked) return;

    pipes();
    pipes_between_processes();
    copies();
    counters_and_timers();
    signals_and_notices();
}
