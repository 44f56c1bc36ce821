/* Writes two statements for each prefix of an access key: one for its objects, and one for listing
 * them. They have only actions that MinIO knows, because mc does not show any other policy. */
#include "master/s3/mc_admin/permissions.h"

#include <stdcountof.h>
#include <string.h>

#include "common/access/accounts/credentials.h"
#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/format/objects/key.h"

static const struct {
    enum right right;
    const char *name;
} object_actions[] = {
    {RIGHT_DOWNLOAD, "s3:GetObject"},        {RIGHT_DOWNLOAD, "s3:GetObjectTagging"},
    {RIGHT_LIST, "s3:GetObjectVersion"},     {RIGHT_WRITE, "s3:PutObject"},
    {RIGHT_WRITE, "s3:PutObjectTagging"},    {RIGHT_WRITE, "s3:PutObjectRetention"},
    {RIGHT_WRITE, "s3:DeleteObject"},        {RIGHT_WRITE, "s3:DeleteObjectVersion"},
    {RIGHT_WRITE, "s3:AbortMultipartUpload"}};

/* Appends the pattern "BUCKET/FOLDER*" for a percent-encoded prefix, "/BUCKET/FOLDER". Returns
 * false if the prefix is invalid. */
static bool add_pattern(struct buf *out, const char *prefix, size_t len)
{
    char decoded[KEY_CAPACITY + 1];
    long count = key_decode(decoded, KEY_CAPACITY, prefix, len);
    if (count < 0)
        return false;

    for (long i = 1; i < count; i++)
        buf_addf(out, strchr("*?$", decoded[i]) ? "${%c}" : "%c", decoded[i]);
    buf_addc(out, '*');
    return true;
}

/* Opens a statement for the first `len` bytes of the pattern, and its list of actions. */
static void open_statement(struct buf *out, const char *pattern, size_t len)
{
    SCOPED_BUF resource = {};
    buf_addf(&resource, "arn:aws:s3:::%.*s", (int)len, pattern);

    json_open_object(out, NULL);
    json_put_text(out, "Effect", "Allow");
    json_open_array(out, "Resource");
    json_put_text(out, NULL, buf_text(&resource));
    json_close_array(out);
    json_open_array(out, "Action");
}

static void add_object_statement(struct buf *out, unsigned permissions, const char *pattern)
{
    open_statement(out, pattern, strlen(pattern));
    if (permissions & RIGHT_ADMIN) {
        json_put_text(out, NULL, "s3:*");
    } else {
        for (size_t i = 0; i < countof(object_actions); i++)
            if (permissions & object_actions[i].right)
                json_put_text(out, NULL, object_actions[i].name);
    }
    json_close_array(out);
    json_close_object(out);
}

static void add_listing_statement(struct buf *out, const char *pattern)
{
    size_t bucket_len = strcspn(pattern, "/");
    open_statement(out, pattern, bucket_len);
    json_put_text(out, NULL, "s3:ListBucket");
    json_put_text(out, NULL, "s3:ListBucketVersions");
    json_close_array(out);

    bool names_folder = pattern[bucket_len] && strcmp(pattern + bucket_len, "/*") != 0;
    if (names_folder) {
        json_open_object(out, "Condition");
        json_open_object(out, "StringLike");
        json_put_text(out, "s3:prefix", pattern + bucket_len + 1);
        json_close_object(out);
        json_close_object(out);
    }
    json_close_object(out);
}

bool permissions_add_statements(struct buf *out, unsigned permissions, const char *prefixes)
{
    if (!(permissions & (RIGHT_READ | RIGHT_WRITE)))
        return true;

    /* Each prefix follows a space. Without any, the permissions apply to the whole store. */
    for (const char *at = *prefixes ? prefixes : " /"; *at;) {
        const char *prefix = at + 1;
        at = prefix + strcspn(prefix, " ");

        SCOPED_BUF pattern = {};
        if (!add_pattern(&pattern, prefix, (size_t)(at - prefix)))
            return false;

        add_object_statement(out, permissions, buf_text(&pattern));
        if (permissions & RIGHT_LIST)
            add_listing_statement(out, buf_text(&pattern));
    }
    return true;
}
