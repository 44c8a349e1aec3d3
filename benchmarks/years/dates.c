/* A preloaded library that advances the time of day by YEAR_S for each jump in JUMPS_FILE; see dates.py. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define NS_PER_S 1000000000LL
#define UPTIME_S_MAX 1000000000

/* Declare `next`, the C library's function with this name. */
#define NEXT(name) \
    static __typeof__(name) *next; \
    if (!next) \
        next = dlsym(RTLD_NEXT, #name)

struct jumps {
    int64_t count;
    int64_t real_ns[];
};

static const struct jumps no_jumps;
static const volatile struct jumps *jumps = &no_jumps;

__attribute__((constructor)) static void map_jumps(void)
{
    int file = open(JUMPS_FILE, O_RDONLY);
    jumps = mmap(NULL, JUMPS_BYTES, PROT_READ, MAP_SHARED, file, 0);
    if (jumps == MAP_FAILED)
        abort();
    close(file);
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
    NEXT(clock_gettime);
    int result = next(clock, now);
    if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE))
        now->tv_sec += jumps->count * YEAR_S;
    return result;
}

int gettimeofday(struct timeval *now, void *zone)
{
    NEXT(gettimeofday);
    int result = next(now, zone);
    now->tv_sec += jumps->count * YEAR_S;
    return result;
}

time_t time(time_t *copy)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (copy)
        *copy = now.tv_sec;
    return now.tv_sec;
}

/* A condition variable does not reveal its clock, so the size of the deadline decides. */
static struct timespec real_deadline(const struct timespec *deadline)
{
    struct timespec real = *deadline;
    if (real.tv_sec > UPTIME_S_MAX)
        real.tv_sec -= jumps->count * YEAR_S;
    return real;
}

#define WAIT(name, parameters, ...) \
    int name parameters \
    { \
        NEXT(name); \
        struct timespec real = real_deadline(deadline); \
        return next(__VA_ARGS__, &real); \
    }

WAIT(pthread_cond_timedwait, (pthread_cond_t *cond, pthread_mutex_t *lock, const struct timespec *deadline), cond, lock)
WAIT(pthread_mutex_timedlock, (pthread_mutex_t *lock, const struct timespec *deadline), lock)
WAIT(sem_timedwait, (sem_t *semaphore, const struct timespec *deadline), semaphore)

/* Give a file the date that the machine had when the kernel stamped it. */
static void shift_file_time(struct timespec *stamp)
{
    int64_t real_ns = stamp->tv_sec * NS_PER_S + stamp->tv_nsec;
    int64_t count = jumps->count;
    if (count == 0 || real_ns > jumps->real_ns[0] + YEAR_S / 2 * NS_PER_S)
        return; /* Such a late time was set by a program, from the shifted clock. */
    for (int64_t jump = 0; jump < count && jumps->real_ns[jump] <= real_ns; jump++)
        stamp->tv_sec += YEAR_S;
}

#define STAT(name, parameters, ...) \
    int name parameters \
    { \
        NEXT(name); \
        int result = next(__VA_ARGS__); \
        if (result == 0) { \
            shift_file_time(&status->st_mtim); \
            shift_file_time(&status->st_ctim); \
        } \
        return result; \
    }

STAT(stat, (const char *path, struct stat *status), path, status)
STAT(stat64, (const char *path, struct stat64 *status), path, status)
STAT(lstat, (const char *path, struct stat *status), path, status)
STAT(lstat64, (const char *path, struct stat64 *status), path, status)
STAT(fstat, (int file, struct stat *status), file, status)
STAT(fstat64, (int file, struct stat64 *status), file, status)
STAT(fstatat, (int base, const char *path, struct stat *status, int flags), base, path, status, flags)
STAT(fstatat64, (int base, const char *path, struct stat64 *status, int flags), base, path, status, flags)

/* Programs built for glibc before 2.33 call these instead, such as conda-forge's Python. */
STAT(__xstat, (int version, const char *path, struct stat *status), version, path, status)
STAT(__xstat64, (int version, const char *path, struct stat64 *status), version, path, status)
STAT(__lxstat, (int version, const char *path, struct stat *status), version, path, status)
STAT(__lxstat64, (int version, const char *path, struct stat64 *status), version, path, status)
STAT(__fxstat, (int version, int file, struct stat *status), version, file, status)
STAT(__fxstat64, (int version, int file, struct stat64 *status), version, file, status)
STAT(__fxstatat, (int version, int base, const char *path, struct stat *status, int flags),
     version, base, path, status, flags)
STAT(__fxstatat64, (int version, int base, const char *path, struct stat64 *status, int flags),
     version, base, path, status, flags)
