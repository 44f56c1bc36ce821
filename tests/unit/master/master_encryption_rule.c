/* Tests how an object is stored that should be encrypted. */
#include "master/volumes/encryption_rule.h"
#include "tests/unit/rows.h"

#define ASKS        .is_requested = true
#define HAS_KEY     .key_use = KEY_USE_POSSIBLE
#define LACKS_KEY   .key_use = KEY_USE_IMPOSSIBLE
#define PLAIN_DISKS .any_undeclared = true
#define DECLARED    .any_declared = true
#define HAS_RING    .has_key_ring = true
#define ALLOWED     .allows_unencrypted = true

/* Without ASKS, only the bucket's default wants encryption. */
static const struct row {
    const char *name;
    struct encryption_facts facts;
    enum encryption_choice expected;
} rows[] = {
    {"a store from 'larder init'", {ASKS, HAS_KEY, PLAIN_DISKS}, ENCRYPT_WITH_KEY},
    {"its default", {HAS_KEY, PLAIN_DISKS}, ENCRYPT_WITH_KEY},
    {"the key beats the option", {ASKS, HAS_KEY, PLAIN_DISKS, ALLOWED}, ENCRYPT_WITH_KEY},
    {"both kinds of disks, with a key", {ASKS, HAS_KEY, PLAIN_DISKS, DECLARED}, ENCRYPT_WITH_KEY},
    {"a master that has just started", {ASKS, PLAIN_DISKS, ALLOWED}, ENCRYPT_LATER},

    {"declared disks", {ASKS, HAS_KEY, DECLARED}, ENCRYPT_NOTHING},
    {"disks that were declared later", {ASKS, HAS_KEY, DECLARED, HAS_RING}, ENCRYPT_WITH_KEY},
    {"no volume has responded", {ASKS}, ENCRYPT_LATER},

    {"an open store", {ASKS, LACKS_KEY, PLAIN_DISKS}, ENCRYPT_REFUSED},
    {"both kinds of disks", {ASKS, LACKS_KEY, PLAIN_DISKS, DECLARED}, ENCRYPT_REFUSED},
    {"the option", {ASKS, LACKS_KEY, PLAIN_DISKS, ALLOWED}, ENCRYPT_NOTHING},
    {"a default from the time of declared disks", {LACKS_KEY, PLAIN_DISKS}, ENCRYPT_NOTHING},
    {"a default whose key is now unsafe", {LACKS_KEY, PLAIN_DISKS, HAS_RING}, ENCRYPT_REFUSED},
};

TEST(the_key_encrypts_what_the_disks_do_not)
{
    FOR_EACH (row, rows)
        ck_row(encryption_choose(&row->facts) == row->expected);
}

int main(void)
{
    return run_tests();
}
