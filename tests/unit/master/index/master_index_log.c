/* Tests the index of a master in a cluster, with a real LevelDB and committer, and a fake log. */
#include "tests/unit/master/index/index_fixture.h"

#include <glob.h>

#include "common/format/entry.h"
#include "master/index/cache/record_cache.h"
#include "master/index/index_state.h"

/* --- The log --- */

static struct {
    enum status answer;
    unsigned appends;
    uint64_t first;    /* The first sequence number of the last append. */
    uint64_t next;     /* A term that begins during the append, or 0. */
    uint64_t applied;  /* The last sequence number that was reported as applied. */
    char volumes[256]; /* The reported names and values, each followed by a space. */
} fake;

static enum status fake_append(void *, uint64_t term, uint64_t first, uint32_t, const struct buf *)
{
    fake.appends++;
    fake.first = first;
    if (fake.next) {
        index_end_term(tested, term);
        index_begin_term(tested, fake.next);
    }
    return fake.answer;
}

static void fake_applied(void *, uint64_t sequence)
{
    fake.applied = sequence;
}

static void fake_volume(void *, const char *name, const char *value)
{
    size_t len = strlen(fake.volumes);
    (void)snprintf(fake.volumes + len, sizeof fake.volumes - len, "%s %s ", name, value);
}

static const struct index_log fake_log = {fake_append, fake_applied, fake_volume, NULL};

/* --- The index --- */

static void open_index(const struct index_log *log)
{
    const struct index_options options = {.path = path,
                                          .sync = true,
                                          .log = log,
                                          .record_cache_bytes = 2 << 20,
                                          .key_filter_bytes = 1 << 16};
    index_is_opened(&options);
}

static void reopen(const struct index_log *log)
{
    close_index();
    open_index(log);
}

static void setup(void)
{
    memset(&fake, 0, sizeof fake);
    place_is_made();
    open_index(&fake_log);
}

/* Reads a record as a flow does, to commit it later with another location. */
static void read_record(const char *name, struct record *rec)
{
    struct key key = key_of(name);
    ck_assert_int_eq(index_get_all(tested, &key, rec), ST_OK);
}

static enum status commit_record(const char *name, struct record *rec, const char *location)
{
    struct key key = key_of(name);
    struct commit commit;
    if (rec->state == KEY_ABSENT) {
        record_move(rec, KEY_PENDING);
        record_move(rec, KEY_LIVE);
    }
    ck_assert_int_eq(record_set_replicas(rec, &location, 1), ST_OK);
    begin_change(&commit);
    index_change_record(&commit.change, &key, rec);
    return commit_alone(&commit);
}

static enum status put(const char *name, const char *location)
{
    struct record rec;
    read_record(name, &rec);
    enum status st = commit_record(name, &rec, location);
    record_free(&rec);
    return st;
}

/* Returns the location of a key, or "" if it has none. */
static const char *location_of(const char *name)
{
    static char location[64];
    struct key key = key_of(name);
    struct record rec;
    enum status st = index_get(tested, &key, &rec);
    (void)snprintf(location, sizeof location, "%s",
                   st || !rec.location_count ? "" : rec.locations[0]);
    record_free(&rec);
    return location;
}

/* Applies another master's log entry, which has one operation. */
static enum status apply(uint64_t first, uint32_t count, const char *key, const char *value)
{
    struct buf ops = {};
    entry_add_op(&ops, "", key, strlen(key), value, value ? strlen(value) : 0);
    const struct entry entry = {
        .first = first, .count = count, .ops = buf_text(&ops), .ops_len = ops.len};
    enum status st = index_apply(tested, &entry);
    buf_free(&ops);
    return st;
}

TEST(a_change_is_applied_when_the_log_has_it)
{
    index_begin_term(tested, 5);
    ck_assert_int_eq(put("/a", "v1:1"), ST_OK);
    ck_assert_uint_eq(fake.first, 1);
    ck_assert_uint_eq(fake.applied, 1);
    ck_assert_uint_eq(index_sequence(tested), 1);
    ck_assert_str_eq(location_of("/a"), "v1:1");
}

