/* The index over a real LevelDB, with a real loop and committer. */
#include <errno.h>
#include <stdcountof.h>

#include "master/index/index_later.h"
#include "tests/unit/master/index/index_fixture.h"

static struct index_options options(void)
{
    return (struct index_options){.path = path, .sync = true};
}

static void open_index(void)
{
    struct index_options as = options();
    index_is_opened(&as);
}

static void setup(void)
{
    place_is_made();
    open_index();
}

/* Prepares a change that is committed later, together with others. */
static void fill(struct commit *commit, const char *name, const char *value)
{
    begin_change(commit);
    add_record(commit, name, value, "");
}

/* Returns whether the key exists with exactly these locations. */
static bool is_at(const char *name, const char *location)
{
    struct key key = key_of(name);
    struct record rec;
    enum status st = index_get(tested, &key, &rec);
    bool same = st == ST_OK && rec.location_count == 1 && strcmp(rec.locations[0], location) == 0;
    record_free(&rec);
    return same;
}

TEST(what_was_committed_is_read)
{
    struct key key = key_of("/a");
    struct record rec;

    ck_assert_int_eq(index_get(tested, &key, &rec), ST_NOT_FOUND);
    ck_assert_int_eq(index_get_all(tested, &key, &rec), ST_OK);
    ck_assert_int_eq(rec.state, KEY_ABSENT);

    /* A key that has only work is pending. */
    ck_assert_int_eq(save("/a", "", "W1\ngarbage 5 larder v:1\n"), ST_OK);
    ck_assert_int_eq(index_get(tested, &key, &rec), ST_NOT_FOUND); /* The key is not visible. */
    ck_assert_int_eq(index_get_all(tested, &key, &rec), ST_OK);
    ck_assert_int_eq(rec.state, KEY_PENDING);
    ck_assert_uint_eq(rec.garbage.count, 1);
    record_free(&rec);

    ck_assert_int_eq(save("/a", "L1 live 5 larder - v:1", ""), ST_OK);
    ck_assert_int_eq(index_get_all(tested, &key, &rec), ST_OK);
    ck_assert_int_eq(rec.state, KEY_LIVE);
    ck_assert_uint_eq(rec.garbage.count, 0); /* Both entries were replaced. */
    record_free(&rec);

    /* Empty entries remove the key. */
    ck_assert_int_eq(save("/a", "", ""), ST_OK);
    ck_assert_int_eq(index_get(tested, &key, &rec), ST_NOT_FOUND);
}

TEST(it_is_there_after_a_restart)
{
    char id[IDENTITY_SIZE + 1];
    char again[IDENTITY_SIZE + 1];
    index_id(tested, id);
    ck_assert_uint_eq(strlen(id), 32);
    ck_assert_int_eq(save("/a", "v:1", ""), ST_OK);
    ck_assert_int_eq(save("/b", "", "W1\ntombstone 3\n"), ST_OK);
    uint64_t sequence = index_sequence(tested);

    /* The index keeps its records, its ID and its sequence number. */
    close_index();
    open_index();
    ck_assert(is_at("/a", "v:1"));
    index_id(tested, again);
    ck_assert_str_eq(again, id);
    ck_assert_uint_eq(index_sequence(tested), sequence);

    ck_assert_int_eq(save("/c", "v:2", ""), ST_OK);
    ck_assert_uint_eq(index_sequence(tested), sequence + 1);
}

TEST(commits_share_their_syncs)
{
    enum { MANY = 2000 };
    struct commit *commits = calloc(MANY, sizeof *commits);
    char name[32];
    uint64_t changes;
    uint64_t writes;
    ck_assert_ptr_nonnull(commits);

    outstanding = MANY;
    for (int i = 0; i < MANY; i++) {
        (void)snprintf(name, sizeof name, "/key/%04d", i);
        fill(&commits[i], name, "v:1");
        index_commit(tested, &commits[i].change);
        ck_assert_uint_eq(commits[i].answers, 0);
    }
    wait_for_commits();

    /* Every change gets one successful response, and is readable. */
    for (int i = 0; i < MANY; i++) {
        ck_assert_uint_eq(commits[i].answers, 1);
        ck_assert_int_eq(commits[i].st, ST_OK);
        (void)snprintf(name, sizeof name, "/key/%04d", i);
        ck_assert(is_at(name, "v:1"));
        index_change_free(&commits[i].change);
    }

    /* The changes needed fewer writes than one each. */
    index_counters(tested, &changes, &writes);
    ck_assert_uint_eq(changes, MANY);
    ck_assert_uint_lt(writes, MANY);
    ck_assert_uint_eq(index_sequence(tested), MANY);
    ck_assert_uint_eq(index_queued(tested), 0);
    free(commits);
}

