/*
 * The type Heartbeats: the Python binding of heartbeat_core.h, and a thread that runs it on real sockets.
 *
 * The thread sends and timestamps heartbeats on time whatever the interpreter does. It never takes the GIL, allocates
 * nothing, and blocks only on epoll and on a priority-inheriting mutex that is held for microseconds. It stops sending
 * when the service has not renewed the payload for one lease. Without start() there is no thread, and the caller drives
 * the core with its own times, as the simulator and the tests do.
 *
 * The thread sends at each interval, on request of the service, and in reply to a probe. Interpreting datagrams is left
 * to the core.
 */

#define _GNU_SOURCE
#include <Python.h>


#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include "heartbeat_core.h"
#include "native.h"

#define TARGETS_MAX (64 * HB_NETWORKS_MAX)
#define SOCKETS_MAX (2 * HB_NETWORKS_MAX)
#define DATAGRAMS_PER_TURN_MAX 256
#define ANSWER_PAUSE_MS 2 /* Minimum pause between probe replies, so that probes cannot cause a flood. */
#define THREAD_PRIORITY 50
#define NICE_WITHOUT_REALTIME (-15)

struct target {
    struct sockaddr_storage address;
    socklen_t length;
    int fd;
    uint16_t node;
    uint8_t peer_address; /* The position of this address among the peer's. */
    bool multicast;       /* Whether this target is the network's multicast group. */
};

struct listener {
    int fd;
    uint8_t network;
    bool multicast;
};

typedef struct {
    PyObject_HEAD
    struct hb_core *core;
    pthread_mutex_t lock;
    bool lock_made;

    struct target targets[TARGETS_MAX];
    size_t target_count;
    struct listener listeners[SOCKETS_MAX];
    size_t listener_count;
    int64_t interval_ms, next_send_ms, last_sent_ms, last_answer_ms;
    uint64_t sent, send_failed, receive_failed, multicast_sent, late_max_ms;

    bool running;
    atomic_bool stopping;
    pthread_t thread;
    int epoll, timer, wake, news;
} Heartbeats;

static int64_t
steady_ms(void)
{
    return native_steady_ns() / 1000000;
}

/* --- the thread --------------------------------------------------------------------------------------------------- */

static void
send_now(Heartbeats *self, int64_t now_ms)
{
    uint8_t data[HB_DATAGRAM_BYTES_MAX], short_form[HB_DATAGRAM_BYTES_MAX];
    self->next_send_ms = now_ms + self->interval_ms;
    size_t length = hb_compose(self->core, now_ms, data);
    if (!length)
        return;
    self->last_sent_ms = now_ms;
    for (size_t at = 0; at < self->target_count; at++) {
        const struct target *target = &self->targets[at];
        const struct hb_peer *peer = target->multicast ? NULL : hb_find(self->core, target->node);
        /* Multicast is not used while any peer gets short heartbeats, because it would get the full ones too. */
        if (self->core->short_length ? target->multicast
                                     : peer != NULL && hb_covered(self->core, peer, target->peer_address))
            continue;
        size_t short_length = peer != NULL ? hb_compose_short(self->core, peer, short_form) : 0;
        if (sendto(target->fd, short_length ? short_form : data, short_length ? short_length : length,
                   MSG_DONTWAIT | MSG_NOSIGNAL, (const struct sockaddr *)&target->address, target->length) < 0)
            self->send_failed++;
        else if (target->multicast)
            self->multicast_sent++;
        else
            self->sent++;
    }
}

static bool
receive_all(Heartbeats *self, const struct listener *listener)
{
    bool news = false;
    /* One extra byte reveals an oversized datagram instead of truncating it. */
    uint8_t data[HB_DATAGRAM_BYTES_MAX + 1];
    for (int turn = 0; turn < DATAGRAMS_PER_TURN_MAX; turn++) {
        ssize_t length = recv(listener->fd, data, sizeof data, MSG_DONTWAIT);
        if (length < 0) {
            /* An interface that goes down causes an error here. The socket works again when it is back. */
            if (errno != EAGAIN && errno != EINTR)
                self->receive_failed++;
            break;
        }
        struct hb_heard heard;
        int64_t now_ms = steady_ms();
        hb_receive(self->core, data, (size_t)length, now_ms, listener->network, listener->multicast, &heard);
        news = news || heard.news;
        if (heard.answer && now_ms - self->last_answer_ms >= ANSWER_PAUSE_MS) {
            self->last_answer_ms = now_ms;
            send_now(self, now_ms);
        }
    }
    return news;
}