TEST(nothing_is_taken_outside_of_a_term)
{
    ck_assert_int_eq(put("/a", "v1:1"), ST_NOT_LEADER);
    ck_assert_uint_eq(fake.appends, 0);
    ck_assert_str_eq(location_of("/a"), "");
}

/* Another master may have changed the key between the read and the commit. */
TEST(a_record_of_another_term_is_refused)
{
    struct record rec;
    for (unsigned before = 0; before < 2; before++) { /* read in no term; in an earlier one */
        if (before)
            index_begin_term(tested, 5);
        read_record("/a", &rec);
        index_end_term(tested, 5);
        index_begin_term(tested, 6);

        ck_assert_int_eq(commit_record("/a", &rec, "v1:1"), ST_NOT_LEADER);
        ck_assert_uint_eq(fake.appends, 0);

        index_end_term(tested, 6);
        record_free(&rec);
    }
}

TEST(what_is_unknown_ends_the_term)
{
    static const enum status ends[] = {ST_OUTCOME_UNKNOWN, ST_NOT_LEADER};
    for (size_t i = 0; i < 2; i++) {
        index_begin_term(tested, 5 + i);
        fake.answer = ends[i];
        ck_assert_int_eq(put("/a", "v1:1"), ends[i]);
        ck_assert_uint_eq(index_term(tested), 0);
        ck_assert_int_eq(put("/a", "v1:1"), ST_NOT_LEADER);
        ck_assert_str_eq(location_of("/a"), "");
    }
    ck_assert_uint_eq(fake.appends, 2);
}

/* The response to an append of the previous term arrives late. */
TEST(the_next_term_is_not_ended_with_the_last)
{
    static const enum status ends[] = {ST_OUTCOME_UNKNOWN, ST_NOT_LEADER};

    /* The old term's failure leaves the new term running. */
    for (size_t i = 0; i < 2; i++) {
        index_begin_term(tested, 5 + i);
        fake.answer = ends[i];
        fake.next = 6 + i;
        ck_assert_int_eq(put("/a", "v1:1"), ends[i]);
        ck_assert_uint_eq(index_term(tested), 6 + i);
    }

    /* Only the current term can be ended. */
    fake.answer = ST_OK;
    fake.next = 0;
    index_end_term(tested, 6);
    ck_assert_int_eq(put("/a", "v1:1"), ST_OK);
    index_end_term(tested, 7);
    ck_assert_uint_eq(index_term(tested), 0);
}

TEST(no_space_does_not_end_it)
{
    index_begin_term(tested, 5);
    fake.answer = ST_NO_SPACE;
    ck_assert_int_eq(put("/a", "v1:1"), ST_NO_SPACE);
    ck_assert_int_eq(index_health(tested), ST_NO_SPACE);
    fake.answer = ST_OK;
    ck_assert_int_eq(put("/a", "v1:1"), ST_OK);
    ck_assert_uint_eq(fake.first, 1); /* The sequence number was not used up. */
    ck_assert_int_eq(index_health(tested), ST_OK);
}

TEST(entries_are_applied_in_order_and_once)
{
    ck_assert_int_eq(apply(2, 1, "/a", "v2:1"), ST_CONFLICT);
    ck_assert_int_eq(apply(1, 3, "/a", "v1:1"), ST_OK);
    ck_assert_uint_eq(index_sequence(tested), 3);
    ck_assert_int_eq(apply(1, 3, "/a", "v9:1"), ST_OK); /* This was applied already. */
    ck_assert_str_eq(location_of("/a"), "v1:1");
    ck_assert_int_eq(apply(4, 1, "!vv1:1", "{}"), ST_OK);
    ck_assert_str_eq(fake.volumes, "v1:1 {} ");
    ck_assert_int_eq(apply(5, 1, "/a", NULL), ST_OK);
    ck_assert_str_eq(location_of("/a"), "");
    ck_assert_uint_eq(fake.applied, 5);
}

