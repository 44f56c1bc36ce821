/*
 * Tests that the index refuses records that violate the invariants in record.h.
 *
 * 1. A LIVE or UNLINKED record has at least one replica.
 * 2. A record in any other state has none.
 * 3. No current file is on the garbage list, which names the files to remove.
 * 4. No tombstone, which marks generations (versions) as deleted, covers the current generation.
 * 5. The manifest of the current fragments has the record's MD5, and one for each fragment.
 *
 * save(KEY, RECORD, WORK) commits one key. The record is a location such as "a:1", which means
 * generation 0, or "L1 STATE GENERATION NAMING MD5 LOCATION". The work has lines such as "garbage
 * GENERATION NAMING LOCATION". The naming is the style of the file's name: minikeyvalue's (mkv) or
 * larder's.
 */
#include "common/base/buf.h"
#include "tests/unit/master/index/index_fixture.h"
#include "tests/unit/rows.h"

#define KEY "/k"

static void open_index(void)
{
    index_is_opened(&(struct index_options){.path = path});
}

static void setup(void)
{
    place_is_made();
    open_index();
}

static enum status commit_record(const struct record *rec)
{
    struct key key = key_of(KEY);
    struct commit commit;
    begin_change(&commit);
    index_change_record(&commit.change, &key, rec);
    return commit_alone(&commit);
}

static void read_record(struct record *rec)
{
    struct key key = key_of(KEY);
    ck_assert_int_eq(index_get_all(tested, &key, rec), ST_OK);
}

/* Any write changes the sequence number, and any change of the content changes the digest. */
struct index_summary {
    uint64_t sequence;
    char digest[MD5_HEX + 1];
};

static struct index_summary summarize_index(void)
{
    struct index_summary summary;
    uint64_t keys;
    ck_assert_int_eq(index_digest(tested, &summary.sequence, &keys, summary.digest), ST_OK);
    return summary;
}

/* Stores a live object of generation 5 with a replica at a:1, and reads its record. */
static void store_and_read_valid_record(struct record *rec)
{
    ck_assert_int_eq(save(KEY, "L1 live 5 larder - a:1", ""), ST_OK);
    read_record(rec);
}

/* Adds the record to the change, and checks that this logs a violation of `invariant`. */
static void add_and_expect_log(struct commit *commit, const struct record *rec, unsigned invariant)
{
    struct key key = key_of(KEY);
    FILE *log = tmpfile();
    int real_stderr = dup(STDERR_FILENO);
    ck_assert_int_ge(dup2(fileno(log), STDERR_FILENO), 0);
    log_set_level(LOG_ERROR);

    index_change_record(&commit->change, &key, rec);

    ck_assert_int_ge(dup2(real_stderr, STDERR_FILENO), 0);
    (void)close(real_stderr);
    rewind(log);
    char line[512] = "";
    ck_assert_ptr_nonnull(fgets(line, sizeof line, log));
    (void)fclose(log);

    char expected[80];
    (void)snprintf(expected, sizeof expected, "key=\"" KEY "\" invariant=%u ", invariant);
    ck_assert_ptr_nonnull(strstr(line, expected));
}

/* Commits the record between two valid records. Checks that the violation is logged, that none of
 * the three is written, and that the index stays healthy. */
static void assert_refused_for_invariant(const struct record *rec, unsigned invariant)
{
    const struct index_summary before = summarize_index();
    struct commit commit;
    begin_change(&commit);
    add_record(&commit, "/before", "a:1", "");
    add_and_expect_log(&commit, rec, invariant);
    add_record(&commit, "/after", "a:1", "");

    ck_assert_int_eq(commit_alone(&commit), ST_INTERNAL);

    const struct index_summary after = summarize_index();
    ck_assert_str_eq(after.digest, before.digest);
    ck_assert_uint_eq(after.sequence, before.sequence);
    ck_assert_int_eq(index_health(tested), ST_OK);
}

TEST(a_live_record_without_a_replica_is_refused)
{
    struct record rec;
    store_and_read_valid_record(&rec);

    record_clear_files(&rec);

    assert_refused_for_invariant(&rec, 1);
    record_free(&rec);
}

TEST(a_deleted_record_with_a_replica_is_refused)
{
    struct record rec;
    store_and_read_valid_record(&rec);

    record_move(&rec, KEY_DELETED);

    assert_refused_for_invariant(&rec, 2);
    record_free(&rec);
}

TEST(a_current_file_on_the_garbage_list_is_refused)
{
    struct record rec;
    store_and_read_valid_record(&rec);

    record_add_garbage(&rec, rec.generation, NAMING_LARDER, replica_at("a:1"));

    assert_refused_for_invariant(&rec, 3);
    record_free(&rec);
}

TEST(a_tombstone_for_the_current_generation_is_refused)
{
    struct record rec;
    store_and_read_valid_record(&rec);

    record_move(&rec, KEY_UNLINKED);
    rec.has_tombstone = true;
    rec.tombstone = rec.generation;

    assert_refused_for_invariant(&rec, 4);
    record_free(&rec);
}

TEST(a_manifest_without_md5s_is_refused)
{
    struct record rec;
    store_and_read_valid_record(&rec);

    const struct code code = {.data = 2, .parity = 1};
    const struct object_file first_fragment = {.location = "b:1",
                                               .label = {.code = code, .number = 1}};
    ck_assert_int_eq(record_add_file(&rec, first_fragment), ST_OK);
    record_set_manifest(&rec, &(struct manifest){.code = code});

    assert_refused_for_invariant(&rec, 5);
    record_free(&rec);
}

