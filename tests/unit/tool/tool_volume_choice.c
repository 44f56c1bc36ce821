/* Which volume an address names if several volumes of the store have it. A volume keeps its name in
 * the store when its address changes. A volume is foreign if the server at its address has the
 * wrong identity or owner. */
#include "tools/larder/api/volume_choice.h"

#include "common/protocol/volume_list.h"
#include "tests/unit/suite.h"

#define SHARED_ADDRESS "c:3001"

static const struct listed_volume running = {
    .name = "a:3001", .address = SHARED_ADDRESS, .now.state = VOLUME_UP};
static const struct listed_volume foreign = {
    .name = "b:3001", .address = SHARED_ADDRESS, .now.state = VOLUME_FOREIGN};

/* Checks that the text `typed` chooses the volume `expected` of the two in the list. The master
 * then gets `name_for_master` instead of the address, so it cannot choose the other volume. */
static void expect_choice(struct listed_volume volumes[2], const char *typed,
                          const struct listed_volume *expected, const char *name_for_master)
{
    const struct volume_list list = {.items = volumes, .count = 2};
    struct volume_choice choice;
    ck_assert(volume_choice_find(&choice, &list, typed));
    ck_assert_ptr_eq(choice.items[0].entry, expected);
    ck_assert_str_eq(choice.items[0].name, name_for_master);
    volume_choice_free(&choice);
}

TEST(an_address_names_the_volume_that_is_not_foreign_in_either_order)
{
    struct listed_volume running_first[] = {running, foreign};
    expect_choice(running_first, SHARED_ADDRESS, &running_first[0], running.name);

    struct listed_volume running_last[] = {foreign, running};
    expect_choice(running_last, SHARED_ADDRESS, &running_last[1], running.name);
}

TEST(a_disk_after_the_address_is_appended_to_the_name)
{
    struct listed_volume volumes[] = {running, foreign};
    expect_choice(volumes, SHARED_ADDRESS "/sv01", &volumes[0], "a:3001/sv01");
}

TEST(a_name_takes_priority_over_an_address)
{
    const struct listed_volume named_like_the_address = {
        .name = SHARED_ADDRESS, .address = SHARED_ADDRESS, .now.state = VOLUME_FOREIGN};
    struct listed_volume volumes[] = {running, named_like_the_address};
    expect_choice(volumes, SHARED_ADDRESS, &volumes[1], named_like_the_address.name);
}

int main(void)
{
    return run_tests();
}
