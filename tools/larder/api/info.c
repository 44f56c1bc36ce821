/*
 * Fetches index records from the master, and converts them from JSON (see /admin/keys in
 * larder-protocol(7)) to `struct record`. Missing members get default values and unknown ones are
 * ignored, so that a newer master works too.
 */
#include "tools/larder/api/info.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/hashes/md5.h"
#include "common/base/json.h"
#include "common/format/network/url.h"
#include "common/format/objects/version.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/terminal/output.h"

void info_init(struct info *info)
{
    memset(info, 0, sizeof *info);
}

void info_free(struct info *info)
{
    record_free(&info->record);
    for (size_t i = 0; i < info->wanted_count; i++)
        free(info->wanted[i]);
    free(info->wanted);
    info_init(info);
}

/* --- Parsing --- */

/* Parses the key, which is percent-encoded because its bytes need not be valid UTF-8. */
static enum status parse_key(const struct json *json, struct key *key)
{
    const char *text = json_text(json_member(json, "key"));
    return text && !key_from_path(key, text, strlen(text)) ? ST_OK : ST_CORRUPT;
}

/* Parses a state as key_state_text() writes it. An unknown state from a newer master is an error,
 * because no decision can safely be based on it. */
static enum status parse_state(const struct json *json, struct record *record)
{
    const char *text = json_text(json_member(json, "state"));
    for (int state = KEY_ABSENT; text && state <= KEY_DELETED; state++)
        if (strcmp(text, key_state_text((enum key_state)state)) == 0) {
            record->state = (enum key_state)state;
            return ST_OK;
        }
    return ST_CORRUPT;
}

/* Parses the file naming scheme, which defaults to larder's own. */
static enum naming parse_naming(const struct json *json)
{
    const char *text = json_text(json_member(json, "naming"));
    enum naming naming;
    return text && naming_parse(text, &naming) ? naming : NAMING_LARDER;
}

/* A file without a label is a replica. An unknown label is an error, like an unknown state. */
static bool parse_file(const struct json *location, const struct json *label,
                       struct object_file *file)
{
    const char *text = json_text(label);
    *file = replica_at(json_text(location));
    return file->location && (!label || (text && label_parse(text, strlen(text), &file->label)));
}

static enum status parse_files(const struct json *json, struct record *record)
{
    const struct json *locations = json_member(json, "volumes");
    const struct json *labels = json_member(json, "labels");
    enum status st = labels && json_count(labels) != json_count(locations) ? ST_CORRUPT : ST_OK;
    for (size_t i = 0; i < json_count(locations) && !st; i++) {
        struct object_file file;
        if (!parse_file(json_item(locations, i), json_item(labels, i), &file))
            return ST_CORRUPT;
        st = record_add_file(record, file);
    }
    return st;
}

static enum status parse_manifests(const struct json *list, struct record *record)
{
    for (size_t i = 0; i < json_count(list); i++) {
        const char *text = json_text(json_item(list, i));
        struct manifest manifest;
        if (!text || !manifest_parse(text, strlen(text), &manifest))
            return ST_CORRUPT;
        record_set_manifest(record, &manifest);
    }
    return ST_OK;
}

/* Passes each location in `list` to `add`, such as record_add_holder(), which copies the string. */
static enum status parse_locations(const struct json *list, struct record *record,
                                   void (*add)(struct record *record, const char *location))
{
    for (size_t i = 0; i < json_count(list); i++) {
        const char *text = json_text(json_item(list, i));
        if (!text)
            return ST_CORRUPT;
        add(record, text);
    }
    return ST_OK;
}

/* Parses a list of the record's files, in which a fragment is LABEL@LOCATION. */
static uint64_t parse_bits(const struct json *files, const struct record *record)
{
    uint64_t bits = 0;
    for (size_t i = 0; i < json_count(files); i++) {
        const char *text = json_text(json_item(files, i));
        const char *at = text ? strchr(text, '@') : NULL;
        struct label label;
        if (at && label_parse(text, (size_t)(at - text), &label))
            bits |= record_file_bit(record, (struct object_file){at + 1, label});
        else if (text)
            bits |= record_file_bit(record, replica_at(text));
    }
    return bits;
}

/* Parses the garbage list. Each entry has its own generation and naming scheme, because it may
 * belong to any version of the object. */
static enum status parse_garbage(const struct json *list, struct record *record)
{
    for (size_t i = 0; i < json_count(list); i++) {
        const struct json *copy = json_item(list, i);
        struct object_file file;
        uint64_t generation = (uint64_t)json_int(json_member(copy, "generation"), 0);
        if (!parse_file(json_member(copy, "volume"), json_member(copy, "label"), &file))
            return ST_CORRUPT;
        record_add_garbage(record, generation, parse_naming(copy), file);
    }
    return ST_OK;
}

