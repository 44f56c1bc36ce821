/*
 * Tests what the index stores about a volume: its text, name, address and ID.
 *
 * These are the volume's *facts*. Its *name* is the address at which it was added, and records
 * refer to it by that name, even after it has moved to another *address*. A *location* is a name,
 * which a disk such as "/sv01" may follow.
 */
#include "common/base/buf.h"
#include "master/volumes/volumes.h"
#include "tests/flow/fakes/fake_base.h"
#include "tests/flow/fakes/fake_loop.h"

#define ID_A "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define ID_B "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"

static struct volumes *volumes;
static char name[VOLUME_NAME_MAX + 1];

/* Adds a volume. An empty address means that it is reached at its name. */
static void add(const char *named, const char *id, const char *address)
{
    struct volume_facts facts = {.added_ms = 7};
    (void)snprintf(facts.id, sizeof facts.id, "%s", id);
    (void)snprintf(facts.address, sizeof facts.address, "%s", address);
    ck_assert_int_eq(volumes_set(volumes, named, &facts), ST_OK);
}

static void setup(void)
{
    be_quiet();
    volumes = volumes_new(3, 600000);
    ck_assert_ptr_nonnull(volumes);
    add("a:1", ID_A, "x:1/deep");
    add("a:1/sub", ID_B, "");
    add("b:1", "", "a:1");
}

static void teardown(void)
{
    volumes_free(volumes);
}

static void mark_removed(const char *named)
{
    struct volume_facts facts;
    ck_assert(volumes_facts(volumes, named, &facts));
    facts.removed = true;
    ck_assert_int_eq(volumes_set(volumes, named, &facts), ST_OK);
}

#define ck_address(location, expected)                                                             \
    do {                                                                                           \
        struct buf text = BUF_INIT;                                                                \
        volumes_add_address(volumes, location, &text);                                             \
        ck_assert_str_eq(buf_text(&text), expected);                                               \
        buf_free(&text);                                                                           \
    } while (0)

START_TEST(stored_facts_are_written_as_they_were_read)
{
    static const char *const texts[] = {
        "{\"id\":\"\",\"added\":0}", "{\"id\":\"" ID_A "\",\"added\":1700000000000}",
        "{\"id\":\"" ID_A "\",\"added\":7,\"address\":\"b:1/x\",\"draining\":true}",
        "{\"id\":\"" ID_B "\",\"added\":7,\"removed\":true}"};
    struct volume_facts facts;
    struct buf out = BUF_INIT;
    volumes_read(&facts, texts[_i]);
    volumes_describe(&out, "a:1", &facts);
    ck_assert_str_eq(buf_text(&out), texts[_i]);
    buf_free(&out);
}
END_TEST

/* The master connects to a stored address, so it ignores any invalid address or ID. */
START_TEST(invalid_facts_are_ignored)
{
    static const char *const texts[] = {"",
                                        "7",
                                        "{\"id\":7,\"address\":7}",
                                        "{\"id\":\"short\",\"address\":\"\"}",
                                        "{\"address\":\"https://b:1\"}",
                                        "{\"address\":\"b\"}",
                                        "{\"address\":\"b:1/../c\"}",
                                        "{\"address\":\"b:1,c:1\"}"};

    struct volume_facts facts;
    volumes_read(&facts, texts[_i]);
    ck_assert_str_eq(facts.id, "");
    ck_assert_str_eq(facts.address, "");
    ck_assert(!facts.removed && !facts.draining);
}
END_TEST

START_TEST(locations_are_reached_at_addresses)
{
    ck_address("a:1", "x:1/deep");
    ck_address("a:1/sv01", "x:1/deep/sv01");
    ck_address("a:1/sub/sv01", "a:1/sub/sv01"); /* This is another volume. */
    ck_address("b:1/sv02", "a:1/sv02");
    ck_address("a:11/sv00", "a:11/sv00");
    ck_address("nobody:1", "nobody:1");
}
END_TEST

/* A request carries the ID of the volume that it is meant for, if that is known. */
START_TEST(a_request_carries_the_id_of_its_volume)
{
    char field[VOLUMES_HEADER];
    size_t batch_base;
    struct buf text = BUF_INIT;

    const char *said = volumes_reach(volumes, "a:1/sv01", &text, field, &batch_base);
    ck_assert_ptr_eq(said, field);
    ck_assert_str_eq(said, "Larder-Identity: " ID_A);
    ck_assert_str_eq(buf_text(&text), "x:1/deep/sv01");

    /* A volume without an ID and an unknown volume get no header. */
    add("plain:1", "", "");
    buf_clear(&text);
    ck_assert_ptr_null(volumes_reach(volumes, "plain:1/sv01", &text, field, &batch_base));
    ck_assert_ptr_null(volumes_reach(volumes, "nobody:1", &text, field, &batch_base));
    ck_assert_str_eq(buf_text(&text), "plain:1/sv01nobody:1");
    buf_free(&text);
}
END_TEST

START_TEST(a_volume_is_found_by_name_and_then_by_address)
{
    /* A name takes precedence over another volume's address. */
    ck_assert(volumes_find(volumes, "a:1", name));
    ck_assert_str_eq(name, "a:1"); /* It is not b:1, which has this address. */
    ck_assert(volumes_at(volumes, "a:1", name));
    ck_assert_str_eq(name, "b:1");

    /* Otherwise, the complete address finds the volume. */
    ck_assert(volumes_find(volumes, "x:1/deep", name));
    ck_assert_str_eq(name, "a:1");
    ck_assert(!volumes_find(volumes, "x:1", name));

    /* A removed volume is found neither by its name, nor by its address or ID. */
    mark_removed("a:1");
    ck_assert(volumes_find(volumes, "a:1", name));
    ck_assert_str_eq(name, "b:1");
    ck_assert(!volumes_find(volumes, "x:1/deep", name));
    ck_assert(!volumes_with_id(volumes, ID_A, name));
}
END_TEST

