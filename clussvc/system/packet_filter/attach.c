/*
 * Loader for the kernel filter: creates the BPF maps, loads a program of program.h, and attaches it to an interface.
 *
 * It calls the bpf system call directly. XDP links need Linux 5.9, the coarse clock 5.11, and tc links (tcx) 6.6.
 *
 * A table is replaced by putting a new map into the map of maps, so every packet sees either the whole old table or the
 * whole new one. The call returns when no processor uses the old table any more. The link lives as long as its
 * descriptor, so the filter is detached when the process exits.
 */

#define _GNU_SOURCE
#define PY_SSIZE_T_CLEAN
#include "filter.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/bpf.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "program.h"

#define LOG_BYTES (1u << 20)
#define FRAME_BYTES_MAX 4096
#define XDP_GENERIC 2u /* XDP_FLAGS_SKB_MODE and XDP_FLAGS_DRV_MODE of <linux/if_link.h>. */
#define XDP_NATIVE 4u
#ifndef BPF_F_XDP_HAS_FRAGS
#define BPF_F_XDP_HAS_FRAGS (1u << 5)
#endif

#define TCX_INGRESS 46u /* BPF_TCX_INGRESS and BPF_F_BEFORE, which older headers lack. */
#define TCX_FIRST (1u << 3)
#define TCX_PROGRAMS_MAX 64
#define COUNT_OF(array) (sizeof(array) / sizeof *(array))

/* The values of Hook in hook.py. */
enum nlb_hook { HOOK_TC, HOOK_GENERIC_XDP, HOOK_NATIVE_XDP, HOOK_COUNT };

/* In the order of MAPS in script/build-filter. */
enum nlb_map { MAP_TABLES, MAP_CPU, MAP_UNTIL, MAP_OPENING, MAP_OPEN, MAP_FRAGMENTS, MAP_COUNT };

typedef struct {
    PyObject_HEAD
    int maps[MAP_COUNT];
    int program, link, table;
    unsigned hook, processors;
    struct nlb_set *sets[NLB_FLOW_TABLES]; /* Mapped from the kernel. */
    uint32_t set_counts[NLB_FLOW_TABLES];
    PyObject *loaded; /* The NlbTable whose keys hash the flows. */
} Program;

static int
bpf(enum bpf_cmd command, union bpf_attr *attributes)
{
    return (int)syscall(SYS_bpf, command, attributes, sizeof *attributes);
}

static uint64_t
address_of(const void *pointer)
{
    return (uint64_t)(uintptr_t)pointer;
}

/* Raise an OSError with the current errno and the operation that failed. */
static PyObject *
refuse(const char *what)
{
    int number = errno;
    PyObject *error = PyObject_CallFunction(PyExc_OSError, "iN", number,
                                            PyUnicode_FromFormat("%s: %s", what, strerror(number)));
    if (error != NULL) {
        PyErr_SetObject((PyObject *)Py_TYPE(error), error);
        Py_DECREF(error);
    }
    return NULL;
}

static int
make_map(uint32_t type, uint32_t key_bytes, uint32_t value_bytes, uint32_t entries, uint32_t flags, int inner,
         const char *name)
{
    union bpf_attr attributes;
    memset(&attributes, 0, sizeof attributes);
    attributes.map_type = type;
    attributes.key_size = key_bytes;
    attributes.value_size = value_bytes;
    attributes.max_entries = entries;
    attributes.map_flags = flags;
    if (inner >= 0)
        attributes.inner_map_fd = (uint32_t)inner;
    snprintf(attributes.map_name, sizeof attributes.map_name, "%s", name);
    return bpf(BPF_MAP_CREATE, &attributes);
}

static int
update_map(int map, const void *key, const void *value)
{
    union bpf_attr attributes;
    memset(&attributes, 0, sizeof attributes);
    attributes.map_fd = (uint32_t)map;
    attributes.key = address_of(key);
    attributes.value = address_of(value);
    attributes.flags = BPF_ANY;
    return bpf(BPF_MAP_UPDATE_ELEM, &attributes);
}

static int
lookup(int map, const void *key, void *value)
{
    union bpf_attr attributes;
    memset(&attributes, 0, sizeof attributes);
    attributes.map_fd = (uint32_t)map;
    attributes.key = address_of(key);
    attributes.value = address_of(value);
    return bpf(BPF_MAP_LOOKUP_ELEM, &attributes);
}

