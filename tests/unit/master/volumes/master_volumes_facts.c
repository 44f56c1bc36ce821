/*
 * Tests what the index stores about a volume: its text, name, address and ID.
 *
 * These are the volume's *facts*. Its *name* is the address at which it was added, and records
 * refer to it by that name, even after it has moved to another *address*. A *location* is a name,
 * which a disk such as "/sv01" may follow.
 *
 * Each test begins with the three volumes that setup() adds.
 */
#include "common/base/buf.h"
#include "master/volumes/volumes.h"
#include "tests/flow/fakes/fake_base.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/unit/rows.h"

#define ID_A "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define ID_B "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"

static struct volumes *volumes;
static char found[VOLUME_NAME_MAX + 1]; /* Receives the name of the volume that a search finds. */

#define NO_ID       ""
#define AT_ITS_NAME "" /* The address of a volume that has never moved. */

static void add(const char *name, const char *id, const char *address)
{
    struct volume_facts facts = {.added_ms = 7};
    (void)snprintf(facts.id, sizeof facts.id, "%s", id);
    (void)snprintf(facts.address, sizeof facts.address, "%s", address);
    volumes_set(volumes, name, &facts);
}

static void setup(void)
{
    be_quiet();
    const unsigned disks_per_volume = 3;
    const uint64_t lost_after_ms = 600000;
    volumes = volumes_new(disks_per_volume, lost_after_ms);
    ck_assert_ptr_nonnull(volumes);
    add("a:1", ID_A, "x:1/deep");
    add("a:1/sub", ID_B, AT_ITS_NAME);
    add("b:1", NO_ID, "a:1"); /* This volume has moved to the old address of the first. */
}

static void teardown(void)
{
    volumes_free(volumes);
}

static void mark_removed(const char *name)
{
    struct volume_facts facts;
    ck_assert(volumes_facts(volumes, name, &facts));
    facts.removed = true;
    volumes_set(volumes, name, &facts);
}

static void mark_draining(const char *name)
{
    struct volume_facts facts;
    ck_assert(volumes_facts(volumes, name, &facts));
    facts.draining = true;
    volumes_set(volumes, name, &facts);
}

#define ck_address(location, expected)                                                             \
    do {                                                                                           \
        struct buf text = {};                                                                      \
        volumes_add_address(volumes, location, &text);                                             \
        ck_assert_str_eq(buf_text(&text), expected);                                               \
        buf_free(&text);                                                                           \
    } while (0)

TEST(stored_facts_are_written_as_they_were_read)
{
    static const struct {
        const char *name, *text;
    } rows[] = {
        {"no ID", "{\"id\":\"\",\"added\":0}"},
        {"an ID", "{\"id\":\"" ID_A "\",\"added\":1700000000000}"},
        {"a moved and draining volume",
         "{\"id\":\"" ID_A "\",\"added\":7,\"address\":\"b:1/x\",\"draining\":true}"},
        {"a removed volume", "{\"id\":\"" ID_B "\",\"added\":7,\"removed\":true}"},
    };

    FOR_EACH (row, rows) {
        struct volume_facts facts;
        volumes_read(&facts, row->text);

        SCOPED_BUF written = {};
        volumes_describe(&written, "a:1", &facts);

        ck_assert_str_eq(buf_text(&written), row->text);
    }
}

/* The master connects to a stored address, so it ignores any invalid address or ID. */
TEST(invalid_facts_are_ignored)
{
    static const struct {
        const char *name, *text;
    } rows[] = {
        {"no text", ""},
        {"not an object", "7"},
        {"numbers instead of texts", "{\"id\":7,\"address\":7}"},
        {"a short ID and an empty address", "{\"id\":\"short\",\"address\":\"\"}"},
        {"a URL", "{\"address\":\"https://b:1\"}"},
        {"no port", "{\"address\":\"b\"}"},
        {"a path with dots", "{\"address\":\"b:1/../c\"}"},
        {"two addresses", "{\"address\":\"b:1,c:1\"}"},
    };

    FOR_EACH (row, rows) {
        struct volume_facts facts;
        volumes_read(&facts, row->text);

        ck_row(strcmp(facts.id, "") == 0);
        ck_row(strcmp(facts.address, "") == 0);
        ck_row(!facts.removed);
        ck_row(!facts.draining);
    }
}