/* After a restart, the index continues from the last change that is known to be on the disk. */
TEST(it_goes_back_to_what_was_synced)
{
    uint64_t synced;
    ck_assert_int_eq(index_note_log(tested), ST_OK);
    ck_assert_int_eq(apply(1, 2, "/a", "v1:1"), ST_OK);
    ck_assert_int_eq(index_flush(tested, &synced), ST_OK);
    ck_assert_uint_eq(synced, 2);
    ck_assert_int_eq(apply(3, 2, "/a", "v2:1"), ST_OK);

    /* The restart forgets the change that was not synced. */
    reopen(&fake_log);
    ck_assert(index_follows_log(tested));
    ck_assert_uint_eq(index_recorded(tested), 4);
    ck_assert_uint_eq(index_sequence(tested), 2);

    /* The log can apply that change again. */
    ck_assert_int_eq(apply(3, 2, "/a", "v2:1"), ST_OK);
    ck_assert_uint_eq(index_sequence(tested), 4);
    ck_assert_str_eq(location_of("/a"), "v2:1");
}

/* Every few tables, however small, would make LevelDB rewrite a complete level. */
TEST(a_flush_creates_no_table)
{
    for (uint64_t i = 1, synced; i <= 10; i++) {
        ck_assert_int_eq(apply(i, 1, "/a", "v1:1"), ST_OK);
        ck_assert_int_eq(index_flush(tested, &synced), ST_OK);
        ck_assert_uint_eq(synced, i);
    }
    char tables[96];
    glob_t found;
    (void)snprintf(tables, sizeof tables, "%s/*.ldb", path);
    ck_assert_int_eq(glob(tables, 0, NULL, &found), GLOB_NOMATCH);
    globfree(&found);
}

TEST(one_that_is_used_alone_has_left_the_log)
{
    ck_assert_int_eq(index_note_log(tested), ST_OK);
    ck_assert_int_eq(apply(1, 1, "/a", "v1:1"), ST_OK);
    reopen(NULL);
    uint64_t alone = index_sequence(tested);
    ck_assert_uint_gt(alone, 1); /* It skips the numbers that the log may have used. */
    ck_assert_int_eq(put("/a", "v2:1"), ST_OK);
    reopen(&fake_log);
    ck_assert(!index_follows_log(tested));
    ck_assert_uint_eq(index_sequence(tested), alone + 1);
}

/* Copies the index before anything is applied, which is what a power loss leaves without a sync.
 * Nothing is written meanwhile, so the files are intact. */
static void copy_index(const char *to)
{
    char command[256];
    (void)snprintf(command, sizeof command, "cp -r %s %s", path, to);
    ck_assert_int_eq(system(command), 0); /* NOLINT(cert-env33-c) */
}

TEST(numbers_of_the_log_are_not_given_again_by_one_alone)
{
    char copy[96];
    (void)snprintf(copy, sizeof copy, "%s/copy", dir);
    reopen(NULL);
    ck_assert_int_eq(put("/a", "v1:1"), ST_OK);
    uint64_t closed = index_sequence(tested);

    reopen(&fake_log); /* The index was closed cleanly. */
    ck_assert_int_eq(index_note_log(tested), ST_OK);
    copy_index(copy);
    for (uint64_t i = 1; i <= 9; i++)
        ck_assert_int_eq(apply(closed + i, 1, "/b", "v1:1"), ST_OK);

    /* Return to the copy, as if the log's changes had been lost. */
    close_index();
    ck_assert_int_eq(ldb_destroy(path), ST_OK);
    (void)rmdir(path);
    ck_assert_int_eq(rename(copy, path), 0);

    /* Without the log, the index skips the numbers that the log has used. */
    open_index(NULL);
    ck_assert_uint_gt(index_sequence(tested), closed + 9);
}

TEST(a_blank_one_becomes_that_of_a_store)
{
    static const char id[] = "0123456789abcdef0123456789abcdef";
    char its[IDENTITY_SIZE + 1];

    ck_assert(index_is_blank(tested));
    ck_assert_int_eq(index_adopt(tested, "too short", 1), ST_CORRUPT);
    ck_assert_int_eq(index_adopt(tested, id, 77), ST_OK);

    /* The adopted ID and creation time survive a restart. */
    reopen(&fake_log);
    index_id(tested, its);
    ck_assert_str_eq(its, id);
    ck_assert_uint_eq(index_created_ms(tested), 77);
    ck_assert(index_follows_log(tested));

    /* After its first change, the index is no longer blank. */
    ck_assert_int_eq(apply(1, 1, "/a", "v1:1"), ST_OK);
    ck_assert_int_eq(index_flush(tested, &(uint64_t){0}), ST_OK);
    reopen(&fake_log);
    ck_assert(!index_is_blank(tested));
}