static void
close_fd(int *fd)
{
    if (*fd >= 0)
        close(*fd);
    *fd = -1;
}

/* Return the number of values in a per-CPU map. The list of CPUs, such as "0-3" or "0-1,4-7", ends with the highest. */
static unsigned
possible_processors(void)
{
    char text[256];
    int fd = open("/sys/devices/system/cpu/possible", O_RDONLY | O_CLOEXEC);
    ssize_t length = fd < 0 ? -1 : read(fd, text, sizeof text - 1);
    if (fd >= 0)
        close(fd);
    if (length <= 0)
        return 0;
    text[length] = '\0';
    char *last = text;
    for (char *at = text; *at != '\0'; at++)
        if (*at == '-' || *at == ',')
            last = at + 1;
    return (unsigned)strtoul(last, NULL, 10) + 1;
}

/* Patch the map descriptors into the program and load it. If it is refused, `log` holds the verifier's output. */
static int
load_program(const int maps[MAP_COUNT], bool tc, uint32_t flags, char *log)
{
    size_t count = tc ? COUNT_OF(nlb_tc_program) : COUNT_OF(nlb_xdp_program);
    size_t reference_count = tc ? COUNT_OF(nlb_tc_references) : COUNT_OF(nlb_xdp_references);
    const struct nlb_reference *references = tc ? nlb_tc_references : nlb_xdp_references;
    struct bpf_insn *instructions = calloc(count, sizeof *instructions);
    if (instructions == NULL) {
        errno = ENOMEM;
        return -1;
    }
    memcpy(instructions, tc ? nlb_tc_program : nlb_xdp_program, count * sizeof *instructions);
    for (size_t at = 0; at < reference_count; at++) {
        struct bpf_insn *instruction = &instructions[references[at].at];
        instruction->src_reg = BPF_PSEUDO_MAP_FD;
        instruction->imm = maps[references[at].map];
    }
    union bpf_attr attributes;
    memset(&attributes, 0, sizeof attributes);
    attributes.prog_type = tc ? BPF_PROG_TYPE_SCHED_CLS : BPF_PROG_TYPE_XDP;
    attributes.expected_attach_type = tc ? 0 : BPF_XDP;
    attributes.insn_cnt = (uint32_t)count;
    attributes.insns = address_of(instructions);
    attributes.license = address_of("none");
    attributes.prog_flags = flags;
    if (log != NULL) {
        attributes.log_buf = address_of(log);
        attributes.log_size = LOG_BYTES;
        attributes.log_level = 1;
    }
    snprintf(attributes.prog_name, sizeof attributes.prog_name, "clussvc_nlb");
    int program = bpf(BPF_PROG_LOAD, &attributes);
    int number = errno;
    free(instructions);
    errno = number;
    return program;
}

/* Load the program, for XDP with multi-buffer frames where supported (Linux 5.18). Headers are in the first buffer. */
static int
load_program_or_say(const int maps[MAP_COUNT], bool tc)
{
    int program = load_program(maps, tc, tc ? 0 : BPF_F_XDP_HAS_FRAGS, NULL);
    if (program < 0 && errno == EINVAL && !tc)
        program = load_program(maps, tc, 0, NULL);
    if (program >= 0)
        return program;
    char *log = calloc(1, LOG_BYTES);
    int number = errno;
    if (log != NULL && (number == EINVAL || number == EACCES || number == E2BIG)) {
        program = load_program(maps, tc, 0, log);
        number = errno;
        if (program < 0) {
            size_t length = strlen(log), from = length > 1500 ? length - 1500 : 0;
            PyErr_Format(PyExc_OSError, "the kernel refuses the filter's program: %s; verifier output: %s",
                         strerror(number), log + from);
        }
    } else {
        errno = number;
        refuse("cannot load the filter program");
    }
    free(log);
    return program;
}

static void
program_close_all(Program *self)
{
    close_fd(&self->link);
    close_fd(&self->program);
    close_fd(&self->table);
    for (int which = 0; which < MAP_COUNT; which++)
        close_fd(&self->maps[which]);
    for (uint32_t which = 0; which < NLB_FLOW_TABLES; which++) {
        if (self->sets[which] != NULL)
            munmap(self->sets[which], self->set_counts[which] * sizeof(struct nlb_set));
        self->sets[which] = NULL;
    }
    Py_CLEAR(self->loaded);
}

