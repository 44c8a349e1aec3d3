#include "heartbeat_core.h"

#include <string.h>

#include "siphash.h"

#define VERSION 2
#define COVERED_SEQ_MAX 3 /* Unacknowledged heartbeats after which unicast is used again. */
#define REPORTED_NONE 0   /* The sequence number in a report on a node that was never heard. */
#define REPORTED_WILL UINT32_MAX /* The same after a last will. */
/* An older report acknowledges nothing. This is far above any lease, and far below the time of 2^32 heartbeats. */
#define ACKNOWLEDGED_AGE_MS_MAX (24 * 3600 * 1000)

static const uint8_t magic[4] = {'C', 'L', 'H', 'B'};

const char *const hb_outcome_names[HB_OUTCOMES] = {
    [HB_RECEIVED] = "received",
    [HB_DUPLICATE] = "duplicate",
    [HB_TOO_SHORT] = "dropped.too_short",
    [HB_TOO_LONG] = "dropped.too_long",
    [HB_FOREIGN] = "dropped.foreign",
    [HB_WRONG_KEY_NUMBER] = "dropped.wrong_key_number",
    [HB_FORGED] = "dropped.forged",
    [HB_MALFORMED] = "dropped.malformed",
    [HB_STRANGER] = "dropped.stranger",
    [HB_REPLAYED] = "dropped.replayed",
    [HB_RIVAL] = "dropped.rival",
    [HB_WITHHELD] = "withheld",
};

/* --- bytes -------------------------------------------------------------------------------------------------------- */

static uint64_t
get(const uint8_t *at, int bytes)
{
    uint64_t value = 0;
    while (bytes--)
        value = (value << 8) | at[bytes];
    return value;
}

static uint8_t *
put(uint8_t *at, uint64_t value, int bytes)
{
    for (; bytes; bytes--, value >>= 8)
        *at++ = (uint8_t)value;
    return at;
}

static bool
equal_in_constant_time(const uint8_t *one, const uint8_t *other, size_t length)
{
    uint8_t difference = 0;
    while (length--)
        difference |= (uint8_t)(*one++ ^ *other++);
    return difference == 0;
}

/* --- peers -------------------------------------------------------------------------------------------------------- */

/* A node's term in the digest of a set of nodes, which is the sum of these terms. */
static uint32_t
digest_of(uint16_t node)
{
    uint32_t value = (node + 1u) * 0x9E3779B1u;
    value = (value ^ value >> 16) * 0x85EBCA6Bu;
    return value ^ value >> 13;
}

void
hb_init(struct hb_core *core, uint16_t node, uint64_t boot, const uint8_t key[HB_KEY_BYTES], uint8_t key_number)
{
    /* The queue needs no initialization, and its unused pages take no memory. */
    memset(core, 0, offsetof(struct hb_core, queue));
    core->node = node;
    core->boot = boot;
    memcpy(core->key, key, HB_KEY_BYTES);
    memcpy(core->other_key, key, HB_KEY_BYTES);
    core->key_number = key_number;
    core->watch_ms = -1;
    core->digest = digest_of(node);
    core->short_peers = HB_SHORT_PEERS;
}

struct hb_peer *
hb_find(struct hb_core *core, uint16_t node)
{
    uint8_t *hint = &core->place_hint[node & 255];
    if (*hint < core->peer_count && core->peers[*hint].node == node)
        return &core->peers[*hint];
    for (size_t at = 0; at < core->peer_count; at++)
        if (core->peers[at].node == node) {
            *hint = (uint8_t)at;
            return &core->peers[at];
        }
    return NULL;
}

static bool
contains(const uint16_t *nodes, size_t count, uint16_t node)
{
    for (size_t at = 0; at < count; at++)
        if (nodes[at] == node)
            return true;
    return false;
}

_Static_assert(HB_PEERS_MAX > HB_NODES_MAX, "a full table has a former peer");