/* The wait ends after a timeout, with another change, on request, or when the index closes. */
LOOP_TEST(a_change_that_may_wait_is_committed, 4)
{
    struct commit commit;
    fill(&commit, "/a", "v:1");
    outstanding = 1;
    index_commit_later(tested, &commit.change);

    if (_i == 1) {
        struct commit next;
        fill(&next, "/a", "v:2");
        outstanding++;
        index_commit(tested, &next.change);
        wait_for_commits();
        index_change_free(&next.change);
    } else if (_i == 2) {
        index_await_later(tested);
        ck_assert(is_at("/a", "v:1"));
    } else if (_i == 3) {
        close_index();
        open_index();
    }

    if (outstanding)
        wait_for_commits();
    ck_assert_int_eq(commit.st, ST_OK);
    ck_assert(is_at("/a", _i == 1 ? "v:2" : "v:1"));
    index_change_free(&commit.change);
}

/* Closing the index commits what is queued. The callbacks run in the loop's next iteration. */
TEST(closing_commits_what_is_queued)
{
    struct commit commit;
    fill(&commit, "/a", "v:1");
    commit.change.lazy = true;
    outstanding = 1;
    index_commit(tested, &commit.change);
    close_index();
    wait_for_commits();
    ck_assert_int_eq(commit.st, ST_OK);
    index_change_free(&commit.change);
    open_index();
    ck_assert(is_at("/a", "v:1"));
}

TEST(a_refused_change_fails_alone)
{
    struct commit bad;
    struct commit good;
    fill(&bad, "/a", "v:1");
    bad.change.refusal = ST_INTERNAL;
    fill(&good, "/b", "v:1");

    outstanding = 2;
    index_commit(tested, &bad.change);
    index_commit(tested, &good.change);
    wait_for_commits();

    ck_assert_int_eq(bad.st, ST_INTERNAL);
    ck_assert_int_eq(good.st, ST_OK);
    ck_assert(!is_at("/a", "v:1"));
    index_change_free(&bad.change);
    index_change_free(&good.change);
}

TEST(below_the_reserve_nothing_is_written)
{
    ck_assert_int_eq(save("/a", "v:1", ""), ST_OK);
    close_index();
    struct index_options as = options();
    as.reserve_bytes = UINT64_MAX;
    index_is_opened(&as);

    /* A write fails if the disk has less free space than the reserve. */
    ck_assert_int_eq(save("/a", "v:2", ""), ST_NO_SPACE);
    ck_assert_int_eq(index_health(tested), ST_NO_SPACE);
    ck_assert(is_at("/a", "v:1")); /* Reads still work. */

    close_index();
    open_index(); /* There is free space again. */
    ck_assert(is_at("/a", "v:1"));
    ck_assert_int_eq(save("/a", "v:2", ""), ST_OK);
    ck_assert_int_eq(index_health(tested), ST_OK);
    ck_assert(is_at("/a", "v:2"));
}

TEST(a_second_one_is_refused)
{
    struct index *second = NULL;
    struct index_options as = options();
    ck_assert_int_eq(index_open(&second, &as), ST_LOCKED);
    ck_assert_int_eq(save("/a", "v:1", ""), ST_OK); /* The first index is not affected. */
    as.path = "/proc/no-such-place/db";
    ck_assert_int_ne(index_open(&second, &as), ST_OK);
}

TEST(damage_is_no_absence)
{
    struct ldb *db;
    struct ldb_options as = {};
    struct ldb_batch *batch = ldb_batch_new();
    close_index();

    ck_assert_int_eq(ldb_open(&db, path, &as, NULL), ST_OK);
    ldb_batch_put(batch, "/a", 2, "L1 garbled", 10);
    ldb_batch_put(batch, "/b", 2, "v:1", 3);
    ldb_batch_put(batch, "!w/b", 4, "garbled", 7);
    ck_assert_int_eq(ldb_write(db, batch, true, NULL), ST_OK);
    ldb_batch_free(batch);
    ldb_close(db);
    open_index();

    /* A corrupt record is an error, and not a missing key. */
    struct key key = key_of("/a");
    struct record rec;
    ck_assert_int_eq(index_get(tested, &key, &rec), ST_CORRUPT);

    /* A corrupt work entry fails only a read that asks for the work. */
    key = key_of("/b");
    ck_assert_int_eq(index_get(tested, &key, &rec), ST_OK);
    record_free(&rec);
    ck_assert_int_eq(index_get_all(tested, &key, &rec), ST_CORRUPT);
}

/* --- Scans --- */

static char seen[256];
static int stop_after;

