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

START_TEST(volumes_are_counted_by_their_state)
{
    size_t writable;
    size_t seen;
    size_t full;

    volumes_count_states(volumes, &writable, &seen, &full);
    ck_assert_uint_eq(writable, 3); /* Unchecked volumes count as writable. */
    ck_assert_uint_eq(seen, 0);

    /* The counts follow the health checks. Volume 0 is down, and volume 1 is still writable,
     * because only one of its disks is full. */
    (void)checked(0, NULL);
    checked_subvolume(1, "sv00", VOLUME_FULL);
    volumes_count_states(volumes, &writable, &seen, &full);
    ck_assert_uint_eq(writable, 2);
    ck_assert_uint_eq(seen, 2);
    ck_assert_uint_eq(full, 1);
}
END_TEST

START_TEST(the_json_and_the_metrics_show_states_and_errors)
{
    struct buf text = BUF_INIT;
    (void)checked(0, ID_A);
    checked_subvolume(1, "sv\"00", VOLUME_FULL);
    volumes_failed(volumes, "b:1/sub/sv00");

    /* The JSON has each volume's details, and escapes a disk's name. */
    volumes_json(volumes, false, &text);
    struct json *json = json_parse(buf_text(&text), text.len, NULL);
    const struct json *list = json_member(json, "volumes");
    ck_assert_uint_eq(json_count(list), 3);
    const struct json *first = json_item(list, 0);
    ck_assert_str_eq(json_text(json_member(first, "name")), "a:1");
    ck_assert_str_eq(json_text(json_member(first, "address")), "a:1");
    ck_assert_str_eq(json_text(json_member(first, "id")), ID_A);
    ck_assert_str_eq(json_text(json_member(first, "state")), "up");
    ck_assert_str_eq(json_text(json_member(first, "kind")), "larder");
    const struct json *sub = json_member(json_member(json_item(list, 1), "subvolumes"), "sv\"00");
    ck_assert_str_eq(json_text(json_member(sub, "state")), "full");
    ck_assert_int_eq(json_int(json_member(json_item(list, 2), "errors"), -1), 1);
    json_free(json);

    /* The metrics show the same states and errors. */
    buf_clear(&text);
    volumes_metrics(volumes, &text);
    ck_assert(strstr(buf_text(&text), "larder_volume_up{volume=\"a:1\"} 1\n") != NULL);
    ck_assert(strstr(buf_text(&text), "larder_volume_up{volume=\"b:1/sub\"} 0\n") != NULL);
    ck_assert(strstr(buf_text(&text), "larder_volume_errors_total{volume=\"b:1/sub\"} 1\n") !=
              NULL);
    buf_free(&text);
}
END_TEST

/* Records a health check in which volume `i` says whether its disks are encrypted. A foreign server
 * is one that is not the expected volume. */
static void declare(size_t i, bool encrypted, bool foreign)
{
    struct volume_report report = {.address = volumes_name(volumes, i),
                                   .responded = true,
                                   .encrypted = encrypted,
                                   .foreign = foreign};
    (void)volumes_checked(volumes, i, &report);
}

START_TEST(every_member_must_declare_encryption)
{
    struct volume_facts facts;

    declare(0, true, false);
    declare(1, true, false);
    ck_assert(!volumes_all_encrypted(volumes));
    declare(2, true, true); /* A foreign server does not speak for the volume. */
    ck_assert(!volumes_all_encrypted(volumes));

    /* A volume's declaration still counts while it is down. */
    declare(2, true, false);
    volumes_failed(volumes, "a:1");
    ck_assert(volumes_all_encrypted(volumes));

    /* A new member must declare encryption too, unless it is removed. */
    ck_assert(!volumes_facts(volumes, "new:1", &facts));
    ck_assert_int_eq(volumes_set(volumes, "new:1", &facts), ST_OK);
    ck_assert(!volumes_all_encrypted(volumes));
    facts.removed = true;
    ck_assert_int_eq(volumes_set(volumes, "new:1", &facts), ST_OK);
    ck_assert(volumes_all_encrypted(volumes));

    /* A declaration can be withdrawn. */
    declare(0, false, false);
    ck_assert(!volumes_all_encrypted(volumes));
}
END_TEST

int main(void)
{
    const struct played tests[] = {{volumes_are_counted_by_their_state, 1},
                                   {the_json_and_the_metrics_show_states_and_errors, 1},
                                   {every_member_must_declare_encryption, 1},
                                   {NULL, 0}};
    return play_all("master_volumes_report", tests, three_volumes, no_volumes);
}
