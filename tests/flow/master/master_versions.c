/*
 * Tests edits in a bucket with versioning: refusals, races, and failures at every step.
 *
 * An edit is one change of a key: a PUT, a DELETE, or an UNLINK, which hides an object. The newest
 * version is stored under the key itself, unless it is a delete marker. All other versions and
 * markers are the key's history. A version's generation is its number, which follows the clock in
 * milliseconds. The null version is the one that is written while versioning is not enabled.
 *
 * run() performs a complete edit of the key "/k". start() only begins it, finish_commit() completes
 * one commit, and finish() completes the rest. `world` has the bucket's settings, the result of any
 * check of an object lock (`lock`), and the outcome of the last edit. An edit holds the key's lock,
 * which has nothing to do with an object lock. The clock starts in 1970, and stands still unless
 * something waits.
 */
#include "common/http/http_source.h"
#include "master/index/clock.h"
#include "master/objects/delete_batch.h"
#include "master/objects/versions/history.h"
#include "tests/flow/master/versions_fixture.h"
#include "tests/unit/rows.h"

static const struct edit_operation no_options;
static const struct version_id null_id = {.kind = VERSION_NULL};
static const struct version_id no_version = {.kind = VERSION_NONE}; /* It means the key itself. */

/* Sets the bucket's versioning, and runs an edit that must succeed. Returns the ID of the version
 * or delete marker that the edit has added. */
static struct version_id set_versioning_and_run(const struct edit_flow *flow,
                                                enum versioning versioning)
{
    world.settings.versioning = versioning;
    ck_assert_int_eq(run(flow, no_options), ST_OK);
    return world.result.id;
}

/* This and add_delete_marker() enable versioning, and leave it enabled. */
static struct version_id put_version(void)
{
    return set_versioning_and_run(&put_flow, VERSIONING_ENABLED);
}

static struct version_id add_delete_marker(void)
{
    return set_versioning_and_run(&delete_flow, VERSIONING_ENABLED);
}

/* Deletes one version for good. */
static enum status destroy(struct version_id id)
{
    return run(&delete_flow, (struct edit_operation){.version = id});
}

/* Deletes a version as a background job does. The edit fails with ST_CONDITION if what the job has
 * `seen` is no longer true. */
static enum status destroy_as_job(struct version_id id, const struct version_seen *seen)
{
    return run(&delete_flow, (struct edit_operation){.version = id, .seen = seen});
}

/* Returns the key under which a version is stored while it is in the history. */
static struct key history_key(struct version_id id)
{
    struct key key = fake_key;
    if (id.kind != VERSION_NONE)
        ck_assert_int_eq(version_key(&key, &fake_key, id), ST_OK);
    return key;
}

