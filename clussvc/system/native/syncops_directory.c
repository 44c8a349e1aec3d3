/*
 * A library that is preloaded into smbd, so that it flushes attributes, and its module syncops subdirectories.
 *
 * After a rename, a deletion or the creation of a directory, syncops flushes the parent, which it names with a trailing
 * slash. Samba 4.17 changes into that directory, checks that it is within the share, and then opens the empty name
 * after the slash. That fails without a message, so only the top directory of a share is ever flushed. This library
 * opens the current directory in that case. This is not a Python module.
 */
#define _GNU_SOURCE
#undef _FORTIFY_SOURCE
#undef _FILE_OFFSET_BITS
#include <fcntl.h>
#include <stdarg.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "durable_attributes.h"

int
openat(int directory, const char *path, int flags, ...)
{
    mode_t mode = 0;
    va_list arguments;

    if ((flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE) {
        va_start(arguments, flags);
        mode = va_arg(arguments, mode_t);
        va_end(arguments);
    } else if (directory == AT_FDCWD && (flags & O_DIRECTORY) && path[0] == '\0') {
        path = ".";
    }
    return (int)syscall(SYS_openat, directory, path, flags | O_LARGEFILE, mode);
}

int openat64(int directory, const char *path, int flags, ...) __attribute__((alias("openat")));
