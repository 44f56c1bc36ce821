/* A fake index for code that uses cursors. Its keys are "/k000000" and so on. */
#pragma once

#include "common/format/objects/record.h"
#include "master/index/index.h"
#include "master/index/index_cursor.h"
#include "tests/flow/fakes/fake_base.h"

static struct {
    size_t count;
    const char *value; /* The record of each key. */
    size_t every;      /* If not 0, each key whose number this divides has the record `other`. */
    const char *other;
    enum status fails; /* The cursor ends with this error at the key `fails_at`. */
    size_t fails_at;
    const char *work;     /* If not NULL, it is the only work entry, or "" if there is none. */
    unsigned begun, open; /* How many cursors were created, and how many are still open. */
    size_t read;          /* The number of keys that all cursors have read. */
} fake_cursor;

static inline void keys_are(size_t count, const char *value)
{
    memset(&fake_cursor, 0, sizeof fake_cursor);
    fake_cursor.count = count;
    fake_cursor.value = value;
}

void index_cursor_begin(struct index_cursor *cursor, struct index *, const char *prefix,
                        size_t prefix_len, const struct buf *start)
{
    *cursor = (struct index_cursor){.at = 0};
    if (start && start->len > prefix_len + 1) /* `start` is a key, perhaps with a NUL. */
        cursor->at = strtoul(start->data + prefix_len + 1, NULL, 10) + !start->data[start->len - 1];
    buf_add(&cursor->prefix, prefix, prefix_len);
    fake_cursor.begun++;
    fake_cursor.open++;
}

bool index_cursor_next(struct index_cursor *cursor)
{
    static char key[32];
    static char value[256];
    size_t i = cursor->at++;
    cursor->st = fake_cursor.fails && i == fake_cursor.fails_at ? fake_cursor.fails : cursor->st;
    if (fake_cursor.work && strcmp(buf_text(&cursor->prefix), INDEX_WORK "/") == 0) {
        cursor->value = value;
        cursor->value_len = (size_t)snprintf(value, sizeof value, "%s", fake_cursor.work);
        return i == 0 && cursor->value_len;
    }
    if (i >= fake_cursor.count || cursor->st)
        return false;
    bool other = fake_cursor.every && i % fake_cursor.every == 0;
    cursor->key = key;
    cursor->key_len = (size_t)snprintf(key, sizeof key, "%sk%06zu", buf_text(&cursor->prefix), i);
    cursor->value = value;
    cursor->value_len =
        (size_t)snprintf(value, sizeof value, "%s", other ? fake_cursor.other : fake_cursor.value);
    fake_cursor.read++;
    return true;
}

enum status index_cursor_end(struct index_cursor *cursor)
{
    buf_free(&cursor->prefix);
    fake_cursor.open--;
    return cursor->st;
}
