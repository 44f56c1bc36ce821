/*
 * Tests which volumes without --encrypted-disks a store refuses, or leaves unclaimed.
 *
 * Such a volume is "undeclared". While a bucket has default encryption, the store refuses to add an
 * undeclared volume. If a new undeclared volume is listed anyway, as with --volumes, the master
 * "holds" it: the volume stays read-only, and is not claimed. A master claims a volume by becoming
 * the owner of its disks.
 */
#include <string.h>

#include "common/http/http_head.h"
#include "master/buckets/settings.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/trust.h"
#include "master/volumes/disks.h"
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

static bool some_volume_is_undeclared;

FAKE(bool, disks_any_undeclared, struct volumes *)
{
    return some_volume_is_undeclared;
}

TEST(an_upload_that_asks_for_encryption_needs_declared_disks)
{
    static const struct upload {
        const char *name;
        const char *algorithm; /* The value of the header. */
        bool has_declared, has_undeclared, allow_unencrypted;
        enum status expected;
    } uploads[] = {
        {"declared disks", "AES256", .has_declared = true},
        {"undeclared disks", "AES256", .has_undeclared = true, .expected = ST_NOT_IMPLEMENTED},
        {"both kinds", "aes256", .has_declared = true, .has_undeclared = true,
         .expected = ST_NOT_IMPLEMENTED},
        {"no volume has responded", "AES256", .expected = ST_UNAVAILABLE},
        {"an empty header", "", .has_undeclared = true},
        {"the option", "AES256", .has_undeclared = true, .allow_unencrypted = true},
    };
    static struct config config;
    static struct master master = {.config = &config};
    static struct http_head head = {.header_count = 1};
    static struct row store;
    current = &store;

    FOR_EACH (row, uploads) {
        store.others_declare = row->has_declared;
        some_volume_is_undeclared = row->has_undeclared;
        config.allow_unencrypted = row->allow_unencrypted;
        head.headers[0] =
            (struct http_header){.name = "x-amz-server-side-encryption", .value = row->algorithm};

        const char *why = NULL;
        ck_row(undeclared_check_upload(&master, &head, &why) == row->expected);
        ck_row((why != NULL) == (row->expected != ST_OK));
    }
}

int main(void)
{
    return run_tests();
}