/* Returns an unused entry, or else that of the peer outside `nodes` that has been silent for the longest time. */
static struct hb_peer *
spare_peer(struct hb_core *core, const uint16_t *nodes, size_t count)
{
    if (core->peer_count < HB_PEERS_MAX)
        return &core->peers[core->peer_count++];
    struct hb_peer *oldest = NULL;
    for (size_t at = 0; at < HB_PEERS_MAX; at++) {
        struct hb_peer *peer = &core->peers[at];
        if ((oldest == NULL || peer->quiet_from_ms < oldest->quiet_from_ms) && !contains(nodes, count, peer->node))
            oldest = peer;
    }
    return oldest;
}

void
hb_set_peers(struct hb_core *core, const uint16_t *nodes, size_t count, int64_t now_ms)
{
    for (size_t at = 0; at < core->peer_count; at++)
        core->peers[at].known = core->peers[at].known && contains(nodes, count, core->peers[at].node);
    for (size_t at = 0; at < count; at++) {
        struct hb_peer *peer = hb_find(core, nodes[at]);
        if (peer != NULL && peer->known)
            continue;
        if (peer == NULL) {
            peer = spare_peer(core, nodes, count);
            memset(peer, 0, sizeof *peer);
            peer->node = nodes[at];
        }
        /* Tracking starts now. Nothing is reported about earlier times. */
        peer->known = true;
        peer->watched = peer->ever_heard = false;
        peer->networks = peer->covered = 0;
        peer->acknowledged_seq = peer->reported_boot = peer->reported_seq = 0;
        peer->gap_max_ms = 0;
        peer->quiet_from_ms = peer->reported_from_ms = now_ms;
        for (unsigned network = 0; network < HB_NETWORKS_MAX; network++)
            peer->heard_ms[network] = -1;
    }
    core->digest = digest_of(core->node);
    core->known_count = core->short_length = 0;
    for (size_t at = 0; at < core->peer_count; at++)
        if (core->peers[at].known) {
            core->digest += digest_of(core->peers[at].node);
            core->known_count++;
        }
}

void
hb_watch(struct hb_core *core, const uint16_t *nodes, size_t count, int64_t watch_ms)
{
    core->watch_ms = watch_ms;
    for (size_t at = 0; at < core->peer_count; at++)
        core->peers[at].watched = contains(nodes, count, core->peers[at].node);
}

/* --- sending ------------------------------------------------------------------------------------------------------ */

void
hb_vouch(struct hb_core *core, const struct hb_content *content, int64_t until_ms, int64_t grants_until_ms, bool probe)
{
    core->vouched = true;
    core->vouched_until_ms = until_ms;
    core->grants_until_ms = grants_until_ms;
    core->content = *content;
    core->probe = probe;
}

void
hb_set_notes(struct hb_core *core, const struct hb_note *notes, size_t count)
{
    memcpy(core->notes, notes, count * sizeof *notes);
    core->note_count = count;
}

static bool
is_withheld(const struct hb_core *core, uint16_t node)
{
    for (size_t at = 0; at < core->note_count; at++)
        if (core->notes[at].node == node && core->notes[at].flags & HB_NOTE_WITHHELD)
            return true;
    return false;
}

static uint32_t
silent_ms(const struct hb_peer *peer, int64_t now_ms)
{
    int64_t silent = now_ms - peer->reported_from_ms;
    /* Longer silences are capped at 49 days, which errs on the safe side. */
    return silent < 0 ? 0 : silent > UINT32_MAX ? UINT32_MAX : (uint32_t)silent;
}

static int
level_in_flags(const struct hb_core *core)
{
    return core->level < HB_LEVEL_IN_FLAGS_MAX ? core->level : HB_LEVEL_IN_FLAGS_MAX;
}

