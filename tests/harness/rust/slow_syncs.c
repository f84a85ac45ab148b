// Delays each sync of a process by the milliseconds in the file that SLOW_SYNCS names. See slow_syncs.rs.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static int delayed(const char *call, int descriptor) {
    FILE *file = fopen(getenv("SLOW_SYNCS"), "re");
    unsigned ms = 0;
    if (file) {
        if (fscanf(file, "%u", &ms) != 1) ms = 0;
        fclose(file);
    }
    if (ms) usleep(ms * 1000);
    return ((int (*)(int))dlsym(RTLD_NEXT, call))(descriptor);
}

int fsync(int descriptor) { return delayed("fsync", descriptor); }
int fdatasync(int descriptor) { return delayed("fdatasync", descriptor); }