static void
arm_timer(Heartbeats *self)
{
    int64_t left_ns = self->next_send_ms * 1000000 - native_steady_ns();
    if (left_ns < 1)
        left_ns = 1; /* Zero would disarm the timer. */
    struct itimerspec after = {.it_value = {.tv_sec = left_ns / 1000000000, .tv_nsec = left_ns % 1000000000}};
    timerfd_settime(self->timer, 0, &after, NULL);
}

static void
drain(int fd)
{
    uint64_t count;
    if (read(fd, &count, sizeof count) < 0) {
        /* The counter was already zero. Otherwise one read resets it. */
    }
}

static void
signal_fd(int fd)
{
    uint64_t one = 1;
    if (write(fd, &one, sizeof one) < 0) {
        /* The write fails only if the counter is full, and then the reader wakes up anyway. */
    }
}

static void *
run(void *argument)
{
    Heartbeats *self = argument;
    struct epoll_event events[SOCKETS_MAX + 2];
    int64_t armed_ms = -1;
    while (!atomic_load(&self->stopping)) {
        int count = epoll_wait(self->epoll, events, SOCKETS_MAX + 2, -1);
        bool news = false;
        pthread_mutex_lock(&self->lock);
        for (int at = 0; at < count; at++) {
            uint64_t which = events[at].data.u64;
            if (which < self->listener_count)
                news |= receive_all(self, &self->listeners[which]);
            else
                drain(which == SOCKETS_MAX ? self->timer : self->wake);
            if (which == SOCKETS_MAX)
                armed_ms = -1; /* A slewed timer may expire before the heartbeat is due. */
        }
        int64_t now_ms = steady_ms();
        if (now_ms >= self->next_send_ms) {
            if (self->last_sent_ms && (uint64_t)(now_ms - self->next_send_ms) > self->late_max_ms)
                self->late_max_ms = (uint64_t)(now_ms - self->next_send_ms);
            send_now(self, now_ms);
        }
        if (self->next_send_ms != armed_ms)
            arm_timer(self);
        armed_ms = self->next_send_ms;
        pthread_mutex_unlock(&self->lock);
        if (news)
            signal_fd(self->news);
    }
    return NULL;
}

/* Starts the thread, with real-time priority if requested and permitted. Returns 0 or an errno value; *refused is set
 * to the reason if the priority was denied. */
static int
start_thread(Heartbeats *self, bool realtime, int *refused)
{
    pthread_attr_t attributes;
    int error = pthread_attr_init(&attributes);
    *refused = 0;
    if (error)
        return error;
    pthread_attr_setstacksize(&attributes, 256 * 1024);
    if (realtime) {
        struct sched_param priority = {.sched_priority = THREAD_PRIORITY};
        pthread_attr_setinheritsched(&attributes, PTHREAD_EXPLICIT_SCHED);
        pthread_attr_setschedpolicy(&attributes, SCHED_FIFO);
        pthread_attr_setschedparam(&attributes, &priority);
        error = pthread_create(&self->thread, &attributes, run, self);
        if (error == EPERM || error == EINVAL) {
            *refused = error;
            pthread_attr_setinheritsched(&attributes, PTHREAD_INHERIT_SCHED);
            error = pthread_create(&self->thread, &attributes, run, self);
        }
    } else
        error = pthread_create(&self->thread, &attributes, run, self);
    pthread_attr_destroy(&attributes);
    return error;
}

/* --- from Python -------------------------------------------------------------------------------------------------- */