/* Writes everything before the peer reports, except their count. */
static uint8_t *
put_head(const struct hb_core *core, const struct hb_content *content, uint64_t seq, uint8_t flags, uint8_t *at)
{
    memcpy(at, magic, sizeof magic);
    at += sizeof magic;
    at = put(at, VERSION, 1);
    at = put(at, core->key_number, 1);
    at = put(at, core->node, 2);
    at = put(at, core->boot, 8);
    at = put(at, content->incarnation, 8);
    at = put(at, seq, 8);
    at = put(at, content->phase, 1);
    at = put(at, (uint64_t)(flags | content->marks << HB_MARKS_SHIFT), 1);
    at = put(at, content->attempt, 4);
    at = put(at, content->index, 8);
    return put(at, content->voters_version, 4);
}

static uint8_t *
put_report(uint8_t *at, const struct hb_peer *peer, int64_t now_ms)
{
    at = put(at, peer->node, 2);
    at = put(at, peer->ever_heard ? peer->reported_boot : 0, 4);
    at = put(at, peer->ever_heard ? peer->reported_seq : 0, 4);
    at = put(at, silent_ms(peer, now_ms), 4);
    return put(at, peer->networks, 1);
}

/* Writes as many notes as fit beside `*count` reports, and adds them to the count. */
static uint8_t *
put_notes(const struct hb_core *core, uint8_t *at, size_t *count)
{
    for (size_t number = 0; number < core->note_count && *count < HB_NODES_MAX; number++, ++*count) {
        const struct hb_note *note = &core->notes[number];
        at = put(put(put(put(put(at, HB_NOTE_NODE, 2), note->node, 2), note->flags, 2), note->incarnation, 4), 0, 5);
    }
    return at;
}

static bool
takes_short(const struct hb_core *core, const struct hb_peer *peer)
{
    return peer->known && peer->ever_heard && peer->digest == core->digest;
}

/* Writes the part of the short form that is the same for all peers. `full` is the full form. */
static void
prepare_short(struct hb_core *core, const uint8_t *full, int64_t now_ms)
{
    const size_t head = HB_HEADER_BYTES + HB_CONTENT_BYTES;
    uint8_t *at = core->short_form + head + HB_HEARING_BYTES;
    size_t count = 2; /* The receiver and the summary. */
    bool wanted = false;
    for (size_t number = 0; number < core->peer_count; number++) {
        const struct hb_peer *peer = &core->peers[number];
        wanted = wanted || takes_short(core, peer);
        if (!peer->known || (peer->ever_heard && silent_ms(peer, now_ms) <= core->short_silence_ms))
            continue;
        if (++count > HB_NODES_MAX)
            return;
        at = put_report(at, peer, now_ms);
    }
    if (!wanted)
        return;
    at = put_notes(core, at, &count);
    at = put(put(put(put(put(at, HB_SUMMARY_NODE, 2), core->digest, 4), 1, 4), core->short_silence_ms, 4), 0, 1);
    memcpy(core->short_form, full, head);
    core->short_form[head - 1] = (uint8_t)count;
    core->short_length = (size_t)(at - core->short_form);
    core->short_ms = now_ms;
}

size_t
hb_compose_short(const struct hb_core *core, const struct hb_peer *peer, uint8_t out[HB_DATAGRAM_BYTES_MAX])
{
    if (!core->short_length || !takes_short(core, peer))
        return 0;
    memcpy(out, core->short_form, core->short_length);
    put_report(out + HB_HEADER_BYTES + HB_CONTENT_BYTES, peer, core->short_ms);
    siphash128(core->key, out, core->short_length, out + core->short_length);
    return core->short_length + HB_TAG_BYTES;
}

