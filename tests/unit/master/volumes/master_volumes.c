/* Tests the volume table's order, states and IDs, with a fake clock. */
#include "master/volumes/volumes.h"

#include <pthread.h>
#include <stdcountof.h>

#include "tests/unit/master/volumes/volumes_fixture.h"

TEST(volumes_are_added_once)
{
    struct volume_facts facts;
    ck_assert(volumes_facts(volumes, "a:1", &facts));
    volumes_set(volumes, "a:1", &facts);
    ck_assert_uint_eq(volumes_count(volumes), 3);
    ck_assert_str_eq(volumes_name(volumes, 2), "b:1/sub");
}

TEST(locations_belong_to_volumes)
{
    (void)checked(0, ID_A);
    (void)checked(1, NULL);
    ck_state("a:1", VOLUME_UP);
    ck_state("a:1/sv00", VOLUME_UP);
    ck_state("a:11/sv00", VOLUME_UNKNOWN); /* The store has no such volume. */
    ck_state("b:1/sv00", VOLUME_DOWN);
    ck_state("b:1/sub/sv00", VOLUME_UNKNOWN); /* This is another volume at that address. */
    ck_assert_int_eq(volumes_kind(volumes, "a:1/sv00"), VOLUME_LARDER);
    ck_assert_int_eq(volumes_kind(volumes, "c:1/sv00"), VOLUME_WEBDAV);
}

TEST(what_states_allow)
{
    static const struct {
        enum volume_state state;
        bool readable, writable, erasable;
    } allow[] = {{VOLUME_UNKNOWN, true, true, true}, {VOLUME_UP, true, true, true},
                 {VOLUME_FULL, true, false, true},   {VOLUME_READ_ONLY, true, false, false},
                 {VOLUME_DOWN, false, false, false}, {VOLUME_FOREIGN, false, false, false}};
    for (size_t i = 0; i < countof(allow); i++) {
        ck_assert_int_eq(volume_readable(allow[i].state), allow[i].readable);
        ck_assert_int_eq(volume_writable(allow[i].state), allow[i].writable);
        ck_assert_int_eq(volume_erasable(allow[i].state), allow[i].erasable);
    }
}

TEST(ranking_follows_placement)
{
    struct ranked *list;
    size_t count;
    struct location locations[3];
    const char *const names[] = {"a:1", "b:1", "b:1/sub"};
    ck_assert_int_eq(placement_rank(&key, names, 3, 3, locations), ST_OK);
    (void)checked(locations[1].volume, ID_A);

    /* The list has placement's order, and each volume's state and kind. */
    ck_assert_int_eq(volumes_rank(volumes, &key, &list, &count), ST_OK);
    ck_assert_uint_eq(count, 3);
    for (size_t i = 0; i < 3; i++) {
        ck_assert_str_eq(list[i].location, locations[i].name);
        ck_assert_int_eq(list[i].state, i == 1 ? VOLUME_UP : VOLUME_UNKNOWN);
        ck_assert_int_eq(list[i].kind, i == 1 ? VOLUME_LARDER : VOLUME_WEBDAV);
    }
    free(list);

    /* A table without volumes yields an empty list. */
    struct volumes *none = volumes_new(3, 600000);
    ck_assert_int_eq(volumes_rank(none, &key, &list, &count), ST_OK);
    ck_assert_uint_eq(count, 0);
    ck_assert_ptr_null(list);
    volumes_free(none);
}

/* --- Up and down --- */

TEST(one_silence_makes_it_slow)
{
    (void)checked(0, ID_A);
    (void)checked(0, NULL);
    ck_state("a:1", VOLUME_SLOW);
    ck_assert(!volumes_unresponsive(volumes, "a:1/sv00"));

    /* A second failed check makes the volume down. */
    (void)checked(0, NULL);
    ck_state("a:1", VOLUME_DOWN);
    ck_assert(volumes_unresponsive(volumes, "a:1/sv00"));

    /* One successful check brings it back. */
    (void)checked(0, ID_A);
    ck_state("a:1", VOLUME_UP);
    ck_assert(!volumes_unresponsive(volumes, "a:1/sv00"));
    (void)checked(0, NULL); /* The count of failures has restarted. */
    ck_state("a:1", VOLUME_SLOW);
}

