/* The sequence number of a disk's owner never falls, and survives a restart of the volume
 * server. */
#include "volume/disk/owner.h"

#include <fcntl.h>

#include "tests/unit/volume/volume_dir.h"

#define STORE "00000000000000000000000000000001"
#define TURN  "0000000000000000000000000000000a"
#define NEXT  "0000000000000000000000000000000b"

static char why[OWNERS_WHY];

static void restart(void)
{
    dir_close();
    dir_open();
}

static struct epoch turn(const char *id, uint64_t number)
{
    struct epoch made = {.number = number};
    (void)snprintf(made.id, sizeof made.id, "%s", id);
    return made;
}

static enum status claim(const char *id, uint64_t number, struct epoch saw)
{
    struct owner_claim asked = {
        .owner = {.store = STORE, .epoch = turn(id, number), .location = "v", .master = "m:1"},
        .epoch = turn(id, number),
        .expected = saw};
    return owners_claim(all, 0, &asked, why);
}

static void let_go(uint64_t number)
{
    struct owner_claim asked = {.owner = {.store = "-"}, .epoch = turn(TURN, number)};
    ck_assert_int_eq(owners_release(all, &asked, why), ST_OK);
}

static struct owner owner(void)
{
    struct owner is;
    bool heard;
    (void)owners_report(all, 0, 1, &is, &heard);
    return is;
}

static void put_one(uint64_t number)
{
    struct store_op where = {.disks = all, .file = "aa/bb/x", .epoch = turn(TURN, number)};
    int root = open(dir, O_RDONLY | O_DIRECTORY);
    ck_assert_int_eq(store_begin_change(&where, root), ST_OK);
    owners_end_change(subvolumes_find(all, 0));
    (void)close(root);
}

/* A claim whose response was lost is sent again, and the first attempt may arrive last. */
START_TEST(test_late_claim)
{
    ck_assert_int_eq(claim(TURN, 5, turn("", 0)), ST_OK);
    put_one(7);
    ck_assert_int_eq(claim(TURN, 5, turn("", 0)), ST_OK);
    ck_assert_uint_eq(owner().epoch.number, 7);
    restart();
    ck_assert_uint_eq(owner().epoch.number, 7);
}
END_TEST

/* A release has the final sequence number, because a change may have followed the last health
 * check. */
START_TEST(test_let_go)
{
    ck_assert_int_eq(claim(TURN, 5, turn("", 0)), ST_OK);
    let_go(9);
    ck_assert_uint_eq(owner().epoch.number, 9);
    ck_assert_int_eq(claim(TURN, 9, turn("", 0)), ST_CONFLICT); /* That epoch is over. */
    restart();
    ck_assert_str_eq(owner().master, OWNER_RELEASED);
    /* This is an older copy of the index. */
    ck_assert_int_eq(claim(NEXT, 10, turn(TURN, 5)), ST_CONFLICT);
    ck_assert_int_eq(claim(NEXT, 10, turn(TURN, 9)), ST_OK);
}
END_TEST

/* An object's record has a later sequence number than the request that stored the object. */
START_TEST(test_number_after_a_change)
{
    struct epoch later = turn(TURN, 8);
    ck_assert_int_eq(claim(TURN, 5, turn("", 0)), ST_OK);
    put_one(7);
    owners_save(all);
    owners_note_health_check(all, &later);
    owners_save(all);
    restart();
    ck_assert_uint_eq(owner().epoch.number, 8);
}
END_TEST

/* The numbers that follow a change are saved only for a while, so a claim must not forget when the
 * change was. */
START_TEST(test_claim_after_a_change)
{
    const struct disk_owner *owners = subvolume_owner(subvolumes_find(all, 0));
    ck_assert_int_eq(claim(TURN, 5, turn("", 0)), ST_OK);
    put_one(7);
    uint64_t changed_ms = owners->first->changed_ms;
    ck_assert_uint_gt(changed_ms, 0);

    ck_assert_int_eq(claim(TURN, 5, turn("", 0)), ST_OK);
    ck_assert_uint_eq(owners->first->changed_ms, changed_ms);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {test_late_claim, test_let_go, test_number_after_a_change,
                                  test_claim_after_a_change, NULL};
    Suite *suite = suite_create("volume owner");
    tcase_add_checked_fixture(suite_case(suite, "owner", tests), setup, teardown);
    return suite_run(suite);
}
