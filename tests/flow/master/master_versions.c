/*
 * Edits in a bucket with versioning: refusals, races, and failures at every step.
 *
 * An edit is one change of a key: a PUT, a DELETE, or an UNLINK, which hides an object. The newest
 * version is stored under the key itself, unless it is a delete marker. All other versions and
 * markers are the key's history. A version's generation is its number, which follows the clock in
 * milliseconds. The null version is the one that is written while versioning is not enabled.
 *
 * run() performs a complete edit of the key "/k". start() only begins it, finish_commit() completes
 * one commit, and finish() completes the rest. `world` has the bucket's settings, the result of any
 * check of an object lock (`lock`), and the outcome of the last edit.
 */
#include "common/http/http_source.h"
#include "master/index/clock.h"
#include "master/objects/delete_batch.h"
#include "master/objects/versions/history.h"
#include "tests/flow/master/versions_fixture.h"

static const struct edit_operation plain;
static const struct version_id null_id = {VERSION_NULL, 0};

/* Sets the bucket's versioning, and runs an edit that must succeed. Returns the ID of the version
 * or delete marker that the edit has added. */
static struct version_id add(const struct edit_flow *flow, enum versioning versioning)
{
    world.settings.versioning = versioning;
    ck_assert_int_eq(run(flow, plain), ST_OK);
    return world.result.id;
}

/* Deletes one version for good. A background job passes what it has `seen`, and the edit fails with
 * ST_CONDITION if that is no longer true. */
static enum status destroy(struct version_id id, const struct version_seen *seen)
{
    return run(&delete_flow, (struct edit_operation){.version = id, .seen = seen});
}

static struct key key_for(struct version_id id)
{
    struct key key = fake_key;
    ck_assert(id.kind == VERSION_NONE || !version_key(&key, &fake_key, id));
    return key;
}

static bool in_history(struct version_id id)
{
    struct key key = key_for(id);
    return entry_of("", &key) != NULL;
}

static bool is_current(struct version_id id)
{
    struct record rec;
    bool found = !index_get(NULL, &fake_key, &rec) &&
                 version_id_equal(id, version_id_of(rec.generation, rec.naming));
    record_free(&rec);
    return found;
}

/* larder's own API sets `must_exist`, whereas S3 adds a delete marker even for a missing key. */
START_TEST(only_s3_adds_a_delete_marker_for_a_missing_key)
{
    world.settings.versioning = VERSIONING_ENABLED;
    ck_assert_int_eq(run(&delete_flow, (struct edit_operation){.must_exist = true}), ST_NOT_FOUND);
    ck_assert_int_eq(run(&unlink_flow, (struct edit_operation){.must_exist = true}), ST_NOT_FOUND);
    ck_assert(in_history(add(&delete_flow, VERSIONING_ENABLED)));
}
END_TEST

START_TEST(protect_refuses_to_destroy_the_current_object)
{
    fake_config.protect = true;
    (void)add(&put_flow, VERSIONING_SUSPENDED);
    /* While versioning is suspended, a plain DELETE would destroy the null version too. */
    ck_assert_int_eq(run(&delete_flow, plain), ST_PROTECTED);
    ck_assert_int_eq(destroy(null_id, NULL), ST_PROTECTED);

    /* An UNLINK only hides the object behind a marker, whose removal brings the object back. */
    struct version_id marker = add(&unlink_flow, VERSIONING_SUSPENDED);
    ck_assert_int_eq(destroy(marker, NULL), ST_OK);
    ck_assert(is_current(null_id));

    /* Once the version is no longer current, it may be destroyed. */
    (void)add(&delete_flow, VERSIONING_ENABLED);
    ck_assert_int_eq(destroy(null_id, NULL), ST_OK);
}
END_TEST

