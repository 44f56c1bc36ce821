/*
 * Tests how the admin pages and the metrics show the volume table.
 *
 * The fixture has the volumes "a:1", "b:1" and "b:1/sub", with the numbers 0 to 2. checked(i, id)
 * records a health check in which volume i responds with that ID, or does not respond if it is
 * NULL. checked_subvolume() records one that reports the state of a disk.
 */
#include "master/volumes/volumes.h"

#include "common/base/json.h"
#include "tests/unit/master/volumes/volumes_fixture.h"

enum { VOLUME_A, VOLUME_B, VOLUME_B_SUB };

TEST(unchecked_volumes_count_as_writable)
{
    size_t writable;
    size_t checked_count;
    size_t full;

    volumes_count_states(volumes, &writable, &checked_count, &full);

    ck_assert_uint_eq(writable, 3);
    ck_assert_uint_eq(checked_count, 0);
}

TEST(a_volume_with_a_full_disk_is_writable_but_a_volume_that_is_down_is_not)
{
    (void)checked(VOLUME_A, NULL);
    checked_subvolume(VOLUME_B, "sv00", VOLUME_FULL);

    size_t writable;
    size_t checked_count;
    size_t full;
    volumes_count_states(volumes, &writable, &checked_count, &full);

    ck_assert_uint_eq(writable, 2);
    ck_assert_uint_eq(checked_count, 2);
    ck_assert_uint_eq(full, 1);
}

/* Leaves "a:1" up, "b:1" with a full disk whose name needs escaping, and "b:1/sub" with an error.
 */
static void give_each_volume_another_state(void)
{
    (void)checked(VOLUME_A, ID_A);
    checked_subvolume(VOLUME_B, "sv\"00", VOLUME_FULL);
    volumes_failed(volumes, "b:1/sub/sv00");
}

TEST(the_json_shows_states_and_errors)
{
    give_each_volume_another_state();

    SCOPED_BUF text = {};
    const bool needs_encryption = false;
    volumes_json(volumes, needs_encryption, &text);

    struct json *json = json_parse(buf_text(&text), text.len, NULL);
    const struct json *list = json_member(json, "volumes");
    ck_assert_uint_eq(json_count(list), 3);

    const struct json *first = json_item(list, VOLUME_A);
    ck_assert_str_eq(json_text(json_member(first, "name")), "a:1");
    ck_assert_str_eq(json_text(json_member(first, "address")), "a:1");
    ck_assert_str_eq(json_text(json_member(first, "id")), ID_A);
    ck_assert_str_eq(json_text(json_member(first, "state")), "up");
    ck_assert_str_eq(json_text(json_member(first, "kind")), "larder");

    const struct json *disks = json_member(json_item(list, VOLUME_B), "subvolumes");
    const struct json *full_disk = json_member(disks, "sv\"00");
    ck_assert_str_eq(json_text(json_member(full_disk, "state")), "full");

    const struct json *errors = json_member(json_item(list, VOLUME_B_SUB), "errors");
    ck_assert_int_eq(json_int(errors, -1), 1);
    json_free(json);
}

TEST(the_metrics_show_states_and_errors)
{
    give_each_volume_another_state();

    struct buf text = {};
    volumes_metrics(volumes, &text);

    ck_assert(strstr(buf_text(&text), "larder_volume_up{volume=\"a:1\"} 1\n") != NULL);
    ck_assert(strstr(buf_text(&text), "larder_volume_up{volume=\"b:1/sub\"} 0\n") != NULL);
    ck_assert(strstr(buf_text(&text), "larder_volume_errors_total{volume=\"b:1/sub\"} 1\n") !=
              NULL);
    buf_free(&text);
}

/* Records a health check in which a volume says whether its disks are encrypted. */
static void declare_encrypted(size_t volume, bool encrypted)
{
    struct volume_report report = {
        .address = volumes_name(volumes, volume), .responded = true, .encrypted = encrypted};
    (void)volumes_checked(volumes, volume, &report);
}

static void declare_all_encrypted(void)
{
    declare_encrypted(VOLUME_A, true);
    declare_encrypted(VOLUME_B, true);
    declare_encrypted(VOLUME_B_SUB, true);
    ck_assert(volumes_all_encrypted(volumes));
}

TEST(every_volume_must_declare_encryption_itself)
{
    declare_encrypted(VOLUME_A, true);
    declare_encrypted(VOLUME_B, true);
    ck_assert(!volumes_all_encrypted(volumes));

    /* A foreign server, which has the volume's address but is not that volume, does not count. */
    struct volume_report foreign = {
        .address = "b:1/sub", .responded = true, .encrypted = true, .foreign = true};
    (void)volumes_checked(volumes, VOLUME_B_SUB, &foreign);
    ck_assert(!volumes_all_encrypted(volumes));

    declare_encrypted(VOLUME_B_SUB, true);
    ck_assert(volumes_all_encrypted(volumes));
}

TEST(a_declaration_still_counts_while_its_volume_is_down)
{
    declare_all_encrypted();

    volumes_failed(volumes, "a:1");

    ck_assert(volumes_all_encrypted(volumes));
}

TEST(a_new_volume_must_declare_encryption_unless_it_is_removed)
{
    declare_all_encrypted();

    struct volume_facts facts;
    ck_assert(!volumes_facts(volumes, "new:1", &facts));
    volumes_set(volumes, "new:1", &facts);
    ck_assert(!volumes_all_encrypted(volumes));

    facts.removed = true;
    volumes_set(volumes, "new:1", &facts);
    ck_assert(volumes_all_encrypted(volumes));
}

TEST(a_declaration_can_be_withdrawn)
{
    declare_all_encrypted();

    declare_encrypted(VOLUME_A, false);

    ck_assert(!volumes_all_encrypted(volumes));
}

int main(void)
{
    return run_tests_with_fixture(three_volumes, no_volumes);
}
