// What the parts of the probe share. A part prints only what is equal on every Linux, at any speed and for any user.
#pragma once

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

// Prints an expression and its value, with the name of the error for -1. Returns the value.
#define SHOW(...) (is_linked && strstr(#__VA_ARGS__, "BAD") ? 0 : show(#__VA_ARGS__, (errno = 0, (long)(__VA_ARGS__))))
// No program has memory at this address.
#define BAD ((void *)8)

// Whether the probe runs within a service. It then has no bad pointers, no signals and no other processes.
extern int is_linked;

long show(const char *text, long value);
// Never returns -1, which `kill` would take for all processes.
pid_t fork_or_exit(void);