static enum status parse_wanted(const struct json *list, struct info *info)
{
    size_t count = json_count(list);
    info->wanted = xcalloc(count, sizeof *info->wanted);

    for (size_t i = 0; i < count; i++) {
        const char *text = json_text(json_item(list, i));
        if (!text)
            return ST_CORRUPT;
        info->wanted[info->wanted_count++] = xstrdup(text);
    }
    return ST_OK;
}

/* Parses a record, or returns ST_CORRUPT if it is invalid. After a failure, `info` may be partly
 * filled and must still be freed. */
static enum status parse_info(const struct json *json, struct info *info)
{
    struct record *record = &info->record;
    enum status st = parse_key(json, &info->key);
    if (!st)
        st = parse_state(json, record);

    record->generation = (uint64_t)json_int(json_member(json, "generation"), 0);
    record->naming = parse_naming(json);
    const char *md5 = json_text(json_member(json, "md5"));
    if (md5 && md5_parse(md5, record->md5))
        record->md5[0] = 0;

    const char *plain_md5 = json_text(json_member(json, "plain_md5"));
    if (md5_parse(plain_md5 ? plain_md5 : record->md5, info->shown_md5))
        info->shown_md5[0] = 0;

    record->under_replicated = json_bool(json_member(json, "few"), false);
    record->md5_pending = json_unsigned(json, "md5_pending");
    record->suspect = json_bool(json_member(json, "suspect"), false);
    record->loss_acknowledged = json_bool(json_member(json, "loss_acknowledged"), false);
    info->is_unreadable = json_bool(json_member(json, "unreadable"), false);
    /* The master sends "available" only for a key that it counts as under-replicated. */
    info->under_replicated = json_int(json_member(json, "available"), -1) >= 0;
    info->available = json_unsigned(json, "available");
    info->awaits_conversion = json_bool(json_member(json, "awaits_conversion"), false);
    info->has_lost_label = json_bool(json_member(json, "lost_label"), false);
    info->lacks_key = json_bool(json_member(json, "missing_key"), false);
    record->has_tombstone = json_int(json_member(json, "tombstone"), -1) >= 0;
    record->tombstone = json_unsigned(json, "tombstone");

    if (!st)
        st = parse_files(json, record);
    if (!st)
        st = parse_manifests(json_member(json, "manifests"), record);
    record->bad.missing = parse_bits(json_member(json, "missing"), record);
    record->bad.corrupt = parse_bits(json_member(json, "corrupt"), record);
    if (!st)
        st = parse_locations(json_member(json, "holders"), record, record_add_holder);
    if (!st)
        st = parse_locations(json_member(json, "maybes"), record, record_add_maybe);
    if (!st)
        st = parse_garbage(json_member(json, "garbage"), record);
    if (!st)
        st = parse_wanted(json_member(json, "wanted"), info);
    return st;
}

/* --- Fetching one record --- */

enum status info_fetch(struct client *client, const struct key *key, struct info *info)
{
    enum status st;
    if (info_fetch_quietly(client, key, info, &st))
        return ST_OK;
    if (!st && client_status(client) == 404)
        return ST_NOT_FOUND;

    /* Users know an old version by its object's key and its ID, not by its internal key. */
    struct key object;
    char id[VERSION_ID_TEXT], action[48 + VERSION_ID_TEXT];
    struct version_id version = version_key_object(&object, key);
    const char *verb = st == ST_CORRUPT ? "parse" : "read";
    if (version.kind)
        (void)snprintf(action, sizeof action, "%s the record of version %s of", verb,
                       version_id_text(version, id));
    else
        (void)snprintf(action, sizeof action, "%s the record of", verb);
    return client_explain(client, st, action, &object);
}

bool info_fetch_quietly(struct client *client, const struct key *key, struct info *info,
                        enum status *st)
{
    SCOPED_JSON *json = client_key_get_json(client, key, "?record", st);
    if (*st || client_status(client) != 200)
        return false;
    *st = parse_info(json, info);
    return !*st;
}

bool info_confirm_empty(struct client *client, const char *action)
{
    SCOPED_JSON *page = client_expect_json(client, ROUTE_KEYS "?limit=1", action, NULL);
    return page != NULL;
}

/* --- Listing records --- */

enum { PAGE = 1000 }; /* Records per page. Each has a few hundred bytes. */

/* A listing holds only one page at a time. Each page names the key at which the next page starts.
 * Because pages are requested by key and not by offset, a key that exists throughout the listing is
 * never missed. */
struct keylist {
    struct client *client;
    struct buf next;   /* The percent-encoded key at which the next page starts. */
    const char *query; /* Additional query parameters that select the keys. */
    bool last;         /* Whether the current page is the last one. */
    struct json *page;
    size_t index; /* The position of the next record in the page. */
};

