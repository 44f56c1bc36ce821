/*
 * This file handles the console's requests that rename objects and folders. The master copies each
 * object, and then deletes the source. Both requests have a condition, so that they destroy nothing
 * that another client has stored in the meantime.
 */
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "common/base/loop.h"
#include "common/base/text.h"
#include "common/format/network/url.h"
#include "common/http/client/http_client.h"
#include "common/protocol/encrypted_reads.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/console/handlers.h"
#include "tools/larder/console/objects/rename_pages.h"
#include "tools/larder/console/visit.h"

/* The master does not respond until a copy is complete, so a copy gets one more second per MB. */
enum { REQUEST_MS = 300 * 1000, BYTES_PER_MS = 1000 };

/* --- Moving one object --- */

struct found_object {
    uint64_t size;
    char etag[ETAG_SIZE], md5[MD5_HEX + 1];
    bool is_encrypted;
};

enum move_result {
    MOVE_DONE,
    MOVE_NAME_TAKEN,
    MOVE_NAME_TOO_LONG,
    MOVE_ENCRYPTED,
    MOVE_NOT_COPIED, /* For this result and the next, the session has the reason. */
    MOVE_NOT_DELETED
};

static bool send_for_key(struct session *session, const struct http_call_spec *spec,
                         const char *key, const char *query)
{
    SCOPED_BUF path = {};
    key_encode(&path, key, strlen(key));
    buf_adds(&path, query);
    return store_send(session, spec, path.data);
}

static bool find_object(struct session *session, const char *key, struct found_object *object)
{
    const struct http_call_spec spec = {.method = "HEAD", .timeout_ms = REQUEST_MS};
    if (!send_for_key(session, &spec, key, "?relay"))
        return false;

    const char *etag = client_header(session->client, "ETag");
    const char *md5 = client_header(session->client, "Content-MD5");
    (void)snprintf(object->etag, sizeof object->etag, "%s", etag ? etag : "");
    (void)snprintf(object->md5, sizeof object->md5, "%s", md5 ? md5 : "");
    object->is_encrypted = client_header(session->client, HEADER_ENCRYPTED_SIZE) != NULL;
    return etag && decimal_parse(client_header(session->client, "Content-Length"), &object->size);
}

/* `replaced` is the object that the copy may replace, or NULL. */
static bool copy_object(struct session *session, const char *from, const char *to, uint64_t size,
                        const struct found_object *replaced)
{
    char condition[sizeof "If-Match: " + ETAG_SIZE] = "If-None-Match: *";
    if (replaced)
        (void)snprintf(condition, sizeof condition, "If-Match: %s", replaced->etag);

    uint64_t ms = REQUEST_MS + size / BYTES_PER_MS;
    const char *const headers[] = {condition, NULL};
    const struct http_call_spec spec = {.method = "PUT",
                                        .headers = headers,
                                        .has_body = true,
                                        .body = "",
                                        .timeout_ms = ms < INT_MAX ? (unsigned)ms : INT_MAX};
    SCOPED_BUF query = {};
    url_put_text(&query, "from", from);
    return send_for_key(session, &spec, to, query.data);
}

static bool delete_source(struct session *session, const char *key,
                          const struct found_object *source)
{
    char condition[sizeof "If-Match: " + ETAG_SIZE];
    (void)snprintf(condition, sizeof condition, "If-Match: %s", source->etag);

    const char *const headers[] = {condition, NULL};
    const struct http_call_spec spec = {
        .method = "DELETE", .headers = headers, .timeout_ms = REQUEST_MS};
    return send_for_key(session, &spec, key, "");
}

static bool is_name_taken(const struct session *session)
{
    return session->status == 412 ||
           (session->status == 403 && client_refused(session->client, REFUSAL_KEY_EXISTS));
}

