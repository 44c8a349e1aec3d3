/*
 * Replaces the calls that change a file's mode, owner, size, times or extended attributes, which include ACLs and
 * streams, with ones that also flush the file. Neither Samba nor NFS-Ganesha does that before it replies. The libraries
 * that are preloaded into them each include this file once.
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <unistd.h>

/* Return whether CLUSSVC_UNFLUSHED_FILE has a line with the current directory, which in smbd is the request's share. */
static int
is_exempt(void)
{
    const char *path = getenv("CLUSSVC_UNFLUSHED_FILE");
    FILE *list = path == NULL ? NULL : fopen(path, "re");
    char directory[PATH_MAX + 1], line[PATH_MAX + 1];
    int is_listed = 0;

    if (list == NULL)
        return 0;
    if (getcwd(directory, PATH_MAX) != NULL) {
        strcat(directory, "\n");
        while (!is_listed && fgets(line, sizeof(line), list) != NULL)
            is_listed = strcmp(line, directory) == 0;
    }
    fclose(list);
    return is_listed;
}

/* Flush through a descriptor of our own, which this closes. Return 0 or an error number. */
static int
flush_and_close(int (*flush)(int), int fd)
{
    int error = fd < 0 || flush(fd) != 0 ? errno : 0;

    if (fd >= 0)
        close(fd);
    return error;
}

/* Flush a file, also through a descriptor with O_PATH. Return 0 or an error number. */
static int
flush_file(int fd)
{
    const int flags = O_RDONLY | O_NONBLOCK | O_CLOEXEC;
    struct stat status;
    char link[32];
    int error;

    if (fstat(fd, &status) != 0)
        return errno;
    /* Linux has no call that flushes a symbolic link or a special file. */
    if (!S_ISREG(status.st_mode) && !S_ISDIR(status.st_mode))
        return 0;
    if (fsync(fd) == 0)
        return 0;
    if (errno != EBADF)
        return errno;
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    error = flush_and_close(fsync, (int)syscall(SYS_openat, AT_FDCWD, link, flags, 0));
    /* A kernel oplock keeps the file from being opened. */
    if (error == EWOULDBLOCK)
        error = flush_and_close(syncfs, (int)syscall(SYS_openat, AT_FDCWD, ".", flags, 0));
    return error;
}

static int
flush_path(int directory, const char *path, int at_flags)
{
    int flags = O_PATH | O_CLOEXEC | (at_flags & AT_SYMLINK_NOFOLLOW ? O_NOFOLLOW : 0);
    int fd = (int)syscall(SYS_openat, directory, path, flags, 0);
    int error;

    if (fd < 0)
        return errno == ENOENT ? 0 : errno;
    error = flush_file(fd);
    close(fd);
    return error;
}

/* Flush the file that a call has changed: `path` in the directory `fd`, or without a path `fd` itself. */
static int
attribute_flushed(int result, int fd, const char *path, int at_flags)
{
    int error = 0, previous = errno, user;

    if (result != 0)
        return result;
    /* The client's user may have just lost the right to read the file. */
    user = setfsuid(0);
    if (!is_exempt())
        error = path == NULL || path[0] == '\0' ? flush_file(fd) : flush_path(fd, path, at_flags);
    setfsuid((uid_t)user);
    /* EINVAL means that the file system cannot flush this file. */
    if (error == 0 || error == EINVAL) {
        errno = previous;
        return 0;
    }
    errno = error;
    return -1;
}

#define FLUSHING(function, parameters, arguments, ...)                \
    int function parameters                                           \
    {                                                                 \
        int(*original) parameters = dlsym(RTLD_NEXT, #function);      \
        return attribute_flushed(original arguments, __VA_ARGS__);    \
    }

FLUSHING(chmod, (const char *path, mode_t mode), (path, mode), AT_FDCWD, path, 0)
FLUSHING(fchmod, (int fd, mode_t mode), (fd, mode), fd, NULL, 0)
FLUSHING(fchmodat, (int fd, const char *path, mode_t mode, int flags), (fd, path, mode, flags), fd, path, flags)
FLUSHING(chown, (const char *path, uid_t user, gid_t group), (path, user, group), AT_FDCWD, path, 0)
FLUSHING(lchown, (const char *path, uid_t user, gid_t group), (path, user, group), AT_FDCWD, path, AT_SYMLINK_NOFOLLOW)
FLUSHING(fchown, (int fd, uid_t user, gid_t group), (fd, user, group), fd, NULL, 0)
FLUSHING(fchownat, (int fd, const char *path, uid_t user, gid_t group, int flags), (fd, path, user, group, flags), fd,
         path, flags)
FLUSHING(ftruncate, (int fd, off_t size), (fd, size), fd, NULL, 0)
FLUSHING(ftruncate64, (int fd, off64_t size), (fd, size), fd, NULL, 0)
FLUSHING(futimens, (int fd, const struct timespec times[2]), (fd, times), fd, NULL, 0)
FLUSHING(utimensat, (int fd, const char *path, const struct timespec times[2], int flags), (fd, path, times, flags), fd,
         path, flags)
FLUSHING(setxattr, (const char *path, const char *name, const void *value, size_t size, int flags),
         (path, name, value, size, flags), AT_FDCWD, path, 0)
FLUSHING(fsetxattr, (int fd, const char *name, const void *value, size_t size, int flags),
         (fd, name, value, size, flags), fd, NULL, 0)
FLUSHING(removexattr, (const char *path, const char *name), (path, name), AT_FDCWD, path, 0)
FLUSHING(fremovexattr, (int fd, const char *name), (fd, name), fd, NULL, 0)