static bool in_history(struct version_id id)
{
    struct key key = history_key(id);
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

static void add_sidecar(struct version_id id)
{
    struct key key = history_key((struct version_id){VERSION_SIDECAR, id.generation});
    struct record rec = {.state = KEY_LIVE};
    ck_assert_int_eq(record_add_file(&rec, replica_at("v1:1")), ST_OK);
    store_record(&key, &rec);
}

/* Advances the edit until it starts a purge, and returns the kind of key that it purges. */
static enum version_kind await_purge(void)
{
    while (!purging.rec)
        advance_edit();

    struct key object;
    return version_key_object(&object, purging.key).kind;
}

/* After a crash in between, a rebuild would otherwise give the version its former ACL. */
TEST(a_version_is_removed_before_its_sidecar)
{
    struct version_id id = put_version();
    add_sidecar(id);

    start(&delete_flow, (struct edit_operation){.version = id});
    ck_assert_int_eq(await_purge(), VERSION_OBJECT);
    advance_edit();
    ck_assert_int_eq(await_purge(), VERSION_SIDECAR);

    ck_assert_int_eq(finish(), ST_OK);
}

TEST(a_sidecar_stays_if_no_volume_has_recorded_the_deletion_of_its_version)
{
    struct version_id id = put_version();
    add_sidecar(id);

    /* The purge of the version ends without any effect. */
    start(&delete_flow, (struct edit_operation){.version = id});
    ck_assert_int_eq(await_purge(), VERSION_OBJECT);
    purging.rec = NULL;
    purging.done(purging.arg);

    ck_assert_ptr_null(purging.rec);
    ck_assert_int_eq(finish(), ST_UNAVAILABLE);
}

/* larder's own API sets `must_exist`, whereas S3 adds a delete marker even for a missing key. */
TEST(only_s3_adds_a_delete_marker_for_a_missing_key)
{
    world.settings.versioning = VERSIONING_ENABLED;
    const struct edit_operation must_exist = {.must_exist = true};

    ck_assert_int_eq(run(&delete_flow, must_exist), ST_NOT_FOUND);
    ck_assert_int_eq(run(&unlink_flow, must_exist), ST_NOT_FOUND);

    struct version_id marker = add_delete_marker();
    ck_assert(in_history(marker));
}

/* `protect` is the option --protect. */
TEST(protect_refuses_to_destroy_the_current_object)
{
    fake_config.protect = true;
    (void)set_versioning_and_run(&put_flow, VERSIONING_SUSPENDED);
    /* While versioning is suspended, a plain DELETE would destroy the null version too. */
    ck_assert_int_eq(run(&delete_flow, no_options), ST_PROTECTED);
    ck_assert_int_eq(destroy(null_id), ST_PROTECTED);

    /* An UNLINK only hides the object behind a marker, whose removal brings the object back. */
    struct version_id marker = set_versioning_and_run(&unlink_flow, VERSIONING_SUSPENDED);
    ck_assert_int_eq(destroy(marker), ST_OK);
    ck_assert(is_current(null_id));

    /* Once the version is no longer current, it may be destroyed. */
    (void)add_delete_marker();
    ck_assert_int_eq(destroy(null_id), ST_OK);
}

TEST(a_locked_version_can_be_hidden_but_not_destroyed)
{
    struct version_id id = put_version();
    world.lock = ST_OBJECT_LOCKED;

    ck_assert_int_eq(destroy(id), ST_OBJECT_LOCKED);

    (void)add_delete_marker();
    ck_assert_int_eq(destroy(id), ST_OBJECT_LOCKED);
    ck_assert(in_history(id));
}

static const struct {
    const struct edit_flow *flow;
} delete_and_put[] = {{&delete_flow}, {&put_flow}};

LOOP_TEST(an_edit_keeps_a_version_even_if_the_settings_are_lost, ROW_COUNT(delete_and_put))
{
    const struct edit_flow *flow = delete_and_put[_i].flow;
    struct version_id id = put_version();

    /* The bucket now seems never to have had versioning. */
    (void)set_versioning_and_run(flow, VERSIONING_NEVER);
    ck_assert(in_history(id));

    /* If the master knows that it lacks the settings, it refuses the edit. */
    world.settings.unknown = true;
    ck_assert_int_eq(run(flow, no_options), ST_LAGGING);
}

TEST(a_history_stays_in_order_after_the_settings_are_cleared)
{
    (void)put_version();
    struct version_id marker = add_delete_marker();

    /* A number shows that the bucket has had settings, so the PUT searches for versions. It finds
     * the marker, and stores a null version that is newer. */
    world.settings.number = 1;
    (void)set_versioning_and_run(&put_flow, VERSIONING_NEVER);

    /* The marker is therefore noncurrent. */
    const struct version_seen seen = {.generation = marker.generation, .noncurrent = true};
    ck_assert_int_eq(destroy_as_job(marker, &seen), ST_OK);

    /* A DELETE leaves an entry with the null ID in the history. */
    (void)set_versioning_and_run(&delete_flow, VERSIONING_NEVER);
    ck_assert(in_history(null_id));
}

static const int destroyed_counts[] = {3, 2, 1};

LOOP_TEST(the_id_of_a_destroyed_version_is_not_repeated, ROW_COUNT(destroyed_counts))
{
    const int destroyed_count = destroyed_counts[_i];
    /* The writes take no time, so the generations run ahead of the clock, as they do in a burst. */
    struct version_id oldest = put_version();
    struct version_id middle = put_version();
    struct version_id newest = put_version();

    const struct version_id newest_first[] = {newest, middle, oldest};
    for (int i = 0; i < destroyed_count; i++)
        ck_assert_int_eq(destroy(newest_first[i]), ST_OK);

    /* The deletions have waited for the clock to pass the destroyed generation, because another
     * master would know nothing but the index and the time. */
    ck_assert_uint_gt(loop_wall_ms(), newest.generation);
    struct version_id next = put_version();
    ck_assert_uint_gt(next.generation, newest.generation);
}

TEST(a_put_reports_its_id_before_it_ends)
{
    world.settings.versioning = VERSIONING_ENABLED;

    start(&put_flow, no_options);
    finish_commit();
    struct version_id early = world.result.id;
    ck_assert(!world.ended);
    ck_assert(early.kind == VERSION_OBJECT);

    ck_assert_int_eq(finish(), ST_OK);
    ck_assert(version_id_equal(early, world.result.id));
}

TEST(a_hidden_object_does_not_become_a_version)
{
    /* The object has generation 0. The PUT deletes it, and a tombstone records that deletion. */
    struct record rec = {.state = KEY_UNLINKED};
    ck_assert_int_eq(record_add_file(&rec, replica_at("v1:1")), ST_OK);
    store_record(&fake_key, &rec);

    struct version_id id = put_version();

    ck_assert(is_current(id));
    ck_assert(!in_history(null_id));
    ck_assert_ptr_nonnull(strstr(entry_of(INDEX_WORK, &fake_key), "tombstone 0\n"));
}

TEST(a_job_that_saw_a_noncurrent_version_leaves_a_current_version_alone)
{
    struct version_id id = put_version();
    const struct version_seen seen = {.generation = id.generation, .noncurrent = true};

    ck_assert_int_eq(destroy_as_job(id, &seen), ST_CONDITION);
}

TEST(a_job_cannot_delete_a_key_whose_version_has_been_hidden)
{
    struct version_id id = put_version();
    const struct version_seen seen = {.generation = id.generation, .noncurrent = true};
    (void)add_delete_marker();

    ck_assert_int_eq(destroy_as_job(no_version, &seen), ST_CONDITION);
}

TEST(a_job_destroys_a_version_only_if_it_has_the_time_that_the_job_saw)
{
    struct version_id id = put_version();
    const uint64_t written_ms = loop_wall_ms();
    (void)add_delete_marker();
    struct version_seen seen = {.generation = id.generation, .noncurrent = true};

    seen.time_ms = written_ms + 1;
    ck_assert_int_eq(destroy_as_job(id, &seen), ST_CONDITION);

    seen.time_ms = written_ms;
    ck_assert_int_eq(destroy_as_job(id, &seen), ST_OK);
}

TEST(a_job_that_saw_a_lone_marker_removes_it_only_while_it_is_alone)
{
    struct version_id older = put_version();
    struct version_id marker = add_delete_marker();
    const struct version_seen seen_alone = {.generation = marker.generation, .alone = true};

    /* The key has an older version. */
    ck_assert_int_eq(destroy_as_job(marker, &seen_alone), ST_CONDITION);
    ck_assert_int_eq(destroy(older), ST_OK);

    /* The key has a newer version. */
    struct version_id newer = put_version();
    ck_assert_int_eq(destroy_as_job(marker, &seen_alone), ST_CONDITION);
    ck_assert_int_eq(destroy(newer), ST_OK);

    ck_assert_int_eq(destroy_as_job(marker, &seen_alone), ST_OK);
}

static enum status destroy_if_match(struct version_id id, const char *etag)
{
    return run(&delete_flow, (struct edit_operation){.version = id, .match = etag});
}

TEST(if_match_applies_to_the_named_version)
{
    struct version_id id = put_version(); /* Its ETag is FAKE_MD5. */
    struct version_id marker = add_delete_marker();

    ck_assert_int_eq(destroy_if_match(id, "\"x\""), ST_CONDITION);
    ck_assert_int_eq(destroy_if_match(marker, "*"), ST_CONDITION); /* A marker has no ETag. */
    ck_assert_int_eq(destroy_if_match(id, "\"" FAKE_MD5 "\""), ST_OK);
}

TEST(a_put_fails_if_versioning_is_suspended_meanwhile)
{
    struct version_id id = put_version();
    time_passes(CLOCK_UNSET_MS); /* A retention needs a clock that shows 2000 or later. */

    start(&put_flow, no_options);
    world.settings.versioning = VERSIONING_SUSPENDED;

    ck_assert_int_eq(finish(), ST_BUSY);
    ck_assert(is_current(id));
}

TEST(a_put_fails_if_a_default_retention_is_added_meanwhile)
{
    struct version_id id = put_version();
    time_passes(CLOCK_UNSET_MS); /* A retention needs a clock that shows 2000 or later. */
    char retention[] = "3 days";

    start(&put_flow, no_options);
    world.settings.text[SETTING_OBJECT_LOCK] = retention;

    ck_assert_int_eq(finish(), ST_BUSY);
    ck_assert(is_current(id));
}

TEST(a_put_fails_if_the_default_retention_changes_meanwhile)
{
    struct version_id id = put_version();
    time_passes(CLOCK_UNSET_MS); /* A retention needs a clock that shows 2000 or later. */
    char old_retention[] = "2 days";
    char new_retention[] = "3 days";
    world.settings.text[SETTING_OBJECT_LOCK] = old_retention;

    start(&put_flow, no_options);
    world.settings.text[SETTING_OBJECT_LOCK] = new_retention;

    ck_assert_int_eq(finish(), ST_BUSY);
    ck_assert(is_current(id));
}

/* The clock shows 1970, so no default retention can be computed. */
TEST(only_an_import_skips_the_default_retention)
{
    char lock[] = "on";
    world.settings.versioning = VERSIONING_ENABLED;
    world.settings.text[SETTING_OBJECT_LOCK] = lock;

    ck_assert_int_eq(run(&put_flow, no_options), ST_CLOCK_UNSET);
    ck_assert_int_eq(run(&put_flow, (struct edit_operation){.is_import = true}), ST_OK);
}

/* The system clock shows 1970, but the master's trusted clock starts in 2000. */
TEST(a_version_is_dated_by_the_later_clock)
{
    uint64_t time_ms = 0;
    clock_start(&fake_master,
                (struct clock_reading){.trusted_ms = CLOCK_UNSET_MS, .system_ms = CLOCK_UNSET_MS});

    ck_assert_int_eq(run(&put_flow, (struct edit_operation){.time_ms = &time_ms}), ST_OK);

    ck_assert_uint_ge(time_ms, CLOCK_UNSET_MS);
    memset(&fake_master.clock, 0, sizeof fake_master.clock);
}

TEST(ids_rise_after_the_clock_is_set_back)
{
    const uint64_t ten_minutes_ms = 600000;
    fake_now += ten_minutes_ms;
    struct version_id ahead = put_version();

    fake_now -= ten_minutes_ms;
    struct version_id deleted = put_version();
    ck_assert_uint_gt(deleted.generation, ahead.generation);

    /* The next write could get this generation again, so the deletion has to wait. */
    ck_assert(history_could_repeat(deleted.generation, loop_wall_ms()));
    ck_assert_int_eq(destroy(deleted), ST_OK);
    struct version_id next = put_version();
    ck_assert_uint_gt(next.generation, deleted.generation);
}

TEST(protect_allows_edits_that_keep_the_current_version)
{
    fake_config.protect = true;
    struct version_id old = put_version();
    struct version_id current = put_version();

    /* An UNLINK cannot name a version. */
    ck_assert_int_eq(run(&unlink_flow, (struct edit_operation){.version = old}), ST_BAD_REQUEST);

    ck_assert_int_eq(destroy(old), ST_OK);
    ck_assert_int_eq(destroy(current), ST_PROTECTED);

    /* A plain DELETE is allowed, because it only moves this version into the history. */
    (void)set_versioning_and_run(&delete_flow, VERSIONING_SUSPENDED);
    ck_assert(in_history(current));
}

/* Deletes a version as a batch does, which holds the key's lock for several deletes at once. Such
 * an edit fails with ST_CONFLICT if it might change the key's own record. */
static enum status destroy_with_shared_lock(struct version_id id)
{
    return run(&delete_flow, (struct edit_operation){.version = id, .shares_lock = true});
}

TEST(only_deletes_of_noncurrent_versions_share_the_keys_lock)
{
    (void)set_versioning_and_run(&put_flow, VERSIONING_SUSPENDED);
    struct version_id old = put_version();
    struct version_id current = put_version();

    /* The lock is not shared while the key has garbage (files to remove). Every fake upload leaves
     * some. */
    ck_assert_int_eq(destroy_with_shared_lock(old), ST_CONFLICT);

    /* index_get() omits the garbage, so storing its result clears the garbage. */
    struct record rec;
    ck_assert_int_eq(index_get(NULL, &fake_key, &rec), ST_OK);
    store_record(&fake_key, &rec);

    /* A deletion of the key, the null version or the current version cannot share the lock. */
    ck_assert_int_eq(destroy_with_shared_lock(no_version), ST_CONFLICT);
    ck_assert_int_eq(destroy_with_shared_lock(null_id), ST_CONFLICT);
    ck_assert_int_eq(destroy_with_shared_lock(current), ST_CONFLICT);

    /* A deletion that shares the key's lock still honours an object lock. */
    world.lock = ST_OBJECT_LOCKED;
    ck_assert_int_eq(destroy_with_shared_lock(old), ST_OBJECT_LOCKED);
    world.lock = ST_OK;
    ck_assert_int_eq(destroy_with_shared_lock(old), ST_OK);
    ck_assert(is_current(current));
    ck_assert(!in_history(old));
}

enum { NEWEST = 9 }; /* The generation of the newest version in the batches below. */

/* Traces whether a delete shares the lock, and ends it at once with an arbitrary error. The newest
 * version declines to share the lock. */
static enum status submit_item(void *, const struct edit_operation *op)
{
    if (op->shares_lock && op->version.generation == NEWEST)
        return ST_CONFLICT;
    note(op->shares_lock ? "shared" : "alone");
    return ST_OBJECT_LOCKED;
}

static void item_ended(void *, const struct batch_item *item, enum status st, const char *)
{
    ck_assert_int_eq(st, ST_OBJECT_LOCKED);
    note("%" PRIu64, item->op.version.generation);
}

static void batch_ended(void *)
{
    world.ended = true;
}

TEST(deletes_that_depend_on_each_other_run_in_order)
{
    static const struct row {
        const char *name;
        struct version_id first,
            second; /* The versions to delete, each as a kind and a generation. */
        bool protect;
        const char *trace; /* How each delete ran, followed by its generation. */
    } rows[] = {
        {.name = "two versions",
         .first = {VERSION_OBJECT, 2},
         .second = {VERSION_OBJECT, 1},
         .protect = true,
         .trace = "shared 2 shared 1 "},
        {.name = "the same version",
         .first = {VERSION_OBJECT, 2},
         .second = {VERSION_OBJECT, 2},
         .trace = "alone 2 alone 2 "},
        {.name = "the key first",
         .first = {VERSION_NONE, 0},
         .second = {VERSION_OBJECT, 1},
         .trace = "alone 0 alone 1 "},
        {.name = "the key last",
         .first = {VERSION_OBJECT, 1},
         .second = {VERSION_NONE, 0},
         .trace = "alone 1 alone 0 "},
        {.name = "a marker",
         .first = {VERSION_MARKER, NEWEST},
         .second = {VERSION_OBJECT, 1},
         .trace = "shared 1 alone 9 "},
        {.name = "a marker and --protect",
         .first = {VERSION_MARKER, NEWEST},
         .second = {VERSION_OBJECT, 1},
         .protect = true,
         .trace = "alone 9 alone 1 "},
    };

    FOR_EACH (row, rows) {
        struct batch_item items[] = {{.op = {.request_id = "test", .version = row->first}},
                                     {.op = {.request_id = "test", .version = row->second}}};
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

        ck_row(world.ended);
        ck_assert_msg(strcmp(trace, row->trace) == 0, "%s: %s", row->name, trace);
    }
}

TEST(a_moved_version_keeps_its_repair_state)
{
    struct record rec;
    struct version_id old = put_version();
    struct key key = history_key(old);
    ck_assert_int_eq(index_get(NULL, &fake_key, &rec), ST_OK);
    rec.suspect = true;
    rec.under_replicated = true;
    rec.bad.corrupt = 2; /* This mask stands for the second replica. */
    rec.since = 5;       /* The time at which it was flagged. */
    store_record(&fake_key, &rec);

    /* A new version moves the old version into the history, with its flags and its MD5. */
    (void)put_version();
    ck_assert_int_eq(index_get_all(NULL, &key, &rec), ST_OK);
    ck_assert(rec.suspect);
    ck_assert(rec.under_replicated);
    ck_assert(rec.bad.corrupt == 2);
    ck_assert(rec.since == 5);
    ck_assert_str_eq(rec.md5, FAKE_MD5);
    record_free(&rec);
}

/* Destroying the newer version must move the old version back to the key, but a background job has
 * locked the old version. */
TEST(an_edit_waits_a_limited_time_for_a_version_that_it_must_move)
{
    struct version_id old = put_version();
    struct version_id newer = put_version();
    struct key old_key = history_key(old);
    ck_assert(keylock_try_background(fake_master.locks, &old_key));

    ck_assert_int_eq(destroy(newer), ST_BUSY);

    /* A second attempt waits too, and succeeds because the lock is released in time. */
    start(&delete_flow, (struct edit_operation){.version = newer});
    time_passes(1000);
    ck_assert(!world.ended && !world.pending);
    keylock_release(fake_master.locks, &old_key);
    ck_assert_int_eq(finish(), ST_OK);
    ck_assert(is_current(old));
}

TEST(a_moved_version_is_flagged_if_it_lacks_replicas)
{
    struct version_id old = put_version();
    struct key key = history_key(old);
    fake_config.replicas = 4;
    volumes_are(5);

    (void)put_version();

    /* "few 3" flags the version as under-replicated, with three replicas left. */
    ck_assert_ptr_nonnull(strstr(entry_of(INDEX_WORK, &key), "few 3\n"));
}

static const struct http_body_sink *body_sink;
static void *body_sink_arg;

static void read_source(struct http_source *, const struct http_body_sink *to, void *arg)
{
    body_sink = to;
    body_sink_arg = arg;
}

TEST(a_stalled_put_notices_a_marker_that_overtook_it)
{
    struct http_source source = {.read = read_source};
    const struct put_operation put = {.source = &source, .overwrite = true};
    const struct version_id marker = {VERSION_MARKER, WALL_MS + 5000};
    struct record rec = {
        .state = KEY_LIVE, .generation = marker.generation, .naming = NAMING_MARKER};
    struct key key = history_key(marker);

    /* The PUT gets no body, so it stalls, and releases the key's lock. */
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
    body_sink->end(body_sink_arg, ST_OK);
    finish_upload();
    finish_commit();
    upload_ends(ST_OK, "SSS"); /* All three volumes have stored the object. */
    ck_assert_int_eq(finish(), ST_OK);
    ck_assert_uint_gt(world.result.id.generation, marker.generation);
    ck_assert(is_current(world.result.id));
    ck_assert(in_history(marker));
}

/* The edit that is to fail. Each acts on the newer of two versions, and moves a version into or out
 * of the history. */
static enum scenario { OVERWRITE, ADD_MARKER, DESTROY } scenario;

static enum status run_scenario(struct version_id newer)
{
    if (scenario == OVERWRITE)
        return run(&put_flow, no_options);
    if (scenario == ADD_MARKER)
        return run(&delete_flow, no_options);
    return destroy(newer);
}

/* Runs the scenario on a new store, and checks that it happens entirely or not at all.
 * `failing_commit` counts from 1, and is 0 if no commit fails. */
static void check_scenario(unsigned failing_commit)
{
    teardown();
    setup();
    struct version_id old = put_version();
    struct version_id newer = put_version();

    world.failing_commit = failing_commit;
    enum status st = run_scenario(newer);

    /* An edit cannot succeed without its first commit. */
    if (failing_commit == 1)
        ck_assert_int_ne(st, ST_OK);

    bool has_happened = !is_current(newer);
    if (!has_happened) {
        ck_assert_int_ne(st, ST_OK);
        ck_assert(in_history(old));
        ck_assert(!in_history(newer));
    } else if (scenario == DESTROY) {
        ck_assert(is_current(old));
        ck_assert(!in_history(old));
        ck_assert(!in_history(newer));
    } else {
        ck_assert_int_eq(st, ST_OK);
        ck_assert(in_history(old));
        ck_assert(in_history(newer));
    }
}

static void check_with_every_fault(enum scenario chosen)
{
    scenario = chosen;
    check_scenario(1);
    check_scenario(2);
    check_scenario(0);
}

TEST(an_overwrite_happens_entirely_or_not_at_all)
{
    check_with_every_fault(OVERWRITE);
}

TEST(adding_a_marker_happens_entirely_or_not_at_all)
{
    check_with_every_fault(ADD_MARKER);
}

TEST(destroying_the_current_version_happens_entirely_or_not_at_all)
{
    check_with_every_fault(DESTROY);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
