/*
 * A fake index that holds one key. The test decides when each commit completes and whether it
 * fails. The stored text is what a restarted master would find.
 */
#pragma once

#include "common/base/buf.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/record.h"
#include "master/index/cache/record_cache.h"
#include "master/index/index.h"
#include "master/index/index_later.h"
#include "master/webhooks/enqueue.h"
#include "tests/flow/fakes/fake_base.h"
#include "tests/flow/fakes/fake_prefetch.h"

struct index {
    char unused;
};

static struct {
    /* The key's two entries, or "" for one that does not exist. */
    char value[4096], work[128 * 1024];
    struct index_change *pending; /* The commit in progress. */
    char event[64];               /* The last event, or "". */
    unsigned commits;             /* The number of commits so far. */
    unsigned fail_at;             /* The commit that fails, counted from 1, or 0 for none. */
    enum status fail_with;
    enum status health;
    bool has_hidden_write; /* A successful commit clears this flag. */
    bool restored;
    enum status read_fails;
    unsigned kept; /* The number of index_cache_view() calls. */
    bool knows;    /* Reads count as cache hits, with `memo`. */
    uint64_t memo;
    const struct meta *meta;
    bool meta_is_of_version; /* Only version keys have `meta`. */
    /* If `version` is set, every version key has these two entries. Their lines end with '\n'. */
    const char *version, *version_work;
} fake_index;

/* Resets the index to the given entries. The lines of `work` end with ';'. */
static inline void index_holds(const char *value, const char *work)
{
    memset(&fake_index, 0, sizeof fake_index);
    (void)snprintf(fake_index.value, sizeof fake_index.value, "%s", value);
    (void)snprintf(fake_index.work, sizeof fake_index.work, "%s", work);
}

#define ck_index(expected_value, expected_work)                                                    \
    do {                                                                                           \
        ck_assert_str_eq(fake_index.value, expected_value);                                        \
        ck_assert_str_eq(fake_index.work, expected_work);                                          \
    } while (0)

/* Converts between newlines and the ';' that ends lines in tests. */
static inline void swap_ends(char *text, char from, char to)
{
    for (; *text; text++)
        *text = *text == from ? to : *text;
}

static inline enum status read_index(struct record *rec, bool with_work)
{
    char work[sizeof fake_index.work];
    memcpy(work, fake_index.work, sizeof work);
    swap_ends(work, ';', '\n');
    record_init(rec);
    if (fake_index.read_fails)
        return fake_index.read_fails;
    const char *value = fake_index.value[0] ? fake_index.value : NULL;
    bool has_work = with_work && work[0];
    return record_decode(rec, value, strlen(fake_index.value), has_work ? work : NULL,
                         strlen(work));
}

static inline enum status read_key(const struct key *key, struct record *rec, bool with_work)
{
    const char *value = fake_index.version, *work = with_work ? fake_index.version_work : NULL;
    if (!value || !key_is_internal(key->bytes, key->len))
        return read_index(rec, with_work);
    record_init(rec);
    return record_decode(rec, *value ? value : NULL, strlen(value), work, work ? strlen(work) : 0);
}

/* The fake is a single master. */
uint64_t index_reading_term(struct index *)
{
    return 0;
}

enum status index_get(struct index *, const struct key *key, struct record *rec)
{
    enum status st = read_key(key, rec, false);
    return !st && rec->state == KEY_ABSENT ? ST_NOT_FOUND : st;
}

enum status index_get_view(struct index *, const struct key *, struct buf *text,
                           struct record_view *view, struct record_cache_ticket *ticket)
{
    *ticket = (struct record_cache_ticket){
        .time = 1, .found = fake_index.knows, .memo = fake_index.knows ? fake_index.memo : 0};
    buf_clear(text);
    buf_adds(text, fake_index.value);
    if (fake_index.read_fails || !fake_index.value[0])
        return fake_index.read_fails ? fake_index.read_fails : ST_NOT_FOUND;
    return record_view_decode(view, text->data, text->len);
}

void index_cache_view(struct index *, const struct key *, const struct record_view *view,
                      const struct record_cache_ticket *ticket)
{
    ck_assert_uint_eq(ticket->time, 1);
    fake_index.memo = fake_index.knows ? ticket->memo : 0;
    ck_assert_int_ne(view->state, KEY_ABSENT);
    fake_index.kept++;
}

