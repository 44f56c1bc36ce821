/*
 * Tests which version of a key and which replicas a rebuild chooses, and what happens to the rest.
 *
 * A rebuild computes each key's record from the files on the volumes. A generation is the number of
 * a version. A tombstone records that all generations up to its own are deleted. Garbage is the
 * list of files that the master will remove. An unlinked object is hidden, but kept.
 *
 * The store has the four volumes "a:1" to "d:1", and wants three replicas. A test names a volume by
 * its rank in the key's order of placement, from FIRST to FOURTH. Each test starts with the key
 * "/key" and no files, adds files to `group`, and finds the result in `got`.
 */
#include <stdcountof.h>

#include "tests/unit/tool/resolve_fixture.h"

enum { REPLICAS = 3 };
enum rank { FIRST, SECOND, THIRD, FOURTH };

#define NO_MD5 ""

static size_t order[VOLUMES]; /* The volumes in the key's order of placement. */

static void setup_key(const char *text)
{
    struct location ranked[VOLUMES];
    begin_key(text);
    ck_assert_int_eq(placement_rank(&group.key, volumes, VOLUMES, /*subvolumes=*/1, ranked), ST_OK);
    for (size_t i = 0; i < VOLUMES; i++)
        order[i] = ranked[i].volume;
}

static void setup(void)
{
    setup_key("/key");
}

struct replica {
    enum rank rank;
    uint64_t generation;
    const char *md5;
    /* The size in the file's attribute, or 0 if it has none. Any size but 10 makes it corrupt. */
    uint64_t expected_size;
    uint64_t created;
    enum naming naming;
    bool unlinked;
};

/* Adds a replica of 10 bytes, and returns its file. */
static struct scan_file *add_replica(struct replica replica)
{
    struct scan_file *file = add_copy(order[replica.rank], replica.generation, replica.md5);
    file->has_expected = replica.expected_size != 0;
    file->expected = replica.expected_size;
    file->created = replica.created;
    file->naming = replica.naming;
    file->unlinked = replica.unlinked;
    return file;
}
#define ADD_REPLICA(...) add_replica((struct replica){__VA_ARGS__})

static void add_tombstone(enum rank rank, uint64_t generation)
{
    add_mark(&group.tombstones, order[rank], generation);
}

static void rebuild(void)
{
    resolve_key(VOLUMES, REPLICAS, /*known=*/NULL, /*made_ms=*/0);
}

static void expect_locations(const enum rank *ranks, size_t count)
{
    ck_assert_uint_eq(got.record.location_count, count);
    for (size_t i = 0; i < count; i++)
        ck_assert_str_eq(got.record.locations[i], volumes[order[ranks[i]]]);
}

/* Checks that the record lists exactly the volumes with these ranks, in this order. */
#define EXPECT_LOCATIONS(...)                                                                      \
    do {                                                                                           \
        const enum rank ranks[] = {__VA_ARGS__};                                                   \
        expect_locations(ranks, countof(ranks));                                                   \
    } while (0)

static bool has_garbage(enum rank rank, uint64_t generation)
{
    for (size_t i = 0; i < got.record.garbage.count; i++) {
        const struct garbage_entry *entry = &got.record.garbage.list[i];
        if (entry->generation == generation && strcmp(entry->location, volumes[order[rank]]) == 0)
            return true;
    }
    return false;
}

TEST(three_replicas_are_listed_in_placement_order)
{
    ADD_REPLICA(.rank = THIRD, .generation = 0, .md5 = MD5_A);
    ADD_REPLICA(.rank = FIRST, .generation = 0, .md5 = MD5_A);
    ADD_REPLICA(.rank = SECOND, .generation = 0, .md5 = MD5_A);

    rebuild();

    EXPECT_LOCATIONS(FIRST, SECOND, THIRD);
    ck_assert_int_eq(got.record.state, KEY_LIVE);
    ck_assert_uint_eq(got.record.generation, 0);
    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert(!got.record.under_replicated);
    ck_assert(!got.conflict);
    ck_assert_uint_eq(got.record.garbage.count, 0);
}

TEST(two_replicas_are_kept_anywhere_and_are_under_replicated)
{
    ADD_REPLICA(.rank = FOURTH, .generation = 0, .md5 = MD5_A);
    ADD_REPLICA(.rank = SECOND, .generation = 0, .md5 = MD5_A);

    rebuild();

    EXPECT_LOCATIONS(SECOND, FOURTH);
    ck_assert(got.record.under_replicated);
}

