/* This file handles the console's requests that show and restore versions. */
#include <string.h>

#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/format/network/url.h"
#include "common/format/past_time.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/restore.h"
#include "tools/larder/api/versions.h"
#include "tools/larder/console/handlers.h"
#include "tools/larder/console/visit.h"

enum {
    PAGE_VERSIONS = 200,
    /* The search for deleted objects reads this many versions for one page. */
    SEARCH_VERSIONS = 1000
};

/* Finds out which folders still have objects. After a failure, they all count as deleted. */
static void read_live_folders(struct visit *visit, struct version_page *versions)
{
    const char *first = json_text(json_item(json_member(versions->list, "folders"), 0));
    SCOPED_BUF path = {};
    if (!first)
        return;

    key_encode(&path, visit->key, strlen(visit->key));
    buf_addf(&path, "?list&sizes&delimiter=/&limit=%d&start=%s", SEARCH_VERSIONS, first);
    versions->live = store_json(&visit->session, path.data);
}

/* Replaces versions->list with the page at `start`, which stays percent-encoded, because a position
 * among a key's versions may contain any byte. */
static bool fetch_page(struct visit *visit, struct version_page *versions, const char *start)
{
    SCOPED_BUF path = {};
    buf_addf(&path, "%s&start=%s", visit->path.data, start);
    json_free(versions->list);
    versions->list = store_json(&visit->session, path.data);
    return versions->list != NULL;
}

/* Fetches the requested page of the listing in visit->path. On failure, it renders an error page
 * and returns false. */
static bool fetch_listing(struct visit *visit, struct version_page *versions, uint64_t limit)
{
    char start[3 * KEY_CAPACITY + 128];
    if (!visit_parameter(visit, "start", start, sizeof start) || strpbrk(start, "&# \t\r\n")) {
        visit_refuse(visit, 400, "Invalid page", "Go back to the first page of the list.");
        return false;
    }

    url_put_uint(&visit->path, "limit", limit);
    if (store_permissions(&visit->session, visit->key, &versions->may) &&
        fetch_page(visit, versions, start))
        return true;
    visit_fail(visit, "list the versions");
    return false;
}

static void free_listing(struct version_page *versions)
{
    json_free(versions->live);
    json_free(versions->list);
    permissions_free(&versions->may);
}

void route_versions(struct visit *visit)
{
    struct version_page versions = {.key = visit->key};
    if (visit_parse_key(visit, "key", "?list&versions") &&
        fetch_listing(visit, &versions, PAGE_VERSIONS))
        page_versions(&visit->page, &versions);
    free_listing(&versions);
}

static bool has_match(const struct version_page *versions)
{
    const struct json *entries = json_member(versions->list, "versions");
    for (size_t i = 0; i < json_count(entries); i++)
        if (page_shows_deleted(versions, json_item(entries, i)))
            return true;
    return false;
}

/* Lets a search skip the pages without a match, for one round. It fails like fetch_listing(). */
static bool skip_to_match(struct visit *visit, struct version_page *versions)
{
    if (!*versions->filter && !versions->subfolders)
        return true;

    uint64_t until_ms = loop_now_ms() + ROUND_MS;
    bool may_scan = atomic_fetch_add(&visit->console->scans, 1) < SCANS_MAX, ok = true;
    while (ok && may_scan && *string_member(versions->list, "next") && !has_match(versions) &&
           loop_now_ms() < until_ms)
        ok = fetch_page(visit, versions, string_member(versions->list, "next"));
    atomic_fetch_sub(&visit->console->scans, 1);

    if (!ok)
        visit_fail(visit, "list the versions");
    return ok;
}

static bool parse_search(struct visit *visit, struct version_page *versions)
{
    uint64_t subfolders;
    versions->subfolders = visit_number(visit, "subfolders", &subfolders) && subfolders;
    const char *query = versions->subfolders ? "?list&versions" : "?list&versions&delimiter=/";
    return visit_parse_key(visit, "prefix", query) &&
           visit_field(visit, "filter", versions->filter);
}

void route_deleted(struct visit *visit)
{
    struct version_page versions = {.key = visit->key};
    if (parse_search(visit, &versions) && fetch_listing(visit, &versions, SEARCH_VERSIONS) &&
        skip_to_match(visit, &versions)) {
        read_live_folders(visit, &versions);
        page_deleted(&visit->page, &versions);
    }
    free_listing(&versions);
}

void route_filter_deleted(struct visit *visit)
{
    struct version_page versions = {};
    struct buf *location = &visit->request->location;
    if (!parse_search(visit, &versions))
        return;

    visit_redirect(visit, "/deleted");
    url_put_text(location, "prefix", visit->key);
    url_put_text(location, "filter", versions.filter);
    if (versions.subfolders)
        url_put_uint(location, "subfolders", 1);
}