static enum move_result move_object(struct session *session, const char *from, const char *to,
                                    const struct found_object *source,
                                    const struct found_object *replaced)
{
    if (source->is_encrypted)
        return MOVE_ENCRYPTED;
    if (!copy_object(session, from, to, source->size, replaced))
        return is_name_taken(session) ? MOVE_NAME_TAKEN : MOVE_NOT_COPIED;

    /* Compare the MD5s too, because the source may have been replaced and then changed back. */
    const char *md5 = client_header(session->client, "Content-MD5");
    bool is_same = !*source->md5 || (md5 && strcmp(md5, source->md5) == 0);
    if (is_same && delete_source(session, from, source))
        return MOVE_DONE;

    if (!is_same || session->status == 412) {
        buf_clear(&session->why);
        buf_adds(&session->why, ": another client has changed it in the meantime");
    }
    return MOVE_NOT_DELETED;
}

static void report_failure(struct visit *visit, const struct rename *rename, const char *key,
                           enum move_result result)
{
    SCOPED_BUF doing = {};
    if (result == MOVE_NOT_DELETED)
        buf_addf(&doing, "delete %s after copying it to its new name", key);
    else
        buf_addf(&doing, "rename %s", key);
    if (rename->is_folder)
        buf_addf(&doing, " (objects renamed before this failure: %" PRIu64 ")", rename->renamed);

    SCOPED_BUF halves = {};
    if (rename->renamed) {
        page_describe_halves(&halves, rename);
        visit->page.problem = buf_text(&halves);
    }
    visit_fail(visit, buf_text(&doing));
}

/* --- An object --- */

static void refuse_name(struct visit *visit, const struct rename *rename, int status,
                        const char *problem)
{
    visit->request->status = status;
    visit->page.problem = problem;
    page_rename(&visit->page, rename);
}

/* Returns whether the user has agreed to replace this very object, with the present consequence.
 * Otherwise, it renders the question. */
static bool check_replacement(struct visit *visit, const struct rename *rename,
                              const struct found_object *existing)
{
    const char *consequence = "Replacing it cannot be undone without versioning.";
    if (settings_versioning(visit->session.client, rename->to.bytes) == BUCKET_VERSIONED)
        consequence = "Its content is kept as an old version.";

    if (visit_has(visit, "replace")) {
        char etag[ETAG_SIZE];
        if (!visit_parameter(visit, "replace", etag, sizeof etag) ||
            strcmp(etag, existing->etag) != 0)
            visit->page.problem = "Nothing was renamed, because the object that has the new name "
                                  "was replaced after you were asked.";
        else if (visit_differs(visit, PAGE_ASKED, consequence))
            visit->page.problem = "Nothing was renamed, because the bucket's versioning has "
                                  "changed after you were asked.";
        else
            return true;
    }

    visit->request->status = 409;
    page_confirm_replace(&visit->page, rename, existing->etag, consequence);
    return false;
}

/* Looks up the object that is to be renamed, and sets rename->etag. On failure, it renders an error
 * page and returns false. */
static bool find_source(struct visit *visit, struct rename *rename, struct found_object *source)
{
    if (!find_object(&visit->session, rename->from, source)) {
        report_failure(visit, rename, rename->from, MOVE_NOT_COPIED);
        return false;
    }

    memcpy(rename->etag, source->etag, sizeof rename->etag);
    return true;
}

static void rename_object(struct visit *visit, const struct rename *rename,
                          const struct found_object *source)
{
    struct session *session = &visit->session;
    const char *to = rename->to.bytes;
    struct found_object existing;
    bool exists = find_object(session, to, &existing);
    if (exists && !check_replacement(visit, rename, &existing))
        return;

    if (!exists && object_list_find_folder(session->client, to, rename->to.len) == OBJECT_FOUND) {
        refuse_name(visit, rename, 409,
                    "A folder has this name. To move the object into it, use 'larder mv'.");
        return;
    }

    enum move_result result =
        move_object(session, rename->from, to, source, exists ? &existing : NULL);
    if (result == MOVE_DONE)
        visit_return(visit, "/object", "key", to, "rename");
    else if (result == MOVE_NAME_TAKEN && session->status == 412)
        refuse_name(visit, rename, 409, "An object with this name already exists.");
    else if (result == MOVE_NAME_TAKEN)
        refuse_name(visit, rename, 409,
                    "An object with this name already exists, and the master does not overwrite "
                    "objects. Delete it first, or choose another name.");
    else if (result == MOVE_ENCRYPTED)
        visit_refuse(visit, 400, "The object is encrypted",
                     "It is encrypted with a client's key. Rename it through S3, with that key.");
    else
        report_failure(visit, rename, rename->from, result);
}

