/* This file handles the console's requests that upload objects. */
#include <string.h>

#include "common/http/client/http_client.h"
#include "common/protocol/headers.h"
#include "tools/larder/api/client.h"
#include "tools/larder/console/handlers.h"
#include "tools/larder/console/html.h"
#include "tools/larder/console/visit.h"
#include "tools/larder/files/media_type.h"

#define IF_ABSENT "If-None-Match: *"

/* The master may need long to make a large object durable. */
enum { UPLOAD_STALL_MS = 300 * 1000 };

static void refuse_existing(struct visit *visit, const struct permissions *may)
{
    if (may->overwrite)
        visit_refuse(visit, 412, "The object exists", "An object with this name already exists.");
    else
        visit_refuse(visit, 409, "The object exists",
                     "An object with this name already exists, and the master does not overwrite "
                     "objects. Delete it first, or start the master with --overwrite.");
}

static void refuse_new_bucket(struct visit *visit, const char *bucket)
{
    SCOPED_BUF text = {};
    buf_addf(&text, "There is no bucket named %s, so this upload would create it.", bucket);
    visit_refuse(visit, 428, "Nothing was uploaded", buf_text(&text));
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

    char bucket[KEY_BUCKET_MAX + 1];
    if (visit_has(visit, "existing-bucket") && store_lacks_bucket(session, visit->key, bucket)) {
        refuse_new_bucket(visit, bucket);
        return false;
    }

    if (visit_has(visit, "versioned") &&
        settings_versioning(session->client, visit->key) != BUCKET_VERSIONED) {
        visit_refuse(visit, 412, "Nothing was uploaded", "The bucket no longer keeps versions.");
        html(&visit->page.out, "<span data-unversioned></span>");
        return false;
    }

    bool replaces = visit_has(visit, "replace") && may->overwrite;
    if (!may->download || replaces)
        return true;

    /* The master responds with a redirect (302) to a replica if the object exists. */
    bool found = store_request(session, "HEAD", visit->path.data, NULL);
    if (!found && session->status != 302)
        return true;

    const char *md5 = client_header(session->client, "Content-MD5");
    refuse_existing(visit, may);
    html(&visit->page.out, "<span data-md5='$t'></span>", md5 ? md5 : "");
    return false;
}

/* Returns the header that keeps the PUT from replacing anything but what the user has agreed to, or
 * NULL. It may be written into `header`. */
static const char *upload_condition(const struct visit *visit, struct buf *header)
{
    char typed[MD5_HEX + 1], md5[MD5_HEX + 1];
    if (!visit_has(visit, "replace") || !visit_parameter(visit, "replace", typed, sizeof typed))
        return IF_ABSENT;
    if (!*typed)
        return NULL;
    if (md5_parse(typed, md5))
        return IF_ABSENT;

    buf_addf(header, "If-Match: \"%s\"", md5);
    return header->data;
}

static size_t read_upload(void *arg, char *to, size_t max)
{
    long len = upload_read(arg, to, max);
    return len < 0 ? HTTP_READ_ABORT : (size_t)len;
}

/* Returns whether the master has refused the last PUT because the key exists. It responds with 412
 * to If-None-Match, and with 403 if it runs without --overwrite. A quota also causes 403. */
static bool is_refused_as_existing(const struct session *session, const struct permissions *may)
{
    if (session->status == 412)
        return true;
    return session->status == 403 && may->known && !may->overwrite &&
           !session_exceeds_quota(session);
}

/* Streams the upload to the master in one PUT. If the browser does not know the file's type, the
 * type is derived from the name, as in `larder put`. */