START_TEST(a_locked_version_can_be_hidden_but_not_destroyed)
{
    struct version_id id = add(&put_flow, VERSIONING_ENABLED);
    world.lock = ST_OBJECT_LOCKED;
    ck_assert_int_eq(destroy(id, NULL), ST_OBJECT_LOCKED);
    (void)add(&delete_flow, VERSIONING_ENABLED);
    ck_assert_int_eq(destroy(id, NULL), ST_OBJECT_LOCKED);
    ck_assert(in_history(id));
}
END_TEST

START_TEST(versions_survive_lost_settings)
{
    struct version_id id = add(&put_flow, VERSIONING_ENABLED);
    /* The bucket now seems never to have had versioning, but the edit keeps the version. */
    (void)add(_i ? &put_flow : &delete_flow, VERSIONING_NEVER);
    ck_assert(in_history(id));

    /* If the master knows that it lacks the settings, it refuses the edit. */
    world.settings.unknown = true;
    ck_assert_int_eq(run(_i ? &put_flow : &delete_flow, plain), ST_LAGGING);
}
END_TEST

START_TEST(a_history_stays_in_order_after_the_settings_are_cleared)
{
    (void)add(&put_flow, VERSIONING_ENABLED);
    struct version_id marker = add(&delete_flow, VERSIONING_ENABLED);

    /* A number shows that the bucket has had settings, so the PUT searches for versions. It finds
     * the marker, and stores a null version that is newer. */
    world.settings.number = 1;
    (void)add(&put_flow, VERSIONING_NEVER);
    ck_assert_int_eq(destroy(marker, &(struct version_seen){marker.generation, .noncurrent = true}),
                     ST_OK);
    (void)add(&delete_flow, VERSIONING_NEVER);
    ck_assert(in_history(null_id));
}
END_TEST

/* The writes take no time, so the generations run ahead of the clock, as they do in a burst. */
START_TEST(the_id_of_a_destroyed_version_is_not_repeated)
{
    struct version_id ids[3];
    for (size_t i = 0; i < 3; i++)
        ids[i] = add(&put_flow, VERSIONING_ENABLED);
    for (int i = 2; i >= _i; i--)
        ck_assert_int_eq(destroy(ids[i], NULL), ST_OK);
    /* Another master would know nothing but the index and the time. */
    ck_assert_uint_gt(loop_wall_ms(), ids[2].generation);
    ck_assert_uint_gt(add(&put_flow, VERSIONING_ENABLED).generation, ids[2].generation);
}
END_TEST

START_TEST(a_put_reports_its_id_before_it_ends)
{
    world.settings.versioning = VERSIONING_ENABLED;
    start(&put_flow, plain);
    finish_commit();
    struct version_id early = world.result.id;
    ck_assert(!world.ended && early.kind == VERSION_OBJECT);
    ck_assert_int_eq(finish(), ST_OK);
    ck_assert(version_id_equal(early, world.result.id));
}
END_TEST

START_TEST(a_hidden_object_does_not_become_a_version)
{
    /* The object has generation 0. The PUT deletes it, and a tombstone records that deletion. */
    struct record rec = {.state = KEY_UNLINKED};
    ck_assert_int_eq(record_add_file(&rec, replica_at("v1:1")), ST_OK);
    store_record(&fake_key, &rec);
    ck_assert(is_current(add(&put_flow, VERSIONING_ENABLED)));
    ck_assert(!in_history(null_id));
    ck_assert_ptr_nonnull(strstr(entry_of(INDEX_WORK, &fake_key), "tombstone 0\n"));
}
END_TEST

