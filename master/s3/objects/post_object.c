/*
 * Translates an upload form into a PUT.
 *
 * 1. fields_received() collects the body up to the file, and pauses it there.
 * 2. fields_complete() expands ${filename}, checks the signature and the policy, and builds the
 *    PUT's headers.
 * 3. The endpoint authorizes and runs the PUT, which reads the file through post_file.c. If another
 *    master must store it, the original POST is forwarded, and that master repeats these steps.
 *
 * Only the form's own signature identifies the sender. An Authorization header is ignored, because
 * any web page can make a browser post a form with a password that it remembers (sandbox.h).
 */
#include "master/s3/objects/post_object.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/access/post_policy.h"
#include "common/base/alloc.h"
#include "common/base/text.h"
#include "common/format/network/scheme.h"
#include "common/format/xml.h"
#include "common/http/server/allow_list.h"
#include "master/context.h"
#include "master/s3/objects/client_keys.h"
#include "master/s3/objects/post_file.h"
#include "master/s3/s3.h"
#include "master/s3/sts.h"

#define FILENAME "${filename}"

enum { EXPANDED_MAX = 2 * MULTIPART_FIELDS_MAX, WHY_SIZE = 256 };

/* These fields become headers of the same name. The endpoint refuses unknown x-amz- headers. */
static const char header_fields[] =
    "Cache-Control Content-Type Content-Disposition "
    "Content-Encoding Content-Language Content-MD5 Expires x-amz-* ";
static const char signature_fields[] = "x-amz-algorithm x-amz-credential x-amz-date "
                                       "x-amz-signature x-amz-security-token x-amz-content-sha256 ";
/* As headers, these would change where the object's bytes come from, or be ignored. */
static const char refused_fields[] =
    "x-amz-copy-source* x-amz-trailer x-amz-decoded-content-length If-Match If-None-Match "
    "x-minio-fanout-list ";
/* These headers of the POST describe the client, and also apply to the PUT. */
static const char client_headers[] = "Host Origin Referer User-Agent ";

struct post_object {
    struct post_file file;
    void (*ready)(void *s3);
    bool paused;        /* The fields are complete. */
    struct buf fields;  /* The fields with ${filename} expanded, and "bucket". */
    struct buf path;    /* The path of the PUT. */
    struct buf headers; /* The headers of the PUT, in the same format as `fields`. */
    struct http_head head;
};

static const char *field(const struct s3 *s3, const char *name)
{
    return multipart_field(&s3->post->fields, name);
}

static bool refuse_field(struct s3 *s3, enum s3_error error, const char *name, const char *problem)
{
    char why[WHY_SIZE];
    (void)snprintf(why, sizeof why, "The form's field '%.64s' %s", name, problem);
    s3_refuse(s3, error, why);
    return false;
}

/* --- The fields. Each step returns false if it has refused the request. --- */

static void add_field(struct buf *list, const char *name, const char *value, size_t len)
{
    buf_add(list, name, strlen(name) + 1);
    buf_add(list, value, len);
    buf_addc(list, 0);
}

static void add_expanded(struct buf *out, const char *value, const struct buf *filename)
{
    while (out->len <= EXPANDED_MAX) {
        const char *at = strstr(value, FILENAME);
        if (!at)
            break;
        buf_add(out, value, (size_t)(at - value));
        buf_adds(out, buf_text(filename));
        value = at + strlen(FILENAME);
    }
    buf_add(out, value, strlen(value) + 1);
}

/*
 * Copies the form's fields to `fields`, with ${filename} expanded. A field may be repeated only
 * with the same value, so that the policy and the upload cannot see different ones.
 */
