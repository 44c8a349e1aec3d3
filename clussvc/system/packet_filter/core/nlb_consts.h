/* Limits and constants of the packet filter, with their reasons. */

#ifndef CLUSSVC_NLB_CONSTS_H
#define CLUSSVC_NLB_CONSTS_H

#define NLB_HOSTS_MAX 32      /* Hosts per cluster, as in Microsoft NLB. Host ids are 1..32. */
#define NLB_RULES_MAX 32      /* Port rules per cluster, as in Microsoft NLB. */
#define NLB_SLOTS 33          /* The rules, followed by the default rule. */
#define NLB_SLOT_DEFAULT 32
#define NLB_SLOT_NONE 255     /* In a decision: no rule was looked up. */
#define NLB_BUCKETS_MAX 1024  /* A power of two, so that a mask bounds an index. At most 960 are used. */
#define NLB_ADDRESSES_MAX 64  /* Virtual addresses, and as many dedicated ones. */
#define NLB_TARGETS 129       /* Both kinds of address, plus an empty entry 0. */
#define NLB_FOLDS 4096        /* Hash slots: enough for a perfect hash of 128 addresses within a few hundred trials. */
#define NLB_LISTS 33          /* Rule lists: one for all addresses, and one per address that has its own rules. */
#define NLB_RANGES 64         /* Port ranges per list. 32 rules split each other into at most 63 ranges. */
#define NLB_HEADERS_MAX 6     /* IPv6 extension headers that are parsed. RFC 8200 has each once. */

/* Fields of a bucket's byte. */
#define NLB_DIRTY 0x80 /* Own bucket: another host still has connections in it. */
#define NLB_KEPT 0x40  /* Another host's bucket: this host may still have connections in it. */
#define NLB_OWNER 0x3f /* The owner's host id, or 0 for none. */

/* Host states. */
#define NLB_STOPPED 0         /* Accepts nothing for virtual addresses: stopped, suspended, or without quorum. */
#define NLB_RUNNING 1

#define NLB_FLAG_FILTER_ICMP 1 /* Balance ICMP, such as echo requests. Otherwise every host accepts it. */
#define NLB_FLAG_REVERSE 2     /* Swap source and destination: the inner side of a team (BDA). */
#define NLB_FLAG_TRANSIT 4     /* Also balance frames for other IP addresses that are sent to the cluster's MAC. */
#define NLB_FLAG_REWRITE 8     /* Replace the cluster's MAC address by the interface's own in accepted frames. */

#define NLB_TCP 1 /* Protocols of a rule, as a bit set. */
#define NLB_UDP 2

#define NLB_MULTIPLE 0
#define NLB_SINGLE 1
#define NLB_DISABLED 2
#define NLB_DEFAULT 3 /* The mode of the default rule. */

#define NLB_AFFINITY_NONE 0    /* Hash the client's address and port. */
#define NLB_AFFINITY_SINGLE 1  /* Hash its address. */
#define NLB_AFFINITY_NETWORK 2 /* Hash the first 24 bits of its IPv4 address, or 64 of its IPv6 address. */

#define NLB_RULE_CUT 1 /* Drop all traffic of the rule on this host, even tracked flows (command "disable"). */

/* Kinds of address in the table. */
#define NLB_VIRTUAL 1
#define NLB_DEDICATED 2

#define NLB_PORT_PPTP 1723
#define NLB_PORT_IKE 500
#define NLB_PORT_IKE_NAT 4500

/* The flow tables and their sizes. */
#define NLB_FLOWS_OPENING 0  /* Only the first packet has been accepted. A SYN flood fills only this table. */
#define NLB_FLOWS_OPEN 1
#define NLB_FLOWS_FRAGMENTS 2 /* The verdict on the first fragment of each datagram. */
#define NLB_FLOW_TABLES 3
#define NLB_WAYS 16 /* Entries per set; see nlb_sets.h. */
#define NLB_OPENING_SETS 1024
#define NLB_FRAGMENT_SETS 256
#define NLB_OPEN_SETS_MAX (1u << 17)

enum nlb_flow_state {
    NLB_UNKNOWN,
    NLB_OPENING,
    NLB_OPEN,
    NLB_CLOSING, /* A FIN was seen, and the remaining packets are still expected. */
    NLB_FRAGMENT_ACCEPTED,
    NLB_FRAGMENT_DROPPED,
};

enum nlb_verdict {
    NLB_PASS,   /* Not for the cluster: treated as if there were no filter. */
    NLB_ACCEPT, /* For the cluster, and this host takes it. */
    NLB_DROP,
};

/* Reasons: name, verdict, text. The order is that of the counters, so add new ones at the end. */
#define NLB_REASONS(X) \
    X(NOT_IP, PASS, "not-ip") \
    X(OTHER_ADDRESS, PASS, "other-address") \
    X(DEDICATED, PASS, "dedicated-address") \
    X(BUCKET_OWNER, ACCEPT, "bucket-owner") \
    X(SINGLE_HOST, ACCEPT, "single-host") \
    X(DEFAULT_HOST, ACCEPT, "default-host") \
    X(KNOWN_CONNECTION, ACCEPT, "known-connection") \
    X(KNOWN_SESSION, ACCEPT, "known-session") \
    X(ICMP_EVERYWHERE, ACCEPT, "icmp-everywhere") \
    X(NEIGHBOUR, ACCEPT, "neighbour-discovery") \
    X(FRAGMENT_FOLLOWS, ACCEPT, "fragment-follows") \
    X(FRAGMENT_UNPLACED, ACCEPT, "fragment-unplaced") \
    X(MALFORMED, DROP, "malformed") \
    X(TOO_MANY_HEADERS, DROP, "too-many-headers") \
    X(STOPPED, DROP, "stopped") \
    X(RULE_DISABLED, DROP, "rule-disabled") \
    X(RULE_CUT, DROP, "rule-disabled-here") \
    X(OTHER_BUCKET, DROP, "bucket-of-another") \
    X(NOT_SINGLE_HOST, DROP, "not-single-host") \
    X(NOT_DEFAULT_HOST, DROP, "not-default-host") \
    X(NOBODY, DROP, "nobody-owns") \
    X(DIRTY, DROP, "dirty-bucket") \
    X(OTHER_FRAGMENT, DROP, "fragment-of-another")

#define NLB_REASON_VALUE(name, verdict, text) NLB_REASON_##name,
enum nlb_reason { NLB_REASONS(NLB_REASON_VALUE) NLB_REASON_COUNT };
/* Number of rule counters, a power of two. A removed rule keeps its counter until another rule needs it. */
#define NLB_RULE_COUNTS 128
#define NLB_COUNTS 32 /* Number of reason counters: a power of two, at least NLB_REASON_COUNT. */

#endif
