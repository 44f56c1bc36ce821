/*
 * Tests GET, listings, DELETE, UNLINK, seals and tombstones while each call to the disk fails in
 * turn. Nothing is acknowledged that a power loss would undo, and an object is never removed before
 * its tombstone exists.
 */
#include "common/format/objects/key.h"
#include "common/format/objects/name.h"
#include "tests/flow/volume/volume_fixture.h"

enum { MANY_CALLS = 200 };

static const char value[] = "a value";
static struct label label;  /* The label of the key's file. */
static char path[256];      /* The key's path, "/sv00/aa/bb/NAME". */
static char tombstone[256]; /* The path of its tombstone, below volume_dir. */

static void make_names(void)
{
    static const char text[] = "/a key";
    struct key key;
    struct buf name = {};
    ck_assert_int_eq(key_from_bytes(&key, text, sizeof text - 1), ST_OK);
    ck_assert_int_eq(name_path(&name, &key, 0, NAMING_LARDER, label), ST_OK);
    (void)snprintf(path, sizeof path, "/sv00%s", buf_text(&name));
    (void)snprintf(tombstone, sizeof tombstone, "/sv00/.larder/tombstones%s", buf_text(&name));
    buf_free(&name);
}

static void begin(void)
{
    make_names();
    volume_make_dir();
    faults_reset();
    volume_start(&twin);
    ck_assert_int_eq(ask("PUT", path, value, sizeof value, NULL), 201);
}

static void end(void)
{
    volume_stop();
    volume_remove_dir();
}

static bool is_on_disk(const char *file)
{
    char full[400];
    (void)snprintf(full, sizeof full, "%s%s", volume_dir, file);
    return access(full, F_OK) == 0;
}

static bool unlinked_is_listed(void)
{
    char directory[256];
    (void)snprintf(directory, sizeof directory, "%.*s/?meta", (int)(strrchr(path, '/') - path),
                   path);
    ck_assert_int_eq(ask_plain("GET", directory), 200);
    return body_has("\"unlinked\":true");
}

/* A request whose calls to the disk each fail once. */
struct scenario {
    const char *method;
    const char *field;
    bool reads; /* Its status on success is 200 instead of 204. */
};

static void check_delete(int status)
{
    if (status == 204) {
        ck_assert(!is_on_disk(path));
        ck_assert_msg(faults.dirty_count == 0, "acknowledged, and not durable (%s)", faults.failed);
    }
}

static void check_tombstone(int status)
{
    if (status == 204)
        ck_assert(is_on_disk(tombstone));
    ck_assert_msg(is_on_disk(path) || is_on_disk(tombstone), "gone without a tombstone");
    ck_assert_msg(files_in("sv00/.larder/tmp") == 0 || !strcmp(faults.failed, "unlink"),
                  "%s: a temp file is left", faults.failed);
    check_delete(status);
}

static void check_unlink(int status)
{
    if (status == 204) {
        ck_assert(unlinked_is_listed());
        ck_assert_uint_eq(faults.dirty_count, 0);
    }
    ck_assert(value_is(path, value, sizeof value));
}

static void check_get(int status)
{
    if (status == 200) {
        ck_assert(body_is(value, sizeof value));
        return;
    }
    ck_assert(value_is(path, value, sizeof value)); /* The next GET succeeds. */
}

static bool try_fault(const struct scenario *scenario, void (*check)(int status), int err,
                      unsigned k)
{
    int good = scenario->reads ? 200 : 204;
    begin();
    faults_arm(FAULT_ERROR, err, k);
    int status = ask(scenario->method, path, NULL, 0, scenario->field);
    faults_disarm();
    bool fired = faults.failed[0] != 0;
    ck_assert_msg(status == good || status == 500 || status == 507, "status %d", status);
    ck_assert_msg(fired || status == good, "status %d, and nothing failed", status);
    ck_assert_msg(status == good || fired, "%d", status);
    /* If a GET's fast path fails, the slow path tries again, and only that attempt counts. */
    bool again = scenario->reads && !strcmp(faults.failed, "stat");
    ck_assert_msg(status != good || !passed_over() || again, "acknowledged though %s failed",
                  faults.failed);
    check(status);
    if (fired && err == EIO && status != good)
        ck_assert_msg(state_is("read-only"), "%s: the subvolume goes on", faults.failed);
    end();
    return fired;
}

