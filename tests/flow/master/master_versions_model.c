/*
 * Runs seeded sequences of edits, and compares the index with a model of the key's versions after
 * each. Some edits lose a commit or an allocation, and must then happen entirely or not at all. The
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

enum { VERSIONS_MAX = 12, STEPS = 400, SEEDS = 30 };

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

static struct version_id id_of(const struct version *version)
{
    return version_id_of(version->generation, version->naming);
}

static void drop(struct versions *versions, size_t i)
{
    versions->count--;
    memmove(versions->list + i, versions->list + i + 1,
            (versions->count - i) * sizeof *versions->list);
}

static const struct version *current(const struct versions *versions)
{
    const struct version *last = versions->count ? &versions->list[versions->count - 1] : NULL;
    return last && !naming_is_marker(last->naming) ? last : NULL;
}

static bool same(const struct versions *a, const struct versions *b)
{
    for (size_t i = 0; i < a->count && a->count == b->count; i++)
        if (a->list[i].generation != b->list[i].generation ||
            a->list[i].naming != b->list[i].naming ||
            a->list[i].has_sidecar != b->list[i].has_sidecar)
            return false;
    return a->count == b->count;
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

/* Checks one version's record, marks its files in `listed`, and returns the version. */
static struct version read_version(const struct key *key, bool *listed)
{
    struct record rec;
    struct meta meta;
    struct key other;
    ck_assert_int_eq(index_get(NULL, key, &rec), ST_OK);
    ck_assert_int_eq(index_get_meta(NULL, key, &rec, NULL, &meta), ST_OK);
    struct version version = {rec.generation, rec.naming, false};
    struct version_id id = version_key_object(&other, key);
    ck_assert(id.kind == VERSION_NONE || version_id_equal(id, id_of(&version)));
    /* The model does not distinguish the namings that a null object can have. */
    if (naming_is_null(rec.naming) && !naming_is_marker(rec.naming))
        version.naming = NAMING_LARDER;
    for (size_t i = 0; i < rec.location_count; i++) {
        size_t file = file_at(key, rec.generation, rec.naming, rec.locations[i]);
        ck_assert_msg(file < world.file_count, "a version has lost a file");
        listed[file] = true;
    }
    ck_assert_int_eq(version_sidecar_key(&other, &fake_key, rec.generation), ST_OK);
    version.has_sidecar = entry_of("", &other) != NULL;
    record_free(&rec);
    return version;
}

/* No garbage is a replica, and no tombstone covers a version that exists. */
static void check_work(const struct key *key, const struct versions *found, const bool *replicas,
                       bool *listed)
{
    struct record rec;
    struct key object;
    struct version_id id = version_key_object(&object, key);
    ck_assert_int_eq(index_get_all(NULL, key, &rec), ST_OK);
    for (size_t i = 0; i < rec.garbage.count; i++) {
        const struct garbage_entry *file = &rec.garbage.list[i];
        size_t at = file_at(key, file->generation, file->naming, file->location);
        ck_assert_msg(!replicas[at], "a replica is listed as garbage");
        listed[at] = true;
    }
    ck_assert(!rec.has_tombstone || id.kind != VERSION_NULL);
    for (size_t i = 0; i < found->count && rec.has_tombstone; i++)
        if (id.kind == VERSION_NONE && naming_is_null(found->list[i].naming))
            ck_assert_uint_gt(found->list[i].generation, rec.tombstone);
        else
            ck_assert(!version_id_equal(id, id_of(&found->list[i])));
    record_free(&rec);
}

