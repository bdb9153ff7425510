// TCP, UDP and Unix sockets. Packets of a linked service take time, so each step waits for the one before.

#include "probe.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/tcp.h>
#include <netinet/udp.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#define AT(address) (struct sockaddr *)&(address), sizeof(address)

static char bytes[1 << 20];
static volatile sig_atomic_t broken_pipes;

static void count_broken_pipe(int number) { broken_pipes += number == SIGPIPE; }

static int await(int number, short events) {
    struct pollfd polled = {number, events, 0};
    poll(&polled, 1, -1);
    return polled.revents;
}

static int option(int number, int level, int name) {
    int value;
    return getsockopt(number, level, name, &value, &(socklen_t){sizeof value}) ?: value;
}

static int set_option(int number, int level, int name, int value) {
    return setsockopt(number, level, name, &value, sizeof value);
}

// Binds a socket to any port of 127.0.0.1.
static struct sockaddr_in bind_any(int number) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    bind(number, AT(address));
    getsockname(number, (struct sockaddr *)&address, &(socklen_t){sizeof address});
    return address;
}

static void tcp_pair(int ends[2]) {
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = bind_any(listener);
    listen(listener, 1);
    ends[0] = socket(AF_INET, SOCK_STREAM, 0);
    connect(ends[0], AT(address));
    ends[1] = accept(listener, NULL, NULL);
    close(listener);
}

static void connections(void) {
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0), client = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = bind_any(listener), peer;
    socklen_t length = 4;
    SHOW(socket(AF_INET, SOCK_STREAM, IPPROTO_UDP));
    SHOW(bind(client, BAD, sizeof address));
    SHOW(bind(client, (struct sockaddr *)&address, 3));
    SHOW(bind(client, (struct sockaddr *)&address, -1));
    SHOW(bind(client, AT(address)));
    SHOW(bind(listener, AT(address)));
    SHOW(listen(eventfd(0, 0), 1));
    SHOW(accept(listener, NULL, NULL));
    SHOW(recv(client, bytes, 1, 0));
    SHOW(getpeername(client, (struct sockaddr *)&peer, &length));
    SHOW(getsockname(client, BAD, &length));
    SHOW(getsockname(client, (struct sockaddr *)&peer, BAD));
    SHOW(set_option(client, IPPROTO_TCP, TCP_KEEPIDLE, 0));
    SHOW(setsockopt(client, IPPROTO_TCP, TCP_NODELAY, BAD, 4));

    // A socket that was refused may try again.
    SHOW(connect(client, AT(address)));
    SHOW(ioctl(client, FIONBIO, &(int){1}));
    SHOW(connect(client, AT(address)));
    SHOW(await(client, POLLOUT));
    SHOW(option(client, SOL_SOCKET, SO_ERROR));
    SHOW(connect(client, AT(address)));

    SHOW(set_option(listener, IPPROTO_TCP, TCP_NODELAY, 1));
    SHOW(listen(listener, 5));
    SHOW(option(listener, SOL_SOCKET, SO_ACCEPTCONN));
    SHOW(accept(listener, NULL, NULL));
    SHOW(connect(client, AT(address)));
    SHOW(await(client, POLLOUT | POLLWRNORM));
    SHOW(connect(client, AT(address)));
    SHOW(connect(client, AT(address)));
    SHOW(await(listener, POLLIN));
    SHOW(accept4(listener, NULL, NULL, 1));

    length = 4;
    int server = accept4(listener, (struct sockaddr *)&peer, &length, SOCK_CLOEXEC);
    SHOW(length);
    SHOW(fcntl(server, F_GETFL));
    SHOW(fcntl(server, F_GETFD));
    SHOW(option(server, IPPROTO_TCP, TCP_NODELAY));
    SHOW(option(server, IPPROTO_TCP, TCP_INFO) & 0xff);
    SHOW(option(server, SOL_SOCKET, SO_TYPE));
    SHOW(shutdown(server, 7));

    struct sockaddr nowhere = {.sa_family = AF_UNSPEC};
    SHOW(connect(client, AT(nowhere)));
    SHOW(read(server, bytes, 1));
    SHOW(send(server, "a", 1, MSG_NOSIGNAL));
}

