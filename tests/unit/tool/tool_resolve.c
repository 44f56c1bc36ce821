/*
 * Tests which version of a key and which replicas a rebuild chooses, and what happens to the rest.
 *
 * A rebuild computes each key's record from the files on the volumes. A generation is the number of
 * a version. A tombstone records that all generations up to its own are deleted. Garbage is the
 * list of files that the master will remove. An unlinked object is hidden, but kept.
 *
 * The store has the four volumes "a:1" to "d:1", and wants three replicas. A test names a volume by
 * its rank in the key's order of placement, where 0 is the best. The result is in `got`.
 */
#include "tests/unit/tool/resolve_fixture.h"

static size_t order[VOLUMES]; /* The volumes in the key's order of placement. */

static void setup_key(const char *text)
{
    struct location ranked[VOLUMES];
    begin_key(text);
    ck_assert_int_eq(placement_rank(&group.key, volumes, VOLUMES, 1, ranked), ST_OK);
    for (size_t i = 0; i < VOLUMES; i++)
        order[i] = ranked[i].volume;
}

static void setup(void)
{
    setup_key("/key");
}

/* Adds a replica of 10 bytes on the volume with this rank. `md5` is "" if the file has no MD5. A
 * test makes the replica corrupt by setting `expected`, the size in its attribute, to another
 * size. */
static struct scan_file *replica(size_t rank, uint64_t generation, const char *md5)
{
    return add_copy(order[rank], generation, md5);
}

static void tombstone(size_t rank, uint64_t generation)
{
    add_mark(&group.tombstones, order[rank], generation);
}

static void rebuild(void)
{
    resolve_key(VOLUMES, 3, NULL, 0);
}

/* Checks that the chosen record has the volumes with these ranks, which are digits, in this
 * order. */
static void rebuild_chooses(const char *ranks)
{
    rebuild();
    ck_assert_uint_eq(got.record.location_count, strlen(ranks));
    for (size_t i = 0; ranks[i]; i++)
        ck_assert_str_eq(got.record.locations[i], volumes[order[ranks[i] - '0']]);
}

static bool has_garbage(size_t rank, uint64_t generation)
{
    for (size_t i = 0; i < got.record.garbage.count; i++) {
        const struct garbage_entry *of = &got.record.garbage.list[i];
        if (of->generation == generation && strcmp(of->location, volumes[order[rank]]) == 0)
            return true;
    }
    return false;
}

START_TEST(three_replicas_are_listed_in_placement_order)
{
    replica(2, 0, MD5_A);
    replica(0, 0, MD5_A);
    replica(1, 0, MD5_A);
    rebuild_chooses("012");
    ck_assert_int_eq(got.record.state, KEY_LIVE);
    ck_assert_uint_eq(got.record.generation, 0);
    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert(!got.record.under_replicated && !got.conflict);
    ck_assert_uint_eq(got.record.garbage.count, 0);
}
END_TEST

START_TEST(two_replicas_are_kept_anywhere_and_are_under_replicated)
{
    replica(3, 0, MD5_A);
    replica(1, 0, MD5_A);
    rebuild_chooses("13");
    ck_assert(got.record.under_replicated);
}
END_TEST

START_TEST(the_newest_version_wins_and_older_ones_are_garbage)
{
    replica(0, 0, MD5_A);
    replica(1, 0, MD5_A);
    replica(2, 0, MD5_A);
    replica(0, 77, MD5_B);
    replica(1, 77, MD5_B);

    rebuild_chooses("01");
    ck_assert_uint_eq(got.record.generation, 77);
    ck_assert_str_eq(got.record.md5, MD5_B);
    ck_assert(got.record.under_replicated);
    ck_assert_uint_eq(got.record.garbage.count, 3);
    ck_assert(has_garbage(0, 0) && has_garbage(1, 0) && has_garbage(2, 0));
    ck_assert(!got.conflict);
}
END_TEST

START_TEST(replicas_without_an_md5_make_a_record_without_one)
{
    replica(0, 0, "");
    replica(1, 0, "");
    replica(2, 0, "");
    rebuild_chooses("012");
    ck_assert_str_eq(got.record.md5, "");
}
END_TEST

START_TEST(one_md5_is_enough_for_all)
{
    replica(0, 0, "");
    replica(1, 0, MD5_A);
    replica(2, 0, "");
    rebuild_chooses("012");
    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert(!got.conflict);
}
END_TEST

/* Adds a replica of a multipart object, which was written in this minute. From LATE_MD5_SIZE_MIN
 * bytes on, such an object may be stored before its MD5 is known. The MD5 is then pending. */
