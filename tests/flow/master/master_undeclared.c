/*
 * Which volumes without --encrypted-disks a store refuses, or leaves unclaimed.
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
#include "master/volumes/undeclared.h"
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"

/* By default, the second bucket has default encryption, and a blank, undeclared server responds. */
static const struct row {
    const char *name;
    const char *refusal; /* A part of the reason for refusing to add the server, or NULL. */
    bool is_held;        /* The master is expected to hold the volume. */
    bool no_default, is_incomplete, others_declare, is_restored; /* The store. */
    bool declares, is_down, is_owned, reports_no_owner;          /* The server. */
    bool was_claimed, was_replaced, has_other_id;                /* The volume in the index. */
} rows[] =
    {
        {"a new volume", "the bucket safe", .is_held = true},
        {"a declared volume", .declares = true},
        {"no default encryption", .no_default = true, .others_declare = true},
        {"no response", "does not respond", .is_down = true},
        {"no owners", "does not declare", .is_held = true, .reports_no_owner = true},
        {"a claim that is not recorded yet", "does not declare", .is_owned = true},
        {"a member without owners", "does not declare", .was_claimed = true,
         .reports_no_owner = true},
        {"a replacement", "does not declare", .is_held = true, .was_claimed = true,
         .was_replaced = true},
        {"an old replacement", "does not declare", .was_claimed = true, .was_replaced = true,
         .is_owned = true},
        {"a wiped member", "does not declare", .was_claimed = true, .was_replaced = true,
         .has_other_id = true},
        {"a rebuilt plain store", .no_default = true, .is_incomplete = true},
        {"a rebuilt encrypted store", "not know yet", .is_held = true, .no_default = true,
         .is_incomplete = true, .others_declare = true},
        /* A restored index may lack some of the store's volumes, so it accepts a server that has an
         * owner or does not respond. */
        {"restored, with a new volume", "does not declare", .is_held = true, .is_restored = true},
        {"restored, with a member", .is_restored = true, .is_owned = true},
        {"restored, with no response", .is_restored = true, .is_down = true},
},
  *current;

FAKE(const struct bucket_settings *, bucket_settings_next, const struct master *master UNUSED,
     const char *after)
{
    static char document[] = "<ServerSideEncryptionConfiguration/>";
    static struct bucket_settings plain = {.bucket = "plain"}, safe = {.bucket = "safe"};
    safe.text[SETTING_ENCRYPTION] = current->no_default ? NULL : document;
    return !*after ? &plain : strcmp(after, plain.bucket) == 0 ? &safe : NULL;
}

/* After a rebuild of the index, the settings of the buckets are unknown for a while. */
FAKE(bool, bucket_settings_incomplete, const struct master *master UNUSED)
{
    return current->is_incomplete;
}

FAKE(bool, volumes_any_encrypted, struct volumes *volumes UNUSED)
{
    return current->others_declare;
}

FAKE(bool, trust_may_judge_volumes, const struct master *master UNUSED)
{
    return !current->is_restored;
}

START_TEST(only_new_undeclared_volumes_are_kept_out)
{
    static struct master master;
    FOR_EACH (row, rows) {
        char why[VOLUMES_WHY] = "";
        struct disk_owner owner = {.owner.store = {row->is_owned ? 's' : 0}};
        struct volume_report report = {.id = "a",
                                       .responded = !row->is_down,
                                       .encrypted = row->declares,
                                       .owners =
                                           row->is_down || row->reports_no_owner ? NULL : &owner};
        const struct volume_facts facts = {.id = {row->has_other_id ? 'b' : 'a'},
                                           .fresh = !row->was_claimed,
                                           .replaced_ms = row->was_replaced};
        current = row;

        ck_row(undeclared_refuse(&master, &report, why) == (row->refusal != NULL));
        ck_row(!row->refusal || strstr(why, row->refusal));
        ck_row((undeclared_hold(&master, &facts, &report) != NULL) == row->is_held);
        ck_row(report.waits == row->is_held);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {only_new_undeclared_volumes_are_kept_out, NULL};
    Suite *suite = suite_create("undeclared");
    (void)suite_case(suite, "undeclared", tests);
    return suite_run(suite);
}