static bool expand_fields(struct s3 *s3)
{
    struct post_object *post = s3->post;
    const struct multipart *parser = &post->file.parser;
    const char *name, *value;
    add_field(&post->fields, "bucket", s3->key.bytes + 1, s3->bucket_len - 2);

    for (size_t at = 0; multipart_next_field(&parser->fields, &at, &name, &value);) {
        if (!strncasecmp(name, "x-ignore-", strlen("x-ignore-")))
            continue;
        if (strcmp(multipart_field(&parser->fields, name), value) != 0)
            return refuse_field(s3, S3_InvalidArgument, name, "has two values. Send it only once");
        if (!strcasecmp(name, "bucket") && strcmp(field(s3, name), value) != 0)
            return refuse_field(s3, S3_AccessDenied, name, "differs from the bucket in the URL");
        if (field(s3, name))
            continue;

        buf_add(&post->fields, name, strlen(name) + 1);
        add_expanded(&post->fields, value, &parser->filename);
        if (post->fields.len > EXPANDED_MAX)
            return refuse_field(s3, S3_MaxPostPreDataLengthExceededError, name,
                                "is too long with the file's name in it");
    }

    const char *key = field(s3, "key");
    if (!key || !*key)
        return refuse_field(s3, S3_InvalidArgument, "key",
                            "is missing or empty. It must come before the file");
    return true;
}

const char *post_object_credential(const struct s3 *s3)
{
    const char *credential = field(s3, "x-amz-credential");
    return credential ? credential : field(s3, "AWSAccessKeyId");
}

/* Checks the form's signature of version 4 or 2, and sets s3->signer. An unsigned form passes. */
static bool check_signature(struct s3 *s3)
{
    static const char *const v4[] = {"x-amz-signature", "x-amz-credential", "x-amz-algorithm",
                                     "x-amz-date",      "policy",           NULL};
    static const char *const v2[] = {"signature", "AWSAccessKeyId", "policy", NULL};
    bool is_v4 = field(s3, v4[0]) || field(s3, v4[1]);
    if (!is_v4 && !field(s3, v2[0]) && !field(s3, v2[1]))
        return true;

    const char *const *names = is_v4 ? v4 : v2;
    for (const char *const *name = names; *name; name++)
        if (!field(s3, *name))
            return refuse_field(s3, S3_InvalidArgument, *name,
                                "is missing. A signed form needs it, before the file");

    const struct post_signature signature = {.policy = field(s3, "policy"),
                                             .signature = field(s3, names[0]),
                                             .credential = field(s3, names[1]),
                                             .algorithm = is_v4 ? field(s3, v4[2]) : NULL,
                                             .date = field(s3, v4[3]),
                                             .token = field(s3, "x-amz-security-token")};
    enum status st = signature_check_post(s3->worker->master->credentials, &signature, &s3->signer);

    if (st == ST_AUTHORIZATION)
        return refuse_field(s3, S3_InvalidArgument, v4[1],
                            "must be KEY/DAY/REGION/s3/aws4_request, with the day of x-amz-date, "
                            "and x-amz-algorithm must be AWS4-HMAC-SHA256");
    /* Temporary access keys begin with "ASIA". */
    if ((st == ST_SIGNATURE || st == ST_NO_ACCOUNT) &&
        strncmp(signature.credential, "ASIA", 4) == 0)
        return s3_check(s3, st,
                        "The signature does not match the form's policy. Check the secret key, and "
                        "send the policy unchanged. A temporary access key also needs its whole "
                        "session token (AWS_SESSION_TOKEN) in the field x-amz-security-token");
    return s3_accept_signer(s3, st,
                            st == ST_SIGNATURE
                                ? "The signature does not match the form's policy. Check "
                                  "the secret key, and send the policy unchanged"
                                : NULL);
}

static bool check_policy(struct s3 *s3)
{
    struct post_file *file = &s3->post->file;
    struct post_verdict verdict;
    const char *policy = field(s3, "policy");
    if (!policy)
        return true;

    enum status st = post_policy_check(policy, &s3->post->fields, loop_wall_ms(), &verdict);
    if (st) {
        s3_refuse(s3, st == ST_BAD_REQUEST ? S3_InvalidPolicyDocument : s3_error_of(st),
                  verdict.why);
        return false;
    }

    file->min_size = verdict.min_size;
    file->max_size = verdict.max_size;

    /* The length of the body gives a lower bound for the size of the file. */
    int64_t least = http_request_body_length(s3->req) - 3 * (int64_t)MULTIPART_FIELDS_MAX;
    if (least <= 0 || !post_file_exceeds(file, (uint64_t)least))
        return true;
    s3_refuse(s3, file->error, file->why);
    return false;
}

