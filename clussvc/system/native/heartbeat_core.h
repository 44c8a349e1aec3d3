/*
 * Heartbeat protocol without clock, thread or socket: composes heartbeats, validates datagrams and tracks peers.
 *
 * The thread around it (heartbeat_thread.c) only adds time and the network. The simulator and the fuzzer use this core
 * unchanged. All times are milliseconds of the steady clock on this machine.
 *
 * A heartbeat is one datagram, little-endian:
 *
 *   4s "CLHB"  u8 version  u8 key number  u16 sender  u64 boot  u64 incarnation  u64 sequence number
 *   u8 phase  u8 flags  u32 attempt  u64 index  u32 voters version  u8 count
 *   count peer reports:  u16 node  u32 boot  u32 sequence number  u32 silent_ms  u8 networks
 *   16s tag (SipHash-2-4-128 over everything before it, with the cluster's key)
 *
 * Bits 0 and 1 of `flags` belong to this core. Bits 2 to 5 (`marks`) belong to the service and are defined in
 * clussvc/consensus/transport/heartbeats.py. Bits 6 and 7 are the highest functional level that the sender's release supports. A
 * release ignores bits that it does not know.
 *
 * Levels above 3 set both bits and put the excess into bits 3 to 7 of `phase`.
 *
 * A report has only the low 32 bits of a boot and of a sequence number. The node that it is about takes them for its
 * newest heartbeat with those bits, unless the reported silence is so long that they may be from an earlier wrap. It
 * skips the numbers whose low bits mean "never heard" (all zeros) or a last will (all ones).
 *
 * `networks` has one bit for each of the reporter's addresses. It is set if that node's newest heartbeat arrived there
 * by multicast, so that the next one needs no unicast copy.
 *
 * In a large cluster, each peer gets its own *short* heartbeat instead, whose size does not depend on the number of
 * nodes. It has the same head and sequence number, and these reports:
 *
 *   the receiver; every node that has been silent for more than 1.5 intervals, or was never heard; the *summary*
 *
 * The summary stands for all other nodes. Its node is 0, its boot is a digest of the nodes that the sender tracks
 * (itself included), its sequence number is 1, and its silent_ms is the most that any of those nodes has been silent.
 * A peer gets short heartbeats only while its own newest heartbeat has the same digest.
 *
 * A *note* is a report whose node is HB_NOTE_NODE. Its boot holds a node (low half) and flags about it, and its sequence
 * number holds an incarnation; see clussvc/quorum/membership/heartbeat.py.
 * Notes come after the other reports, but before the summary.
 *
 * Invariants:
 * - While a note on a peer has HB_NOTE_WITHHELD, its heartbeats are queued, but the report on it is as if they were lost.
 * - No part of a datagram is used before its tag is verified, or if it is not newer than its sender's last known
 *   heartbeat (by boot, then sequence number).
 * - A newer boot replaces the known one only after that has stopped or fallen silent, because it may be a clone's.
 * - A heartbeat is composed only while the payload from the service's core is valid (hb_vouch).
 * - A boot's last will (hb_compose_will) is newer than all its heartbeats, acknowledges nothing and ends no silence.
 * - The send time is taken before sending, and the arrival time after reading. Either error can only make leases and
 *   silences shorter than they really are.
 * - All memory is in struct hb_core. A full queue drops its oldest record and counts that.
 */

#ifndef CLUSSVC_HEARTBEAT_CORE_H
#define CLUSSVC_HEARTBEAT_CORE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define HB_NODES_MAX 255     /* Peers of one node. */
#define HB_PEERS_MAX 256     /* Current and the latest former nodes, whose sequence numbers are kept against replay. */
#define HB_NETWORKS_MAX 8    /* Addresses per node. */
#define HB_SENT_MAX 256      /* Remembered send times; 5 s at the fastest profile. */
#define HB_PHASES 6          /* Number of node phases; larger values are malformed. */
#define HB_PHASE_STOPPED 5   /* The last phase, used only in a last will. */
#define HB_QUEUE_BYTES 524288 /* Half a second of heartbeats from 64 nodes at the default profile. */

#define HB_HEADER_BYTES 32
#define HB_CONTENT_BYTES 19
#define HB_HEARING_BYTES 15
#define HB_TAG_BYTES 16
#define HB_KEY_BYTES 16
#define HB_DATAGRAM_BYTES_MAX (HB_HEADER_BYTES + HB_CONTENT_BYTES + HB_NODES_MAX * HB_HEARING_BYTES + HB_TAG_BYTES)

