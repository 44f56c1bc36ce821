/* This file handles the console's requests that change objects and buckets. */
#include "tools/larder/console/edits.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/text.h"
#include "common/format/url.h"
#include "common/http/http_client.h"
#include "tools/larder/api/client.h"
#include "tools/larder/console/buckets.h"
#include "tools/larder/console/visit.h"
#include "tools/larder/files/media_type.h"

enum {
    UPLOAD_STALL_MS = 300 * 1000, /* The master may need long to make a large object durable. */
    COUNT_PAGES = 20,             /* A confirmation counts at most this many pages of keys. */
    DELETE_ROUND_MS = 3000        /* One request deletes keys of a folder for about this long. */
};

/* Redirects to the first `len` bytes of `prefix` on the Keys page, with a notice. */
static void return_to_keys(struct visit *visit, const char *prefix, size_t len, const char *done)
{
    visit_redirect(visit, "/keys");
    url_put_bytes(&visit->request->location, "prefix", prefix, len);
    url_put_text(&visit->request->location, "done", done);
}

/* --- Uploads --- */

static void refuse_existing(struct visit *visit, const struct permissions *may)
{
    if (may->overwrite)
        visit_refuse(visit, 412, "The object exists", "An object with this name already exists.");
    else
        visit_refuse(visit, 409, "The object exists",
                     "An object with this name already exists, and the master does not overwrite "
                     "objects. Delete it first, or start the master with --overwrite.");
}

/* Returns whether the upload may start, and renders the reason if not. If the access key may not
 * read, only the PUT itself can find out whether the key exists. */
static bool check_upload(struct visit *visit, struct permissions *may)
{
    struct session *session = &visit->session;
    if (!visit_parse_key(visit, "key", ""))
        return false;
    if (!store_permissions(session, visit->key, may)) {
        visit_fail(visit, "upload the file");
        return false;
    }
    if (!may->write) {
        visit_refuse(visit, 403, "Nothing was uploaded",
                     "Your access key may not write an object with this name.");
        return false;
    }
    if (!may->download || (visit_has(visit, "replace") && may->overwrite))
        return true;
    if (!store_request(session, "HEAD", visit->path.data, NULL) && session->status != 302)
        return true;
    refuse_existing(visit, may);
    return false;
}

static size_t read_upload(void *arg, char *to, size_t max)
{
    long len = upload_read(arg, to, max);
    return len < 0 ? HTTP_READ_ABORT : (size_t)len;
}

/* Streams the upload to the master in one PUT. If the browser does not know the file's type, the
 * type is derived from the name, as in `larder put`. */
static void put_object(struct visit *visit, const struct permissions *may, struct upload *upload,
                       uint64_t size)
{
    struct web_request *request = visit->request;
    struct session *session = &visit->session;
    struct buf type_header = BUF_INIT;
    const char *headers[4] = {"Larder-Empty: 1"}, **next = headers + 1;
    const char *type = buf_text(&request->content_type);
    if (!*type)
        type = media_type(visit->key);
    if (type) {
        buf_addf(&type_header, "Content-Type: %s", type);
        *next++ = type_header.data;
    }
    if (!visit_has(visit, "replace"))
        *next = "If-None-Match: *";
    const struct http_call_spec spec = {.method = "PUT",
                                        .headers = headers,
                                        .has_body = true,
                                        .body_length = (int64_t)size,
                                        .body = size ? NULL : "",
                                        .read = size ? read_upload : NULL,
                                        .arg = upload,
                                        .stall_ms = UPLOAD_STALL_MS};
    client_find_leader(session->client);
    if (buf_ok(&type_header) && store_send(session, &spec, visit->path.data))
        request->status = 201;
    else if (session->status == 412 || (session->status == 403 && may->known && !may->overwrite))
        refuse_existing(visit, may);
    else
        visit_fail(visit, "upload the file");
    buf_free(&type_header);
}

static bool read_number(const struct visit *visit, const char *name, uint64_t *number)
{
    char digits[24];
    return visit_parameter(visit, name, digits, sizeof digits) && decimal_parse(digits, number) &&
           *number <= INT64_MAX;
}

/* Responds with the upload's ID, and then stores the pieces as other requests deliver them. The
 * result becomes the response to the last of those requests. */