// Returns how many bytes a `send` and a `sendfile` have taken.
static void *send_twice(void *end) {
    static char pattern[sizeof bytes];
    for (size_t at = 0; at < sizeof pattern; at++) pattern[at] = at % 101;
    int file = memfd_create("sent", 0);
    write(file, pattern, sizeof pattern);

    long sent = send(*(int *)end, pattern, sizeof pattern, 0);
    // `sendfile` may be short.
    for (off_t offset = 0; offset < (off_t)sizeof pattern;) sent += sendfile(*(int *)end, file, &offset, sizeof pattern);
    return (void *)sent;
}

static void stream(int ends[2]) {
    int count;
    SHOW(recv(ends[1], bytes, 1, MSG_DONTWAIT));
    SHOW(setsockopt(ends[0], SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){0, 2000}, sizeof(struct timeval)));
    SHOW(read(ends[0], bytes, 1));
    SHOW(send(ends[0], BAD, 1, 0));
    SHOW(sendmsg(ends[0], BAD, 0));
    SHOW(send(ends[0], "abcdef", 6, 0));
    SHOW(recv(ends[1], bytes, 6, MSG_PEEK | MSG_WAITALL));
    SHOW(recv(ends[1], BAD, 6, 0));
    SHOW(ioctl(ends[1], FIONREAD, &count) ?: count);

    // The report names `splice` as a difference of linked services.
    int through[2];
    if (!is_linked && pipe(through) == 0) {
        SHOW(splice(ends[1], NULL, through[1], NULL, 100, 0));
        SHOW(splice(through[0], NULL, ends[0], NULL, 100, 0));
    }
    SHOW(read(ends[1], bytes, 100));

    // Blocking calls are complete, although no buffer holds so much.
    pthread_t sender;
    void *sent;
    pthread_create(&sender, NULL, send_twice, &ends[0]);
    for (int round = 0; round < 2; round++) {
        long wrong = 0;
        memset(bytes, 0, sizeof bytes);
        SHOW(recv(ends[1], bytes, sizeof bytes, MSG_WAITALL));
        for (long at = 0; at < (long)sizeof bytes; at++) wrong += bytes[at] != at % 101;
        SHOW(wrong);
    }
    SHOW(pthread_join(sender, &sent) ?: (long)sent);

    SHOW(shutdown(ends[0], SHUT_WR));
    SHOW(await(ends[1], POLLIN | POLLRDHUP));
    SHOW(read(ends[1], bytes, 1));
    SHOW(send(ends[0], "a", 1, MSG_NOSIGNAL));
    SHOW(write(ends[0], "a", 1));
    SHOW(broken_pipes);
    close(ends[1]);
    SHOW(await(ends[0], POLLIN));
}

static void datagrams(void) {
    int server = socket(AF_INET, SOCK_DGRAM, 0), client = socket(AF_INET, SOCK_DGRAM, 0);
    struct sockaddr_in address = bind_any(server), own = bind_any(client), from;
    SHOW(listen(server, 1));
    SHOW(send(client, "a", 1, 0));
    SHOW(sendto(client, bytes, 70000, 0, AT(address)));
    SHOW(set_option(server, IPPROTO_IP, IP_PKTINFO, 1));
    SHOW(sendto(client, "abc", 3, MSG_MORE, AT(address)));
    SHOW(sendto(client, "def", 3, 0, AT(address)));
    SHOW(recv(server, NULL, 0, MSG_PEEK | MSG_TRUNC));

    long control[8];
    struct iovec part = {bytes, 4};
    struct msghdr message = {&from, sizeof from, &part, 1, control, sizeof control, 0};
    SHOW(recvmsg(server, &message, 0));
    SHOW(message.msg_flags);
    // The report names `IP_PKTINFO` as a difference of linked services.
    if (!is_linked) SHOW(message.msg_controllen + ((struct in_pktinfo *)CMSG_DATA(CMSG_FIRSTHDR(&message)))->ipi_addr.s_addr);
    SHOW(from.sin_port == own.sin_port);

    struct mmsghdr one = {.msg_hdr = {.msg_iov = &part, .msg_iovlen = 1}}, several[] = {one, one, one};
    SHOW(connect(client, AT(address)));
    SHOW(sendmmsg(client, several, 3, 0));
    SHOW(recvmmsg(server, several, 2, 0, NULL));
    SHOW(recvmmsg(server, several, 3, MSG_WAITFORONE, NULL));
    SHOW(several[0].msg_len);
    SHOW(send(client, "", 0, 0));
    SHOW(recv(server, bytes, 1, 0));

    // A socket with another peer holds the port, and takes nothing from the client.
    SHOW(shutdown(server, SHUT_RD));
    SHOW(recv(server, bytes, 1, 0));
    SHOW(connect(server, AT(address)));
    SHOW(send(client, "a", 1, 0));
    SHOW(recv(client, bytes, 1, 0));
    SHOW(shutdown(client, SHUT_WR));
    SHOW(send(client, "a", 1, MSG_NOSIGNAL));
}