static void try_all(const struct scenario *scenario, void (*check)(int status), int err)
{
    unsigned k = 1;
    while (k < MANY_CALLS && try_fault(scenario, check, err, k))
        k++;
    ck_assert_msg(k > 5 && k < MANY_CALLS, "%u calls", k);
}

static const int errors[] = {EIO, ENOSPC};

START_TEST(test_delete)
{
    struct scenario scenario = {.method = "DELETE"};
    try_all(&scenario, check_delete, errors[_i]);
}
END_TEST

START_TEST(test_tombstone)
{
    struct scenario scenario = {.method = "DELETE", .field = "Larder-Tombstone: 7"};
    try_all(&scenario, check_tombstone, errors[_i]);
}
END_TEST

/* ENOENT occurs if the tombstone's temporary file or a directory vanishes. */
START_TEST(test_tombstone_meets_no_such_file)
{
    bool fired = true;
    for (unsigned k = 1; fired; k++) {
        begin();
        faults_arm(FAULT_ERROR, ENOENT, k);
        int status = ask("DELETE", path, NULL, 0, "Larder-Tombstone: 7");
        faults_disarm();
        fired = faults.failed[0] != 0;

        ck_assert_msg(status >= 500 || is_on_disk(tombstone), "%d without a tombstone (%s)", status,
                      faults.failed);

        end();
        ck_assert_uint_lt(k, MANY_CALLS);
    }
}
END_TEST

START_TEST(test_unlink)
{
    struct scenario scenario = {.method = "UNLINK"};
    try_all(&scenario, check_unlink, errors[_i]);
}
END_TEST

#define VALUE_MD5 "0c77595253db2e6378baf4d260b5f7de"
#define MANIFEST  "2+1:16:" MD5_OF_EMPTY ":" VALUE_MD5 ":" MD5_OF_EMPTY ":" MD5_OF_EMPTY

static void check_seal(int status)
{
    char directory[64];
    (void)snprintf(directory, sizeof directory, "%.12s?meta&fragments", path); /* "/sv00/aa/bb/" */
    if (status == 204) {
        ck_assert_uint_eq(faults.dirty_count, 0);
        ck_assert_int_eq(ask_plain("GET", directory), 200);
        ck_assert(body_has(MANIFEST));
    }
    ck_assert(value_is(path, value, sizeof value));
}

START_TEST(test_seal)
{
    struct scenario scenario = {.method = "POST", .field = "Larder-Manifest: " MANIFEST};
    label = (struct label){{2, 1}, 1};
    try_all(&scenario, check_seal, EIO);
    label = REPLICA_LABEL;
}
END_TEST

START_TEST(test_get)
{
    struct scenario scenario = {.method = "GET", .reads = true};
    try_all(&scenario, check_get, EIO);
}
END_TEST

/* The listing includes the object, omits the subdirectory's contents, or fails entirely. */
START_TEST(test_list)
{
    unsigned left_out = 0, refused = 0;
    bool fired = true;
    for (unsigned k = 1; fired; k++) {
        char directory[256];
        begin();
        (void)snprintf(directory, sizeof directory, "%.9s?meta&below", path); /* "/sv00/aa/" */
        faults_arm(FAULT_ERROR, EIO, k);
        int status = ask_plain("GET", directory);
        faults_disarm();
        fired = faults.failed[0] != 0;

        ck_assert_msg(status == 200 || (fired && status == 500), "status %d", status);
        if (status == 200 && !body_has("\"below\"")) {
            ck_assert(fired);
            left_out++;
        } else if (status == 200) {
            ck_assert(body_has("\"md5\":\"") && body_has("\"expected\":8"));
        } else {
            ck_assert(state_is("read-only"));
            refused++;
        }

        end();
        ck_assert_uint_lt(k, MANY_CALLS);
    }

    /* Many calls can fail the listing, but only one leaves out the subdirectory. */
    ck_assert_uint_gt(refused, 5);
    ck_assert_uint_eq(left_out, 1);
}
END_TEST

static void make_link(const char *name, const char *target)
{
    char full[128];
    (void)snprintf(full, sizeof full, "%s/sv00/%s", volume_dir, name);
    ck_assert_int_eq(symlink(target, full), 0);
}

/* A link that cannot be followed fails the listing, because leaving it out would hide a directory.
 * A dangling link is listed, but not as a directory. */