size_t
hb_compose(struct hb_core *core, int64_t now_ms, uint8_t out[HB_DATAGRAM_BYTES_MAX])
{
    core->short_length = 0;
    if (!core->vouched || now_ms >= core->vouched_until_ms)
        return 0;
    do
        core->seq++;
    while ((uint32_t)core->seq == REPORTED_NONE || (uint32_t)core->seq == REPORTED_WILL);
    core->sent[core->seq % HB_SENT_MAX].seq = core->seq;
    core->sent[core->seq % HB_SENT_MAX].ms = now_ms;

    uint8_t flags = (uint8_t)((core->probe ? HB_FLAG_PROBE : 0) | (now_ms < core->grants_until_ms ? HB_FLAG_GRANTS : 0) |
                              level_in_flags(core) << HB_LEVEL_SHIFT);
    uint8_t *at = put_head(core, &core->content, core->seq, flags, out);
    out[HB_HEADER_BYTES] |= (uint8_t)((core->level - level_in_flags(core)) << HB_LEVEL_EXCESS_SHIFT);
    uint8_t *count_at = at++;
    size_t count = 0;
    for (size_t number = 0; number < core->peer_count; number++) {
        const struct hb_peer *peer = &core->peers[number];
        if (!peer->known)
            continue;
        count++;
        at = put_report(at, peer, now_ms);
    }
    at = put_notes(core, at, &count);
    *count_at = (uint8_t)count;
    if (core->known_count >= core->short_peers)
        prepare_short(core, out, now_ms);
    core->probe = false;
    siphash128(core->key, out, (size_t)(at - out), at);
    return (size_t)(at - out) + HB_TAG_BYTES;
}

size_t
hb_compose_will(const struct hb_core *core, uint64_t incarnation, uint8_t out[HB_DATAGRAM_BYTES_MAX])
{
    const struct hb_content content = {.incarnation = incarnation, .phase = HB_PHASE_STOPPED};
    uint8_t *at = put_head(core, &content, UINT64_MAX, 0, out);
    at = put(at, 0, 1);
    siphash128(core->key, out, (size_t)(at - out), at);
    return (size_t)(at - out) + HB_TAG_BYTES;
}

bool
hb_covered(const struct hb_core *core, const struct hb_peer *peer, unsigned address)
{
    return address < HB_NETWORKS_MAX && (peer->covered >> address & 1) &&
           core->seq - peer->acknowledged_seq <= COVERED_SEQ_MAX;
}

/* --- receiving ---------------------------------------------------------------------------------------------------- */

static int64_t
sent_ms(const struct hb_core *core, uint64_t seq)
{
    return core->sent[seq % HB_SENT_MAX].seq == seq ? core->sent[seq % HB_SENT_MAX].ms : -1;
}

/* Returns the sequence number of our heartbeat that a report acknowledges, or 0 if it acknowledges none. */
static uint64_t
read_acknowledged(const struct hb_core *core, const uint8_t *hearing)
{
    if (get(hearing, 2) != core->node || get(hearing + 2, 4) != (uint32_t)core->boot)
        return 0;
    uint32_t low_bits = (uint32_t)get(hearing + 6, 4);
    if (low_bits == REPORTED_NONE || get(hearing + 10, 4) > ACKNOWLEDGED_AGE_MS_MAX)
        return 0;
    uint32_t behind = (uint32_t)core->seq - low_bits;
    return behind < core->seq ? core->seq - behind : 0;
}

/* A queue record: u32 datagram length, i64 arrival time, i64 acknowledged time, u8 withheld, the untagged datagram. */
#define RECORD_HEAD 21

static void
queue_copy_in(struct hb_core *core, size_t place, const uint8_t *data, size_t length)
{
    size_t at = (core->queue_head + place) % HB_QUEUE_BYTES, first = HB_QUEUE_BYTES - at;
    if (first > length)
        first = length;
    memcpy(core->queue + at, data, first);
    memcpy(core->queue, data + first, length - first);
}

static void
queue_copy_out(const struct hb_core *core, size_t place, uint8_t *data, size_t length)
{
    size_t at = (core->queue_head + place) % HB_QUEUE_BYTES, first = HB_QUEUE_BYTES - at;
    if (first > length)
        first = length;
    memcpy(data, core->queue + at, first);
    memcpy(data + first, core->queue, length - first);
}

