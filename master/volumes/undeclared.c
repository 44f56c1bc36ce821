/* Keeps objects whose encryption was confirmed off new, unencrypted disks; see undeclared.h. */
#include "master/volumes/undeclared.h"

#include <stdio.h>
#include <string.h>

#include "common/http/http_head.h"
#include "master/buckets/encryption.h"
#include "master/buckets/settings.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/trust.h"
#include "master/volumes/disks.h"

#define MANUAL "see larder-encryption(7)"
#define ADVICE "Encrypt the disks, and restart their server with that option; " MANUAL

const char *undeclared_find_bucket(const struct master *master)
{
    const struct bucket_settings *settings = bucket_settings_next(master, "");
    while (settings && !encryption_needs_disks(settings->text[SETTING_ENCRYPTION]))
        settings = bucket_settings_next(master, settings->bucket);
    return settings ? settings->bucket : NULL;
}

/* After a rebuild, the settings of the buckets are unknown for a while. New undeclared volumes are
 * then refused too, but only if the store has a volume with encrypted disks. */
bool undeclared_are_refused(const struct master *master)
{
    return undeclared_find_bucket(master) ||
           (bucket_settings_incomplete(master) && volumes_any_encrypted(master->volumes));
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

enum status undeclared_check_upload(const struct master *master, const struct http_head *head,
                                    const char **why)
{
    const char *algorithm = http_head_header(head, "x-amz-server-side-encryption");
    if (!algorithm || !*algorithm || master->config->allow_unencrypted)
        return ST_OK;

    if (disks_any_undeclared(master->volumes)) {
        *why = "Nothing was stored, because the upload asks for server-side encryption, and not "
               "all disks are declared as encrypted. Encrypt the disks and set encrypted-disks. "
               "To store such uploads as plain text instead, set allow-unencrypted, as in 'larder "
               "config set allow-unencrypted on' or LARDER_ALLOW_UNENCRYPTED=on; " MANUAL;
        return ST_NOT_IMPLEMENTED;
    }

    /* A volume that has never responded does not block the upload, unless none has. */
    if (!volumes_any_encrypted(master->volumes)) {
        *why = "The upload asks for server-side encryption, but no volume has said yet whether its "
               "disks are encrypted. Try again later";
        return ST_UNAVAILABLE;
    }
    return ST_OK;
}
