/*
 * The sequence number of a disk's owner never falls, and survives a restart of the volume server.
 *
 * A disk's owner is an epoch, which is one run of a master. Each request has the epoch's ID, and
 * the sequence number of the last change to its index. The disk keeps the highest number, so that a
 * master with an outdated index cannot claim it.
 *
 * volume_dir.h gives each test a volume without a server. `dir` is its directory, and `all` has its
 * open subvolumes. The tests use the volume's own directory as the disk.
 */
#include "volume/disk/owner.h"

#include <fcntl.h>

#include "tests/unit/volume/volume_dir.h"

#define STORE      "00000000000000000000000000000001"
#define EPOCH      "0000000000000000000000000000000a"
#define NEXT_EPOCH "0000000000000000000000000000000b"

enum { OWN_DIRECTORY = 0 }; /* The number of that subvolume. */

static const struct epoch no_owner;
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

/* Claims the volume for the epoch with this ID and sequence number. `last_seen` is the owner that
 * the master expects. */
static enum status claim(const char *id, uint64_t number, struct epoch last_seen)
{
    struct owner_claim request = {
        .owner = {.store = STORE, .epoch = epoch_of(id, number), .location = "v", .master = "m:1"},
        .epoch = epoch_of(id, number),
        .expected = last_seen};
    return owners_claim(all, OWN_DIRECTORY, &request, why);
}

static void release_at_number(uint64_t number)
{
    struct owner_claim request = {.owner = {.store = "-"}, .epoch = epoch_of(EPOCH, number)};
    ck_assert_int_eq(owners_release(all, &request, why), ST_OK);
}

static struct owner current_owner(void)
{
    struct owner owner;
    bool is_active;
    (void)owners_report(all, OWN_DIRECTORY, /* shard */ 1, &owner, &is_active);
    return owner;
}

/* Begins and ends a change with this sequence number, without writing a file. */
static void make_change_at_number(uint64_t number)
{
    struct store_op where = {.disks = all, .file = "aa/bb/x", .epoch = epoch_of(EPOCH, number)};
    int root = open(dir, O_RDONLY | O_DIRECTORY);
    ck_assert_int_eq(store_begin_change(&where, root), ST_OK);
    owners_end_change(subvolumes_find(all, OWN_DIRECTORY));
    (void)close(root);
}

/* A claim whose response was lost is sent again, and the first attempt may arrive last. */
TEST(a_repeated_claim_does_not_lower_the_number)
{
    ck_assert_int_eq(claim(EPOCH, 5, no_owner), ST_OK);
    make_change_at_number(7);

    ck_assert_int_eq(claim(EPOCH, 5, no_owner), ST_OK);
    ck_assert_uint_eq(current_owner().epoch.number, 7);

    restart();
    ck_assert_uint_eq(current_owner().epoch.number, 7);
}

/* A release has the final sequence number, because a change may have followed the last health
 * check. */
TEST(a_release_saves_its_number)
{
    ck_assert_int_eq(claim(EPOCH, 5, no_owner), ST_OK);
    release_at_number(9);
    ck_assert_uint_eq(current_owner().epoch.number, 9);
    ck_assert_int_eq(claim(EPOCH, 9, no_owner), ST_CONFLICT); /* That epoch is over. */

    restart();
    ck_assert_str_eq(current_owner().master, OWNER_RELEASED);

    /* A master with an older copy of the index is refused. One that has seen number 9 is not. */
    ck_assert_int_eq(claim(NEXT_EPOCH, 10, epoch_of(EPOCH, 5)), ST_CONFLICT);
    ck_assert_int_eq(claim(NEXT_EPOCH, 10, epoch_of(EPOCH, 9)), ST_OK);
}

/* An object's record has a later sequence number than the request that stored the object. */
TEST(a_health_check_after_a_change_raises_the_number)
{
    ck_assert_int_eq(claim(EPOCH, 5, no_owner), ST_OK);
    make_change_at_number(7);
    owners_save(all);

    struct epoch later = epoch_of(EPOCH, 8);
    owners_note_health_check(all, &later);
    owners_save(all);

    restart();
    ck_assert_uint_eq(current_owner().epoch.number, 8);
}

/* The numbers that follow a change are saved only for a while, so a claim must not forget when the
 * change was. */
TEST(a_claim_keeps_the_time_of_the_last_change)
{
    const struct disk_owner *owners = subvolume_owner(subvolumes_find(all, OWN_DIRECTORY));
    ck_assert_int_eq(claim(EPOCH, 5, no_owner), ST_OK);
    make_change_at_number(7);
    uint64_t changed_ms = owners->first->changed_ms;
    ck_assert_uint_gt(changed_ms, 0);

    ck_assert_int_eq(claim(EPOCH, 5, no_owner), ST_OK);
    ck_assert_uint_eq(owners->first->changed_ms, changed_ms);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