static PyObject *
program_new(PyTypeObject *type, PyObject *args, PyObject *kwargs)
{
    (void)args;
    (void)kwargs;
    allocfunc allocate = (allocfunc)PyType_GetSlot(type, Py_tp_alloc);
    Program *self = (Program *)allocate(type, 0);
    if (self != NULL) {
        self->program = self->link = self->table = -1;
        for (int which = 0; which < MAP_COUNT; which++)
            self->maps[which] = -1;
    }
    return (PyObject *)self;
}

static int
program_init(PyObject *object, PyObject *args, PyObject *kwargs)
{
    static char *names[] = {"open_sets", "hook", NULL};
    Program *self = (Program *)object;
    unsigned open_sets, hook;
    if (!PyArg_ParseTupleAndKeywords(args, kwargs, "II", names, &open_sets, &hook))
        return -1;
    if (self->program >= 0) {
        PyErr_SetString(PyExc_ValueError, "the program is already loaded");
        return -1;
    }
    if (open_sets < 1 || open_sets > NLB_OPEN_SETS_MAX) {
        PyErr_SetString(PyExc_ValueError, "open_sets must be in 1..131072");
        return -1;
    }
    if (hook >= HOOK_COUNT) {
        PyErr_SetString(PyExc_ValueError, "there is no such hook");
        return -1;
    }
    self->hook = hook;
#if __BYTE_ORDER__ != __ORDER_LITTLE_ENDIAN__
    errno = EOPNOTSUPP;
    refuse("the filter's program is for little-endian machines");
    return -1;
#endif
    self->processors = possible_processors();
    if (self->processors == 0) {
        refuse("/sys/devices/system/cpu/possible cannot be read");
        return -1;
    }
    int template = make_map(BPF_MAP_TYPE_ARRAY, 4, sizeof(struct nlb_table), 1, 0, -1, "nlb_table");
    int *maps = self->maps;
    if (template >= 0)
        maps[MAP_TABLES] = make_map(BPF_MAP_TYPE_ARRAY_OF_MAPS, 4, 4, 1, 0, template, "nlb_tables");
    maps[MAP_CPU] = make_map(BPF_MAP_TYPE_PERCPU_ARRAY, 4, sizeof(struct nlb_cpu), 1, 0, -1, "nlb_cpu");
    maps[MAP_UNTIL] = make_map(BPF_MAP_TYPE_ARRAY, 4, sizeof(uint64_t), 1, 0, -1, "nlb_until");
    self->set_counts[NLB_FLOWS_OPENING] = NLB_OPENING_SETS;
    self->set_counts[NLB_FLOWS_OPEN] = open_sets;
    self->set_counts[NLB_FLOWS_FRAGMENTS] = NLB_FRAGMENT_SETS;
    for (uint32_t which = 0; which < NLB_FLOW_TABLES; which++) {
        int *map = &maps[MAP_OPENING + which];
        uint32_t count = self->set_counts[which];
        *map = make_map(BPF_MAP_TYPE_ARRAY, 4, sizeof(struct nlb_set), count, BPF_F_MMAPABLE, -1, "nlb_flows");
        if (*map < 0)
            continue;
        void *sets = mmap(NULL, count * sizeof(struct nlb_set), PROT_READ | PROT_WRITE, MAP_SHARED, *map, 0);
        if (sets == MAP_FAILED)
            close_fd(map);
        else
            self->sets[which] = sets;
    }
    /* Start with a table of zeros. It has no addresses, so every frame passes. */
    uint32_t zero = 0;
    const uint64_t forever = UINT64_MAX;
    bool failed = template < 0 || update_map(maps[MAP_TABLES], &zero, &template) < 0 ||
                  update_map(maps[MAP_UNTIL], &zero, &forever) < 0;
    for (int which = 0; which < MAP_COUNT; which++)
        failed |= maps[which] < 0;
    self->table = template;
    if (failed) {
        refuse("cannot create the BPF maps");
        program_close_all(self);
        return -1;
    }
    self->program = load_program_or_say(maps, hook == HOOK_TC);
    if (self->program < 0) {
        program_close_all(self);
        return -1;
    }
    return 0;
}

static void
program_dealloc(PyObject *object)
{
    PyTypeObject *type = Py_TYPE(object);
    freefunc release = (freefunc)PyType_GetSlot(type, Py_tp_free);
    program_close_all((Program *)object);
    release(object);
    Py_DECREF(type);
}