START_TEST(a_job_acts_only_on_what_it_saw)
{
    /* A job that expects a noncurrent version leaves the current version alone. */
    struct version_id old = add(&put_flow, VERSIONING_ENABLED);
    struct version_seen seen = {.generation = old.generation, .noncurrent = true};
    ck_assert_int_eq(destroy(old, &seen), ST_CONDITION);

    /* It cannot delete the key, or a marker that is not the last version. */
    struct version_id marker = add(&delete_flow, VERSIONING_ENABLED);
    const struct version_seen last = {.generation = marker.generation, .alone = true};
    ck_assert_int_eq(destroy((struct version_id){0}, &seen), ST_CONDITION);
    ck_assert_int_eq(destroy(marker, &last), ST_CONDITION);

    /* The version must have the time that the job saw. */
    seen.time_ms = loop_wall_ms() + 1;
    ck_assert_int_eq(destroy(old, &seen), ST_CONDITION);
    seen.time_ms--;
    ck_assert_int_eq(destroy(old, &seen), ST_OK);

    /* A marker is removed only once it is the last version again. */
    struct version_id newer = add(&put_flow, VERSIONING_ENABLED);
    ck_assert_int_eq(destroy(marker, &last), ST_CONDITION);
    ck_assert_int_eq(destroy(newer, NULL), ST_OK);
    ck_assert_int_eq(destroy(marker, &last), ST_OK);
}
END_TEST

START_TEST(conditions_apply_to_the_named_version)
{
    struct edit_operation op = {.version = add(&put_flow, VERSIONING_ENABLED), .match = "\"x\""};
    struct version_id marker = add(&delete_flow, VERSIONING_ENABLED);
    ck_assert_int_eq(run(&delete_flow, op), ST_CONDITION);
    ck_assert_int_eq(run(&delete_flow, (struct edit_operation){.version = marker, .match = "*"}),
                     ST_CONDITION);
    op.match = "\"" FAKE_MD5 "\"";
    ck_assert_int_eq(run(&delete_flow, op), ST_OK);
}
END_TEST

/* During the PUT, versioning is suspended (run 0), or a default retention is added (run 1) or
 * changed (run 2). */
START_TEST(a_put_fails_if_the_settings_change)
{
    char lock[] = "3 days", earlier_lock[] = "2 days";
    struct version_id id = add(&put_flow, VERSIONING_ENABLED);
    time_passes(CLOCK_UNSET_MS); /* A retention needs a clock that shows 2000 or later. */
    world.settings.text[SETTING_OBJECT_LOCK] = _i == 2 ? earlier_lock : NULL;
    start(&put_flow, plain);
    if (_i)
        world.settings.text[SETTING_OBJECT_LOCK] = lock;
    else
        world.settings.versioning = VERSIONING_SUSPENDED;
    ck_assert_int_eq(finish(), ST_BUSY);
    ck_assert(is_current(id));
}
END_TEST

/* The clock shows 1970, so no default retention can be computed. */
START_TEST(only_an_import_skips_the_default_retention)
{
    char lock[] = "on";
    world.settings.versioning = VERSIONING_ENABLED;
    world.settings.text[SETTING_OBJECT_LOCK] = lock;
    ck_assert_int_eq(run(&put_flow, plain), ST_CLOCK_UNSET);
    ck_assert_int_eq(run(&put_flow, (struct edit_operation){.is_import = true}), ST_OK);
}
END_TEST

/* The system clock shows 1970, but the master's trusted clock starts in 2000. */
START_TEST(a_version_is_dated_by_the_later_clock)
{
    uint64_t time_ms = 0;
    clock_start(&fake_master, (struct clock_reading){CLOCK_UNSET_MS, CLOCK_UNSET_MS});
    ck_assert_int_eq(run(&put_flow, (struct edit_operation){.time_ms = &time_ms}), ST_OK);
    ck_assert_uint_ge(time_ms, CLOCK_UNSET_MS);
    memset(&fake_master.clock, 0, sizeof fake_master.clock);
}
END_TEST

START_TEST(ids_rise_after_the_clock_is_set_back)
{
    fake_now += 600000;
    struct version_id ahead = add(&put_flow, VERSIONING_ENABLED);
    fake_now -= 600000;
    struct version_id deleted = add(&put_flow, VERSIONING_ENABLED);
    ck_assert_uint_gt(deleted.generation, ahead.generation);
    /* The next write could get this generation again, so the deletion has to wait. */
    ck_assert(history_could_repeat(deleted.generation, loop_wall_ms()));
    ck_assert_int_eq(destroy(deleted, NULL), ST_OK);
    ck_assert_uint_gt(add(&put_flow, VERSIONING_ENABLED).generation, deleted.generation);
}
END_TEST

