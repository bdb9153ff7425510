// Prints answers that Linux draws from the host's chance, clock or counters, and checks that they fit together.
#include <assert.h>
#include <fcntl.h>
#include <linux/rtnetlink.h>
#include <stdio.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

static void random_bytes(void) {
    int device = open("/dev/urandom", O_RDONLY);
    long drawn[3] = {0};
    assert(pread(device, drawn, 8, 0) == 8);
    assert(preadv(device, &(struct iovec){drawn + 1, 8}, 1, 0) == 8);
    assert(preadv2(device, &(struct iovec){drawn + 2, 8}, 1, 0, 0) == 8);
    assert(drawn[0] != drawn[1] && drawn[1] != drawn[2]);
    printf("%lx %lx %lx\n", drawn[0], drawn[1], drawn[2]);
}

static void print_link(int descriptor) {
    char path[32], number[32], target[256] = {0};
    struct stat status;
    sprintf(path, "/dev/fd/%d", descriptor);
    assert(readlink(path, target, 3) == 3 && readlink(path, target, 255) > 3 && fstat(descriptor, &status) == 0);
    sprintf(number, "%lu", status.st_ino);
    assert(strstr(target, number));
    puts(target);
}

static void inodes(void) {
    int unnamed = open(".", O_TMPFILE | O_RDWR, 0600);
    print_link(unnamed);
    print_link(STDOUT_FILENO);
    print_link(socket(AF_UNIX, SOCK_STREAM, 0));

    mmap(NULL, 1, PROT_READ, MAP_SHARED, unnamed, 0);
    mmap(NULL, 1, PROT_READ, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    FILE *maps = fopen("/proc/self/maps", "r");
    for (char line[512], path[512]; fgets(line, sizeof line, maps); fputs(line, stdout)) {
        struct stat status;
        ino_t number;
        if (sscanf(line, "%*s %*s %*s %*s %lu %[^\n]", &number, path) == 2 && stat(path, &status) == 0) {
            assert(number == status.st_ino);
        }
    }
}

static void cookies(void) {
    struct inotify_event events[4];
    int notices = inotify_init();
    mkdir("old", 0700);
    inotify_add_watch(notices, ".", IN_MOVE);
    rename("old", "new");
    // Each name takes the room of one event.
    assert(read(notices, events, sizeof events) == sizeof events);
    assert(events[0].cookie != 0 && events[0].cookie == events[2].cookie);
    printf("cookie %u\n", events[0].cookie);
}

// The socket stays open, so that the next one needs another port.
static void list(int kind, int family, int binds) {
    int route = socket(AF_NETLINK, SOCK_RAW, NETLINK_ROUTE);
    struct sockaddr_nl any = {AF_NETLINK};
    assert(!binds || bind(route, (struct sockaddr *)&any, sizeof any) == 0);
    struct { struct nlmsghdr header; int family; } request = {{sizeof request, kind, NLM_F_REQUEST | NLM_F_DUMP}, family};
    assert(send(route, &request, sizeof request, 0) == sizeof request);

    unsigned reply[2048];
    assert(recv(route, NULL, 0, MSG_PEEK | MSG_TRUNC) > 0 && recv(route, reply, sizeof reply, 0) > 0);
    // A message begins with its length. The first is about `lo`.
    for (int index = 0; index < reply[0] / 4; index++) printf("%x ", reply[index]);
    puts("");
}

int main(void) {
    random_bytes();
    inodes();
    cookies();
    list(RTM_GETADDR, AF_UNSPEC, 0);
    list(RTM_GETLINK, AF_UNSPEC, 0);
    list(RTM_GETLINK, AF_INET6, 1);
}
