/*
 * Deposits are limited in number and in age, and their files go with them. A deposit is a complete
 * upload from a follower that is still a temporary file. It becomes an object only if the leader
 * adopts it.
 *
 * volume_dir.h gives each test a volume without a server. `dir` is its directory, and `all` has its
 * open subvolumes. at(FILE) returns the location of a file in the subvolume sv00.
 */
#include <glob.h>
#include <semaphore.h>
#include <sys/resource.h>

#include "common/base/loop.h"
#include "common/base/pool.h"
#include "common/protocol/features.h"
#include "tests/unit/volume/volume_dir.h"
#include "volume/objects/deposits.h"

enum { SV00 = 1 }; /* The number of that subvolume. */

static const char *id_of(unsigned number)
{
    static char id[DEPOSIT_ID + 1];
    (void)snprintf(id, sizeof id, "%032x", number);
    return id;
}

static enum status add_deposit(struct deposits *deposits, unsigned number)
{
    const struct store_op op = at("upload");
    struct deposited upload = {};
    ck_assert_int_eq(writing_begin(&upload.writing, &op), ST_OK);
    return deposits_add(deposits, id_of(number), &op, &upload);
}

static void post_semaphore(void *semaphore)
{
    (void)sem_post(semaphore);
}

/* Counts the files once the disk's only thread has done the removals in its queue. */
static size_t count_temp_files(void)
{
    static sem_t idle;
    static struct pool_job job;
    job = (struct pool_job){.run = post_semaphore, .arg = &idle};
    ck_assert_int_eq(sem_init(&idle, 0, 0), 0);
    pool_continue(disk_queue_pool(subvolume_queue(subvolumes_find(all, SV00))), &job);
    ck_assert_int_eq(sem_wait(&idle), 0);

    char pattern[128];
    glob_t found = {};
    (void)snprintf(pattern, sizeof pattern, "%s/sv00/.larder/tmp/*", dir);
    size_t count = glob(pattern, 0, NULL, &found) ? 0 : found.gl_pathc;
    globfree(&found);
    return count;
}

TEST(a_deposit_expires_unless_it_is_being_adopted)
{
    enum { ABANDONED, ADOPTED, ALSO_ABANDONED }; /* The numbers of the three deposits. */
    struct deposits *deposits = deposits_new();
    uint64_t began_ms = loop_now_ms();
    ck_assert_int_eq(add_deposit(deposits, ABANDONED), ST_OK);
    ck_assert_int_eq(add_deposit(deposits, ADOPTED), ST_OK);
    ck_assert_int_eq(add_deposit(deposits, ALSO_ABANDONED), ST_OK);

    /* No deposit expires early. */
    deposits_expire(deposits, began_ms + DEPOSIT_KEEP_MS - 1);
    ck_assert_uint_eq(count_temp_files(), 3);

    /* The adoption of one deposit begins, and then the other two expire. */
    const struct store_op destination = at("adopted");
    struct deposited upload;
    ck_assert(deposits_take(deposits, id_of(ADOPTED), &destination, &upload));
    deposits_expire(deposits, loop_now_ms() + DEPOSIT_KEEP_MS);
    ck_assert_uint_eq(count_temp_files(), 1);

    /* The adoption can still finish. */
    struct writing_end end = {};
    ck_assert_int_eq(writing_finish(upload.writing, &end), ST_OK);
    ck_assert(exists("sv00/adopted"));

    /* An expired deposit cannot be adopted. */
    ck_assert(!deposits_take(deposits, id_of(ABANDONED), &destination, &upload));
    ck_assert_uint_eq(deposits_count(deposits).expired, 2);
    deposits_free(deposits);
}

TEST(the_number_of_deposits_is_limited)
{
    /* Each deposit keeps files open, so the usual limit on descriptors is too low. */
    struct rlimit files;
    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &files), 0);
    files.rlim_cur = files.rlim_max;
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &files), 0);

    /* A deposit beyond the limit is refused, and leaves no file. */
    struct deposits *deposits = deposits_new();
    for (unsigned i = 0; i < DEPOSITS_MAX; i++)
        ck_assert_int_eq(add_deposit(deposits, i), ST_OK);
    ck_assert_int_eq(add_deposit(deposits, DEPOSITS_MAX), ST_BUSY);
    ck_assert_uint_eq(count_temp_files(), DEPOSITS_MAX);

    /* A discarded deposit frees its place. */
    deposits_discard(deposits, id_of(0), SV00);
    ck_assert_int_eq(add_deposit(deposits, DEPOSITS_MAX), ST_OK);

    deposits_free(deposits);
    ck_assert_uint_eq(count_temp_files(), 0);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
