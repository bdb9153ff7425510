// `probe PART` makes many system calls, and prints their results. It must print the same in a simulation as on Linux.
//
// A linked service loads it as a library, and calls `probe_linked`.
#include "probe.h"

// A test links only the part that it runs.
__attribute__((weak)) void probe_processes(void), probe_signals(void), probe_time(void), probe_descriptors(void),
    probe_sockets(void), probe_files(void);

static const struct {
    const char *name;
    void (*run)(void);
} PARTS[] = {
    {"processes", probe_processes},     {"signals", probe_signals}, {"time", probe_time},
    {"descriptors", probe_descriptors}, {"sockets", probe_sockets}, {"files", probe_files},
};

int is_linked;
static FILE *output;

long show(const char *text, long value) {
    int error = errno;
    fprintf(output, "%s = %ld %s\n", text, value, value == -1 && error ? strerrorname_np(error) : "");
    errno = error;
    return value;
}

pid_t fork_or_exit(void) {
    pid_t child = fork();
    if (child < 0) exit(1);
    return child;
}

// Returns what the parts on descriptors and sockets have printed.
char *probe_linked(void) {
    char *text;
    is_linked = 1;
    output = open_memstream(&text, &(size_t){0});
    probe_descriptors();
    probe_sockets();
    fclose(output);
    return text;
}

int main(int count, char **arguments) {
    output = stdout;
    // A child must not inherit lines that are still buffered.
    setlinebuf(stdout);
    for (size_t index = 0; count == 2 && index < sizeof PARTS / sizeof *PARTS; index++) {
        if (PARTS[index].run && strcmp(PARTS[index].name, arguments[1]) == 0) {
            PARTS[index].run();
            return 0;
        }
    }
    return 2;
}
