/* Preloaded into every program of a lab machine: delays fsync and fdatasync. See slow_disks.py. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/* Sleep for the milliseconds in DELAY_FILE. Signals do not shorten the wait, as with a real disk. */
static void delay(void)
{
    char text[16] = {0};
    int file = open(DELAY_FILE, O_RDONLY | O_CLOEXEC);
    if (file < 0)
        return;
    long delay_ms = read(file, text, sizeof text - 1) > 0 ? atol(text) : 0;
    close(file);
    struct timespec left = {delay_ms / 1000, delay_ms % 1000 * 1000000};
    while (delay_ms > 0 && nanosleep(&left, &left) != 0 && errno == EINTR)
        continue;
}

int fsync(int file)
{
    delay();
    return (int)syscall(SYS_fsync, file);
}

int fdatasync(int file)
{
    delay();
    return (int)syscall(SYS_fdatasync, file);
}