START_TEST(protect_allows_what_leaves_the_current_version)
{
    fake_config.protect = true;
    struct version_id old = add(&put_flow, VERSIONING_ENABLED);
    struct version_id current = add(&put_flow, VERSIONING_ENABLED);
    /* An UNLINK cannot name a version. */
    ck_assert_int_eq(run(&unlink_flow, (struct edit_operation){.version = old}), ST_BAD_REQUEST);
    ck_assert_int_eq(destroy(old, NULL), ST_OK);
    ck_assert_int_eq(destroy(current, NULL), ST_PROTECTED);
    (void)add(&delete_flow, VERSIONING_SUSPENDED);
    ck_assert(in_history(current));
}
END_TEST

/* Deletes a version as a batch does, which holds the key's lock for several deletes at once. Such
 * an edit fails with ST_CONFLICT if it might change the key's own record. */
static enum status destroy_sharing(struct version_id id)
{
    return run(&delete_flow, (struct edit_operation){.version = id, .shares_lock = true});
}

START_TEST(only_noncurrent_versions_share_the_lock)
{
    struct record rec;
    (void)add(&put_flow, VERSIONING_SUSPENDED);
    struct version_id old = add(&put_flow, VERSIONING_ENABLED);
    struct version_id current = add(&put_flow, VERSIONING_ENABLED);

    ck_assert_int_eq(destroy_sharing(old), ST_CONFLICT); /* The key has garbage. */
    /* index_get() omits the garbage, so storing its result clears the garbage. */
    ck_assert_int_eq(index_get(NULL, &fake_key, &rec), ST_OK);
    store_record(&fake_key, &rec);

    /* A deletion of the key, the null version or the current version cannot share the lock. */
    ck_assert_int_eq(destroy_sharing(plain.version), ST_CONFLICT);
    ck_assert_int_eq(destroy_sharing(null_id), ST_CONFLICT);
    ck_assert_int_eq(destroy_sharing(current), ST_CONFLICT);

    /* A deletion that shares the key's lock still honours an object lock. */
    world.lock = ST_OBJECT_LOCKED;
    ck_assert_int_eq(destroy_sharing(old), ST_OBJECT_LOCKED);
    world.lock = ST_OK;
    ck_assert_int_eq(destroy_sharing(old), ST_OK);
    ck_assert(is_current(current) && !in_history(old));
}
END_TEST

/* Traces whether a delete shares the lock, and ends it at once with an arbitrary error. The version
 * 9 is the newest, so it declines to share the lock. */
static enum status submit_item(void *arg UNUSED, const struct edit_operation *op)
{
    if (op->shares_lock && op->version.generation == 9)
        return ST_CONFLICT;
    note(op->shares_lock ? "shared" : "alone");
    return ST_OBJECT_LOCKED;
}

static void item_ended(void *arg UNUSED, const struct batch_item *item, enum status st,
                       const char *why UNUSED)
{
    ck_assert_int_eq(st, ST_OBJECT_LOCKED);
    note("%" PRIu64, item->op.version.generation);
}

static void batch_ended(void *arg UNUSED)
{
    world.ended = true;
}

