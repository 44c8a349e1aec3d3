/*
 * A library that is preloaded into NFS-Ganesha, so that changes of metadata are on disk before it replies.
 *
 * NFS requires that of a server, so clients never repeat such a request. Ganesha flushes only file
 * data, so a crash would undo creations, renames and deletions that it has acknowledged, and leave clients with stale
 * handles. These are the calls of its VFS backend, and those that write its records of clients. This is not a Python
 * module.
 */
#define _GNU_SOURCE
#undef _FORTIFY_SOURCE
#undef _FILE_OFFSET_BITS
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <link.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "durable_attributes.h"

/* Flush the directory that contains `path`. Return 0, or -1 with errno. */
static int
flush_parent(int directory, const char *path)
{
    const char *slash = strrchr(path, '/');
    char parent[PATH_MAX] = ".";
    int fd, result, error, user;

    if (slash != NULL)
        snprintf(parent, sizeof(parent), "%.*s", (int)(slash - path + 1), path);
    /* The thread acts as the client's user, who may be allowed to write to the directory but not to read it. */
    user = setfsuid(0);
    fd = (int)syscall(SYS_openat, directory, parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    error = errno;
    setfsuid((uid_t)user);
    if (fd < 0) {
        errno = error;
        /* If the directory is gone, the request that removed it does the flush. */
        return error == ENOENT ? 0 : -1;
    }
    /* EINVAL means that the file system cannot flush directories. */
    result = fsync(fd) == 0 || errno == EINVAL ? 0 : -1;
    error = errno;
    close(fd);
    errno = error;
    return result;
}

static int
flushed(long result, int directory, const char *path)
{
    return result < 0 ? -1 : flush_parent(directory, path);
}

/* Return whether a library imports the functions below, and not others for the same purpose, such as renameat2. */
static int
imports_our_functions(void *library)
{
    static const char *const names[] = {"openat64", "mkdirat", "mknodat", "symlinkat", "linkat", "unlinkat", "renameat"};
    struct link_map *map;
    ElfW(Addr) strings = 0;
    size_t size = 0;

    if (dlinfo(library, RTLD_DI_LINKMAP, &map) != 0)
        return 0;
    for (const ElfW(Dyn) *entry = map->l_ld; entry->d_tag != DT_NULL; entry++) {
        if (entry->d_tag == DT_STRTAB)
            strings = entry->d_un.d_ptr;
        else if (entry->d_tag == DT_STRSZ)
            size = entry->d_un.d_val;
    }
    if (strings < map->l_addr) /* Not every loader relocates this address. */
        strings += map->l_addr;
    for (size_t index = 0; index < sizeof(names) / sizeof(*names); index++)
        if (memmem((const void *)strings, size, names[index], strlen(names[index]) + 1) == NULL)
            return 0;
    return 1;
}

/*
 * Ganesha loads its backend with RTLD_DEEPBIND, with which the backend would not see the functions below. The file
 * CLUSSVC_FLUSHES_FILE confirms to the resource that it does.
 */
void *
dlopen(const char *path, int flags)
{
    void *(*original)(const char *, int) = dlsym(RTLD_NEXT, "dlopen");
    const char *confirmation = getenv("CLUSSVC_FLUSHES_FILE");
    void *backend;

    if (path == NULL || strstr(path, "libfsalvfs") == NULL)
        return original(path, flags);
    backend = original(path, flags & ~RTLD_DEEPBIND);
    if (backend != NULL && confirmation != NULL && imports_our_functions(backend))
        syscall(SYS_mknodat, AT_FDCWD, confirmation, S_IFREG | 0600, 0);
    return backend;
}

int
openat64(int directory, const char *path, int flags, ...)
{
    mode_t mode = 0;
    va_list arguments;
    int fd, error;

    if ((flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE) {
        va_start(arguments, flags);
        mode = va_arg(arguments, mode_t);
        va_end(arguments);
    }
    fd = (int)syscall(SYS_openat, directory, path, flags | O_LARGEFILE, mode);
    if (fd < 0 || !(flags & O_CREAT) || flush_parent(directory, path) == 0)
        return fd;
    error = errno;
    close(fd);
    errno = error;
    return -1;
}

int
mkdirat(int directory, const char *path, mode_t mode)
{
    return flushed(syscall(SYS_mkdirat, directory, path, mode), directory, path);
}

int
mknodat(int directory, const char *path, mode_t mode, dev_t device)
{
    return flushed(syscall(SYS_mknodat, directory, path, mode, (unsigned int)device), directory, path);
}

int
symlinkat(const char *target, int directory, const char *path)
{
    return flushed(syscall(SYS_symlinkat, target, directory, path), directory, path);
}

int
linkat(int old_directory, const char *old_path, int directory, const char *path, int flags)
{
    return flushed(syscall(SYS_linkat, old_directory, old_path, directory, path, flags), directory, path);
}

int
unlinkat(int directory, const char *path, int flags)
{
    return flushed(syscall(SYS_unlinkat, directory, path, flags), directory, path);
}

int
renameat(int old_directory, const char *old_path, int directory, const char *path)
{
    long result = syscall(SYS_renameat2, old_directory, old_path, directory, path, 0);

    return flushed(flushed(result, directory, path), old_directory, old_path);
}

int
mkdir(const char *path, mode_t mode)
{
    return mkdirat(AT_FDCWD, path, mode);
}

int
rename(const char *old_path, const char *path)
{
    return renameat(AT_FDCWD, old_path, AT_FDCWD, path);
}