TEST(the_newest_version_wins_and_older_ones_are_garbage)
{
    ADD_REPLICA(.rank = FIRST, .generation = 0, .md5 = MD5_A);
    ADD_REPLICA(.rank = SECOND, .generation = 0, .md5 = MD5_A);
    ADD_REPLICA(.rank = THIRD, .generation = 0, .md5 = MD5_A);
    ADD_REPLICA(.rank = FIRST, .generation = 77, .md5 = MD5_B);
    ADD_REPLICA(.rank = SECOND, .generation = 77, .md5 = MD5_B);

    rebuild();

    EXPECT_LOCATIONS(FIRST, SECOND);
    ck_assert_uint_eq(got.record.generation, 77);
    ck_assert_str_eq(got.record.md5, MD5_B);
    ck_assert(got.record.under_replicated);
    ck_assert_uint_eq(got.record.garbage.count, 3);
    ck_assert(has_garbage(FIRST, /*generation=*/0));
    ck_assert(has_garbage(SECOND, /*generation=*/0));
    ck_assert(has_garbage(THIRD, /*generation=*/0));
    ck_assert(!got.conflict);
}

TEST(replicas_without_an_md5_make_a_record_without_one)
{
    ADD_REPLICA(.rank = FIRST, .generation = 0, .md5 = NO_MD5);
    ADD_REPLICA(.rank = SECOND, .generation = 0, .md5 = NO_MD5);
    ADD_REPLICA(.rank = THIRD, .generation = 0, .md5 = NO_MD5);

    rebuild();

    EXPECT_LOCATIONS(FIRST, SECOND, THIRD);
    ck_assert_str_eq(got.record.md5, "");
}

TEST(one_replica_with_an_md5_gives_it_to_the_record)
{
    ADD_REPLICA(.rank = FIRST, .generation = 0, .md5 = NO_MD5);
    ADD_REPLICA(.rank = SECOND, .generation = 0, .md5 = MD5_A);
    ADD_REPLICA(.rank = THIRD, .generation = 0, .md5 = NO_MD5);

    rebuild();

    EXPECT_LOCATIONS(FIRST, SECOND, THIRD);
    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert(!got.conflict);
}

enum { MINUTE_MS = 60 * 1000, EARLIER_MS = 1 * MINUTE_MS, LATER_MS = 2 * MINUTE_MS };

/* Adds a replica of a multipart object of generation 0 and LATE_MD5_SIZE_MIN bytes. From that size
 * on, such an object may be stored before its MD5 is known. The MD5 is then pending. */
static struct scan_file *add_multipart_replica(enum rank rank, const char *md5, uint64_t written_ms)
{
    struct scan_file *file = add_copy(order[rank], /*generation=*/0, md5);
    file->size = LATE_MD5_SIZE_MIN;
    file->has_expected = true;
    file->expected = LATE_MD5_SIZE_MIN;
    file->created = written_ms;
    file->modified = written_ms;
    return file;
}

TEST(a_pending_md5_does_not_lose_to_a_stale_file)
{
    ADD_REPLICA(.rank = FIRST, .generation = 0, .md5 = MD5_A);
    add_multipart_replica(SECOND, NO_MD5, LATER_MS);
    add_multipart_replica(THIRD, NO_MD5, LATER_MS);

    rebuild();

    EXPECT_LOCATIONS(SECOND, THIRD);
    ck_assert_str_eq(got.record.md5, NO_MD5);
    ck_assert(got.record.md5_pending);
    ck_assert(got.conflict);
}

TEST(a_later_upload_does_not_get_the_md5_of_a_stale_file_of_its_size)
{
    add_multipart_replica(FIRST, MD5_A, EARLIER_MS);
    add_multipart_replica(SECOND, NO_MD5, LATER_MS);

    rebuild();

    EXPECT_LOCATIONS(SECOND);
    ck_assert_str_eq(got.record.md5, NO_MD5);
    ck_assert(got.conflict);
}

TEST(the_etags_tell_two_pending_uploads_apart)
{
    struct scan_file *earlier = add_multipart_replica(FIRST, NO_MD5, EARLIER_MS);
    earlier->etag = 1;
    struct scan_file *later = add_multipart_replica(SECOND, NO_MD5, LATER_MS);
    later->etag = 2;

    rebuild();

    EXPECT_LOCATIONS(SECOND);
    ck_assert(got.record.md5_pending);
    ck_assert(got.conflict);
}

TEST(the_replicas_of_one_upload_share_the_first_md5)
{
    struct scan_file *copied = add_multipart_replica(FIRST, NO_MD5, EARLIER_MS);
    copied->created = LATER_MS; /* The copy has kept the modification time. */
    struct scan_file *touched = add_multipart_replica(SECOND, NO_MD5, EARLIER_MS);
    touched->modified = LATER_MS;
    add_multipart_replica(THIRD, MD5_A, EARLIER_MS);

    rebuild();

    EXPECT_LOCATIONS(FIRST, SECOND, THIRD);
    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert(!got.conflict);
}