// What a machine sends to itself is there when the call returns. A busy Linux may put a few packets off.
static void loopback(void) {
    int ends[2], late = 0, poller = epoll_create1(0);
    tcp_pair(ends);
    set_option(ends[0], IPPROTO_TCP, TCP_NODELAY, 1);
    epoll_ctl(poller, EPOLL_CTL_ADD, ends[1], &(struct epoll_event){EPOLLIN | EPOLLET});
    for (int round = 0; round < 100; round++) {
        write(ends[0], "a", 1);
        late += epoll_wait(poller, &(struct epoll_event){0}, 1, 0) == 0;
        read(ends[1], bytes, 1);
    }
    SHOW(late < 50);
}

// The same checks as for pipes in the part `descriptors`, but on what the model answers for.
static void pollers(void) {
    int ends[2], inner = epoll_create1(0), outer = epoll_create1(0);
    struct epoll_event event, in = {EPOLLIN}, none = {0};
    tcp_pair(ends);
    SHOW(epoll_ctl(inner, EPOLL_CTL_MOD, ends[1], &in));
    SHOW(epoll_ctl(inner, EPOLL_CTL_DEL, ends[1], NULL));
    SHOW(epoll_ctl(inner, EPOLL_CTL_ADD, ends[1], &in));
    SHOW(epoll_ctl(inner, EPOLL_CTL_ADD, ends[1], &none));
    SHOW(epoll_ctl(outer, EPOLL_CTL_ADD, inner, &in));
    SHOW(epoll_ctl(inner, EPOLL_CTL_ADD, outer, &in));
    SHOW(epoll_wait(outer, &event, 1, 2));

    write(ends[0], "a", 1);
    SHOW(epoll_wait(outer, &event, 1, -1));
    SHOW(await(inner, POLLIN));
    read(ends[1], bytes, 1);
    SHOW(epoll_wait(outer, &event, 1, 0));
    write(ends[0], "a", 1);
    SHOW(await(outer, POLLIN));

    int copy = dup(ends[1]);
    close(ends[1]);
    SHOW(epoll_wait(inner, &event, 1, 0));
    close(copy);
    SHOW(epoll_wait(inner, &event, 1, 0));
}

static void second_listener(void) {
    int first = socket(AF_INET, SOCK_STREAM, 0), second = socket(AF_INET, SOCK_STREAM, 0);
    set_option(first, SOL_SOCKET, SO_REUSEADDR, 1);
    set_option(second, SOL_SOCKET, SO_REUSEADDR, 1);
    struct sockaddr_in address = bind_any(first);
    SHOW(bind(second, AT(address)));
    SHOW(listen(first, 0));
    SHOW(listen(second, 0));

    // The backlog has room for one connection, so the next handshake stays open.
    int late = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    SHOW(connect(socket(AF_INET, SOCK_STREAM, 0), AT(address)));
    await(first, POLLIN);
    SHOW(connect(late, AT(address)));
    SHOW(shutdown(late, SHUT_RDWR));
    SHOW(option(late, SOL_SOCKET, SO_ERROR));
    SHOW(ioctl(900, TCGETS, bytes));
}