static struct scan_file *multipart_replica(size_t rank, const char *md5, uint64_t size,
                                           uint64_t minute)
{
    struct scan_file *file = replica(rank, 0, md5);
    file->has_expected = true;
    file->expected = file->size = size;
    file->created = file->modified = minute * 60 * 1000;
    return file;
}

START_TEST(a_pending_md5_does_not_lose_to_a_stale_file)
{
    replica(0, 0, MD5_A);
    multipart_replica(1, "", LATE_MD5_SIZE_MIN, 2);
    multipart_replica(2, "", LATE_MD5_SIZE_MIN, 2);

    rebuild_chooses("12");

    ck_assert(!got.record.md5[0] && got.record.md5_pending && got.conflict);
}
END_TEST

START_TEST(a_later_upload_does_not_get_the_md5_of_a_stale_file_of_its_size)
{
    multipart_replica(0, MD5_A, LATE_MD5_SIZE_MIN, 1);
    multipart_replica(1, "", LATE_MD5_SIZE_MIN, 2);

    rebuild_chooses("1");

    ck_assert(!got.record.md5[0] && got.conflict);
}
END_TEST

START_TEST(the_etags_tell_two_pending_uploads_apart)
{
    multipart_replica(0, "", LATE_MD5_SIZE_MIN, 1)->etag = 1;
    multipart_replica(1, "", LATE_MD5_SIZE_MIN, 2)->etag = 2;

    rebuild_chooses("1");

    ck_assert(got.record.md5_pending && got.conflict);
}
END_TEST

START_TEST(the_replicas_of_one_upload_share_the_first_md5)
{
    multipart_replica(0, "", LATE_MD5_SIZE_MIN, 1)->created *= 2; /* It was copied with its time. */
    multipart_replica(1, "", LATE_MD5_SIZE_MIN, 1)->modified *= 2; /* Something has touched it. */
    multipart_replica(2, MD5_A, LATE_MD5_SIZE_MIN, 1);

    rebuild_chooses("012");

    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert(!got.conflict);
}
END_TEST

START_TEST(a_short_replica_is_corrupt)
{
    replica(0, 0, MD5_A);
    struct scan_file *file = replica(1, 0, MD5_A);
    file->has_expected = true;
    file->expected = 11;
    replica(2, 0, MD5_A);
    rebuild_chooses("02");
    ck_assert(has_garbage(1, 0));
    ck_assert(got.record.under_replicated);
    ck_assert_uint_eq(got.corrupt, 1);
    ck_assert(!got.conflict);
}
END_TEST

START_TEST(an_empty_replica_without_attributes_is_corrupt)
{
    replica(0, 0, "")->size = 0;
    replica(1, 0, "");
    rebuild_chooses("1");
    ck_assert(has_garbage(0, 0));
}
END_TEST

START_TEST(the_majority_of_md5s_decides)
{
    replica(0, 0, MD5_B);
    replica(1, 0, MD5_A);
    replica(2, 0, MD5_A);
    rebuild_chooses("12");
    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert(has_garbage(0, 0));
    ck_assert(got.conflict);
    ck_assert_uint_eq(got.corrupt, 1);
}
END_TEST

START_TEST(the_newer_replica_wins_a_tie)
{
    replica(0, 0, MD5_A)->created = 1000;
    replica(1, 0, MD5_B)->created = 2000;
    rebuild_chooses("1");
    ck_assert_str_eq(got.record.md5, MD5_B);
    ck_assert(got.conflict);
}
END_TEST

START_TEST(the_better_placed_replica_wins_at_equal_age)
{
    replica(1, 0, MD5_B);
    replica(0, 0, MD5_A);
    rebuild_chooses("0");
    ck_assert_str_eq(got.record.md5, MD5_A);
}
END_TEST

START_TEST(without_md5_the_majority_of_sizes_decides)
{
    replica(0, 0, "")->size = 4;
    replica(1, 0, "");
    replica(2, 0, "");
    rebuild_chooses("12");
    ck_assert(got.conflict);
}
END_TEST

START_TEST(a_replica_without_an_md5_must_have_the_winners_size)
{
    replica(0, 0, MD5_A);
    replica(1, 0, MD5_A);
    replica(2, 0, "")->size = 4;
    replica(3, 0, "");
    rebuild_chooses("013");
    ck_assert(has_garbage(2, 0));
}
END_TEST

