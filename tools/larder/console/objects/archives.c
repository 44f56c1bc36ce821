/*
 * This file sends a folder or a selection as a ZIP archive. It lists and reads the objects one at a
 * time in the visitor's session, so the master checks the permission for each object.
 *
 * Any failure ends the whole download. Before the first bytes have been sent, the visitor gets an
 * error page. Afterwards, the response is aborted, and the reason goes to the log. The console
 * can never read an encrypted object, so it searches the listings for one before it sends anything.
 */
#include <string.h>

#include "common/base/text.h"
#include "common/http/client/http_client.h"
#include "common/http/conditions.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/console/handlers.h"
#include "tools/larder/console/visit.h"
#include "tools/larder/files/zip_writer.h"
#include "tools/larder/terminal/output.h"

struct archive {
    struct visit *visit;
    struct zip_writer zip;
    size_t above;          /* An entry's name is its key without this many bytes. */
    const struct key *key; /* The object that is being read. */
    bool is_taken;         /* A folder has the same name as that object. */
    bool has_entry;        /* That object's entry has begun. */
    bool has_failed;       /* The writer has failed while that object was being read. */
    bool is_signed_out;    /* The visitor's login has ended during the download. */
    struct buf doing;      /* What has failed. The session has the reason. */
};

static bool send_piece(void *arg, const char *data, size_t len)
{
    struct archive *archive = arg;
    return web_send(archive->visit->request, data, len);
}

/* Notes why the last request has failed, and returns false. */
static bool fail_request(struct archive *archive, enum status st, const char *verb, const char *key)
{
    struct session *session = &archive->visit->session;
    buf_addf(&archive->doing, "%s ", verb);
    key_encode(&archive->doing, key, strlen(key));
    session->status = st ? 0 : client_status(session->client);
    buf_clear(&session->why);
    client_why(session->client, st, &session->why);
    return false;
}

/* Begins the entry of the object that is being read. It takes the size and the time from the
 * response, because the listing may be outdated. */
static void begin_entry(struct archive *archive)
{
    const struct client *client = archive->visit->session.client;
    const char *date = client_header(client, "Last-Modified");
    uint64_t size;
    time_t modified;
    if (!decimal_parse(client_header(client, "Content-Length"), &size))
        size = 0; /* zip_writer_end() fails if that is wrong. */
    if (!date || !date_parse(date, &modified))
        modified = time(NULL);

    archive->has_entry = true;
    zip_writer_begin(&archive->zip, archive->key->bytes + archive->above, archive->is_taken, size,
                     modified);
}

/*
 * Receives a piece of the response's body, and adds it to the archive. It discards the body of an
 * error response, and returns false to abort the transfer.
 */
static bool add_chunk(void *arg, const char *data, size_t len)
{
    struct archive *archive = arg;
    if (client_status(archive->visit->session.client) != 200)
        return true;

    archive->is_signed_out = !visit_is_signed_in(archive->visit);
    bool ok = !archive->is_signed_out;
    if (ok && !archive->has_entry)
        begin_entry(archive);
    if (ok)
        ok = zip_writer_add(&archive->zip, data, len);
    archive->has_failed = !ok;
    return ok;
}

static bool is_also_folder(struct archive *archive, const struct key *key)
{
    return object_list_find_folder(archive->visit->session.client, key->bytes, key->len) ==
           OBJECT_FOUND;
}

/* Returns true if a folder with the name of `key` can follow it in a listing. */
static bool may_precede_folder(const struct key *key, const struct key *next)
{
    return !strncmp(next->bytes, key->bytes, key->len) &&
           (unsigned char)next->bytes[key->len] <= '/';
}

/* Reads an object, and adds it to the archive. If `is_listed`, an object that has been deleted
 * since the listing is left out. The request is retried only until the entry has begun. */
static bool add_object(struct archive *archive, const struct key *key, bool is_listed)
{
    struct client *client = archive->visit->session.client;
    const struct http_call_spec spec = {
        .method = "GET", .write = add_chunk, .arg = archive, .stall_ms = STREAM_STALL_MS};
    unsigned tries = 0;
    enum status st;

    archive->key = key;
    archive->has_entry = false;
    do
        st = client_key_send(client, &spec, key, "?relay");
    while (!archive->has_entry && !archive->has_failed && client_should_retry(client, st, &tries));

    if (archive->has_failed)
        return false;
    if (!st && client_status(client) == 404 && is_listed && !archive->has_entry)
        return true;
    if (st || client_status(client) != 200)
        return fail_request(archive, st, "read", key->bytes);

    /* An empty object has no chunks, so its entry has not begun yet. */
    if (!archive->has_entry && !add_chunk(archive, "", 0))
        return false;
    return zip_writer_end(&archive->zip);
}

/* Adds an object from a folder's listing. An encrypted marker of a folder cannot be read, but the
 * listing has all that its entry needs. */
static bool add_listed(struct archive *archive, const struct listed_object *object,
                       const struct key *next)
{
    const struct key *key = &object->key;
    archive->is_taken = next && may_precede_folder(key, next) && is_also_folder(archive, key);
    if (!object->encrypted_size || !object_is_folder_marker(object))
        return add_object(archive, key, true);

    zip_writer_begin(&archive->zip, key->bytes + archive->above, archive->is_taken, 0,
                     (time_t)(object->time_ms / 1000));
    return zip_writer_end(&archive->zip);
}

