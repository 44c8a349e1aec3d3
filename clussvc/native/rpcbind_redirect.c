/*
 * A library that is preloaded into NFS-Ganesha, so that it uses the port mapper of its own NFS Share.
 *
 * Ganesha has no setting for this. It registers with the node's rpcbind, removes the registrations of every other
 * server there when it starts or stops, and asks it for the status monitor. A mount namespace would not cover the
 * loopback port, and would keep the disks of other groups mounted.
 *
 * CLUSSVC_RPCBIND_PORT is the port at 127.0.0.1 that replaces port 111. This is not a Python module.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

enum { RPCBIND_PORT = 111 };
static const char SOCKET_NAME[] = "/rpcbind.sock";

/* Return whether the address is rpcbind's, other than its IPv4 loopback port. Ganesha then falls back to that port. */
static int
is_other_way_to_rpcbind(const struct sockaddr *address, socklen_t length)
{
    const size_t header = offsetof(struct sockaddr_un, sun_path);

    if (address->sa_family == AF_UNIX && length > header)
        return memmem((const char *)address + header, length - header, SOCKET_NAME, strlen(SOCKET_NAME)) != NULL;
    if (address->sa_family == AF_INET6 && length >= sizeof(struct sockaddr_in6)) {
        struct sockaddr_in6 target;

        memcpy(&target, address, sizeof(target));
        return IN6_IS_ADDR_LOOPBACK(&target.sin6_addr) && target.sin6_port == htons(RPCBIND_PORT);
    }
    return 0;
}

/* The C library declares connect() with an argument type of its own, so this function gets the name from the linker. */
int redirected_connect(int fd, const struct sockaddr *address, socklen_t length) __asm__("connect");

int
redirected_connect(int fd, const struct sockaddr *address, socklen_t length)
{
    const char *port = getenv("CLUSSVC_RPCBIND_PORT");
    struct sockaddr_in target;

    if (port == NULL || address == NULL || length < sizeof(sa_family_t))
        return (int)syscall(SYS_connect, fd, address, length);
    if (is_other_way_to_rpcbind(address, length)) {
        errno = ECONNREFUSED;
        return -1;
    }
    if (address->sa_family == AF_INET && length >= sizeof(target)) {
        memcpy(&target, address, sizeof(target));
        if (target.sin_addr.s_addr == htonl(INADDR_LOOPBACK) && target.sin_port == htons(RPCBIND_PORT)) {
            target.sin_port = htons((uint16_t)strtoul(port, NULL, 10));
            return (int)syscall(SYS_connect, fd, &target, sizeof(target));
        }
    }
    return (int)syscall(SYS_connect, fd, address, length);
}