enum status index_get_all(struct index *, const struct key *key, struct record *rec)
{
    enum status st = read_key(key, rec, true);
    rec->inherited = record_violations(rec, key);
    rec->term = fake_index.has_hidden_write ? INDEX_NO_TERM : 0;
    return st;
}

void index_change_begin(struct index_change *change, struct loop *,
                        void (*committed)(void *arg, enum status st), void *arg)
{
    ck_assert_ptr_ne(change, fake_index.pending);
    buf_clear(&change->ops);
    fake_index.event[0] = 0;
    change->lazy = false;
    change->committed = committed;
    change->arg = arg;
}

/* Stores both parts, each followed by a NUL. A record that the real index would refuse fails the
 * test. */
void index_change_record(struct index_change *change, const struct key *key,
                         const struct record *rec)
{
    ck_assert_msg(record_check(rec, key), "the record violates invariants (bits %#x)",
                  record_violations(rec, key));
    bool there = record_encode(rec, key, &change->ops);
    buf_addc(&change->ops, 0);
    there = record_encode_work(rec, &change->ops) || there;
    buf_addc(&change->ops, 0);
    (void)there;
}

/* Unless a test sets `meta`, the fake has none, like an index from minikeyvalue. */
enum status index_get_meta(struct index *, const struct key *key, const struct record *,
                           struct buf *, struct meta *meta)
{
    if (!fake_index.meta ||
        (fake_index.meta_is_of_version && !key_is_internal(key->bytes, key->len)))
        return ST_NOT_FOUND;
    *meta = *fake_index.meta;
    return ST_OK;
}

void index_change_meta(struct index_change *change, const struct key *, const struct record *,
                       const struct meta *meta)
{
    if (meta && fake_index.meta_is_of_version)
        buf_adds(&change->ops, meta->headers);
}

/* Records the event at once, so that a test can see which commit it belongs to. */
void index_change_event(struct index_change *, enum changes_event event, const struct key *,
                        uint64_t size, const char *md5)
{
    static const char *const words[] = {"put",  "overwrite", "delete", "unlink",
                                        "mark", "hashed",    "reset"};
    (void)md5;
    snprintf(fake_index.event, sizeof fake_index.event, "%s:%llu", words[event],
             (unsigned long long)size);
}

/* No bucket has notification rules. */
enum status webhooks_enqueue(const struct master *, struct index_change *,
                             const struct object_event *)
{
    return ST_OK;
}

void index_change_free(struct index_change *change)
{
    ck_assert_ptr_ne(change, fake_index.pending); /* The commit is still in progress. */
    buf_free(&change->ops);
}

bool index_is_inherited_intent(const struct index *, const struct key *, const struct record *,
                               const struct garbage_entry *)
{
    return false;
}

bool index_write_failed(struct index *)
{
    return fake_index.health != ST_OK;
}

enum status index_health(struct index *)
{
    return fake_index.health;
}

uint64_t index_restored_made_ms(const struct index *)
{
    return 0;
}

bool index_outdated(const struct index *)
{
    return false;
}

bool index_restored(const struct index *)
{
    return fake_index.restored;
}

void index_commit(struct index *, struct index_change *change)
{
    ck_assert_ptr_null(fake_index.pending);
    fake_index.pending = change;
    note("%s", change->lazy ? "commit-lazy" : "commit");
}

void index_commit_later(struct index *, struct index_change *change)
{
    ck_assert_ptr_null(fake_index.pending);
    fake_index.pending = change;
    note("commit-later");
}

void index_hurry(struct index *)
{
    note("hurry");
}

/* Completes the pending commit. */
static inline void index_commits(void)
{
    struct index_change *change = fake_index.pending;
    ck_assert_ptr_nonnull(change);
    enum status st = ST_OK;
    if (++fake_index.commits == fake_index.fail_at)
        st = fake_index.fail_with;
    if (!st && change->ops.len) {
        const char *work = change->ops.data + strlen(change->ops.data) + 1;
        (void)snprintf(fake_index.value, sizeof fake_index.value, "%s", change->ops.data);
        (void)snprintf(fake_index.work, sizeof fake_index.work, "%s", work);
        swap_ends(fake_index.work, '\n', ';');
    }
    fake_index.has_hidden_write = fake_index.has_hidden_write && st;
    fake_index.pending = NULL;
    change->committed(change->arg, st);
}