static bool
is_open(Program *self)
{
    if (self->program < 0)
        PyErr_SetString(PyExc_ValueError, "the program is closed");
    return self->program >= 0;
}

static PyObject *
program_load(PyObject *object, PyObject *value)
{
    Program *self = (Program *)object;
    const struct nlb_table *table = nlb_table_of(value);
    if (table == NULL || !is_open(self))
        return NULL;
    uint32_t zero = 0;
    int made, result = -1;
    Py_BEGIN_ALLOW_THREADS
    made = make_map(BPF_MAP_TYPE_ARRAY, 4, sizeof *table, 1, 0, -1, "nlb_table");
    if (made >= 0 && update_map(made, &zero, table) == 0)
        result = update_map(self->maps[MAP_TABLES], &zero, &made);
    Py_END_ALLOW_THREADS
    if (result < 0) {
        refuse("cannot load the new filter table");
        close_fd(&made);
        return NULL;
    }
    close_fd(&self->table);
    self->table = made;
    PyObject *former = self->loaded;
    self->loaded = Py_NewRef(value);
    Py_XDECREF(former);
    Py_RETURN_NONE;
}

static PyObject *
program_keep_until(PyObject *object, PyObject *args)
{
    Program *self = (Program *)object;
    unsigned long long ticks;
    if (!PyArg_ParseTuple(args, "K", &ticks) || !is_open(self))
        return NULL;
    uint32_t zero = 0;
    uint64_t until = ticks;
    if (update_map(self->maps[MAP_UNTIL], &zero, &until) < 0)
        return refuse("cannot set the deadman timer");
    Py_RETURN_NONE;
}

static PyObject *
program_attach(PyObject *object, PyObject *args)
{
    Program *self = (Program *)object;
    unsigned interface;
    if (!PyArg_ParseTuple(args, "I", &interface) || !is_open(self))
        return NULL;
    if (self->link >= 0) {
        PyErr_SetString(PyExc_ValueError, "the program is already attached");
        return NULL;
    }
    union bpf_attr attributes;
    memset(&attributes, 0, sizeof attributes);
    attributes.link_create.prog_fd = (uint32_t)self->program;
    attributes.link_create.target_ifindex = interface;
    if (self->hook == HOOK_TC) {
        /* Run first, because a program that accepts a frame hides it from the later ones. */
        attributes.link_create.attach_type = TCX_INGRESS;
        attributes.link_create.flags = TCX_FIRST;
    } else {
        attributes.link_create.attach_type = BPF_XDP;
        attributes.link_create.flags = self->hook == HOOK_NATIVE_XDP ? XDP_NATIVE : XDP_GENERIC;
    }
    self->link = bpf(BPF_LINK_CREATE, &attributes);
    if (self->link < 0)
        return refuse("cannot attach the filter");
    Py_RETURN_NONE;
}

static PyObject *
program_detach(PyObject *object, PyObject *unused)
{
    (void)unused;
    close_fd(&((Program *)object)->link);
    Py_RETURN_NONE;
}

static PyObject *
program_close(PyObject *object, PyObject *unused)
{
    (void)unused;
    program_close_all((Program *)object);
    Py_RETURN_NONE;
}

/* Return the interface index, or 0 if the filter is not attached or the interface is gone. */
static PyObject *
program_interface(PyObject *object, PyObject *unused)
{
    (void)unused;
    Program *self = (Program *)object;
    struct bpf_link_info info;
    memset(&info, 0, sizeof info);
    if (self->link >= 0) {
        union bpf_attr attributes;
        memset(&attributes, 0, sizeof attributes);
        attributes.info.bpf_fd = (uint32_t)self->link;
        attributes.info.info_len = sizeof info;
        attributes.info.info = address_of(&info);
        if (bpf(BPF_OBJ_GET_INFO_BY_FD, &attributes) < 0)
            return refuse("cannot query the BPF link");
    }
    /* A tc link has its index at the same place. */
    return PyLong_FromUnsignedLong(self->link < 0 ? 0 : info.xdp.ifindex);
}

