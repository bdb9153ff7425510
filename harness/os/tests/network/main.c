// `network ROLE [ARGUMENT]` plays one role in the tests of `traced/tests/network.rs`.

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/timerfd.h>
#include <sys/un.h>
#include <unistd.h>

static char bytes[8];
static int ends[2];

static long say(long result) {
    result < 0 ? puts(strerrorname_np(errno)) : printf("%ld\n", result);
    return result;
}

static void serve(void) {
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in any = {.sin_family = AF_INET, .sin_port = htons(80)};
    bind(listener, (struct sockaddr *)&any, sizeof any);
    listen(listener, 1);
    while (accept(listener, NULL, NULL) >= 0) {}
}

// Connects, and reads for up to ten seconds.
static void visit(const char *host) {
    struct addrinfo *found;
    int client = socket(AF_INET, SOCK_STREAM, 0);
    getaddrinfo(host, "80", &(struct addrinfo){.ai_flags = AI_ADDRCONFIG, .ai_family = AF_INET}, &found);
    setsockopt(client, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){10, 0}, sizeof(struct timeval));
    if (say(connect(client, found->ai_addr, found->ai_addrlen)) == 0) say(read(client, bytes, 1));
}

static void visit_self(void) {
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    struct sockaddr own;
    listen(listener, 1);
    getsockname(listener, &own, &(socklen_t){sizeof own});
    connect(socket(AF_INET, SOCK_STREAM, 0), &own, sizeof own);
    say(accept(listener, NULL, NULL) < 0 ? -1 : 0);
}

// Prints how many microseconds a round trip with another process takes.
static void chat(void) {
    int listener = socket(AF_INET, SOCK_STREAM, 0), client = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr own;
    listen(listener, 1);
    getsockname(listener, &own, &(socklen_t){sizeof own});
    connect(client, &own, sizeof own);
    if (fork() == 0) {
        close(client);
        for (int server = accept(listener, NULL, NULL); read(server, bytes, 1) > 0;) write(server, bytes, 1);
        _exit(0);
    }

    struct timespec start, end;
    usleep(1000);
    clock_gettime(CLOCK_MONOTONIC, &start);
    for (int round = 0; round < 100; round++) write(client, bytes, 1) > 0 && read(client, bytes, 1);
    clock_gettime(CLOCK_MONOTONIC, &end);
    say(((end.tv_sec - start.tv_sec) * 1000000000 + end.tv_nsec - start.tv_nsec + 50000) / 100000);
}

static void visit_path(const char *path) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    strcpy(address.sun_path, path);
    int client = socket(AF_UNIX, SOCK_DGRAM, 0);
    say(sendto(client, "a", 1, 0, (struct sockaddr *)&address, sizeof address));
    say(connect(client, (struct sockaddr *)&address, sizeof address));
}

static void list_addresses(void) {
    struct ifaddrs *one;
    for (getifaddrs(&one); one; one = one->ifa_next) {
        struct sockaddr_in *address = (struct sockaddr_in *)one->ifa_addr;
        if (!address || address->sin_family != AF_INET) continue;
        int has_broadcast = one->ifa_flags & IFF_BROADCAST && ((struct sockaddr_in *)one->ifa_broadaddr)->sin_addr.s_addr;
        printf("%s %s%s%s\n", one->ifa_name, inet_ntoa(address->sin_addr), one->ifa_flags & IFF_RUNNING ? " running" : "",
               has_broadcast ? " broadcast" : "");
    }
}

static void *replace_and_write(void *unused) {
    sleep(1);
    dup2(STDIN_FILENO, ends[0]);
    write(ends[1], "abc", 3);
    return unused;
}

static void read_while_replaced(void) {
    pthread_t thread;
    pipe(ends);
    pthread_create(&thread, NULL, replace_and_write, NULL);
    say(read(ends[0], bytes, sizeof bytes));
}

static void await_next_hour(int flags) {
    int timer = timerfd_create(CLOCK_REALTIME, 0);
    timerfd_settime(timer, TFD_TIMER_ABSTIME | flags, &(struct itimerspec){.it_value = {time(NULL) + 3600, 0}}, NULL);
    say(read(timer, bytes, sizeof bytes));
}

int main(int count, char **arguments) {
    const char *role = arguments[1];
    if (strcmp(role, "serve") == 0) serve();
    if (strcmp(role, "visit") == 0) visit(arguments[2]);
    if (strcmp(role, "visit-self") == 0) visit_self();
    if (strcmp(role, "chat") == 0) chat();
    if (strcmp(role, "visit-path") == 0) visit_path(arguments[2]);
    if (strcmp(role, "addresses") == 0) list_addresses();
    if (strcmp(role, "replaced") == 0) read_while_replaced();
    if (strcmp(role, "timer") == 0) await_next_hour(count > 2 ? TFD_TIMER_CANCEL_ON_SET : 0);
    if (strcmp(role, "urgent") == 0) say(send(socket(AF_INET, SOCK_STREAM, 0), "a", 1, MSG_OOB));
}