// A server on all addresses answers from the one that it was asked at, and in two datagrams.
static void answering(void) {
    int server = socket(AF_INET, SOCK_DGRAM, 0), client = socket(AF_INET, SOCK_DGRAM, 0);
    struct sockaddr_in address = {.sin_family = AF_INET}, from;
    bind(server, AT(address));
    getsockname(server, (struct sockaddr *)&address, &(socklen_t){sizeof address});
    set_option(server, IPPROTO_IP, IP_PKTINFO, 1);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK + 1);
    SHOW(connect(client, AT(address)) ?: send(client, "abc", 3, 0));

    struct {
        struct cmsghdr header;
        struct in_pktinfo info;
        struct cmsghdr second;
        uint16_t segment;
    } control;
    struct msghdr message = {&from, sizeof from, &(struct iovec){bytes, 3}, 1, &control, sizeof control, 0};
    SHOW(recvmsg(server, &message, 0));
    SHOW(ntohl(control.info.ipi_addr.s_addr) - INADDR_LOOPBACK);

    control.second = (struct cmsghdr){CMSG_LEN(sizeof control.segment), SOL_UDP, UDP_SEGMENT};
    control.segment = 2;
    message.msg_controllen = sizeof control;
    SHOW(sendmsg(server, &message, 0));
    SHOW(recv(client, bytes, 9, 0));
    SHOW(recv(client, bytes, 9, 0));
    control.second.cmsg_len = 1000;
    SHOW(sendmsg(server, &message, 0));
    control.second.cmsg_len = CMSG_LEN(sizeof control.segment);
    for (int length = 1000; length < 100000; length *= 70) {
        message.msg_iov->iov_len = length;
        SHOW(sendmsg(server, &message, 0));
    }
}

static void marks(void) {
    int server = socket(AF_INET, SOCK_DGRAM, 0), client = socket(AF_INET, SOCK_DGRAM, 0);
    struct sockaddr_in address = bind_any(server);
    SHOW(set_option(server, IPPROTO_IP, IP_RECVTTL, 1) ?: set_option(server, IPPROTO_IP, IP_RECVTOS, 1));
    SHOW(set_option(client, IPPROTO_IP, IP_TTL, 7) ?: set_option(client, IPPROTO_IP, IP_TOS, 0x12));

    // Room for both items, for a part of the first, and for none.
    for (int *room = (int[]){48, 18, 8, 0}; *room; room++) {
        long control[6] = {0};
        struct msghdr message = {NULL, 0, &(struct iovec){bytes, 1}, 1, control, *room, 0};
        sendto(client, "a", 1, 0, AT(address));
        SHOW(recvmsg(server, &message, 0));
        printf("%x %zu: %lx %lx %lx %lx\n", message.msg_flags, message.msg_controllen, control[0], control[2], control[3], control[5]);
    }
}

static void unix_addresses(void) {
    struct sockaddr_un address = {AF_UNIX, "socket"};
    int listener = socket(AF_UNIX, SOCK_STREAM, 0), client = socket(AF_UNIX, SOCK_STREAM, 0), status;
    SHOW(connect(client, AT(address)));
    SHOW(bind(listener, AT(address)));
    SHOW(connect(client, AT(address)));
    SHOW(listen(listener, 0));

    // The second connection has to wait for room in the backlog.
    int child = fork_or_exit();
    if (child == 0) _exit(connect(client, AT(address)) ?: connect(socket(AF_UNIX, SOCK_STREAM, 0), AT(address)));
    usleep(5000);
    for (int round = 0; round < 2; round++) {
        struct ucred peer;
        int server = accept(listener, NULL, NULL);
        SHOW(getsockopt(server, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer}) ?: peer.pid == child);
    }
    SHOW(wait(&status) > 0 && status == 0);
    SHOW(shutdown(listener, SHUT_RDWR));
    SHOW(accept(listener, NULL, NULL));
    close(listener);
    SHOW(connect(socket(AF_UNIX, SOCK_STREAM, 0), AT(address)));

    // So does a sender of more datagrams than a receiver holds.
    int receiver = socket(AF_UNIX, SOCK_DGRAM, 0), received = 0;
    socklen_t length = sizeof address;
    SHOW(bind(receiver, (struct sockaddr *)&address, sizeof(sa_family_t)));
    SHOW(getsockname(receiver, (struct sockaddr *)&address, &length) ?: (int)length);
    if (fork_or_exit() == 0) {
        int sender = socket(AF_UNIX, SOCK_DGRAM, 0);
        for (int round = 0; round < 30; round++) sendto(sender, "ab", 2, 0, (struct sockaddr *)&address, length);
        _exit(0);
    }
    usleep(5000);
    for (int round = 0; round < 30; round++) received += recv(receiver, bytes, 9, 0);
    SHOW(received);
    wait(NULL);
}

