/* Groups the entries of a listing of versions by their keys. */
#include "tools/larder/offsite/restore/store_cursor.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/table.h"
#include "tools/larder/api/client.h"
#include "tools/larder/terminal/output.h"

static void advance(struct store_cursor *cursor)
{
    enum status st = object_list_next(&cursor->list, &cursor->next);
    cursor->has_next = !st;
    if (st != ST_NOT_FOUND)
        cursor->failure = st;
}

void store_cursor_open(struct store_cursor *cursor, struct client *client, const char *prefix)
{
    cursor->list = (struct object_list){.client = client,
                                        .prefix = &cursor->prefix,
                                        .quiet = true,
                                        .retry = true,
                                        .versions = true,
                                        .nowait = true};
    buf_adds(&cursor->prefix, prefix);
    advance(cursor);
}

static void add_version(struct store_cursor *cursor)
{
    cursor->versions =
        grow_list(cursor->versions, cursor->count, &cursor->capacity, sizeof *cursor->versions);

    const struct listed_object *listed = &cursor->next;
    struct stored_version *version = &cursor->versions[cursor->count++];
    version->marker = listed->marker;
    version->size = listed->stored_size;
    version->time_ms = listed->time_ms;
    memcpy(version->md5, listed->stored_md5, sizeof version->md5);
    version->has_store_key = object_has_store_key(listed);
    version->plain_size = listed->size;
    memcpy(version->plain_md5, listed->md5, sizeof version->plain_md5);
}

void store_cursor_take(struct store_cursor *cursor, const struct key *key)
{
    cursor->count = 0;
    while (cursor->has_next && !strcmp(cursor->next.key.bytes, key->bytes)) {
        add_version(cursor);
        advance(cursor);
    }
}

void store_cursor_close(struct store_cursor *cursor)
{
    object_list_free(&cursor->list);
    buf_free(&cursor->prefix);
    free(cursor->versions);
    *cursor = (struct store_cursor){};
}

bool store_cursor_check(const struct store_cursor *cursor)
{
    if (!cursor->failure)
        return true;

    SCOPED_BUF why = {};
    struct client *client = cursor->list.client;
    bool has_response = cursor->failure == ST_PEER && client_status(client);
    client_why(client, has_response ? ST_OK : cursor->failure, &why);
    output_error("could not list %s in the store%s", buf_text(&cursor->prefix), buf_text(&why));
    return false;
}

bool store_bucket_is_empty(struct client *client, const char *bucket, bool *is_empty)
{
    char prefix[KEY_BUCKET_MAX + 3];
    (void)snprintf(prefix, sizeof prefix, "/%s/", bucket);

    struct store_cursor cursor = {};
    store_cursor_open(&cursor, client, prefix);
    *is_empty = !cursor.has_next;
    bool is_listed = store_cursor_check(&cursor);
    store_cursor_close(&cursor);
    return is_listed;
}
