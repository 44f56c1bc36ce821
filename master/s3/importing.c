/* Lets an imported object keep its time and its multipart ETag; see importing.h. */
#include "master/s3/importing.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/format/objects/modified_time.h"
#include "common/protocol/import_claim.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/s3/names.h"
#include "master/s3/refusal.h"
#include "master/volumes/volumes.h"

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
static void add_time(const struct master *master, uint64_t modified_ms, struct buf *lines)
{
    char text[24];
    if (!modified_ms || modified_ms > clock_latest_ms(master) ||
        !volumes_keep_times(master->volumes))
        return;

    (void)snprintf(text, sizeof text, "%" PRIu64, modified_ms);
    stored_headers_collect(lines, STORED_MODIFIED, text);
}

/* The object gets a new upload ID, because that tells its files from those of other objects. */
static void add_parts(const struct master *master, const struct import_claim *claim,
                      struct buf *lines)
{
    char id[UPLOAD_ID + 1];
    SCOPED_BUF text = BUF_INIT;
    if (!*claim->etag || !names_new_id(clock_latest_ms(master), id))
        return;

    buf_addf(&text, "%s %s%s", claim->etag, id, claim->runs);
    if (buf_ok(&text))
        stored_headers_collect(lines, STORED_MULTIPART, text.data);
}

/* A policy with s3:*, such as "readwrite", satisfies s3_may_import(), and many applications have
 * one. A claim therefore also needs the admin permission, as `larder import` itself does. */
static bool may_claim(const struct s3 *s3)
{
    return !s3->post && s3_may_import(s3) && s3_may(s3, RIGHT_ADMIN, &s3->key);
}

bool s3_import_grant_claim(struct s3 *s3, uint64_t size, struct buf *lines)
{
    struct import_claim claim;
    if (!may_claim(s3))
        return true;
    if (!import_claim_parse(&claim, s3_header(s3, IMPORT_HEADER), size)) {
        s3_refuse(s3, S3_InvalidArgument,
                  IMPORT_HEADER " is malformed, or its parts do not have the object's size");
        return false;
    }

    add_time(s3->worker->master, claim.modified_ms, lines);
    add_parts(s3->worker->master, &claim, lines);
    return true;
}

void s3_import_time_header(const struct s3 *s3, const char *lines)
{
    uint64_t kept_ms = s3_nonempty_header(s3, IMPORT_HEADER) ? kept_time_ms(lines) : 0;
    if (kept_ms)
        http_reply_headerf(s3->req, STORED_MODIFIED, "%" PRIu64, kept_ms);
}
