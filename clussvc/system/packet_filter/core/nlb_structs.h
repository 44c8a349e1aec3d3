/*
 * Data structures of the filter, with the same layout in the extension and in the kernel.
 *
 * Addresses are 16 bytes in network byte order, with IPv4 as ::ffff:w.x.y.z. Ports are in host byte order.
 */

#ifndef CLUSSVC_NLB_STRUCTS_H
#define CLUSSVC_NLB_STRUCTS_H

#include "nlb_consts.h"
#include "siphash.h"

struct nlb_address {
    uint64_t high, low; /* The bytes in memory order. */
};

/* Identifies a connection, session or fragmented datagram. It has no padding, because it is compared as bytes. */
struct nlb_key {
    struct nlb_address client, server;
    uint16_t client_port, server_port; /* For a fragmented datagram: lower and upper half of its identification. */
    uint8_t protocol;                  /* The IP protocol. All packets of an IPsec session use that of ESP. */
    uint8_t fragments;                 /* 1 for a fragmented datagram. */
    uint8_t zero[2];
};

struct nlb_flow {
    uint64_t seen_ticks; /* When a packet of the flow was last recorded. */
    uint64_t state;   /* enum nlb_flow_state */
};

/*
 * The 16-byte name of a flow in the kernel's tables. Hashing and comparing the 40-byte key would take longer than
 * everything else. For IPv4 the name is the flow itself. For IPv6 it is a keyed hash, so an outsider cannot cause a
 * collision, and its lowest bit is set, so it never equals an IPv4 name.
 */
struct nlb_name {
    uint64_t high, low;
    uint64_t spot; /* A keyed hash of both. The upper half selects the set, and the lower holds the tag (nlb_sets.h). */
};

/*
 * One set of flow entries. The timestamp words are contiguous, and so are the names, so a lookup touches few cache
 * lines.
 */
struct nlb_set {
    uint64_t noted[NLB_WAYS]; /* 0 marks an empty entry. */
    struct {
        uint64_t high, low;
    } names[NLB_WAYS];
    struct nlb_key keys[NLB_WAYS]; /* Only for IPv6, whose key cannot be recovered from the name. */
};

/* An address in the table. */
struct nlb_target {
    struct nlb_address address;
    uint8_t sort; /* NLB_VIRTUAL, NLB_DEDICATED, or 0 for none. */
    uint8_t list; /* The rule list of a virtual address. */
    uint8_t zero[6];
};

/* The rules of one address and protocol, as disjoint port ranges in ascending order. */
struct nlb_ranges {
    uint32_t first[NLB_RANGES]; /* Unused entries hold 65536, which is above every port. */
    uint32_t eighth[8];         /* Every eighth element of `first`. */
    uint16_t last[NLB_RANGES];
    uint8_t slot[NLB_RANGES];
};

struct nlb_rule {
    uint8_t mode, affinity, flags;
    uint8_t counter; /* The index of its rule counter. */
};

struct nlb_rule_count {
    uint64_t accepted, dropped;
};

/* All inputs of a decision other than the packet and its flow. A table is immutable and is replaced atomically. */
struct nlb_table {
    uint64_t generation;
    uint64_t seed[2]; /* The hash key, equal on all hosts. */
    uint64_t set_keys[5], tag_keys[5]; /* Derived from the seed, for hashing flow names in the kernel. */
    uint64_t fold;    /* The multiplier that gives every address its own slot in `places`. */
    uint64_t opening_ticks, idle_ticks, closing_ticks, gre_ticks, ipsec_ticks, fragment_ticks;
    /* Above: the flow timeouts. Below: the minimum interval between timestamp updates of an active flow. */
    uint64_t touch_ticks;
    uint16_t buckets; /* Buckets per rule, 1..NLB_BUCKETS_MAX. */
    uint8_t self;     /* This host's id. */
    uint8_t state;
    uint8_t flags;
    uint8_t zero[3];
    uint8_t cluster_mac[8], own_mac[8]; /* Each is padded with two zero bytes. */
    uint8_t icmp_slot[NLB_LISTS + 7];   /* For each list, the rule by which ICMP is balanced. */
    struct nlb_rule rules[NLB_SLOTS];
    uint32_t open_sets; /* Sets in the kernel's table of open connections, a power of two. */
    struct nlb_target targets[NLB_TARGETS];
    uint8_t places[NLB_FOLDS];               /* Perfect hash: the index of the only target that can match, or 0. */
    struct nlb_ranges ranges[NLB_LISTS * 2]; /* TCP, then UDP, per list. List 0 is for all addresses. */
    uint8_t bucket[NLB_SLOTS * NLB_BUCKETS_MAX]; /* The owner, NLB_DIRTY, NLB_KEPT. */
};