TEST(a_short_replica_is_corrupt)
{
    ADD_REPLICA(.rank = FIRST, .generation = 0, .md5 = MD5_A);
    ADD_REPLICA(.rank = SECOND, .generation = 0, .md5 = MD5_A, .expected_size = 11);
    ADD_REPLICA(.rank = THIRD, .generation = 0, .md5 = MD5_A);

    rebuild();

    EXPECT_LOCATIONS(FIRST, THIRD);
    ck_assert(has_garbage(SECOND, /*generation=*/0));
    ck_assert(got.record.under_replicated);
    ck_assert_uint_eq(got.corrupt, 1);
    ck_assert(!got.conflict);
}

TEST(an_empty_replica_without_attributes_is_corrupt)
{
    struct scan_file *empty = ADD_REPLICA(.rank = FIRST, .generation = 0, .md5 = NO_MD5);
    empty->size = 0;
    ADD_REPLICA(.rank = SECOND, .generation = 0, .md5 = NO_MD5);

    rebuild();

    EXPECT_LOCATIONS(SECOND);
    ck_assert(has_garbage(FIRST, /*generation=*/0));
}

TEST(the_majority_of_md5s_decides)
{
    ADD_REPLICA(.rank = FIRST, .generation = 0, .md5 = MD5_B);
    ADD_REPLICA(.rank = SECOND, .generation = 0, .md5 = MD5_A);
    ADD_REPLICA(.rank = THIRD, .generation = 0, .md5 = MD5_A);

    rebuild();

    EXPECT_LOCATIONS(SECOND, THIRD);
    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert(has_garbage(FIRST, /*generation=*/0));
    ck_assert(got.conflict);
    ck_assert_uint_eq(got.corrupt, 1);
}

TEST(the_newer_replica_wins_a_tie)
{
    ADD_REPLICA(.rank = FIRST, .generation = 0, .md5 = MD5_A, .created = 1000);
    ADD_REPLICA(.rank = SECOND, .generation = 0, .md5 = MD5_B, .created = 2000);

    rebuild();

    EXPECT_LOCATIONS(SECOND);
    ck_assert_str_eq(got.record.md5, MD5_B);
    ck_assert(got.conflict);
}

TEST(the_better_placed_replica_wins_at_equal_age)
{
    ADD_REPLICA(.rank = SECOND, .generation = 0, .md5 = MD5_B);
    ADD_REPLICA(.rank = FIRST, .generation = 0, .md5 = MD5_A);

    rebuild();

    EXPECT_LOCATIONS(FIRST);
    ck_assert_str_eq(got.record.md5, MD5_A);
}

TEST(without_md5_the_majority_of_sizes_decides)
{
    struct scan_file *shorter = ADD_REPLICA(.rank = FIRST, .generation = 0, .md5 = NO_MD5);
    shorter->size = 4;
    ADD_REPLICA(.rank = SECOND, .generation = 0, .md5 = NO_MD5);
    ADD_REPLICA(.rank = THIRD, .generation = 0, .md5 = NO_MD5);

    rebuild();

    EXPECT_LOCATIONS(SECOND, THIRD);
    ck_assert(got.conflict);
}

TEST(a_replica_without_an_md5_must_have_the_winners_size)
{
    ADD_REPLICA(.rank = FIRST, .generation = 0, .md5 = MD5_A);
    ADD_REPLICA(.rank = SECOND, .generation = 0, .md5 = MD5_A);
    struct scan_file *shorter = ADD_REPLICA(.rank = THIRD, .generation = 0, .md5 = NO_MD5);
    shorter->size = 4;
    ADD_REPLICA(.rank = FOURTH, .generation = 0, .md5 = NO_MD5);

    rebuild();

    EXPECT_LOCATIONS(FIRST, SECOND, FOURTH);
    ck_assert(has_garbage(THIRD, /*generation=*/0));
}

TEST(an_older_version_wins_if_the_newer_is_corrupt)
{
    ADD_REPLICA(.rank = FIRST, .generation = 9, .md5 = MD5_B, .expected_size = 99);
    ADD_REPLICA(.rank = FIRST, .generation = 3, .md5 = MD5_A);
    ADD_REPLICA(.rank = SECOND, .generation = 3, .md5 = MD5_A);
    ADD_REPLICA(.rank = THIRD, .generation = 3, .md5 = MD5_A);

    rebuild();

    EXPECT_LOCATIONS(FIRST, SECOND, THIRD);
    ck_assert_uint_eq(got.record.generation, 3);
    ck_assert(got.fell_back);
    ck_assert(has_garbage(FIRST, /*generation=*/9));
}