/* --- The PUT --- */

/* Percent-encodes a value for a query. Unlike key_encode(), it also encodes slashes. */
static void add_query_value(struct buf *out, const char *text)
{
    while (*text) {
        size_t len = strcspn(text, "/");
        key_encode(out, text, len);
        text += len;
        if (*text) {
            buf_adds(out, "%2F");
            text++;
        }
    }
}

/* A form has its tags in XML, but a PUT has them in the format of a query. */
static bool add_tagging(struct s3 *s3, const char *document)
{
    struct buf *headers = &s3->post->headers;
    SCOPED_XML *root = NULL;
    enum status st = xml_parse(&root, document, strlen(document));
    const struct xml *set = xml_child(root, "TagSet");
    bool good = !st && !strcmp(root->name, "Tagging") && xml_has_shape(root, "TagSet/") &&
                xml_has_shape(set, "Tag/*");

    buf_add(headers, "x-amz-tagging", sizeof "x-amz-tagging");
    for (const struct xml *tag = xml_child(set, "Tag"); good && tag; tag = tag->next) {
        good = xml_has_shape(tag, "Key Value");
        if (!good)
            break;
        add_query_value(headers, xml_text(tag, "Key"));
        buf_addc(headers, '=');
        add_query_value(headers, xml_text(tag, "Value"));
        buf_adds(headers, tag->next ? "&" : "");
    }
    buf_addc(headers, 0);

    if (!good)
        return refuse_field(s3, S3_MalformedXML, "tagging",
                            "must be a <Tagging> document with a <TagSet> of <Tag> elements");
    return true;
}

static bool add_header(struct s3 *s3, const char *name, const char *value)
{
    bool good = true;
    value += strspn(value, " \t");
    size_t len = strlen(value);
    while (len && strchr(" \t\r\n", value[len - 1]))
        len--;

    for (const char *at = name; *at; at++)
        good = good && http_is_token_char(*at);
    for (size_t i = 0; i < len; i++)
        good = good && http_is_value_char(value[i]);

    add_field(&s3->post->headers, name, value, len);
    if (!good)
        return refuse_field(s3, S3_InvalidArgument, name,
                            "cannot be stored as a header. Remove line breaks and control "
                            "characters from it, and spaces from its name");
    return true;
}

static bool translate_field(struct s3 *s3, const struct http_header *given)
{
    bool is_acl = !strcasecmp(given->name, "acl"), is_tagging = !strcasecmp(given->name, "tagging");
    if (allow_list_has_header(refused_fields, given))
        return refuse_field(s3, S3_NotImplemented, given->name, "is not supported in a form");
    if ((is_acl && field(s3, "x-amz-acl")) || (is_tagging && field(s3, "x-amz-tagging")))
        return refuse_field(s3, S3_InvalidArgument, given->name,
                            "is also given with the prefix x-amz-. Send only one of the two");

    if (is_acl)
        return add_header(s3, "x-amz-acl", given->value);
    if (is_tagging && !*given->value)
        return true;
    if (is_tagging)
        return add_tagging(s3, given->value);

    bool is_ignored = !allow_list_has_header(header_fields, given) ||
                      allow_list_has_header(signature_fields, given) ||
                      (!*given->value && !allow_is_amz(given->name, strlen(given->name)));
    if (is_ignored)
        return true;
    return add_header(s3, given->name, given->value);
}

/*
 * Refuses an encryption key that is sent only as a header. That header would be ignored, and the
 * file would be stored as plain text.
 */
static bool check_place_of_key(struct s3 *s3)
{
    const char *name = S3_CLIENT_KEY "key", *in_form = field(s3, name);
    if ((in_form && *in_form) || !s3_nonempty_header(s3, name))
        return true;
    return refuse_field(
        s3, S3_InvalidArgument, name,
        "is missing. Send the encryption key as a field before the file, not in a header");
}