static int
heartbeats_init(PyObject *object, PyObject *args, PyObject *kwargs)
{
    Heartbeats *self = (Heartbeats *)object;
    static char *names[] = {"node", "boot", "key", "key_number", "level", "sent", "short_peers", NULL};
    unsigned short short_peers = HB_SHORT_PEERS;
    unsigned long long sent = 0;
    unsigned short node;
    unsigned long long boot;
    unsigned char key_number = 0, level = 0;
    Py_buffer key;
    if (!PyArg_ParseTupleAndKeywords(args, kwargs, "HKy*|bbKH", names, &node, &boot, &key, &key_number, &level, &sent,
                                     &short_peers))
        return -1;
    if (key.len != HB_KEY_BYTES || self->core != NULL || level > HB_LEVEL_MAX) {
        PyBuffer_Release(&key);
        PyErr_SetString(PyExc_ValueError,
                        "the key must have 16 bytes, the level must be at most 34, and __init__ runs once");
        return -1;
    }
    self->core = malloc(sizeof *self->core);
    pthread_mutexattr_t attributes;
    if (self->core == NULL || pthread_mutexattr_init(&attributes)) {
        PyBuffer_Release(&key);
        PyErr_NoMemory();
        return -1;
    }
    /* Priority inheritance: the lock's holder runs at the thread's priority while the thread waits. */
    pthread_mutexattr_setprotocol(&attributes, PTHREAD_PRIO_INHERIT);
    pthread_mutex_init(&self->lock, &attributes);
    pthread_mutexattr_destroy(&attributes);
    self->lock_made = true;
    hb_init(self->core, node, boot, key.buf, key_number);
    self->core->seq = sent; /* Continue after an earlier process of this boot. */
    self->core->level = level;
    self->core->short_peers = short_peers;
    PyBuffer_Release(&key);
    self->epoll = self->timer = self->wake = self->news = -1;
    self->interval_ms = 100;
    return 0;
}

static void
stop_thread(Heartbeats *self)
{
    if (!self->running)
        return;
    atomic_store(&self->stopping, true);
    signal_fd(self->wake);
    Py_BEGIN_ALLOW_THREADS
    pthread_join(self->thread, NULL);
    Py_END_ALLOW_THREADS
    self->running = false;
    signal_fd(self->news); /* Wake the waiting thread, so that it sees the stop. */
}

static void
heartbeats_dealloc(PyObject *object)
{
    Heartbeats *self = (Heartbeats *)object;
    PyTypeObject *type = Py_TYPE(object);
    if (self->core != NULL) {
        stop_thread(self);
        int fds[] = {self->epoll, self->timer, self->wake, self->news};
        for (size_t at = 0; at < sizeof fds / sizeof *fds; at++)
            if (fds[at] >= 0)
                close(fds[at]);
        free(self->core);
    }
    if (self->lock_made)
        pthread_mutex_destroy(&self->lock);
    freefunc release = (freefunc)PyType_GetSlot(type, Py_tp_free);
    release(object);
    Py_DECREF(type);
}

static PyObject *
heartbeats_set_peers(PyObject *object, PyObject *args)
{
    Heartbeats *self = (Heartbeats *)object;
    PyObject *wanted;
    long long now_ms;
    uint16_t nodes[HB_NODES_MAX];
    if (!PyArg_ParseTuple(args, "O!L", &PyTuple_Type, &wanted, &now_ms))
        return NULL;
    Py_ssize_t count = PyTuple_Size(wanted);
    if (count > HB_NODES_MAX)
        return PyErr_Format(PyExc_ValueError, "%zd peers; at most %d fit", count, HB_NODES_MAX);
    for (Py_ssize_t at = 0; at < count; at++) {
        long node = PyLong_AsLong(PyTuple_GetItem(wanted, at));
        if (node < 0 || node > UINT16_MAX || node == self->core->node)
            return PyErr_Occurred() ? NULL : PyErr_Format(PyExc_ValueError, "%ld cannot be a peer", node);
        nodes[at] = (uint16_t)node;
    }
    pthread_mutex_lock(&self->lock);
    hb_set_peers(self->core, nodes, (size_t)count, now_ms);
    pthread_mutex_unlock(&self->lock);
    Py_RETURN_NONE;
}

static bool
resolve(const char *host, unsigned port, struct target *target)
{
    struct addrinfo hints = {.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV, .ai_socktype = SOCK_DGRAM}, *found;
    char service[8];
    PyOS_snprintf(service, sizeof service, "%u", port);
    if (port > 65535 || getaddrinfo(host, service, &hints, &found))
        return false;
    memcpy(&target->address, found->ai_addr, found->ai_addrlen);
    target->length = found->ai_addrlen;
    freeaddrinfo(found);
    return true;
}

