/*
 * From a request of S3 to its operation:
 *   door_open      bucket and key are read, the signature is checked, the operation is chosen, and
 *                  the account has the right to it
 *   door_passed    of several masters this one is up to date, or writes and has the key; else
 *                  see forward.c
 *   door_entered   the bucket exists
 *   door_ready     … and the value, where that is needed
 */
#include "master/s3/door.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/http/http_latency.h"
#include "master/config.h"
#include "master/context.h"
#include "master/copies/stored.h"
#include "master/requests/cors.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"
#include "master/shards/map/shards.h"

enum target { STORE, BUCKET, OBJECT };
enum needs {
    READS = 1,     /* the right to read its key; without either, some right in the bucket: */
    WRITES = 2,    /* … the operation looks closer */
    NO_BUCKET = 4, /* it sees to that itself */
    VALUE = 8,     /* its key has one */
    AT_KEY = 16,   /* it runs at the shard of its key, */
    AT_PART = 32   /* … of its part */
};

/* The first that fits is meant. Parameters that are not named here or in settings.c mean nothing.
 */
static const struct s3_operation {
    enum target target;
    enum http_method method; /* GET stands for HEAD, too */
    const char *parameter;
    unsigned needs;
    void (*start)(struct s3 *s3);
} operations[] = {
    {OBJECT, HTTP_GET, "uploadId", WRITES, s3_list_parts},
    {OBJECT, HTTP_GET, "acl", READS | VALUE, s3_get_setting},
    {OBJECT, HTTP_GET, "tagging", READS | VALUE, s3_get_setting},
    {OBJECT, HTTP_GET, "attributes", READS | NO_BUCKET, s3_get_attributes},
    {OBJECT, HTTP_GET, NULL, READS | NO_BUCKET, s3_get_object},
    {OBJECT, HTTP_PUT, "uploadId", WRITES | AT_PART, s3_upload_part},
    {OBJECT, HTTP_PUT, "partNumber", WRITES, s3_upload_part},
    {OBJECT, HTTP_PUT, "acl", WRITES | VALUE, s3_put_acl},
    {OBJECT, HTTP_PUT, NULL, WRITES | AT_KEY, s3_put_object},
    {OBJECT, HTTP_POST, "uploads", WRITES, s3_create_upload},
    {OBJECT, HTTP_POST, "uploadId", WRITES | AT_KEY, s3_complete_upload},
    {OBJECT, HTTP_DELETE, "uploadId", WRITES, s3_abort_upload},
    {OBJECT, HTTP_DELETE, NULL, WRITES | AT_KEY, s3_delete_object},
    {BUCKET, HTTP_HEAD, NULL, 0, s3_head_bucket},
    {BUCKET, HTTP_GET, "uploads", 0, s3_list_uploads},
    {BUCKET, HTTP_GET, "versions", 0, s3_list_versions},
    {BUCKET, HTTP_GET, NULL, 0, s3_list_objects},
    {BUCKET, HTTP_PUT, "acl", WRITES, s3_put_acl},
    {BUCKET, HTTP_PUT, NULL, NO_BUCKET, s3_create_bucket},
    {BUCKET, HTTP_POST, "delete", 0, s3_delete_objects},
    {BUCKET, HTTP_DELETE, NULL, WRITES, s3_delete_bucket},
    {STORE, HTTP_GET, NULL, NO_BUCKET, s3_list_buckets},
};

static bool reads(const struct s3 *s3)
{
    return s3->head->method == HTTP_GET || s3->head->method == HTTP_HEAD;
}

/* `DELETE /bucket?policy` must not be taken for `DELETE /bucket`. */
static const struct s3_operation *choose(const struct s3 *s3)
{
    static const struct s3_operation get_setting = {.start = s3_get_setting};
    enum target target = !s3->bucket_len ? STORE : s3->key.len == s3->bucket_len ? BUCKET : OBJECT;
    for (size_t i = 0; i < sizeof operations / sizeof operations[0]; i++) {
        const struct s3_operation *op = &operations[i];
        if (op->target != target ||
            (op->method == HTTP_GET ? !reads(s3) : op->method != s3->head->method))
            continue;
        if (!op->parameter && s3_names_setting(s3))
            return reads(s3) && target == BUCKET ? &get_setting : NULL;
        if (!op->parameter || s3_has(s3, op->parameter))
            return op;
    }
    return NULL;
}

/* Fields are ignored where they are not known. Who sends one of these relies on it. */
static bool asks_too_much(const struct s3 *s3)
{
    static const char *const fields[] = {"x-amz-server-side-encryption-customer-algorithm",
                                         "x-amz-object-lock-mode",
                                         "x-amz-write-offset-bytes",
                                         "x-amz-if-match-size",
                                         "x-amz-if-match-last-modified-time",
                                         "Content-Range"};
    for (size_t i = 0; !reads(s3) && i < sizeof fields / sizeof fields[0]; i++)
        if (s3_field(s3, fields[i]))
            return true;
    /* In a signed URL: ignored, it would make an empty value of the copy. */
    return !reads(s3) && s3_has(s3, "x-amz-copy-source") && !s3_field(s3, "x-amz-copy-source");
}

/* BUCKET of BUCKET.DOMAIN[:PORT]; "" for any other host. */
static void bucket_of_host(const struct worker *worker, const struct http_head *head,
                           char bucket[KEY_BUCKET_MAX + 1])
{
    const char *domain = worker->master->config->s3_domain;
    const char *host = domain ? http_head_field(head, "Host") : NULL;
    size_t len = host ? strcspn(host, ":") : 0;
    size_t tail = host ? strcspn(domain, ":") + 1 : 0;
    bucket[0] = 0;
    if (len > tail && len - tail <= KEY_BUCKET_MAX && host[len - tail] == '.' &&
        !strncasecmp(host + len - tail + 1, domain, tail - 1))
        *(char *)mempcpy(bucket, host, len - tail) = 0;
}

