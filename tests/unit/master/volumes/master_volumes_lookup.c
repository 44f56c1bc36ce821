/*
 * Tests the lookups in the volume table that reads use.
 *
 * volumes_lookup() returns whether a key's replicas are where they belong. It caches that in a
 * *memo*: the lowest bit is the result, and the other bits identify the volumes, zones and weights
 * for which it holds.
 *
 * The fixture has the volumes "a:1", "b:1" and "b:1/sub". checked(i, id) records a health check in
 * which volume i responds with that ID. hesitates() says whether a lookup warns that a replica may
 * be slow.
 */
#include "master/volumes/volumes.h"

#include "tests/unit/master/volumes/volumes_fixture.h"

enum { VOLUME_A = 0 }; /* The number of "a:1". */
enum { RESULT_BIT = 1, REPLICAS_MAX = 2 };

/* Where the replicas of the fixture's key are. The key should have just so many. */
struct placement {
    const char *locations[REPLICAS_MAX];
    size_t count;
};

static bool is_well_placed(const struct placement *at, uint64_t *memo)
{
    struct replica_status replicas[REPLICAS_MAX];
    SCOPED_BUF text = {};
    return volumes_lookup(volumes, &key, at->count, at->locations, at->count, &text, replicas,
                          memo);
}

static uint64_t memo_for(const struct placement *at)
{
    return volumes_balance_memo(volumes, &key, at->count, at->locations, at->count);
}

static uint64_t without_result(uint64_t memo)
{
    return memo & ~(uint64_t)RESULT_BIT;
}

static const char *const names[] = {"a:1", "b:1", "b:1/sub"};

/* Ranks the volumes for the key, and returns the two locations where its replicas belong. The
 * result points into `ranked`. */
static struct placement best_placement(struct location ranked[3])
{
    const unsigned disks_per_volume = 3;
    ck_assert_int_eq(placement_rank(&key, names, 3, disks_per_volume, ranked), ST_OK);
    return (struct placement){.locations = {ranked[0].name, ranked[1].name}, .count = 2};
}

static void set_draining(const char *name, bool draining)
{
    struct volume_facts facts;
    ck_assert(volumes_facts(volumes, name, &facts));
    facts.draining = draining;
    volumes_set(volumes, name, &facts);
}

TEST(a_lookup_fills_the_memo_and_then_trusts_it)
{
    struct location ranked[3];
    const struct placement at = best_placement(ranked);

    uint64_t memo = 0;
    ck_assert(is_well_placed(&at, &memo));
    const uint64_t first_memo = memo;
    ck_assert_uint_ne(first_memo, 0);
    ck_assert_uint_eq(memo_for(&at), first_memo);

    /* A second lookup leaves the memo unchanged. */
    ck_assert(is_well_placed(&at, &memo));
    ck_assert_uint_eq(memo, first_memo);

    /* A wrong result in the memo is returned, which shows that nothing is computed again. */
    memo ^= RESULT_BIT;
    ck_assert(!is_well_placed(&at, &memo));
}

TEST(a_drain_outdates_the_memo_until_the_drain_ends)
{
    struct location ranked[3];
    const struct placement at = best_placement(ranked);
    const char *first_volume = names[ranked[0].volume];
    const uint64_t first_memo = memo_for(&at);
    uint64_t memo = first_memo;
    ck_assert(is_well_placed(&at, &memo));

    set_draining(first_volume, true);
    ck_assert(!is_well_placed(&at, &memo));
    ck_assert_uint_ne(memo, first_memo);

    set_draining(first_volume, false);
    ck_assert(is_well_placed(&at, &memo));
    ck_assert_uint_eq(memo, first_memo);
}

TEST(a_new_volume_outdates_the_memo)
{
    struct location ranked[3];
    const struct placement at = best_placement(ranked);
    const uint64_t first_memo = memo_for(&at);
    uint64_t memo = first_memo;

    add("new:1", NULL);
    (void)is_well_placed(&at, &memo);

    ck_assert_uint_ne(without_result(memo), without_result(first_memo));
}

static void add_200_volumes(void)
{
    for (int i = 0; i < 200; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "n%d:1", i);
        add(name, NULL);
    }
}

TEST(the_memo_is_still_used_with_many_volumes)
{
    add_200_volumes();
    const struct placement at = {.locations = {"n199:1/sv00"}, .count = 1};

    /* The lookup can return the wrong result only by taking it from the memo. */
    uint64_t memo = memo_for(&at) ^ RESULT_BIT;
    bool wrong_result = memo & RESULT_BIT;

    ck_assert(is_well_placed(&at, &memo) == wrong_result);
}

TEST(a_memo_changes_if_one_of_many_volumes_is_lost_or_foreign)
{
    add_200_volumes();
    const struct placement at = {.locations = {"a:1/sv00"}, .count = 1};
    (void)checked(VOLUME_A, ID_A);
    const uint64_t while_up = memo_for(&at);

    /* A volume that is only down keeps its replicas. */
    volumes_failed(volumes, "a:1/sv00");
    ck_assert_uint_eq(memo_for(&at), while_up);

    /* Once it has been down for over ten minutes, volumes_loss_count() marks it as lost. */
    fake_now += 1000000000;
    (void)!volumes_loss_count(volumes);
    ck_assert_uint_ne(without_result(memo_for(&at)), without_result(while_up));

    /* It counts again when it responds. */
    (void)checked(VOLUME_A, ID_A);
    ck_assert_uint_eq(memo_for(&at), while_up);

    /* Another ID makes the volume foreign, so its replicas do not count. */
    (void)checked(VOLUME_A, ID_B);
    ck_assert_uint_ne(without_result(memo_for(&at)), without_result(while_up));
}

TEST(a_volume_is_slow_while_its_health_check_is_late)
{
    (void)checked(VOLUME_A, ID_A);
    fake_now += 5000; /* No health check was pending meanwhile. */
    ck_assert(!hesitates("a:1/sv00"));

    /* A volume hesitates once a health check has been pending for 250 ms. */
    volumes_check_started(volumes, VOLUME_A);
    fake_now += 249;
    ck_assert(!hesitates("a:1/sv00"));
    fake_now += 1;
    ck_assert(hesitates("a:1/sv00"));
    ck_assert(!hesitates("b:1"));
    ck_assert(!hesitates("nobody:1"));
    ck_state("a:1", VOLUME_UP); /* The volume still counts as up. */

    /* Its response ends that. */
    (void)checked(VOLUME_A, ID_A);
    ck_assert(!hesitates("a:1/sv00"));
}

int main(void)
{
    return run_tests_with_fixture(three_volumes, no_volumes);
}
