/* Which volume an address names if several volumes of the store have it. A volume keeps its name in
 * the store when its address changes. A volume is foreign if the server at its address has the
 * wrong identity or owner. */
#include "tools/larder/api/volume_choice.h"

#include <string.h>

#include "common/protocol/volume_list.h"
#include "tests/unit/suite.h"

/* Returns the position of the volume that `text` names among these two. */
static ptrdiff_t choose(struct listed_volume first, struct listed_volume second, const char *text)
{
    struct listed_volume items[] = {first, second};
    const struct volume_list list = {.items = items, .count = 2};
    struct volume_choice choice;
    ck_assert(volume_choice_find(&choice, &list, text));
    ck_assert_ptr_nonnull(choice.items[0].entry);
    ptrdiff_t position = choice.items[0].entry - items;
    /* The master gets the name, so it cannot choose the other volume. A disk such as "/sv01" stays
     * appended. */
    ck_assert_mem_eq(choice.items[0].name, items[position].name, strlen(items[position].name));
    ck_assert_str_eq(choice.items[0].name + strlen(items[position].name), text + strlen("c:3001"));
    volume_choice_free(&choice);
    return position;
}

static const struct listed_volume running = {
    .name = "a:3001", .address = "c:3001", .now.state = VOLUME_UP};

START_TEST(an_address_names_the_volume_that_is_not_foreign)
{
    const struct listed_volume foreign = {
        .name = "b:3001", .address = "c:3001", .now.state = VOLUME_FOREIGN};
    ck_assert_int_eq(choose(running, foreign, "c:3001"), 0);
    ck_assert_int_eq(choose(foreign, running, "c:3001"), 1);
    ck_assert_int_eq(choose(running, foreign, "c:3001/sv01"), 0);
}
END_TEST

START_TEST(a_name_takes_priority_over_an_address)
{
    const struct listed_volume named = {
        .name = "c:3001", .address = "c:3001", .now.state = VOLUME_FOREIGN};
    ck_assert_int_eq(choose(running, named, "c:3001"), 1);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {an_address_names_the_volume_that_is_not_foreign,
                                  a_name_takes_priority_over_an_address, NULL};
    Suite *suite = suite_create("tool/volume_choice");
    (void)suite_case(suite, "volume_choice", tests);
    return suite_run(suite);
}