/* --- A folder --- */

static void note_skipped(struct rename *rename, const struct key *key, enum move_result result)
{
    static const char *const reasons[] = {[MOVE_NAME_TAKEN] = "its new name is taken",
                                          [MOVE_NAME_TOO_LONG] = "its new name would be too long",
                                          [MOVE_ENCRYPTED] = "it is encrypted with a client's key"};
    rename->skipped++;
    rename->last_skipped = *key;
    rename->why_skipped = reasons[result];
}

/* Moves or skips one object of the folder. On failure, it renders an error page and returns
 * false. */
static bool move_member(struct visit *visit, struct rename *rename,
                        const struct listed_object *object)
{
    const char *from = object->key.bytes;
    SCOPED_BUF text = {};
    struct key to;
    buf_addf(&text, "%s%s", rename->to.bytes, from + strlen(rename->from));

    struct found_object source;
    enum move_result result;
    if (key_from_bytes(&to, text.data, text.len))
        result = MOVE_NAME_TOO_LONG;
    else if (!find_object(&visit->session, from, &source))
        result = MOVE_NOT_COPIED;
    else
        result = move_object(&visit->session, from, to.bytes, &source, NULL);

    /* If both folders have a marker, drop the old marker. */
    if (result == MOVE_NAME_TAKEN && object_is_folder_marker(object) && !source.size) {
        if (delete_source(&visit->session, from, &source))
            result = MOVE_DONE;
    }

    if (result == MOVE_NOT_COPIED || result == MOVE_NOT_DELETED) {
        report_failure(visit, rename, from, result);
        return false;
    }
    if (result == MOVE_DONE)
        rename->renamed++;
    else
        note_skipped(rename, &object->key, result);
    return true;
}

/* Moves the listed objects for one round, and renders the progress or the result. */
static void move_members(struct visit *visit, struct rename *rename, struct object_list *list)
{
    struct listed_object object;
    enum status st = object_list_next(list, &object);
    uint64_t until_ms = visit_has(visit, JOB_SHOW_PROGRESS) ? 0 : loop_now_ms() + ROUND_MS;
    while (!st && loop_now_ms() < until_ms) {
        if (!move_member(visit, rename, &object))
            return;
        st = object_list_next(list, &object);
    }

    if (!st) {
        page_renaming(&visit->page, rename, object.key.bytes);
    } else if (st != ST_NOT_FOUND) {
        SCOPED_BUF why = {};
        client_why(list->client, client_status(list->client) >= 400 ? ST_OK : st, &why);
        visit_fail_with(visit, "list the folder", &why);
    } else if (rename->skipped) {
        visit->request->status = 409;
        page_partly_renamed(&visit->page, rename);
    } else if (rename->renamed) {
        visit_return(visit, "/keys", "prefix", rename->to.bytes, "rename");
    } else if (visit_has(visit, JOB_UNFINISHED)) {
        visit_refuse(visit, 404, "Nothing is left to rename",
                     "The old folder no longer exists. An interrupted request may have finished "
                     "the rename, so check the folder with the new name.");
    } else {
        visit_refuse(visit, 404, "Nothing was renamed", "The folder no longer exists.");
    }
}

/* Returns whether the new folder is unused, or the user has agreed to a merge. Otherwise, it
 * renders a page. */
static bool check_new_folder(struct visit *visit, const struct rename *rename)
{
    if (visit_has(visit, "merge"))
        return true;

    enum object_lookup found =
        object_list_find_folder(visit->session.client, rename->to.bytes, rename->to.len - 1);
    if (found == OBJECT_FOUND) {
        visit->request->status = 409;
        page_confirm_merge(&visit->page, rename);
    } else if (found == OBJECT_UNKNOWN) {
        refuse_name(visit, rename, 502,
                    client_status(visit->session.client) == 403
                        ? "Your access key may not list a folder with this name."
                        : "The master could not check whether this name is free. Try again.");
    }
    return found == OBJECT_ABSENT;
}