TEST(one_that_never_answered_is_down_at_once)
{
    (void)checked(0, NULL);
    ck_state("a:1", VOLUME_DOWN);
}

TEST(a_failed_request_makes_it_down)
{
    (void)checked(0, ID_A);
    volumes_failed(volumes, "a:1/sv01");
    ck_state("a:1/sv00", VOLUME_DOWN);
    ck_assert(!volumes_unresponsive(volumes, "a:1")); /* Requests in progress may continue. */
    (void)checked(0, ID_A);
    ck_state("a:1/sv00", VOLUME_UP);
    volumes_failed(volumes, "nobody:1");
}

TEST(a_timeout_on_a_stalled_disk_leaves_the_volume_up)
{
    checked_disk(
        0, &(struct subvolume_report){.name = "sv01", .state = VOLUME_SLOW, .stalled_ms = 6000});
    volumes_failed(volumes, "a:1/sv01");
    ck_state("a:1/sv00", VOLUME_UP);
    ck_state("a:1/sv01", VOLUME_SLOW);
    volumes_failed(volumes, "a:1/sv00");
    ck_state("a:1/sv01", VOLUME_DOWN);
}

TEST(it_is_settled_after_a_while)
{
    /* A volume is settled once it has been up for three seconds. */
    (void)checked(0, ID_A);
    ck_assert(!volumes_settled(volumes, "a:1/sv00"));
    time_passes(2900);
    (void)checked(0, ID_A);
    ck_assert(!volumes_settled(volumes, "a:1/sv00"));
    time_passes(200);
    ck_assert(volumes_settled(volumes, "a:1/sv00"));

    volumes_failed(volumes, "a:1");
    ck_assert(!volumes_settled(volumes, "a:1/sv00"));
    (void)checked(0, ID_A);
    ck_assert(!volumes_settled(volumes, "a:1/sv00")); /* The wait begins again. */
    ck_assert(!volumes_settled(volumes, "nobody:1"));
}

TEST(a_subvolume_may_be_worse_than_its_volume)
{
    checked_subvolume(0, "sv01", VOLUME_READ_ONLY);
    ck_state("a:1/sv00", VOLUME_UP); /* An unreported disk has not been created yet. */
    ck_state("a:1/sv01", VOLUME_READ_ONLY);
    checked_subvolume(0, "sv01", VOLUME_DOWN);
    ck_state("a:1/sv01", VOLUME_DOWN);
    ck_state("a:1", VOLUME_UP);
    checked_subvolume(0, "sv01", VOLUME_UP);
    ck_state("a:1/sv01", VOLUME_UP);
    (void)checked(0, NULL);
    (void)checked(0, NULL);
    ck_state("a:1/sv01", VOLUME_DOWN); /* The volume may be worse than its disk too. */
}

/* The first object would create the subvolume in the volume's own directory. */
TEST(a_subvolume_that_is_not_made_yet_is_as_its_volume)
{
    checked_subvolume(0, "", VOLUME_FULL);
    ck_state("a:1/sv00", VOLUME_FULL);
    checked_subvolume(0, "", VOLUME_UP);
    ck_state("a:1/sv00", VOLUME_UP);
}

TEST(a_disk_may_be_lost_while_its_volume_is_up)
{
    struct ranked *list;
    size_t count;
    checked_subvolume(0, "sv01", VOLUME_DOWN);
    uint64_t loss_count = volumes_loss_count(volumes);

    /* The disk's replicas count for ten minutes. */
    time_passes(590000);
    checked_subvolume(0, "sv01", VOLUME_DOWN); /* It has been down all the time. */
    ck_assert_uint_eq(volumes_loss_count(volumes), loss_count);
    ck_assert(volumes_keeps(volumes, "a:1/sv01"));

    /* Then they are lost. */
    time_passes(11000);
    ck_assert_uint_eq(volumes_loss_count(volumes), loss_count + 1);
    ck_assert_uint_eq(volumes_loss_count(volumes), loss_count + 1); /* The loss counts only once. */
    checked_subvolume(0, "sv01", VOLUME_DOWN);
    ck_assert(!volumes_keeps(volumes, "a:1/sv01"));
    ck_assert(volumes_keeps(volumes, "a:1/sv00")); /* The other disks are not affected. */
    ck_assert(volumes_keeps(volumes, "a:1"));

    /* The ranking agrees. */
    ck_assert_int_eq(volumes_rank(volumes, &key, &list, &count), ST_OK);
    for (size_t i = 0; i < count; i++)
        ck_assert_int_eq(list[i].keeps, strcmp(list[i].location, "a:1/sv01") != 0);
    free(list);

    checked_subvolume(0, "sv01", VOLUME_UP);
    ck_assert(volumes_keeps(volumes, "a:1/sv01")); /* It counts again at once. */
    checked_subvolume(0, "sv01", VOLUME_DOWN);
    ck_assert_uint_eq(volumes_loss_count(volumes), loss_count + 1); /* The wait begins again. */
}