/* Renders an error page and returns false on failure. */
static bool restore_object(struct visit *visit, struct undo *undo, const char *doing)
{
    SCOPED_BUF text = {};
    enum undo_result result = versions_undo(undo);
    buf_addf(&text, "Could not %s%s", doing, buf_text(&undo->why));
    if (result == UNDO_REFUSED)
        visit_refuse_with(visit, 409, "The object was not restored", &text);
    else if (result != UNDO_DONE)
        visit_fail_with(visit, doing, &undo->why);
    buf_free(&undo->why);
    return result == UNDO_DONE;
}

void route_restore(struct visit *visit)
{
    struct key key;
    struct undo undo = {.client = visit->session.client, .key = &key};
    if (!visit_parse_object(visit, "", &key) ||
        !visit_parse_version(visit, "version", &undo.version) ||
        !visit_parse_version(visit, "newest", &undo.newest))
        return;

    if (restore_object(visit, &undo, "restore the object"))
        visit_return(visit, "/versions", "key", visit->key, "restore");
}

/* Refuses a row that names no delete marker, because restoring an object that still exists would
 * revert it to an older version. */
void route_restore_selected(struct visit *visit)
{
    struct selection selection;
    struct selected row;
    SCOPED_BUF doing = {};
    if (!visit_parse_selection(visit, &selection))
        return;

    for (size_t restored = 0; selection_next(&selection, &row); restored++) {
        if (!row.marker.kind) {
            visit_refuse(visit, 400, "The object was not restored", "Select a deleted object.");
            return;
        }

        struct undo undo = {.client = visit->session.client, .key = &row.key, .newest = row.marker};
        buf_clear(&doing);
        buf_addf(&doing, "restore %s (objects restored before this failure: %zu)", row.key.bytes,
                 restored);
        if (!restore_object(visit, &undo, buf_text(&doing)))
            return;
    }
    visit_return(visit, "/keys", "prefix", visit->key, "restore");
}

/* --- Restoring a folder --- */

void route_confirm_restore(struct visit *visit)
{
    if (visit_parse_folder(visit))
        page_confirm_restore(&visit->page, visit->key, "");
}

/* Reads the point in time of the first round. If it is invalid, renders the form again. */
static bool begin_restore(struct visit *visit, struct restore *restore)
{
    char typed[FIELD_SIZE];
    SCOPED_BUF problem = {};
    if (!visit_field(visit, "at", typed))
        return false;

    const char *fault = *typed ? past_time_parse(typed, loop_wall_ms(), &restore->at_ms) : NULL;
    if (fault) {
        buf_addf(&problem, "Nothing was restored, because '%s' %s", typed, fault);
        visit->request->status = 400;
        visit->page.problem = visit_sentence(&problem);
        page_confirm_restore(&visit->page, visit->key, typed);
    }
    return !fault;
}

/* Reads the position and the counts that the previous round's page has passed on. */
static bool resume_restore(struct visit *visit, struct restore *restore)
{
    char position[3 * KEY_CAPACITY + 128];
    bool ok = visit_parameter(visit, "position", position, sizeof position) &&
              visit_number(visit, "at-ms", &restore->at_ms) &&
              visit_number(visit, "restored", &restore->restored) &&
              visit_number(visit, "kept", &restore->kept) &&
              visit_number(visit, "refused", &restore->refused);
    if (ok)
        buf_adds(&restore->position, position);
    else
        visit_refuse(visit, 400, "The restore has stopped", "Start it again to restore the rest.");
    return ok;
}

void route_restore_folder(struct visit *visit)
{
    char refusal[4 * KEY_MAX];
    SCOPED_BUF prefix = {};
    struct restore restore = {.client = visit->session.client, .prefix = &prefix};
    if (!visit_parse_folder(visit))
        return;

    bool is_valid;
    if (visit_has(visit, "position"))
        is_valid = resume_restore(visit, &restore);
    else
        is_valid = begin_restore(visit, &restore);
    if (!is_valid)
        return;

    if (!visit_parameter(visit, "refusal", refusal, sizeof refusal))
        *refusal = 0;

    buf_adds(&prefix, visit->key);

    /* If the reason for a failure starts with a space, it names the key that was not restored. */
    if (restore_step(&restore, ROUND_MS))
        page_restoring(&visit->page, &restore, *refusal ? refusal : buf_text(&restore.why));
    else
        visit_fail_with(visit, *buf_text(&restore.why) == ' ' ? "restore" : "restore the folder",
                        &restore.why);
    restore_free(&restore);
}