START_TEST(a_corrupt_newer_version_gives_way)
{
    struct scan_file *file = replica(0, 9, MD5_B);
    file->has_expected = true;
    file->expected = 99;
    replica(0, 3, MD5_A);
    replica(1, 3, MD5_A);
    replica(2, 3, MD5_A);
    rebuild_chooses("012");
    ck_assert_uint_eq(got.record.generation, 3);
    ck_assert(got.fell_back);
    ck_assert(has_garbage(0, 9));
}
END_TEST

START_TEST(if_all_replicas_are_corrupt_nothing_is_removed)
{
    for (size_t i = 0; i < 2; i++) {
        struct scan_file *file = replica(i, i ? 9 : 3, MD5_A);
        file->has_expected = true;
        file->expected = 99;
    }
    rebuild_chooses("1");
    ck_assert_int_eq(got.record.state, KEY_LIVE);
    ck_assert_uint_eq(got.record.generation, 9);
    ck_assert(got.none_intact && got.record.under_replicated);
    ck_assert_uint_eq(got.record.garbage.count, 0);
}
END_TEST

START_TEST(one_unlinked_replica_makes_the_object_unlinked)
{
    replica(0, 5, MD5_A);
    replica(1, 5, MD5_A)->unlinked = true;
    replica(2, 5, MD5_A);
    rebuild_chooses("012");
    ck_assert_int_eq(got.record.state, KEY_UNLINKED);
}
END_TEST

START_TEST(an_older_unlinked_version_does_not_hide_a_newer)
{
    replica(0, 5, MD5_A)->unlinked = true;
    replica(0, 6, MD5_B);
    rebuild();
    ck_assert_int_eq(got.record.state, KEY_LIVE);
    ck_assert(has_garbage(0, 5));
}
END_TEST

START_TEST(a_tombstone_covers_its_generation_and_older_ones)
{
    replica(0, 5, MD5_A);
    replica(1, 4, MD5_B);
    tombstone(2, 5);
    rebuild_chooses("");
    ck_assert_int_eq(got.record.state, KEY_DELETED);
    ck_assert(got.record.has_tombstone);
    ck_assert_uint_eq(got.record.tombstone, 5);
    ck_assert(has_garbage(0, 5) && has_garbage(1, 4));
    ck_assert_uint_eq(got.record.holder_count, 1);
    ck_assert_str_eq(got.record.holders[0], volumes[order[2]]);
    ck_assert(!got.record.under_replicated);
}
END_TEST

START_TEST(a_tombstone_of_generation_0_counts)
{
    replica(0, 0, MD5_A);
    tombstone(1, 0);
    rebuild();
    ck_assert_int_eq(got.record.state, KEY_DELETED);
    ck_assert(has_garbage(0, 0));
}
END_TEST

START_TEST(what_was_written_after_the_tombstone_lives)
{
    replica(0, 5, MD5_A);
    replica(0, 6, MD5_B);
    replica(1, 6, MD5_B);
    replica(2, 6, MD5_B);
    tombstone(0, 3);
    tombstone(1, 5);

    /* The newer version lives. The newest tombstone is kept, and the deleted version is garbage. */
    rebuild_chooses("012");
    ck_assert_int_eq(got.record.state, KEY_LIVE);
    ck_assert_uint_eq(got.record.generation, 6);
    ck_assert_uint_eq(got.record.tombstone, 5);
    ck_assert_uint_eq(got.record.holder_count, 2);
    ck_assert_uint_eq(got.record.garbage.count, 1);
    ck_assert(has_garbage(0, 5));
}
END_TEST

/* The holders are the volumes that have a tombstone file, which the master must remove later. */
START_TEST(a_tombstone_alone_is_kept_for_its_holders)
{
    tombstone(0, 5);
    tombstone(1, 5);
    rebuild();
    ck_assert_int_eq(got.record.state, KEY_DELETED);
    ck_assert_uint_eq(got.record.holder_count, 2);
    ck_assert_uint_eq(got.record.garbage.count, 0);
}
END_TEST

/* A corrupt replica that is newer than the tombstone must not revive an older, deleted version. */
START_TEST(falling_back_stops_at_the_tombstone)
{
    struct scan_file *file = replica(0, 9, MD5_B);
    file->has_expected = true;
    file->expected = 99;
    replica(1, 3, MD5_A);
    tombstone(2, 5);
    rebuild_chooses("0");
    ck_assert_uint_eq(got.record.generation, 9);
    ck_assert(got.none_intact);
    ck_assert(has_garbage(1, 3) && !has_garbage(0, 9));
}
END_TEST