/* A file's name is its key in base64, and the two namings differ only if that has a '/'. They thus
 * give the same file name for "/k", and different names for "/k?". */
TEST(garbage_is_compared_by_file_name)
{
    ck_assert_int_eq(save(KEY, "a:1", "W1\ngarbage 0 mkv b:1\ngarbage 7 larder a:1\n"), ST_OK);
    ck_assert_int_eq(save(KEY, "a:1", "W1\ngarbage 0 larder a:1\n"), ST_INTERNAL);
    ck_assert_int_eq(save("/k?", "a:1", "W1\ngarbage 0 larder a:1\n"), ST_OK);
    ck_assert_int_eq(save("/k?", "a:1", "W1\ngarbage 0 mkv a:1\n"), ST_INTERNAL);
}

/* Writes the record and the work entry of KEY directly into LevelDB, which checks no invariant. */
static void save_unchecked(const char *record, const char *work)
{
    static const char work_key[] = "!w" KEY;
    close_index();
    struct ldb *db;
    ck_assert_int_eq(ldb_open(&db, path, &(struct ldb_options){}, NULL), ST_OK);
    struct ldb_batch *batch = ldb_batch_new();
    ldb_batch_put(batch, KEY, strlen(KEY), record, strlen(record));
    ldb_batch_put(batch, work_key, strlen(work_key), work, strlen(work));
    ck_assert_int_eq(ldb_write(db, batch, false, NULL), ST_OK);
    ldb_batch_free(batch);
    ldb_close(db);
    open_index();
}

/* minikeyvalue has stored an object under a key whose deletion larder had not finished. */
TEST(an_inherited_violation_does_not_block_changes)
{
    save_unchecked("a:1", "W1\ntombstone 0\ngarbage 0 mkv a:1\n");
    struct record rec;
    read_record(&rec);
    ck_assert_uint_eq(rec.inherited, 1U << 3 | 1U << 4); /* Bit N is invariant N. */

    /* A change that adds no violation is accepted, such as listing the file of an unfinished
     * write. */
    record_add_garbage(&rec, 9, NAMING_LARDER, replica_at("a:1"));
    ck_assert_int_eq(commit_record(&rec), ST_OK);

    /* A new violation is still refused, and the key can still be deleted. */
    record_clear_files(&rec);
    ck_assert_int_eq(commit_record(&rec), ST_INTERNAL);
    record_free(&rec);
    read_record(&rec);
    record_mark_deleted(&rec);
    ck_assert_int_eq(commit_record(&rec), ST_OK);
    record_free(&rec);
}

/* The generations are from 0 to 2, so that the garbage and the tombstone often hit the current one.
 */
static void make_random_record(struct record *rec, const struct key *key, unsigned *seed)
{
    enum { STATES = KEY_DELETED + 1, GENERATIONS = 3 };
    static const char *const locations[] = {"a:1", "b:1", "c:1"};

    record_init(rec);
    rec->state = (enum key_state)(rand_r(seed) % STATES);
    rec->generation = (uint64_t)rand_r(seed) % GENERATIONS;
    rec->naming = name_choose_naming(key, rec->generation);
    rec->has_tombstone = rand_r(seed) % 2;
    rec->tombstone = (uint64_t)rand_r(seed) % GENERATIONS;
    size_t replicas = (size_t)rand_r(seed) % 3;
    ck_assert_int_eq(record_set_replicas(rec, locations, replicas), ST_OK);

    for (int garbage_left = rand_r(seed) % 3; garbage_left > 0; garbage_left--) {
        uint64_t generation = (uint64_t)rand_r(seed) % GENERATIONS;
        struct object_file file = replica_at(locations[rand_r(seed) % ROW_COUNT(locations)]);
        record_add_garbage(rec, generation, NAMING_LARDER, file);
    }
}

/* A random record is committed exactly if it has no violations. If it is committed, it is read back
 * with all its replicas and with no violations, and it can be deleted. */
TEST(accepted_records_are_read_back_intact)
{
    enum { ROUNDS = 500 };
    struct key key = key_of(KEY);
    unsigned seed = 22;
    unsigned accepted = 0;
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct record rec;
        make_random_record(&rec, &key, &seed);

        enum status st = commit_record(&rec);
        ck_assert_int_eq(st, record_violations(&rec, &key) ? ST_INTERNAL : ST_OK);

        struct record stored;
        read_record(&stored);
        ck_assert_uint_eq(stored.inherited, 0);
        if (st == ST_OK) {
            accepted++;
            ck_assert_uint_eq(stored.location_count, rec.location_count);
        }

        if (stored.location_count) {
            record_mark_deleted(&stored);
            ck_assert_int_eq(commit_record(&stored), ST_OK);
        }

        record_free(&stored);
        record_free(&rec);
    }

    /* Both accepted and refused records were common. */
    ck_assert_uint_gt(accepted, ROUNDS / 10);
    ck_assert_uint_lt(accepted, ROUNDS - ROUNDS / 10);
}

int main(void)
{
    return run_tests_with_fixture(setup, place_is_removed);
}