static PyObject *
program_tc_programs(PyObject *object, PyObject *args)
{
    (void)object;
    unsigned interface;
    if (!PyArg_ParseTuple(args, "I", &interface))
        return NULL;
    uint32_t ids[TCX_PROGRAMS_MAX] = {0};
    union bpf_attr attributes;
    memset(&attributes, 0, sizeof attributes);
    attributes.query.target_fd = interface;
    attributes.query.attach_type = TCX_INGRESS;
    attributes.query.prog_ids = address_of(ids);
    attributes.query.prog_cnt = TCX_PROGRAMS_MAX;
    if (bpf(BPF_PROG_QUERY, &attributes) < 0)
        return refuse("cannot list the tc programs");
    PyObject *result = PyList_New(0);
    for (uint32_t at = 0; result != NULL && at < attributes.query.prog_cnt && at < TCX_PROGRAMS_MAX; at++) {
        PyObject *id = PyLong_FromUnsignedLong(ids[at]);
        if (id == NULL || PyList_Append(result, id) < 0)
            Py_CLEAR(result);
        Py_XDECREF(id);
    }
    return result;
}

static PyObject *
program_info(int program)
{
    struct bpf_prog_info info;
    union bpf_attr attributes;
    memset(&info, 0, sizeof info);
    memset(&attributes, 0, sizeof attributes);
    attributes.info.bpf_fd = (uint32_t)program;
    attributes.info.info_len = sizeof info;
    attributes.info.info = address_of(&info);
    if (bpf(BPF_OBJ_GET_INFO_BY_FD, &attributes) < 0)
        return refuse("cannot query the BPF program");
    info.name[sizeof info.name - 1] = '\0';
    return Py_BuildValue("Isb", info.id, info.name, (unsigned char)(info.jited_prog_len != 0));
}

static PyObject *
program_identity(PyObject *object, PyObject *unused)
{
    (void)unused;
    return is_open((Program *)object) ? program_info(((Program *)object)->program) : NULL;
}

static PyObject *
program_name_of(PyObject *object, PyObject *args)
{
    (void)object;
    union bpf_attr attributes;
    unsigned id;
    if (!PyArg_ParseTuple(args, "I", &id))
        return NULL;
    memset(&attributes, 0, sizeof attributes);
    attributes.prog_id = id;
    int program = bpf(BPF_PROG_GET_FD_BY_ID, &attributes);
    if (program < 0)
        return refuse("cannot query the BPF program");
    PyObject *result = program_info(program);
    close_fd(&program);
    return result;
}

/* Return a tuple of `count` counters, starting at byte `begin` of the per-CPU data, each summed over all CPUs. */
static PyObject *
sums(Program *self, size_t begin, uint32_t count)
{
    if (!is_open(self))
        return NULL;
    /* The kernel rounds each per-CPU value up to a multiple of eight bytes, which this struct already is. */
    struct nlb_cpu *values = calloc(self->processors, sizeof *values);
    if (values == NULL)
        return PyErr_NoMemory();
    uint32_t zero = 0;
    PyObject *result = NULL;
    if (lookup(self->maps[MAP_CPU], &zero, values) < 0)
        refuse("the filter's counters cannot be read");
    else
        result = PyTuple_New((Py_ssize_t)count);
    for (uint32_t at = 0; result != NULL && at < count; at++) {
        uint64_t sum = 0, one;
        for (unsigned processor = 0; processor < self->processors; processor++) {
            memcpy(&one, (const uint8_t *)&values[processor] + begin + at * sizeof one, sizeof one);
            sum += one;
        }
        PyObject *number = PyLong_FromUnsignedLongLong(sum);
        if (number == NULL || PyTuple_SetItem(result, (Py_ssize_t)at, number) < 0)
            Py_CLEAR(result);
    }
    free(values);
    return result;
}

static PyObject *
program_counters(PyObject *object, PyObject *unused)
{
    (void)unused;
    return sums((Program *)object, offsetof(struct nlb_cpu, counts), NLB_REASON_COUNT);
}

static PyObject *
program_rule_counters(PyObject *object, PyObject *unused)
{
    (void)unused;
    return sums((Program *)object, offsetof(struct nlb_cpu, rule_counts), 2 * NLB_RULE_COUNTS);
}

/* --- flows in the kernel ------------------------------------------------------------------------------------------ */

/* Flows are read and removed in place while the program runs; see core/nlb_sets.h. */

static bool read_ticks(uint64_t *ticks);

static const struct nlb_table *
loaded_table(const Program *self)
{
    return self->loaded == NULL ? NULL : nlb_table_of(self->loaded);
}

static uint32_t
places(const Program *self, uint32_t which)
{
    return self->loaded == NULL ? 0 : self->set_counts[which] * NLB_WAYS; /* No flows exist before the first table. */
}