/* Reads the versions from the index, and checks all invariants. */
static struct versions read_index(void)
{
    struct versions found = {0};
    bool replicas[FILES_MAX + 1] = {0}, garbage[FILES_MAX + 1] = {0};
    struct key key, object;
    struct record rec;
    size_t sidecars = 0;
    for (size_t i = 0; i < world.entry_count; i++) {
        if (key_at(i, INDEX_META, &key))
            ck_assert_msg(entry_of("", &key), "metadata was left behind");
        else if (key_at(i, "", &key) && version_key_object(&object, &key).kind == VERSION_SIDECAR)
            sidecars++;
        else if (key_at(i, "", &key))
            found.list[found.count++] = read_version(&key, replicas);
    }
    qsort(found.list, found.count, sizeof *found.list, by_generation);
    for (size_t i = 0; i < world.entry_count; i++)
        if (key_at(i, INDEX_WORK, &key))
            check_work(&key, &found, replicas, garbage);
    for (size_t i = 0; i < world.file_count; i++)
        ck_assert_msg(replicas[i] || garbage[i], "no record lists %s", world.files[i]);
    for (size_t i = 0; i < found.count; i++)
        sidecars -= found.list[i].has_sidecar;
    ck_assert_msg(sidecars == 0, "a sidecar has outlived its version");
    ck_assert_int_eq(index_get(NULL, &fake_key, &rec), current(&found) ? ST_OK : ST_NOT_FOUND);
    ck_assert(!current(&found) || current(&found)->generation == rec.generation);
    record_free(&rec);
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
            purge(&key, &rec, UINT64_MAX);
            rec.state = rec.location_count ? rec.state : KEY_ABSENT;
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

/* Runs an edit, sometimes with a fault. Returns whether there was one. */
static bool run_with_faults(const struct edit_flow *flow, struct version_id id)
{
    unsigned fault = pick(8);
    world.failing_commit = fault == 0 ? 1 + pick(2) : 0;
    world.purges_fail = pick(3) == 0;
    memory_arm(fault == 1 || fault == 2 ? 1 + pick(90) : 0);
    (void)run(flow, (struct edit_operation){.version = id});
    bool faulty = memory.failed || fault == 0;
    memory_arm(0);
    return faulty;
}

/* Checks the outcome of an edit, and the event for watching clients, where -1 means none. A failed
 * edit may have left the versions as they were. The model then adopts what was found. */
static void compare(const struct versions *expected, const struct versions *found, bool faulty)
{
    const struct version *before = current(&model), *after = current(found);
    int event = !after ? (before ? CHANGES_DELETE : -1) : !before ? CHANGES_PUT : CHANGES_OVERWRITE;
    if (before && after && before->generation == after->generation)
        event = -1;
    ck_assert_msg(faulty || !world.status, "the edit failed: %s", status_text(world.status));
    ck_assert(same(found, expected) || (world.status && same(found, &model)));
    ck_assert_int_eq(world.event, event);
    model = *found;
}

static void add_version(const struct edit_flow *flow, enum naming naming)
{
    struct versions expected = model;
    bool faulty = run_with_faults(flow, (struct version_id){0});
    struct versions found = read_index();
    struct version added = {found.count ? found.list[found.count - 1].generation : 0, naming,
                            false};
    /* A new null version replaces the previous one. */
    for (size_t i = expected.count; i-- > 0;)
        if (naming_is_null(naming) && naming_is_null(expected.list[i].naming))
            drop(&expected, i);
    expected.list[expected.count++] = added;
    if (!world.status) {
        ck_assert(!model.count || added.generation > model.list[model.count - 1].generation);
        ck_assert(world.settings.versioning ? version_id_equal(world.result.id, id_of(&added))
                                            : world.result.id.kind == VERSION_NONE);
        ck_assert(world.result.is_marker == naming_is_marker(naming));
    }
    compare(&expected, &found, faulty);
}

static void destroy_version(size_t i, bool by_id)
{
    struct versions expected = model;
    struct version victim = model.list[i];
    drop(&expected, i);
    bool faulty = run_with_faults(&delete_flow, by_id ? id_of(&victim) : (struct version_id){0});
    struct versions found = read_index();
    ck_assert(world.status || world.result.is_marker == naming_is_marker(victim.naming));
    compare(&expected, &found, faulty);
    /* A second deletion of the same version finds nothing. */
    if (same(&found, &expected)) {
        world.failing_commit = 0;
        ck_assert_int_eq(run(&delete_flow, (struct edit_operation){.version = id_of(&victim)}),
                         ST_NOT_FOUND);
    }
}

/* Takes one random action. The ranges of `choice` are the weights, and 19 destroys a version. */
static void step(void)
{
    enum versioning *versioning = &world.settings.versioning;
    bool enabled = *versioning == VERSIONING_ENABLED;
    unsigned choice = model.count >= VERSIONS_MAX ? 19 : pick(20);
    size_t some = model.count ? pick((unsigned)model.count) : 0;
    /* The clock goes back a little in one step of 20. Otherwise it stands still or advances. */
    fake_now = pick(20) ? fake_now + (pick(2) ? pick(10) : 0) : fake_now - pick(5);
    if (choice == 0)
        *versioning = pick(2) ? VERSIONING_ENABLED : VERSIONING_SUSPENDED;
    else if (choice == 1)
        run_janitor();
    else if (choice < 4 && model.count && !naming_is_marker(model.list[some].naming))
        add_sidecar(&model.list[some]);
    else if (choice < 9)
        add_version(&put_flow, enabled ? NAMING_VERSION : NAMING_LARDER);
    else if (choice < 12 && *versioning)
        add_version(&delete_flow, enabled ? NAMING_MARKER : NAMING_NULL_MARKER);
    else if (choice < 13 && *versioning)
        add_version(&unlink_flow, NAMING_MARKER);
    else if (model.count)
        destroy_version(pick(3) ? some : model.count - 1, choice >= 13);
}

START_TEST(the_index_matches_the_model)
{
    seed = (unsigned)_i + 1;
    model.count = 0;

    for (unsigned i = 0; i < STEPS; i++) {
        if (i % 25 == 0)
            run_janitor();
        step();
    }

    /* Nothing is left in the index or on the volumes once all versions are deleted. */
    while (model.count)
        destroy_version(0, true);
    run_janitor();
    ck_assert_uint_eq(world.entry_count, 0);
    ck_assert_uint_eq(world.file_count, 0);
}
END_TEST

int main(void)
{
    const struct played tests[] = {{the_index_matches_the_model, SEEDS}, {NULL, 0}};
    return play_all("master_versions_model", tests, setup, teardown);
}