TEST(if_all_replicas_are_corrupt_nothing_is_removed)
{
    ADD_REPLICA(.rank = FIRST, .generation = 3, .md5 = MD5_A, .expected_size = 99);
    ADD_REPLICA(.rank = SECOND, .generation = 9, .md5 = MD5_A, .expected_size = 99);

    rebuild();

    EXPECT_LOCATIONS(SECOND);
    ck_assert_int_eq(got.record.state, KEY_LIVE);
    ck_assert_uint_eq(got.record.generation, 9);
    ck_assert(got.none_intact);
    ck_assert(got.record.under_replicated);
    ck_assert_uint_eq(got.record.garbage.count, 0);
}

TEST(one_unlinked_replica_makes_the_object_unlinked)
{
    ADD_REPLICA(.rank = FIRST, .generation = 5, .md5 = MD5_A);
    ADD_REPLICA(.rank = SECOND, .generation = 5, .md5 = MD5_A, .unlinked = true);
    ADD_REPLICA(.rank = THIRD, .generation = 5, .md5 = MD5_A);

    rebuild();

    EXPECT_LOCATIONS(FIRST, SECOND, THIRD);
    ck_assert_int_eq(got.record.state, KEY_UNLINKED);
}

TEST(an_older_unlinked_version_does_not_hide_a_newer)
{
    ADD_REPLICA(.rank = FIRST, .generation = 5, .md5 = MD5_A, .unlinked = true);
    ADD_REPLICA(.rank = FIRST, .generation = 6, .md5 = MD5_B);

    rebuild();

    ck_assert_int_eq(got.record.state, KEY_LIVE);
    ck_assert(has_garbage(FIRST, /*generation=*/5));
}

TEST(a_tombstone_covers_its_generation_and_older_ones)
{
    ADD_REPLICA(.rank = FIRST, .generation = 5, .md5 = MD5_A);
    ADD_REPLICA(.rank = SECOND, .generation = 4, .md5 = MD5_B);
    add_tombstone(THIRD, /*generation=*/5);

    rebuild();

    ck_assert_uint_eq(got.record.location_count, 0);
    ck_assert_int_eq(got.record.state, KEY_DELETED);
    ck_assert(got.record.has_tombstone);
    ck_assert_uint_eq(got.record.tombstone, 5);
    ck_assert(has_garbage(FIRST, /*generation=*/5));
    ck_assert(has_garbage(SECOND, /*generation=*/4));
    ck_assert_uint_eq(got.record.holder_count, 1);
    ck_assert_str_eq(got.record.holders[0], volumes[order[THIRD]]);
    ck_assert(!got.record.under_replicated);
}

TEST(a_tombstone_of_generation_0_deletes_that_generation)
{
    ADD_REPLICA(.rank = FIRST, .generation = 0, .md5 = MD5_A);
    add_tombstone(SECOND, /*generation=*/0);

    rebuild();

    ck_assert_int_eq(got.record.state, KEY_DELETED);
    ck_assert(has_garbage(FIRST, /*generation=*/0));
}

TEST(a_version_newer_than_the_tombstone_is_live)
{
    ADD_REPLICA(.rank = FIRST, .generation = 5, .md5 = MD5_A);
    ADD_REPLICA(.rank = FIRST, .generation = 6, .md5 = MD5_B);
    ADD_REPLICA(.rank = SECOND, .generation = 6, .md5 = MD5_B);
    ADD_REPLICA(.rank = THIRD, .generation = 6, .md5 = MD5_B);
    add_tombstone(FIRST, /*generation=*/3);
    add_tombstone(SECOND, /*generation=*/5);

    rebuild();

    /* The newer version lives. The newest tombstone is kept, and the deleted version is garbage. */
    EXPECT_LOCATIONS(FIRST, SECOND, THIRD);
    ck_assert_int_eq(got.record.state, KEY_LIVE);
    ck_assert_uint_eq(got.record.generation, 6);
    ck_assert_uint_eq(got.record.tombstone, 5);
    ck_assert_uint_eq(got.record.holder_count, 2);
    ck_assert_uint_eq(got.record.garbage.count, 1);
    ck_assert(has_garbage(FIRST, /*generation=*/5));
}