static bool
read_place(const Program *self, const struct nlb_table *loaded, uint32_t which, uint32_t place, uint64_t now_ticks,
           struct nlb_entry *entry)
{
    return nlb_read_place(loaded, &self->sets[which][place / NLB_WAYS], place % NLB_WAYS, now_ticks, entry);
}

static PyObject *
program_flows(PyObject *object, PyObject *args)
{
    Program *self = (Program *)object;
    unsigned limit;
    unsigned long long seen_before = UINT64_MAX;
    uint64_t now_ticks;
    if (!PyArg_ParseTuple(args, "I|K", &limit, &seen_before) || !is_open(self) || !read_ticks(&now_ticks))
        return NULL;
    const struct nlb_table *loaded = loaded_table(self);
    PyObject *result = PyList_New(0);
    struct nlb_entry entry;
    for (uint32_t which = 0; which < NLB_FLOW_TABLES; which++)
        for (uint32_t place = 0; result != NULL && place < places(self, which); place++) {
            if (!read_place(self, loaded, which, place, now_ticks, &entry) || entry.flow.seen_ticks >= seen_before)
                continue;
            if (PyList_Size(result) >= (Py_ssize_t)limit)
                break;
            PyObject *flow = nlb_flow_as_tuple(which, &entry.key, &entry.flow);
            if (flow == NULL || PyList_Append(result, flow) < 0)
                Py_CLEAR(result);
            Py_XDECREF(flow);
        }
    return result;
}

static PyObject *
program_count(PyObject *object, PyObject *args)
{
    Program *self = (Program *)object;
    PyObject *value;
    unsigned long long now_ticks;
    if (!PyArg_ParseTuple(args, "OK", &value, &now_ticks) || !is_open(self))
        return NULL;
    const struct nlb_table *table = nlb_table_of(value), *loaded = loaded_table(self);
    if (table == NULL)
        return NULL;
    uint32_t *counts = calloc(NLB_SLOTS * NLB_BUCKETS_MAX, sizeof *counts);
    if (counts == NULL)
        return PyErr_NoMemory();
    struct nlb_entry entry;
    unsigned closing = 0;
    for (uint32_t which = NLB_FLOWS_OPENING; which <= NLB_FLOWS_OPEN; which++)
        for (uint32_t place = 0; place < places(self, which); place++)
            if (read_place(self, loaded, which, place, now_ticks, &entry))
                closing += nlb_count_flow(table, which, &entry.key, &entry.flow, now_ticks, counts) == NLB_CLOSING;
    PyObject *by_bucket = nlb_counts_as_dict(counts);
    free(counts);
    return by_bucket == NULL ? NULL : Py_BuildValue("NI", by_bucket, closing);
}

/* Parse a flow key from the arguments, and return the table that hashes it, or NULL with an exception set. */
static const struct nlb_table *
read_flow(Program *self, PyObject *args, struct nlb_key *key)
{
    PyObject *value, *client, *server;
    unsigned client_port, server_port, protocol;
    if (!PyArg_ParseTuple(args, "OOIOII", &value, &client, &client_port, &server, &server_port, &protocol) ||
        !is_open(self) || !nlb_read_key(client, client_port, server, server_port, protocol, key))
        return NULL;
    return nlb_table_of(value);
}

/* Return (which, state, seen_ticks) for one flow, or None. */
static PyObject *
program_flow(PyObject *object, PyObject *args)
{
    Program *self = (Program *)object;
    struct nlb_key key;
    struct nlb_flow flow;
    uint64_t now_ticks;
    const struct nlb_table *table = read_flow(self, args, &key);
    if (table == NULL || !read_ticks(&now_ticks))
        return NULL;
    const uint32_t order[] = {NLB_FLOWS_OPEN, NLB_FLOWS_OPENING};
    for (int at = 0; at < 2; at++)
        if (nlb_find_in_sets(table, self->sets[order[at]], self->set_counts[order[at]], &key, now_ticks, &flow))
            return Py_BuildValue("IKK", order[at], (unsigned long long)flow.state,
                                 (unsigned long long)flow.seen_ticks);
    Py_RETURN_NONE;
}

