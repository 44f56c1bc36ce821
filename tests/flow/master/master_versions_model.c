/*
 * Tests random, seeded sequences of edits by comparing the index with a model of the key's versions
 * after each edit. Some edits lose a commit, and must then happen entirely or not at all. The
 * clock often stands still and sometimes goes back.
 *
 * The key's current version is stored under the key itself, and the others under version keys. A
 * generation is a version's number. A naming says whether it is an object or a delete marker, and
 * whether it is S3's null version. A sidecar holds later changes to a version's tags and lock. A
 * key's work entry lists its garbage, which are files to remove, and its tombstone, which records a
 * deletion until those files are gone. `world` has the fake index and the files on the fake
 * volumes.
 */
#include "tests/flow/master/versions_fixture.h"
#include "tests/unit/rows.h"

enum { VERSIONS_MAX = 12, STEPS = 400, STEPS_PER_JANITOR_RUN = 25, SEEDS = 30 };
enum { NO_EVENT = -1 }; /* The value of world.event if an edit has committed no event. */

static const struct version_id no_version = {.kind = VERSION_NONE};

struct version {
    uint64_t generation;
    enum naming naming;
    bool has_sidecar;
};

/* The versions of the key, oldest first. */
struct versions {
    struct version list[VERSIONS_MAX + 2];
    size_t count;
};

static struct versions model;
static unsigned seed;

/* Returns a random number below `count`. */
static unsigned pick(unsigned count)
{
    return (unsigned)rand_r(&seed) / 16 % count;
}

static bool one_in(unsigned count)
{
    return pick(count) == 0;
}

static struct version_id id_of(const struct version *version)
{
    return version_id_of(version->generation, version->naming);
}

static void remove_version(struct versions *versions, size_t i)
{
    versions->count--;
    memmove(versions->list + i, versions->list + i + 1,
            (versions->count - i) * sizeof *versions->list);
}

/* Returns the newest version, or NULL if there is none, or if it is a delete marker. */
static const struct version *current(const struct versions *versions)
{
    if (versions->count == 0)
        return NULL;
    const struct version *newest = &versions->list[versions->count - 1];
    return naming_is_marker(newest->naming) ? NULL : newest;
}

static bool versions_equal(const struct versions *a, const struct versions *b)
{
    if (a->count != b->count)
        return false;
    for (size_t i = 0; i < a->count; i++)
        if (a->list[i].generation != b->list[i].generation ||
            a->list[i].naming != b->list[i].naming ||
            a->list[i].has_sidecar != b->list[i].has_sidecar)
            return false;
    return true;
}

static int by_generation(const void *a, const void *b)
{
    const struct version *x = a, *y = b;
    return (x->generation > y->generation) - (x->generation < y->generation);
}

/* Gets the key of entry `i` if the entry's name is `prefix` followed by a key. */
static bool key_at(size_t i, const char *prefix, struct key *key)
{
    const char *name = world.entries[i].name;
    size_t skip = strlen(prefix);
    return !strncmp(name, prefix, skip) && !key_from_bytes(key, name + skip, strlen(name + skip));
}

/* What refers to each file in world.files. The extra element is for files that do not exist. */
struct file_uses {
    bool is_replica[FILES_MAX + 1];
    bool is_garbage[FILES_MAX + 1];
};

/* Returns the version that an internal key names, whose kind is VERSION_NONE for the key itself. */
static struct version_id id_in_key(const struct key *key)
{
    struct key object;
    return version_key_object(&object, key);
}

/* Checks one version's record, notes its replicas in `uses`, and returns the version. */
static struct version read_version(const struct key *key, struct file_uses *uses)
{
    struct record rec;
    ck_assert_int_eq(index_get(NULL, key, &rec), ST_OK);
    struct meta meta;
    ck_assert_int_eq(index_get_meta(NULL, key, &rec, NULL, &meta), ST_OK);

    /* A version key names the version that is stored under it. */
    struct version version = {.generation = rec.generation, .naming = rec.naming};
    struct version_id id = id_in_key(key);
    if (id.kind != VERSION_NONE)
        ck_assert(version_id_equal(id, id_of(&version)));