static bool build_put(struct s3 *s3)
{
    struct post_object *post = s3->post;
    struct http_header header;

    for (size_t i = 0; i < s3->sent->header_count; i++) {
        header = s3->sent->headers[i];
        if (allow_list_has_header(client_headers, &header))
            add_field(&post->headers, header.name, header.value, strlen(header.value));
    }
    for (size_t at = 0; multipart_next_field(&post->fields, &at, &header.name, &header.value);)
        if (!translate_field(s3, &header))
            return false;

    const char *key = field(s3, "key");
    /* If the host name has the bucket, the path begins only with the slash. */
    key_encode(&post->path, s3->key.bytes, s3->host_bucket[0] ? 1 : s3->bucket_len);
    key_encode(&post->path, key, strlen(key));

    post->head = (struct http_head){.method = HTTP_PUT,
                                    .method_name = s3->sent->method_name,
                                    .path = post->path.data,
                                    .path_len = post->path.len,
                                    .query = "",
                                    .chunked = true};
    for (size_t at = 0; multipart_next_field(&post->headers, &at, &header.name, &header.value);) {
        if (post->head.header_count == HTTP_HEADERS_MAX)
            return s3_check(s3, ST_METADATA_TOO_LARGE, NULL);
        post->head.headers[post->head.header_count++] = header;
    }
    s3->head = &post->head;
    return true;
}

/* --- Reading --- */

static void fields_complete(void *arg)
{
    struct s3 *s3 = arg;
    if (expand_fields(s3) && check_signature(s3) && check_policy(s3) && check_place_of_key(s3) &&
        build_put(s3))
        s3->post->ready(s3);
}

static void refuse_body(struct s3 *s3, enum multipart_result result)
{
    struct post_file *file = &s3->post->file;
    post_file_explain(file, result);
    s3_refuse(s3, file->error, file->why);
}

/*
 * Collects the body until the fields are complete. The last byte before the file is not accepted.
 * The body is thus certain to pause, and it cannot end before the next sink takes over.
 */
static size_t fields_received(void *arg, const char *data, size_t len)
{
    struct s3 *s3 = arg;
    struct buf *body = &s3->document;
    size_t before = body->len, file_at = 0;
    buf_add(body, data, len < MULTIPART_FIELDS_MAX ? len : MULTIPART_FIELDS_MAX);

    enum multipart_result result =
        multipart_read_fields(&s3->post->file.parser, body->data, body->len, &file_at);
    if (result) {
        if (result != MULTIPART_MORE)
            refuse_body(s3, result);
        return len;
    }

    buf_truncate(body, file_at - 1);
    s3->post->paused = true;
    s3->message = (struct loop_message){.fn = fields_complete, .arg = s3};
    loop_post(s3->worker->loop, &s3->message);
    return body->len - before;
}

/*
 * Refuses a body that ends before the file. If the connection closes during the pause, nothing is
 * done here, because the next sink is told again.
 */
static void fields_ended(void *arg, enum status st)
{
    struct s3 *s3 = arg;
    if (!s3->post->paused && s3_check(s3, st, NULL))
        refuse_body(s3, MULTIPART_MALFORMED);
}

/* A form with the wrong enctype is recognized too, so that it gets a helpful refusal. */
static bool has_form_type(const struct http_head *head)
{
    const char *type = http_head_header(head, "Content-Type");
    return type && text_choice("multipart/form-data|application/x-www-form-urlencoded|text/plain",
                               type, strcspn(type, "; \t")) >= 0;
}

bool s3_may_be_post_object(const struct s3 *s3)
{
    const struct http_head *head = s3->head;
    struct parameter parameter;
    if (head->method != HTTP_POST || !has_form_type(head))
        return false;

    for (size_t at = 0; query_next(head->query, head->query_len, &at, &parameter);)
        if (!allow_parameter("", &parameter))
            return false;
    return true;
}

