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

/* Fetches one page of the versions below the parameter `name`, and renders it with `render`. A
 * position among a key's versions may contain any byte, so `start` stays percent-encoded. */
static void show_listing(struct visit *visit, const char *name, const char *query, int limit,
                         void (*render)(struct console_page *page,
                                        const struct version_page *versions))
{
    char start[3 * KEY_CAPACITY + 128];
    struct version_page versions = {.key = visit->key};
    if (!visit_parse_key(visit, name, query))
        return;
    if (!visit_parameter(visit, "start", start, sizeof start) || strpbrk(start, "&# \t\r\n")) {
        visit_refuse(visit, 400, "Invalid page", "Go back to the first page of the list.");
        return;
    }

    url_put_uint(&visit->path, "limit", (uint64_t)limit);
    url_put_flag(&visit->path, "start=");
    buf_adds(&visit->path, start);
    if (store_permissions(&visit->session, visit->key, &versions.may))
        versions.list = store_json(&visit->session, visit->path.data);

    if (!versions.list) {
        visit_fail(visit, "list the versions");
    } else {
        read_live_folders(visit, &versions);
        render(&visit->page, &versions);
    }

    json_free(versions.live);
    json_free(versions.list);
    permissions_free(&versions.may);
}

void route_versions(struct visit *visit)
{
    show_listing(visit, "key", "?list&versions", PAGE_VERSIONS, page_versions);
}

void route_deleted(struct visit *visit)
{
    show_listing(visit, "prefix", "?list&versions&delimiter=/", SEARCH_VERSIONS, page_deleted);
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