START_TEST(deletes_that_depend_on_each_other_run_in_order)
{
    static const struct row {
        const char *name;
        struct version_id first, second;
        bool protect;
        const char *trace; /* How each delete ran, followed by its generation. */
    } rows[] = {
        {"two versions", {VERSION_OBJECT, 2}, {VERSION_OBJECT, 1}, true, "shared 2 shared 1 "},
        {"the same version", {VERSION_OBJECT, 2}, {VERSION_OBJECT, 2}, false, "alone 2 alone 2 "},
        {"the key first", {VERSION_NONE, 0}, {VERSION_OBJECT, 1}, false, "alone 0 alone 1 "},
        {"the key last", {VERSION_OBJECT, 1}, {VERSION_NONE, 0}, false, "alone 1 alone 0 "},
        {"a marker", {VERSION_MARKER, 9}, {VERSION_OBJECT, 1}, false, "shared 1 alone 9 "},
        {"a marker and --protect",
         {VERSION_MARKER, 9},
         {VERSION_OBJECT, 1},
         true,
         "alone 9 alone 1 "},
    };

    for (const struct row *row = rows; row < rows + sizeof rows / sizeof *rows; row++) {
        struct batch_item items[] = {{.op = {"test", .version = row->first}},
                                     {.op = {"test", .version = row->second}}};
        struct delete_batch batch = {.worker = &fake_worker,
                                     .key = &fake_key,
                                     .items = items,
                                     .count = 2,
                                     .submit = submit_item,
                                     .each = item_ended,
                                     .done = batch_ended};
        fake_config.protect = row->protect;
        world.ended = false;
        trace[0] = 0;

        delete_batch_start_eager(&batch);
        loop_turns();
        ck_assert_msg(world.ended && !strcmp(trace, row->trace), "%s: %s", row->name, trace);
    }
}
END_TEST

START_TEST(a_moved_version_keeps_its_repair_state)
{
    struct record rec;
    struct key key = key_for(add(&put_flow, VERSIONING_ENABLED));
    ck_assert_int_eq(index_get(NULL, &fake_key, &rec), ST_OK);
    rec.suspect = rec.under_replicated = true;
    rec.bad.corrupt = 2; /* This mask stands for the second replica. */
    rec.since = 5;
    store_record(&fake_key, &rec);

    /* A new version moves the old version into the history, with its flags and its MD5. */
    (void)add(&put_flow, VERSIONING_ENABLED);
    ck_assert_int_eq(index_get_all(NULL, &key, &rec), ST_OK);
    ck_assert(rec.suspect && rec.under_replicated && rec.bad.corrupt == 2 && rec.since == 5);
    ck_assert_str_eq(rec.md5, FAKE_MD5);
    record_free(&rec);
}
END_TEST

START_TEST(an_edit_waits_for_a_locked_version)
{
    struct version_id old = add(&put_flow, VERSIONING_ENABLED);
    struct version_id newer = add(&put_flow, VERSIONING_ENABLED);
    struct key key = key_for(old);
    /* Destroying the newer version must move the old one back to the key, but a background job has
     * locked the old one. The first attempt times out, and the second gets the lock in time. */
    ck_assert(keylock_try_background(fake_master.locks, &key));
    ck_assert_int_eq(destroy(newer, NULL), ST_BUSY);
    start(&delete_flow, (struct edit_operation){.version = newer});
    time_passes(1000);
    ck_assert(!world.ended && !world.pending);
    keylock_release(fake_master.locks, &key);
    ck_assert_int_eq(finish(), ST_OK);
    ck_assert(is_current(old));
}
END_TEST

START_TEST(a_moved_version_is_flagged_if_it_lacks_replicas)
{
    struct key key = key_for(add(&put_flow, VERSIONING_ENABLED));
    fake_config.replicas = 4;
    volumes_are(5);
    (void)add(&put_flow, VERSIONING_ENABLED);
    /* "few 3" flags the version as under-replicated, with three replicas left. */
    ck_assert_ptr_nonnull(strstr(entry_of(INDEX_WORK, &key), "few 3\n"));
}
END_TEST

static const struct http_body_sink *sink;
static void *sink_arg;

static void read_source(struct http_source *source UNUSED, const struct http_body_sink *to,
                        void *arg)
{
    sink = to;
    sink_arg = arg;
}

