/* Lets an imported object keep its time and its multipart ETag; see importing.h. */
#include "master/s3/importing.h"

#include <inttypes.h>

#include "common/access/accounts/restore_key.h"
#include "common/format/objects/modified_time.h"
#include "common/protocol/import_history.h"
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

static bool parse_predecessor(const char *text, struct edit_operation *order)
{
    char id[VERSION_ID_TEXT];
    size_t len = strcspn(text, " ");
    if (len >= sizeof id || (text[len] && strcmp(text + len, IMPORT_AFTER_AS_NULL) != 0))
        return false;

    *(char *)mempcpy(id, text, len) = '\0';
    order->has_predecessor = true;
    order->ignores_suspension = !text[len];
    return !strcmp(id, IMPORT_AFTER_NOTHING) || version_id_parse(&order->predecessor, id);
}

enum status s3_import_describe_edit(const struct s3 *s3, struct edit_operation *order)
{
    const char *after = s3_header(s3, IMPORT_AFTER_HEADER);
    bool is_granted = s3_import_right(s3) == IMPORT_GRANTED;
    if ((order->is_import && !s3_may_import(s3)) || (after && !is_granted))
        return ST_DENIED;
    if (after && !parse_predecessor(after, order))
        return ST_BAD_REQUEST;
    if (order->put)
        return ST_OK;

    const char *stamp = s3_import_stamp(s3);
    if (stamp && strcspn(stamp, " ") == IMPORT_STAMP_LENGTH)
        order->marker_stamp = stamp;
    if (!is_granted)
        return ST_OK;

    struct import_claim claim;
    if (!import_claim_parse(&claim, s3_header(s3, IMPORT_HEADER), 0))
        return ST_BAD_REQUEST;
    if (import_keeps_time(s3->worker->master, claim.modified_ms))
        order->marker_kept_ms = claim.modified_ms;
    return ST_OK;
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