/* The kind of a parsed frame. */
enum nlb_kind {
    NLB_KIND_SETTLED, /* Already decided. */
    NLB_KIND_TCP,
    NLB_KIND_UDP,
    NLB_KIND_SESSION, /* GRE, or any IPsec packet. */
    NLB_KIND_ICMP,    /* Balanced by the client's address. */
    NLB_KIND_QUOTED,  /* An ICMP error, which follows the connection that it quotes. */
    NLB_KIND_OTHER,
    NLB_KIND_FRAGMENT, /* A fragment other than the first. */
};

#define NLB_PACKET_OPENS 1 /* The first packet of a connection or session. */
#define NLB_PACKET_FIN 2
#define NLB_PACKET_RST 4
#define NLB_PACKET_FIRST_FRAGMENT 8
#define NLB_PACKET_TO_CLUSTER 16 /* Its destination MAC address is the cluster's. */
#define NLB_PACKET_IPV6 32
#define NLB_PACKET_ANSWERS 64 /* A routed SYN-ACK. */

struct nlb_packet {
    struct nlb_key key;
    uint32_t fragment_id;
    uint16_t rule_port;
    uint8_t rule_protocol; /* NLB_TCP or NLB_UDP for the rule lookup, or 0 for no lookup. */
    uint8_t kind;
    uint8_t verdict, reason; /* Set for NLB_KIND_SETTLED. */
    uint8_t flags;
    uint8_t list;
    uint8_t transit;           /* Sent to the cluster's MAC address, but not for a virtual address. */
    uint8_t fragment_protocol; /* The protocol in the key of the datagram's fragments. */
};

/* The update to a flow after a decision. */
enum nlb_note {
    NLB_NOTE_NOTHING,
    NLB_NOTE_OPENING, /* Insert it into the table of opening flows. */
    NLB_NOTE_OPEN,    /* A new flow, or one whose second packet has arrived. */
    NLB_NOTE_TOUCH,
    NLB_NOTE_CLOSE,
    NLB_NOTE_FORGET,
};

struct nlb_decision {
    uint8_t verdict; /* enum nlb_verdict */
    uint8_t reason;  /* enum nlb_reason */
    uint8_t slot;    /* The rule, NLB_SLOT_DEFAULT, or NLB_SLOT_NONE. */
    uint8_t owner;   /* The bucket's owner, or 0 if there is none or no rule was looked up. */
    uint16_t bucket;
    uint8_t rewrite; /* Whether to replace the destination MAC address by the interface's own. */
    uint8_t known;   /* enum nlb_flow_state, before this frame. */
    uint8_t note;    /* enum nlb_note */
};

/* Scratch space for one decision. */
struct nlb_work {
    struct nlb_packet packet;
    struct nlb_key key;
    struct nlb_name name;
    struct nlb_decision decision;
    struct sip client; /* The state of the hash after the client's IPv6 address. */
};

/* Per-CPU data in the kernel: counters and scratch space. */
struct nlb_cpu {
    uint64_t counts[NLB_COUNTS];
    struct nlb_rule_count rule_counts[NLB_RULE_COUNTS];
    struct nlb_work work;
    struct nlb_flow found; /* The result of the last flow lookup. */
};

#endif