#define HB_SHORT_PEERS 15 /* The number of peers from which heartbeats are short, unless the caller sets another. */
#define HB_SUMMARY_NODE 0
#define HB_NOTE_NODE 0xFFFF
#define HB_NOTES_MAX 32
#define HB_NOTE_WITHHELD 1 /* The other flags belong to the service. */

#define HB_RIVAL_PATIENCE 20 /* A proven clone waits this many times longer, which outlasts the original's lease. */

#define HB_FLAG_PROBE 1  /* The sender wants an immediate reply. */
#define HB_FLAG_GRANTS 2 /* The sender owns the quorum disk, so the heartbeat grants a lease. */
#define HB_MARKS_SHIFT 2 /* Position of the service's bits in the flags. */
#define HB_MARKS_MAX 15
#define HB_LEVEL_SHIFT 6 /* Position of the highest functional level that the sender supports. */
#define HB_LEVEL_IN_FLAGS_MAX 3
#define HB_PHASE_MASK 7
#define HB_LEVEL_EXCESS_SHIFT 3 /* Position of the level's excess in the phase byte. */
#define HB_LEVEL_MAX (HB_LEVEL_IN_FLAGS_MAX + 31)

/* The result of receiving a datagram. The names are in hb_outcome_names. */
enum hb_outcome {
    HB_RECEIVED,
    HB_DUPLICATE, /* A copy of the newest heartbeat, from another network or by multicast. */
    HB_TOO_SHORT,
    HB_TOO_LONG,
    HB_FOREIGN, /* Not a clussvc heartbeat, or another protocol version. */
    HB_WRONG_KEY_NUMBER,
    HB_FORGED, /* The tag is wrong: from another cluster, or forged. */
    HB_MALFORMED,
    HB_STRANGER, /* From an unknown node, or from this node itself. */
    HB_REPLAYED,
    HB_RIVAL,    /* From a newer boot, while the known one still sends. */
    HB_WITHHELD, /* Received, but never acknowledged. */
    HB_OUTCOMES,
};

extern const char *const hb_outcome_names[HB_OUTCOMES];

/* The heartbeat payload that the service supplies. */
struct hb_content {
    uint64_t incarnation;
    uint64_t index;
    uint32_t attempt;
    uint32_t voters_version;
    uint8_t phase;
    uint8_t marks; /* At most HB_MARKS_MAX. */
};

struct hb_note {
    uint16_t node, flags;
    uint32_t incarnation;
};

struct hb_peer {
    uint16_t node;
    bool known; /* In the current configuration. Former peers are kept only against replay. */
    bool watched;
    bool ever_heard;
    uint8_t networks; /* The local addresses at which its newest heartbeat arrived by multicast. */
    uint8_t covered;  /* The same for our newest heartbeat at its addresses, as it reports. */
    uint32_t digest;  /* Of the nodes that it tracks. */
    uint64_t boot, seq;
    uint64_t reported_boot, reported_seq; /* Its newest heartbeat that we acknowledge. */
    int64_t reported_from_ms;             /* The start of the silence that we report. */
    uint64_t rival_boot;                  /* A newer boot whose heartbeats were dropped. */
    int64_t rival_from_ms, rival_last_ms; /* When the first and the last of them arrived. */
    uint64_t notes_sum;                   /* Changes when its notes do. */
    uint64_t acknowledged_seq; /* Our newest sequence number that it has acknowledged. */
    int64_t quiet_from_ms;
    int64_t gap_max_ms; /* The longest gap between its heartbeats since the last measurement. */
    int64_t heard_ms[HB_NETWORKS_MAX]; /* The last arrival at each local address; -1 if none. */
    struct hb_content content;
};

struct hb_core {
    uint16_t node;
    uint64_t boot;
    uint8_t key[HB_KEY_BYTES];
    uint8_t other_key[HB_KEY_BYTES]; /* Also accepted. Equal to key except during a key rotation. */
    uint8_t key_number;
    uint8_t level; /* The highest functional level that this release supports. */

    bool vouched;
    int64_t vouched_until_ms;
    int64_t grants_until_ms; /* Heartbeats grant leases until then. */
    int64_t watch_ms; /* Reports of a silence this long wake the service. Negative: none do. 0: all heartbeats do. */
    struct hb_content content;
    bool probe;
    struct hb_note notes[HB_NOTES_MAX];
    size_t note_count;

