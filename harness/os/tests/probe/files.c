// Files and folders: what their calls return, also for wrong arguments. It prints nothing in which file systems differ.

#include "probe.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/inotify.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { CLOSED = 900, PAGE = 4096, NAMES = 200 };

static struct stat status_of(const char *path) {
    struct stat status = {0};
    lstat(path, &status);
    return status;
}

static void show_text(const char *path) {
    char text[64] = {0};
    int file = open(path, O_RDONLY);
    SHOW(read(file, text, sizeof text - 1));
    printf("%s has `%s`\n", path, text);
    close(file);
}

static void opening(void) {
    SHOW(open("missing", O_RDONLY));
    SHOW(open("missing/file", O_WRONLY | O_CREAT, 0600));
    SHOW(open("", O_RDONLY));
    SHOW(open(BAD, O_RDONLY));
    SHOW(open(".", O_WRONLY));
    SHOW(openat(CLOSED, "file", O_RDONLY));
    SHOW(close(syscall(SYS_creat, "file", 0600)));
    SHOW(syscall(SYS_open, "file", O_WRONLY | O_CREAT | O_EXCL, 0600));
    SHOW(open("file/", O_WRONLY));
    SHOW(status_of("file").st_mode);

    SHOW(symlink("circle", "circle"));
    SHOW(open("circle", O_RDWR));
    SHOW(symlinkat("target", AT_FDCWD, "dangling"));
    SHOW(open("dangling", O_WRONLY | O_CREAT | O_NOFOLLOW, 0600));
    SHOW(close(open("dangling", O_WRONLY | O_CREAT, 0600)));
    SHOW(access("target", W_OK));

    int file = open("file", O_WRONLY | O_DSYNC);
    SHOW(fcntl(file, F_SETFL, O_APPEND));
    SHOW(fcntl(file, F_GETFL));
    SHOW(write(file, "once", 4));
    show_text("file");
    close(file);
}

static void writing(void) {
    struct iovec parts[] = {{"ab", 2}, {"", 0}, {"cd", 2}};
    int file = open("file", O_RDWR | O_TRUNC);
    SHOW(write(file, "0123", 4));
    SHOW(write(file, "", 0));
    SHOW(write(file, BAD, 4));
    SHOW(writev(file, parts, 3));
    SHOW(writev(file, BAD, 3));
    SHOW(pwrite(file, "x", 1, 1));
    SHOW(pwrite(file, "x", 1, -1));
    SHOW(pwrite(CLOSED, "x", 1, 0));
    SHOW(pwritev(file, parts, 3, 7));
    SHOW(pwritev2(file, parts, 1, 0, RWF_APPEND | RWF_DSYNC));
    SHOW(pwritev2(file, parts, 1, -1, 1 << 30));
    SHOW(lseek(file, 0, SEEK_CUR));
    SHOW(lseek(file, 2, SEEK_DATA));
    SHOW(lseek(file, 2, SEEK_HOLE));
    SHOW(lseek(file, 99, SEEK_DATA));
    show_text("file");

    int copy = open("copy", O_WRONLY | O_CREAT, 0600);
    off_t from = 2;
    SHOW(copy_file_range(file, &from, copy, NULL, 3, 0));
    SHOW(sendfile(copy, file, &from, 99));
    SHOW(from);
    SHOW(copy_file_range(copy, NULL, file, NULL, 3, 0));
    SHOW(copy_file_range(file, BAD, copy, NULL, 3, 0));
    show_text("copy");

    SHOW(ftruncate(file, -1));
    SHOW(truncate("file", 3));
    SHOW(fallocate(file, 0, 0, 0));
    SHOW(fallocate(file, 0, 1, PAGE));
    SHOW(fallocate(file, FALLOC_FL_KEEP_SIZE, 0, 4 * PAGE));
    SHOW(fallocate(file, FALLOC_FL_KEEP_SIZE | FALLOC_FL_PUNCH_HOLE, 2, 1));
    SHOW(status_of("file").st_size);
    show_text("file");
    close(copy);
    close(file);
}