static PyObject *
heartbeats_set_targets(PyObject *object, PyObject *args)
{
    Heartbeats *self = (Heartbeats *)object;
    PyObject *wanted;
    if (!PyArg_ParseTuple(args, "O!", &PyTuple_Type, &wanted))
        return NULL;
    Py_ssize_t count = PyTuple_Size(wanted);
    if (count > TARGETS_MAX)
        return PyErr_Format(PyExc_ValueError, "%zd targets; at most %d fit", count, TARGETS_MAX);
    struct target *fresh = calloc((size_t)count + 1, sizeof *fresh);
    if (fresh == NULL)
        return PyErr_NoMemory();
    for (Py_ssize_t at = 0; at < count; at++) {
        const char *host;
        unsigned port;
        int multicast;
        if (!PyArg_ParseTuple(PyTuple_GetItem(wanted, at), "iHbpsI", &fresh[at].fd, &fresh[at].node,
                              &fresh[at].peer_address, &multicast, &host, &port)) {
            free(fresh);
            return NULL;
        }
        fresh[at].multicast = multicast;
        if (!resolve(host, port, &fresh[at])) {
            PyErr_Format(PyExc_ValueError, "%s port %u is not a valid address", host, port);
            free(fresh);
            return NULL;
        }
    }
    pthread_mutex_lock(&self->lock);
    memcpy(self->targets, fresh, (size_t)count * sizeof *fresh);
    self->target_count = (size_t)count;
    pthread_mutex_unlock(&self->lock);
    free(fresh);
    Py_RETURN_NONE;
}

static PyObject *
heartbeats_watch(PyObject *object, PyObject *args)
{
    Heartbeats *self = (Heartbeats *)object;
    PyObject *wanted;
    long long watch_ms;
    uint16_t nodes[HB_NODES_MAX];
    if (!PyArg_ParseTuple(args, "O!L", &PyTuple_Type, &wanted, &watch_ms))
        return NULL;
    Py_ssize_t count = PyTuple_Size(wanted);
    if (count > HB_NODES_MAX)
        return PyErr_Format(PyExc_ValueError, "%zd nodes; at most %d fit", count, HB_NODES_MAX);
    for (Py_ssize_t at = 0; at < count; at++)
        nodes[at] = (uint16_t)PyLong_AsLong(PyTuple_GetItem(wanted, at));
    if (PyErr_Occurred())
        return NULL;
    pthread_mutex_lock(&self->lock);
    hb_watch(self->core, nodes, (size_t)count, watch_ms);
    pthread_mutex_unlock(&self->lock);
    Py_RETURN_NONE;
}

static PyObject *
heartbeats_set_notes(PyObject *object, PyObject *args)
{
    Heartbeats *self = (Heartbeats *)object;
    PyObject *wanted;
    struct hb_note notes[HB_NOTES_MAX];
    if (!PyArg_ParseTuple(args, "O!", &PyTuple_Type, &wanted))
        return NULL;
    Py_ssize_t count = PyTuple_Size(wanted);
    if (count > HB_NOTES_MAX)
        return PyErr_Format(PyExc_ValueError, "%zd notes; at most %d fit", count, HB_NOTES_MAX);
    for (Py_ssize_t at = 0; at < count; at++)
        if (!PyArg_Parse(PyTuple_GetItem(wanted, at), "(HHI)", &notes[at].node, &notes[at].flags, &notes[at].incarnation))
            return NULL;
    pthread_mutex_lock(&self->lock);
    hb_set_notes(self->core, notes, (size_t)count);
    pthread_mutex_unlock(&self->lock);
    Py_RETURN_NONE;
}

static PyObject *
heartbeats_vouch(PyObject *object, PyObject *args, PyObject *kwargs)
{
    Heartbeats *self = (Heartbeats *)object;
    static char *names[] = {"until_ms", "grants_until_ms", "interval_ms", "phase", "attempt", "incarnation",
                            "index",    "voters_version",  "marks",       "at_once", "probe", NULL};
    long long until_ms, grants_until_ms, interval_ms;
    struct hb_content content;
    unsigned attempt, voters_version;
    unsigned long long incarnation, index;
    int at_once, probe;
    if (!PyArg_ParseTupleAndKeywords(args, kwargs, "$LLLbIKKIbpp", names, &until_ms, &grants_until_ms, &interval_ms,
                                     &content.phase, &attempt, &incarnation, &index, &voters_version, &content.marks,
                                     &at_once, &probe))
        return NULL;
    if (content.phase >= HB_PHASES || content.marks > HB_MARKS_MAX || interval_ms < 1)
        return PyErr_Format(PyExc_ValueError, "phase %d, marks %d, interval %lld ms", (int)content.phase,
                            (int)content.marks, interval_ms);
    content.attempt = attempt;
    content.incarnation = incarnation;
    content.index = index;
    content.voters_version = voters_version;
    pthread_mutex_lock(&self->lock);
    hb_vouch(self->core, &content, until_ms, grants_until_ms, probe);
    self->interval_ms = interval_ms;
    self->core->short_silence_ms = (uint32_t)(interval_ms + interval_ms / 2);
    int64_t now_ms = steady_ms();
    bool wake = self->running && (at_once || self->next_send_ms > now_ms + interval_ms);
    /* Make it due now, since the delay is measured from the due time. An overdue send stays overdue. */
    if (wake && self->next_send_ms > now_ms)
        self->next_send_ms = now_ms;
    pthread_mutex_unlock(&self->lock);
    if (wake)
        signal_fd(self->wake);
    Py_RETURN_NONE;
}

