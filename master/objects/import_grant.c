/* Decides on an upload's claim, and turns it into stored headers; see import_grant.h. */
#include "master/objects/import_grant.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/files/durable.h"
#include "common/format/objects/modified_time.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/volumes/volumes.h"

enum import_right import_decide(const struct importer *importer)
{
    if (importer->is_restore_key)
        return importer->may_bypass ? IMPORT_GRANTED : IMPORT_IF_ABSENT;
    if (!importer->may_bypass)
        return IMPORT_REFUSED;

    /* A policy with s3:*, such as "readwrite", allows the bypass, and many applications have one. A
     * claim therefore also needs the admin permission, as `larder import` itself does. */
    return importer->is_admin ? IMPORT_GRANTED : IMPORT_WITHOUT_CLAIM;
}

/* Returns false if a volume is known to drop kept times, so that a rebuild could lose them. */
static bool volumes_keep_times(struct volumes *volumes)
{
    for (size_t i = 0; i < volumes_count(volumes); i++) {
        const char *name = volumes_name(volumes, i);
        if (!volumes_support(volumes, name, FEATURE_KEPT_TIMES) &&
            volumes_has_responded(volumes, name) && !volumes_is_removed(volumes, name))
            return false;
    }
    return true;
}

/* A time in the future is not kept, so such an object gets the present time. */
bool import_keeps_time(const struct master *master, uint64_t modified_ms)
{
    return modified_ms && modified_ms <= clock_latest_ms(master) &&
           volumes_keep_times(master->volumes);
}

static void add_time(const struct master *master, uint64_t modified_ms, struct buf *lines)
{
    char text[24];
    if (!import_keeps_time(master, modified_ms))
        return;

    (void)snprintf(text, sizeof text, "%" PRIu64, modified_ms);
    stored_headers_collect(lines, STORED_MODIFIED, text);
}

/* The object gets a new upload ID, because that tells its files from those of other objects. */
static void add_parts(const struct import_claim *claim, struct buf *lines)
{
    char id[IDENTITY_SIZE + 1];
    SCOPED_BUF text = {};
    if (!*claim->etag || durable_new_identity(id))
        return;

    buf_addf(&text, "%s %s%s", claim->etag, id, claim->runs);
    stored_headers_collect(lines, STORED_MULTIPART, text.data);
}

void import_grant(const struct master *master, const struct import_claim *claim, struct buf *lines)
{
    add_time(master, claim->modified_ms, lines);
    add_parts(claim, lines);
}
