/*
 * A library that is preloaded into mariadbd, so that no client learns the outcome of a commit that no replica has.
 *
 * KILL ends the wait of a commit for its semi-synchronous acknowledgement, and that of all commits in the same group
 * commit. The server then completes them and reports success. No setting or plug-in hook changes that, but the server
 * counts such commits before it completes them.
 *
 * The file CLUSSVC_GATE_FILE holds "open", or "COUNT POSITION": the first COUNT such commits are safe, and so are all
 * transactions up to the GTID position. While the server's count differs, a session whose last transaction is beyond
 * that position cannot write to a socket. Other sessions, including those of the replicas, are not delayed.
 *
 * The library creates the file if it finds the server's symbols, and is inactive otherwise. This is not a Python module.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { GATE_BYTES_MAX = 8192, PAUSE_MS = 20 };
static const char OPEN[] = "open";

/* The symbols of the server. The last is the method that evaluates @@last_gtid, which does not use its object. */
extern volatile unsigned long unacknowledged __asm__("rpl_semi_sync_master_no_transactions") __attribute__((weak));
extern void *current_session(void) __asm__("_current_thd") __attribute__((weak));
extern const char *last_gtid(const void *variable, void *session, const void *base)
    __asm__("_ZNK17Sys_var_last_gtid17session_value_ptrEP3THDPK25st_mysql_const_lex_string") __attribute__((weak));

static const char *gate_path;
static atomic_ulong safe_count;

__attribute__((constructor)) static void
activate(void)
{
    const char *path = getenv("CLUSSVC_GATE_FILE");
    int fd;

    if (path == NULL || &unacknowledged == NULL || current_session == NULL || last_gtid == NULL)
        return;
    fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return;
    close(fd);
    gate_path = path;
}

/* Read the file as a string, which is empty after an error. */
static void
read_gate(char *gate)
{
    int fd = open(gate_path, O_RDONLY | O_CLOEXEC);
    ssize_t length = fd < 0 ? 0 : read(fd, gate, GATE_BYTES_MAX - 1);

    gate[length > 0 ? length : 0] = '\0';
    if (fd >= 0)
        close(fd);
}

/* Return whether a list such as "0-7-12,1-7-3" has reached a GTID. */
static bool
has_reached(const char *position, const char *gtid)
{
    unsigned long long sequence, reached;
    unsigned domain, other_domain;
    int length;

    if (gtid == NULL || sscanf(gtid, "%u-%*u-%llu", &domain, &sequence) != 2)
        return false;
    while (sscanf(position, "%*[ ,]%u-%*u-%llu%n", &other_domain, &reached, &length) == 2) {
        if (other_domain == domain)
            return reached >= sequence;
        position += length;
    }
    return false;
}

/* FLUSH STATUS resets the count, which then proves nothing about a reply that was held at ``first_count``. */
static bool
is_safe(const char *gtid, unsigned long first_count)
{
    unsigned long count = unacknowledged; /* Before the file, which then speaks for all these commits. */
    char gate[GATE_BYTES_MAX];
    char *position;
    bool is_counted;

    read_gate(gate);
    is_counted = strtoul(gate, &position, 10) == count && position != gate && count >= first_count;
    if (is_counted || strcmp(gate, OPEN) == 0) {
        safe_count = count;
        return true;
    }
    return (gtid != NULL && gtid[0] == '\0') || has_reached(position, gtid);
}

/* Wait until this thread may write to the descriptor. Return false if the connection has ended in the meantime. */
static bool
pass_gate(int fd)
{
    struct pollfd hangup = {.fd = fd, .events = POLLRDHUP};
    unsigned long count;
    struct stat status;
    const char *gtid;
    void *session;

    if (gate_path == NULL || fd <= STDERR_FILENO)
        return true;
    count = unacknowledged;
    if (count == safe_count)
        return true;
    session = current_session();
    if (session == NULL || fstat(fd, &status) != 0 || !S_ISSOCK(status.st_mode))
        return true;
    gtid = last_gtid(NULL, session, NULL);
    while (!is_safe(gtid, count)) {
        if (poll(&hangup, 1, PAUSE_MS) > 0) {
            shutdown(fd, SHUT_RDWR);
            errno = EPIPE;
            return false;
        }
    }
    return true;
}

ssize_t
send(int fd, const void *content, size_t length, int flags)
{
    return pass_gate(fd) ? syscall(SYS_sendto, fd, content, length, flags, NULL, 0) : -1;
}

/* OpenSSL writes to its sockets with this. */
ssize_t
write(int fd, const void *content, size_t length)
{
    return pass_gate(fd) ? syscall(SYS_write, fd, content, length) : -1;
}
