// Shifts the wall clock of a process and the times of its files by SHIFT seconds. The monotonic clocks stay.
//
// libfaketime takes its settings from variables, but tests start programs with an empty environment.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
    // The C library reads the clock much faster than a system call.
    static _Atomic(int (*)(clockid_t, struct timespec *)) real;
    if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
    int failure = real(clock, now);
    if (!failure && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) now->tv_sec += SHIFT;
    return failure;
}

int gettimeofday(struct timeval *now, void *zone) {
    int failure = syscall(SYS_gettimeofday, now, zone);
    if (!failure) now->tv_sec += SHIFT;
    return failure;
}

time_t time(time_t *copy) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (copy) *copy = now.tv_sec;
    return now.tv_sec;
}

// Rust reads and sets the times of files by the next two functions.
int statx(int folder, const char *path, int flags, unsigned mask, struct statx *file) {
    int failure = syscall(SYS_statx, folder, path, flags, mask, file);
    if (failure) return failure;
    file->stx_atime.tv_sec += SHIFT;
    file->stx_btime.tv_sec += SHIFT;
    file->stx_ctime.tv_sec += SHIFT;
    file->stx_mtime.tv_sec += SHIFT;
    return 0;
}

int futimens(int file, const struct timespec times[2]) {
    if (!times) return syscall(SYS_utimensat, file, NULL, NULL, 0);
    struct timespec real[2] = {times[0], times[1]};
    real[0].tv_sec -= SHIFT;
    real[1].tv_sec -= SHIFT;
    return syscall(SYS_utimensat, file, NULL, real, 0);
}