    uint64_t seq;
    struct {
        uint64_t seq;
        int64_t ms;
    } sent[HB_SENT_MAX];

    struct hb_peer peers[HB_PEERS_MAX];
    size_t peer_count;
    uint8_t place_hint[256]; /* The probable place in `peers`, by the low byte of the node. */
    size_t known_count;
    uint32_t digest; /* Of this node and its known peers. */

    size_t short_peers;
    uint32_t short_silence_ms; /* Longer silences have their own report in a short heartbeat. */
    int64_t short_ms;          /* When the newest heartbeat was composed. */
    size_t short_length;       /* Without the tag; 0 if no peer gets the newest heartbeat in its short form. */
    uint8_t short_form[HB_DATAGRAM_BYTES_MAX]; /* Its first report is left for the receiver. */

    size_t queue_head, queue_used; /* A ring buffer of records; see hb_take. */
    size_t queue_records;

    uint64_t outcomes[HB_OUTCOMES];
    uint64_t overflowed; /* Heartbeats dropped because the service did not take them in time. */

    uint8_t queue[HB_QUEUE_BYTES]; /* Must be last: hb_init zeroes everything before it. */
};

/* Additional results of hb_receive. */
struct hb_heard {
    bool news;    /* The service should be woken now instead of at its next tick. */
    bool answer;  /* The sender wants an immediate heartbeat. */
};

/* One received heartbeat with its peer reports. */
struct hb_record {
    int64_t received_ms;
    int64_t acknowledged_ms; /* Send time of our newest heartbeat that it acknowledges; -1 if unknown. */
    uint16_t sender;
    uint64_t boot, seq;
    struct hb_content content;
    bool grants;
    uint8_t level;
    size_t count;
    struct {
        uint16_t node;
        uint32_t boot, seq, silent_ms;
    } heard[HB_NODES_MAX];
    size_t note_count;
    struct hb_note notes[HB_NOTES_MAX];
    bool withheld;
};

void hb_init(struct hb_core *core, uint16_t node, uint64_t boot, const uint8_t key[HB_KEY_BYTES], uint8_t key_number);

/* Sets the other nodes of the cluster. There are at most HB_NODES_MAX. */
void hb_set_peers(struct hb_core *core, const uint16_t *nodes, size_t count, int64_t now_ms);

/* Sets the peers whose silence wakes the service once it has lasted watch_ms. */
void hb_watch(struct hb_core *core, const uint16_t *nodes, size_t count, int64_t watch_ms);

/* Sets the notes of all later heartbeats. There are at most HB_NOTES_MAX. */
void hb_set_notes(struct hb_core *core, const struct hb_note *notes, size_t count);

/* Sets the payload, which is sent until until_ms and grants leases until grants_until_ms. */
void hb_vouch(struct hb_core *core, const struct hb_content *content, int64_t until_ms, int64_t grants_until_ms,
              bool probe);

/* Writes the next heartbeat and returns its length, or 0 if there is no valid payload. */
size_t hb_compose(struct hb_core *core, int64_t now_ms, uint8_t out[HB_DATAGRAM_BYTES_MAX]);

/* Writes the short form of the heartbeat that was just composed. Returns its length, or 0 if the peer needs the full
 * form. */
size_t hb_compose_short(const struct hb_core *core, const struct hb_peer *peer, uint8_t out[HB_DATAGRAM_BYTES_MAX]);

/* Writes this boot's last will, to be sent once its process has exited and the incarnation runs nothing. */
size_t hb_compose_will(const struct hb_core *core, uint64_t incarnation, uint8_t out[HB_DATAGRAM_BYTES_MAX]);

/* Processes a datagram that arrived at the local address number `network`. */
enum hb_outcome hb_receive(struct hb_core *core, const uint8_t *data, size_t length, int64_t received_ms,
                           unsigned network, bool multicast, struct hb_heard *heard);

/* Dequeues the oldest heartbeat, without a summary of other nodes than ours. Returns false if there is none. */
bool hb_take(struct hb_core *core, struct hb_record *record);

/* Returns whether the peer has acknowledged a recent multicast heartbeat at this address of its own. */
bool hb_covered(const struct hb_core *core, const struct hb_peer *peer, unsigned address);

struct hb_peer *hb_find(struct hb_core *core, uint16_t node);

#endif