static void syncing(void) {
    int file = open("file", O_RDWR);
    int path = open("file", O_PATH);
    int null = open("/dev/null", O_WRONLY);
    SHOW(fsync(file));
    SHOW(fdatasync(file));
    SHOW(fsync(path));
    SHOW(fsync(null));
    SHOW(fsync(CLOSED));
    SHOW(syncfs(CLOSED));
    SHOW(sync_file_range(file, 0, 0, SYNC_FILE_RANGE_WRITE));
    SHOW(sync_file_range(file, 0, 0, 64));

    SHOW((long)mmap(NULL, PAGE, PROT_READ, MAP_SHARED, CLOSED, 0));
    char *page = mmap(NULL, PAGE, PROT_READ, MAP_SHARED, file, 0);
    SHOW(mprotect(page, PAGE, PROT_READ | PROT_WRITE));
    strcpy(page, "mapped");
    SHOW(msync(page, PAGE, MS_SYNC));
    SHOW(msync(page + 1, 1, MS_SYNC));
    SHOW(msync(page, PAGE, MS_SYNC | MS_ASYNC));
    SHOW(munmap(page, PAGE));
    SHOW(msync(page, PAGE, MS_SYNC));
    show_text("file");
    close(null);
    close(path);
    close(file);
}

static void naming(void) {
    ino_t number = status_of("file").st_ino;
    SHOW(mkdir("folder", 0700));
    SHOW(mkdirat(AT_FDCWD, "folder/", 0700));
    SHOW(mkdir("/", 0700));
    SHOW(link("file", "folder/link"));
    SHOW(status_of("folder/link").st_ino == number);
    SHOW(rmdir("folder"));
    SHOW(unlink("folder"));
    SHOW(unlink(""));
    SHOW(unlinkat(AT_FDCWD, "folder/link", 0));
    SHOW(rename("file", BAD));
    SHOW(rename("file", "folder"));
    SHOW(rename("file", "file"));
    SHOW(renameat2(AT_FDCWD, "copy", AT_FDCWD, "file", RENAME_NOREPLACE));
    SHOW(renameat2(AT_FDCWD, "copy", AT_FDCWD, "file", RENAME_EXCHANGE));
    SHOW(status_of("copy").st_ino == number);
    SHOW(status_of("file").st_ino == number);

    struct stat removed;
    int file = open("copy", O_RDONLY);
    SHOW(unlink("copy"));
    SHOW(syscall(SYS_fstat, file, &removed));
    SHOW(removed.st_ino == number && removed.st_nlink == 0);
    close(file);
}

static void asking(void) {
    struct statx extended;
    struct statfs system;
    SHOW(syscall(SYS_stat, "file", BAD));
    SHOW(syscall(SYS_lstat, BAD, &extended));
    SHOW(statx(AT_FDCWD, "file", 0, STATX_BASIC_STATS, &extended));
    SHOW(extended.stx_ino == status_of("file").st_ino);
    SHOW(time(NULL) - extended.stx_mtime.tv_sec < 600 && extended.stx_mtime.tv_sec - time(NULL) < 2);
    SHOW(status_of("/proc").st_dev == status_of(".").st_dev);
    SHOW(statfs("missing", &system));
    SHOW(statfs(".", BAD));
    SHOW(statfs("/proc", &system));
    SHOW(system.f_type);

    SHOW(utimensat(AT_FDCWD, "file", (struct timespec[]){{0, UTIME_OMIT}, {1000, 7}}, 0));
    SHOW(status_of("file").st_mtim.tv_nsec);
    SHOW(syscall(SYS_utimes, "file", (struct timeval[]){{5, 0}, {6, 0}}));
    SHOW(status_of("file").st_mtime);
    SHOW(utimensat(AT_FDCWD, "file", BAD, 0));
}

// Whether the time of the last change has advanced since the last call. The pause outlasts a tick of the kernel's clock.
static int has_changed(int file) {
    static struct timespec before;
    struct stat status;
    fstat(file, &status);
    struct timespec now = status.st_ctim;
    int is_later = now.tv_sec > before.tv_sec || (now.tv_sec == before.tv_sec && now.tv_nsec > before.tv_nsec);
    before = now;
    usleep(20000);
    return is_later;
}

