/*
 * Tests an index's epochs across restarts, copies of its directory, and kills.
 *
 * An epoch is one run of a master on its index, or one term of a leader. It has an ID, and the
 * sequence number of its last durable change. An index remembers how far each epoch got, which lets
 * a master notice that its index is an outdated copy.
 *
 * The index under test is `tested`, from index_fixture.h. save(KEY, RECORD, WORK) commits one key.
 * A record such as "v1:1" is the location of the object's replica.
 */
#include "tests/unit/master/index/index_fixture.h"

#include "master/index/index_state.h"

static char copy_path[96];

static void open_index_at(const char *from)
{
    const struct index_options options = {.path = from, .sync = true};
    index_is_opened(&options);
}

static void setup(void)
{
    place_is_made();
    (void)snprintf(copy_path, sizeof copy_path, "%s/copy", dir);
    open_index_at(path);
}

static void teardown(void)
{
    place_is_removed();
    (void)ldb_destroy(copy_path);
    (void)rmdir(copy_path);
    (void)rmdir(dir);
}

/* Copies an index with `cp -r`, even while it is open. The copy is what a kill would leave. */
static void copy_index(const char *from, const char *to)
{
    char command[300];
    (void)snprintf(command, sizeof command, "rm -rf '%s' && cp -r '%s' '%s' && rm -f '%s'/LOCK", to,
                   from, to, to);
    ck_assert_int_eq(system(command), 0); /* NOLINT(cert-env33-c) */
}

static struct epoch current_epoch(void)
{
    struct epoch epoch;
    ck_assert(index_epoch(tested, &epoch));
    ck_assert_uint_eq(strlen(epoch.id), IDENTITY_SIZE);
    return epoch;
}

/* Returns whether the index knows the epoch at least up to its `number`. */
static bool knows(const struct epoch *epoch)
{
    uint64_t last;
    enum status st = index_epoch_last(tested, epoch->id, &last);
    ck_assert(st == ST_OK || st == ST_NOT_FOUND);
    return st == ST_OK && last >= epoch->number;
}

/* Checks the last sequence number that the index knows of an epoch. An index that lacks an epoch,
 * or some of its changes, counts as older. */
static void assert_known_up_to(const struct epoch *epoch, uint64_t expected)
{
    uint64_t last;
    ck_assert_int_eq(index_epoch_last(tested, epoch->id, &last), ST_OK);
    ck_assert_uint_eq(last, expected);
}

TEST(each_run_is_an_epoch_and_all_are_known)
{
    enum { RUNS = 4 };
    struct epoch epochs[RUNS];
    char store_id[IDENTITY_SIZE + 1];
    index_store(tested, store_id);
    uint64_t owning_ms = index_owning_ms(tested);

    /* Each start begins a new epoch, and the index knows where the earlier ones ended. */
    for (int i = 0; i < RUNS; i++) {
        ck_assert_int_eq(save("/k", "v1:1", ""), ST_OK);
        epochs[i] = current_epoch();
        ck_assert_uint_eq(epochs[i].number, index_sequence(tested));
        for (int before = 0; before < i; before++) {
            ck_assert_str_ne(epochs[before].id, epochs[i].id);
            assert_known_up_to(&epochs[before], epochs[before].number);
        }
        close_index();
        open_index_at(path);
    }

    /* The store's ID and the time of ownership do not change. */
    char later_store_id[IDENTITY_SIZE + 1];
    index_store(tested, later_store_id);
    ck_assert_str_eq(later_store_id, store_id);
    ck_assert_uint_eq(index_owning_ms(tested), owning_ms);
}

/* Both continue from the same epoch, and from then on neither knows the other's changes. */
TEST(a_copy_and_its_original_diverge)
{
    ck_assert_int_eq(save("/k", "v1:1", ""), ST_OK);
    struct epoch common = current_epoch();
    close_index();
    copy_index(path, copy_path);

    open_index_at(path);
    ck_assert_int_eq(save("/k", "v2:1", ""), ST_OK);
    struct epoch original = current_epoch();
    close_index();

    /* The copy does not know the original's new epoch. */
    open_index_at(copy_path);
    struct epoch other = current_epoch();
    ck_assert(knows(&common));
    ck_assert(!knows(&original));

    /* The original does not know the copy's new epoch. */
    close_index();
    open_index_at(path);
    ck_assert(knows(&common));
    ck_assert(knows(&original));
    ck_assert(!knows(&other));
}

/* A copy of an open index knows the epoch only up to that moment. Its sequence number jumps, but
 * that adds nothing to what it knows, even after a kill and a restart. */
