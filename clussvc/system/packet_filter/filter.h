/* Declarations shared by the files of the packet filter and the extension module. */

#ifndef CLUSSVC_NLB_FILTER_TYPES_H
#define CLUSSVC_NLB_FILTER_TYPES_H

#include <Python.h>
#include <stdbool.h>

#include "nlb_structs.h"

/* Add NlbTable, NlbFlows, NlbProgram and their constants to the module. Return -1 with an exception set on error. */
int nlb_add_types(PyObject *module);

/* Return a new reference to the type NlbProgram, or NULL with an exception set. */
PyObject *nlb_program_type(void);

/* Return the table of an NlbTable object, or NULL with an exception set. */
const struct nlb_table *nlb_table_of(PyObject *object);

/* Return a flow as (which, addresses and ports, protocol, state, seen_ticks), or NULL with an exception set. */
PyObject *nlb_flow_as_tuple(uint32_t which, const struct nlb_key *key, const struct nlb_flow *flow);

/* Count a flow under its rule and bucket, in an array of NLB_SLOTS x NLB_BUCKETS_MAX counters. Return its state. */
uint8_t nlb_count_flow(const struct nlb_table *table, uint32_t which, const struct nlb_key *key,
                       const struct nlb_flow *flow, uint64_t now_ticks, uint32_t *counts);

/* Build a flow key from Python values. Return false with an exception set on error. */
bool nlb_read_key(PyObject *client, unsigned client_port, PyObject *server, unsigned server_port, unsigned protocol,
                  struct nlb_key *key);

/* A flow and its key, copied from the kernel's memory. */
struct nlb_entry {
    struct nlb_key key;
    struct nlb_flow flow;
};

/* Read one entry of a kernel set. Return false if it is empty or is being written. */
bool nlb_read_place(const struct nlb_table *table, const struct nlb_set *set, uint32_t way, uint64_t now_ticks,
                    struct nlb_entry *entry);

/* Look up a flow in a table of `count` sets. Return false if it is not there. */
bool nlb_find_in_sets(const struct nlb_table *table, const struct nlb_set *sets, uint32_t count,
                      const struct nlb_key *key, uint64_t now_ticks, struct nlb_flow *flow);

/* Remove a flow from a table of `count` sets. */
void nlb_forget_in_sets(const struct nlb_table *table, struct nlb_set *sets, uint32_t count, const struct nlb_key *key);

/* Return the nonzero counters as {(slot, bucket): count}. */
PyObject *nlb_counts_as_dict(const uint32_t *counts);

#endif