/* --- IDs --- */

TEST(the_first_identity_is_to_be_kept)
{
    ck_assert(checked(0, ID_A));
    ck_assert(!checked(0, ID_A));
    add("c:1", ID_B); /* The index already has this ID. */
    ck_assert(!checked(3, ID_B));
    ck_state("c:1", VOLUME_UP);
    ck_assert(!checked(1, "")); /* A plain server has no ID. */
    ck_state("b:1", VOLUME_UP);
}

TEST(another_directory_is_foreign)
{
    /* A server with another ID is foreign, until the right one returns. */
    (void)checked(0, ID_A);
    ck_assert(!checked(0, ID_B));
    ck_state("a:1/sv00", VOLUME_FOREIGN);
    volumes_failed(volumes, "a:1"); /* The volume stays foreign. */
    ck_state("a:1/sv00", VOLUME_FOREIGN);
    (void)checked(0, ID_A); /* The right volume is back. */
    ck_state("a:1/sv00", VOLUME_UP);

    /* The stored ID is replaced only on request. */
    (void)checked(0, ID_B);
    struct volume_facts facts;
    (void)volumes_facts(volumes, "a:1", &facts);
    facts.id[0] = 0;
    volumes_set(volumes, "a:1", &facts);
    ck_assert(!checked(0, ID_B)); /* A change that lacks the ID does not erase it. */
    facts.forgets_id = true;
    volumes_set(volumes, "a:1", &facts);
    ck_assert(checked(0, ID_B)); /* The new ID must be stored. */
    ck_state("a:1/sv00", VOLUME_UP);
}

/* A server without an ID gets no readers if it has the address of a volume that had an ID. */
TEST(no_identity_is_another_one)
{
    (void)checked(0, ID_A);
    ck_assert(!checked(0, ""));
    ck_state("a:1/sv00", VOLUME_FOREIGN);
    (void)checked(0, ID_A);
    ck_state("a:1/sv00", VOLUME_UP);
}

TEST(a_second_name_of_a_volume_is_foreign)
{
    (void)checked(0, ID_A);
    ck_assert(!checked(1, ID_A));
    ck_state("b:1/sv00", VOLUME_FOREIGN); /* Two replicas there would be the same file. */
    ck_state("a:1/sv00", VOLUME_UP);
}

/* --- Threads --- */

static void *use(void *arg)
{
    for (int i = 0; i < 300; i++) {
        struct ranked *list;
        size_t count;
        if (volumes_rank(volumes, &key, &list, &count))
            return NULL;
        for (size_t j = 0; j < count; j++)
            if (!volume_readable(volumes_state(volumes, list[j].location)))
                volumes_failed(volumes, list[j].location);
        free(list);
    }
    return arg;
}

TEST(threads_use_it_while_volumes_are_added)
{
    pthread_t threads[2];
    void *result;

    for (int i = 0; i < 2; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, use, &key), 0);

    for (int i = 0; i < 100; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "n%d:1", i);
        add(name, NULL);
        (void)checked((size_t)i % 3, i % 2 ? "" : NULL);
        checked_subvolume((size_t)i % 3, "sv00", VOLUME_FULL);
    }

    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(pthread_join(threads[i], &result), 0);
        ck_assert_ptr_eq(result, &key);
    }
    ck_assert_uint_eq(volumes_count(volumes), 103);
}

int main(void)
{
    return run_tests_with_fixture(three_volumes, no_volumes);
}