static enum s3_error read_target(struct s3 *s3, const char *host_bucket)
{
    struct buf *path = &s3->worker->texts[0];
    buf_clear(path);
    if (host_bucket[0])
        buf_addf(path, "/%s", host_bucket);
    buf_add(path, s3->head->path, s3->head->path_len);
    if (!buf_ok(path))
        return S3_InternalError;
    return path->len == 1 ? S3_OK : s3_read_path(&s3->key, &s3->bucket_len, path->data, path->len);
}

static bool is_allowed(const struct s3 *s3)
{
    unsigned needs = s3->operation->needs;
    if (needs & (READS | WRITES))
        return s3_may(s3, needs & WRITES ? RIGHT_WRITE : RIGHT_READ, &s3->key);
    return !s3->bucket_len || account_sees(s3->signer.account, s3->key.bytes, s3->bucket_len);
}

static void door_ready(void *arg, enum status st)
{
    struct s3 *s3 = arg;
    if (st)
        s3_fail(s3, st, NULL);
    else
        s3->operation->start(s3);
}

static void door_entered(struct s3 *s3, enum status st)
{
    if (st == ST_NOT_FOUND)
        s3_refuse(s3, S3_NoSuchBucket, NULL);
    else if (!st && s3->operation->needs & VALUE)
        stored_check(s3->worker, &s3->key, door_ready, s3);
    else
        door_ready(s3, st);
}

static void door_passed(void *arg, enum status st)
{
    struct s3 *s3 = arg;
    if (st || s3->operation->needs & NO_BUCKET)
        door_entered(s3, st);
    else
        s3_find_bucket(s3, &s3->key, !reads(s3), door_entered);
}

/* 0: it runs at this one. */
static unsigned other_shard(const struct s3 *s3)
{
    struct shards *shards = s3->worker->master->shards;
    struct key part;
    if (s3->operation->needs & AT_PART && s3_name_part(s3, &part))
        return shards_other(shards, &part);
    return s3->operation->needs & AT_KEY ? shards_other(shards, &s3->key) : 0;
}

static void pass_gate(struct s3 *s3)
{
    const struct master *master = s3->worker->master;
    struct cluster *cluster = master->cluster;
    unsigned shard = other_shard(s3);
    if (shard || (cluster && !reads(s3) && !cluster_may_write(cluster))) {
        s3_forward(s3, shard);
    } else if (cluster && cluster_why_void(cluster)) {
        s3_fail(s3, ST_LAGGING, cluster_why_void(cluster));
    } else if (!cluster || !reads(s3) || master->config->stale_reads) {
        door_passed(s3, ST_OK);
    } else if (cluster_is_attaching(cluster)) {
        s3_fail(s3, ST_LAGGING, NULL);
    } else {
        s3->wait =
            (struct read_index_wait){.loop = s3->worker->loop, .through = door_passed, .arg = s3};
        read_index_pass(cluster, &s3->wait, 0);
    }
}

static void door_open(struct s3 *s3)
{
    struct credentials *credentials = s3->worker->master->credentials;
    char *bucket = s3->host_bucket;
    char version[8];
    if (!s3->hops) /* else the first master has seen to the host, and to the connection */
        bucket_of_host(s3->worker, s3->head, bucket);
    const struct signature_context context = {.now_ms = loop_wall_ms(),
                                              .host_bucket = bucket[0] ? bucket : NULL,
                                              .basic =
                                                  s3->hops || http_request_is_private(s3->req)};
    enum status st =
        credentials ? signature_check(credentials, s3->head, &context, &s3->signer) : ST_OK;
    enum s3_error error = read_target(s3, bucket);
    long version_len =
        key_query(s3->head->query, s3->head->query_len, "versionId", version, sizeof version);
    if (st)
        s3_fail(s3, st, NULL);
    else if (error)
        s3_refuse(s3, error, NULL);
    else if (!(s3->operation = choose(s3)) || asks_too_much(s3))
        s3_refuse(s3, S3_NotImplemented, NULL);
    else if (!is_allowed(s3))
        s3_fail(s3, ST_DENIED, NULL);
    else if (version_len < -1 || (version_len > 0 && strcmp(version, "null") != 0))
        s3_refuse(s3, S3_NoSuchVersion, NULL);
    else
        pass_gate(s3);
}

void s3_handle(struct http_request *req, void *arg)
{
    struct worker *worker = arg;
    struct s3 *s3 = cors_answer(worker->master->config, req) ? NULL : s3_new(worker, req);
    if (s3)
        door_open(s3);
}

static bool names_object(const struct worker *worker, const struct http_head *head)
{
    char bucket[KEY_BUCKET_MAX + 1];
    if (head->path_len < 2)
        return false;
    if (memchr(head->path + 1, '/', head->path_len - 2))
        return true;
    bucket_of_host(worker, head, bucket);
    return bucket[0] != 0;
}

void s3_answering(struct http_request *req, void *arg)
{
    struct worker *worker = arg;
    enum http_kind kind = http_kind_of_method(req);
    if (kind == HTTP_KIND_GET && !names_object(worker, http_request_head(req)))
        kind = HTTP_KIND_LIST;
    http_latency_note(worker->s3_latency, kind, req);
}

bool s3_handle_forwarded(struct http_request *req, struct worker *worker)
{
    if (!s3_is_wrapped(worker, req))
        return false;
    struct s3 *s3 = s3_new(worker, req);
    if (s3 && s3_unwrap(s3))
        door_open(s3);
    return true;
}