static void
queue_forget_oldest(struct hb_core *core)
{
    uint8_t head[4];
    queue_copy_out(core, 0, head, sizeof head);
    size_t whole = RECORD_HEAD + (size_t)get(head, 4);
    core->queue_head = (core->queue_head + whole) % HB_QUEUE_BYTES;
    core->queue_used -= whole;
    core->queue_records--;
    if (!core->queue_used)
        core->queue_head = 0; /* Restart at the front, so that pages that are not needed stay untouched. */
}

static void
queue_add(struct hb_core *core, const uint8_t *data, size_t length, int64_t received_ms, int64_t acknowledged_ms,
          bool withheld)
{
    while (core->queue_used + RECORD_HEAD + length > HB_QUEUE_BYTES) {
        queue_forget_oldest(core);
        core->overflowed++;
    }
    uint8_t head[RECORD_HEAD];
    put(put(put(put(head, length, 4), (uint64_t)received_ms, 8), (uint64_t)acknowledged_ms, 8), withheld, 1);
    queue_copy_in(core, core->queue_used, head, RECORD_HEAD);
    queue_copy_in(core, core->queue_used + RECORD_HEAD, data, length);
    core->queue_used += RECORD_HEAD + length;
    core->queue_records++;
}

static void
read_content(const uint8_t *data, struct hb_content *content)
{
    content->incarnation = get(data + 16, 8);
    content->phase = data[32] & HB_PHASE_MASK;
    content->marks = data[33] >> HB_MARKS_SHIFT & HB_MARKS_MAX;
    content->attempt = (uint32_t)get(data + 34, 4);
    content->index = get(data + 38, 8);
    content->voters_version = (uint32_t)get(data + 46, 4);
}

static uint8_t
read_level(const uint8_t *data)
{
    return (uint8_t)((data[33] >> HB_LEVEL_SHIFT) + (data[32] >> HB_LEVEL_EXCESS_SHIFT));
}

/* Returns the digest of the nodes that a heartbeat's sender tracks. */
static uint32_t
read_digest(uint16_t sender, const uint8_t *hearings, size_t count)
{
    uint32_t digest = digest_of(sender);
    for (size_t at = 0; at < count; at++, hearings += HB_HEARING_BYTES) {
        if (get(hearings, 2) == HB_SUMMARY_NODE)
            return (uint32_t)get(hearings + 2, 4);
        if (get(hearings, 2) != HB_NOTE_NODE)
            digest += digest_of((uint16_t)get(hearings, 2));
    }
    return digest;
}

static uint64_t
read_notes_sum(const uint8_t *hearings, size_t count)
{
    uint64_t sum = 0;
    for (size_t at = 0; at < count; at++, hearings += HB_HEARING_BYTES)
        if (get(hearings, 2) == HB_NOTE_NODE)
            sum = 31 * sum + get(hearings + 2, 8);
    return sum;
}

/* Returns whether to wake the service: the peer's payload has changed, or a watched node is silent. */
static bool
is_news(struct hb_core *core, const struct hb_peer *peer, const struct hb_content *content, bool new_boot,
        const uint8_t *hearings, size_t count, int64_t now_ms)
{
    if (new_boot || content->phase != peer->content.phase || content->attempt != peer->content.attempt ||
        content->incarnation != peer->content.incarnation || content->voters_version != peer->content.voters_version ||
        content->marks != peer->content.marks)
        return true;
    if (core->watch_ms < 0)
        return false;
    if (core->watch_ms == 0)
        return true;
    for (size_t at = 0; at < count; at++, hearings += HB_HEARING_BYTES) {
        const struct hb_peer *other = hb_find(core, (uint16_t)get(hearings, 2));
        if (other != NULL && other->known && other->watched && (int64_t)get(hearings + 10, 4) >= core->watch_ms &&
            now_ms - other->reported_from_ms >= core->watch_ms)
            return true;
    }
    return false;
}

