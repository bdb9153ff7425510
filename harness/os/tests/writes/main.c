// Overwrites `old` with `new` in many files, each in another way. The ways in `kept` promise durability, and the others do not.
#include <assert.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

static int old_file(const char *path, int flags) {
    int file = open(path, O_RDWR | O_CREAT | flags, 0600);
    assert(pwrite(file, "old", 3, 0) == 3 && fsync(file) == 0);
    return file;
}

static int written(int file) {
    assert(write(file, "new", 3) == 3);
    return file;
}

static char *mapped(int file, int protection) {
    return mmap(NULL, 3, protection, MAP_SHARED, file, 0);
}

static void link_unnamed(const char *path, int is_synced) {
    char link[32];
    int file = written(open(".", O_TMPFILE | O_WRONLY, 0600));
    assert(!is_synced || fsync(file) == 0);
    sprintf(link, "/proc/self/fd/%d", file);
    assert(linkat(AT_FDCWD, link, AT_FDCWD, path, AT_SYMLINK_FOLLOW) == 0);
}

static void write_durably(int source) {
    written(old_file("kept/sync", 0));
    sync();
    fdatasync(written(dup(old_file("kept/fdatasync", 0))));
    written(old_file("kept/o-dsync", O_DSYNC | O_DIRECT));
    pwritev2(old_file("kept/rwf-dsync", 0), &(struct iovec){"new", 3}, 1, 0, RWF_DSYNC);
    copy_file_range(source, &(off_t){0}, old_file("kept/copy", O_SYNC), NULL, 3, 0);
    sendfile(old_file("kept/sendfile", O_SYNC), source, &(off_t){0}, 3);

    close(written(old_file("kept/other-descriptor", 0)));
    fsync(open("kept/other-descriptor", O_RDONLY));
    symlink("/regatta/data/a/kept/absolute-link", "/tmp/link");
    fsync(written(old_file("/tmp/link", 0)));

    msync(memcpy(mapped(old_file("kept/msync", 0), PROT_WRITE), "new", 3), 3, MS_SYNC);
    msync(mapped(written(old_file("kept/msync-of-write", 0)), PROT_READ), 3, MS_SYNC);
    int file = old_file("kept/mprotect", 0);
    char *page = mapped(file, PROT_READ);
    mprotect(page, 3, PROT_WRITE);
    munmap(memcpy(page, "new", 3), 3);
    fsync(file);

    link_unnamed("kept/unnamed", 1);
    fsync(written(old_file("draft", 0)));
    rename("draft", "kept/renamed");
    fsync(open("kept", O_RDONLY));
}

static void write_at_risk(int source) {
    link_unnamed("at-risk/unnamed", 0);
    fsync(open("at-risk", O_RDONLY));
    close(written(old_file("at-risk/close", 0)));
    written(old_file("at-risk/o-direct", O_DIRECT));
    sync_file_range(written(old_file("at-risk/range", 0)), 0, 0, SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
    copy_file_range(source, &(off_t){0}, old_file("at-risk/copy", 0), NULL, 3, 0);
    msync(memcpy(mapped(old_file("at-risk/ms-async", 0), PROT_WRITE), "new", 3), 3, MS_ASYNC);
    written(old_file("at-risk/msync-of-reader", 0));
    msync(mapped(open("at-risk/msync-of-reader", O_RDONLY), PROT_READ), 3, MS_SYNC);

    old_file("at-risk/renamed", 0);
    fsync(written(old_file("draft", 0)));
    rename("draft", "at-risk/renamed");
    syncfs(open("/dev/shm", O_RDONLY));
}

int main(void) {
    mkdir("kept", 0700);
    mkdir("at-risk", 0700);
    int source = written(old_file("source", 0));
    write_durably(source);
    write_at_risk(source);
}