TEST(a_copy_of_an_open_index_knows_no_later_change)
{
    ck_assert_int_eq(save("/k", "v1:1", ""), ST_OK);
    struct epoch at_copy = current_epoch();
    copy_index(path, copy_path);
    ck_assert_int_eq(save("/k", "v2:1", ""), ST_OK);
    struct epoch later = current_epoch();
    ck_assert_str_eq(later.id, at_copy.id);
    close_index();

    open_index_at(copy_path);
    ck_assert_uint_gt(index_sequence(tested), later.number);
    ck_assert(knows(&at_copy));
    ck_assert(!knows(&later));

    /* The same holds if the master that uses the copy is killed and restarted. */
    char killed_path[96];
    (void)snprintf(killed_path, sizeof killed_path, "%s/killed", dir);
    copy_index(copy_path, killed_path);
    close_index();
    open_index_at(killed_path);
    ck_assert(knows(&at_copy));
    ck_assert(!knows(&later));
    close_index();
    ck_assert_int_eq(ldb_destroy(killed_path), ST_OK);
    (void)rmdir(killed_path);
}

/* Volume servers remember the highest number that they have seen. If a power loss took that number
 * back, they would lock their own master out. */
TEST(an_unsynced_change_does_not_advance_the_epoch)
{
    ck_assert_int_eq(save("/k", "v1:1", ""), ST_OK);
    struct epoch before = current_epoch();

    struct commit commit;
    begin_change(&commit);
    add_record(&commit, "/k", "v2:1", "");
    commit.change.lazy = true; /* A lazy change is not synced. */
    ck_assert_int_eq(commit_alone(&commit), ST_OK);

    ck_assert_uint_gt(index_sequence(tested), before.number);
    ck_assert_uint_eq(current_epoch().number, before.number);

    /* The epoch catches up with the next synced change. */
    ck_assert_int_eq(save("/k", "v3:1", ""), ST_OK);
    ck_assert_uint_eq(current_epoch().number, index_sequence(tested));
}

static void learn(const struct epoch *epoch)
{
    struct commit commit;
    begin_change(&commit);
    add_record(&commit, "/k", "v1:1", "");
    index_change_known_epoch(tested, &commit.change, epoch);
    ck_assert_int_eq(commit_alone(&commit), ST_OK);
}

/* `verify --repair` teaches the index the epochs in which another copy has written. */
TEST(epochs_of_another_copy_are_learnt)
{
    struct epoch other = {.id = "0123456789abcdef0123456789abcdef", .number = 70};
    struct epoch earlier = other;
    ck_assert(!knows(&other));
    learn(&other);
    assert_known_up_to(&other, 70);

    /* An epoch's last number can only rise. */
    earlier.number = 7;
    learn(&earlier);
    assert_known_up_to(&other, 70);
    other.number = 71;
    learn(&other);
    assert_known_up_to(&other, 71);

    /* It survives a restart. */
    close_index();
    open_index_at(path);
    assert_known_up_to(&other, 71);
}

/* --- A master in a cluster --- */

static enum status accept_append(void *, uint64_t, uint64_t, uint32_t, const struct buf *)
{
    return ST_OK;
}

static void ignore_applied(void *, uint64_t)
{
}

static void ignore_volume(void *, const char *, const char *)
{
}

static const struct index_log fake_log = {
    .append = accept_append, .applied = ignore_applied, .volume = ignore_volume};

/* Does what a new leader does: it begins its term, commits a new epoch, and starts to use it. */
static void begin_epoch(const char *id, uint64_t term)
{
    struct commit commit;
    index_begin_term(tested, term);
    begin_change(&commit);
    index_change_epoch(tested, &commit.change, id);
    ck_assert_int_eq(commit_alone(&commit), ST_OK);
    index_hold_epoch(tested, id, term);
}

TEST(each_term_of_a_leader_is_an_epoch)
{
    enum { FIRST_TERM = 5, SECOND_TERM = 6 };
    static const char first_id[] = "11111111111111111111111111111111";
    static const char second_id[] = "22222222222222222222222222222222";
    const struct index_options options = {.path = path, .sync = true, .log = &fake_log};
    struct epoch epoch;
    close_index();
    index_is_opened(&options);
    ck_assert(!index_epoch(tested, &epoch));

    /* A leader's changes count in the epoch of its term. */
    begin_epoch(first_id, FIRST_TERM);
    ck_assert_int_eq(save("/k", "v1:1", ""), ST_OK);
    struct epoch first = current_epoch();
    ck_assert_str_eq(first.id, first_id);
    ck_assert_uint_eq(first.number, index_sequence(tested));

    /* The epoch ends with the term. */
    index_end_term(tested, FIRST_TERM);
    ck_assert(!index_epoch(tested, &epoch));
    index_begin_term(tested, SECOND_TERM);
    ck_assert(!index_epoch(tested, &epoch)); /* The new term has no epoch yet. */

    /* The next term has a new epoch, and the index still knows the previous one. */
    begin_epoch(second_id, SECOND_TERM);
    ck_assert_str_eq(current_epoch().id, second_id);
    ck_assert(knows(&first));
    index_hold_epoch(tested, first_id,
                     SECOND_TERM); /* This is a late response for the old epoch. */
    ck_assert_str_eq(current_epoch().id, second_id);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
