/* Converts the stored headers of an encrypted object when a backup reads its ciphertext, and checks
 * the upload that restores such an object. */
#include "master/s3/objects/ciphertext.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "common/access/accounts/credentials.h"
#include "common/access/accounts/restore_key.h"
#include "common/encryption/frames.h"
#include "common/format/objects/lost_label.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/stored_headers.h"
#include "common/protocol/ciphertext.h"
#include "common/store_key/key_ring.h"
#include "master/s3/objects/client_keys.h"
#include "master/s3/s3.h"

#define LABEL   STORED_USER_PREFIX CIPHERTEXT_LABEL
#define DIGESTS STORED_USER_PREFIX CIPHERTEXT_DIGESTS
/* A restore drops the first of these two, because it has the ciphertext's MD5. */
#define RCLONE_MD5 STORED_USER_PREFIX RCLONE_MD5_NAME
#define PLAIN_MD5  STORED_USER_PREFIX PLAIN_MD5_NAME

static const char *find(const char *lines, const char *name)
{
    size_t len;
    return stored_headers_find(lines, name, &len);
}

/* --- Reading --- */

bool s3_sees_ciphertext(const struct s3 *s3, const char *key, size_t len)
{
    return s3->signer.account && !s3->client_key.is_set &&
           account_may(s3->signer.account, RIGHT_CIPHERTEXT, key, len);
}

static bool decrypt_header_is(const struct s3 *s3, const char *word)
{
    const char *value = s3_header(s3, HEADER_DECRYPT);
    return value && !strcmp(value, word);
}

/* A copy's access key may serve a mirror of rclone too, but only `larder offsite` names versions.
 */
bool s3_gets_ciphertext(const struct s3 *s3, const struct meta *meta)
{
    if (!meta_is_encrypted(meta) || !s3_sees_ciphertext(s3, s3->key.bytes, s3->key.len))
        return false;
    if (!meta_has_store_key(meta))
        return true;
    if (decrypt_header_is(s3, "yes"))
        return false;
    return account_is_restore_key(s3->signer.account) ||
           (account_is_offsite_key(s3->signer.account) && s3_has_parameter(s3, "versionId"));
}

bool s3_declines_decryption(const struct s3 *s3, const struct meta *meta)
{
    return meta_has_store_key(meta) && s3->head->method != HTTP_HEAD && decrypt_header_is(s3, "no");
}

const char *ciphertext_why_withheld(const struct s3 *s3, const struct meta *meta)
{
    struct cipher_label label;
    struct segment_cursor unused;
    if (lost_label_is_in(meta->headers)) /* It must not replace a copy that has the label. */
        return LOST_LABEL_WHY;
    if (!cipher_label_parse(&label, find(meta->headers, STORED_ENCRYPTED)) ||
        !cipher_label_segments(&label, meta->stored_size, &unused))
        return status_text(ST_ALTERED);

    if (s3_header(s3, HEADER_DROPS_METADATA))
        return "The object is encrypted, and cannot be restored from a TARGET that drops user "
               "metadata. Choose a TARGET that keeps it, such as S3";
    if (find(meta->headers, LABEL) || find(meta->headers, PLAIN_MD5))
        return "The object is encrypted, and its copy needs the names " LABEL " and " PLAIN_MD5
               ". Store the object without such metadata";
    return s3_has_parameter(s3, "partNumber")
               ? "Ciphertext cannot be read by partNumber. Use Range, or send the encryption key"
               : NULL;
}

const char *ciphertext_header_name(const char *name)
{
    if (!strcmp(name, STORED_ENCRYPTED))
        return LABEL;
    return strcmp(name, RCLONE_MD5) ? name : PLAIN_MD5;
}

/* --- Restoring --- */

bool ciphertext_is_label(const char *name, const char *value)
{
    struct cipher_label label;
    if (!strcasecmp(name, DIGESTS))
        return *value == '~';
    return !strcasecmp(name, LABEL) && cipher_label_parse(&label, value);
}

bool ciphertext_is_sent(const struct s3 *s3)
{
    return s3_header(s3, LABEL) && s3_sees_ciphertext(s3, s3->key.bytes, s3->key.len);
}

bool ciphertext_is_continued(const struct s3 *s3, const struct meta *upload)
{
    return find(upload->headers, LABEL) && s3_sees_ciphertext(s3, s3->key.bytes, s3->key.len);
}

static struct restore refusal(enum s3_error error, const char *why)
{
    struct restore result = {.error = error};
    (void)snprintf(result.why, sizeof result.why, "Cannot restore the encrypted object: %s", why);
    return result;
}

/* Gives the headers of a restored object their original names, and drops the ciphertext's digests.
 * No line grows, so the lines stay within their limit. */
