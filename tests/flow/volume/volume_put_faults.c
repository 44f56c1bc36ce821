/*
 * Tests PUT on a failing disk. Each call fails once with EIO and once with ENOSPC, and a write may
 * be short. In every case, only a durable object is acknowledged, no temporary file is left, the
 * previous object survives, and a disk that has failed accepts no more writes.
 */
#include <stdcountof.h>

#include "tests/flow/volume/volume_fixture.h"

/* An object of the size DIRECT bypasses the page cache, in two chunks and a partial block. It is no
 * larger because each of those writes waits for a real disk. */
enum { BIG = 9 * 1024 * 1024, MIB = 1024 * 1024, DIRECT = MIB + MIB / 4 + 77, MANY_CALLS = 400 };

static const char path[] = "/sv00/aa/bb/NAME";
static const char old_value[] = "the value that was there before";

/* The object that is stored, and whether it replaces another. */
struct scenario {
    const char *value;
    size_t len;
    bool old;          /* The path has an object already. */
    const char *field; /* A header of the PUT. */
};

static void begin(const struct scenario *scenario)
{
    volume_make_dir();
    faults_reset();
    volume_start(&twin);
    if (scenario->old)
        ck_assert_int_eq(ask("PUT", path, old_value, sizeof old_value, NULL), 201);
}

static void end(void)
{
    volume_stop();
    volume_remove_dir();
}

/* Checks what must be true after a PUT was acknowledged, even if one of its calls has failed. */
static void check_acknowledged(const struct scenario *scenario)
{
    ck_assert_msg(faults.dirty_count == 0, "acknowledged, and not durable (%s failed)",
                  faults.failed);
    ck_assert_msg(!passed_over(), "acknowledged though %s failed", faults.failed);
    ck_assert(value_is(path, scenario->value, scenario->len));
}

/* A disk that was full counts as full until its next check, a second later. */
static bool comes_up(void)
{
    for (int i = 0; i < 1000 && !state_is("up"); i++)
        (void)usleep(10000);
    return state_is("up");
}

/* Checks that the failure has left nothing behind that harms the next PUT. */
static void check_next(const struct scenario *scenario)
{
    ck_assert(comes_up());
    int status = ask("PUT", path, scenario->value, scenario->len, NULL);
    ck_assert_int_eq(status, scenario->old ? 204 : 201);
    ck_assert(value_is(path, scenario->value, scenario->len));
}

/* After the rename a directory is opened only to be synced. */
static bool has_sync_failed(void)
{
    return !strcmp(faults.failed, "sync") || (faults.renamed && !strcmp(faults.failed, "open"));
}

static void check_refused(const struct scenario *scenario, int status, int err)
{
    const char *failed = faults.failed;
    bool sync_failed = has_sync_failed();
    ck_assert_msg(status == (err == ENOSPC ? 507 : 500), "%s: status %d", failed, status);
    /* Only a failed sync of a directory may leave the new object, which must then be complete. */
    if (faults.renamed)
        ck_assert_msg(sync_failed && value_is(path, scenario->value, scenario->len),
                      "%s: renamed, and not whole", failed);
    else if (scenario->old)
        ck_assert_msg(value_is(path, old_value, sizeof old_value), "%s: the old value is lost",
                      failed);
    else
        ck_assert_int_eq(ask_plain("GET", path), 404);
    if (err == ENOSPC && !strcmp(failed, "write"))
        check_next(scenario);
    if (err == EIO || sync_failed) {
        ck_assert_msg(state_is("read-only"), "%s: the subvolume goes on", failed);
        ck_assert_int_eq(ask("PUT", "/sv00/other", "x", 1, NULL), 503);
        ck_assert_int_eq(ask_plain("DELETE", path), 503);
    }
}

/* Fails the k-th call. Returns false if a PUT makes fewer calls. */
static bool try_fault(const struct scenario *scenario, int err, unsigned k)
{
    begin(scenario);
    faults_arm(FAULT_ERROR, err, k);
    int status = ask("PUT", path, scenario->value, scenario->len, scenario->field);
    faults_disarm();
    bool fired = faults.failed[0] != 0;
    ck_assert_msg(faults_left_open() == 0, "%s: descriptors are left open", faults.failed);
    if (status == 201 || status == 204)
        check_acknowledged(scenario);
    else
        check_refused(scenario, status, err);
    ck_assert_msg(fired || status == (scenario->old ? 204 : 201), "status %d", status);
    ck_assert_msg(files_in("sv00/.larder/tmp") == 0, "%s: a temp file is left", faults.failed);
    end();
    return fired;
}

static void try_all(const struct scenario *scenario, int err)
{
    unsigned k = 1;
    while (k < MANY_CALLS && try_fault(scenario, err, k))
        k++;
    /* The loop has reached the last call. */
    ck_assert_msg(k > 12 && k < MANY_CALLS, "%u calls", k);
}

static char *make_big(void)
{
    char *big = malloc(BIG);
    ck_assert_ptr_nonnull(big);
    fill_pattern(big, BIG, 8192);
    return big;
}

static const int errors[] = {EIO, ENOSPC};

START_TEST(test_new_value)
{
    struct scenario scenario = {.value = "new", .len = 3, .field = "Content-Type: text/plain"};
    try_all(&scenario, errors[_i]);
}
END_TEST

START_TEST(test_replaced_value)
{
    struct scenario scenario = {.value = "new", .len = 3, .old = true};
    try_all(&scenario, errors[_i]);
}
END_TEST

static const struct big_upload {
    bool in_chunks;
    int error;
} big_uploads[] = {{false, EIO}, {false, ENOSPC}, {true, EIO}, {true, ENOSPC}};

