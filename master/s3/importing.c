/* Lets an imported object keep its time and its multipart ETag; see importing.h. */
#include "master/s3/importing.h"

#include <inttypes.h>

#include "common/access/accounts/restore_key.h"
#include "common/format/objects/modified_time.h"
#include "master/context.h"
#include "master/s3/refusal.h"

enum import_right s3_import_right(const struct s3 *s3)
{
    if (!s3_nonempty_header(s3, IMPORT_HEADER))
        return IMPORT_REFUSED;

    /* A browser's form never makes a claim. */
    return import_decide(&(struct importer){
        .is_restore_key = !s3->post && account_is_restore_key(s3->signer.account),
        .is_admin = !s3->post && s3_may(s3, RIGHT_ADMIN, &s3->key),
        .may_bypass = s3_may_import(s3)});
}

bool s3_import_grant_claim(struct s3 *s3, uint64_t size, struct buf *lines)
{
    struct import_claim claim;
    enum import_right right = s3_import_right(s3);
    if (right != IMPORT_GRANTED && right != IMPORT_IF_ABSENT)
        return true;
    if (!import_claim_parse(&claim, s3_header(s3, IMPORT_HEADER), size)) {
        s3_refuse(s3, S3_InvalidArgument, IMPORT_HEADER IMPORT_CLAIM_MALFORMED);
        return false;
    }

    import_grant(s3->worker->master, &claim, lines);
    return true;
}

const char *s3_import_stamp(const struct s3 *s3)
{
    const char *stamp = s3_nonempty_header(s3, IMPORT_HEADER);
    if (!stamp || account_is_restore_key(s3->signer.account))
        return NULL;
    return text_equals(stamp, strcspn(stamp, " "), IMPORT_NO_STAMP) ? NULL : stamp;
}

void s3_import_time_header(const struct s3 *s3, const char *lines)
{
    uint64_t kept_ms = s3_nonempty_header(s3, IMPORT_HEADER) ? kept_time_ms(lines) : 0;
    if (kept_ms)
        http_reply_headerf(s3->req, STORED_MODIFIED, "%" PRIu64, kept_ms);
}
