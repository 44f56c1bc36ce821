/*
 * What the index knows about versions: finding them, caching them, and marking itself.
 *
 * A generation is the number of a version. The history of a key consists of the entries for its
 * older versions, its delete markers and its sidecars, which hold later changes to tags and locks.
 * save() commits a record such as "L1 STATE GENERATION NAMING MD5 LOCATION", or removes it if the
 * text is "". The naming says which kind of version the record's files are named for.
 */
#include "master/index/cache/record_cache.h"
#include "tests/unit/master/index/index_fixture.h"

static void open_index(void)
{
    index_is_opened(&(struct index_options){
        .path = path, .record_cache_bytes = 1 << 20, .key_filter_bytes = 1 << 20});
}

static void setup(void)
{
    place_is_made();
    open_index();
}

static void add_history(const char *name, enum version_kind kind, uint64_t generation)
{
    struct key key = key_of(name);
    ck_assert_int_eq(
        version_key(&key, &key, (struct version_id){.kind = kind, .generation = generation}),
        ST_OK);
    ck_assert_int_eq(save(key.bytes, "v1:1", ""), ST_OK);
}

/* Returns the newest generation in the key's history that is older than `generation`, or 0. */
static uint64_t version_before(const char *name, uint64_t generation)
{
    struct key key = key_of(name);
    struct version_id id = {.kind = VERSION_NONE, .generation = 0};
    enum status st = index_version_before(tested, &key, generation, &id);
    ck_assert_int_eq(st, id.generation ? ST_OK : ST_NOT_FOUND);
    return id.generation;
}

/* index_warm() needs a callback for a value to cache with each record. */
static uint64_t no_memo(void *, const struct key *, const struct record_view *)
{
    return 0;
}

static void restart_and_warm_up(void)
{
    close_index();
    open_index();
    index_warm(tested, no_memo, NULL);
    while (index_warming(tested))
        (void)usleep(1000);
}

TEST(after_a_restart_the_index_knows_which_keys_have_a_history)
{
    add_history("/b/k", VERSION_OBJECT, 5);

    restart_and_warm_up();

    struct key other = key_of("/b/other");
    ck_assert(!index_may_have_history(tested, &other));
    ck_assert_uint_eq(version_before("/b/k", UINT64_MAX), 5);
}

TEST(only_versions_of_the_same_key_are_found)
{
    add_history("/b/k", VERSION_OBJECT, 5);
    restart_and_warm_up(); /* The key filter is now in use, and must learn the entries below. */
    add_history("/b/k", VERSION_NULL, 0);
    add_history("/b/k", VERSION_MARKER, 9);
    add_history("/b/k", VERSION_SIDECAR, 7);
    /* The name of this other object begins like a history key of /b/k. */
    add_history("/b/k\001fffffffffffffff7", VERSION_OBJECT, 6);
    add_history("/b/other", VERSION_OBJECT, 3);

    /* Only this key's numbered versions and delete markers count. */
    ck_assert_uint_eq(version_before("/b/k", 10), 9);
    ck_assert_uint_eq(version_before("/b/k", 9), 5);
    ck_assert_uint_eq(version_before("/b/k", 5), 0);
    ck_assert_uint_eq(version_before("/b/other", 4), 3);
}

TEST(the_cache_keeps_every_naming)
{
    struct key key = key_of("/b/k");
    struct buf text = {};

    /* The second read comes from the cache, and has the same naming. */
    for (enum naming naming = NAMING_LARDER; naming <= NAMING_NULL_MARKER; naming++) {
        struct record_cache_ticket ticket;
        struct record_view view;
        char value[64];
        (void)snprintf(value, sizeof value, "L1 live 7 %s - v1:1", naming_text(naming));
        ck_assert_int_eq(save(key.bytes, value, ""), ST_OK);
        ck_assert_int_eq(index_get_view(tested, &key, &text, &view, &ticket), ST_OK);
        index_cache_view(tested, &key, &view, &ticket);
        ck_assert_int_eq(index_get_view(tested, &key, &text, &view, &ticket), ST_OK);

        ck_assert(ticket.found);
        ck_assert_int_eq(view.naming, naming);
        ck_assert_int_eq(view.state, KEY_LIVE);
    }

    buf_free(&text);
}

/* The mark makes releases without versions refuse the index. It is stored after the index's ID,
 * which must stay the same. */
TEST(the_first_version_marks_the_index_for_good)
{
    char id[IDENTITY_SIZE + 1];
    index_id(tested, id);

    /* A sidecar and an ordinary object do not mark the index. */
    add_history("/b/k", VERSION_SIDECAR, 7);
    ck_assert_int_eq(save("/b/k", "L1 live 7 larder - v1:1", ""), ST_OK);
    ck_assert(!index_has_versions(tested));

    /* A version does, and the mark outlasts its deletion and a restart. */
    ck_assert_int_eq(save("/b/k", "L1 live 8 version - v1:1", ""), ST_OK);
    ck_assert_int_eq(save("/b/k", "", ""), ST_OK);
    close_index();
    open_index();
    ck_assert(index_has_versions(tested));
    char id_after_restart[IDENTITY_SIZE + 1];
    index_id(tested, id_after_restart);
    ck_assert_str_eq(id, id_after_restart);
}

int main(void)
{
    return run_tests_with_fixture(setup, place_is_removed);
}