START_TEST(a_stalled_put_notices_a_marker_that_overtook_it)
{
    struct http_source source = {.read = read_source};
    const struct put_operation put = {.source = &source, .overwrite = true};
    const struct version_id marker = {VERSION_MARKER, WALL_MS + 5000};
    struct record rec = {
        .state = KEY_LIVE, .generation = marker.generation, .naming = NAMING_MARKER};
    struct key key = key_for(marker);

    /* The PUT stalls, and releases the key's lock. */
    world.settings.versioning = VERSIONING_ENABLED;
    start(&put_flow, (struct edit_operation){.put = &put});
    finish_commit();
    time_passes(1000);
    finish_commit();
    ck_assert_uint_eq(keylock_count(fake_master.locks), 0);

    /* Meanwhile, a marker with a later generation appears. */
    ck_assert_int_eq(record_add_file(&rec, replica_at("v1:1")), ST_OK);
    store_record(&key, &rec);

    /* The PUT completes with a generation after the marker's, and becomes the current version. */
    sink->end(sink_arg, ST_OK);
    finish_upload();
    finish_commit();
    upload_ends(ST_OK, "SSS"); /* All three volumes have stored the object. */
    ck_assert_int_eq(finish(), ST_OK);
    ck_assert_uint_gt(world.result.id.generation, marker.generation);
    ck_assert(is_current(world.result.id) && in_history(marker));
}
END_TEST

static enum scenario { OVERWRITE, ADD_MARKER, DESTROY } scenario;

/* Overwrites the newer of two versions, marks it as deleted, or destroys it. The allocation and the
 * commit with these numbers fail, where 0 means none. */
static void play(unsigned allocation, unsigned commit)
{
    teardown();
    setup();
    struct version_id old = add(&put_flow, VERSIONING_ENABLED);
    struct version_id newer = add(&put_flow, VERSIONING_ENABLED);
    world.failing_commit = commit;
    memory_arm(allocation);
    enum status st = scenario == DESTROY
                         ? destroy(newer, NULL)
                         : run(scenario == ADD_MARKER ? &delete_flow : &put_flow, plain);
    memory.left = 0;

    /* An edit cannot succeed without its first commit. It happens entirely or not at all. */
    ck_assert(st || commit != 1);
    if (is_current(newer))
        ck_assert(st && in_history(old) && !in_history(newer));
    else if (scenario == DESTROY)
        ck_assert(is_current(old) && !in_history(old) && !in_history(newer));
    else
        ck_assert(!st && in_history(old) && in_history(newer));
}

static void play_without_memory(unsigned allocation)
{
    play(allocation, 0);
}

START_TEST(a_failure_never_leaves_half_a_move)
{
    scenario = (enum scenario)_i;
    play(0, 1);
    play(0, 2);
    memory_sweep(play_without_memory);
}
END_TEST

int main(void)
{
    const struct played tests[] = {{only_s3_adds_a_delete_marker_for_a_missing_key, 1},
                                   {protect_refuses_to_destroy_the_current_object, 1},
                                   {a_locked_version_can_be_hidden_but_not_destroyed, 1},
                                   {versions_survive_lost_settings, 2},
                                   {a_history_stays_in_order_after_the_settings_are_cleared, 1},
                                   {the_id_of_a_destroyed_version_is_not_repeated, 3},
                                   {a_put_reports_its_id_before_it_ends, 1},
                                   {a_hidden_object_does_not_become_a_version, 1},
                                   {a_job_acts_only_on_what_it_saw, 1},
                                   {conditions_apply_to_the_named_version, 1},
                                   {a_put_fails_if_the_settings_change, 3},
                                   {only_an_import_skips_the_default_retention, 1},
                                   {a_version_is_dated_by_the_later_clock, 1},
                                   {ids_rise_after_the_clock_is_set_back, 1},
                                   {protect_allows_what_leaves_the_current_version, 1},
                                   {only_noncurrent_versions_share_the_lock, 1},
                                   {deletes_that_depend_on_each_other_run_in_order, 1},
                                   {a_moved_version_keeps_its_repair_state, 1},
                                   {an_edit_waits_for_a_locked_version, 1},
                                   {a_moved_version_is_flagged_if_it_lacks_replicas, 1},
                                   {a_stalled_put_notices_a_marker_that_overtook_it, 1},
                                   {a_failure_never_leaves_half_a_move, 3},
                                   {NULL, 0}};
    return play_all("master_versions", tests, setup, teardown);
}