    /* The model does not distinguish the namings that a null object can have. */
    if (naming_is_null(rec.naming) && !naming_is_marker(rec.naming))
        version.naming = NAMING_LARDER;

    for (size_t i = 0; i < rec.location_count; i++) {
        size_t file = file_at(key, rec.generation, rec.naming, rec.locations[i]);
        ck_assert_msg(file < world.file_count, "a version has lost a file");
        uses->is_replica[file] = true;
    }

    struct key sidecar;
    ck_assert_int_eq(version_sidecar_key(&sidecar, &fake_key, rec.generation), ST_OK);
    version.has_sidecar = entry_of("", &sidecar) != NULL;
    record_free(&rec);
    return version;
}

/* Checks that a tombstone at `key` covers no version that exists. */
static void check_tombstone(const struct key *key, uint64_t tombstone, const struct versions *found)
{
    struct version_id id = id_in_key(key);
    ck_assert(id.kind != VERSION_NULL);
    for (size_t i = 0; i < found->count; i++) {
        const struct version *version = &found->list[i];
        /* A tombstone at the key itself covers the null versions up to its generation. */
        if (id.kind == VERSION_NONE && naming_is_null(version->naming))
            ck_assert_uint_gt(version->generation, tombstone);
        else
            ck_assert(!version_id_equal(id, id_of(version)));
    }
}

/* Checks a key's work entry, and notes its garbage in `uses`. */
static void check_work(const struct key *key, const struct versions *found, struct file_uses *uses)
{
    struct record rec;
    ck_assert_int_eq(index_get_all(NULL, key, &rec), ST_OK);
    for (size_t i = 0; i < rec.garbage.count; i++) {
        const struct garbage_entry *garbage = &rec.garbage.list[i];
        size_t file = file_at(key, garbage->generation, garbage->naming, garbage->location);
        ck_assert_msg(!uses->is_replica[file], "a replica is listed as garbage");
        uses->is_garbage[file] = true;
    }
    if (rec.has_tombstone)
        check_tombstone(key, rec.tombstone, found);
    record_free(&rec);
}

/* The key itself has the current version, and has no record if there is no current version. */
static void check_current_version(const struct versions *found)
{
    struct record rec;
    enum status st = index_get(NULL, &fake_key, &rec);
    if (current(found)) {
        ck_assert_int_eq(st, ST_OK);
        ck_assert_uint_eq(rec.generation, current(found)->generation);
    } else {
        ck_assert_int_eq(st, ST_NOT_FOUND);
    }
    record_free(&rec);
}

/* Reads the versions from the index, and checks all invariants. */
static struct versions read_and_check_index(void)
{
    struct versions found = {};
    struct file_uses uses = {};
    struct key key;
    size_t sidecars = 0;
    for (size_t i = 0; i < world.entry_count; i++) {
        if (key_at(i, INDEX_META, &key)) {
            ck_assert_msg(entry_of("", &key), "metadata was left behind");
        } else if (key_at(i, "", &key)) {
            if (id_in_key(&key).kind == VERSION_SIDECAR)
                sidecars++;
            else
                found.list[found.count++] = read_version(&key, &uses);
        }
    }
    qsort(found.list, found.count, sizeof *found.list, by_generation);

    for (size_t i = 0; i < world.entry_count; i++)
        if (key_at(i, INDEX_WORK, &key))
            check_work(&key, &found, &uses);

    for (size_t i = 0; i < world.file_count; i++)
        ck_assert_msg(uses.is_replica[i] || uses.is_garbage[i], "no record lists %s",
                      world.files[i]);

    size_t versions_with_sidecar = 0;
    for (size_t i = 0; i < found.count; i++)
        if (found.list[i].has_sidecar)
            versions_with_sidecar++;
    ck_assert_msg(sidecars == versions_with_sidecar, "a sidecar has outlived its version");

    check_current_version(&found);
    ck_assert_uint_eq(keylock_count(fake_master.locks), 0);
    return found;
}

