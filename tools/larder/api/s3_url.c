/* Resolves arguments of the form s3://BUCKET/KEY; see s3_url.h. */
#include "tools/larder/api/s3_url.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/objects/key.h"
#include "common/format/xml.h"
#include "tools/larder/api/buckets/bucket_route.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

#define SCHEME "s3://"

bool s3_url_is(const char *text)
{
    return strncasecmp(text, SCHEME, strlen(SCHEME)) == 0;
}

bool s3_url_is_remote(const char *text)
{
    return s3_url_is(text) && access(text, F_OK) != 0;
}

bool s3_url_is_folder(const char *url)
{
    return arguments_is_folder(url) || !strchr(url + strlen(SCHEME), '/');
}

static void add_text(struct buf *out, const char *text, bool encode)
{
    for (; *text; text++) {
        buf_addc(out, *text);
        if (encode && *text == '%')
            buf_adds(out, "25");
    }
}

void s3_url_convert(const char *url, bool encode, struct buf *out)
{
    buf_addc(out, '/');
    add_text(out, url + strlen(SCHEME), encode);
    if (s3_url_is_folder(url) && !arguments_is_folder(url))
        buf_addc(out, '/');
}

/* --- Looking for the literal key --- */

enum presence { PRESENT, ABSENT, DENIED, FAILED };

/* Classifies a request that did not show whether the key exists. */
static enum presence failure_of(const struct client *client, enum status st)
{
    return !st && (client_status(client) == 401 || client_status(client) == 403) ? DENIED : FAILED;
}

/* Finds out whether the store has the key. It first asks for the record, which reveals an unlinked
 * key and needs no volume. It then tries an ordinary read. Only that is open to a download-only
 * access key, and only that fails if the master cannot be sure that the key is absent. */
static enum presence find_key(struct client *client, const struct key *key, enum status *st)
{
    SCOPED_INFO info = {};
    bool has_record = info_fetch_quietly(client, key, &info, st);
    bool visible = has_record && info_is_visible(&info.record);
    if (visible)
        return PRESENT;

    bool is_unexplained =
        !*st && !has_record && client_status(client) != 404 && failure_of(client, *st) == FAILED;
    if (*st || is_unexplained)
        return FAILED;

    *st = client_key_request(client, "GET", key, "?redirect");
    if (!*st && client_status(client) == 404)
        return ABSENT;
    return !*st && client_status(client) == 302 ? PRESENT : failure_of(client, *st);
}

static enum presence find_listed(struct client *client, const struct key *prefix, const char *query,
                                 enum status *st)
{
    *st = client_key_request(client, "GET", prefix, query);
    if (*st || client_status(client) != 200)
        return failure_of(client, *st);

    size_t len;
    const char *body = client_body(client, &len);
    SCOPED_JSON *page = json_parse_names(body, len, NULL); /* A key need not be UTF-8. */
    const struct json *keys = json_member(page, "keys");
    enum presence presence = FAILED;
    if (json_is_list(keys))
        presence = json_count(keys) ? PRESENT : ABSENT;
    return presence;
}

static enum presence find_prefix(struct client *client, const struct key *prefix, enum status *st)
{
    enum presence live = find_listed(client, prefix, "?list&limit=1", st);
    if (live != ABSENT)
        return live;
    return find_listed(client, prefix, "?unlinked&limit=1", st);
}

/* Returns PRESENT if the key may be written. A POST needs the same permission as a PUT, but the
 * master rejects it with 405 and changes nothing. */
static enum presence find_permission(struct client *client, const struct key *key, enum status *st)
{
    *st = client_key_request(client, "POST", key, "");
    return !*st && client_status(client) == 405 ? PRESENT : failure_of(client, *st);
}

/* Decides for an access key that may not read the literal key, by what it may write. If it may not
 * write the literal key, the URL means the bucket. If it may write only that key, the URL is
 * literal. If it may write both, the meaning is unknown. */
static enum s3_url_meaning decide_unread(struct client *client, const char *url,
                                         const struct key *literal, enum status *st)
{
    enum presence writable = find_permission(client, literal, st);
    if (writable != PRESENT)
        return writable == DENIED ? S3_URL_BUCKET : S3_URL_FAILED;

    SCOPED_BUF bytes = {};
    struct key key;
    s3_url_convert(url, false, &bytes);
    if (!key_from_bytes(&key, bytes.data, bytes.len) && !key_is_admin(key.bytes, key.len))
        writable = find_permission(client, &key, st);

    if (writable == PRESENT)
        return S3_URL_UNKNOWN;
    return writable == DENIED ? S3_URL_LITERAL : S3_URL_FAILED;
}

static enum s3_url_meaning decide(struct client *client, const char *url, const struct key *literal,
                                  enum s3_url_use use)
{
    enum status st;
    enum presence presence =
        use == S3_URL_KEY ? find_key(client, literal, &st) : find_prefix(client, literal, &st);
    if (presence == PRESENT)
        return S3_URL_LITERAL;
    if (presence == ABSENT)
        return S3_URL_BUCKET;

    enum s3_url_meaning meaning = S3_URL_FAILED;
    if (presence == DENIED)
        meaning = decide_unread(client, url, literal, &st);
    if (meaning == S3_URL_FAILED) {
        SCOPED_BUF action = {};
        buf_addf(&action, "look up %s", url);
        client_explain(client, st, buf_text(&action), NULL);
    }
    return meaning;
}

