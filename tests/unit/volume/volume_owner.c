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

#include "common/base/files/durable.h"
#include "tests/unit/rows.h"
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

/* --- A name that is used again --- */

static uint64_t number_on_disk(void)
{
    SCOPED_BUF text = {};
    struct owner owner;
    int root = open(dir, O_RDONLY | O_DIRECTORY);
    ck_assert_int_eq(durable_read(root, ".larder/owner", &text), ST_OK);
    (void)close(root);
    ck_assert(owner_parse(&owner, buf_text(&text)));
    return owner.epoch.number;
}

static struct store_op op_at_number(const char *file, uint64_t number)
{
    return (struct store_op){
        .disks = all, .file = file, .request = "test", .epoch = epoch_of(EPOCH, number)};
}

/* Saves the number, as if the last period of deletions had begun long ago. */
static void end_period(void)
{
    subvolume_owner(subvolumes_find(all, OWN_DIRECTORY))->aged_ms = 0;
    owners_save(all);
}

static void end_two_periods(void)
{
    end_period();
    end_period();
}

enum { CLAIMED = 5, STORED, DELETED, STORED_AGAIN };

static const struct {
    const char *name, *next_file;
    void (*meanwhile)(void);
    uint64_t saved;
} creations[] = {
    {"the deleted name", "aa/bb/x", NULL, STORED_AGAIN},
    {"another name", "aa/bb/y", NULL, CLAIMED},
    {"the deleted name, in the next period", "aa/bb/x", end_period, STORED_AGAIN},
    {"the deleted name, much later", "aa/bb/x", end_two_periods, DELETED},
    {"any name after a restart", "aa/bb/y", restart, STORED_AGAIN},
};

TEST(the_number_is_saved_before_a_deleted_name_returns)
{
    FOR_EACH (row, creations) {
        teardown();
        setup();
        ck_row(claim(EPOCH, CLAIMED, no_owner) == ST_OK);
        struct store_op op = op_at_number("aa/bb/x", STORED);
        ck_row(put_at(&op, "old", NULL) == ST_OK);
        op = op_at_number("aa/bb/x", DELETED);
        ck_row(store_delete(&op) == ST_OK);
        if (row->meanwhile)
            row->meanwhile();

        op = op_at_number(row->next_file, STORED_AGAIN);
        ck_row(put_at(&op, "new", NULL) == ST_OK);
        ck_row(number_on_disk() == row->saved);
    }
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
