/* Names and numbers the entries of the notification queues; see index_notifications.h. */
#include "master/index/index_notifications.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/lock.h"
#include "common/base/text.h"
#include "common/format/entry.h"
#include "master/index/index_state.h"

enum { DIGITS = 16, PREFIX_LEN = sizeof INDEX_NOTIFICATION - 1 };

void index_notification_name(struct buf *out, const char *target, uint64_t number)
{
    buf_addf(out, INDEX_NOTIFICATION "%s/%016" PRIx64, target, number);
}

bool index_notification_parse(const char *name, size_t len, char target[WEBHOOK_NAME_MAX + 1],
                              uint64_t *number)
{
    unsigned char bytes[DIGITS / 2];
    if (len <= PREFIX_LEN + 1 + DIGITS || name[len - DIGITS - 1] != '/' ||
        !hex_decode(bytes, name + len - DIGITS, sizeof bytes))
        return false;

    *number = big_endian_decode(bytes, sizeof bytes);
    return webhook_name_parse(target, name + PREFIX_LEN, len - PREFIX_LEN - 1 - DIGITS);
}

static void add_op(struct index_change *change, const char *target, uint64_t number,
                   const char *value, size_t len)
{
    SCOPED_BUF name = {};
    index_notification_name(&name, target, number);
    entry_add_op(&change->ops, "", buf_text(&name), name.len, value, len);
}

void index_change_add_notification(struct index_change *change, const char *target,
                                   const struct buf *value)
{
    /* The number 0 is a placeholder, which index_number_notifications() replaces. */
    add_op(change, target, 0, buf_text(value), value->len);
    if (++change->notifications > INDEX_NOTIFICATIONS_PER_CHANGE)
        change->refusal = ST_INTERNAL;
}

void index_change_remove_notification(struct index_change *change, const char *target,
                                      uint64_t number)
{
    add_op(change, target, number, NULL, 0);
}

void index_skip_to(struct index *index, uint64_t sequence)
{
    SCOPED_LOCK(&index->lock);
    /* A corrupt number must not make NUMBER overflow. */
    if (sequence > index->skip_to && sequence < INT64_MAX / INDEX_NOTIFICATIONS_PER_CHANGE)
        index->skip_to = sequence;
}

uint64_t index_notifications_revision(const struct index *index)
{
    return index->notifications_revision;
}

void index_number_notifications(struct index_change *change, uint64_t sequence)
{
    char *ops = change->ops.data;
    const char *at = ops;
    uint64_t number = sequence * INDEX_NOTIFICATIONS_PER_CHANGE;
    struct entry_op op;
    while (change->notifications && entry_next_op(&at, ops + change->ops.len, &op)) {
        char digits[DIGITS + 1];
        if (!index_adds_notification(&op))
            continue;

        /* Overwrite the placeholder digits at the end of the entry's name. */
        (void)snprintf(digits, sizeof digits, "%016" PRIx64, number++);
        memcpy(ops + (op.key - ops) + op.key_len - DIGITS, digits, DIGITS);
    }
}

bool index_adds_notification(const struct entry_op *op)
{
    return op->value && op->key_len > PREFIX_LEN + DIGITS &&
           !memcmp(op->key, INDEX_NOTIFICATION, PREFIX_LEN);
}