struct keylist *keylist_new(struct client *client, const void *start, size_t len)
{
    struct keylist *list = xcalloc(1, sizeof *list);
    list->client = client;
    list->query = "";
    key_encode(&list->next, start, len);
    return list;
}

struct keylist *keylist_new_restored(struct client *client, bool work)
{
    struct keylist *list = keylist_new(client, "/", 1);
    list->query = work ? "own&restored&work" : "own&restored";
    return list;
}

void keylist_seek(struct keylist *list, const char *start)
{
    json_free(list->page);
    list->page = NULL;
    buf_clear(&list->next);
    key_encode(&list->next, start, strlen(start));
}

void keylist_free(struct keylist *list)
{
    if (!list)
        return;
    json_free(list->page);
    buf_free(&list->next);
    free(list);
}

/* Replaces the current page with the next one. Prints an error on failure. */
static enum status fetch_page(struct keylist *list)
{
    SCOPED_BUF path = {};
    buf_adds(&path, ROUTE_KEYS);
    url_put_uint(&path, "limit", PAGE);
    url_put_flag(&path, "start=");
    buf_adds(&path, buf_text(&list->next));
    if (*list->query)
        url_put_flag(&path, list->query);

    enum status st;
    struct json *page = client_get_json(list->client, path.data, &st);
    if (st || client_status(list->client) != 200)
        return client_explain(list->client, st, "list the keys", NULL);

    json_free(list->page);
    list->page = page;
    list->index = 0;
    const char *next = json_text(json_member(list->page, "next"));
    if (!list->page || !next) {
        output_error("cannot parse the master's list of keys; check that the versions match");
        return ST_PEER;
    }

    list->last = !*next;
    buf_clear(&list->next);
    buf_adds(&list->next, next);
    return ST_OK;
}

/* Replaces a record whose MD5 is pending by fetching it alone, which waits for the MD5. After a
 * failure, the record stays as it was listed. */
static void await_md5(struct client *client, struct info *info)
{
    struct info fresh = {};
    enum status st;
    if (info_fetch_quietly(client, &info->key, &fresh, &st)) {
        info_free(info);
        *info = fresh;
    } else {
        info_free(&fresh);
    }
}

/* A page can be empty without being the last, so this may have to fetch several. */
enum status keylist_next(struct keylist *list, struct info *info)
{
    const struct json *record;
    while (!(record = json_item(json_member(list->page, "records"), list->index))) {
        if (list->page && list->last)
            return ST_NOT_FOUND;
        enum status st = fetch_page(list);
        if (st)
            return st;
    }

    list->index++;
    info_free(info);
    enum status st = parse_info(record, info);
    /* Do not wait for an MD5 in a restored index, which cannot change. */
    bool is_restored = *list->query != 0;
    if (st)
        client_explain(list->client, st, "parse a record in the list of keys", NULL);
    else if (record_awaits_md5(&info->record) && !is_restored)
        await_md5(list->client, info);
    return st;
}

/* --- Comparing --- */

/* Returns whether two lists have the same strings in the same order. The order of replica locations
 * matters, because placement ranks them. */
static bool same_strings(char *const *a, size_t a_count, char *const *b, size_t b_count)
{
    if (a_count != b_count)
        return false;
    for (size_t i = 0; i < a_count; i++)
        if (strcmp(a[i], b[i]) != 0)
            return false;
    return true;
}

bool info_is_elsewhere(const struct info *info)
{
    const struct record *record = &info->record;
    return info_is_visible(record) && !same_strings(record->locations, record->location_count,
                                                    info->wanted, info->wanted_count);
}

/* Comparing the locations is not enough. If the store has fewer usable volumes than --replicas, an
 * object can be in every wanted location and still be under-replicated. */
bool info_is_misplaced(const struct info *info)
{
    const struct record *record = &info->record;
    return info_is_elsewhere(info) || (info_is_visible(record) && record->under_replicated);
}

/* `wanted` is not compared, because it can change while the key does not, for example when a volume
 * is added, drained or lost. */
bool info_same(const struct info *a, const struct info *b)
{
    const struct record *x = &a->record;
    const struct record *y = &b->record;
    if (x->state != y->state || x->generation != y->generation || x->naming != y->naming ||
        strcmp(x->md5, y->md5) != 0 || x->garbage.count != y->garbage.count ||
        x->location_count != y->location_count)
        return false;

    for (size_t i = 0; i < x->location_count; i++)
        if (!object_file_equal(record_file(x, i), record_file(y, i)))
            return false;

    for (size_t i = 0; i < x->garbage.count; i++) {
        const struct garbage_entry *p = &x->garbage.list[i];
        const struct garbage_entry *q = &y->garbage.list[i];
        if (p->generation != q->generation || !object_file_equal(garbage_file(p), garbage_file(q)))
            return false;
    }
    return true;
}