/* A chunked upload takes many writes and a sync_file_range. An upload of known length bypasses the
 * page cache. */
START_TEST(test_big_value)
{
    const struct big_upload *row = &big_uploads[_i];
    char *big = make_big();
    in_chunks = row->in_chunks;
    struct scenario scenario = {.value = big, .len = in_chunks ? BIG : DIRECT};
    try_all(&scenario, row->error);
    in_chunks = false;
    free(big);
}
END_TEST

/* An upload bypasses the page cache if its length is known, and is at least 1 MiB. */
START_TEST(test_past_the_page_cache)
{
    static const struct {
        size_t len;
        bool in_chunks;
        unsigned bypasses;
    } puts[] = {{MIB - 1, false, 0}, {MIB, false, 1}, {MIB, true, 0}};

    char *big = make_big();
    volume_make_dir();
    faults_reset();
    volume_start(&twin);

    in_chunks = puts[_i].in_chunks;
    ck_assert_int_eq(ask("PUT", path, big, puts[_i].len, NULL), 201);
    in_chunks = false;
    ck_assert_uint_eq(faults.bypasses, puts[_i].bypasses);
    ck_assert_uint_eq(faults.dirty_count, 0);
    ck_assert(value_is(path, big, puts[_i].len));

    end();
    free(big);
}
END_TEST

static const struct interruption {
    bool in_chunks;
    enum fault_kind fault;
} interruptions[] = {
    {false, FAULT_SHORT}, {false, FAULT_ERROR}, {true, FAULT_SHORT}, {true, FAULT_ERROR}};

START_TEST(test_short_and_interrupted_writes)
{
    const struct interruption *row = &interruptions[_i];
    char *big = make_big();
    in_chunks = row->in_chunks;
    struct scenario scenario = {.value = big, .len = in_chunks ? BIG : DIRECT};

    for (unsigned k = 1; k < 12; k++) {
        begin(&scenario);
        faults_arm(row->fault, EINTR, k);
        int status = ask("PUT", path, big, scenario.len, NULL);
        faults_disarm();

        /* Only a write can fail with EINTR here, so the other calls are not checked. */
        if (!strcmp(faults.failed, "write") || !faults.failed[0]) {
            ck_assert_int_eq(status, 201);
            ck_assert(value_is(path, big, scenario.len));
            ck_assert_uint_eq(faults.dirty_count, 0);
        }
        end();
    }

    in_chunks = false;
    free(big);
}
END_TEST

/* A disk without extended attributes stores objects without them. */
START_TEST(test_no_attributes)
{
    struct scenario scenario = {.value = "new", .len = 3};
    bool tried = false;
    for (unsigned k = 1; !tried && k < 40; k++) {
        begin(&scenario);
        faults_arm(FAULT_ERROR, EOPNOTSUPP, k);
        int status = ask("PUT", path, "new", 3, NULL);
        faults_disarm();

        tried = !strcmp(faults.failed, "set_attribute");
        if (tried) {
            ck_assert_int_eq(status, 201);
            ck_assert_uint_eq(faults.dirty_count, 0);
            ck_assert(value_is(path, "new", 3));
            ck_assert(comes_up());
        }
        end();
    }

    ck_assert(tried);
}
END_TEST

/* A temporary file that could not be removed is removed at the next start. */
START_TEST(test_temp_file_that_stays)
{
    struct scenario scenario = {.value = "new", .len = 3};
    bool tried = false;
    for (unsigned k = 1; !tried && k < 40; k++) {
        begin(&scenario);
        ck_assert_int_eq(ask("PUT", "/sv00/first", "x", 1, NULL), 201);

        /* The wrong MD5 makes the server discard its temporary file. */
        faults_arm(FAULT_ERROR, EIO, k);
        int status = ask("PUT", path, "new", 3, "Content-MD5: 00000000000000000000000000000000");
        faults_disarm();

        tried = !strcmp(faults.failed, "unlink");
        if (tried) {
            ck_assert_int_eq(status, 422);
            ck_assert_uint_eq(files_in("sv00/.larder/tmp"), 1);
            volume_stop();
            volume_start(&twin);
            ck_assert_uint_eq(files_in("sv00/.larder/tmp"), 0);
            ck_assert(comes_up());
        }
        end();
    }

    ck_assert(tried);
}
END_TEST

/* After ENOSPC, the next check finds free space again, and the disk accepts writes. */
START_TEST(test_full_is_not_for_ever)
{
    struct scenario scenario = {.value = "new", .len = 3};
    begin(&scenario);
    faults_arm(FAULT_ERROR, ENOSPC, 5);
    ck_assert_int_eq(ask("PUT", path, "new", 3, NULL), 507);
    faults_disarm();
    ck_assert(comes_up());
    ck_assert_int_eq(ask("PUT", path, "new", 3, NULL), 201);
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("volume put faults");
    TCase *tcase = tcase_create("put");
    tcase_set_timeout(tcase, 110);
    tcase_add_loop_test(tcase, test_new_value, 0, 2);
    tcase_add_loop_test(tcase, test_replaced_value, 0, 2);
    tcase_add_loop_test(tcase, test_big_value, 0, countof(big_uploads));
    tcase_add_loop_test(tcase, test_past_the_page_cache, 0, 3);
    tcase_add_loop_test(tcase, test_short_and_interrupted_writes, 0, countof(interruptions));
    tcase_add_test(tcase, test_no_attributes);
    tcase_add_test(tcase, test_temp_file_that_stays);
    tcase_add_test(tcase, test_full_is_not_for_ever);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