/* Returns whether a newer boot must wait, because the known one was heard within three heartbeat intervals. */
static bool
hold_back_rival(const struct hb_core *core, struct hb_peer *peer, uint64_t boot, int64_t received_ms)
{
    if (!peer->ever_heard || peer->content.phase == HB_PHASE_STOPPED)
        return false;
    if (boot != peer->rival_boot) {
        peer->rival_boot = boot;
        peer->rival_from_ms = received_ms;
    }
    peer->rival_last_ms = received_ms;
    int64_t wait_ms = 2 * (int64_t)core->short_silence_ms;
    if (peer->quiet_from_ms - peer->rival_from_ms > wait_ms)
        wait_ms *= HB_RIVAL_PATIENCE;
    return received_ms - peer->quiet_from_ms < wait_ms;
}

enum hb_outcome
hb_receive(struct hb_core *core, const uint8_t *data, size_t length, int64_t received_ms, unsigned network,
           bool multicast, struct hb_heard *heard)
{
    enum hb_outcome outcome = HB_RECEIVED;
    uint8_t tag[HB_TAG_BYTES];
    struct hb_peer *peer = NULL;
    heard->news = heard->answer = false;

    if (length > HB_DATAGRAM_BYTES_MAX)
        outcome = HB_TOO_LONG;
    else if (length < HB_HEADER_BYTES + HB_CONTENT_BYTES + HB_TAG_BYTES)
        outcome = HB_TOO_SHORT;
    else if (memcmp(data, magic, sizeof magic) != 0 || data[4] != VERSION)
        outcome = HB_FOREIGN;
    else if (data[5] != core->key_number)
        outcome = HB_WRONG_KEY_NUMBER;
    else {
        length -= HB_TAG_BYTES;
        siphash128(core->key, data, length, tag);
        if (!equal_in_constant_time(tag, data + length, HB_TAG_BYTES))
            siphash128(core->other_key, data, length, tag);
        size_t count = data[50];
        if (!equal_in_constant_time(tag, data + length, HB_TAG_BYTES))
            outcome = HB_FORGED;
        else if ((data[32] & HB_PHASE_MASK) >= HB_PHASES ||
                 length != HB_HEADER_BYTES + HB_CONTENT_BYTES + count * HB_HEARING_BYTES)
            outcome = HB_MALFORMED;
        else if ((peer = hb_find(core, (uint16_t)get(data + 6, 2))) == NULL || !peer->known)
            outcome = HB_STRANGER;
    }
    if (outcome != HB_RECEIVED || peer == NULL) {
        core->outcomes[outcome]++;
        return outcome;
    }

    uint64_t boot = get(data + 8, 8), seq = get(data + 24, 8);
    uint8_t came_by = multicast && network < HB_NETWORKS_MAX ? (uint8_t)(1u << network) : 0;
    if (boot < peer->boot || (boot == peer->boot && seq <= peer->seq)) {
        outcome = boot == peer->boot && seq == peer->seq ? HB_DUPLICATE : HB_REPLAYED;
        if (outcome == HB_DUPLICATE) {
            peer->networks |= came_by;
            if (network < HB_NETWORKS_MAX && peer->ever_heard && peer->content.phase != HB_PHASE_STOPPED)
                peer->heard_ms[network] = received_ms;
        }
        core->outcomes[outcome]++;
        return outcome;
    }
    if (boot != peer->boot && hold_back_rival(core, peer, boot, received_ms)) {
        core->outcomes[HB_RIVAL]++;
        return HB_RIVAL;
    }

    const uint8_t *hearings = data + HB_HEADER_BYTES + HB_CONTENT_BYTES;
    size_t count = data[50];
    int64_t acknowledged_ms = -1;
    peer->covered = 0;
    for (size_t at = 0; at < count; at++) {
        const uint8_t *hearing = hearings + at * HB_HEARING_BYTES;
        uint64_t newest = read_acknowledged(core, hearing);
        if (newest) {
            acknowledged_ms = sent_ms(core, newest);
            peer->acknowledged_seq = newest;
            peer->covered = hearing[14];
            break;
        }
    }
    struct hb_content content;
    read_content(data, &content);
    bool new_boot = !peer->ever_heard || boot != peer->boot, lives = content.phase != HB_PHASE_STOPPED;
    if (!new_boot && lives && received_ms - peer->quiet_from_ms > peer->gap_max_ms)
        peer->gap_max_ms = received_ms - peer->quiet_from_ms;
    peer->boot = boot;
    peer->seq = seq;
    if (lives) {
        peer->ever_heard = true;
        peer->digest = read_digest(peer->node, hearings, count);
        peer->networks = came_by;
        if (received_ms > peer->quiet_from_ms)
            peer->quiet_from_ms = received_ms;
        if (network < HB_NETWORKS_MAX)
            peer->heard_ms[network] = received_ms;
    }
    bool withheld = is_withheld(core, peer->node);
    if (!withheld) {
        peer->reported_boot = boot;
        peer->reported_seq = seq;
        if (lives)
            peer->reported_from_ms = peer->quiet_from_ms;
    }
    uint64_t notes_sum = read_notes_sum(hearings, count);
    heard->news = notes_sum != peer->notes_sum || is_news(core, peer, &content, new_boot, hearings, count, received_ms);
    heard->answer = (data[33] & HB_FLAG_PROBE) != 0;
    peer->content = content;
    peer->notes_sum = notes_sum;
    queue_add(core, data, length, received_ms, acknowledged_ms, withheld);
    outcome = withheld ? HB_WITHHELD : HB_RECEIVED;
    core->outcomes[outcome]++;
    return outcome;
}

