/*
 * The sequence number of a disk's owner never falls, and survives a restart of the volume server.
 *
 * A disk's owner is an epoch, which is one run of a master. Each request has the epoch's ID, and
 * the sequence number of the last change to its index. The disk keeps the highest number, so that a
 * master with an outdated index cannot claim it.
 */
#include "volume/disk/owner.h"

#include <fcntl.h>

#include "tests/unit/volume/volume_dir.h"

#define STORE      "00000000000000000000000000000001"
#define EPOCH      "0000000000000000000000000000000a"
#define NEXT_EPOCH "0000000000000000000000000000000b"

static char why[OWNERS_WHY];

static void restart(void)
{
    dir_close();
    dir_open();
}

static struct epoch epoch_of(const char *id, uint64_t number)
{
    struct epoch made = {.number = number};
    (void)snprintf(made.id, sizeof made.id, "%s", id);
    return made;
}

/* Claims the volume. `last_seen` is the owner that the master expects, with the ID "" for none. */
static enum status claim(const char *id, uint64_t number, struct epoch last_seen)
{
    struct owner_claim asked = {
        .owner = {.store = STORE, .epoch = epoch_of(id, number), .location = "v", .master = "m:1"},
        .epoch = epoch_of(id, number),
        .expected = last_seen};
    return owners_claim(all, 0, &asked, why);
}

static void release(uint64_t number)
{
    struct owner_claim asked = {.owner = {.store = "-"}, .epoch = epoch_of(EPOCH, number)};
    ck_assert_int_eq(owners_release(all, &asked, why), ST_OK);
}

static struct owner owner(void)
{
    struct owner is;
    bool heard;
    (void)owners_report(all, 0, 1, &is, &heard);
    return is;
}

/* Begins and ends a change with this sequence number, without writing a file. */
static void make_change(uint64_t number)
{
    struct store_op where = {.disks = all, .file = "aa/bb/x", .epoch = epoch_of(EPOCH, number)};
    int root = open(dir, O_RDONLY | O_DIRECTORY);
    ck_assert_int_eq(store_begin_change(&where, root), ST_OK);
    owners_end_change(subvolumes_find(all, 0));
    (void)close(root);
}

/* A claim whose response was lost is sent again, and the first attempt may arrive last. */
START_TEST(test_a_repeated_claim_does_not_lower_the_number)
{
    ck_assert_int_eq(claim(EPOCH, 5, epoch_of("", 0)), ST_OK);
    make_change(7);
    ck_assert_int_eq(claim(EPOCH, 5, epoch_of("", 0)), ST_OK);
    ck_assert_uint_eq(owner().epoch.number, 7);
    restart();
    ck_assert_uint_eq(owner().epoch.number, 7);
}
END_TEST

/* A release has the final sequence number, because a change may have followed the last health
 * check. */
START_TEST(test_a_release_saves_its_number)
{
    ck_assert_int_eq(claim(EPOCH, 5, epoch_of("", 0)), ST_OK);
    release(9);
    ck_assert_uint_eq(owner().epoch.number, 9);
    ck_assert_int_eq(claim(EPOCH, 9, epoch_of("", 0)), ST_CONFLICT); /* That epoch is over. */
    restart();
    ck_assert_str_eq(owner().master, OWNER_RELEASED);
    /* This is an older copy of the index. */
    ck_assert_int_eq(claim(NEXT_EPOCH, 10, epoch_of(EPOCH, 5)), ST_CONFLICT);
    ck_assert_int_eq(claim(NEXT_EPOCH, 10, epoch_of(EPOCH, 9)), ST_OK);
}
END_TEST

/* An object's record has a later sequence number than the request that stored the object. */
START_TEST(test_a_health_check_after_a_change_raises_the_number)
{
    struct epoch later = epoch_of(EPOCH, 8);
    ck_assert_int_eq(claim(EPOCH, 5, epoch_of("", 0)), ST_OK);
    make_change(7);
    owners_save(all);
    owners_note_health_check(all, &later);
    owners_save(all);
    restart();
    ck_assert_uint_eq(owner().epoch.number, 8);
}
END_TEST

/* The numbers that follow a change are saved only for a while, so a claim must not forget when the
 * change was. */
START_TEST(test_a_claim_keeps_the_time_of_the_last_change)
{
    const struct disk_owner *owners = subvolume_owner(subvolumes_find(all, 0));
    ck_assert_int_eq(claim(EPOCH, 5, epoch_of("", 0)), ST_OK);
    make_change(7);
    uint64_t changed_ms = owners->first->changed_ms;
    ck_assert_uint_gt(changed_ms, 0);

    ck_assert_int_eq(claim(EPOCH, 5, epoch_of("", 0)), ST_OK);
    ck_assert_uint_eq(owners->first->changed_ms, changed_ms);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {test_a_repeated_claim_does_not_lower_the_number,
                                  test_a_release_saves_its_number,
                                  test_a_health_check_after_a_change_raises_the_number,
                                  test_a_claim_keeps_the_time_of_the_last_change, NULL};
    Suite *suite = suite_create("volume owner");
    tcase_add_checked_fixture(suite_case(suite, "owner", tests), setup, teardown);
    return suite_run(suite);
}
