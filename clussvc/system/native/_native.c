/*
 * The C extension clussvc.system.native._native: code that must be fast or is not available in Python.
 *
 *   crc32c       The Castagnoli checksum of journal records and snapshots. It uses the SSE 4.2 instruction if the
 *                processor has it (detected at run time) and eight tables otherwise, with identical results.
 *   siphash128   The authentication tag of heartbeats.
 *   Heartbeats   Sends and receives heartbeats in its own thread (heartbeat_thread.c, heartbeat_core.c).
 *   NlbTable, NlbFlows, NlbProgram
 *                The packet filter of Network Load Balancing (clussvc/system/packet_filter).
 *   lock_memory  Locks this process's pages in memory.
 *
 * It uses the limited API of CPython 3.15, so one binary also works with later versions.
 */

#define _GNU_SOURCE
#include <Python.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <time.h>

#include "filter.h"
#include "native.h"
#include "siphash.h"

/* --- CRC-32C ------------------------------------------------------------------------------------------------------ */

static uint32_t crc_tables[8][256];

static void
crc_prepare(void)
{
    for (uint32_t byte = 0; byte < 256; byte++) {
        uint32_t crc = byte;
        for (int bit = 0; bit < 8; bit++)
            crc = (crc >> 1) ^ ((crc & 1) ? 0x82f63b78u : 0); /* The polynomial 0x1edc6f41, reflected. */
        crc_tables[0][byte] = crc;
    }
    for (int table = 1; table < 8; table++)
        for (int byte = 0; byte < 256; byte++) {
            uint32_t before = crc_tables[table - 1][byte];
            crc_tables[table][byte] = (before >> 8) ^ crc_tables[0][before & 0xff];
        }
}

static uint32_t
crc_by_tables(uint32_t crc, const uint8_t *data, size_t length)
{
    for (; length >= 8; data += 8, length -= 8) {
        uint64_t word = load_le64(data) ^ crc;
        crc = crc_tables[7][word & 0xff] ^ crc_tables[6][(word >> 8) & 0xff] ^ crc_tables[5][(word >> 16) & 0xff] ^
              crc_tables[4][(word >> 24) & 0xff] ^ crc_tables[3][(word >> 32) & 0xff] ^
              crc_tables[2][(word >> 40) & 0xff] ^ crc_tables[1][(word >> 48) & 0xff] ^ crc_tables[0][word >> 56];
    }
    for (; length; data++, length--)
        crc = (crc >> 8) ^ crc_tables[0][(crc ^ *data) & 0xff];
    return crc;
}

#if defined(__x86_64__)
__attribute__((target("sse4.2"))) static uint32_t
crc_by_instruction(uint32_t crc, const uint8_t *data, size_t length)
{
    uint64_t wide = crc;
    for (; length >= 8; data += 8, length -= 8) {
        uint64_t word;
        memcpy(&word, data, 8);
        wide = __builtin_ia32_crc32di(wide, word);
    }
    crc = (uint32_t)wide;
    for (; length; data++, length--)
        crc = __builtin_ia32_crc32qi(crc, *data);
    return crc;
}
#endif

static uint32_t (*crc_update)(uint32_t, const uint8_t *, size_t) = crc_by_tables;

static PyObject *
crc_call(PyObject *args, uint32_t (*update)(uint32_t, const uint8_t *, size_t))
{
    Py_buffer data;
    unsigned long crc = 0;
    if (!PyArg_ParseTuple(args, "y*|k", &data, &crc))
        return NULL;
    if (crc > 0xfffffffful) {
        PyBuffer_Release(&data);
        PyErr_SetString(PyExc_ValueError, "crc must fit into 32 bits");
        return NULL;
    }
    uint32_t result;
    if (data.len > 65536) {
        /* Release the GIL for long data. The buffer is held, so it cannot move or be freed. */
        Py_BEGIN_ALLOW_THREADS
        result = ~update(~(uint32_t)crc, data.buf, (size_t)data.len);
        Py_END_ALLOW_THREADS
    } else
        result = ~update(~(uint32_t)crc, data.buf, (size_t)data.len);
    PyBuffer_Release(&data);
    return PyLong_FromUnsignedLong(result);
}

static PyObject *
py_crc32c(PyObject *module, PyObject *args)
{
    (void)module;
    return crc_call(args, crc_update);
}

static PyObject *
py_crc32c_by_tables(PyObject *module, PyObject *args)
{
    (void)module;
    return crc_call(args, crc_by_tables);
}

/* --- SipHash-2-4-128 ---------------------------------------------------------------------------------------------- */

