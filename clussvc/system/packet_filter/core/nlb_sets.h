/*
 * The lock-free, set-associative flow tables in the kernel.
 *
 * A table is an array of sets, and a keyed hash of a flow's name selects its set. A full set evicts its oldest entry.
 * An insert is a few stores, whereas the kernel's own hash table would take a lock and an entry from a free list.
 *
 * Processors, and readers in user space, may access one entry concurrently, so a read may see words of two different
 * flows. Such a torn entry is never accepted:
 *
 *   - Timestamp, state and tag form one word, which is read and written atomically. The tag is a second hash of the
 *     name.
 *   - A flow matches only if both words of its name and its tag match. Halves of two different names form the name of
 *     a third flow, whose tag matches neither, except with a probability of 2^-21 that depends only on the seed.
 *   - A flow that loses its entry to a concurrent insert is therefore lost as if it had been evicted, which nlb_decide
 *     tolerates. A removed flow is removed from every entry of its set. No other outcome is possible.
 */

#ifndef CLUSSVC_NLB_SETS_H
#define CLUSSVC_NLB_SETS_H

#include "nlb_filter.h"

#define NLB_STATE_BITS 3
#define NLB_TICKS_BITS 40 /* An entry has the low bits of its time, which wrap after 34 years at 1000 Hz. */
#define NLB_TICKS_MASK ((1ull << NLB_TICKS_BITS) - 1)
#define NLB_TICKS_AHEAD (1u << 20) /* An entry may be written this much later than its reader took the time. */
#define NLB_TAG_BITS 21
#define NLB_NOTED_ONCE(set, way) (*(const volatile uint64_t *)&(set)->noted[way])

/* `sets` is a power of two. */
NLB_CODE uint32_t
nlb_set_number(const struct nlb_name *name, uint32_t sets)
{
    return (uint32_t)(name->spot >> 32) & (sets - 1);
}

NLB_CODE uint64_t
nlb_noted(const struct nlb_name *name, const struct nlb_flow *flow)
{
    uint64_t ticks = flow->seen_ticks & NLB_TICKS_MASK;
    return name->spot << (64 - NLB_TAG_BITS) | ticks << NLB_STATE_BITS | flow->state;
}

/* Return the flow in an entry. Its time is the latest possible one with the entry's low bits. */
NLB_CODE struct nlb_flow
nlb_noted_flow(uint64_t noted, uint64_t now_ticks)
{
    uint64_t latest_ticks = now_ticks + NLB_TICKS_AHEAD;
    uint64_t age_ticks = (latest_ticks - (noted >> NLB_STATE_BITS)) & NLB_TICKS_MASK;
    struct nlb_flow flow = {latest_ticks - age_ticks, noted & ((1u << NLB_STATE_BITS) - 1)};
    return flow;
}

/* Return whether a name is a hash (IPv6), from which the flow's key cannot be recovered. */
NLB_CODE int
nlb_is_hashed(const struct nlb_name *name)
{
    return (int)(name->low & 1);
}

NLB_CODE int
nlb_set_has(const struct nlb_set *set, uint32_t way, uint64_t noted, const struct nlb_name *name)
{
    return (noted ^ name->spot << (64 - NLB_TAG_BITS)) >> (64 - NLB_TAG_BITS) == 0 &&
           set->names[way].high == name->high && set->names[way].low == name->low;
}

/* Return the flow's word of timestamp, state and tag, or 0 if it is not in the set. */
NLB_CODE uint64_t
nlb_set_find(const struct nlb_set *set, const struct nlb_name *name)
{
    NLB_UNROLL
    for (uint32_t way = 0; way < NLB_WAYS; way++) {
        uint64_t noted = NLB_NOTED_ONCE(set, way);
        if (nlb_set_has(set, way, noted, name))
            return noted;
    }
    return 0;
}

/* Update a flow in place, or replace the oldest entry. An empty entry counts as the oldest. */
NLB_CODE void
nlb_set_put(struct nlb_set *set, const struct nlb_name *name, const struct nlb_key *key,
            const struct nlb_flow *flow)
{
    uint64_t noted = nlb_noted(name, flow);
    uint64_t oldest = UINT64_MAX;
    uint64_t origin = (flow->seen_ticks + NLB_TICKS_AHEAD + 1) << NLB_STATE_BITS; /* The earliest possible time. */
    NLB_UNROLL
    for (uint32_t way = 0; way < NLB_WAYS; way++) {
        uint64_t there = NLB_NOTED_ONCE(set, way);
        if (nlb_set_has(set, way, there, name)) {
            set->noted[way] = noted;
            return;
        }
        /* All ones unless the entry is empty. A branch would add paths for the kernel's verifier. */
        uint64_t used = 0 - (((there & ((1u << NLB_STATE_BITS) - 1)) + (1u << NLB_STATE_BITS) - 1) >> NLB_STATE_BITS);
        uint64_t dated = ((there - origin) & used) << NLB_TAG_BITS | way; /* Time and index; the tag is shifted out. */
        if (dated < oldest)
            oldest = dated;
    }
    uint32_t way = NLB_BOUND((uint32_t)oldest, NLB_WAYS - 1);
    set->noted[way] = noted;
    set->names[way].high = name->high;
    set->names[way].low = name->low;
    if (nlb_is_hashed(name))
        set->keys[way] = *key;
}

/* Check every entry, because two processors may have inserted the same flow concurrently. */
NLB_CODE void
nlb_set_forget(struct nlb_set *set, const struct nlb_name *name)
{
    NLB_UNROLL
    for (uint32_t way = 0; way < NLB_WAYS; way++)
        if (nlb_set_has(set, way, NLB_NOTED_ONCE(set, way), name))
            set->noted[way] = 0;
}

#endif
