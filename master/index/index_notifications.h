/*
 * The queues of undelivered notifications in the index. Each webhook target has one, whose entries
 * are named INDEX_NOTIFICATION "TARGET/NUMBER", with a NUMBER of 16 hex digits.
 *
 * The committer derives NUMBER from the change's sequence number, so entries become visible in the
 * order of their names. A reader that has reached the end of a queue can therefore continue from
 * there later, for as long as the term lasts and the index is not reopened.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/format/webhook_targets.h"

struct buf;
struct index;
struct index_change;

/* NUMBER is the sequence number times this, plus the entry's position in its change. A change with
 * more entries fails with ST_INTERNAL. */
enum { INDEX_NOTIFICATIONS_PER_CHANGE = 1024 };

/* Adds an entry to the end of a target's queue. */
void index_change_add_notification(struct index_change *change, const char *target,
                                   const struct buf *value);
/* Removes an entry. */
void index_change_remove_notification(struct index_change *change, const char *target,
                                      uint64_t number);

/* Makes the changes that are submitted from now on get sequence numbers above `sequence`. An index
 * that takes over keys from another one calls this, because NUMBER is the event's sequencer, which
 * must rise for each key. The skip is durable once such a change is, and is forgotten if the term
 * ends before that. Thread-safe. */
void index_skip_to(struct index *index, uint64_t sequence);

/* Appends the name of an entry. */
void index_notification_name(struct buf *out, const char *target, uint64_t number);
/* The reverse of index_notification_name(). */
[[nodiscard]] bool index_notification_parse(const char *name, size_t len,
                                            char target[WEBHOOK_NAME_MAX + 1], uint64_t *number);

/* Returns a positive number that increases whenever entries may have become visible.
 * Thread-safe. */
uint64_t index_notifications_revision(const struct index *index);

/* Fills in the NUMBERs of a change that is about to be committed. This is for the committer. */
void index_number_notifications(struct index_change *change, uint64_t sequence);