/* Remove an open flow, and return whether it existed. An opening flow is kept: its client has just reconnected. */
static PyObject *
program_forget(PyObject *object, PyObject *args)
{
    Program *self = (Program *)object;
    struct nlb_key key;
    struct nlb_flow flow;
    const struct nlb_table *table = read_flow(self, args, &key);
    if (table == NULL)
        return NULL;
    /* The flow's time is not used. */
    bool there = nlb_find_in_sets(table, self->sets[NLB_FLOWS_OPEN], self->set_counts[NLB_FLOWS_OPEN], &key, 0, &flow);
    nlb_forget_in_sets(table, self->sets[NLB_FLOWS_OPEN], self->set_counts[NLB_FLOWS_OPEN], &key);
    return PyBool_FromLong(there);
}

static PyObject *
program_forget_flows(PyObject *object, PyObject *unused)
{
    (void)unused;
    Program *self = (Program *)object;
    if (!is_open(self))
        return NULL;
    /* Do not write to empty entries, so that unused pages take no memory. */
    for (uint32_t which = 0; which < NLB_FLOW_TABLES; which++)
        for (uint32_t place = 0; place < self->set_counts[which] * NLB_WAYS; place++) {
            volatile uint64_t *noted = &self->sets[which][place / NLB_WAYS].noted[place % NLB_WAYS];
            if (*noted != 0)
                *noted = 0;
        }
    Py_RETURN_NONE;
}

static PyObject *
program_test_run(PyObject *object, PyObject *args)
{
    Program *self = (Program *)object;
    Py_buffer frame;
    unsigned repeat = 1;
    if (!PyArg_ParseTuple(args, "y*|I", &frame, &repeat))
        return NULL;
    if (!is_open(self)) {
        PyBuffer_Release(&frame);
        return NULL;
    }
    uint8_t out[FRAME_BYTES_MAX];
    union bpf_attr attributes;
    memset(&attributes, 0, sizeof attributes);
    attributes.test.prog_fd = (uint32_t)self->program;
    attributes.test.data_in = address_of(frame.buf);
    attributes.test.data_size_in = (uint32_t)frame.len;
    attributes.test.data_out = address_of(out);
    attributes.test.data_size_out = sizeof out;
    attributes.test.repeat = repeat;
    int result;
    Py_BEGIN_ALLOW_THREADS
    result = bpf(BPF_PROG_TEST_RUN, &attributes);
    Py_END_ALLOW_THREADS
    PyBuffer_Release(&frame);
    if (result < 0)
        return refuse("cannot test-run the filter");
    uint32_t length = attributes.test.data_size_out < sizeof out ? attributes.test.data_size_out : sizeof out;
    return Py_BuildValue("IIy#", attributes.test.retval, attributes.test.duration, (const char *)out,
                         (Py_ssize_t)length);
}

/*
 * The kernel's tick count (jiffies) can be read only by a BPF program. This one writes it to the start of a frame. It
 * is loaded once per process, because auditing logs every load and unload.
 */
static int ticks_program = -1;

static int
load_ticks_program(void)
{
    const struct bpf_insn instructions[] = {
        {.code = BPF_ALU64 | BPF_MOV | BPF_X, .dst_reg = BPF_REG_6, .src_reg = BPF_REG_1},
        {.code = BPF_JMP | BPF_CALL, .imm = BPF_FUNC_jiffies64},
        {.code = BPF_LDX | BPF_MEM | BPF_W, .dst_reg = BPF_REG_2, .src_reg = BPF_REG_6,
         .off = offsetof(struct xdp_md, data)},
        {.code = BPF_LDX | BPF_MEM | BPF_W, .dst_reg = BPF_REG_3, .src_reg = BPF_REG_6,
         .off = offsetof(struct xdp_md, data_end)},
        {.code = BPF_ALU64 | BPF_MOV | BPF_X, .dst_reg = BPF_REG_4, .src_reg = BPF_REG_2},
        {.code = BPF_ALU64 | BPF_ADD | BPF_K, .dst_reg = BPF_REG_4, .imm = sizeof(uint64_t)},
        {.code = BPF_JMP | BPF_JGT | BPF_X, .dst_reg = BPF_REG_4, .src_reg = BPF_REG_3, .off = 1},
        {.code = BPF_STX | BPF_MEM | BPF_DW, .dst_reg = BPF_REG_2, .src_reg = BPF_REG_0},
        {.code = BPF_ALU64 | BPF_MOV | BPF_K, .dst_reg = BPF_REG_0, .imm = XDP_PASS},
        {.code = BPF_JMP | BPF_EXIT},
    };
    union bpf_attr attributes;
    memset(&attributes, 0, sizeof attributes);
    attributes.prog_type = BPF_PROG_TYPE_XDP;
    attributes.insn_cnt = sizeof instructions / sizeof *instructions;
    attributes.insns = address_of(instructions);
    attributes.license = address_of("none");
    snprintf(attributes.prog_name, sizeof attributes.prog_name, "clussvc_ticks");
    return bpf(BPF_PROG_LOAD, &attributes);
}