START_TEST(test_list_of_links)
{
    begin();
    make_link("linked", volume_dir);
    make_link("nowhere", "nothing");

    /* A link to a directory counts as a directory. */
    ck_assert_int_eq(ask_plain("GET", "/sv00/?meta"), 200);
    ck_assert(body_has("\"linked\", \"type\":\"directory\""));
    ck_assert(body_has("\"nowhere\", \"type\":\"other\""));

    faults_forbid("linked");
    ck_assert_int_eq(ask_plain("GET", "/sv00/?meta"), 500);
    ck_assert(state_is("up")); /* The link's target is not a disk of this volume. */
    end();
}
END_TEST

START_TEST(test_dropped_tombstone)
{
    for (unsigned k = 1;; k++) {
        begin();
        ck_assert_int_eq(ask("DELETE", path, NULL, 0, "Larder-Tombstone: 7"), 204);

        faults_arm(FAULT_ERROR, EIO, k);
        int status = ask("DELETE", path, NULL, 0, "Larder-Tombstone: drop");
        faults_disarm();
        bool fired = faults.failed[0] != 0;

        /* A 204 means that the tombstone's removal is durable. */
        if (status == 204) {
            ck_assert(!is_on_disk(tombstone));
            ck_assert_uint_eq(faults.dirty_count, 0);
        } else {
            ck_assert(fired);
            ck_assert_int_eq(status, 500);
        }

        end();
        if (!fired)
            break;
        ck_assert_uint_lt(k, MANY_CALLS);
    }
}
END_TEST

/* A 404 says that the object is gone, so that must be durable too. */
START_TEST(test_not_found_is_durable)
{
    begin();
    ck_assert_int_eq(ask_plain("DELETE", path), 204);
    faults_reset();
    ck_assert_int_eq(ask_plain("DELETE", path), 404);
    ck_assert_uint_eq(faults.syncs, 1);
    end();
}
END_TEST

enum { GROUP = 6 };

/* Stores GROUP objects in different directories, and appends a batch that deletes them. */
static void prepare_batch(struct buf *batch)
{
    for (unsigned i = 0; i < GROUP; i++) {
        char file[32], request[96];
        (void)snprintf(file, sizeof file, "/sv00/%u/x", i);
        ck_assert_int_eq(ask("PUT", file, value, sizeof value, NULL), 201);
        int len = snprintf(request, sizeof request, "DELETE %s HTTP/1.1\r\nHost: v\r\n\r\n", file);
        buf_addf(batch, "%u %d\n%s", i, len, request);
    }
}

/* The DELETEs of a batch share one sync, and none is acknowledged if that sync fails. */
START_TEST(test_batch_shares_a_sync)
{
    bool fired = true, sync_failed = false;
    for (unsigned k = 1; fired; k++) {
        struct buf batch = {};
        begin();
        prepare_batch(&batch);
        faults_reset();

        faults_arm(FAULT_ERROR, EIO, k);
        ck_assert_int_eq(ask("POST", "/admin/batch", batch.data, batch.len, NULL), 200);
        faults_disarm();
        fired = faults.failed[0] != 0;

        if (!strncmp(faults.failed, "sync", 4)) {
            sync_failed = true;
            ck_assert(!body_has("HTTP/1.1 204"));
        }
        if (!fired) {
            ck_assert(body_has("HTTP/1.1 204") && !body_has("HTTP/1.1 5"));
            ck_assert(!is_on_disk("/sv00/0/x") && !is_on_disk("/sv00/5/x"));
            ck_assert_uint_eq(faults.dirty_count, 0);
            ck_assert_uint_lt(faults.syncs, GROUP / 2);
        }

        buf_free(&batch);
        end();
        ck_assert_uint_lt(k, MANY_CALLS);
    }

    ck_assert(sync_failed);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("volume delete faults");
    TCase *tcase = tcase_create("delete");
    tcase_set_timeout(tcase, 110);
    tcase_add_loop_test(tcase, test_delete, 0, 2);
    tcase_add_loop_test(tcase, test_tombstone, 0, 2);
    tcase_add_loop_test(tcase, test_unlink, 0, 2);
    tcase_add_test(tcase, test_tombstone_meets_no_such_file);
    tcase_add_test(tcase, test_get);
    tcase_add_test(tcase, test_seal);
    tcase_add_test(tcase, test_list);
    tcase_add_test(tcase, test_list_of_links);
    tcase_add_test(tcase, test_dropped_tombstone);
    tcase_add_test(tcase, test_not_found_is_durable);
    tcase_add_test(tcase, test_batch_shares_a_sync);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
