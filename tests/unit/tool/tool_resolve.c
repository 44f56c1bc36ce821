/* Tests which version of a key and which replicas a rebuild chooses, and what happens to the
 * rest. */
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

/* Adds a replica on the volume that has this rank in the order of placement. */
static struct scan_file *copy(size_t rank, uint64_t generation, const char *md5)
{
    return add_copy(order[rank], generation, md5);
}

static void tombstone(size_t rank, uint64_t generation)
{
    add_mark(&group.tombstones, order[rank], generation);
}

static void choose(void)
{
    resolve_key(VOLUMES, 3, NULL, 0);
}

/* Checks that the chosen record has the volumes with these ranks, which are digits, in this
 * order. */
static void chooses(const char *ranks)
{
    choose();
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

START_TEST(three_copies_make_a_record)
{
    copy(2, 0, MD5_A);
    copy(0, 0, MD5_A);
    copy(1, 0, MD5_A);
    chooses("012");
    ck_assert_int_eq(got.record.state, KEY_LIVE);
    ck_assert_uint_eq(got.record.generation, 0);
    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert(!got.record.under_replicated && !got.conflict);
    ck_assert_uint_eq(got.record.garbage.count, 0);
}
END_TEST

START_TEST(copies_on_other_volumes_are_kept_and_few_are_flagged)
{
    copy(3, 0, MD5_A);
    copy(1, 0, MD5_A);
    chooses("13");
    ck_assert(got.record.under_replicated);
}
END_TEST

START_TEST(the_newest_version_wins_and_older_ones_are_garbage)
{
    copy(0, 0, MD5_A);
    copy(1, 0, MD5_A);
    copy(2, 0, MD5_A);
    copy(0, 77, MD5_B);
    copy(1, 77, MD5_B);

    chooses("01");
    ck_assert_uint_eq(got.record.generation, 77);
    ck_assert_str_eq(got.record.md5, MD5_B);
    ck_assert(got.record.under_replicated);
    ck_assert_uint_eq(got.record.garbage.count, 3);
    ck_assert(has_garbage(0, 0) && has_garbage(1, 0) && has_garbage(2, 0));
    ck_assert(!got.conflict);
}
END_TEST

START_TEST(plain_servers_know_no_md5)
{
    copy(0, 0, "");
    copy(1, 0, "");
    copy(2, 0, "");
    chooses("012");
    ck_assert_str_eq(got.record.md5, "");
}
END_TEST

START_TEST(one_md5_is_enough_for_all)
{
    copy(0, 0, "");
    copy(1, 0, MD5_A);
    copy(2, 0, "");
    chooses("012");
    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert(!got.conflict);
}
END_TEST

/* Adds a replica of a multipart object, which was written in this minute. */
static struct scan_file *joined(size_t rank, const char *md5, uint64_t size, uint64_t minute)
{
    struct scan_file *file = copy(rank, 0, md5);
    file->has_expected = true;
    file->expected = file->size = size;
    file->created = file->modified = minute * 60 * 1000;
    return file;
}

START_TEST(a_pending_md5_does_not_lose_to_a_stale_file)
{
    copy(0, 0, MD5_A);
    joined(1, "", LATE_MD5_SIZE_MIN, 2);
    joined(2, "", LATE_MD5_SIZE_MIN, 2);

    chooses("12");

    ck_assert(!got.record.md5[0] && got.record.md5_pending && got.conflict);
}
END_TEST

START_TEST(a_later_upload_does_not_get_the_md5_of_a_stale_file_of_its_size)
{
    joined(0, MD5_A, LATE_MD5_SIZE_MIN, 1);
    joined(1, "", LATE_MD5_SIZE_MIN, 2);

    chooses("1");

    ck_assert(!got.record.md5[0] && got.conflict);
}
END_TEST

START_TEST(the_etags_tell_two_pending_uploads_apart)
{
    joined(0, "", LATE_MD5_SIZE_MIN, 1)->etag = 1;
    joined(1, "", LATE_MD5_SIZE_MIN, 2)->etag = 2;

    chooses("1");

    ck_assert(got.record.md5_pending && got.conflict);
}
END_TEST

START_TEST(the_replicas_of_one_upload_share_the_first_md5)
{
    joined(0, "", LATE_MD5_SIZE_MIN, 1)->created *= 2;  /* It was copied with its time. */
    joined(1, "", LATE_MD5_SIZE_MIN, 1)->modified *= 2; /* Something has touched it. */
    joined(2, MD5_A, LATE_MD5_SIZE_MIN, 1);

    chooses("012");

    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert(!got.conflict);
}
END_TEST

START_TEST(a_short_copy_is_damaged)
{
    copy(0, 0, MD5_A);
    struct scan_file *file = copy(1, 0, MD5_A);
    file->has_expected = true;
    file->expected = 11;
    copy(2, 0, MD5_A);
    chooses("02");
    ck_assert(has_garbage(1, 0));
    ck_assert(got.record.under_replicated);
    ck_assert_uint_eq(got.corrupt, 1);
    ck_assert(!got.conflict);
}
END_TEST

START_TEST(an_empty_copy_is_damaged)
{
    copy(0, 0, "")->size = 0;
    copy(1, 0, "");
    chooses("1");
    ck_assert(has_garbage(0, 0));
}
END_TEST

START_TEST(the_majority_of_md5s_decides)
{
    copy(0, 0, MD5_B);
    copy(1, 0, MD5_A);
    copy(2, 0, MD5_A);
    chooses("12");
    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert(has_garbage(0, 0));
    ck_assert(got.conflict);
    ck_assert_uint_eq(got.corrupt, 1);
}
END_TEST

START_TEST(of_equal_numbers_the_newer_is_taken)
{
    copy(0, 0, MD5_A)->created = 1000;
    copy(1, 0, MD5_B)->created = 2000;
    chooses("1");
    ck_assert_str_eq(got.record.md5, MD5_B);
    ck_assert(got.conflict);
}
END_TEST

START_TEST(of_equal_age_the_better_placed_is_taken)
{
    copy(1, 0, MD5_B);
    copy(0, 0, MD5_A);
    chooses("0");
    ck_assert_str_eq(got.record.md5, MD5_A);
}
END_TEST

START_TEST(without_md5_the_majority_of_sizes_decides)
{
    copy(0, 0, "")->size = 4;
    copy(1, 0, "");
    copy(2, 0, "");
    chooses("12");
    ck_assert(got.conflict);
}
END_TEST

START_TEST(an_md5_with_another_size_is_no_good_copy)
{
    copy(0, 0, MD5_A);
    copy(1, 0, MD5_A);
    copy(2, 0, "")->size = 4;
    copy(3, 0, "");
    chooses("013");
    ck_assert(has_garbage(2, 0));
}
END_TEST

START_TEST(a_damaged_newer_version_gives_way)
{
    struct scan_file *file = copy(0, 9, MD5_B);
    file->has_expected = true;
    file->expected = 99;
    copy(0, 3, MD5_A);
    copy(1, 3, MD5_A);
    copy(2, 3, MD5_A);
    chooses("012");
    ck_assert_uint_eq(got.record.generation, 3);
    ck_assert(got.fell_back);
    ck_assert(has_garbage(0, 9));
}
END_TEST

START_TEST(where_all_is_damaged_nothing_is_forgotten_or_removed)
{
    for (size_t i = 0; i < 2; i++) {
        struct scan_file *file = copy(i, i ? 9 : 3, MD5_A);
        file->has_expected = true;
        file->expected = 99;
    }
    chooses("1");
    ck_assert_int_eq(got.record.state, KEY_LIVE);
    ck_assert_uint_eq(got.record.generation, 9);
    ck_assert(got.none_intact && got.record.under_replicated);
    ck_assert_uint_eq(got.record.garbage.count, 0);
}
END_TEST

START_TEST(unlinked_where_any_copy_says_so)
{
    copy(0, 5, MD5_A);
    copy(1, 5, MD5_A)->unlinked = true;
    copy(2, 5, MD5_A);
    chooses("012");
    ck_assert_int_eq(got.record.state, KEY_UNLINKED);
}
END_TEST

START_TEST(an_older_unlinked_version_does_not_hide_a_newer)
{
    copy(0, 5, MD5_A)->unlinked = true;
    copy(0, 6, MD5_B);
    choose();
    ck_assert_int_eq(got.record.state, KEY_LIVE);
    ck_assert(has_garbage(0, 5));
}
END_TEST

START_TEST(a_tombstone_covers_its_generation_and_older_ones)
{
    copy(0, 5, MD5_A);
    copy(1, 4, MD5_B);
    tombstone(2, 5);
    chooses("");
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
    copy(0, 0, MD5_A);
    tombstone(1, 0);
    choose();
    ck_assert_int_eq(got.record.state, KEY_DELETED);
    ck_assert(has_garbage(0, 0));
}
END_TEST

START_TEST(what_was_written_after_the_tombstone_lives)
{
    copy(0, 5, MD5_A);
    copy(0, 6, MD5_B);
    copy(1, 6, MD5_B);
    copy(2, 6, MD5_B);
    tombstone(0, 3);
    tombstone(1, 5);

    /* The newer version lives. The newest tombstone is kept, and the deleted version is garbage. */
    chooses("012");
    ck_assert_int_eq(got.record.state, KEY_LIVE);
    ck_assert_uint_eq(got.record.generation, 6);
    ck_assert_uint_eq(got.record.tombstone, 5);
    ck_assert_uint_eq(got.record.holder_count, 2);
    ck_assert_uint_eq(got.record.garbage.count, 1);
    ck_assert(has_garbage(0, 5));
}
END_TEST

START_TEST(a_tombstone_alone_is_kept_for_its_holders)
{
    tombstone(0, 5);
    tombstone(1, 5);
    choose();
    ck_assert_int_eq(got.record.state, KEY_DELETED);
    ck_assert_uint_eq(got.record.holder_count, 2);
    ck_assert_uint_eq(got.record.garbage.count, 0);
}
END_TEST

/* A corrupt replica that is newer than the tombstone must not revive an older, deleted version. */
START_TEST(falling_back_stops_at_the_tombstone)
{
    struct scan_file *file = copy(0, 9, MD5_B);
    file->has_expected = true;
    file->expected = 99;
    copy(1, 3, MD5_A);
    tombstone(2, 5);
    chooses("0");
    ck_assert_uint_eq(got.record.generation, 9);
    ck_assert(got.none_intact);
    ck_assert(has_garbage(1, 3) && !has_garbage(0, 9));
}
END_TEST

START_TEST(a_deleted_key_may_have_copies_where_nobody_looked)
{
    unseen = "c:1";
    tombstone(strcmp(volumes[order[0]], unseen) == 0 ? 1 : 0, 5);
    choose();
    ck_assert_int_eq(got.record.state, KEY_DELETED);
    ck_assert_uint_eq(got.record.garbage.count, 1);
    ck_assert_str_eq(got.record.garbage.list[0].location, "c:1");
    ck_assert_uint_eq(got.record.garbage.list[0].generation, 5);
}
END_TEST

START_TEST(the_naming_of_most_copies_is_taken)
{
    end_key();
    setup_key("/k?k?k?"); /* The two namings differ for this key. */
    copy(0, 0, MD5_A)->naming = NAMING_LARDER;
    copy(1, 0, MD5_A)->naming = NAMING_MKV;
    copy(2, 0, MD5_A)->naming = NAMING_MKV;
    chooses("12");
    ck_assert_int_eq(got.record.naming, NAMING_MKV);
    ck_assert(has_garbage(0, 0));
    ck_assert_uint_eq(got.corrupt, 0);
}
END_TEST

START_TEST(of_two_namings_in_equal_number_ours_is_taken)
{
    end_key();
    setup_key("/k?k?k?");
    copy(0, 0, MD5_A)->naming = NAMING_MKV;
    copy(1, 0, MD5_A)->naming = NAMING_LARDER;
    chooses("1");
    ck_assert_int_eq(got.record.naming, NAMING_LARDER);
}
END_TEST

/* Two disks of one volume are lost together. */
START_TEST(disks_of_one_volume_count_as_one_copy)
{
    char name[32];
    (void)snprintf(name, sizeof name, "%s/sv00", volumes[order[0]]);
    copy(0, 0, MD5_A)->location = name;
    copy(0, 0, MD5_A);
    copy(1, 0, MD5_A);
    choose();
    ck_assert_uint_eq(got.record.location_count, 3);
    ck_assert_str_eq(got.record.locations[0], volumes[order[0]]); /* Placement wants it here. */
    ck_assert_str_eq(got.record.locations[1], name);
    ck_assert(got.record.under_replicated);
}
END_TEST

START_TEST(nothing_makes_no_record)
{
    choose();
    ck_assert_int_eq(got.record.state, KEY_ABSENT);
    ck_assert_uint_eq(got.record.garbage.count, 0);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {three_copies_make_a_record,
                                  copies_on_other_volumes_are_kept_and_few_are_flagged,
                                  the_newest_version_wins_and_older_ones_are_garbage,
                                  plain_servers_know_no_md5,
                                  one_md5_is_enough_for_all,
                                  a_short_copy_is_damaged,
                                  an_empty_copy_is_damaged,
                                  a_pending_md5_does_not_lose_to_a_stale_file,
                                  a_later_upload_does_not_get_the_md5_of_a_stale_file_of_its_size,
                                  the_etags_tell_two_pending_uploads_apart,
                                  the_replicas_of_one_upload_share_the_first_md5,
                                  the_majority_of_md5s_decides,
                                  of_equal_numbers_the_newer_is_taken,
                                  of_equal_age_the_better_placed_is_taken,
                                  without_md5_the_majority_of_sizes_decides,
                                  an_md5_with_another_size_is_no_good_copy,
                                  a_damaged_newer_version_gives_way,
                                  where_all_is_damaged_nothing_is_forgotten_or_removed,
                                  unlinked_where_any_copy_says_so,
                                  an_older_unlinked_version_does_not_hide_a_newer,
                                  a_tombstone_covers_its_generation_and_older_ones,
                                  a_tombstone_of_generation_0_counts,
                                  what_was_written_after_the_tombstone_lives,
                                  a_tombstone_alone_is_kept_for_its_holders,
                                  falling_back_stops_at_the_tombstone,
                                  a_deleted_key_may_have_copies_where_nobody_looked,
                                  the_naming_of_most_copies_is_taken,
                                  of_two_namings_in_equal_number_ours_is_taken,
                                  disks_of_one_volume_count_as_one_copy,
                                  nothing_makes_no_record,
                                  NULL};
    Suite *suite = suite_create("tool/choose");
    tcase_add_checked_fixture(suite_case(suite, "choose", tests), setup, end_key);
    return suite_run(suite);
}
