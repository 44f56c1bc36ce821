/*
 * Decides how much of a cluster's log a read must see (larder-protocol(7), 'Reads on followers').
 *
 * Objects are hashed to *slots*, and the leader remembers the last change of each slot. A read of
 * one object must see the changes of its slot, and those of READ_SLOT_STORE, which stands for
 * everything else that may decide about a read: settings, access keys, volumes and shards. All
 * other changes leave the read's result the same, so the read is linearizable without them.
 *
 * This module does no I/O.
 */
#pragma once

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

struct buf;
struct entry;

enum {
    /* Every read waits for a change in this slot, and a read in this slot waits for all changes. */
    READ_SLOT_STORE = 0,
    READ_SLOTS = 4096,
    READ_SLOT_NONE = READ_SLOTS /* The slot of changes that no read of one object depends on. */
};

/* Returns the slot of a read that concerns only this key. Masters send slots to each other, so the
 * result must be the same in every release. */
unsigned read_slot_of_object(const char *key, size_t len);
/* Returns the slot of a change to this entry of the index (index_keys.h). */
unsigned read_slot_of_change(const char *name, size_t len);

/* --- What the leader remembers --- */

/* The sequence numbers up to which each slot may have changed. A number that is too high, as after
 * a failed append, only makes reads wait for more. Each field has one thread that writes it. */
struct read_slots {
    _Atomic uint64_t term_head; /* The head of the log when the term began. */
    _Atomic uint64_t changed[READ_SLOTS];
};

/* Notes the changes of an entry. Call it before the entry can reach the log. */
void read_slots_note(struct read_slots *slots, const struct entry *entry);
/* Returns the sequence number that an index needs for a read in `slot`. The log, including any
 * append in progress, ends no later than `end`. */
uint64_t read_slots_needed(const struct read_slots *slots, unsigned slot, uint64_t end);

/* --- A follower's request, and the leader's response --- */

/* Both are lists of numbers with '.' between them. The request has up to READ_SLOTS_ASKED slots,
 * and the response has the sequence number that each needs. */
enum { READ_SLOTS_ASKED = 128, READ_SLOTS_REQUEST_SIZE = READ_SLOTS_ASKED * sizeof "4095" };
/* Stands for a change that is still being committed. As text, it is "-". */
#define READ_SLOT_BUSY UINT64_MAX

void read_slots_write(struct buf *out, const uint64_t *numbers, size_t count);
/* Returns the number of slots, or 0 if the text is not a valid request. */
[[nodiscard]] size_t read_slots_parse_request(const char *text, uint64_t slots[READ_SLOTS_ASKED]);
/* Parses the response to a request for `count` slots. A single number applies to all of them. */
[[nodiscard]] bool read_slots_parse_response(const char *text, size_t count,
                                             uint64_t needed[READ_SLOTS_ASKED]);
