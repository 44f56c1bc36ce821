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

static void digest_of_index(char digest[MD5_HEX + 1], uint64_t *sequence)
{
    uint64_t keys;
    ck_assert_int_eq(index_digest(tested, sequence, &keys, digest), ST_OK);
}

/* Damages a LIVE record of generation 5 with a replica at a:1, and returns the invariant that it
 * now violates. */
static unsigned violate(struct record *rec, int how)
{
    switch (how) {
    case 0:
        ck_assert_int_eq(record_set_replicas(rec, NULL, 0), ST_OK);
        return 1;
    case 1:
        ck_assert(!record_add_file(rec, (struct object_file){"b:1", {{2, 1}, 1}}));
        ck_assert(!record_set_manifest(rec, &(struct manifest){.code = {2, 1}}));
        return 5;
    case 2:
        record_move(rec, KEY_DELETED);
        return 2;
    case 3:
        ck_assert_int_eq(record_add_garbage(rec, 5, NAMING_LARDER, replica_at("a:1")), ST_OK);
        return 3;
    default:
        record_move(rec, KEY_UNLINKED);
        rec->has_tombstone = true;
        rec->tombstone = 5;
        return 4;
    }
}

/* The valid records before and after it in the same change are not written either. */
START_TEST(a_violation_is_logged_and_nothing_is_written)
{
    for (int how = 0; how < 5; how++) {
        char before[MD5_HEX + 1], after[MD5_HEX + 1], line[512] = "", expected[80];
        uint64_t sequence_before, sequence_after;
        struct key key = key_of(KEY);
        struct record rec;
        struct commit commit;
        ck_assert_int_eq(save(KEY, "L1 live 5 larder - a:1", ""), ST_OK);
        digest_of_index(before, &sequence_before);
        read_record(&rec);
        (void)snprintf(expected, sizeof expected, "key=\"" KEY "\" invariant=%u ",
                       violate(&rec, how));

        /* The violation is logged when the record is added to the change, so stderr is captured
         * here. */
        FILE *log = tmpfile();
        int kept_stderr = dup(STDERR_FILENO);
        ck_assert_int_ge(dup2(fileno(log), STDERR_FILENO), 0);
        log_set_level(LOG_ERROR);
        begin_change(&commit);
        add_record(&commit, "/before", "a:1", "");
        index_change_record(&commit.change, &key, &rec);
        add_record(&commit, "/after", "a:1", "");
        ck_assert_int_ge(dup2(kept_stderr, STDERR_FILENO), 0);
        (void)close(kept_stderr);
        rewind(log);
        ck_assert_ptr_nonnull(fgets(line, sizeof line, log));
        ck_assert_ptr_nonnull(strstr(line, expected));
        (void)fclose(log);

        ck_assert_int_eq(commit_alone(&commit), ST_INTERNAL);
        digest_of_index(after, &sequence_after);
        ck_assert_str_eq(after, before);
        ck_assert_uint_eq(sequence_after, sequence_before);
        ck_assert_int_eq(index_health(tested), ST_OK);
        record_free(&rec);
    }
}
END_TEST

/* In base64, "/k" has no '/', so both namings give the same file name. "/k?" has one. */
START_TEST(garbage_is_compared_by_file_name)
{
    ck_assert_int_eq(save(KEY, "a:1", "W1\ngarbage 0 mkv b:1\ngarbage 7 larder a:1\n"), ST_OK);
    ck_assert_int_eq(save(KEY, "a:1", "W1\ngarbage 0 larder a:1\n"), ST_INTERNAL);
    ck_assert_int_eq(save("/k?", "a:1", "W1\ngarbage 0 larder a:1\n"), ST_OK);
    ck_assert_int_eq(save("/k?", "a:1", "W1\ngarbage 0 mkv a:1\n"), ST_INTERNAL);
}
END_TEST