static PyObject *
notes_of(const struct hb_record *record)
{
    PyObject *notes = PyTuple_New((Py_ssize_t)record->note_count);
    for (size_t at = 0; notes != NULL && at < record->note_count; at++) {
        const struct hb_note *note = &record->notes[at];
        PyObject *item = Py_BuildValue("HHI", note->node, note->flags, note->incarnation);
        if (item == NULL || PyTuple_SetItem(notes, (Py_ssize_t)at, item) < 0)
            Py_CLEAR(notes);
    }
    return notes;
}

static PyObject *
heartbeats_take(PyObject *object, PyObject *unused)
{
    (void)unused;
    Heartbeats *self = (Heartbeats *)object;
    PyObject *result = PyList_New(0);
    struct hb_record record;
    while (result != NULL) {
        pthread_mutex_lock(&self->lock);
        bool found = hb_take(self->core, &record);
        pthread_mutex_unlock(&self->lock);
        if (!found)
            break;
        PyObject *heard = PyTuple_New((Py_ssize_t)record.count);
        for (size_t at = 0; heard != NULL && at < record.count; at++) {
            PyObject *hearing = Py_BuildValue("HIII", record.heard[at].node, record.heard[at].boot,
                                              record.heard[at].seq, record.heard[at].silent_ms);
            if (hearing == NULL || PyTuple_SetItem(heard, (Py_ssize_t)at, hearing) < 0)
                Py_CLEAR(heard);
        }
        PyObject *entry =
            heard == NULL
                ? NULL
                : Py_BuildValue("LLHKKKbIKIObNbNO", (long long)record.received_ms, (long long)record.acknowledged_ms,
                                record.sender, (unsigned long long)record.boot, (unsigned long long)record.seq,
                                (unsigned long long)record.content.incarnation, record.content.phase,
                                record.content.attempt, (unsigned long long)record.content.index,
                                record.content.voters_version, record.grants ? Py_True : Py_False, record.level, heard,
                                record.content.marks, notes_of(&record), record.withheld ? Py_True : Py_False);
        if (entry == NULL || PyList_Append(result, entry) < 0)
            Py_CLEAR(result);
        Py_XDECREF(entry);
    }
    return result;
}

static PyObject *
heartbeats_compose(PyObject *object, PyObject *args)
{
    Heartbeats *self = (Heartbeats *)object;
    long long now_ms;
    uint8_t data[HB_DATAGRAM_BYTES_MAX];
    if (!PyArg_ParseTuple(args, "L", &now_ms))
        return NULL;
    pthread_mutex_lock(&self->lock);
    size_t length = hb_compose(self->core, now_ms, data);
    pthread_mutex_unlock(&self->lock);
    return PyBytes_FromStringAndSize((const char *)data, (Py_ssize_t)length);
}

static PyObject *
heartbeats_compose_short(PyObject *object, PyObject *args)
{
    Heartbeats *self = (Heartbeats *)object;
    unsigned short node;
    uint8_t data[HB_DATAGRAM_BYTES_MAX];
    if (!PyArg_ParseTuple(args, "H", &node))
        return NULL;
    pthread_mutex_lock(&self->lock);
    const struct hb_peer *peer = hb_find(self->core, node);
    size_t length = peer != NULL ? hb_compose_short(self->core, peer, data) : 0;
    pthread_mutex_unlock(&self->lock);
    return PyBytes_FromStringAndSize((const char *)data, (Py_ssize_t)length);
}

static PyObject *
heartbeats_compose_will(PyObject *object, PyObject *args)
{
    Heartbeats *self = (Heartbeats *)object;
    unsigned long long incarnation;
    uint8_t data[HB_DATAGRAM_BYTES_MAX];
    if (!PyArg_ParseTuple(args, "K", &incarnation))
        return NULL;
    size_t length = hb_compose_will(self->core, incarnation, data);
    return PyBytes_FromStringAndSize((const char *)data, (Py_ssize_t)length);
}