void s3_read_post_object(struct s3 *s3, void (*ready)(void *s3))
{
    static const struct http_body_sink sink = {fields_received, fields_ended};
    const char *type = s3_header(s3, "Content-Type");
    if (!multipart_is_form(type)) {
        s3_refuse(s3, S3_PreconditionFailed,
                  "A POST to a bucket must be a form with enctype=\"multipart/form-data\"");
        return;
    }

    s3->post = xcalloc(1, sizeof *s3->post);
    if (!multipart_begin(&s3->post->file.parser, type)) {
        s3_refuse(s3, S3_MalformedPOSTRequest,
                  "The Content-Type has no valid boundary. Let the HTTP client set that header");
        return;
    }

    s3->post->ready = ready;
    post_file_open(&s3->post->file, s3->req);
    http_request_read_body(s3->req, &sink, s3);
}

struct http_source *post_object_source(struct post_object *post)
{
    return &post->file.source;
}

enum s3_error post_object_error(const struct post_object *post, const char **why)
{
    if (post->file.error)
        *why = post->file.why;
    return post->file.error;
}

void s3_xml_post_limit(struct s3 *s3)
{
    const struct post_file *file = &s3->post->file;
    if (file->error == S3_EntityTooLarge)
        s3_xml_number(s3, "MaxSizeAllowed", file->max_size);
    else if (file->error == S3_EntityTooSmall)
        s3_xml_number(s3, "MinSizeAllowed", file->min_size);
}

void post_object_free(struct post_object *post)
{
    if (!post)
        return;
    post_file_free(&post->file);
    buf_free(&post->fields);
    buf_free(&post->path);
    buf_free(&post->headers);
    free(post);
}

/* --- The response --- */

/* Returns the URL to which the browser is sent, or NULL. Like S3, this ignores an invalid URL. */
static const char *redirect_of(const struct s3 *s3)
{
    const char *url = field(s3, "success_action_redirect");
    if (!url)
        url = field(s3, "redirect");
    if (!url || (strncasecmp(url, "http://", strlen("http://")) != 0 &&
                 strncasecmp(url, "https://", strlen("https://")) != 0))
        return NULL;

    for (const char *at = url; *at; at++)
        if (!http_is_value_char(*at))
            return NULL;
    return strlen(url) <= HTTP_URI_MAX ? url : NULL;
}

static void add_redirect(const struct s3 *s3, struct buf *out, const char *url, const char *md5)
{
    size_t len = strcspn(url, "#");
    buf_add(out, url, len);
    buf_adds(out, memchr(url, '?', len) ? "&bucket=" : "?bucket=");
    add_query_value(out, field(s3, "bucket"));
    buf_adds(out, "&key=");
    add_query_value(out, field(s3, "key"));
    buf_addf(out, "&etag=%%22%s%%22%s", md5, url + len);
}

int s3_post_result(struct s3 *s3, const char *md5)
{
    const char *redirect = redirect_of(s3), *wanted = field(s3, "success_action_status");
    const char *host = s3_header(s3, "Host");
    SCOPED_BUF location = {};
    int status = 204;

    if (redirect) {
        add_redirect(s3, &location, redirect, md5);
        status = 303;
    } else {
        buf_addf(&location, "%s%s%s", host ? url_scheme() : "", host ? host : "", s3->head->path);
        if (wanted && (!strcmp(wanted, "200") || !strcmp(wanted, "201")))
            status = wanted[2] == '0' ? 200 : 201;
    }

    if (status == 201) {
        s3->root = "PostResponse"; /* Unlike other responses, it has no namespace. */
        buf_adds(&s3->xml, "<PostResponse>");
        s3_xml(s3, "Location", buf_text(&location));
        s3_xml_bucket(s3, "Bucket");
        s3_xml(s3, "Key", field(s3, "key"));
        buf_addf(&s3->xml, "<ETag>\"%s\"</ETag>", md5);
    }

    http_reply_header(s3->req, "Location", location.data);
    return status;
}
