/* This file handles the console's requests for versions and for the settings of buckets. */
#include "tools/larder/console/version_routes.h"

#include <string.h>

#include "common/base/json.h"
#include "common/format/url.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/settings.h"
#include "tools/larder/api/versions.h"
#include "tools/larder/console/visit.h"

enum {
    PAGE_VERSIONS = 200,
    /* The search for deleted objects reads this many versions for one page. */
    SEARCH_VERSIONS = 1000
};

/* Fetches one page of the versions below the parameter `name`, and renders it with `render`. A
 * position among a key's versions may contain any byte, so `start` stays percent-encoded. */
static void show_listing(struct visit *visit, const char *name, const char *query, int limit,
                         void (*render)(struct page *page, const struct version_page *versions))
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
    if (!buf_ok(&visit->path) || !store_permissions(&visit->session, visit->key, &versions.may) ||
        !(versions.list = store_json(&visit->session, visit->path.data)))
        visit_fail(visit, "list the versions");
    else if (!json_member(versions.list, "versions"))
        visit_refuse(visit, 502, "The master is too old", "It cannot list versions. Upgrade it.");
    else
        render(&visit->page, &versions);
    json_free(versions.list);
    permissions_free(&versions.may);
}

void route_versions(struct visit *visit)
{
    if (visit_has(visit, "done"))
        visit->page.notice = "The object was restored.";
    show_listing(visit, "key", "?list&versions", PAGE_VERSIONS, page_versions);
}

void route_deleted(struct visit *visit)
{
    show_listing(visit, "prefix", "?list&versions&delimiter=/", SEARCH_VERSIONS, page_deleted);
}

void route_restore(struct visit *visit)
{
    struct session *session = &visit->session;
    struct key key;
    struct undo undo = {.client = session->client, .key = &key};
    if (!visit_parse_key(visit, "key", "") ||
        !visit_parse_version(visit, "version", &undo.version) ||
        !visit_parse_version(visit, "newest", &undo.newest))
        return;
    if (key_from_path(&key, visit->path.data, visit->path.len)) {
        visit_refuse(visit, 400, "Nothing was restored", "Choose an object.");
        return;
    }
    enum undo_result result = versions_undo(&undo);
    if (result == UNDO_DONE) {
        visit_redirect(visit, "/versions?key=");
        buf_adds(&visit->request->location, visit->path.data);
        url_put_text(&visit->request->location, "done", "restore");
    } else if (result == UNDO_REFUSED) {
        buf_addc(&undo.why, '.');
        visit_refuse(visit, 409, "The object was not restored",
                     buf_text(&undo.why) + strspn(buf_text(&undo.why), ": "));
    } else {
        session->status = client_status(session->client);
        buf_adds(&session->why, buf_text(&undo.why));
        visit_fail(visit, "restore the object");
    }
    buf_free(&undo.why);
}

void route_bucket(struct visit *visit)
{
    struct session *session = &visit->session;
    struct shown_settings settings;
    char bucket[KEY_BUCKET_MAX + 1];
    if (!visit_parse_key(visit, "prefix", ""))
        return;
    if (!settings_bucket_of(visit->key, bucket)) {
        visit_refuse(visit, 400, "Invalid bucket name", "Choose a bucket on the Keys page.");
        return;
    }
    if (settings_fetch(session->client, bucket, &settings)) {
        page_bucket(&visit->page, bucket, &settings);
    } else {
        session->status = client_status(session->client);
        buf_adds(&session->why, buf_text(&settings.why));
        visit_fail(visit, "read the bucket's settings");
    }
    settings_free(&settings);
}
