/*
 * The filter as programs for two hooks of the kernel: XDP and tc ingress. Both use the same core as the extension.
 *
 * script/build-filter compiles this file with clang and writes program.h, which the extension embeds and loads.
 * Machines that run the filter therefore need neither clang nor a BPF library. The maps below are only placeholders:
 * the loader (attach.c) creates the real ones and patches the program's references to them.
 */

#define NLB_BPF

#include <stddef.h>
#include <stdint.h>

#include "nlb_filter.h"
#include "nlb_sets.h"

#define SECTION(name) __attribute__((section(name), used))

/* The required parts of <linux/bpf.h>, all of which are stable kernel ABI. */
struct xdp_md {
    uint32_t data, data_end, data_meta, ingress_ifindex, rx_queue_index, egress_ifindex;
};
#define XDP_DROP 1
#define XDP_PASS 2

struct __sk_buff {
    uint32_t len, pkt_type, mark, queue_mapping, protocol, vlan_present, vlan_tci, vlan_proto, priority,
        ingress_ifindex, ifindex, tc_index, cb[5], hash, tc_classid, data, data_end;
};
#define TCX_NEXT (-1) /* Continue with the other programs and filters of the interface. */
#define TCX_DROP 2
#define PACKET_HOST 0
#define VLAN_ID_MASK 0xfff

static void *(*const bpf_map_lookup_elem)(void *map, const void *key) = (void *)1;
static long (*const bpf_skb_store_bytes)(struct __sk_buff *skb, uint32_t at, const void *from, uint32_t bytes,
                                         uint64_t flags) = (void *)9;
static long (*const bpf_skb_change_type)(struct __sk_buff *skb, uint32_t type) = (void *)32;
static long (*const bpf_skb_pull_data)(struct __sk_buff *skb, uint32_t bytes) = (void *)39;
static uint64_t (*const bpf_jiffies64)(void) = (void *)118; /* Inlined as a load; other clocks need a call. */

struct map {
    uint32_t number;
};
struct map nlb_map_tables SECTION("maps"), nlb_map_cpu SECTION("maps"), nlb_map_until SECTION("maps"),
    nlb_map_opening SECTION("maps"), nlb_map_open SECTION("maps"), nlb_map_fragments SECTION("maps");

/* The flow tables are maps of the program. `which` is a compile-time constant. */
#define NLB_MAP(which) \
    ((which) == NLB_FLOWS_OPEN      ? &nlb_map_open    \
     : (which) == NLB_FLOWS_OPENING ? &nlb_map_opening \
                                    : &nlb_map_fragments)

struct nlb_flows {
    const struct nlb_table *table;
    struct nlb_cpu *cpu;
};

NLB_CODE struct nlb_set *
nlb_flow_set(const struct nlb_flows *flows, uint32_t which, const struct nlb_name *name)
{
    uint32_t sets = which == NLB_FLOWS_OPEN      ? flows->table->open_sets
                    : which == NLB_FLOWS_OPENING ? NLB_OPENING_SETS
                                                 : NLB_FRAGMENT_SETS;
    uint32_t number = nlb_set_number(name, sets);
    return bpf_map_lookup_elem(NLB_MAP(which), &number);
}

NLB_CODE const struct nlb_flow *
nlb_flow_find(struct nlb_flows *flows, uint32_t which, const struct nlb_key *key, const struct nlb_name *name)
{
    (void)key;
    const struct nlb_set *set = nlb_flow_set(flows, which, name);
    uint64_t noted = set == NULL ? 0 : nlb_set_find(set, name);
    if (noted == 0)
        return NULL;
    flows->cpu->found = nlb_noted_flow(noted, bpf_jiffies64());
    return &flows->cpu->found;
}

NLB_CODE void
nlb_flow_put(struct nlb_flows *flows, uint32_t which, const struct nlb_key *key, const struct nlb_name *name,
             const struct nlb_flow *flow)
{
    struct nlb_set *set = nlb_flow_set(flows, which, name);
    if (set != NULL)
        nlb_set_put(set, name, key, flow);
}

NLB_CODE void
nlb_flow_forget(struct nlb_flows *flows, uint32_t which, const struct nlb_key *key, const struct nlb_name *name)
{
    (void)key;
    struct nlb_set *set = nlb_flow_set(flows, which, name);
    if (set != NULL)
        nlb_set_forget(set, name);
}

NLB_CODE uint64_t
nlb_now(struct nlb_flows *flows)
{
    (void)flows;
    return bpf_jiffies64();
}

#include "nlb_filter.c"

#define NLB_DATA(context) ((uint8_t *)(uintptr_t)(context)->data)
#define NLB_DATA_END(context) ((uint8_t *)(uintptr_t)(context)->data_end)

/* Find the current table and this processor's data. It cannot fail, but the verifier requires the checks. */
NLB_CODE int
nlb_begin(struct nlb_flows *flows)
{
    uint32_t zero = 0;
    flows->cpu = bpf_map_lookup_elem(&nlb_map_cpu, &zero);
    void *current = bpf_map_lookup_elem(&nlb_map_tables, &zero);
    if (flows->cpu == NULL || current == NULL)
        return 0;
    flows->table = bpf_map_lookup_elem(current, &zero);
    return flows->table != NULL;
}

