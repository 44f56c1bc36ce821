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

/* Redirects to the list from which the user has come, or else to `folder`. */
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
    SCOPED_BUF why = {};
    bool exists;
    (void)snprintf(name, sizeof name, "%.*s", (int)len - 2, key + 1);
    bool known = buckets_exists(visit->session.client, name, &exists, &why);
    if (!known)
        visit_fail_with(visit, "look up the bucket", &why);
    else if (exists)
        memcpy(deletion->bucket, name, sizeof name);
    return known;
}

/* Reads what a confirmation or the previous round has passed on. */
static void parse_progress(const struct visit *visit, struct deletion *deletion)
{
    if (!visit_number(visit, "deleted", &deletion->deleted))
        deletion->deleted = 0;
    if (!visit_number(visit, "until", &deletion->until_ms))
        deletion->until_ms = visit_has(visit, "until") ? 0 : SEEN_ALL;
}

static void refuse_versioned_bucket(struct visit *visit, const char *name)
{
    SCOPED_BUF text = {};
    buf_addf(&text,
             "It keeps versions, which the console cannot destroy. To destroy everything in it, "
             "run 'larder rm -r --versions %s/'. Then delete the bucket.",
             name);
    visit_refuse(visit, 409, "The bucket was not deleted", buf_text(&text));
}

/* --- The question --- */

/* Fills in deletion->seen, and any `first_page` of a folder. This function and the next render an
 * error page and return false on failure. */
static bool survey(struct visit *visit, struct deletion *deletion, struct json **first_page)
{
    struct key key;
    bool ok;
    deletion->seen = (struct seen){};
    if (deletion->folder)
        ok = seen_add_folder(&deletion->seen, &visit->session, deletion->key, first_page);
    else if (visit_parse_object(visit, "", &key))
        ok = seen_add_object(&deletion->seen, &visit->session, &key);
    else
        return false;

    if (!ok)
        visit_fail(visit, deletion->folder ? "list the folder" : "look up the object");
    return ok;
}

static bool survey_selection(struct visit *visit, struct selection rows, struct seen *seen)
{
    struct selected row;
    bool ok = true;
    *seen = (struct seen){};
    while (ok && selection_next(&rows, &row)) {
        if (row.folder)
            ok = seen_add_folder(seen, &visit->session, row.key.bytes, NULL);
        else
            ok = seen_add_object(seen, &visit->session, &row.key);
    }

    if (!ok)
        visit_fail(visit, "look up the selected objects");
    return ok;
}

static void fetch_links(struct visit *visit, struct shown_links *links)
{
    struct permissions may;
    if (store_permissions(&visit->session, "/", &may))
        shown_links_fetch(links, visit, &may);
    permissions_free(&may);
}

static void ask(struct visit *visit, struct deletion *deletion)
{
    SCOPED_JSON *first_page = NULL;
    deletion->versioning = settings_versioning(visit->session.client, deletion->key);
    if (!survey(visit, deletion, &first_page))
        return;

    bool keeps_versions =
        deletion->versioning == BUCKET_VERSIONED || deletion->versioning == BUCKET_SUSPENDED;
    deletion->examples = json_member(first_page, "values");
    if (*deletion->bucket && deletion->seen.objects && keeps_versions) {
        refuse_versioned_bucket(visit, deletion->bucket);
        return;
    }

    fetch_links(visit, &deletion->links);
    shown_links_choose(&deletion->links, deletion->key, deletion->folder);
    page_confirm_delete(&visit->page, deletion);
    shown_links_free(&deletion->links);
}