/* Reads a key as a GET does, which caches the record. */
static enum status look(const char *name)
{
    struct key key = key_of(name);
    struct buf text = {};
    struct record_view view;
    struct record_cache_ticket ticket;
    enum status st = index_get_view(tested, &key, &text, &view, &ticket);
    if (!st)
        index_cache_view(tested, &key, &view, &ticket);
    buf_free(&text);
    return st;
}

static uint64_t known(void)
{
    uint64_t hits;
    uint64_t misses;
    uint64_t keys;
    index_cache_counters(tested, &hits, &misses, &keys);
    return keys;
}

static enum status put_an_empty_one(void *, const char *directory)
{
    return ldb_destroy(directory);
}

/* Returns whether the filter rules out a missing key. */
static bool is_told_by_the_filter(void)
{
    return key_filter_lacks(tested->key_filter, "/no", 3);
}

TEST(another_one_in_its_place_is_read)
{
    ck_assert_int_eq(apply(1, 1, "/a", "v1:1"), ST_OK);
    key_filter_complete(tested->key_filter); /* index_warm() does this too. */
    ck_assert(is_told_by_the_filter());
    for (unsigned i = 0; i < 3; i++)
        ck_assert_int_eq(look("/a"), ST_OK);
    ck_assert_uint_eq(known(), 1);

    /* A replacement discards the key filter, the cache and the sequence number. */
    ck_assert_int_eq(index_replace(tested, put_an_empty_one, NULL), ST_OK);
    ck_assert(!is_told_by_the_filter());
    ck_assert_uint_eq(known(), 0);
    ck_assert_int_eq(look("/a"), ST_NOT_FOUND);
    ck_assert_uint_eq(index_sequence(tested), 0);

    /* The new index accepts changes. */
    ck_assert_int_eq(apply(1, 1, "/a", "v1:1"), ST_OK);
    ck_assert_int_eq(look("/a"), ST_OK);
    ck_assert_int_eq(apply(2, 1, "/a", NULL), ST_OK); /* A log entry also invalidates the cache. */
    ck_assert_int_eq(look("/a"), ST_NOT_FOUND);
}

/* A follower can miss the end of a reconciliation, and then catch up from a checkpoint. */
TEST(the_mark_goes_with_the_replaced_index)
{
    struct commit commit;
    reopen(NULL);
    begin_change(&commit);
    index_change_restored(&commit.change, true);
    ck_assert_int_eq(commit_alone(&commit), ST_OK);
    reopen(&fake_log);
    ck_assert(index_restored(tested));
    ck_assert_int_eq(index_replace(tested, put_an_empty_one, NULL), ST_OK);
    ck_assert(!index_restored(tested));
}

TEST(digests_are_of_what_is_in_it)
{
    char one[MD5_HEX + 1];
    char two[MD5_HEX + 1];
    uint64_t sequence;
    uint64_t keys;

    ck_assert_int_eq(apply(1, 1, "/a", "v1:1"), ST_OK);
    ck_assert_int_eq(apply(2, 1, "/b", "v1:1"), ST_OK);
    ck_assert_int_eq(index_digest(tested, &sequence, &keys, one), ST_OK);
    ck_assert_uint_eq(sequence, 2);
    ck_assert_uint_eq(keys, 2);

    ck_assert_int_eq(apply(3, 1, "/b", "v1:1"),
                     ST_OK); /* A repeat changes only the sequence number. */
    ck_assert_int_eq(index_digest(tested, &sequence, &keys, two), ST_OK);
    ck_assert_uint_eq(sequence, 3);
    ck_assert_str_eq(one, two);

    /* Another location changes the digest. */
    ck_assert_int_eq(apply(4, 1, "/b", "v2:1"), ST_OK);
    ck_assert_int_eq(index_digest(tested, &sequence, &keys, two), ST_OK);
    ck_assert_str_ne(one, two);
}

int main(void)
{
    return run_tests_with_fixture(setup, place_is_removed);
}