/* Decide and count a frame. */
NLB_CODE const struct nlb_decision *
nlb_filter(struct nlb_flows *flows, const uint8_t *frame, const uint8_t *end, int oversized)
{
    struct nlb_cpu *cpu = flows->cpu;
    struct nlb_decision *decision = &cpu->work.decision;
    nlb_decide_merged(flows->table, flows, frame, end, oversized, &cpu->work);
    NLB_MEET();
    /* The deadman: if the host process has stalled, other hosts have taken over or are about to. */
    if (decision->verdict == NLB_ACCEPT && decision->reason != NLB_REASON_NEIGHBOUR) {
        uint32_t zero = 0;
        const uint64_t *until = bpf_map_lookup_elem(&nlb_map_until, &zero);
        if (until == NULL || bpf_jiffies64() > *until)
            nlb_give(decision, NLB_DROP, NLB_REASON_STOPPED);
    }
    cpu->counts[NLB_BOUND(decision->reason, NLB_COUNTS - 1)]++;
    uint32_t slot = decision->slot;
    if (slot < NLB_SLOTS) {
        struct nlb_rule_count *count =
            &cpu->rule_counts[NLB_BOUND(flows->table->rules[slot].counter, NLB_RULE_COUNTS - 1)];
        if (decision->verdict == NLB_DROP)
            count->dropped++;
        else
            count->accepted++;
    }
    return decision;
}

SECTION("xdp") int
nlb_xdp(struct xdp_md *context)
{
    uint8_t *frame = NLB_DATA(context), *end = NLB_DATA_END(context);
    struct nlb_flows flows;
    if (!nlb_begin(&flows))
        return XDP_DROP;
    const struct nlb_decision *decision = nlb_filter(&flows, frame, end, 0);
    if (decision->verdict == NLB_DROP)
        return XDP_DROP;
    if (decision->rewrite && frame + NLB_ETHERNET_BYTES <= end) {
        *(uint32_t *)frame = NLB_LOAD32(flows.table->own_mac);
        *(uint16_t *)(frame + 4) = NLB_LOAD16(flows.table->own_mac + 4);
    }
    return XDP_PASS;
}

/* The most that the core reads after the IP headers: of TCP, of UDP with IKE, and of ICMP with a quoted packet. */
#define NLB_TCP_READ_BYTES 20u
#define NLB_UDP_READ_BYTES 28u
#define NLB_OTHER_READ_BYTES 72u
#define NLB_EXTENSIONS_BYTES_MAX (NLB_HEADERS_MAX * 2048u)
#define NLB_FIRST_PULL_BYTES 128u

/* Return how many bytes of a frame the core may read, or 0 if `end` is too early to tell. */
NLB_CODE uint32_t
nlb_headers_bytes(const uint8_t *frame, const uint8_t *end)
{
    if (frame + NLB_ETHERNET_BYTES + NLB_IPV4_BYTES > end)
        return 0;
    const uint8_t *ip = frame + NLB_ETHERNET_BYTES;
    uint16_t type = NLB_BE16(NLB_LOAD16(frame + 12));
    if (type != 0x0800 && type != 0x86dd)
        return NLB_ETHERNET_BYTES;
    uint8_t protocol = type == 0x0800 ? ip[9] : ip[6];
    uint32_t bytes = NLB_ETHERNET_BYTES + (type == 0x0800 ? (ip[0] & 15) * 4u : NLB_IPV6_BYTES);
    if (protocol == NLB_IP_TCP)
        return bytes + NLB_TCP_READ_BYTES;
    if (protocol == NLB_IP_UDP)
        return bytes + NLB_UDP_READ_BYTES;
    return bytes + NLB_OTHER_READ_BYTES + (type == 0x0800 ? 0 : NLB_EXTENSIONS_BYTES_MAX);
}

/* Make the first `bytes` of a socket buffer contiguous. If that fails, the core finds the frame malformed. */
NLB_CODE void
nlb_pull(struct __sk_buff *skb, uint32_t bytes)
{
    if (bytes > skb->len)
        bytes = skb->len;
    if (bytes > NLB_DATA_END(skb) - NLB_DATA(skb))
        bpf_skb_pull_data(skb, bytes);
}

/* Unlike generic XDP, this hook copies no payload, and sees segments after the kernel has merged them (GRO). */
SECTION("tc") int
nlb_tc(struct __sk_buff *skb)
{
    /* The kernel has already removed the tag. The frame belongs to a VLAN interface, unless it only has a priority. */
    if (skb->vlan_present && (skb->vlan_tci & VLAN_ID_MASK))
        return TCX_NEXT;
    /* A driver may leave everything after the Ethernet header in separate pages. */
    if (skb->len > NLB_DATA_END(skb) - NLB_DATA(skb)) {
        uint32_t bytes = nlb_headers_bytes(NLB_DATA(skb), NLB_DATA_END(skb));
        if (bytes == 0) {
            nlb_pull(skb, NLB_FIRST_PULL_BYTES);
            bytes = nlb_headers_bytes(NLB_DATA(skb), NLB_DATA_END(skb));
        }
        nlb_pull(skb, bytes);
    }
    NLB_MEET();
    struct nlb_flows flows;
    if (!nlb_begin(&flows))
        return TCX_DROP;
    int oversized = skb->len > NLB_ETHERNET_BYTES + 0xffffu;
    const struct nlb_decision *decision = nlb_filter(&flows, NLB_DATA(skb), NLB_DATA_END(skb), oversized);
    if (decision->verdict == NLB_DROP)
        return TCX_DROP;
    /* The kernel has already classified the frame by its destination, so change both. */
    if (decision->rewrite &&
        (bpf_skb_store_bytes(skb, 0, flows.table->own_mac, 6, 0) < 0 || bpf_skb_change_type(skb, PACKET_HOST) < 0))
        return TCX_DROP;
    return TCX_NEXT;
}