START_TEST(identities_find_their_volume)
{
    ck_assert(volumes_with_id(volumes, ID_B, name));
    ck_assert_str_eq(name, "a:1/sub");
    mark_removed("a:1");
    add("c:1", ID_A, ""); /* The removed volume has returned under another name. */
    ck_assert(volumes_with_id(volumes, ID_A, name));
    ck_assert_str_eq(name, "c:1");
}
END_TEST

/* The volume's earlier state applied to its old address. */
START_TEST(a_moved_volume_is_unknown_until_its_new_address_responds)
{
    struct volume_facts facts;
    struct volume_report report = {.address = "a:1/sub"};
    (void)volumes_checked(volumes, 1, &report); /* Volume 1 misses its first health check. */
    ck_assert_int_eq(volumes_state(volumes, "a:1/sub"), VOLUME_DOWN);

    /* A new address resets the state. */
    (void)volumes_facts(volumes, "a:1/sub", &facts);
    memcpy(facts.address, "y:1", 4);
    ck_assert_int_eq(volumes_set(volumes, "a:1/sub", &facts), ST_OK);
    ck_assert_int_eq(volumes_state(volumes, "a:1/sub"), VOLUME_UNKNOWN);

    report.responded = true;
    memcpy(report.id, ID_A, sizeof report.id);
    (void)volumes_checked(volumes, 1, &report); /* Another server has the old address now. */
    ck_assert_int_eq(volumes_state(volumes, "a:1/sub"), VOLUME_UNKNOWN);

    /* Only a response from the new address counts. */
    report = (struct volume_report){.address = "y:1", .responded = true};
    memcpy(report.id, ID_B, sizeof report.id);
    (void)volumes_checked(volumes, 1, &report);
    ck_assert_int_eq(volumes_state(volumes, "a:1/sub"), VOLUME_UP);
}
END_TEST

/* The loss count rises when replicas cease to count, which makes the master search the index for
 * the affected keys. */
START_TEST(a_drain_and_a_removal_raise_the_loss_count)
{
    struct volume_facts facts;
    uint64_t loss_count = volumes_loss_count(volumes);
    (void)volumes_facts(volumes, "b:1", &facts);
    ck_assert_int_eq(volumes_set(volumes, "b:1", &facts), ST_OK);
    ck_assert_uint_eq(volumes_loss_count(volumes), loss_count); /* Nothing has changed. */

    /* A drain counts as a loss. */
    facts.draining = true;
    ck_assert_int_eq(volumes_set(volumes, "b:1", &facts), ST_OK);
    ck_assert_uint_gt(volumes_loss_count(volumes), loss_count);
    ck_assert(!volumes_keeps(volumes, "b:1/sv00"));

    loss_count = volumes_loss_count(volumes);
    (void)volumes_facts(volumes, "b:1", &facts);
    ck_assert_uint_eq(facts.drain_changes, 1);

    /* A removal counts as a loss too. */
    mark_removed("a:1/sub");
    ck_assert_uint_gt(volumes_loss_count(volumes), loss_count);
    ck_assert_uint_eq(volumes_members(volumes), 2);
}
END_TEST

/* Replicas are not wanted on a volume where they would not count. */
START_TEST(no_replica_is_wanted_on_a_draining_volume)
{
    struct key key;
    struct ranked *all, *list;
    size_t all_count, count;
    struct volume_facts facts;
    ck_assert_int_eq(key_from_bytes(&key, "/k", 2), ST_OK);
    ck_assert_int_eq(volumes_rank(volumes, &key, &all, &all_count), ST_OK);
    ck_assert_uint_eq(all_count, 3);

    /* Drain the volume that ranks first. */
    char first[VOLUME_NAME_MAX + 1];
    (void)snprintf(first, sizeof first, "%.*s",
                   (int)(strrchr(all[0].location, '/') - all[0].location), all[0].location);
    (void)volumes_facts(volumes, first, &facts);
    facts.draining = true;
    ck_assert_int_eq(volumes_set(volumes, first, &facts), ST_OK);

    /* The other volumes move up, and the list may be shorter than requested. */
    ck_assert_int_eq(volumes_wanted(volumes, &key, 1, &list, &count), ST_OK);
    ck_assert_uint_eq(count, 1);
    ck_assert_str_eq(list[0].location, all[1].location);
    free(list);
    ck_assert_int_eq(volumes_wanted(volumes, &key, 3, &list, &count), ST_OK);
    ck_assert_uint_eq(count, 2);
    ck_assert_str_eq(list[1].location, all[2].location);
    free(list);

    free(all);
}
END_TEST

int main(void)
{
    const struct played tests[] = {{stored_facts_are_written_as_they_were_read, 4},
                                   {invalid_facts_are_ignored, 8},
                                   {locations_are_reached_at_addresses, 1},
                                   {a_request_carries_the_id_of_its_volume, 1},
                                   {a_volume_is_found_by_name_and_then_by_address, 1},
                                   {identities_find_their_volume, 1},
                                   {a_moved_volume_is_unknown_until_its_new_address_responds, 1},
                                   {a_drain_and_a_removal_raise_the_loss_count, 1},
                                   {no_replica_is_wanted_on_a_draining_volume, 1},
                                   {NULL, 0}};
    return play_all("master_volumes_facts", tests, setup, teardown);
}