/* Fails if the object is encrypted. */
static bool check_listed(struct archive *archive, const struct listed_object *object,
                         const struct key *)
{
    struct session *session = &archive->visit->session;
    if (!object->encrypted_size || object_is_folder_marker(object))
        return true;

    buf_adds(&archive->doing, "read ");
    key_encode(&archive->doing, object->key.bytes, object->key.len);
    session->status = 400;
    buf_clear(&session->why);
    buf_addf(&session->why, ": %s. To get a ZIP file, select only the other objects",
             status_text(ST_NEEDS_KEY));
    return false;
}

/* Handles an object of a folder, and returns false on failure. `next` is NULL for the last one. */
typedef bool listed_action(struct archive *archive, const struct listed_object *object,
                           const struct key *next);

/*
 * Calls `action` for each object below the folder. The listing stays one object ahead, so that
 * `action` also gets the next key.
 */
static bool walk_folder(struct archive *archive, const char *folder, listed_action *action)
{
    struct client *client = archive->visit->session.client;
    SCOPED_BUF prefix = {};
    buf_adds(&prefix, folder);
    struct object_list list = {.client = client, .prefix = &prefix, .quiet = true, .retry = true};
    struct listed_object object;

    enum status st = object_list_next(&list, &object);
    bool ok = true;
    while (!st && ok) {
        const struct listed_object current = object;
        st = object_list_next(&list, &object);
        if (!st || st == ST_NOT_FOUND)
            ok = action(archive, &current, st ? NULL : &object.key);
    }

    object_list_free(&list);
    if (!st || st == ST_NOT_FOUND)
        return ok;
    bool is_refused = st == ST_PEER && client_status(client) >= 400;
    return fail_request(archive, is_refused ? ST_OK : st, "list", folder);
}

/* Fails if the selection has an encrypted object. If a single object cannot be looked up, reading
 * it will show the reason. */
static bool check_selection(struct archive *archive, struct selection selection)
{
    struct client *client = archive->visit->session.client;
    struct selected row;
    struct listed_object object;
    enum status unused;
    bool ok = true;
    while (ok && selection_next(&selection, &row)) {
        if (row.folder)
            ok = walk_folder(archive, row.key.bytes, check_listed);
        else if (object_list_find(client, &row.key, &object, &unused) == OBJECT_FOUND)
            ok = check_listed(archive, &object, NULL);
    }
    return ok;
}

/* Adds the selected objects and folders to the archive. */
static bool add_selection(struct archive *archive, struct selection *selection)
{
    struct selected row;

    /* An object's name can collide with a folder only if the archive gets any folders. */
    bool has_folder = false;
    for (struct selection rest = *selection; !has_folder && selection_next(&rest, &row);)
        has_folder = strchr(row.key.bytes + strlen(rest.folder), '/') != NULL;

    while (selection_next(selection, &row)) {
        archive->is_taken = has_folder && !row.folder && is_also_folder(archive, &row.key);
        bool added;
        if (row.folder)
            added = walk_folder(archive, row.key.bytes, add_listed);
        else
            added = add_object(archive, &row.key, false);
        if (!added)
            return false;
    }
    return true;
}

static void report_failure(struct archive *archive)
{
    struct visit *visit = archive->visit;
    struct buf *why = &archive->zip.why;
    if (archive->is_signed_out)
        buf_adds(why, "the sign-in has ended");

    if (archive->zip.sent) {
        if (archive->doing.len)
            buf_addf(why, "could not %s%s", archive->doing.data, buf_text(&visit->session.why));
        if (why->len) /* Otherwise the browser has canceled the download. */
            output_error("the ZIP download of %s failed: %s", visit->path.data, why->data);
        zip_writer_abandon(&archive->zip);
        visit->request->aborted = true;
    } else if (archive->doing.len) {
        visit_fail(visit, archive->doing.data);
    } else {
        visit_refuse_with(visit, 503, "The download failed", why);
    }
}

/* Sends the selection, or else the whole folder. The archive and the one folder at its top are
 * named after visit->key. */
static void send_archive(struct visit *visit, struct selection *selection)
{
    struct web_request *request = visit->request;
    size_t len = strlen(visit->key);
    const char *name = len > 1 ? (const char *)memrchr(visit->key, '/', len - 1) + 1 : "";
    struct archive archive = {
        .visit = visit, .zip = {.send = send_piece, .arg = &archive}, .above = len - strlen(name)};
    if (!visit_begin_stream(visit, &visit->console->downloads))
        return;

    request->type = "application/zip";
    buf_adds(&request->disposition, "attachment; filename*=UTF-8''");
    key_encode(&request->disposition, name, strcspn(name, "/"));
    buf_adds(&request->disposition, strcspn(name, "/") ? ".zip" : "objects.zip");

    bool ok;
    if (selection) {
        ok = check_selection(&archive, *selection);
        if (ok)
            ok = add_selection(&archive, selection);
    } else {
        ok = walk_folder(&archive, visit->key, check_listed);
        if (ok)
            ok = walk_folder(&archive, visit->key, add_listed);
    }

    if (ok && !archive.zip.count)
        visit_refuse(visit, 404, "Nothing to download", "The folder has no objects.");
    else if (!ok || !zip_writer_finish(&archive.zip))
        report_failure(&archive);

    zip_writer_free(&archive.zip);
    buf_free(&archive.doing);
    atomic_fetch_sub(&visit->console->downloads, 1);
}

void route_zip_folder(struct visit *visit)
{
    if (visit_parse_folder(visit))
        send_archive(visit, NULL);
}

void route_zip_selected(struct visit *visit)
{
    struct selection selection;
    if (visit_parse_selection(visit, &selection))
        send_archive(visit, &selection);
}