static PyObject *
py_siphash128(PyObject *module, PyObject *args)
{
    (void)module;
    Py_buffer key, data;
    if (!PyArg_ParseTuple(args, "y*y*", &key, &data))
        return NULL;
    PyObject *result = NULL;
    if (key.len != 16)
        PyErr_SetString(PyExc_ValueError, "the key must have 16 bytes");
    else {
        uint8_t tag[16];
        siphash128(key.buf, data.buf, (size_t)data.len, tag);
        result = PyBytes_FromStringAndSize((const char *)tag, sizeof tag);
    }
    PyBuffer_Release(&key);
    PyBuffer_Release(&data);
    return result;
}

/* --- memory ------------------------------------------------------------------------------------------------------- */

/* Locks nothing if locked memory is limited, because later allocations beyond the limit would fail. */
static PyObject *
py_lock_memory(PyObject *module, PyObject *unused)
{
    (void)module;
    (void)unused;
    struct rlimit unlimited = {RLIM_INFINITY, RLIM_INFINITY}, limit;
    if (getrlimit(RLIMIT_MEMLOCK, &limit) < 0)
        return PyUnicode_FromString(strerror(errno));
    bool limited = limit.rlim_cur != RLIM_INFINITY && setrlimit(RLIMIT_MEMLOCK, &unlimited) < 0;
    /*
     * With CAP_IPC_LOCK the limit does not apply. Without it, a limit of zero makes the call fail now instead of
     * failing an allocation later.
     */
    struct rlimit none = {0, limit.rlim_max};
    if (limited && setrlimit(RLIMIT_MEMLOCK, &none) < 0)
        return PyUnicode_FromString(strerror(errno));
    /* Lock only pages in use, because stacks are large and mostly empty. */
    int error = mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT) < 0 ? errno : 0;
    if (limited)
        setrlimit(RLIMIT_MEMLOCK, &limit);
    return PyUnicode_FromString(error ? strerror(error) : "");
}

/* --- the steady clock --------------------------------------------------------------------------------------------- */

static int64_t
clock_ns(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
}

/*
 * CLOCK_MONOTONIC_RAW is never slewed, but stops during suspend. The time in suspend is the lead of CLOCK_BOOTTIME over
 * CLOCK_MONOTONIC, which are slewed alike. Reading them in this order can only underestimate it, so the largest value
 * seen is the best one, and the sum never decreases.
 */
int64_t
native_steady_ns(void)
{
    static _Atomic int64_t suspended_ns = INT64_MIN;
    for (;;) {
        int64_t known_ns = atomic_load(&suspended_ns), seen_ns = clock_ns(CLOCK_BOOTTIME);
        seen_ns -= clock_ns(CLOCK_MONOTONIC);
        if (seen_ns <= known_ns)
            return clock_ns(CLOCK_MONOTONIC_RAW) + known_ns;
        atomic_compare_exchange_strong(&suspended_ns, &known_ns, seen_ns);
    }
}

static PyObject *
py_steady_ns(PyObject *Py_UNUSED(module), PyObject *Py_UNUSED(arguments))
{
    return PyLong_FromLongLong(native_steady_ns());
}

/* --- the module --------------------------------------------------------------------------------------------------- */

/* Increment whenever the Python-facing interface changes. clussvc/system/native/__init__.py has the same number. */
#define INTERFACE 4

static PyMethodDef methods[] = {
    {"crc32c", py_crc32c, METH_VARARGS, "crc32c(data, crc=0) -> int"},
    {"crc32c_by_tables", py_crc32c_by_tables, METH_VARARGS, "The same without the processor's instruction."},
    {"siphash128", py_siphash128, METH_VARARGS, "siphash128(key, data) -> bytes"},
    {"lock_memory", py_lock_memory, METH_NOARGS, "lock_memory() -> why memory could not be locked, or ''."},
    {"steady_ns", py_steady_ns, METH_NOARGS, "steady_ns() -> the unslewed time since boot."},
    {NULL, NULL, 0, NULL},
};

static struct PyModuleDef definition = {
    .m_base = PyModuleDef_HEAD_INIT,
    .m_name = "clussvc.system.native._native",
    .m_doc = "Checksums, tags and heartbeats in C.",
    .m_size = 0,
    .m_methods = methods,
};

PyMODINIT_FUNC
PyInit__native(void)
{
    crc_prepare();
#if defined(__x86_64__)
    __builtin_cpu_init();
    if (__builtin_cpu_supports("sse4.2"))
        crc_update = crc_by_instruction;
#endif
    PyObject *module = PyModule_Create(&definition);
    PyObject *type = module != NULL ? native_heartbeats_type() : NULL;
    if (type == NULL || PyModule_AddObjectRef(module, "Heartbeats", type) < 0)
        Py_CLEAR(module);
    if (module != NULL && nlb_add_types(module) < 0)
        Py_CLEAR(module);
    if (module != NULL && PyModule_AddIntConstant(module, "INTERFACE", INTERFACE) < 0)
        Py_CLEAR(module);
    Py_XDECREF(type);
    return module;
}
