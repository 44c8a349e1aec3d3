/*
 * A library that is preloaded into NFS-Ganesha, so that it uses the port mapper of its own NFS Share.
 *
 * Ganesha has no setting for this. It registers with the node's rpcbind, removes the registrations of every other
 * server there when it starts or stops, and asks it for the status monitor. A mount namespace would not cover the
 * loopback port, and would keep the disks of other groups mounted.
 *
 * With CLUSSVC_RPCBIND_PORT=N, port N of 127.0.0.1 replaces port 111, and the abstract socket clussvc-rpcbind-N replaces
 * rpcbind.sock. This is not a Python module.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

enum { RPCBIND_PORT = 111, PATH_OFFSET = offsetof(struct sockaddr_un, sun_path) };
static const char SOCKET_NAME[] = "/rpcbind.sock";

union address {
    struct sockaddr_storage any;
    struct sockaddr_un local;
    struct sockaddr_in ipv4;
    struct sockaddr_in6 ipv6;
};

/* The C library declares connect() with an argument type of its own, so the name is given only to the linker. */
int redirected_connect(int fd, const struct sockaddr *address, socklen_t length) __asm__("connect");

int
redirected_connect(int fd, const struct sockaddr *address, socklen_t length)
{
    const char *setting = getenv("CLUSSVC_RPCBIND_PORT");
    union address target;
    uint16_t port;

    if (setting == NULL || address == NULL || length > sizeof(target))
        return (int)syscall(SYS_connect, fd, address, length);
    port = (uint16_t)strtoul(setting, NULL, 10);
    memset(&target, 0, sizeof(target));
    memcpy(&target, address, length);

    switch (target.any.ss_family) {
    case AF_UNIX:
        if (memmem(target.local.sun_path, sizeof(target.local.sun_path), SOCKET_NAME, strlen(SOCKET_NAME)) != NULL) {
            target.local.sun_path[0] = '\0';
            length = PATH_OFFSET + 1;
            length += snprintf(target.local.sun_path + 1, sizeof(target.local.sun_path) - 1, "clussvc-rpcbind-%u", port);
        }
        break;
    case AF_INET:
        if (target.ipv4.sin_addr.s_addr == htonl(INADDR_LOOPBACK) && target.ipv4.sin_port == htons(RPCBIND_PORT))
            target.ipv4.sin_port = htons(port);
        break;
    case AF_INET6:
        if (IN6_IS_ADDR_LOOPBACK(&target.ipv6.sin6_addr) && target.ipv6.sin6_port == htons(RPCBIND_PORT)) {
            errno = ECONNREFUSED;
            return -1;
        }
        break;
    }
    return (int)syscall(SYS_connect, fd, &target, length);
}