/* Removes all garbage, as the master's background work eventually would. */
static void run_janitor(void)
{
    struct key key;
    struct record rec;
    for (size_t i = world.entry_count; i-- > 0;)
        if (key_at(i, INDEX_WORK, &key)) {
            ck_assert_int_eq(index_get_all(NULL, &key, &rec), ST_OK);
            purge(&key, &rec, UINT64_MAX); /* At this time, all garbage is due. */
            if (rec.location_count == 0)
                rec.state = KEY_ABSENT;
            store_record(&key, &rec);
        }
}

static void add_sidecar(struct version *version)
{
    struct key key;
    struct record rec = {.state = KEY_LIVE};
    ck_assert_int_eq(version_sidecar_key(&key, &fake_key, version->generation), ST_OK);
    ck_assert_int_eq(record_add_file(&rec, replica_at("v1:1")), ST_OK);
    store_record(&key, &rec);
    version->has_sidecar = true;
}

/* Runs an edit, in which a commit sometimes fails. Returns whether that may have happened.
 * Independently, the volumes sometimes fail to delete garbage. */
static bool run_with_faults(const struct edit_flow *flow, struct version_id id)
{
    bool commit_fails = one_in(8);
    world.failing_commit = commit_fails ? 1 + pick(2) : 0; /* the first or the second commit */
    world.purges_fail = one_in(3);

    (void)run(flow, (struct edit_operation){.version = id});

    return commit_fails;
}

/* Returns the event that watching clients must get when the current version changes like this. */
static int expected_event(const struct version *before, const struct version *after)
{
    if (!before && !after)
        return NO_EVENT;
    if (!before)
        return CHANGES_PUT;
    if (!after)
        return CHANGES_DELETE;
    return before->generation == after->generation ? NO_EVENT : CHANGES_OVERWRITE;
}

/* A failed edit may have left the versions as they were, so the model adopts what was found. */
static void check_edit_and_update_model(const struct versions *expected,
                                        const struct versions *found, bool faulty)
{
    bool has_failed = world.status != ST_OK;
    ck_assert_msg(faulty || !has_failed, "the edit failed: %s", status_text(world.status));
    if (!versions_equal(found, expected)) {
        ck_assert(has_failed);
        ck_assert(versions_equal(found, &model));
    }
    ck_assert_int_eq(world.event, expected_event(current(&model), current(found)));
    model = *found;
}

/* Runs an edit that should add a version or a delete marker with this naming. */
static void add_version(const struct edit_flow *flow, enum naming naming)
{
    bool faulty = run_with_faults(flow, no_version);
    struct versions found = read_and_check_index();

    /* The model cannot predict the generation, so it takes that of the newest version. */
    struct version added = {.naming = naming};
    if (found.count > 0)
        added.generation = found.list[found.count - 1].generation;

    /* A new null version replaces the previous one. */
    struct versions expected = model;
    for (size_t i = expected.count; i-- > 0;)
        if (naming_is_null(naming) && naming_is_null(expected.list[i].naming))
            remove_version(&expected, i);
    expected.list[expected.count++] = added;

    if (world.status == ST_OK) {
        if (model.count > 0)
            ck_assert_uint_gt(added.generation, model.list[model.count - 1].generation);
        if (world.settings.versioning == VERSIONING_NEVER)
            ck_assert(world.result.id.kind == VERSION_NONE);
        else
            ck_assert(version_id_equal(world.result.id, id_of(&added)));
        ck_assert(world.result.is_marker == naming_is_marker(naming));
    }
    check_edit_and_update_model(&expected, &found, faulty);
}

/* The test deletes BY_KEY, without a version ID, only while the bucket has never had versioning. */
enum addressing { BY_VERSION_ID, BY_KEY };

static void destroy_version(size_t i, enum addressing addressing)
{
    struct version victim = model.list[i];
    struct versions expected = model;
    remove_version(&expected, i);

    struct version_id id = addressing == BY_VERSION_ID ? id_of(&victim) : no_version;
    bool faulty = run_with_faults(&delete_flow, id);

    struct versions found = read_and_check_index();
    if (world.status == ST_OK)
        ck_assert(world.result.is_marker == naming_is_marker(victim.naming));
    check_edit_and_update_model(&expected, &found, faulty);

    /* A second deletion of the same version finds nothing. */
    if (versions_equal(&found, &expected)) {
        world.failing_commit = 0;
        const struct edit_operation again = {.version = id_of(&victim)};
        ck_assert_int_eq(run(&delete_flow, again), ST_NOT_FOUND);
    }
}