bool
hb_take(struct hb_core *core, struct hb_record *record)
{
    if (!core->queue_records)
        return false;
    uint8_t head[RECORD_HEAD], data[HB_DATAGRAM_BYTES_MAX];
    queue_copy_out(core, 0, head, RECORD_HEAD);
    size_t length = (size_t)get(head, 4);
    record->received_ms = (int64_t)get(head + 4, 8);
    record->acknowledged_ms = (int64_t)get(head + 12, 8);
    queue_copy_out(core, RECORD_HEAD, data, length);
    queue_forget_oldest(core);

    record->sender = (uint16_t)get(data + 6, 2);
    record->boot = get(data + 8, 8);
    record->seq = get(data + 24, 8);
    read_content(data, &record->content);
    record->grants = (data[33] & HB_FLAG_GRANTS) != 0;
    record->level = read_level(data);
    record->withheld = head[20] != 0;
    record->count = record->note_count = 0;
    for (size_t place = 0; place < data[50]; place++) {
        const uint8_t *at = data + HB_HEADER_BYTES + HB_CONTENT_BYTES + place * HB_HEARING_BYTES;
        if (get(at, 2) == HB_NOTE_NODE) {
            if (record->note_count < HB_NOTES_MAX)
                record->notes[record->note_count++] =
                    (struct hb_note){(uint16_t)get(at + 2, 2), (uint16_t)get(at + 4, 2), (uint32_t)get(at + 6, 4)};
            continue;
        }
        size_t number = record->count++;
        record->heard[number].node = (uint16_t)get(at, 2);
        record->heard[number].boot = (uint32_t)get(at + 2, 4);
        record->heard[number].seq = (uint32_t)get(at + 6, 4);
        record->heard[number].silent_ms = (uint32_t)get(at + 10, 4);
    }
    if (record->count && record->heard[record->count - 1].node == HB_SUMMARY_NODE &&
        record->heard[record->count - 1].boot != core->digest)
        record->count--;
    return true;
}
