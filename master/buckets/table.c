/*
 * Keeps the table of settings up to date. The index calls buckets_load() after each write that
 * concerns a bucket's settings, before it reports the write, and never from two threads at once.
 *
 * A change builds a new list and publishes it atomically. The old list is freed after every event
 * loop has finished the callback that it was running, so readers need no lock.
 */
#include "master/buckets/table.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/hashes/md5.h"
#include "common/base/log.h"
#include "common/base/table.h"
#include "common/format/entry.h"
#include "common/format/index_keys.h"
#include "common/format/leveldb/ldb.h"
#include "master/buckets/value.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/index/trust.h"

/* The list that is published before the first load, and if the index cannot be read. Its digest is
 * even, so it differs from that of every other list. */
static struct bucket_list unreadable = {.unreadable = true, .incomplete = true, .digest = 2};

bool bucket_settings_trusted(const struct master *master)
{
    return !trust_must_confirm(master);
}

void buckets_change_copy(struct index_change *change, const char *bucket, uint64_t generation,
                         const char *json)
{
    SCOPED_BUF copy = {};
    buf_addf(&copy, "%" PRIu64 " %s", generation, json);
    entry_add_op(&change->ops, INDEX_BUCKET, bucket, strlen(bucket), buf_text(&copy), copy.len);
}

void buckets_change_incomplete(struct index_change *change, bool incomplete)
{
    entry_add_op(&change->ops, INDEX_BUCKET, "", 0, incomplete ? "" : NULL, 0);
}

/* Each document also counts for the memory of an entry, so that tiny documents are limited too. A
 * deleted bucket has no document, and so counts for nothing. */
static size_t settings_size(const struct bucket_settings *settings)
{
    size_t size = 0;
    for (enum setting i = 0; i < SETTING_COUNT; i++)
        if (settings->text[i])
            size += sizeof *settings + strlen(settings->text[i]);
    return size;
}

bool buckets_have_space(const struct buckets *buckets, const struct bucket_settings *before,
                        const struct bucket_settings *after)
{
    if (settings_size(after) <= settings_size(before))
        return true;

    const struct bucket_list *list = buckets->list;
    size_t total = settings_size(after) - settings_size(before);
    for (size_t i = 0; i < list->count; i++)
        total += settings_size(list->entries[i]);
    return total <= BUCKETS_BYTES_MAX;
}

/* --- Lists --- */

static void list_free(struct bucket_list *list)
{
    if (!list || list == &unreadable)
        return;
    for (size_t i = 0; i < list->count; i++)
        bucket_settings_release(list->entries[i]);
    free(list);
}

static struct bucket_list *list_new(size_t capacity)
{
    struct bucket_list *list = xcalloc(1, sizeof *list + capacity * sizeof(void *));
    list->digest = BUCKETS_NO_COPIES;
    return list;
}

/* Appends an entry, and takes over the caller's reference to it. */
static void list_add(struct bucket_list *list, const struct bucket_settings *settings)
{
    list->entries[list->count++] = settings;
    list->outdated += settings->outdated;
    list->digest ^= settings->digest;
}

/* A list that has been replaced, and is freed once every event loop has been visited. */
struct retirement {
    struct loop_visit visit;
    struct bucket_list *list;
};

static void retired(void *arg)
{
    struct retirement *retirement = arg;
    list_free(retirement->list);
    free(retirement);
}

/* Replaces the list. */
static void publish(struct buckets *buckets, struct bucket_list *list)
{
    struct bucket_list *old = atomic_exchange(&buckets->list, list);
    buckets->changes++;

    if (old == &unreadable)
        return;

    struct retirement *retirement = xmalloc(sizeof *retirement);
    *retirement = (struct retirement){{.done = retired, .arg = retirement}, old};
    if (buckets->master->worker_count)
        visit_loops(buckets->master, &retirement->visit);
    else
        retired(retirement);
}

/* --- Reading the index --- */

static enum status get(struct ldb *db, const char *prefix, const char *name, struct buf *value)
{
    char key[sizeof KEY_SETTINGS + KEY_BUCKET_MAX];
    int len = snprintf(key, sizeof key, "%s%.*s", prefix, KEY_BUCKET_MAX, name);
    return ldb_get(db, key, (size_t)len, value);
}

/* Creates an entry. `copy` is NULL if the index has none. Returns NULL if MD5 is unavailable. */
static struct bucket_settings *entry_new(const char *name, const char *copy, bool outdated)
{
    struct setting_error error;
    unsigned char md5[MD5_SIZE];
    uint64_t generation;
    const char *json = copy ? settings_in_copy(copy, &generation) : "";
    if (md5_pair(name, strlen(name), json, strlen(json), md5))
        return NULL;

    struct bucket_settings *settings = settings_decode(name, json, strlen(json), &error);
    if (copy)
        settings->copy = xstrdup(copy);
    if (copy && settings->unknown)
        log_event(LOG_ERROR, "buckets",
                  "event=unreadable-settings bucket=\"%s\" error=\"%s\" advice=\"requests for this "
                  "bucket are refused; upgrade this master, or run 'larder rebuild'\"",
                  name, error.why);

    /* The entry's digest is 48 bits of the MD5 of its name and its copy. An entry without a copy
     * counts too. Otherwise a new shard, which has no copies either, would take the equal digests
     * to mean that the bucket has no settings. */
    for (unsigned i = 0; i < 6; i++)
        settings->digest |= (uint64_t)md5[i] << 8 * i;
    settings->digest &= ~(uint64_t)1; /* The list's digest stays odd, and so is never 0. */