/* Read the kernel's tick count. Return false with an exception set on error. */
static bool
read_ticks(uint64_t *ticks)
{
    uint8_t frame[64] = {0};
    union bpf_attr attributes;
    if (ticks_program < 0)
        ticks_program = load_ticks_program();
    memset(&attributes, 0, sizeof attributes);
    attributes.test.prog_fd = (uint32_t)ticks_program;
    attributes.test.data_in = attributes.test.data_out = address_of(frame);
    attributes.test.data_size_in = attributes.test.data_size_out = sizeof frame;
    attributes.test.repeat = 1;
    if (ticks_program < 0 || bpf(BPF_PROG_TEST_RUN, &attributes) < 0) {
        refuse("the kernel's ticks cannot be read");
        return false;
    }
    memcpy(ticks, frame, sizeof *ticks);
    return true;
}

static PyObject *
program_ticks(PyObject *object, PyObject *unused)
{
    (void)object;
    (void)unused;
    uint64_t ticks;
    return read_ticks(&ticks) ? PyLong_FromUnsignedLongLong(ticks) : NULL;
}

static PyMethodDef program_methods[] = {
    {"load", program_load, METH_O, "load(table): replace the table; afterwards no packet sees the old one."},
    {"attach", program_attach, METH_VARARGS, "attach(interface's index)"},
    {"tc_programs", program_tc_programs, METH_VARARGS | METH_STATIC,
     "tc_programs(interface's index) -> ids of the programs on its tcx ingress hook, in the order in which they run."},
    {"detach", program_detach, METH_NOARGS, "detach(): harmless when not attached."},
    {"close", program_close, METH_NOARGS, "close(): detach, and free all kernel objects."},
    {"interface", program_interface, METH_NOARGS, "interface() -> index it is attached to; 0: none."},
    {"identity", program_identity, METH_NOARGS, "identity() -> (id, name, compiled to machine code) in the kernel."},
    {"identity_of", program_name_of, METH_VARARGS | METH_STATIC,
     "identity_of(id) -> (id, name, compiled) of any program."},
    {"keep_until", program_keep_until, METH_VARARGS, "keep_until(ticks): accept nothing when the kernel has counted more."},
    {"ticks", program_ticks, METH_NOARGS | METH_STATIC, "ticks() -> the kernel's count of ticks, as flows have it."},
    {"counters", program_counters, METH_NOARGS, "counters() -> packets by reason, in the order of NLB_REASONS."},
    {"rule_counters", program_rule_counters, METH_NOARGS,
     "rule_counters() -> for each of 128 counters the packets accepted and those dropped, one after the other."},
    {"flows", program_flows, METH_VARARGS, "flows(limit, seen_before=2**64-1) -> list of flows, of those noted before that tick."},
    {"forget", program_forget, METH_VARARGS,
     "forget(table, client, port, server, port, protocol) -> whether an open flow was there."},
    {"count", program_count, METH_VARARGS, "count(table, now_ticks) -> ({(slot, bucket): flows}, closing flows)"},
    {"flow", program_flow, METH_VARARGS,
     "flow(table, client, port, server, port, protocol) -> (which, state, seen_ticks) or None"},
    {"forget_flows", program_forget_flows, METH_NOARGS, "forget_flows()"},
    {"test_run", program_test_run, METH_VARARGS, "test_run(frame, repeat=1) -> (the hook's verdict, ns per run, frame)"},
    {NULL, NULL, 0, NULL},
};

static PyType_Slot program_slots[] = {
    {Py_tp_doc, "NlbProgram(open_sets, hook): the filter in the kernel."},
    {Py_tp_new, program_new},
    {Py_tp_init, program_init},
    {Py_tp_dealloc, program_dealloc},
    {Py_tp_methods, program_methods},
    {0, NULL},
};

static PyType_Spec program_spec = {
    .name = "clussvc.system.native._native.NlbProgram",
    .basicsize = sizeof(Program),
    .flags = Py_TPFLAGS_DEFAULT,
    .slots = program_slots,
};

PyObject *
nlb_program_type(void)
{
    return PyType_FromSpec(&program_spec);
}
