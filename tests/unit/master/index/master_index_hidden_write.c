/*
 * Tests a write whose sync fails when there is too little space to reopen the index at once.
 *
 * Such a write is hidden: readers do not see it, but it may appear when the database is reopened. A
 * record that was read in between may thus be outdated, and must not be committed.
 *
 * The index under test is `tested`, from index_fixture.h. save(KEY, RECORD, WORK) commits one key.
 * A record such as "v:1" is the location of the object's replica, and "" removes the key.
 */
#include "tests/unit/master/index/index_fixture.h"

#include <errno.h>
#include <sys/statvfs.h>

static atomic_bool next_sync_fails;
static atomic_uint free_mib;

/* These two replace the C library's functions. */
// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name)
int fdatasync(int fd)
{
    if (!atomic_exchange(&next_sync_fails, false))
        return fsync(fd);
    errno = EIO;
    return -1;
}

int statvfs(const char *restrict, struct statvfs *restrict info)
{
    *info = (struct statvfs){.f_frsize = 1 << 20, .f_bavail = free_mib};
    return 0;
}
// NOLINTEND(readability-inconsistent-declaration-parameter-name)

static enum key_state read_record(const char *name, struct record *rec)
{
    struct key key = key_of(name);
    ck_assert_int_eq(index_get_all(tested, &key, rec), ST_OK);
    return rec->state;
}

/* Commits the record unchanged, and frees it. */
static enum status write_back(const char *name, struct record *rec)
{
    struct commit commit;
    struct key key = key_of(name);
    begin_change(&commit);
    index_change_record(&commit.change, &key, rec);
    record_free(rec);
    return commit_alone(&commit);
}

TEST(a_record_that_was_read_meanwhile_cannot_undo_the_write)
{

    free_mib = 4; /* This is too little to reopen the index. */
    index_is_opened(&(struct index_options){.path = path, .sync = true});
    ck_assert_int_eq(save("/deleted", "v:1", ""), ST_OK);
    ck_assert_int_eq(save("/other", "v:1", ""), ST_OK);
    struct record other;
    ck_assert_int_eq(read_record("/other", &other), KEY_LIVE);

    /* The deletion fails and stays hidden. No later write can reopen the index yet. */
    next_sync_fails = true;
    ck_assert_int_eq(save("/deleted", "", ""), ST_IO);
    struct record outdated;
    ck_assert_int_eq(read_record("/deleted", &outdated), KEY_LIVE);
    ck_assert_int_eq(save("/third", "v:1", ""), ST_NO_SPACE);

    /* An edit that was in progress all along is not affected, and reopens the index. */
    free_mib = 100;
    ck_assert_int_eq(write_back("/other", &other), ST_OK);

    /* The deletion has appeared, so the record from before is refused. ST_NOT_LEADER is the status
     * for such an outdated change even on a single master. */
    struct record current;
    ck_assert_int_eq(read_record("/deleted", &current), KEY_ABSENT);
    record_free(&current);
    ck_assert_int_eq(write_back("/deleted", &outdated), ST_NOT_LEADER);
    ck_assert_int_eq(index_health(tested), ST_OK);

    /* A record that is read again can be committed. */
    ck_assert_int_eq(read_record("/deleted", &current), KEY_ABSENT);
    ck_assert_int_eq(write_back("/deleted", &current), ST_OK);
}

int main(void)
{
    return run_tests_with_fixture(place_is_made, place_is_removed);
}
