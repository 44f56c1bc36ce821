/* This file handles the console's requests that delete objects, folders and buckets. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/format/network/url.h"
#include "tools/larder/api/buckets/buckets.h"
#include "tools/larder/api/client.h"
#include "tools/larder/console/handlers.h"
#include "tools/larder/console/visit.h"

enum { COUNT_PAGES = 20 }; /* A confirmation counts at most this many pages of keys. */

/* Reads the parameter "back". It becomes part of a Location header, so it is ignored unless it is
 * a percent-encoded query. */
static void parse_back(struct visit *visit)
{
    static const char allowed[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~/%&=";
    char *back = visit->page.back;
    if (!visit_parameter(visit, "back", back, sizeof visit->page.back) || *back != '?' ||
        back[1 + strspn(back + 1, allowed)])
        *back = 0;
}

/* Redirects to the search from which the user has come, or else to `folder`. */
static void return_after_deletion(struct visit *visit, const char *folder)
{
    if (!*visit->page.back) {
        visit_return(visit, "/keys", "prefix", folder, "delete");
        return;
    }

    visit_redirect(visit, "/keys");
    buf_adds(&visit->request->location, visit->page.back);
    url_put_text(&visit->request->location, "done", "delete");
}

/* Parses the parameter "key" or "prefix", and finds out whether it names a bucket. Renders an error
 * page and returns false on failure. */
static bool parse_deletion(struct visit *visit, struct deletion *deletion)
{
    const char *key = visit->key;
    *deletion = (struct deletion){.key = key, .folder = visit_has(visit, "prefix")};
    parse_back(visit);
    if (!visit_parse_key(visit, deletion->folder ? "prefix" : "key", ""))
        return false;

    size_t len = strlen(key);
    if (len < KEY_MIN || (deletion->folder && key[len - 1] != '/')) {
        visit_refuse(visit, 400, "Nothing was deleted", "Choose an object, a folder or a bucket.");
        return false;
    }

    /* Only a prefix of the form "/NAME/" can be a bucket. */
    bool may_be_bucket = deletion->folder && len != 2 && len - 2 <= KEY_BUCKET_MAX &&
                         strchr(key + 1, '/') == key + len - 1;
    if (!may_be_bucket)
        return true;

    char name[KEY_BUCKET_MAX + 1];
    SCOPED_BUF why = BUF_INIT;
    bool exists;
    (void)snprintf(name, sizeof name, "%.*s", (int)len - 2, key + 1);
    bool known = buckets_exists(visit->session.client, name, &exists, &why);
    if (!known)
        visit_fail_with(visit, "look up the bucket", &why);
    else if (exists)
        memcpy(deletion->bucket, name, sizeof name);
    return known;
}

/* Fetches one page of all the objects below the folder. `start` is percent-encoded. */
static struct json *list_folder(struct visit *visit, const char *folder, const char *start)
{
    SCOPED_BUF path = BUF_INIT;
    key_encode(&path, folder, strlen(folder));
    url_put_flag(&path, "list");
    url_put_flag(&path, "sizes");
    url_put_flag(&path, "start=");
    buf_adds(&path, start);

    struct json *list = buf_ok(&path) ? store_json(&visit->session, path.data) : NULL;
    if (!list || json_member(list, "values"))
        return list;
    buf_adds(&visit->session.why, ": the master is too old to list folders");
    json_free(list);
    return NULL;
}

static void refuse_versioned_bucket(struct visit *visit)
{
    visit_refuse(visit, 409, "The bucket was not deleted",
                 "It keeps versions, which the console cannot destroy. To destroy everything in "
                 "it, run 'larder rm -r --versions BUCKET/'. Then delete the bucket.");
}

/*
 * Counts the folder's objects, and asks for confirmation. The first page of the listing is kept for
 * the examples.
 */
static void confirm_folder(struct visit *visit, struct deletion *deletion)
{
    struct json *first = list_folder(visit, deletion->key, ""), *list = first;
    deletion->examples = json_member(first, "values");
    for (int pages = 1; list; pages++) {
        const struct json *objects = json_member(list, "values");
        deletion->objects += json_count(objects);
        for (size_t i = 0; i < json_count(objects); i++)
            deletion->bytes += json_unsigned(json_item(objects, i), "size");

        deletion->more = *string_member(list, "next");
        if (!deletion->more || pages == COUNT_PAGES)
            break;
        struct json *next = list_folder(visit, deletion->key, string_member(list, "next"));
        if (list != first)
            json_free(list);
        list = next;
    }

    if (!list)
        visit_fail(visit, "list the folder");
    else if (*deletion->bucket && deletion->objects &&
             (deletion->versioning == BUCKET_VERSIONED || deletion->versioning == BUCKET_SUSPENDED))
        refuse_versioned_bucket(visit);
    else
        page_confirm_delete(&visit->page, deletion);

    if (list != first)
        json_free(list);
    json_free(first);
}

void route_confirm_delete(struct visit *visit)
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

static void report_failure(struct visit *visit, const char *what, uint64_t deleted)
{
    SCOPED_BUF doing = BUF_INIT;
    buf_addf(&doing, "delete %s (objects deleted before this failure: %" PRIu64 ")", what, deleted);
    visit_fail(visit, buf_text(&doing));
}

/* Deletes one of several objects, which may be gone already, and counts it. This function and the
 * next render an error page and return false on failure. */
static bool delete_one(struct visit *visit, const char *key, uint64_t *deleted)
{
    SCOPED_BUF path = BUF_INIT;
    key_encode(&path, key, strlen(key));
    bool done = false;
    if (buf_ok(&path))
        done = store_request(&visit->session, "DELETE", path.data, NULL);
    bool gone = done || (buf_ok(&path) && visit->session.status == 404);

    *deleted += done;
    if (!gone)
        report_failure(visit, key, *deleted);
    return gone;
}

/* Deletes objects of the folder until `until_ms`, and sets deletion->more if some are left. */
static bool delete_round(struct visit *visit, struct deletion *deletion, uint64_t until_ms)
{
    SCOPED_JSON *list = list_folder(visit, deletion->key, "");
    const struct json *objects = json_member(list, "values");
    struct key key;
    bool ok = list != NULL;
    size_t i = 0;
    if (!ok)
        report_failure(visit, deletion->key, deletion->objects);

    /* Try at least one object, so that every round makes progress. */
    for (; ok && i < json_count(objects) && (!i || loop_now_ms() < until_ms); i++)
        if (page_read_key(json_member(json_item(objects, i), "key"), deletion->key, &key))
            ok = delete_one(visit, key.bytes, &deletion->objects);
    deletion->more = i < json_count(objects) || *string_member(list, "next");
    return ok;
}

/*
 * Asks the master to remove the bucket, and responds to the browser. The exception is a bucket that
 * has not been `emptied` yet, and that only its objects keep from being removed. In that case, it
 * returns false. The master checks the permission first, so a user who may not remove the bucket
 * loses no objects.
 *
 * A bucket that no client has created disappears with its last key, which causes a 404.
 */
static bool try_remove_bucket(struct visit *visit, const char *name, bool emptied)
{
    struct client *client = visit->session.client;
    SCOPED_BUF why = BUF_INIT;
    bool removed = buckets_remove(client, name, &why);
    bool gone = removed || client_status(client) == 404;
    bool conflicts = client_status(client) == 409;
    bool responds = true;

    if (gone)
        visit_redirect(visit, "/buckets?done=delete");
    else if (conflicts && client_refused(client, REFUSAL_BUCKET_HAS_VERSIONS))
        refuse_versioned_bucket(visit);
    else if (conflicts && client_refused(client, REFUSAL_BUCKET_HAS_OBJECTS) && !emptied)
        responds = false;
    else
        visit_fail_with(
            visit, emptied ? "delete the bucket after deleting its objects" : "delete the bucket",
            &why);
    return responds;
}

static void delete_object(struct visit *visit, const char *parent)
{
    if (store_request(&visit->session, "DELETE", visit->path.data, NULL))
        return_after_deletion(visit, parent);
    else
        visit_fail(visit, "delete the object");
}

/* A large folder takes several requests. Each responds with a page that continues the deletion. */
void route_delete(struct visit *visit)
{
    struct deletion deletion;
    char parent[KEY_CAPACITY + 1];
    if (!parse_deletion(visit, &deletion))
        return;
    if (!visit_number(visit, "deleted", &deletion.objects))
        deletion.objects = 0;

    if (*deletion.bucket && try_remove_bucket(visit, deletion.bucket, false))
        return;
    if (deletion.folder && !delete_round(visit, &deletion, loop_now_ms() + ROUND_MS))
        return;

    deletion_parent(&deletion, parent);
    if (deletion.more)
        page_deleting(&visit->page, &deletion);
    else if (*deletion.bucket)
        (void)try_remove_bucket(visit, deletion.bucket, true);
    else if (deletion.folder)
        return_after_deletion(visit, parent);
    else
        delete_object(visit, parent);
}

/*
 * Deletes the selected rows for one round. If time runs out, it renders a page that continues with
 * `left`, which begins at the first unfinished row. `deleted` is the count of earlier rounds.
 */
static void delete_selection(struct visit *visit, struct selection left, uint64_t deleted)
{
    uint64_t until_ms = loop_now_ms() + ROUND_MS;
    struct selected row;
    struct deletion deletion = {.key = row.key.bytes, .objects = deleted};
    bool first = true;
    for (struct selection rest = left; selection_next(&rest, &row); left = rest, first = false) {
        bool has_time = first || loop_now_ms() < until_ms;
        bool ok = true;
        if (has_time && row.folder)
            ok = delete_round(visit, &deletion, until_ms);
        else if (has_time)
            ok = delete_one(visit, deletion.key, &deletion.objects);
        if (!ok)
            return;

        if (!has_time || deletion.more) {
            page_deleting_selection(&visit->page, left, deletion.objects);
            return;
        }
    }
    return_after_deletion(visit, visit->key);
}

/* Returns the versioning state of the bucket that holds the rows, or BUCKET_UNKNOWN if a search of
 * the whole store has found them in several buckets. */
static enum bucket_versioning versioning_of(struct client *client, struct selection rows)
{
    struct selected first, row;
    if (!selection_next(&rows, &first))
        return BUCKET_UNKNOWN;

    char first_bucket[KEY_BUCKET_MAX + 1], bucket[KEY_BUCKET_MAX + 1];
    bool has_bucket = settings_bucket_of(first.key.bytes, first_bucket);
    while (selection_next(&rows, &row))
        if (settings_bucket_of(row.key.bytes, bucket) != has_bucket ||
            (has_bucket && strcmp(bucket, first_bucket) != 0))
            return BUCKET_UNKNOWN;
    return settings_versioning(client, first.key.bytes);
}

void route_delete_selected(struct visit *visit)
{
    struct selection selection;
    uint64_t deleted;
    if (!visit_parse_selection(visit, &selection))
        return;

    parse_back(visit);
    if (visit_number(visit, "deleted", &deleted))
        delete_selection(visit, selection, deleted);
    else
        page_confirm_selection(&visit->page, selection,
                               versioning_of(visit->session.client, selection));
}