enum s3_url_meaning s3_url_resolve(struct client *client, const char *url, enum s3_url_use use,
                                   bool encoded, struct buf *out)
{
    char bytes[KEY_CAPACITY + 2] = "/";
    struct key literal;

    /* If a '%' does not begin an escape, the literal name is the text as it was typed. */
    long len = encoded ? key_decode(bytes + 1, KEY_CAPACITY, url, strlen(url)) : -1;
    bool decoded = len >= 0;
    if (!decoded) {
        len = (long)strnlen(url, KEY_CAPACITY);
        memcpy(bytes + 1, url, (size_t)len);
    }
    if (use == S3_URL_FOLDER && bytes[len] != '/')
        bytes[++len] = '/';

    /* If the literal name is no valid key, the URL can only mean the bucket. */
    enum s3_url_meaning meaning = S3_URL_BUCKET;
    if (!key_from_bytes(&literal, bytes, (size_t)len + 1))
        meaning = decide(client, url, &literal, use);
    if (meaning == S3_URL_FAILED)
        return meaning;

    if (meaning == S3_URL_LITERAL) {
        add_text(out, url, encoded && !decoded);
    } else if (url[strlen(SCHEME)] == '/') {
        output_file_error("cannot use", url, "the bucket is missing; write s3://BUCKET/KEY");
        return S3_URL_FAILED;
    } else {
        s3_url_convert(url, encoded, out);
    }

    return meaning;
}

/* --- Noticing a new bucket --- */

/* Any permission for the bucket is enough to read its versioning state. */
static enum presence find_bucket(struct client *client, const char *name)
{
    SCOPED_XML *root = NULL;
    enum status st = bucket_route_get(client, name, "versioning", &root);
    enum presence presence = failure_of(client, st);
    if (!st && client_status(client) == 200)
        presence = PRESENT;
    else if (!st && xml_has_text(root, "Code", "NoSuchBucket"))
        presence = ABSENT;
    return presence;
}

bool s3_url_bucket_is_missing(struct client *client, const char *name)
{
    return find_bucket(client, name) == ABSENT;
}

bool s3_url_bucket_exists(struct client *client, const char *name)
{
    return find_bucket(client, name) == PRESENT;
}

/* Sets `name` to the bucket of a URL, if that bucket is known not to exist. */
static void find_missing_bucket(struct client *client, const char *url, struct buf *name)
{
    const char *start = url + strlen(SCHEME);
    buf_add(name, start, strcspn(start, "/"));
    if (!name->len || !s3_url_bucket_is_missing(client, name->data))
        buf_clear(name);
}

/* Tells the user if the bucket `name`, which was missing, exists now. It asks the store again,
 * because the exit status does not show whether anything was stored. */
static void note_new_bucket(struct client *client, const struct buf *name)
{
    SCOPED_BUF note = {};
    if (!name->len || find_bucket(client, name->data) != PRESENT)
        return;

    buf_adds(&note, "Created the bucket '");
    key_encode(&note, name->data, name->len);
    buf_adds(&note, "', which did not exist.");
    output_note(buf_text(&note));
}

/* --- The arguments of a command --- */

static enum s3_url_use use_of(const struct s3_url_plan *plan, int i, int count)
{
    return i == count - 1 ? plan->last : plan->others;
}

/* Sets `resolved` to the arguments, with each URL replaced by its text in `texts`. It creates
 * *client if there is a URL. Returns the exit status. */
static int resolve_all(const struct s3_url_plan *plan, char *const *args, int count,
                       struct buf *texts, char **resolved, struct client **client)
{
    for (int i = 0; i < count; i++) {
        enum s3_url_use use = use_of(plan, i, count);
        resolved[i] = args[i];
        if (use == S3_URL_PATH || !s3_url_is(args[i]))
            continue;

        if (!*client)
            *client = client_new(plan->master);
        if (!*client)
            return EXIT_TROUBLE;

        if (s3_url_resolve(*client, args[i], use, !plan->unencoded, &texts[i]) == S3_URL_FAILED)
            return EXIT_FAILED;
        resolved[i] = texts[i].data;
    }
    return EXIT_OK;
}

/* Returns the URL at which the command stores objects, or NULL if it names no bucket. */
static const char *find_destination(const struct s3_url_plan *plan, char *const *args,
                                    const struct buf *texts, int count)
{
    /* The destination is the last argument, or the one before it if the last is a local path. */
    int i = count - 1 - (plan->last == S3_URL_PATH);
    if (!plan->stores || i < 0)
        return NULL;

    bool names_bucket = texts[i].len && !s3_url_is(buf_text(&texts[i]));
    return names_bucket ? args[i] : NULL;
}

int s3_url_run(const struct s3_url_plan *plan, arguments_handler *run, void *arg, char *const *args,
               int count)
{
    if (plan->raw || count <= 0)
        return run(arg, args, count);

    for (int i = 0; i < count; i++)
        if (use_of(plan, i, count) == S3_URL_PATH && s3_url_is_remote(args[i])) {
            output_file_error("a local path is needed instead of", args[i], plan->advice);
            return EXIT_TROUBLE;
        }

    struct buf *texts = xcalloc((size_t)count, sizeof *texts);
    char **resolved = xcalloc((size_t)count, sizeof *resolved);
    SCOPED_CLIENT *client = NULL;
    SCOPED_BUF missing_bucket = {};

    int result = resolve_all(plan, args, count, texts, resolved, &client);
    if (result == EXIT_OK) {
        const char *destination = find_destination(plan, args, texts, count);
        if (destination)
            find_missing_bucket(client, destination, &missing_bucket);
        result = run(arg, resolved, count);
        note_new_bucket(client, &missing_bucket);
    }

    for (int i = 0; i < count; i++)
        buf_free(&texts[i]);
    free(texts);
    free(resolved);
    return result;
}