static bool see(const char *key, size_t len)
{
    size_t at = strlen(seen);
    (void)snprintf(seen + at, sizeof seen - at, "%.*s ", (int)len, key);
    return --stop_after != 0;
}

static bool see_key(void *, const char *key, size_t len, const struct record *rec)
{
    ck_assert_uint_eq(rec->location_count, 1);
    return see(key, len);
}

static bool see_work(void *, const char *key, size_t len, const struct record *)
{
    return see(key, len);
}

static bool see_volume(void *, const char *name, const char *value)
{
    size_t at = strlen(seen);
    (void)snprintf(seen + at, sizeof seen - at, "%s=%s ", name, value);
    return true;
}

static bool see_state(void *, const char *key, size_t len, enum key_state state)
{
    ck_assert_int_eq(state, KEY_LIVE);
    return see(key, len);
}

/* Returns the keys that a scan sees. It stops after `most` keys, unless that is 0. */
static const char *scan(const char *prefix, const char *start, int most)
{
    struct buf as = {};
    struct buf from = {};
    buf_adds(&as, prefix);
    buf_adds(&from, start);
    seen[0] = 0;
    stop_after = most;
    ck_assert_int_eq(index_scan(tested, &as, &from, see_key, NULL), ST_OK);
    char first[sizeof seen];
    memcpy(first, seen, sizeof seen);
    seen[0] = 0;
    stop_after = most;
    ck_assert_int_eq(index_scan_states(tested, &as, &from, 1, see_state, NULL), ST_OK);
    ck_assert_str_eq(seen, first);
    buf_free(&as);
    buf_free(&from);
    return seen;
}

static const char *scan_work(const char *start, int most)
{
    struct buf from = {};
    buf_adds(&from, start);
    seen[0] = 0;
    stop_after = most;
    ck_assert_int_eq(index_scan_work(tested, &from, see_work, NULL), ST_OK);
    buf_free(&from);
    return seen;
}

TEST(scans_begin_and_end_where_they_should)
{
    static const char *const names[] = {"/a", "/b/1", "/b/2", "/b/21", "/b/3", "/b0", "/c"};
    for (size_t i = 0; i < countof(names); i++)
        ck_assert_int_eq(save(names[i], "v:1", ""), ST_OK);
    ck_assert_int_eq(save("/b/0", "", "W1\ngarbage 1 larder v:1\n"), ST_OK);

    /* A scan lists the visible keys that have its prefix. */
    ck_assert_str_eq(scan("", "", 0), "/a /b/1 /b/2 /b/21 /b/3 /b0 /c ");
    ck_assert_str_eq(scan("/", "", 0), "/a /b/1 /b/2 /b/21 /b/3 /b0 /c ");
    ck_assert_str_eq(scan("/b/", "", 0), "/b/1 /b/2 /b/21 /b/3 ");
    ck_assert_str_eq(scan("/b/2", "", 0), "/b/2 /b/21 ");

    /* It begins at the first key that is not before its start. */
    ck_assert_str_eq(scan("/b/", "/b/2", 0), "/b/2 /b/21 /b/3 ");
    ck_assert_str_eq(scan("/b/", "/b/20", 0), "/b/21 /b/3 ");
    ck_assert_str_eq(scan("/b/", "/b/3x", 0), "");
    ck_assert_str_eq(scan("/b/", "/c", 0), "");

    /* A start before the prefix skips nothing. */
    ck_assert_str_eq(scan("/b/", "/a", 0), "/b/1 /b/2 /b/21 /b/3 ");
    /* It is longer, but sorts earlier. */
    ck_assert_str_eq(scan("/b/", "/azzz", 0), "/b/1 /b/2 /b/21 /b/3 ");
    ck_assert_str_eq(scan("/b/", "/b", 0), "/b/1 /b/2 /b/21 /b/3 ");

    /* It stops at its limit, and may find nothing. */
    ck_assert_str_eq(scan("", "/b/2", 2), "/b/2 /b/21 ");
    ck_assert_str_eq(scan("/none", "", 0), "");
}

TEST(work_is_found)
{
    ck_assert_int_eq(save("/a", "v:1", "W1\nfew\n"), ST_OK);
    ck_assert_int_eq(save("/b", "v:1", ""), ST_OK);
    ck_assert_int_eq(save("/c", "", "W1\ntombstone 4\n"), ST_OK);
    ck_assert_int_eq(save("/d", "", "W1\ngarbage 1 larder v:1\n"), ST_OK);
    ck_assert_str_eq(scan_work("", 0), "/a /c /d ");
    ck_assert_str_eq(scan_work("/b", 0), "/c /d ");
    ck_assert_str_eq(scan_work("/c", 1), "/c ");
    ck_assert_int_eq(save("/c", "", ""), ST_OK);
    close_index();
    open_index();
    ck_assert_str_eq(scan_work("", 0), "/a /d ");
}