// Sends a descriptor and closes it, or receives one if it is given -1.
static int pass(int carrier, int number) {
    struct { struct cmsghdr header; int number; } control = {{CMSG_LEN(sizeof number), SOL_SOCKET, SCM_RIGHTS}, number};
    struct msghdr message = {NULL, 0, &(struct iovec){bytes, 1}, 1, &control, sizeof control, 0};
    if (number < 0) return recvmsg(carrier, &message, 0) < 0 ? -1 : control.number;
    return sendmsg(carrier, &message, 0) < 0 ? -1 : close(number);
}

static void rights(void) {
    int first[2], second[2], tcp[2];
    eventfd_t count;
    socketpair(AF_UNIX, SOCK_STREAM, 0, first);
    socketpair(AF_UNIX, SOCK_SEQPACKET, 0, second);
    SHOW(pass(first[0], 999));
    SHOW(pass(first[0], eventfd(1, 0)));
    SHOW(pass(second[0], eventfd(2, 0)));
    SHOW(eventfd_read(pass(second[1], -1), &count) ?: (long)count);
    SHOW(eventfd_read(pass(first[1], -1), &count) ?: (long)count);

    // A connection stays open on its way, and closes with a message that is never received.
    tcp_pair(tcp);
    SHOW(pass(first[0], tcp[1]));
    tcp[1] = pass(first[1], -1);
    SHOW(write(tcp[1], "abc", 3));
    SHOW(read(tcp[0], bytes, 9));
    SHOW(pass(first[0], tcp[1]));
    close(first[1]);
    SHOW(read(tcp[0], bytes, 9));
}

// Prints the columns of a socket's line that are equal on every Linux. A tool finds that line by its inode.
static void show_listed(const char *path, int number) {
    struct stat status;
    fstat(number, &status);
    FILE *table = fopen(path, "r");
    char local[40], peer[40], state[4], queues[20];
    const char *columns = "%*s %[^:]:%*s %[^:]:%*s %s %s %*s %*s %*s %*s %lu";
    for (char line[256]; fgets(line, sizeof line, table);) {
        ino_t inode;
        if (sscanf(line, columns, local, peer, state, queues, &inode) == 5 && inode == status.st_ino) {
            printf("%s has %s %s %s %s\n", path, local, peer, state, queues);
            break;
        }
    }
    fclose(table);
}

static void tables(void) {
    int ends[2], listener = socket(AF_INET, SOCK_STREAM, 0), receiver = socket(AF_INET, SOCK_DGRAM, 0);
    bind_any(listener);
    listen(listener, 1);
    show_listed("/proc/net/tcp", listener);
    bind_any(receiver);
    show_listed("/proc/net/udp", receiver);

    tcp_pair(ends);
    SHOW(write(ends[0], "abc", 3));
    await(ends[1], POLLIN);
    show_listed("/proc/net/tcp", ends[1]);
}

static void interfaces(void) {
    struct ifaddrs *all;
    int has_localhost = 0;
    SHOW(getifaddrs(&all));
    for (struct ifaddrs *one = all; one; one = one->ifa_next) {
        struct sockaddr_in *address = (struct sockaddr_in *)one->ifa_addr;
        if (address && address->sin_family == AF_INET) has_localhost |= ntohl(address->sin_addr.s_addr) == INADDR_LOOPBACK;
    }
    SHOW(has_localhost);
    SHOW(if_nametoindex("lo"));
}

void probe_sockets(void) {
    int ends[2];
    if (!is_linked) signal(SIGPIPE, count_broken_pipe);
    connections();
    tcp_pair(ends);
    stream(ends);
    socketpair(AF_UNIX, SOCK_STREAM, 0, ends);
    stream(ends);
    datagrams();
    second_listener();
    pollers();
    if (is_linked) return;

    loopback();
    answering();
    marks();
    unix_addresses();
    rights();
    tables();
    interfaces();
}