START_TEST(a_deleted_key_gets_garbage_on_a_skipped_volume)
{
    /* The scan skips this volume, so the tombstone must be on another. */
    unseen = "c:1";
    tombstone(strcmp(volumes[order[0]], unseen) == 0 ? 1 : 0, 5);
    rebuild();
    ck_assert_int_eq(got.record.state, KEY_DELETED);
    ck_assert_uint_eq(got.record.garbage.count, 1);
    ck_assert_str_eq(got.record.garbage.list[0].location, "c:1");
    ck_assert_uint_eq(got.record.garbage.list[0].generation, 5);
}
END_TEST

/* A naming is the scheme of the files' names, which is larder's or minikeyvalue's (MKV). */
START_TEST(the_naming_of_most_replicas_wins)
{
    end_key();
    setup_key("/k?k?k?"); /* The two namings differ for this key. */
    replica(0, 0, MD5_A)->naming = NAMING_LARDER;
    replica(1, 0, MD5_A)->naming = NAMING_MKV;
    replica(2, 0, MD5_A)->naming = NAMING_MKV;
    rebuild_chooses("12");
    ck_assert_int_eq(got.record.naming, NAMING_MKV);
    ck_assert(has_garbage(0, 0));
    ck_assert_uint_eq(got.corrupt, 0);
}
END_TEST

START_TEST(larders_naming_wins_a_tie)
{
    end_key();
    setup_key("/k?k?k?");
    replica(0, 0, MD5_A)->naming = NAMING_MKV;
    replica(1, 0, MD5_A)->naming = NAMING_LARDER;
    rebuild_chooses("1");
    ck_assert_int_eq(got.record.naming, NAMING_LARDER);
}
END_TEST

/* Two disks of one volume are lost together. */
START_TEST(disks_of_one_volume_count_as_one_replica)
{
    char name[32];
    (void)snprintf(name, sizeof name, "%s/sv00", volumes[order[0]]);
    replica(0, 0, MD5_A)->location = name;
    replica(0, 0, MD5_A);
    replica(1, 0, MD5_A);
    rebuild();
    ck_assert_uint_eq(got.record.location_count, 3);
    ck_assert_str_eq(got.record.locations[0], volumes[order[0]]); /* Placement wants it here. */
    ck_assert_str_eq(got.record.locations[1], name);
    ck_assert(got.record.under_replicated);
}
END_TEST

START_TEST(a_key_without_files_is_absent)
{
    rebuild();
    ck_assert_int_eq(got.record.state, KEY_ABSENT);
    ck_assert_uint_eq(got.record.garbage.count, 0);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {three_replicas_are_listed_in_placement_order,
                                  two_replicas_are_kept_anywhere_and_are_under_replicated,
                                  the_newest_version_wins_and_older_ones_are_garbage,
                                  replicas_without_an_md5_make_a_record_without_one,
                                  one_md5_is_enough_for_all,
                                  a_short_replica_is_corrupt,
                                  an_empty_replica_without_attributes_is_corrupt,
                                  a_pending_md5_does_not_lose_to_a_stale_file,
                                  a_later_upload_does_not_get_the_md5_of_a_stale_file_of_its_size,
                                  the_etags_tell_two_pending_uploads_apart,
                                  the_replicas_of_one_upload_share_the_first_md5,
                                  the_majority_of_md5s_decides,
                                  the_newer_replica_wins_a_tie,
                                  the_better_placed_replica_wins_at_equal_age,
                                  without_md5_the_majority_of_sizes_decides,
                                  a_replica_without_an_md5_must_have_the_winners_size,
                                  a_corrupt_newer_version_gives_way,
                                  if_all_replicas_are_corrupt_nothing_is_removed,
                                  one_unlinked_replica_makes_the_object_unlinked,
                                  an_older_unlinked_version_does_not_hide_a_newer,
                                  a_tombstone_covers_its_generation_and_older_ones,
                                  a_tombstone_of_generation_0_counts,
                                  what_was_written_after_the_tombstone_lives,
                                  a_tombstone_alone_is_kept_for_its_holders,
                                  falling_back_stops_at_the_tombstone,
                                  a_deleted_key_gets_garbage_on_a_skipped_volume,
                                  the_naming_of_most_replicas_wins,
                                  larders_naming_wins_a_tie,
                                  disks_of_one_volume_count_as_one_replica,
                                  a_key_without_files_is_absent,
                                  NULL};
    Suite *suite = suite_create("tool/choose");
    tcase_add_checked_fixture(suite_case(suite, "choose", tests), setup, end_key);
    return suite_run(suite);
}
