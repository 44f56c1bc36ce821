/*
 * The answer is {"tombstones": [{"path": …, "generation": …}, …]}, of any length. Only braces and
 * strings are looked at, to find where an item ends; what is between is the JSON parser's, an item
 * at a time.
 */
#include "tools/larder/recovery/tombstones.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/key.h"
#include "common/format/name.h"
#include "common/format/scheme.h"
#include "common/http/http_fetch.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/recovery/inventory.h"

enum { ITEM_MAX = 64 * 1024 }; /* an item with more bytes is none of ours */

/* The list while it arrives. */
struct arriving {
    struct http_fetcher *fetcher;
    tombstones_take *take;
    void *arg;
    enum status st;          /* of take() */
    struct buf item;         /* that is arriving */
    unsigned depth;          /* of braces */
    bool in_string, escaped; /* a brace means nothing there */
    bool whole;              /* the list has come to its end */
    bool bad;                /* it is no such list */
};

/* Counts braces; what is in a string is none. */
static void count_braces(struct arriving *list, char c)
{
    if (list->escaped)
        list->escaped = false;
    else if (list->in_string && c == '\\')
        list->escaped = true;
    else if (c == '"')
        list->in_string = !list->in_string;
    else if (!list->in_string && c == '{')
        list->depth++;
    else if (!list->in_string && c == '}' && list->depth > 0)
        list->depth--;
}

/* A tombstone's path is that of generation 0; the generation that it covers is in its text. What is
 * no key's has nothing to say. */
static void take_item(struct arriving *list)
{
    struct json *item =
        buf_ok(&list->item) ? json_parse(buf_text(&list->item), list->item.len, NULL) : NULL;
    const char *path = json_text(json_member(item, "path"));
    int64_t generation = json_int(json_member(item, "generation"), -1);
    struct key key;
    uint64_t of_name;
    enum naming naming;
    list->bad = !item;
    enum status st = ST_NOT_FOUND;
    if (path && generation >= 0)
        st = name_parse(path, strlen(path), &key, &of_name, &naming);
    if (st != ST_NOT_FOUND)
        list->st = st ? st : list->take(list->arg, &key, (uint64_t)generation);
    json_free(item);
    buf_clear(&list->item);
}

/* What begins otherwise, or goes on behind the end, may be anybody's page. */
static bool take_bytes(void *arg, const char *data, size_t len)
{
    struct arriving *list = arg;
    if (http_fetch_status(list->fetcher) != 200)
        return true;
    for (size_t i = 0; i < len && !list->bad && !list->st; i++) {
        unsigned before = list->depth;
        count_braces(list, data[i]);
        if (before > 1 || list->depth > 1)
            buf_addc(&list->item, data[i]);
        if (before == 2 && list->depth == 1)
            take_item(list);
        list->bad = list->bad || list->item.len > ITEM_MAX || (list->whole && list->depth > 0) ||
                    (before == 0 && list->depth == 0 && data[i] > ' ');
        list->whole = list->whole || (before == 1 && list->depth == 0);
    }
    return !list->bad && !list->st;
}

static void begin_anew(void *arg)
{
    struct arriving *list = arg;
    buf_free(&list->item);
    *list = (struct arriving){.fetcher = list->fetcher, .take = list->take, .arg = list->arg};
}

enum status tombstones_read(struct http_fetcher *fetcher, const struct inventory_volume *volume,
                            const char *disk, tombstones_take *take, void *arg, char *why)
{
    struct arriving list = {.fetcher = fetcher, .take = take, .arg = arg};
    const struct volume_sink sink = {begin_anew, take_bytes, &list};
    char path[64];
    why[0] = 0;
    if (!volume->is_larder)
        return ST_OK;
    (void)snprintf(path, sizeof path, "tombstones?place=/%.20s", disk);
    enum status st = volume_stream(fetcher, volume->address, path, &sink, why);
    if (list.st) {
        st = list.st;
        why[0] = 0; /* take() speaks for itself */
    } else if (list.bad || (!st && !list.whole)) {
        st = ST_PEER;
        (void)snprintf(why, VOLUME_WHY, "GET %s%s/admin/%s: not a list", url_scheme(),
                       volume->address, path);
    }
    buf_free(&list.item);
    return st;
}
