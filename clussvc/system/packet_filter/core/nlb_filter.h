/*
 * The NLB packet filter: decides, on each host independently, whether this host accepts a frame.
 *
 * Every host receives every frame for the cluster's virtual addresses. All hosts apply the same function with the same
 * table, and exactly one accepts the frame:
 *
 *   1. Frames that are not for a virtual address pass, as if there were no filter.
 *   2. A stopped host accepts nothing.
 *   3. The rule is selected by address, protocol and port. A rule for the address takes precedence over a rule for
 *      all addresses. If none matches, the default rule applies, whose owner is the default host.
 *   4. A packet of a connection that this host tracks is accepted, whichever host owns the bucket now.
 *   5. A disabled rule accepts nothing.
 *   6. A keyed hash of the client (address and port, address, or network) selects a bucket of the rule, and the
 *      bucket's owner accepts the packet.
 *   7. While another host still has connections in a bucket, the new owner accepts only opening packets and
 *      connections that it tracks.
 *
 * The same source is compiled into the extension and, by clang with -DNLB_BPF, into programs for the kernel's
 * hooks. It never allocates, blocks or reads a clock. The including file provides the flow tables and the time:
 *
 *     nlb_flow_find, nlb_flow_put, nlb_flow_forget, nlb_now
 *
 * A SYN always belongs to the owner of its bucket. A host that tracks the connection but does not own the bucket then
 * removes the flow, so that two hosts never answer one client (docs/decisions/packet-filter.md).
 */

#ifndef CLUSSVC_NLB_FILTER_H
#define CLUSSVC_NLB_FILTER_H

#include <stddef.h>
#include <stdint.h>

#include "nlb_structs.h"

#ifdef NLB_BPF
#define NLB_CODE static inline __attribute__((always_inline))
#define NLB_LOAD16(at) (*(const uint16_t *)(at))
#define NLB_LOAD32(at) (*(const uint32_t *)(at))
#define NLB_LOAD64(at) (*(const uint64_t *)(at))
#define NLB_UNROLL _Pragma("unroll")
/*
 * A compiler barrier that forces values to be read back from memory. The work area is in a map, whose contents the
 * verifier does not track. It therefore merges all paths that reach this point, which keeps the program within its
 * complexity limit.
 */
#define NLB_MEET() __asm__ volatile("" ::: "memory")
/* Keeps the compiler from removing a bound that the kernel's verifier needs. */
#define NLB_BOUND(value, mask) ({ uint32_t bound_ = (value); __asm__ volatile("" : "+r"(bound_)); bound_ & (mask); })
/* Keeps the compiler from turning a sum of disjoint bits into an OR, whose range older verifiers cannot derive. */
#define NLB_ADDEND(value) ({ uint32_t addend_ = (value); __asm__ volatile("" : "+r"(addend_)); addend_; })
#else
#include <string.h>
#define NLB_CODE static inline
#define NLB_UNROLL
#define NLB_MEET()
static inline uint16_t
nlb_load16(const uint8_t *at)
{
    uint16_t value;
    memcpy(&value, at, sizeof value);
    return value;
}
static inline uint32_t
nlb_load32(const uint8_t *at)
{
    uint32_t value;
    memcpy(&value, at, sizeof value);
    return value;
}
static inline uint64_t
nlb_load64(const uint8_t *at)
{
    uint64_t value;
    memcpy(&value, at, sizeof value);
    return value;
}
#define NLB_LOAD16(at) nlb_load16(at)
#define NLB_LOAD32(at) nlb_load32(at)
#define NLB_LOAD64(at) nlb_load64(at)
#define NLB_BOUND(value, mask) ((value) & (mask))
#define NLB_ADDEND(value) (value)
#endif

/* Keeps the code for ordinary TCP and UDP packets together, so that it takes fewer cache lines and jumps. */
#define NLB_RARE(condition) __builtin_expect(!!(condition), 0)

#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
#define NLB_BE16(value) __builtin_bswap16(value)
#define NLB_LE64(value) (value)
#define NLB_IPV4_LOW(word) ((uint64_t)(word) << 32 | 0xffff0000u) /* ::ffff:w.x.y.z in memory order. */
#define NLB_IPV4_WORD(low) ((uint32_t)((low) >> 32))
#else
#define NLB_BE16(value) (value)
#define NLB_LE64(value) __builtin_bswap64(value)
#define NLB_IPV4_LOW(word) (0x0000ffff00000000ull | (word))
#define NLB_IPV4_WORD(low) ((uint32_t)(low))
#endif

struct nlb_flows; /* The three flow tables. The including file defines them. */

/* Return the entry for a flow, given its key and name, or NULL. The pointer is valid until the next call. */
NLB_CODE const struct nlb_flow *nlb_flow_find(struct nlb_flows *flows, uint32_t which, const struct nlb_key *key,
                                              const struct nlb_name *name);

/* Insert or replace a flow. A full table evicts its oldest entry. */
NLB_CODE void nlb_flow_put(struct nlb_flows *flows, uint32_t which, const struct nlb_key *key,
                           const struct nlb_name *name, const struct nlb_flow *flow);

NLB_CODE void nlb_flow_forget(struct nlb_flows *flows, uint32_t which, const struct nlb_key *key,
                              const struct nlb_name *name);

/* Return the time in ticks of the unit that the table's timeouts use. In the kernel these are jiffies. */
NLB_CODE uint64_t nlb_now(struct nlb_flows *flows);

#endif