static void run_upload(struct visit *visit, const struct permissions *may, uint64_t size)
{
    struct web_request *request = visit->request;
    char id[SHA256_HEX + 1];
    struct upload *upload =
        login_random_token(id) ? upload_begin(visit->console->uploads, id, size) : NULL;
    if (!upload) {
        visit_refuse(visit, 503, "Too many uploads",
                     "The console is busy with other uploads. Try again when one has ended.");
        return;
    }
    if (size) {
        request->status = 202;
        request->type = "text/plain";
        buf_adds(&request->body, id);
        web_respond_early(request);
    }
    put_object(visit, may, upload, size);
    upload_end(upload, request->status, &visit->page.out);
}

void edit_begin_upload(struct visit *visit)
{
    struct permissions may = {0};
    uint64_t size;
    if (!read_number(visit, "size", &size))
        visit_refuse(visit, 400, "Nothing was uploaded", "The size of the file is invalid.");
    else if (check_upload(visit, &may))
        run_upload(visit, &may, size);
    permissions_free(&may);
}

void edit_continue_upload(struct visit *visit)
{
    struct web_request *request = visit->request;
    char id[SHA256_HEX + 1];
    uint64_t offset;
    enum upload_outcome outcome = UPLOAD_MISPLACED;
    if (visit_parameter(visit, "id", id, sizeof id) && read_number(visit, "offset", &offset))
        outcome = uploads_feed(visit->console->uploads, id, offset, &request->content,
                               &request->status, &visit->page.out);
    if (outcome == UPLOAD_CONTINUES)
        request->status = 202;
    else if (outcome == UPLOAD_UNKNOWN)
        visit_refuse(visit, 404, "The upload has ended",
                     "The upload was canceled, or it paused for too long. Try again.");
    else if (outcome == UPLOAD_MISPLACED)
        visit_refuse(visit, 400, "Invalid piece",
                     "This is not the next piece of the file. Upload the file again.");
}

void edit_cancel_upload(struct visit *visit)
{
    char id[SHA256_HEX + 1];
    if (visit_parameter(visit, "id", id, sizeof id))
        uploads_cancel(visit->console->uploads, id);
}

/* --- Deleting --- */

/* Parses the parameter "key" or "prefix", and finds out whether it names a bucket. Renders an error
 * page and returns false on failure. */
static bool parse_deletion(struct visit *visit, struct deletion *deletion)
{
    const char *key = visit->key;
    *deletion = (struct deletion){.key = key, .folder = visit_has(visit, "prefix")};
    if (!visit_parse_key(visit, deletion->folder ? "prefix" : "key", ""))
        return false;
    size_t len = strlen(key);
    if (len < KEY_MIN || (deletion->folder && key[len - 1] != '/')) {
        visit_refuse(visit, 400, "Nothing was deleted", "Choose an object, a folder or a bucket.");
        return false;
    }
    if (!deletion->folder || len == 2 || len - 2 > KEY_BUCKET_MAX ||
        strchr(key + 1, '/') != key + len - 1)
        return true;
    char name[KEY_BUCKET_MAX + 1];
    bool exists;
    (void)snprintf(name, sizeof name, "%.*s", (int)len - 2, key + 1);
    if (!buckets_find(&visit->session, name, &exists)) {
        visit_fail(visit, "look up the bucket");
        return false;
    }
    if (exists)
        memcpy(deletion->bucket, name, sizeof name);
    return true;
}

/* Fetches one page of all the objects below the folder. `start` is percent-encoded. */
static struct json *list_folder(struct visit *visit, const char *start)
{
    struct buf path = BUF_INIT;
    buf_adds(&path, visit->path.data);
    url_put_flag(&path, "list");
    url_put_flag(&path, "sizes");
    url_put_flag(&path, "start=");
    buf_adds(&path, start);
    struct json *list = buf_ok(&path) ? store_json(&visit->session, path.data) : NULL;
    buf_free(&path);
    if (!list || json_member(list, "values"))
        return list;
    buf_adds(&visit->session.why, ": the master is too old to list folders");
    json_free(list);
    return NULL;
}

static void confirm_folder(struct visit *visit, struct deletion *deletion)
{
    struct json *first = list_folder(visit, ""), *list = first;
    deletion->examples = json_member(first, "values");
    for (int pages = 1; list; pages++) {
        const struct json *objects = json_member(list, "values");
        deletion->objects += json_count(objects);
        for (size_t i = 0; i < json_count(objects); i++)
            deletion->bytes += json_unsigned(json_item(objects, i), "size");
        deletion->more = *string_member(list, "next");
        if (!deletion->more || pages == COUNT_PAGES)
            break;
        struct json *next = list_folder(visit, string_member(list, "next"));
        if (list != first)
            json_free(list);
        list = next;
    }
    if (list)
        page_confirm_delete(&visit->page, deletion);
    else
        visit_fail(visit, "list the folder");
    if (list != first)
        json_free(list);
    json_free(first);
}