TEST(locations_are_reached_at_addresses)
{
    ck_address("a:1", "x:1/deep");
    ck_address("a:1/sv01", "x:1/deep/sv01");
    ck_address("a:1/sub/sv01", "a:1/sub/sv01"); /* This is another volume. */
    ck_address("b:1/sv02", "a:1/sv02");
    ck_address("a:11/sv00", "a:11/sv00");
    ck_address("nobody:1", "nobody:1");
}

/* A request carries the ID of the volume that it is meant for, if that is known. */
TEST(a_request_carries_the_id_of_its_volume)
{
    char header[VOLUMES_HEADER];
    size_t batch_base;
    struct buf text = {};

    const char *returned = volumes_reach(volumes, "a:1/sv01", &text, header, &batch_base);
    ck_assert_ptr_eq(returned, header);
    ck_assert_str_eq(returned, "Larder-Identity: " ID_A);
    ck_assert_str_eq(buf_text(&text), "x:1/deep/sv01");
    buf_free(&text);
}

TEST(a_request_to_a_volume_without_a_known_id_has_no_header)
{
    add("plain:1", NO_ID, AT_ITS_NAME);
    char header[VOLUMES_HEADER];
    size_t batch_base;
    SCOPED_BUF text = {};

    ck_assert_ptr_null(volumes_reach(volumes, "plain:1/sv01", &text, header, &batch_base));
    ck_assert_str_eq(buf_text(&text), "plain:1/sv01");

    /* This volume is not in the table. Its address is appended to the text. */
    ck_assert_ptr_null(volumes_reach(volumes, "nobody:1", &text, header, &batch_base));
    ck_assert_str_eq(buf_text(&text), "plain:1/sv01nobody:1");
}

TEST(a_name_takes_precedence_over_the_address_of_another_volume)
{
    ck_assert(volumes_find(volumes, "a:1", found));
    ck_assert_str_eq(found, "a:1"); /* It is not b:1, which has this address. */

    /* volumes_at() searches only the addresses. */
    ck_assert(volumes_at(volumes, "a:1", found));
    ck_assert_str_eq(found, "b:1");
}

TEST(only_a_complete_address_finds_a_volume)
{
    ck_assert(volumes_find(volumes, "x:1/deep", found));
    ck_assert_str_eq(found, "a:1");
    ck_assert(!volumes_find(volumes, "x:1", found));
}

TEST(a_removed_volume_is_not_found_by_its_name_address_or_id)
{
    mark_removed("a:1");

    ck_assert(volumes_find(volumes, "a:1", found));
    ck_assert_str_eq(found, "b:1");
    ck_assert(!volumes_find(volumes, "x:1/deep", found));
    ck_assert(!volumes_with_id(volumes, ID_A, found));
}

TEST(an_id_finds_its_volume)
{
    ck_assert(volumes_with_id(volumes, ID_B, found));
    ck_assert_str_eq(found, "a:1/sub");
}

TEST(an_id_finds_a_removed_volume_that_has_returned_under_another_name)
{
    mark_removed("a:1");
    add("c:1", ID_A, AT_ITS_NAME);

    ck_assert(volumes_with_id(volumes, ID_A, found));
    ck_assert_str_eq(found, "c:1");
}