static PyObject *
heartbeats_receive(PyObject *object, PyObject *args, PyObject *kwargs)
{
    Heartbeats *self = (Heartbeats *)object;
    static char *names[] = {"data", "now_ms", "network", "multicast", NULL};
    Py_buffer data;
    long long now_ms;
    unsigned network = 0;
    int multicast = 0;
    if (!PyArg_ParseTupleAndKeywords(args, kwargs, "y*L|Ip", names, &data, &now_ms, &network, &multicast))
        return NULL;
    struct hb_heard heard;
    pthread_mutex_lock(&self->lock);
    enum hb_outcome outcome =
        hb_receive(self->core, data.buf, (size_t)data.len, now_ms, network, multicast, &heard);
    pthread_mutex_unlock(&self->lock);
    PyBuffer_Release(&data);
    return Py_BuildValue("sNN", hb_outcome_names[outcome], PyBool_FromLong(heard.news),
                         PyBool_FromLong(heard.answer));
}

static bool
watch_fd(int epoll, int fd, uint64_t which)
{
    struct epoll_event event = {.events = EPOLLIN, .data = {.u64 = which}};
    return epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event) == 0;
}

static PyObject *
heartbeats_start(PyObject *object, PyObject *args)
{
    Heartbeats *self = (Heartbeats *)object;
    PyObject *wanted;
    int realtime, refused;
    if (!PyArg_ParseTuple(args, "O!p", &PyTuple_Type, &wanted, &realtime))
        return NULL;
    Py_ssize_t count = PyTuple_Size(wanted);
    if (self->running || self->epoll >= 0 || count > SOCKETS_MAX)
        return PyErr_Format(PyExc_ValueError, "started already, or more than %d sockets", SOCKETS_MAX);
    for (Py_ssize_t at = 0; at < count; at++) {
        int multicast;
        struct listener *listener = &self->listeners[at];
        if (!PyArg_ParseTuple(PyTuple_GetItem(wanted, at), "ibp", &listener->fd, &listener->network, &multicast))
            return NULL;
        listener->multicast = multicast;
    }
    self->listener_count = (size_t)count;
    self->epoll = epoll_create1(EPOLL_CLOEXEC);
    self->timer = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK);
    self->wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    self->news = eventfd(0, EFD_CLOEXEC);
    if (self->epoll < 0 || self->timer < 0 || self->wake < 0 || self->news < 0)
        return PyErr_SetFromErrno(PyExc_OSError);
    bool watched = watch_fd(self->epoll, self->timer, SOCKETS_MAX) &&
                   watch_fd(self->epoll, self->wake, SOCKETS_MAX + 1);
    for (Py_ssize_t at = 0; watched && at < count; at++)
        watched = watch_fd(self->epoll, self->listeners[at].fd, (uint64_t)at);
    if (!watched)
        return PyErr_SetFromErrno(PyExc_OSError);
    arm_timer(self);
    errno = start_thread(self, realtime, &refused);
    if (errno)
        return PyErr_SetFromErrno(PyExc_OSError);
    self->running = true;
    return PyUnicode_FromString(refused ? strerror(refused) : "");
}

static PyObject *
heartbeats_stop(PyObject *object, PyObject *unused)
{
    (void)unused;
    stop_thread((Heartbeats *)object);
    Py_RETURN_NONE;
}

static PyObject *
heartbeats_wait(PyObject *object, PyObject *unused)
{
    (void)unused;
    Heartbeats *self = (Heartbeats *)object;
    uint64_t count;
    ssize_t got;
    if (self->news < 0)
        Py_RETURN_FALSE;
    Py_BEGIN_ALLOW_THREADS
    got = read(self->news, &count, sizeof count);
    Py_END_ALLOW_THREADS
    return PyBool_FromLong(got > 0 && !atomic_load(&self->stopping));
}