/* minikeyvalue has stored an object under a key whose deletion larder had not finished. */
START_TEST(an_inherited_violation_does_not_block_changes)
{
    static const char work[] = "W1\ntombstone 0\ngarbage 0 mkv a:1\n";
    struct ldb *db;
    struct ldb_batch *batch = ldb_batch_new();
    struct record rec;
    close_index();
    ck_assert_int_eq(ldb_open(&db, path, &(struct ldb_options){0}, NULL), ST_OK);
    ldb_batch_put(batch, KEY, strlen(KEY), "a:1", 3);
    ldb_batch_put(batch, "!w" KEY, strlen("!w" KEY), work, strlen(work));
    ck_assert_int_eq(ldb_write(db, batch, false, NULL), ST_OK);
    ldb_batch_free(batch);
    ldb_close(db);
    open_index();

    read_record(&rec);
    ck_assert_uint_eq(rec.inherited, 1U << 3 | 1U << 4); /* Bit N is invariant N. */
    /* A change that adds no violation is accepted, such as listing the file of an unfinished
     * write. */
    ck_assert_int_eq(record_add_garbage(&rec, 9, NAMING_LARDER, replica_at("a:1")), ST_OK);
    ck_assert_int_eq(commit_record(&rec), ST_OK);

    /* A new violation is still refused, and the key can still be deleted. */
    ck_assert_int_eq(record_set_replicas(&rec, NULL, 0), ST_OK);
    ck_assert_int_eq(commit_record(&rec), ST_INTERNAL);
    record_free(&rec);
    read_record(&rec);
    ck_assert_int_eq(record_mark_deleted(&rec), ST_OK);
    ck_assert_int_eq(commit_record(&rec), ST_OK);
    record_free(&rec);
}
END_TEST

/* A random record is committed exactly if it has no violations. If it is committed, it is read back
 * with all its replicas and with no violations, and it can be deleted. */
START_TEST(accepted_records_are_read_back_intact)
{
    static const char *const locations[] = {"a:1", "b:1", "c:1"};
    struct key key = key_of(KEY);
    unsigned seed = 22, accepted = 0, rounds = 500;
    for (unsigned round = 0; round < rounds; round++) {
        struct record rec, stored;
        record_init(&rec);
        rec.state = (enum key_state)(rand_r(&seed) % 5);
        rec.generation = (uint64_t)rand_r(&seed) % 3;
        rec.naming = name_choose_naming(&key, rec.generation);
        rec.has_tombstone = rand_r(&seed) % 2;
        rec.tombstone = (uint64_t)rand_r(&seed) % 3;
        ck_assert_int_eq(record_set_replicas(&rec, locations, (size_t)rand_r(&seed) % 3), ST_OK);
        for (int n = rand_r(&seed) % 3; n > 0; n--) {
            uint64_t generation = (uint64_t)rand_r(&seed) % 3;
            const char *location = locations[rand_r(&seed) % 3];
            ck_assert_int_eq(
                record_add_garbage(&rec, generation, NAMING_LARDER, replica_at(location)), ST_OK);
        }

        enum status st = commit_record(&rec);
        ck_assert_int_eq(st, record_violations(&rec, &key) ? ST_INTERNAL : ST_OK);

        read_record(&stored);
        ck_assert_uint_eq(stored.inherited, 0);
        if (!st) {
            accepted++;
            ck_assert_uint_eq(stored.location_count, rec.location_count);
        }

        if (stored.location_count) {
            ck_assert_int_eq(record_mark_deleted(&stored), ST_OK);
            ck_assert_int_eq(commit_record(&stored), ST_OK);
        }

        record_free(&stored);
        record_free(&rec);
    }

    /* Both accepted and refused records were common. */
    ck_assert(accepted > rounds / 10 && accepted < rounds - rounds / 10);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        a_violation_is_logged_and_nothing_is_written, garbage_is_compared_by_file_name,
        an_inherited_violation_does_not_block_changes, accepted_records_are_read_back_intact, NULL};
    Suite *suite = suite_create("master_index_invariants");
    tcase_add_checked_fixture(suite_case(suite, "invariants", tests), setup, place_is_removed);
    return suite_run(suite);
}
