"""A slow or full disk through a preloaded library. It reads the same files as the launcher of `Disks`."""

import shutil
from collections.abc import Iterable, Mapping

from compose.lab.drill.disks import _COMPILERS, Disks, _run
from telemetry.shared.whole_files import File, write_files

_SOURCE = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

/* The file that the variable names holds the milliseconds by which a sync is late, or -1 for a disk that is full.
   Without a file the disk is as it is. */
static long told(void) {
    const char *path = getenv("OUTRIDER_DRILL_DISK");
    FILE *file = path ? fopen(path, "r") : NULL;
    long number = 0;
    if (!file) return 0;
    if (fscanf(file, "%ld", &number) != 1) number = 0;
    fclose(file);
    return number;
}

static void wait_as_told(void) {
    long milliseconds = told();
    if (milliseconds > 0) {
        struct timespec pause = {milliseconds / 1000, (milliseconds % 1000) * 1000000L};
        nanosleep(&pause, NULL);
    }
}

/* Only files fill up. The agent's log, on the first three descriptors, counts as another disk. */
ssize_t write(int fd, const void *data, size_t size) {
    static ssize_t (*real)(int, const void *, size_t);
    struct stat file;
    if (!real) real = (ssize_t (*)(int, const void *, size_t))dlsym(RTLD_NEXT, "write");
    if (fd > 2 && size && !fstat(fd, &file) && S_ISREG(file.st_mode) && told() < 0) {
        errno = ENOSPC;
        return -1;
    }
    return real(fd, data, size);
}

int fsync(int fd) {
    int (*real)(int) = (int (*)(int))dlsym(RTLD_NEXT, "fsync");
    wait_as_told();
    return real(fd);
}

int fdatasync(int fd) {
    int (*real)(int) = (int (*)(int))dlsym(RTLD_NEXT, "fdatasync");
    wait_as_told();
    return real(fd);
}
"""


def environments(self: Disks, names: Iterable[str]) -> dict[str, Mapping[str, str]]:
    """Return the environment variables for the agents *names*. Compiles the library; raises Unable if that fails."""
    folder = self._folder.absolute()
    source, library = folder / "preloaded.c", folder / "disk.so"
    # If there is no compiler, `prepare` raises the error.
    if not library.exists() and (compiler := next(filter(shutil.which, _COMPILERS), None)):
        write_files([File(source, _SOURCE)])
        _run([compiler, "-shared", "-fPIC", "-O1", "-o", str(library), str(source), "-ldl"], "make")
    return {name: {"LD_PRELOAD": str(library), "OUTRIDER_DRILL_DISK": str(self._told(name))} for name in names}