static PyObject *
heartbeats_statistics(PyObject *object, PyObject *unused)
{
    (void)unused;
    Heartbeats *self = (Heartbeats *)object;
    uint64_t outcomes[HB_OUTCOMES];
    pthread_mutex_lock(&self->lock);
    memcpy(outcomes, self->core->outcomes, sizeof outcomes);
    unsigned long long overflowed = self->core->overflowed, composed = self->core->seq;
    unsigned long long sent = self->sent, multicast = self->multicast_sent, failed = self->send_failed,
                       unread = self->receive_failed, late = self->late_max_ms;
    pthread_mutex_unlock(&self->lock);
    PyObject *result =
        Py_BuildValue("{sKsKsKsKsKsKsK}", "composed", composed, "sent", sent, "sent.multicast", multicast,
                      "send.failed", failed, "receive.failed", unread, "overflowed", overflowed, "late_max_ms", late);
    for (int outcome = 0; result != NULL && outcome < HB_OUTCOMES; outcome++) {
        PyObject *count = PyLong_FromUnsignedLongLong(outcomes[outcome]);
        if (count == NULL || PyDict_SetItemString(result, hb_outcome_names[outcome], count) < 0)
            Py_CLEAR(result);
        Py_XDECREF(count);
    }
    return result;
}

static PyObject *
heartbeats_use_keys(PyObject *object, PyObject *args)
{
    Heartbeats *self = (Heartbeats *)object;
    Py_buffer key, other;
    if (!PyArg_ParseTuple(args, "y*y*", &key, &other))
        return NULL;
    bool fit = key.len == HB_KEY_BYTES && other.len == HB_KEY_BYTES;
    if (fit) {
        pthread_mutex_lock(&self->lock);
        memcpy(self->core->key, key.buf, HB_KEY_BYTES);
        memcpy(self->core->other_key, other.buf, HB_KEY_BYTES);
        pthread_mutex_unlock(&self->lock);
    }
    PyBuffer_Release(&key);
    PyBuffer_Release(&other);
    if (!fit)
        return PyErr_Format(PyExc_ValueError, "a key must have 16 bytes");
    Py_RETURN_NONE;
}

static PyObject *
heartbeats_measure(PyObject *object, PyObject *unused)
{
    (void)unused;
    Heartbeats *self = (Heartbeats *)object;
    PyObject *gaps = PyDict_New();
    for (size_t at = 0; gaps != NULL && at < HB_PEERS_MAX; at++) {
        pthread_mutex_lock(&self->lock);
        bool there = at < self->core->peer_count, known = there && self->core->peers[at].known;
        long node = self->core->peers[at].node;
        long long gap_ms = self->core->peers[at].gap_max_ms;
        self->core->peers[at].gap_max_ms = 0;
        pthread_mutex_unlock(&self->lock);
        if (!there)
            break;
        PyObject *key = PyLong_FromLong(node), *value = PyLong_FromLongLong(gap_ms);
        if (key == NULL || value == NULL || (known && PyDict_SetItem(gaps, key, value) < 0))
            Py_CLEAR(gaps);
        Py_XDECREF(key);
        Py_XDECREF(value);
    }
    pthread_mutex_lock(&self->lock);
    unsigned long long late_ms = self->late_max_ms;
    self->late_max_ms = 0;
    pthread_mutex_unlock(&self->lock);
    return gaps == NULL ? NULL : Py_BuildValue("KN", late_ms, gaps);
}

static PyObject *
heartbeats_ages(PyObject *object, PyObject *args)
{
    Heartbeats *self = (Heartbeats *)object;
    long long now_ms;
    if (!PyArg_ParseTuple(args, "L", &now_ms))
        return NULL;
    PyObject *result = PyDict_New();
    for (size_t at = 0; result != NULL && at < HB_PEERS_MAX; at++) {
        pthread_mutex_lock(&self->lock);
        bool there = at < self->core->peer_count;
        struct hb_peer peer = self->core->peers[at];
        pthread_mutex_unlock(&self->lock);
        if (!there)
            break;
        if (!peer.known || !peer.ever_heard)
            continue;
        PyObject *ages = PyList_New(0), *node = PyLong_FromLong(peer.node);
        for (unsigned network = 0; ages != NULL && network < HB_NETWORKS_MAX; network++) {
            int64_t heard_ms = peer.heard_ms[network];
            PyObject *age = PyLong_FromLongLong(heard_ms < 0 ? -1 : now_ms - heard_ms);
            if (age == NULL || PyList_Append(ages, age) < 0)
                Py_CLEAR(ages);
            Py_XDECREF(age);
        }
        if (ages == NULL || node == NULL || PyDict_SetItem(result, node, ages) < 0)
            Py_CLEAR(result);
        Py_XDECREF(ages);
        Py_XDECREF(node);
    }
    return result;
}

