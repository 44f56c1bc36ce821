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

/* A memo saves computing the placement, but only while the result would be the same. */
START_TEST(a_memo_holds_until_a_volume_is_drained_or_added)
{
    struct location ranked[3];
    const char *const names[] = {"a:1", "b:1", "b:1/sub"};
    ck_assert_int_eq(placement_rank(&key, names, 3, 3, ranked), ST_OK);
    const char *const locations[] = {ranked[0].name, ranked[1].name};
    struct replica_status copies[2];
    struct buf text = BUF_INIT;
    uint64_t memo = 0;

    /* The two replicas are on the volumes that rank first. */
    ck_assert(volumes_lookup(volumes, &key, 2, locations, 2, &text, copies, &memo));
    uint64_t first = memo;
    ck_assert_uint_ne(first, 0);
    ck_assert_uint_eq(volumes_balance_memo(volumes, &key, 2, locations, 2), first);
    ck_assert(volumes_lookup(volumes, &key, 2, locations, 2, &text, copies, &memo));
    ck_assert_uint_eq(memo, first);
    memo ^= 1; /* The lookup trusts the memo, even a wrong one. */
    ck_assert(!volumes_lookup(volumes, &key, 2, locations, 2, &text, copies, &memo));

    /* Draining one of those volumes outdates the memo, and ending the drain restores it. */
    struct volume_facts facts;
    ck_assert(volumes_facts(volumes, names[ranked[0].volume], &facts));
    facts.draining = true;
    ck_assert_int_eq(volumes_set(volumes, names[ranked[0].volume], &facts), ST_OK);
    memo = first;
    ck_assert(!volumes_lookup(volumes, &key, 2, locations, 2, &text, copies, &memo));
    ck_assert_uint_ne(memo, first);
    facts.draining = false;
    ck_assert_int_eq(volumes_set(volumes, names[ranked[0].volume], &facts), ST_OK);
    ck_assert(volumes_lookup(volumes, &key, 2, locations, 2, &text, copies, &memo));
    ck_assert_uint_eq(memo, first);

    /* A new volume outdates the memo too, whatever the result is. */
    add("new:1", NULL);
    (void)volumes_lookup(volumes, &key, 2, locations, 2, &text, copies, &memo);
    ck_assert_uint_ne(memo >> 1, first >> 1);

    buf_free(&text);
}
END_TEST

static uint64_t current_memo(void)
{
    const char *const locations[] = {"a:1/sv00"};
    return volumes_balance_memo(volumes, &key, 1, locations, 1);
}

START_TEST(a_memo_changes_if_one_of_many_volumes_is_lost_or_foreign)
{
    const char *const locations[] = {"n199:1/sv00"};
    struct replica_status copy;
    struct buf text = BUF_INIT;
    for (int i = 0; i < 200; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "n%d:1", i);
        add(name, NULL);
    }

    /* With 203 volumes, the memo is still used: the lookup returns a result that was flipped in
     * it. */
    uint64_t memo = volumes_balance_memo(volumes, &key, 1, locations, 1) ^ 1;
    bool planted = memo & 1;
    ck_assert(volumes_lookup(volumes, &key, 1, locations, 1, &text, &copy, &memo) == planted);
    buf_free(&text);

    (void)checked(0, ID_A);
    uint64_t up = current_memo();
    volumes_failed(volumes, "a:1/sv00");
    ck_assert_uint_eq(current_memo(), up); /* A volume that is only down keeps its replicas. */

    /* After ten minutes down, volumes_loss_count() marks the volume as lost, until it responds. */
    fake_now += 1000000000;
    (void)!volumes_loss_count(volumes);
    ck_assert_uint_ne(current_memo() >> 1, up >> 1);
    (void)checked(0, ID_A);
    ck_assert_uint_eq(current_memo(), up);
    (void)checked(0, ID_B); /* Another ID makes the volume foreign, so its replicas do not count. */
    ck_assert_uint_ne(current_memo() >> 1, up >> 1);
}
END_TEST

START_TEST(a_volume_is_slow_while_its_health_check_is_late)
{
    (void)checked(0, ID_A);
    fake_now += 5000; /* No health check was pending meanwhile. */
    ck_assert(!hesitates("a:1/sv00"));

    /* A volume hesitates once a health check has been pending for 250 ms. */
    volumes_check_started(volumes, 0);
    fake_now += 249;
    ck_assert(!hesitates("a:1/sv00"));
    fake_now += 1;
    ck_assert(hesitates("a:1/sv00"));
    ck_assert(!hesitates("b:1"));
    ck_assert(!hesitates("nobody:1"));
    ck_state("a:1", VOLUME_UP); /* The volume still counts as up. */

    /* Its response ends that. */
    (void)checked(0, ID_A);
    ck_assert(!hesitates("a:1/sv00"));
}
END_TEST

int main(void)
{
    const struct played tests[] = {{a_memo_holds_until_a_volume_is_drained_or_added, 1},
                                   {a_memo_changes_if_one_of_many_volumes_is_lost_or_foreign, 1},
                                   {a_volume_is_slow_while_its_health_check_is_late, 1},
                                   {NULL, 0}};
    return play_all("master_volumes_lookup", tests, three_volumes, no_volumes);
}