static void dating(void) {
    int file = open("dated", O_CREAT | O_RDWR, 0600);
    SHOW(has_changed(file));
    SHOW(has_changed(file));
    SHOW(fchmod(file, 0644) ?: has_changed(file));
    SHOW(chmod("dated", 0600) ?: has_changed(file));
    SHOW(fchown(file, getuid(), -1) ?: has_changed(file));
    SHOW(lchown("dated", getuid(), -1) ?: has_changed(file));
    SHOW(link("dated", "second") ?: has_changed(file));
    SHOW(rename("second", "third") ?: has_changed(file));
    SHOW(unlink("third") ?: has_changed(file));
    SHOW(chmod("third", 0600));

    SHOW(futimens(file, (struct timespec[]){{5, 1}, {6, 2}}) ?: has_changed(file));
    SHOW(futimens(file, (struct timespec[]){{0, UTIME_OMIT}, {7, 0}}) ?: status_of("dated").st_atime);
    SHOW(syscall(SYS_utime, "dated", (long[]){8, 9}) ?: status_of("dated").st_atime);
    SHOW(futimens(file, NULL) ?: status_of("dated").st_atime > 9);
    close(file);
    unlink("dated");
}

static void watching(void) {
    int notices = inotify_init1(IN_NONBLOCK);
    char events[256];
    SHOW(mkdir("spool", 0700) ?: inotify_add_watch(notices, "spool", IN_MODIFY));
    SHOW(close(open("spool/a", O_CREAT | O_WRONLY, 0600)) ?: rename("spool/a", "spool/b") ?: unlink("spool/b"));
    SHOW(read(notices, events, sizeof events));
    close(notices);
    rmdir("spool");
}

// Removes each entry as soon as it is listed, with a buffer that needs many calls.
static void listing(void) {
    _Alignas(struct dirent64) char buffer[256];
    int folder = open("folder", O_RDONLY | O_DIRECTORY);
    for (int number = 0; number < NAMES; number++) {
        sprintf(buffer, "%d", number);
        mknodat(folder, buffer, S_IFREG | 0600, 0);
    }
    SHOW(syscall(SYS_getdents64, folder, buffer, 8));
    SHOW(syscall(SYS_getdents64, folder, BAD, sizeof buffer));

    int listed = 0;
    int removed = 0;
    for (long length; (length = syscall(SYS_getdents64, folder, buffer, sizeof buffer)) > 0;) {
        for (long at = 0; at < length; listed++) {
            struct dirent64 *entry = (void *)(buffer + at);
            struct stat status;
            fstatat(folder, entry->d_name, &status, 0);
            if (entry->d_type == DT_REG && entry->d_ino == status.st_ino && unlinkat(folder, entry->d_name, 0) == 0) {
                removed++;
            }
            at += entry->d_reclen;
        }
    }
    SHOW(listed);
    SHOW(removed);
    SHOW(lseek(folder, 0, SEEK_SET));
    SHOW(syscall(SYS_getdents64, folder, buffer, sizeof buffer));
    close(folder);
}

// The child holds both kinds of lock until it ends.
static void locking(void) {
    struct flock all = {.l_type = F_WRLCK};
    int ends[2];
    SHOW(pipe(ends));
    fflush(stdout);
    pid_t child = fork_or_exit();
    int file = open("file", O_RDWR);
    if (child == 0) {
        flock(file, LOCK_EX);
        fcntl(file, F_SETLK, &all);
        fsync(file);
        close(ends[1]);
        while (access("go", F_OK) != 0) {
            usleep(1000);
        }
        _exit(0);
    }

    char none;
    close(ends[1]);
    SHOW(read(ends[0], &none, 1));
    SHOW(flock(file, LOCK_SH | LOCK_NB));
    SHOW(fcntl(file, F_SETLK, &all));
    SHOW(fcntl(file, F_OFD_SETLK, &all));
    SHOW(fcntl(file, F_SETLKW, BAD));
    SHOW(mkdir("go", 0700));
    SHOW(flock(file, LOCK_EX));
    SHOW(fcntl(file, F_SETLKW, &all));
    SHOW(waitpid(child, NULL, 0) == child);
    close(ends[0]);
    close(file);
}

// Both hold a shared lock, and both ask for the whole. That ends only because each request first gives its own lock up.
static void upgrading(void) {
    int own = open("file", O_RDWR), other = open("file", O_RDWR);
    SHOW(flock(own, LOCK_SH) ?: flock(other, LOCK_SH));
    fflush(stdout);
    pid_t child = fork_or_exit();
    if (child == 0) _exit(flock(other, LOCK_EX) ?: flock(other, LOCK_UN));

    usleep(10000);
    SHOW(flock(own, LOCK_EX) ?: flock(own, LOCK_UN));
    SHOW(waitpid(child, NULL, 0) == child);
    close(own);
    close(other);
}

void probe_files(void) {
    opening();
    writing();
    syncing();
    naming();
    asking();
    dating();
    watching();
    listing();
    locking();
    upgrading();
}