void route_confirm_delete(struct visit *visit)
{
    struct deletion deletion;
    if (parse_deletion(visit, &deletion))
        ask(visit, &deletion);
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

static void ask_about_selection(struct visit *visit, struct selection rows)
{
    struct deletion deletion = {.versioning = versioning_of(visit->session.client, rows)};
    if (!survey_selection(visit, rows, &deletion.seen))
        return;

    struct selected row;
    fetch_links(visit, &deletion.links);
    for (struct selection all = rows; selection_next(&all, &row);)
        shown_links_choose(&deletion.links, row.key.bytes, row.folder);

    page_confirm_selection(&visit->page, rows, &deletion);
    shown_links_free(&deletion.links);
}

/* Returns whether there are objects, and they differ from those that the question covered. */
static bool has_changed(const struct visit *visit, const struct seen *seen)
{
    char summary[SEEN_SUMMARY_SIZE];
    seen_summarize(seen, summary);
    return seen->objects && visit_is_stale(visit, summary);
}

static bool has_other_consequence(const struct visit *visit, const struct deletion *deletion)
{
    return visit_differs(visit, PAGE_ASKED, deletion_consequence(deletion));
}

/* Makes the next page say why it asks again. `problem` must outlive that page's rendering. */
static void explain_change(struct visit *visit, const struct deletion *deletion,
                           struct buf *problem)
{
    const char *change = "something was added, replaced or removed";
    if (has_other_consequence(visit, deletion))
        change = "the bucket's versioning has changed";
    else if (deletion->deleted)
        change = "an object was added or replaced";

    if (deletion->deleted)
        buf_addf(problem,
                 "The deletion has stopped, because %s after you were asked (objects deleted so "
                 "far: %" PRIu64 ").",
                 change, deletion->deleted);
    else if (visit_has(visit, JOB_UNFINISHED))
        buf_addf(problem, "The deletion has stopped, because %s after you were asked.", change);
    else
        buf_addf(problem, "Nothing was deleted, because %s after you were asked.", change);

    visit->request->status = 409;
    visit->page.problem = buf_text(problem);
}

static void ask_again(struct visit *visit, struct deletion *deletion)
{
    SCOPED_BUF problem = {};
    explain_change(visit, deletion, &problem);
    ask(visit, deletion);
}

static void ask_again_about_selection(struct visit *visit, struct selection rows,
                                      const struct deletion *deletion)
{
    SCOPED_BUF problem = {};
    explain_change(visit, deletion, &problem);
    ask_about_selection(visit, rows);
}

/* --- Deleting --- */

static void report_failure(struct visit *visit, const char *what, uint64_t deleted)
{
    SCOPED_BUF doing = {};
    buf_addf(&doing, "delete %s (objects deleted before this failure: %" PRIu64 ")", what, deleted);
    visit_fail(visit, buf_text(&doing));
}

/* Counts the deletion of one of several objects, or renders its failure. */
static void tally(struct visit *visit, struct deletion *deletion, const char *key,
                  enum seen_deletion result)
{
    deletion->deleted += result == SEEN_DELETED;
    if (result == SEEN_FAILED)
        report_failure(visit, key, deletion->deleted);
}

/* Deletes objects of the folder until `end_ms`, and sets deletion->more if some are left. It stops
 * early with SEEN_CHANGED, or with SEEN_FAILED and an error page. */
static enum seen_deletion delete_round(struct visit *visit, struct deletion *deletion,
                                       uint64_t end_ms)
{
    SCOPED_JSON *list = seen_list(&visit->session, deletion->key, "");
    const struct json *objects = json_member(list, "values");
    if (!list) {
        report_failure(visit, deletion->key, deletion->deleted);
        return SEEN_FAILED;
    }

    /* Try at least one object, so that every round makes progress. */
    size_t i = 0;
    for (; i < json_count(objects) && (!i || loop_now_ms() < end_ms); i++) {
        struct listed_object object;
        if (!object_list_parse(json_item(objects, i), &object) ||
            strncmp(object.key.bytes, deletion->key, strlen(deletion->key)) != 0)
            continue;

        enum seen_deletion result =
            seen_delete_listed(&visit->session, &object, deletion->until_ms);
        tally(visit, deletion, object.key.bytes, result);
        if (result == SEEN_CHANGED || result == SEEN_FAILED)
            return result;
    }

    deletion->more = i < json_count(objects) || *string_member(list, "next");
    return SEEN_DELETED;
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
    SCOPED_BUF why = {};
    bool removed = buckets_remove(client, name, &why);
    bool gone = removed || client_status(client) == 404;
    bool conflicts = client_status(client) == 409;
    bool responds = true;

    if (gone)
        visit_redirect(visit, "/buckets?done=delete");
    else if (conflicts && client_refused(client, REFUSAL_BUCKET_HAS_VERSIONS))
        refuse_versioned_bucket(visit, name);
    else if (conflicts && client_refused(client, REFUSAL_BUCKET_HAS_OBJECTS) && !emptied)
        responds = false;
    else
        visit_fail_with(
            visit, emptied ? "delete the bucket after deleting its objects" : "delete the bucket",
            &why);
    return responds;
}

static void delete_object(struct visit *visit, struct deletion *deletion, const char *parent)
{
    struct key key;
    if (!visit_parse_object(visit, "", &key))
        return;

    enum seen_deletion result = seen_delete(&visit->session, &key, deletion->until_ms);
    if (result == SEEN_DELETED)
        return_after_deletion(visit, parent);
    else if (result == SEEN_CHANGED)
        ask_again(visit, deletion);
    else
        visit_fail(visit, "delete the object");
}

/* A large folder takes several requests. Each responds with a page that continues the deletion. */
static void delete_folder(struct visit *visit, struct deletion *deletion, const char *parent)
{
    if (*deletion->bucket && try_remove_bucket(visit, deletion->bucket, false))
        return;

    if (visit_has(visit, JOB_SHOW_PROGRESS)) {
        page_deleting(&visit->page, deletion);
        return;
    }

    enum seen_deletion result = delete_round(visit, deletion, loop_now_ms() + ROUND_MS);
    if (result == SEEN_FAILED)
        return;

    if (result == SEEN_CHANGED)
        ask_again(visit, deletion);
    else if (deletion->more)
        page_deleting(&visit->page, deletion);
    else if (*deletion->bucket)
        (void)try_remove_bucket(visit, deletion->bucket, true);
    else
        return_after_deletion(visit, parent);
}

void route_delete(struct visit *visit)
{
    struct deletion deletion;
    char parent[KEY_CAPACITY + 1];
    if (!parse_deletion(visit, &deletion))
        return;
    if (visit_has(visit, "was") && !survey(visit, &deletion, NULL))
        return;

    parse_progress(visit, &deletion);
    deletion_parent(&deletion, parent);
    deletion.versioning = settings_versioning(visit->session.client, deletion.key);
    if (has_changed(visit, &deletion.seen) || has_other_consequence(visit, &deletion))
        ask_again(visit, &deletion);
    else if (deletion.folder)
        delete_folder(visit, &deletion, parent);
    else
        delete_object(visit, &deletion, parent);
}

static enum seen_deletion delete_row(struct visit *visit, struct deletion *deletion,
                                     const struct selected *row, uint64_t end_ms)
{
    if (row->folder)
        return delete_round(visit, deletion, end_ms);

    enum seen_deletion result = seen_delete(&visit->session, &row->key, deletion->until_ms);
    tally(visit, deletion, row->key.bytes, result);
    return result;
}

/* Deletes the selected rows for one round. If time runs out, it renders a page that continues with
 * `left`, which begins at the first unfinished row. */
static void delete_selection(struct visit *visit, struct selection left, const struct seen *seen)
{
    struct selected row;
    struct deletion deletion = {.key = row.key.bytes,
                                .versioning = versioning_of(visit->session.client, left)};
    parse_progress(visit, &deletion);
    if (has_changed(visit, seen) || has_other_consequence(visit, &deletion)) {
        ask_again_about_selection(visit, left, &deletion);
        return;
    }

    uint64_t end_ms = loop_now_ms() + ROUND_MS;
    bool first = true;
    for (struct selection rest = left; selection_next(&rest, &row); left = rest, first = false) {
        if (first ? visit_has(visit, JOB_SHOW_PROGRESS) : loop_now_ms() >= end_ms) {
            page_deleting_selection(&visit->page, left, &deletion);
            return;
        }

        enum seen_deletion result = delete_row(visit, &deletion, &row, end_ms);
        if (result == SEEN_FAILED)
            return;
        if (result == SEEN_CHANGED) {
            ask_again_about_selection(visit, left, &deletion);
            return;
        }
        if (deletion.more) {
            page_deleting_selection(&visit->page, left, &deletion);
            return;
        }
    }
    return_after_deletion(visit, visit->key);
}

void route_delete_selected(struct visit *visit)
{
    struct selection selection;
    struct seen seen = {};
    if (!visit_parse_selection(visit, &selection))
        return;
    if (visit_has(visit, "was") && !survey_selection(visit, selection, &seen))
        return;

    if (!visit_has(visit, "deleted"))
        ask_about_selection(visit, selection);
    else
        delete_selection(visit, selection, &seen);
}