    settings->outdated = outdated;
    settings->unknown |= outdated;
    return settings;
}

/* Adds a bucket to the list if the index has a copy of its settings or the record of their object.
 * Returns false only if the index cannot be read or MD5 is unavailable. */
static bool load_entry(const struct buckets *buckets, struct ldb *db, const char *name,
                       struct bucket_list *list)
{
    SCOPED_BUF copy = {}, record = {};
    struct record_view view;
    uint64_t generation = 0;

    enum status copy_st = get(db, INDEX_BUCKET, name, &copy);
    enum status record_st = get(db, KEY_SETTINGS, name, &record);
    if ((copy_st && copy_st != ST_NOT_FOUND) || (record_st && record_st != ST_NOT_FOUND))
        return false;
    if (copy_st && record_st)
        return true;

    /* The entry is outdated if the copy is missing, or was made from another generation. */
    (void)settings_in_copy(buf_text(&copy), &generation);
    bool outdated = copy_st != ST_OK;
    if (!outdated && !record_st && record.len)
        outdated =
            !record_view_decode(&view, record.data, record.len) && view.generation != generation;

    /* Reuse the parsed settings if the copy has not changed. */
    const struct bucket_settings *entry = buckets_find(buckets, name, strlen(name));
    bool same = entry && !entry->unknown && !outdated && strcmp(entry->copy, buf_text(&copy)) == 0;
    if (same)
        entry = bucket_settings_hold(entry);
    else
        entry = entry_new(name, copy_st ? NULL : buf_text(&copy), outdated);
    if (!entry)
        return false;

    list_add(list, entry);
    return true;
}

struct names {
    char (*list)[KEY_BUCKET_MAX + 1];
    size_t count, capacity;
};

/* Adds the names of the entries that start with `prefix`. */
static bool find_names(struct ldb *db, const char *prefix, struct names *names)
{
    size_t skip = strlen(prefix);
    struct ldb_iter *iter = ldb_iter_new(db);

    ldb_iter_seek(iter, prefix, skip);
    for (; ldb_iter_valid(iter); ldb_iter_next(iter)) {
        size_t len;
        const char *key = ldb_iter_key(iter, &len);
        if (len < skip || memcmp(key, prefix, skip) != 0)
            break;
        if (len == skip || len - skip > KEY_BUCKET_MAX)
            continue;

        names->list = grow_list(names->list, names->count, &names->capacity, sizeof *names->list);
        char *name = names->list[names->count++];
        memcpy(name, key + skip, len - skip);
        name[len - skip] = '\0';
    }

    bool ok = !ldb_iter_status(iter);
    ldb_iter_free(iter);
    return ok;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(a, b);
}

/* Reads the entries of all buckets, and the mark of a new shard. Returns NULL on failure. */
static struct bucket_list *load_all(const struct buckets *buckets, struct ldb *db)
{
    struct names names = {};
    SCOPED_BUF mark = {};
    enum status st = get(db, INDEX_BUCKET, "", &mark);
    bool ok = !st || st == ST_NOT_FOUND;
    if (ok)
        ok = find_names(db, INDEX_BUCKET, &names) && find_names(db, KEY_SETTINGS, &names);

    struct bucket_list *list = ok ? list_new(names.count) : NULL;
    if (list)
        list->incomplete = !st;

    /* A bucket that has both a copy and a record is named twice. */
    if (names.count)
        qsort(names.list, names.count, sizeof *names.list, compare_names);
    for (size_t i = 0; list && i < names.count; i++) {
        bool is_repeated = i && !strcmp(names.list[i], names.list[i - 1]);
        if (is_repeated)
            continue;
        if (!load_entry(buckets, db, names.list[i], list)) {
            list_free(list);
            list = NULL;
        }
    }

    free(names.list);
    return list;
}

/* Returns a copy of the current list in which one bucket has been read again, or NULL on
 * failure. */
static struct bucket_list *load_one(const struct buckets *buckets, struct ldb *db, const char *name)
{
    const struct bucket_list *old = buckets->list;
    struct bucket_list *list = list_new(old->count + 1);

    /* Share the old entries, except for that of this bucket. */
    size_t at = bucket_list_position(old, name, strlen(name));
    list->incomplete = old->incomplete;
    for (size_t i = 0; i < at; i++)
        list_add(list, bucket_settings_hold(old->entries[i]));
    if (!load_entry(buckets, db, name, list)) {
        list_free(list);
        return NULL;
    }
    for (size_t i = at; i < old->count; i++)
        if (strcmp(old->entries[i]->bucket, name) != 0)
            list_add(list, bucket_settings_hold(old->entries[i]));
    return list;
}

bool buckets_load(void *arg, struct ldb *db, const char *name)
{
    struct buckets *buckets = arg;
    bool one = name && *name && strlen(name) <= KEY_BUCKET_MAX && buckets->list != &unreadable;
    struct bucket_list *list;
    if (one)
        list = load_one(buckets, db, name);
    else
        list = load_all(buckets, db);
    if (!list)
        log_event(LOG_ERROR, "buckets",
                  "event=settings-not-loaded advice=\"requests for buckets are refused; check the "
                  "index disk\"");

    publish(buckets, list ? list : &unreadable);
    return list != NULL;
}

struct buckets *buckets_new(struct master *master)
{
    struct buckets *buckets = xcalloc(1, sizeof *buckets);
    buckets->master = master;
    buckets->list = &unreadable;
    return buckets;
}

void buckets_free(struct buckets *buckets)
{
    if (buckets)
        list_free(buckets->list);
    free(buckets);
}