static PyObject *
heartbeats_rivals(PyObject *object, PyObject *args)
{
    Heartbeats *self = (Heartbeats *)object;
    long long since_ms, overlap_ms;
    if (!PyArg_ParseTuple(args, "LL", &since_ms, &overlap_ms))
        return NULL;
    uint16_t nodes[HB_PEERS_MAX];
    size_t count = 0;
    pthread_mutex_lock(&self->lock);
    for (size_t at = 0; at < self->core->peer_count; at++) {
        const struct hb_peer *peer = &self->core->peers[at];
        if (peer->known && peer->rival_boot > peer->boot && peer->rival_last_ms >= since_ms &&
            peer->quiet_from_ms - peer->rival_from_ms >= overlap_ms)
            nodes[count++] = peer->node;
    }
    pthread_mutex_unlock(&self->lock);
    PyObject *result = PyList_New(0);
    for (size_t at = 0; result != NULL && at < count; at++) {
        PyObject *node = PyLong_FromLong(nodes[at]);
        if (node == NULL || PyList_Append(result, node) < 0)
            Py_CLEAR(result);
        Py_XDECREF(node);
    }
    return result;
}

static PyMethodDef heartbeats_methods[] = {
    {"rivals", heartbeats_rivals, METH_VARARGS,
     "rivals(since_ms, overlap_ms) -> list: nodes that kept sending for this long after a newer boot appeared."},
    {"set_peers", heartbeats_set_peers, METH_VARARGS, "set_peers(nodes, now_ms): set the other nodes of the cluster."},
    {"set_targets", heartbeats_set_targets, METH_VARARGS,
     "set_targets(((fd, node, peer's address, multicast, host, port), ...)): set the destinations."},
    {"use_keys", heartbeats_use_keys, METH_VARARGS, "use_keys(key, other): sign with key, accept both."},
    {"watch", heartbeats_watch, METH_VARARGS, "watch(nodes, watch_ms): whose silence wakes the service."},
    {"set_notes", heartbeats_set_notes, METH_VARARGS, "set_notes(notes): set the notes of later heartbeats."},
    {"vouch", (PyCFunction)(void (*)(void))heartbeats_vouch, METH_VARARGS | METH_KEYWORDS,
     "vouch(...): set the heartbeat payload and its expiry."},
    {"take", heartbeats_take, METH_NOARGS, "take() -> list: heartbeats received since the last call, oldest first."},
    {"compose", heartbeats_compose, METH_VARARGS, "compose(now_ms) -> bytes: the next heartbeat, for manual use."},
    {"compose_short", heartbeats_compose_short, METH_VARARGS,
     "compose_short(node) -> bytes: the short form of the heartbeat just composed; empty if the node needs it whole."},
    {"compose_will", heartbeats_compose_will, METH_VARARGS,
     "compose_will(incarnation) -> bytes: the last will, to be sent when this boot has ended and runs nothing."},
    {"receive", (PyCFunction)(void (*)(void))heartbeats_receive, METH_VARARGS | METH_KEYWORDS,
     "receive(data, now_ms, network=0, multicast=False) -> (outcome, news, answer): for manual use."},
    {"start", heartbeats_start, METH_VARARGS,
     "start(((fd, network, multicast), ...), realtime) -> why there is no real-time priority, or ''."},
    {"stop", heartbeats_stop, METH_NOARGS, "stop(): stop the thread."},
    {"wait", heartbeats_wait, METH_NOARGS, "wait() -> bool: wait for a notable heartbeat; False when stopped."},
    {"statistics", heartbeats_statistics, METH_NOARGS, "statistics() -> dict of counters."},
    {"measure", heartbeats_measure, METH_NOARGS,
     "measure() -> (ms that sending was late, {node: ms between two heartbeats}): the worst since the last call."},
    {"ages", heartbeats_ages, METH_VARARGS, "ages(now_ms) -> {node: [ms since a heartbeat per address, or -1]}."},
    {NULL, NULL, 0, NULL},
};

static PyType_Slot heartbeats_slots[] = {
    {Py_tp_doc, "Sends and receives a node's heartbeats; see heartbeat_core.h."},
    {Py_tp_init, heartbeats_init},
    {Py_tp_dealloc, heartbeats_dealloc},
    {Py_tp_methods, heartbeats_methods},
    {0, NULL},
};

static PyType_Spec heartbeats_spec = {
    .name = "clussvc.system.native._native.Heartbeats",
    .basicsize = sizeof(Heartbeats),
    .flags = Py_TPFLAGS_DEFAULT,
    .slots = heartbeats_slots,
};

PyObject *
native_heartbeats_type(void)
{
    return PyType_FromSpec(&heartbeats_spec);
}
