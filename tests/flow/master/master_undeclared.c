/*
 * Tests which volumes without --encrypted-disks a store refuses, or leaves unclaimed.
 *
 * Such a volume is "undeclared". While a bucket has default encryption, the store refuses to add an
 * undeclared volume. If a new undeclared volume is listed anyway, as with --volumes, the master
 * "holds" it: the volume stays read-only, and is not claimed. A master claims a volume by becoming
 * the owner of its disks.
 */
#include <string.h>

#include "master/buckets/settings.h"
#include "master/context.h"
#include "master/index/trust.h"
#include "master/volumes/disks.h"
#include "master/volumes/store_key.h"
#include "master/volumes/undeclared.h"
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"

/* Unless a row says otherwise, the store has the buckets "plain" and "safe", and "safe" has default
 * encryption. The server is new, blank and undeclared, and it responds. */
static const struct row {
    const char *name;

    /* The store. */
    bool no_default_encryption;
    bool settings_are_incomplete; /* The index was rebuilt a moment ago. */
    bool others_declare;          /* Another volume has --encrypted-disks. */
    bool uses_store_key;          /* It encrypts objects itself. */
    bool is_restored;             /* The index was restored from a backup. */

    /* The volume server. */
    bool declares; /* It has --encrypted-disks. */
    bool is_down;
    bool is_owned;         /* Its disk has an owner. */
    bool reports_no_owner; /* Its response says nothing about owners. */

    /* What the index knows about the volume. */
    bool was_claimed;
    bool was_replaced;
    bool has_other_id; /* The ID in the index differs from the server's. */

    /* The expected results. */
    const char *refusal; /* A part of the reason for refusing to add the server, or NULL. */
    bool is_held;
} rows[] = {
    {.name = "a new volume", .refusal = "the bucket safe", .is_held = true},
    {.name = "a declared volume", .declares = true},
    {.name = "a store that encrypts with its key", .uses_store_key = true},
    {.name = "no default encryption", .no_default_encryption = true, .others_declare = true},
    {.name = "no response", .refusal = "does not respond", .is_down = true},
    {.name = "no owners", .refusal = "does not declare", .is_held = true, .reports_no_owner = true},
    {.name = "a claim that is not recorded yet", .refusal = "does not declare", .is_owned = true},
    {.name = "a member without owners",
     .refusal = "does not declare",
     .was_claimed = true,
     .reports_no_owner = true},
    {.name = "a replacement",
     .refusal = "does not declare",
     .is_held = true,
     .was_claimed = true,
     .was_replaced = true},
    {.name = "an old replacement",
     .refusal = "does not declare",
     .was_claimed = true,
     .was_replaced = true,
     .is_owned = true},
    {.name = "a wiped member",
     .refusal = "does not declare",
     .was_claimed = true,
     .was_replaced = true,
     .has_other_id = true},
    {.name = "a rebuilt plain store",
     .no_default_encryption = true,
     .settings_are_incomplete = true},
    {.name = "a rebuilt encrypted store",
     .refusal = "not know yet",
     .is_held = true,
     .no_default_encryption = true,
     .settings_are_incomplete = true,
     .others_declare = true},
    /* A restored index may lack some of the store's volumes, so it accepts a server that has an
     * owner or does not respond. */
    {.name = "restored, with a new volume",
     .refusal = "does not declare",
     .is_held = true,
     .is_restored = true},
    {.name = "restored, with a member", .is_restored = true, .is_owned = true},
    {.name = "restored, with no response", .is_restored = true, .is_down = true},
};

/* The fakes respond as this row says. */
static const struct row *current;

FAKE(const struct bucket_settings *, bucket_settings_next, const struct master *, const char *after)
{
    static char document[] = "<ServerSideEncryptionConfiguration/>";
    static struct bucket_settings plain = {.bucket = "plain"}, safe = {.bucket = "safe"};
    safe.text[SETTING_ENCRYPTION] = current->no_default_encryption ? NULL : document;

    if (strcmp(after, "") == 0)
        return &plain;
    if (strcmp(after, plain.bucket) == 0)
        return &safe;
    return NULL;
}

/* After a rebuild of the index, the settings of the buckets are unknown for a while. */
FAKE(bool, bucket_settings_incomplete, const struct master *)
{
    return current->settings_are_incomplete;
}

FAKE(bool, volumes_any_encrypted, struct volumes *)
{
    return current->others_declare;
}

FAKE(bool, store_key_is_in_use, const struct master *)
{
    return current->uses_store_key;
}

FAKE(bool, trust_may_judge_volumes, const struct master *)
{
    return !current->is_restored;
}

TEST(only_new_undeclared_volumes_are_kept_out)
{
    static struct master master;
    FOR_EACH (row, rows) {
        current = row;
        struct disk_owner owner = {};
        if (row->is_owned)
            owner.owner.store[0] = 's'; /* Any store's ID will do. */
        struct volume_report report = {
            .id = "a", .responded = !row->is_down, .encrypted = row->declares};
        if (!row->is_down && !row->reports_no_owner)
            report.owners = &owner;
        struct volume_facts facts = {.id = "a", .fresh = !row->was_claimed};
        if (row->was_replaced)
            facts.replaced_ms = 1;
        if (row->has_other_id)
            facts.id[0] = 'b';

        /* An administrator asks to add the server. */
        char why[VOLUMES_WHY] = "";
        bool is_refused = undeclared_refuse(&master, &report, why);
        ck_row(is_refused == (row->refusal != NULL));
        if (row->refusal)
            ck_row(strstr(why, row->refusal));

        /* The server is listed anyway. */
        bool is_held = undeclared_hold(&master, &facts, &report) != NULL;
        ck_row(is_held == row->is_held);
        ck_row(report.waits == row->is_held);
    }
}

int main(void)
{
    return run_tests();
}