static void put_object(struct visit *visit, const struct permissions *may, struct upload *upload,
                       uint64_t size)
{
    struct web_request *request = visit->request;
    struct session *session = &visit->session;
    SCOPED_BUF type_header = {}, condition = {};

    const char *headers[4] = {HEADER_EMPTY ": 1"}, **next = headers + 1;
    const char *type = buf_text(&request->content_type);
    if (!*type)
        type = media_type(visit->key);
    if (type) {
        buf_addf(&type_header, "Content-Type: %s", type);
        *next++ = type_header.data;
    }
    *next = upload_condition(visit, &condition);

    const struct http_call_spec spec = {.method = "PUT",
                                        .headers = headers,
                                        .has_body = true,
                                        .body_length = (int64_t)size,
                                        .body = size ? NULL : "",
                                        .read = size ? read_upload : NULL,
                                        .arg = upload,
                                        .stall_ms = UPLOAD_STALL_MS};

    client_find_leader(session->client);
    if (store_send(session, &spec, visit->path.data))
        request->status = 201;
    else if (is_refused_as_existing(session, may))
        refuse_existing(visit, may);
    else
        visit_fail(visit, "upload the file");
}

/* Sets the response, except for UPLOAD_ENDED, which comes with its own. */
static void respond(struct visit *visit, const char *id, enum upload_outcome outcome)
{
    struct web_request *request = visit->request;
    if (outcome == UPLOAD_CONTINUES) {
        request->status = 202;
        request->type = "text/plain";
        buf_adds(&request->body, id);
        web_respond_early(request);
    } else if (outcome == UPLOAD_STORED) {
        request->status = 201;
    } else if (outcome == UPLOAD_BUSY) {
        visit_refuse(visit, 503, "The upload is busy", "The store is still writing the file.");
    } else if (outcome == UPLOAD_UNKNOWN) {
        visit_refuse(visit, 404, "The upload has ended",
                     "The upload was canceled, or it paused for too long. Try again.");
    } else if (outcome == UPLOAD_MISPLACED) {
        visit_refuse(visit, 400, "Invalid piece",
                     "This is not the next piece of the file. Upload the file again.");
    }
}

/* Responds with the upload's ID, and then stores the pieces as other requests deliver them. The
 * result becomes the response to the last of those requests. */
static void run_upload(struct visit *visit, const struct permissions *may, const char *id,
                       uint64_t size)
{
    struct web_request *request = visit->request;
    struct upload *upload = upload_begin(visit->console->uploads, id, size);
    if (!upload) {
        visit_refuse(visit, 503, "Too many uploads",
                     "The console is busy with other uploads. Try again when one has ended.");
        return;
    }

    if (size)
        respond(visit, id, UPLOAD_CONTINUES);

    put_object(visit, may, upload, size);
    upload_end(upload, request->status, &visit->page.out);
}

/* Reads the ID that the browser has chosen, or else chooses one. */
static bool choose_id(const struct visit *visit, char id[SHA256_HEX + 1])
{
    if (!visit_has(visit, "id"))
        return login_random_token(id);
    return visit_parameter(visit, "id", id, SHA256_HEX + 1) && strlen(id) == SHA256_HEX;
}

void edit_begin_upload(struct visit *visit)
{
    char id[SHA256_HEX + 1];
    uint64_t size;
    if (!visit_number(visit, "size", &size) || !choose_id(visit, id)) {
        visit_refuse(visit, 400, "Nothing was uploaded", "The upload's size or ID is invalid.");
        return;
    }

    struct permissions may = {};
    enum upload_outcome state = uploads_state(visit->console->uploads, id);
    if (state != UPLOAD_UNKNOWN)
        respond(visit, id, state);
    else if (check_upload(visit, &may))
        run_upload(visit, &may, id, size);
    permissions_free(&may);
}

void edit_continue_upload(struct visit *visit)
{
    struct web_request *request = visit->request;
    char id[SHA256_HEX + 1];
    uint64_t offset;
    enum upload_outcome outcome = UPLOAD_MISPLACED;
    if (visit_parameter(visit, "id", id, sizeof id) && visit_number(visit, "offset", &offset))
        outcome = uploads_feed(visit->console->uploads, id, offset, &request->content,
                               &request->status, &visit->page.out);
    respond(visit, id, outcome);
}

void edit_cancel_upload(struct visit *visit)
{
    char id[SHA256_HEX + 1];
    if (visit_parameter(visit, "id", id, sizeof id))
        uploads_cancel(visit->console->uploads, id);
}