static enum status save_volume(const char *name, const char *value)
{
    struct commit commit;
    begin_change(&commit);
    index_change_volume(&commit.change, name, value);
    return commit_alone(&commit);
}

TEST(volumes_are_kept)
{
    ck_assert_int_eq(save_volume("b:1/x", "{}"), ST_OK);
    ck_assert_int_eq(save_volume("a:1", "{\"id\":\"1\"}"), ST_OK);
    ck_assert_int_eq(save_volume("a:1", "{\"id\":\"2\"}"), ST_OK);
    ck_assert_int_eq(save("/a", "v:1", "W1\nfew\n"), ST_OK);
    close_index();
    open_index();
    seen[0] = 0;
    ck_assert_int_eq(index_scan_volumes(tested, see_volume, NULL), ST_OK);
    ck_assert_str_eq(seen, "a:1={\"id\":\"2\"} b:1/x={} ");
    ck_assert_str_eq(scan("", "", 0), "/a "); /* Those entries are not keys. */
}

/* --- A write that fails halfway --- */

TEST(after_a_failed_write_the_database_is_opened_anew)
{
    static char big[256 * 1024];
    memset(big, 'x', sizeof big - 1);
    ck_assert_int_eq(save("/a", "v:1", ""), ST_OK);

    /* A write beyond the file size limit fails. */
    limit_files(128UL * 1024);
    ck_assert_int_ne(save_volume("big:1", big), ST_OK);
    ck_assert_int_ne(index_health(tested), ST_OK);
    ck_assert(is_at("/a", "v:1")); /* Reads still work. */

    /* The next write reopens the database, and succeeds. */
    ck_assert_int_eq(save("/a", "v:2", ""), ST_OK);
    ck_assert_int_eq(index_health(tested), ST_OK);

    limit_files(0);
    ck_assert_int_eq(save("/b", "v:1", ""), ST_OK);
    close_index();
    open_index(); /* Writes after a torn entry in the same log would be lost now. */
    ck_assert(is_at("/a", "v:2") && is_at("/b", "v:1"));

    /* The failed write has left nothing. */
    seen[0] = 0;
    ck_assert_int_eq(index_scan_volumes(tested, see_volume, NULL), ST_OK);
    ck_assert_str_eq(seen, "");
}

static atomic_bool next_sync_fails;

/* Replaces the C library's function for LevelDB. */
// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name)
int fdatasync(int fd)
{
    if (!atomic_exchange(&next_sync_fails, false))
        return fsync(fd);
    errno = EIO;
    return -1;
}
// NOLINTEND(readability-inconsistent-declaration-parameter-name)

/* If the write appeared later, the next edit of the key would start from the old record, and so
 * undo a write that clients may have read. */
TEST(a_write_whose_sync_fails_does_not_appear_later)
{
    ck_assert_int_eq(save("/a", "v:1", ""), ST_OK);
    next_sync_fails = true;
    ck_assert_int_eq(save("/a", "v:2", ""), ST_IO);
    const char *seen_first = is_at("/a", "v:2") ? "v:2" : "v:1";
    ck_assert_int_eq(save("/b", "v:1", ""), ST_OK);
    ck_assert(is_at("/a", seen_first));
    close_index();
    open_index();
    ck_assert(is_at("/a", seen_first) && is_at("/b", "v:1"));
}

/* In the middle of a scan, one write fails, and the next write reopens the database. */
static bool write_meanwhile(void *arg, const char *, size_t, const struct record *)
{
    static char big[256 * 1024];
    unsigned *keys = arg;
    if (++*keys != 1)
        return true;
    memset(big, 'x', sizeof big - 1);
    limit_files(128UL * 1024);
    ck_assert_int_ne(save_volume("big:1", big), ST_OK);
    limit_files(0);
    ck_assert_int_eq(save("/later", "v:2", ""), ST_OK);
    ck_assert(is_at("/later", "v:2"));
    return true;
}

TEST(a_scan_holds_up_nobody)
{
    enum { KEYS = 300 }; /* These take several pages. */
    const struct buf all = {};
    char name[32];
    unsigned keys = 0;
    for (int i = 0; i < KEYS; i++) {
        (void)snprintf(name, sizeof name, "/key/%d", i);
        ck_assert_int_eq(save(name, "v:1", ""), ST_OK);
    }
    ck_assert_int_eq(index_scan(tested, &all, &all, write_meanwhile, &keys), ST_OK);
    ck_assert_uint_eq(keys, KEYS + 1); /* The new key sorts after the first page. */
}

int main(void)
{
    return run_tests_with_fixture(setup, place_is_removed);
}