static void rename_folder(struct visit *visit, struct rename *rename)
{
    char next[KEY_CAPACITY + 1];
    if (!check_new_folder(visit, rename))
        return;

    /* The first round has none of these parameters. */
    (void)visit_parameter(visit, "start", next, sizeof next);
    (void)visit_number(visit, "renamed", &rename->renamed);
    (void)visit_number(visit, "skipped", &rename->skipped);

    SCOPED_BUF prefix = {}, start = {};
    buf_adds(&prefix, rename->from);
    key_encode(&start, next, strlen(next));
    struct object_list list = {.client = visit->session.client,
                               .prefix = &prefix,
                               .quiet = true,
                               .nowait = true,
                               .start = start.data};
    move_members(visit, rename, &list);
    object_list_free(&list);
}

/* --- The routes --- */

/* Parses the parameter "key" or "prefix", and sets rename->name to the current name. On failure, it
 * renders an error page and returns false. */
static bool parse_source(struct visit *visit, struct rename *rename)
{
    const char *from = visit->key;
    struct key key;
    *rename = (struct rename){.from = from, .is_folder = visit_has(visit, "prefix")};
    if (rename->is_folder ? !visit_parse_folder(visit) : !visit_parse_object(visit, "", &key))
        return false;

    size_t len = strlen(from) - rename->is_folder;
    const char *slash = memrchr(from, '/', len);
    if (!slash || (rename->is_folder && slash == from)) {
        visit_refuse(visit, 400, "A bucket cannot be renamed",
                     "Create another bucket, and move the objects with 'larder mv -r'.");
        return false;
    }

    size_t above = (size_t)(slash + 1 - from);
    memcpy(rename->parent, from, above);
    memcpy(rename->name, from + above, len - above);
    return true;
}

/* Sets rename->to. Returns NULL, or what is wrong with the name. */
static const char *join_name(struct rename *rename)
{
    const char *name = rename->name;
    size_t len = strcspn(name, "/");
    bool ends_folder = rename->is_folder && strcmp(name + len, "/") == 0;
    if (name[len] && !ends_folder)
        return "A name cannot contain a slash. To move objects to another folder, use 'larder mv'.";
    if (len <= 2 && strspn(name, ".") == len)
        return "Enter a name. It cannot be one dot or two dots.";

    SCOPED_BUF to = {};
    buf_addf(&to, "%s%.*s%s", rename->parent, (int)len, name, rename->is_folder ? "/" : "");
    if (key_from_bytes(&rename->to, buf_text(&to), to.len))
        return "This name is too long. The whole path can have at most 1,024 bytes.";
    if (strcmp(rename->to.bytes, rename->from) == 0)
        return "Enter a name that differs from the current name.";
    return NULL;
}

void route_ask_new_name(struct visit *visit)
{
    struct rename rename;
    struct found_object source;
    if (!parse_source(visit, &rename))
        return;
    if (visit_has(visit, "name") && !visit_field(visit, "name", rename.name))
        return;

    if (rename.is_folder || find_source(visit, &rename, &source))
        page_rename(&visit->page, &rename);
}

void route_rename(struct visit *visit)
{
    struct rename rename;
    if (!parse_source(visit, &rename))
        return;
    if (!visit_is_unedited(visit, "name", rename.name) && !visit_field(visit, "name", rename.name))
        return;

    struct found_object source = {};
    if (!rename.is_folder && !find_source(visit, &rename, &source))
        return;
    if (visit_is_stale(visit, rename.etag)) {
        refuse_name(visit, &rename, 409,
                    "Nothing was renamed, because the object was replaced after you opened this "
                    "page. To rename the new object, send the form again.");
        return;
    }

    const char *problem = join_name(&rename);
    if (problem) {
        refuse_name(visit, &rename, 400, problem);
        return;
    }

    /* Count the rename as a download, because a large copy occupies its thread for as long. */
    if (!visit_begin_stream(visit, &visit->console->downloads))
        return;
    if (rename.is_folder)
        rename_folder(visit, &rename);
    else
        rename_object(visit, &rename, &source);
    atomic_fetch_sub(&visit->console->downloads, 1);
}