/* The holders are the volumes that have a tombstone file, which the master must remove later. */
TEST(a_tombstone_alone_is_kept_for_its_holders)
{
    add_tombstone(FIRST, /*generation=*/5);
    add_tombstone(SECOND, /*generation=*/5);

    rebuild();

    ck_assert_int_eq(got.record.state, KEY_DELETED);
    ck_assert_uint_eq(got.record.holder_count, 2);
    ck_assert_uint_eq(got.record.garbage.count, 0);
}

/* A corrupt replica that is newer than the tombstone must not revive an older, deleted version. */
TEST(falling_back_stops_at_the_tombstone)
{
    ADD_REPLICA(.rank = FIRST, .generation = 9, .md5 = MD5_B, .expected_size = 99);
    ADD_REPLICA(.rank = SECOND, .generation = 3, .md5 = MD5_A);
    add_tombstone(THIRD, /*generation=*/5);

    rebuild();

    EXPECT_LOCATIONS(FIRST);
    ck_assert_uint_eq(got.record.generation, 9);
    ck_assert(got.none_intact);
    ck_assert(has_garbage(SECOND, /*generation=*/3));
    ck_assert(!has_garbage(FIRST, /*generation=*/9));
}

TEST(a_deleted_key_gets_garbage_on_a_skipped_volume)
{
    /* The scan skips this volume, so the tombstone must be on another. */
    unseen = "c:1";
    enum rank scanned = FIRST;
    if (strcmp(volumes[order[scanned]], unseen) == 0)
        scanned = SECOND;
    add_tombstone(scanned, /*generation=*/5);

    rebuild();

    ck_assert_int_eq(got.record.state, KEY_DELETED);
    ck_assert_uint_eq(got.record.garbage.count, 1);
    ck_assert_str_eq(got.record.garbage.list[0].location, "c:1");
    ck_assert_uint_eq(got.record.garbage.list[0].generation, 5);
}

/* A naming is the scheme of the files' names, which is larder's or minikeyvalue's (MKV). The two
 * give different names to this key. */
#define KEY_WITH_TWO_NAMINGS "/k?k?k?"

static void switch_to_key(const char *text)
{
    end_key();
    setup_key(text);
}

TEST(the_naming_of_most_replicas_wins)
{
    switch_to_key(KEY_WITH_TWO_NAMINGS);
    ADD_REPLICA(.rank = FIRST, .generation = 0, .md5 = MD5_A, .naming = NAMING_LARDER);
    ADD_REPLICA(.rank = SECOND, .generation = 0, .md5 = MD5_A, .naming = NAMING_MKV);
    ADD_REPLICA(.rank = THIRD, .generation = 0, .md5 = MD5_A, .naming = NAMING_MKV);

    rebuild();

    EXPECT_LOCATIONS(SECOND, THIRD);
    ck_assert_int_eq(got.record.naming, NAMING_MKV);
    ck_assert(has_garbage(FIRST, /*generation=*/0));
    ck_assert_uint_eq(got.corrupt, 0);
}

TEST(larders_naming_wins_a_tie)
{
    switch_to_key(KEY_WITH_TWO_NAMINGS);
    ADD_REPLICA(.rank = FIRST, .generation = 0, .md5 = MD5_A, .naming = NAMING_MKV);
    ADD_REPLICA(.rank = SECOND, .generation = 0, .md5 = MD5_A, .naming = NAMING_LARDER);

    rebuild();

    EXPECT_LOCATIONS(SECOND);
    ck_assert_int_eq(got.record.naming, NAMING_LARDER);
}

/* Two disks of one volume are lost together. */
TEST(disks_of_one_volume_count_as_one_replica)
{
    char name[32];
    (void)snprintf(name, sizeof name, "%s/sv00", volumes[order[FIRST]]);
    struct scan_file *on_other_disk = ADD_REPLICA(.rank = FIRST, .generation = 0, .md5 = MD5_A);
    on_other_disk->location = name;
    ADD_REPLICA(.rank = FIRST, .generation = 0, .md5 = MD5_A);
    ADD_REPLICA(.rank = SECOND, .generation = 0, .md5 = MD5_A);

    rebuild();

    ck_assert_uint_eq(got.record.location_count, 3);
    ck_assert_str_eq(got.record.locations[0], volumes[order[FIRST]]); /* Placement wants it here. */
    ck_assert_str_eq(got.record.locations[1], name);
    ck_assert(got.record.under_replicated);
}

TEST(a_key_without_files_is_absent)
{
    rebuild();

    ck_assert_int_eq(got.record.state, KEY_ABSENT);
    ck_assert_uint_eq(got.record.garbage.count, 0);
}

int main(void)
{
    return run_tests_with_fixture(setup, end_key);
}