static void restore_lines(struct buf *lines, bool has_store_key)
{
    struct buf restored = {};
    char *at = lines->data;
    for (const char *name, *value; stored_headers_next(&at, &name, &value);)
        if (!strcmp(name, LABEL))
            buf_addf(&restored, STORED_ENCRYPTED ": %s\n", value);
        else if (has_store_key && !strcmp(name, DIGESTS))
            buf_addf(&restored, STORED_CHECKSUM ": %s\n", value);
        else if (strcmp(name, RCLONE_MD5) != 0 && strcmp(name, STORED_CHECKSUM) != 0)
            buf_addf(&restored, "%s: %s\n", strcmp(name, PLAIN_MD5) ? name : RCLONE_MD5, value);

    buf_free(lines);
    *lines = restored;
}

struct restore ciphertext_restore(const struct s3 *s3, struct buf *lines, const int64_t *size)
{
    const char *text = find(buf_text(lines), LABEL);
    struct cipher_label label;
    struct segment_cursor unused;
    char why[VOLUMES_WHY];
    bool is_valid = text && cipher_label_parse(&label, text);
    bool has_name = is_valid && cipher_label_has_name(&label, &s3->key);
    bool is_permitted = text && s3_sees_ciphertext(s3, s3->key.bytes, s3->key.len);

    /*
     * Without the permission, metadata that is no label for this object's name is ordinary
     * metadata.
     */
    if (!has_name && !is_permitted)
        return (struct restore){};

    if (find(buf_text(lines), STORED_ENCRYPTED))
        return refusal(S3_InvalidRequest, "it would be encrypted twice. Send no encryption key");
    if (!is_permitted)
        return refusal(S3_AccessDenied, "the access key lacks the permission 'ciphertext'");
    if (!is_valid || label.kind == CIPHER_UPLOAD)
        return refusal(S3_InvalidArgument, LABEL " is not the label of an object");
    if (!has_name)
        return refusal(S3_InvalidArgument,
                       "it needs its original bucket and name. To keep a mere copy here, use an "
                       "access key without the permission 'ciphertext'");

    if (label.has_store_key && !key_ring_find(key_ring_of_process(), label.key_id))
        return refusal(S3_XLarderKeyMissing, "this store lacks its key. Restore it with the root "
                                             "password of the store that has encrypted it");

    enum status st = label.has_store_key ? ST_OK : s3_may_encrypt(s3, why);
    if (st == ST_DENIED)
        return refusal(S3_AccessDenied,
                       "the bucket blocks SSE-C. Change its BlockedEncryptionTypes");
    if (st)
        return refusal(s3_error_of(st), why);

    if (size && (*size < 0 || !cipher_label_segments(&label, (uint64_t)*size, &unused)))
        return refusal(S3_InvalidArgument, "its size is not declared, or does not match " LABEL);
    if (size)
        restore_lines(lines, label.has_store_key);
    return (struct restore){.is_restore = true};
}

/* --- Comparing a body with its label --- */

/* Compares the first bytes of the body with the label, and then ends the body for the sink. */
static void check_ended(void *arg, enum status st)
{
    struct label_check *check = arg;
    struct frame_head head;
    bool has_head = check->len == FRAME_HEAD && frame_read_head(&head, check->head);

    if (!st && check->has_label && (!has_head || memcmp(head.id, check->id, OBJECT_ID_SIZE) != 0))
        check->why = "Cannot restore the encrypted object: " LABEL " belongs to other content";
    else if (!st && !check->has_label && has_head &&
             frames_are_likely(check->head, check->source.length))
        check->why = "Cannot restore the encrypted object: " LABEL " is missing. Copy it with its "
                     "metadata (rclone --metadata). To store these bytes as a plain object, use an "
                     "access key without the permission 'ciphertext'";

    check->sink->end(check->arg, check->why ? ST_BAD_REQUEST : st);
}

static size_t check_data(void *arg, const char *data, size_t len)
{
    struct label_check *check = arg;
    size_t wanted = MIN(len, FRAME_HEAD - check->len);
    bool is_gone = false;
    memcpy(check->head + check->len, data, wanted);

    /* The sink may end the request, which frees `check`. */
    check->is_gone = &is_gone;
    size_t taken = check->sink->data(check->arg, data, len);
    if (!is_gone) {
        check->is_gone = NULL;
        check->len += MIN(taken, wanted);
    }
    return taken;
}

static void check_read(struct http_source *source, const struct http_body_sink *sink, void *arg)
{
    static const struct http_body_sink own = {check_data, check_ended};
    struct label_check *check = (struct label_check *)source;
    check->sink = sink;
    check->arg = arg;
    check->body->read(check->body, &own, check);
}

static void check_resume(struct http_source *source)
{
    struct http_source *body = ((struct label_check *)source)->body;
    body->resume(body);
}

struct http_source *label_check_begin(struct label_check *check, struct http_source *body,
                                      const char *lines)
{
    struct cipher_label label;
    const char *text = find(lines, find(lines, LABEL) ? LABEL : STORED_ENCRYPTED);
    *check = (struct label_check){.source = {body->length, check_read, check_resume},
                                  .body = body,
                                  .has_label = text && cipher_label_parse(&label, text)};
    if (check->has_label)
        memcpy(check->id, label.id, OBJECT_ID_SIZE);
    return &check->source;
}

void label_check_clear(struct label_check *check)
{
    if (check->is_gone)
        *check->is_gone = true;
}
