/* Keeps objects whose encryption was confirmed off new, unencrypted disks; see undeclared.h. */
#include "master/volumes/undeclared.h"

#include <stdio.h>
#include <string.h>

#include "master/buckets/encryption.h"
#include "master/buckets/settings.h"
#include "master/context.h"
#include "master/index/trust.h"
#include "master/volumes/store_key.h"

#define MANUAL "see larder-encryption(7)"
#define ADVICE "Encrypt the disks, and restart their server with that option; " MANUAL

const char *undeclared_find_bucket(const struct master *master)
{
    const struct bucket_settings *settings = bucket_settings_next(master, "");
    while (settings && !encryption_has_default(settings->text[SETTING_ENCRYPTION]))
        settings = bucket_settings_next(master, settings->bucket);
    return settings ? settings->bucket : NULL;
}

/* After a rebuild, the settings of the buckets are unknown for a while. New undeclared volumes are
 * then refused too, but only if the store has a volume with encrypted disks. */
bool undeclared_are_refused(const struct master *master)
{
    bool may_have_default =
        undeclared_find_bucket(master) ||
        (bucket_settings_incomplete(master) && volumes_any_encrypted(master->volumes));
    return may_have_default && !store_key_is_in_use(master);
}

static bool has_owner(const struct volume_report *report)
{
    return report->owners && report->owners->owner.store[0];
}

/* A restored index accepts a server that has an owner or does not respond. It may lack some of the
 * store's volumes, and `larder verify --repair` must be able to add them. If such a server turns
 * out to be new, undeclared_hold() keeps it empty. */
bool undeclared_refuse(const struct master *master, const struct volume_report *report,
                       char why[VOLUMES_WHY])
{
    if (report->encrypted || !undeclared_are_refused(master))
        return false;
    if (!trust_may_judge_volumes(master) && (has_owner(report) || !report->responded))
        return false;

    const char *bucket = undeclared_find_bucket(master);
    if (bucket)
        (void)snprintf(why, VOLUMES_WHY,
                       "the bucket %s has default encryption, but this volume does not %s", bucket,
                       report->responded
                           ? "declare --encrypted-disks. " ADVICE
                           : "respond. Start its server with --encrypted-disks first; " MANUAL);
    else
        (void)snprintf(
            why, VOLUMES_WHY,
            "this volume does not declare --encrypted-disks, and the master does not know yet "
            "whether a bucket has default encryption. Try again later");
    return true;
}

const char *undeclared_hold(const struct master *master, const struct volume_facts *facts,
                            struct volume_report *report)
{
    /* A volume is new if it was added or replaced, has no owner yet, and is the expected server. */
    bool is_new = (facts->fresh || facts->replaced_ms) && !has_owner(report) &&
                  (!facts->id[0] || strcmp(facts->id, report->id) == 0);
    if (!report->responded || report->encrypted || !is_new || !undeclared_are_refused(master))
        return NULL;

    report->waits = true;
    (void)snprintf(report->why, sizeof report->why,
                   "this new volume is not used, because a bucket %s default encryption, and the "
                   "volume does not declare --encrypted-disks. " ADVICE,
                   undeclared_find_bucket(master) ? "has" : "may have");
    return report->why;
}
