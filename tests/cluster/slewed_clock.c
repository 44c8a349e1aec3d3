/*
 * Preloaded into a process, this makes the kernel's clocks and timers look slewed by SLEW_PPM since the boot.
 * It scales the one clock that a time daemon leaves alone, so the machine's own clocks stay as they are.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <time.h>

int
clock_gettime(clockid_t clock, struct timespec *time)
{
    static int (*real)(clockid_t, struct timespec *);
    if (real == NULL)
        real = dlsym(RTLD_NEXT, "clock_gettime");
    int result = real(clock, time);
    const char *slew = clock == CLOCK_MONOTONIC_RAW ? getenv("SLEW_PPM") : NULL;
    if (slew != NULL) {
        long long ns = (time->tv_sec * 1e9L + time->tv_nsec) / (1 + atol(slew) / 1e6L);
        *time = (struct timespec){.tv_sec = ns / 1000000000, .tv_nsec = ns % 1000000000};
    }
    return result;
}