/* The volume's earlier state applied to its old address. */
TEST(a_moved_volume_is_unknown_until_its_new_address_responds)
{
    struct volume_facts facts;
    const size_t number = 1; /* The position of "a:1/sub" in the table. */
    struct volume_report report = {.address = "a:1/sub", .responded = false};
    (void)volumes_checked(volumes, number, &report);
    ck_assert_int_eq(volumes_state(volumes, "a:1/sub"), VOLUME_DOWN);

    /* A new address resets the state. */
    (void)volumes_facts(volumes, "a:1/sub", &facts);
    memcpy(facts.address, "y:1", sizeof "y:1");
    volumes_set(volumes, "a:1/sub", &facts);
    ck_assert_int_eq(volumes_state(volumes, "a:1/sub"), VOLUME_UNKNOWN);

    /* Another server responds at the old address. */
    report.responded = true;
    memcpy(report.id, ID_A, sizeof report.id);
    (void)volumes_checked(volumes, number, &report);
    ck_assert_int_eq(volumes_state(volumes, "a:1/sub"), VOLUME_UNKNOWN);

    /* Only a response from the new address counts. */
    report = (struct volume_report){.address = "y:1", .responded = true};
    memcpy(report.id, ID_B, sizeof report.id);
    (void)volumes_checked(volumes, number, &report);
    ck_assert_int_eq(volumes_state(volumes, "a:1/sub"), VOLUME_UP);
}

/* The loss count rises when replicas cease to count, which makes the master search the index for
 * the affected keys. */
TEST(unchanged_facts_do_not_raise_the_loss_count)
{
    uint64_t loss_count = volumes_loss_count(volumes);
    struct volume_facts facts;
    ck_assert(volumes_facts(volumes, "b:1", &facts));

    volumes_set(volumes, "b:1", &facts);

    ck_assert_uint_eq(volumes_loss_count(volumes), loss_count);
}

TEST(a_drain_raises_the_loss_count)
{
    uint64_t loss_count = volumes_loss_count(volumes);

    mark_draining("b:1");

    ck_assert_uint_gt(volumes_loss_count(volumes), loss_count);
    ck_assert(!volumes_keeps(volumes, "b:1/sv00"));
    struct volume_facts facts;
    ck_assert(volumes_facts(volumes, "b:1", &facts));
    ck_assert_uint_eq(facts.drain_changes, 1);
}

TEST(a_removal_raises_the_loss_count_and_ends_the_membership)
{
    mark_draining("b:1");
    uint64_t loss_count = volumes_loss_count(volumes);

    mark_removed("a:1/sub");

    ck_assert_uint_gt(volumes_loss_count(volumes), loss_count);
    ck_assert_uint_eq(volumes_members(volumes), 2); /* "a:1" and the draining "b:1". */
}

/* Replicas are not wanted on a volume where they would not count. */
TEST(no_replica_is_wanted_on_a_draining_volume)
{
    struct key key;
    ck_assert_int_eq(key_from_bytes(&key, "/k", 2), ST_OK);
    struct ranked *all;
    size_t all_count;
    ck_assert_int_eq(volumes_rank(volumes, &key, &all, &all_count), ST_OK);
    ck_assert_uint_eq(all_count, 3);

    /* Drain the volume that ranks first. */
    const char *disk = strrchr(all[0].location, '/');
    int name_len = (int)(disk - all[0].location);
    char first[VOLUME_NAME_MAX + 1];
    (void)snprintf(first, sizeof first, "%.*s", name_len, all[0].location);
    mark_draining(first);

    /* A single replica now belongs on the volume that ranked second. */
    struct ranked *list;
    size_t count;
    ck_assert_int_eq(volumes_wanted(volumes, &key, 1, &list, &count), ST_OK);
    ck_assert_uint_eq(count, 1);
    ck_assert_str_eq(list[0].location, all[1].location);
    free(list);

    /* Only two of three replicas have a place. */
    ck_assert_int_eq(volumes_wanted(volumes, &key, 3, &list, &count), ST_OK);
    ck_assert_uint_eq(count, 2);
    ck_assert_str_eq(list[1].location, all[2].location);
    free(list);

    free(all);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
