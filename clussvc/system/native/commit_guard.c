/*
 * A library that is preloaded into PostgreSQL, so that a cancel request cannot end the wait for synchronous replicas.
 *
 * PostgreSQL answers a cancel in that wait with success and a warning, although no replica may have the commit. Every
 * cancel reaches a session as SIGINT, also that of statement_timeout. This library blocks the signal from just before
 * the commit record until the wait has ended. The rows stay invisible meanwhile. Terminating the session still ends the
 * wait, and acknowledges nothing.
 *
 * It is loaded with LD_PRELOAD and knows no structure of the server, only exported names. One build therefore serves
 * every major version from 13 on. It does nothing in a program that lacks one of the names. This is not a Python module.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

/* Names a file that is created once the guard is active. */
#define ACTIVE_VARIABLE "CLUSSVC_COMMIT_GUARD_FILE"

/* The values of XactEvent, which are the same since PostgreSQL 9.5. */
enum { EVENT_COMMIT = 0, EVENT_ABORT = 2, EVENT_PREPARE = 4, EVENT_PRE_COMMIT = 5, EVENT_PRE_PREPARE = 7 };

/* The arguments of ProcessUtility_hook are passed on unread. Version 13 has one fewer, and ignores the last. */
typedef uintptr_t word;
typedef void (*utility_function)(void *statement, word, word, word, word, word, word, word);

static struct {
    void (*RegisterXactCallback)(void (*)(int event, void *argument), void *argument);
    uint32_t (*GetTopTransactionIdIfAny)(void);
    void (*ProcessInterrupts)(void);
    int (*CreateCommandTag)(void *statement);
    const char *(*GetCommandTagName)(int tag);
    utility_function standard_ProcessUtility;
    utility_function *ProcessUtility_hook;
    volatile sig_atomic_t *QueryCancelPending;
    void **ActivePortal;
    void **MyProcPort;
    void **TopMemoryContext;
} server;

static sigset_t cancel_signal;
static bool is_holding;
static bool is_registered;

/* Hold off cancels. One that has already arrived aborts the transaction, which has committed nothing yet. */
static void
hold_cancels(void)
{
    is_holding = true;
    sigprocmask(SIG_BLOCK, &cancel_signal, NULL);
    if (*server.QueryCancelPending) {
        server.ProcessInterrupts();
    }
    if (*server.QueryCancelPending) {
        /* The server may not raise an error here, so the request waits like a later one. */
        *server.QueryCancelPending = 0;
        raise(SIGINT);
    }
}

/*
 * Admit cancels again. If the client's statement is complete, one that was held off is dropped: it could only cause an
 * error for a transaction that has committed. A process without a client may use the signal for something else.
 */
static void
release_cancels(bool is_complete)
{
    static const struct timespec no_wait = {0, 0};
    int saved_errno = errno;

    if (!is_holding) {
        return;
    }
    is_holding = false;
    while (is_complete && *server.MyProcPort != NULL && sigtimedwait(&cancel_signal, NULL, &no_wait) == SIGINT) {
    }
    sigprocmask(SIG_UNBLOCK, &cancel_signal, NULL);
    errno = saved_errno;
}

static void
on_transaction_event(int event, void *argument)
{
    (void)argument;
    switch (event) {
    case EVENT_PRE_COMMIT:
    case EVENT_PRE_PREPARE:
        if (server.GetTopTransactionIdIfAny() != 0) {
            hold_cancels();
        }
        break;
    case EVENT_COMMIT:
    case EVENT_PREPARE:
        /* A portal is active if the commit is only a step of a procedure, or of a command such as VACUUM. */
        release_cancels(*server.ActivePortal == NULL);
        break;
    case EVENT_ABORT:
        release_cancels(false);
        break;
    default:
        break;
    }
}

/* The second phase of a prepared transaction waits for the replicas too, but has no transaction event. */
static void
run_utility(void *statement, word b, word c, word d, word e, word f, word g, word h)
{
    const char *name = server.GetCommandTagName(server.CreateCommandTag(statement));
    bool waits = strcmp(name, "COMMIT PREPARED") == 0 || strcmp(name, "ROLLBACK PREPARED") == 0;

    if (waits) {
        hold_cancels();
    }
    server.standard_ProcessUtility(statement, b, c, d, e, f, g, h);
    if (waits) {
        release_cancels(true);
    }
}

/* The registration needs the server's memory allocator, so it waits until the postmaster forks for the first time. */
static void
before_fork(void)
{
    if (!is_registered && *server.TopMemoryContext != NULL) {
        is_registered = true;
        server.RegisterXactCallback(on_transaction_event, NULL);
    }
}

static bool
find_symbol(const char *name, void *member)
{
    void *address = dlsym(RTLD_DEFAULT, name);

    memcpy(member, &address, sizeof address);
    return address != NULL;
}

#define FIND(name) find_symbol(#name, &server.name)

__attribute__((constructor)) static void
activate(void)
{
    const char *active_file = getenv(ACTIVE_VARIABLE);
    bool is_supported;

    if (!FIND(TopMemoryContext)) {
        return; /* This is a shell or another program that will execute the server. */
    }
    is_supported = FIND(RegisterXactCallback) && FIND(GetTopTransactionIdIfAny) && FIND(ProcessInterrupts) &&
                   FIND(CreateCommandTag) && FIND(GetCommandTagName) && FIND(standard_ProcessUtility) &&
                   FIND(ProcessUtility_hook) && FIND(QueryCancelPending) && FIND(ActivePortal) && FIND(MyProcPort);
    if (is_supported && pthread_atfork(before_fork, NULL, NULL) == 0) {
        int descriptor = active_file ? open(active_file, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600) : -1;

        if (descriptor >= 0) {
            close(descriptor);
        }
        sigemptyset(&cancel_signal);
        sigaddset(&cancel_signal, SIGINT);
        *server.ProcessUtility_hook = run_utility;
    }
    /* Programs that the server runs, such as archive_command, do not inherit the library. */
    unsetenv("LD_PRELOAD");
    unsetenv(ACTIVE_VARIABLE);
}