/* The clock goes back a little in one step of 20. Otherwise it stands still or advances. */
static void move_clock(void)
{
    if (one_in(20))
        fake_now -= pick(5);
    else if (!one_in(2))
        fake_now += pick(10);
}

enum step_kind {
    SET_VERSIONING,
    RUN_JANITOR,
    ADD_SIDECAR,
    PUT_OBJECT,
    DELETE_KEY,
    UNLINK_KEY,
    DESTROY
};

/* A step is drawn from this list, so the repetitions are the weights. */
static const enum step_kind weighted_steps[] = {
    SET_VERSIONING, RUN_JANITOR, ADD_SIDECAR, ADD_SIDECAR, PUT_OBJECT, PUT_OBJECT, PUT_OBJECT,
    PUT_OBJECT,     PUT_OBJECT,  DELETE_KEY,  DELETE_KEY,  DELETE_KEY, UNLINK_KEY, DESTROY,
    DESTROY,        DESTROY,     DESTROY,     DESTROY,     DESTROY,    DESTROY};

/* Destroys the newest version in one case of three, and otherwise the version at `position`. */
static void destroy_some_version(size_t position, enum addressing addressing)
{
    if (model.count == 0)
        return;
    if (one_in(3))
        position = model.count - 1;
    destroy_version(position, addressing);
}

static void take_random_step(void)
{
    enum step_kind kind = DESTROY;
    if (model.count < VERSIONS_MAX)
        kind = weighted_steps[pick((unsigned)ROW_COUNT(weighted_steps))];
    size_t position = model.count ? pick((unsigned)model.count) : 0;
    move_clock();

    bool is_enabled = world.settings.versioning == VERSIONING_ENABLED;
    bool keeps_versions = world.settings.versioning != VERSIONING_NEVER;
    /* Only an object can have a sidecar. */
    if (kind == ADD_SIDECAR && (model.count == 0 || naming_is_marker(model.list[position].naming)))
        kind = PUT_OBJECT;

    switch (kind) {
    case SET_VERSIONING:
        world.settings.versioning = one_in(2) ? VERSIONING_SUSPENDED : VERSIONING_ENABLED;
        break;
    case RUN_JANITOR:
        run_janitor();
        break;
    case ADD_SIDECAR:
        add_sidecar(&model.list[position]);
        break;
    case PUT_OBJECT:
        add_version(&put_flow, is_enabled ? NAMING_VERSION : NAMING_LARDER);
        break;
    case DELETE_KEY:
        if (keeps_versions)
            add_version(&delete_flow, is_enabled ? NAMING_MARKER : NAMING_NULL_MARKER);
        else
            destroy_some_version(position, BY_KEY);
        break;
    case UNLINK_KEY:
        if (keeps_versions)
            add_version(&unlink_flow, NAMING_MARKER);
        else /* The model has no hidden objects, so this becomes a DELETE. */
            destroy_some_version(position, BY_KEY);
        break;
    case DESTROY:
        destroy_some_version(position, BY_VERSION_ID);
        break;
    }
}

/* The test runs once for each seed, and `_i` counts these runs. */
LOOP_TEST(the_index_matches_the_model, SEEDS)
{
    seed = (unsigned)_i + 1;
    model.count = 0;

    for (unsigned i = 0; i < STEPS; i++) {
        if (i % STEPS_PER_JANITOR_RUN == 0)
            run_janitor();
        take_random_step();
    }

    /* Nothing is left in the index or on the volumes once all versions are deleted. */
    while (model.count > 0)
        destroy_version(0, BY_VERSION_ID);
    run_janitor();
    ck_assert_uint_eq(world.entry_count, 0);
    ck_assert_uint_eq(world.file_count, 0);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