void edit_confirm_delete(struct visit *visit)
{
    struct deletion deletion;
    if (!parse_deletion(visit, &deletion))
        return;
    deletion.versioning = settings_versioning(visit->session.client, visit->key);
    if (deletion.folder)
        confirm_folder(visit, &deletion);
    else
        page_confirm_delete(&visit->page, &deletion);
}

/* Deletes objects of the folder for one round, and counts them. Sets deletion->more if some are
 * left. Renders an error page and returns false at the first failure. */
static bool delete_round(struct visit *visit, struct deletion *deletion)
{
    uint64_t until = loop_now_ms() + DELETE_ROUND_MS;
    struct json *list = list_folder(visit, "");
    const struct json *objects = json_member(list, "values");
    const char *failed = list ? NULL : visit->path.data;
    size_t i = 0;
    for (; !failed && i < json_count(objects) && (!i || loop_now_ms() < until); i++) {
        const char *path = string_member(json_item(objects, i), "key");
        if (store_request(&visit->session, "DELETE", path, NULL))
            deletion->objects++;
        else if (visit->session.status != 404)
            failed = path;
    }
    deletion->more = i < json_count(objects) || *string_member(list, "next");
    if (failed) {
        struct buf doing = BUF_INIT;
        buf_addf(&doing, "delete %s (objects deleted before this failure: %" PRIu64 ")", failed,
                 deletion->objects);
        visit_fail(visit, buf_text(&doing));
        buf_free(&doing);
    }
    json_free(list);
    return !failed;
}

/* A large folder takes several requests. Each responds with a page that continues the deletion. */
static bool delete_folder(struct visit *visit, struct deletion *deletion)
{
    if (!read_number(visit, "deleted", &deletion->objects))
        deletion->objects = 0;
    if (!delete_round(visit, deletion))
        return false;
    if (deletion->more) {
        page_deleting(&visit->page, deletion);
        return false;
    }
    /* A bucket that no client has created disappears with its last key, which causes a 404. */
    if (!*deletion->bucket || buckets_delete(&visit->session, deletion->bucket) ||
        visit->session.status == 404)
        return true;
    visit_fail(visit, "delete the bucket after deleting its objects");
    return false;
}

void edit_delete(struct visit *visit)
{
    struct deletion deletion;
    if (!parse_deletion(visit, &deletion))
        return;
    if (deletion.folder) {
        if (!delete_folder(visit, &deletion))
            return;
    } else if (!store_request(&visit->session, "DELETE", visit->path.data, NULL)) {
        visit_fail(visit, "delete the object");
        return;
    }
    return_to_keys(visit, visit->key, deletion_parent_length(&deletion), "delete");
}

/* --- Buckets --- */

static void refuse_bucket(struct visit *visit, int status, const char *title, const char *text)
{
    visit->request->status = status;
    page_bucket_error(&visit->page, title, text);
}

static void refuse_bucket_name(struct visit *visit)
{
    refuse_bucket(visit, 400, "Invalid bucket name",
                  "A bucket name has 3 to 63 characters: lower-case letters, digits, dots and "
                  "hyphens. It must begin and end with a letter or a digit, and a dot cannot be "
                  "next to a dot or a hyphen. It cannot be an IP address or the word admin.");
}

/* S3 reports success if the bucket exists, even to an account that could not have created it. Both
 * cases are therefore ruled out first. The master checks the name. */
void edit_create_bucket(struct visit *visit)
{
    struct session *session = &visit->session;
    struct permissions may;
    char typed[2 * KEY_BUCKET_MAX], folder[sizeof typed + 2];
    bool exists = false, good = visit_parameter(visit, "name", typed, sizeof typed);
    const char *name = text_trim(typed);
    if (!good || !*name || strchr(name, '/')) {
        refuse_bucket_name(visit);
        return;
    }
    (void)snprintf(folder, sizeof folder, "/%s/", name);
    bool asked = store_permissions(session, folder, &may);
    if (asked && !may.write)
        refuse_bucket(visit, 403, "No bucket was created",
                      "Your access key may not create a bucket with this name.");
    else if (asked && buckets_find(session, name, &exists) && !exists &&
             buckets_create(session, name))
        return_to_keys(visit, folder, strlen(folder), "create");
    else if (exists)
        refuse_bucket(visit, 409, "The bucket exists",
                      "A bucket with this name already exists. Choose another name.");
    else if (session->status == 400)
        refuse_bucket_name(visit);
    else
        visit_fail(visit, "create the bucket");
    permissions_free(&may);
}
