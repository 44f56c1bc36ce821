/*
 * This file handles the console's HTTP requests:
 *
 *   GET  /                      shows the overview
 *   GET  /keys?prefix=&start=   shows one page of a folder, or of a search (folder_list.h)
 *   GET  /download?key=         sends an object, or its &version=, as an attachment
 *   GET  /preview?key=          sends an image for an object's page
 *   GET  /events?prefix=        forwards the master's ?watch stream
 *   POST /repair, /scrub, ...   performs an action and redirects to the overview
 *   POST /sign-in, /sign-out    begin and end a login (sign_in.c)
 *   POST /sign-in/start         begins a single sign-on (sign_on.c)
 *
 * The table `routes` lists the other pages and forms.
 *
 * Every request other than a GET, except for signing in, must carry the CSRF token of the page.
 *
 * The table `changes` lists the actions. Keys are passed in the query, because browsers would
 * resolve "." and ".." in a path.
 */
#include "tools/larder/console/routes.h"

#include <stdlib.h>
#include <string.h>

#include "common/format/objects/key.h"
#include "common/format/placement/placement.h"
#include "common/http/client/http_client.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/disk_checks.h"
#include "tools/larder/api/versions.h"
#include "tools/larder/console/callback.h"
#include "tools/larder/console/handlers.h"
#include "tools/larder/console/objects/preview.h"
#include "tools/larder/console/traffic_section.h"
#include "tools/larder/console/visit.h"

/* The actions behind the buttons on the overview. */
static const struct change {
    const char *path;
    const char *master_path; /* The path to POST to, or NULL to call store_scrub(). */
    /* `doing` completes "Could not ...". After a success, the browser is redirected to `location`,
     * whose query makes the overview show `notice`. */
    const char *doing, *location, *notice;
} changes[] = {
    {"/repair", ROUTE_REPAIR, "start the repair", "/?repair", "The repair has started."},
    {"/scrub", NULL, "start the scrub", "/?scrub", "The scrub has started."},
    {"/drain", ROUTE_DRAIN, "drain the volume", "/?drain", "The drain has started."},
    {"/stop-drain", ROUTE_DRAIN "?stop", "stop the drain", "/?stop-drain",
     "The drain is canceled."},
};
enum { CHANGES = sizeof changes / sizeof *changes };

/* What the parameter "done" confirms after a redirect. */
static const char *const notices[][2] = {
    {"create", "The bucket was created."},     {"delete", "Deleted."},
    {"remove", "The access key was removed."}, {"restore", "Restored."},
    {"settings", "The settings were saved."},  {"tags", "The tags were saved."},
    {"folder", "The folder was created."},     {"policy", "The policy was saved."},
    {"no_policy", "The policy was removed."},  {"group", "The group was saved."},
    {"no_group", "The group was removed."}};

/* --- Pages --- */

/* Shows the overview, or the list of objects if the user may not see the overview. */
static void show_overview(struct visit *visit)
{
    struct survey survey;
    if (visit->page.hides_overview) {
        route_folder(visit);
        return;
    }

    visit->page.kind = PAGE_OVERVIEW;
    for (size_t i = 0; i < CHANGES; i++)
        if (strcmp(buf_text(&visit->request->form), changes[i].location + strlen("/?")) == 0)
            visit->page.notice = changes[i].notice;

    if (store_survey(&visit->session, &survey)) {
        visit->page.master = *client_masters(visit->session.client);
        page_overview(&visit->page, &survey);
    } else {
        visit_fail(visit, "get the status");
    }
    survey_free(&survey);
}

static void show_traffic(struct visit *visit)
{
    struct survey survey = {0};
    if (!visit->page.hides_overview) /* Each refresh of a refused page would be another refusal. */
        visit->page.kind = PAGE_LIST;

    store_survey_traffic(&visit->session, &survey);

    /* A master that is too old to count requests responds with 404, which the page explains. */
    if (survey.why_no_traffic && visit->session.status != 404)
        visit_fail(visit, "get the counts of requests");
    else
        page_traffic(&visit->page, &survey);
    survey_free(&survey);
}

/* --- Streams --- */

/*
 * Passes a piece of the master's response on to the browser, and returns false to end the transfer.
 * The body of an error response is discarded.
 */
static bool forward_chunk(void *arg, const char *data, size_t len)
{
    struct visit *visit = arg;
    if (!visit_is_signed_in(visit))
        return false; /* A stream ends with its login. */

    visit->streaming = client_status(visit->session.client) == 200;
    if (!visit->streaming)
        return true;
    return web_send(visit->request, data, len);
}

/* Streams the master's response for visit->path to the browser, at the browser's pace. `count`
 * tracks the streams of this kind. `header` is an extra request header, or NULL. */
static void stream(struct visit *visit, atomic_uint *count, const char *header, const char *doing)
{
    struct session *session = &visit->session;
    const char *fields[] = {header, NULL};
    const struct http_call_spec spec = {.method = "GET",
                                        .headers = fields,
                                        .write = forward_chunk,
                                        .arg = visit,
                                        .stall_ms = STREAM_STALL_MS};
    if (!visit_begin_stream(visit, count))
        return;

    enum status st = client_send(session->client, &spec, visit->path.data);
    session->status = st ? 0 : client_status(session->client);
    if (!visit->streaming && session->status != 200) {
        client_why(session->client, st, &session->why);
        visit_fail(visit, doing);
    }
    atomic_fetch_sub(count, 1);
}

/* Sends an object as an attachment. It first asks the master for the object's length and ETag with
 * a HEAD request. The GET that follows has If-Match, so it returns the same version. The object's
 * stored headers are not forwarded.
 *
 * A preview has the type of an image. An <img> element ignores that it is an attachment and in a
 * sandbox, but each of the two keeps an SVG file's scripts from running if the user opens its URL.
 */
static void send_object(struct visit *visit, bool is_preview)
{
    struct web_request *request = visit->request;
    struct client *client = visit->session.client;
    SCOPED_BUF condition = BUF_INIT;
    struct version_id version;
    char query[VERSIONS_QUERY];

    if (!visit_parse_version(visit, "version", &version) ||
        !visit_parse_key(visit, "key", version.kind ? versions_query(version, query) : "?relay"))
        return;

    bool found = store_request(&visit->session, "HEAD", visit->path.data, NULL);
    if (!found || !client_header(client, "Content-Length")) {
        visit_fail(visit, "read the object");
        return;
    }

    const char *name = strrchr(visit->key, '/') + 1;
    request->length = strtoll(client_header(client, "Content-Length"), NULL, 10);
    request->type = is_preview
                        ? preview_image_type(visit->key, client_header(client, "Content-Type"))
                        : "application/octet-stream";
    if (!request->type) {
        visit_refuse(visit, 415, "No preview", "This object is not an image.");
        return;
    }

    request->sandboxed = is_preview;
    buf_adds(&request->disposition, *name ? "attachment; filename*=UTF-8''" : "attachment");
    key_encode(&request->disposition, name, strlen(name));

    if (client_header(client, "ETag"))
        buf_addf(&condition, "If-Match: %s", client_header(client, "ETag"));
    stream(visit, &visit->console->downloads, condition.data, "read the object");
}

static void download(struct visit *visit)
{
    send_object(visit, false);
}

static void preview(struct visit *visit)
{
    send_object(visit, true);
}

static void watch(struct visit *visit)
{
    visit->request->type = "text/event-stream";
    if (visit_parse_key(visit, "prefix", "?watch"))
        stream(visit, &visit->console->watches, NULL, "watch the objects");
}

/* --- Actions --- */

static bool send_change(struct session *session, const struct change *change, const char *volume)
{
    if (!change->master_path)
        return store_scrub(session);

    /* A drain must not count on the replicas of a disk that has died in its sleep. */
    if (!strcmp(change->master_path, ROUTE_DRAIN) && disk_checks_may_sleep(session->client)) {
        SCOPED_BUF why = BUF_INIT;
        if (!disk_checks_await(session->client, &why)) {
            buf_clear(&session->why);
            buf_addf(&session->why, ": %s", why.len ? buf_text(&why) : "the console is stopping");
            session->status = 503;
            return false;
        }
    }
    return store_request(session, "POST", change->master_path, *volume ? volume : NULL);
}

static void apply_change(struct visit *visit, const struct change *change)
{
    char volume[VOLUME_NAME_MAX + 1];
    if (!visit_parameter(visit, "volume", volume, sizeof volume))
        visit_refuse(visit, 400, "Nothing was changed", "The name of the volume is invalid.");
    else if (send_change(&visit->session, change, volume))
        visit_redirect(visit, change->location);
    else
        visit_fail(visit, change->doing);
}

/* --- Routing --- */

static bool is_route(const struct visit *visit, enum http_method method, const char *path)
{
    return visit->request->method == method && strcmp(buf_text(&visit->request->path), path) == 0;
}

static const struct {
    enum http_method method;
    enum page_tab tab;
    const char *path;
    void (*handle)(struct visit *visit);
} routes[] = {
    {HTTP_GET, TAB_OVERVIEW, "/", show_overview},
    {HTTP_GET, TAB_TRAFFIC, "/traffic", show_traffic},
    {HTTP_GET, TAB_BUCKETS, "/buckets", route_buckets},
    {HTTP_POST, TAB_BUCKETS, "/create-bucket", route_create_bucket},
    {HTTP_GET, TAB_BUCKETS, "/bucket", route_bucket},
    {HTTP_POST, TAB_BUCKETS, "/bucket", route_change_bucket},
    {HTTP_GET, TAB_BUCKETS, "/bucket-policy", route_bucket_policy},
    {HTTP_POST, TAB_BUCKETS, "/bucket-policy", route_change_bucket_policy},
    {HTTP_GET, TAB_OBJECTS, "/keys", route_folder},
    {HTTP_POST, TAB_OBJECTS, "/keys", route_filter_folder},
    {HTTP_GET, TAB_OBJECTS, "/new-folder", route_name_folder},
    {HTTP_POST, TAB_OBJECTS, "/new-folder", route_create_folder},
    {HTTP_GET, TAB_OBJECTS, "/events", watch},
    {HTTP_GET, TAB_OBJECTS, "/download", download},
    {HTTP_GET, TAB_OBJECTS, "/zip", route_zip_folder},
    {HTTP_POST, TAB_OBJECTS, "/zip", route_zip_selected},
    {HTTP_GET, TAB_OBJECTS, "/preview", preview},
    {HTTP_GET, TAB_OBJECTS, "/object", route_object},
    {HTTP_POST, TAB_OBJECTS, "/tags", route_tags},
    {HTTP_POST, TAB_OBJECTS, "/share", route_share},
    {HTTP_POST, TAB_OBJECTS, "/upload", edit_begin_upload},
    {HTTP_PUT, TAB_OBJECTS, "/upload", edit_continue_upload},
    {HTTP_POST, TAB_OBJECTS, "/cancel-upload", edit_cancel_upload},
    {HTTP_GET, TAB_NONE, "/delete", route_confirm_delete},
    {HTTP_POST, TAB_NONE, "/delete", route_delete},
    {HTTP_POST, TAB_OBJECTS, "/delete-selected", route_delete_selected},
    {HTTP_GET, TAB_OBJECTS, "/versions", route_versions},
    {HTTP_GET, TAB_OBJECTS, "/deleted", route_deleted},
    {HTTP_POST, TAB_OBJECTS, "/restore", route_restore},
    {HTTP_POST, TAB_OBJECTS, "/restore-selected", route_restore_selected},
    {HTTP_GET, TAB_OBJECTS, "/restore-folder", route_confirm_restore},
    {HTTP_POST, TAB_OBJECTS, "/restore-folder", route_restore_folder},
    {HTTP_GET, TAB_ACCESS_KEYS, "/access-keys", route_access_keys},
    {HTTP_POST, TAB_ACCESS_KEYS, "/add-access-key", route_add_access_key},
    {HTTP_POST, TAB_ACCESS_KEYS, "/rotate-access-key", route_rotate_access_key},
    {HTTP_POST, TAB_ACCESS_KEYS, "/remove-access-key", route_remove_access_key},
    {HTTP_POST, TAB_ACCESS_KEYS, "/edit-access-key", route_edit_access_key},
    {HTTP_GET, TAB_ACCESS_KEYS, "/policy", route_policy},
    {HTTP_POST, TAB_ACCESS_KEYS, "/policy", route_change_policy},
    {HTTP_GET, TAB_ACCESS_KEYS, "/group", route_group},
    {HTTP_POST, TAB_ACCESS_KEYS, "/group", route_change_group},
    {HTTP_GET, TAB_MY_KEY, "/my-key", route_tools_key},
};

static const char *find_notice(const struct visit *visit)
{
    char done[16];
    if (visit->request->method == HTTP_GET && visit_parameter(visit, "done", done, sizeof done))
        for (size_t i = 0; i < sizeof notices / sizeof *notices; i++)
            if (strcmp(done, notices[i][0]) == 0)
                return notices[i][1];
    return NULL;
}

static void route(struct visit *visit)
{
    visit->page.notice = find_notice(visit);
    for (size_t i = 0; i < sizeof routes / sizeof *routes; i++)
        if (is_route(visit, routes[i].method, routes[i].path)) {
            visit->page.tab = routes[i].tab;
            routes[i].handle(visit);
            return;
        }

    for (size_t i = 0; i < CHANGES; i++)
        if (is_route(visit, HTTP_POST, changes[i].path)) {
            apply_change(visit, &changes[i]);
            return;
        }

    visit_refuse(visit, 404, "Page not found", "Use the links at the top of this page.");
}

/* Returns whether the request has the page's CSRF token. A form has it in a field, and an upload
 * has it in a header. */
static bool has_token(const struct visit *visit)
{
    char field[SHA256_HEX + 1];
    const char *token = buf_text(&visit->request->token);
    if (!*token && visit_parameter(visit, "token", field, sizeof field))
        token = field;
    return strlen(token) == SHA256_HEX && crypto_equal(token, visit->page.token, SHA256_HEX);
}

/* Checks who sends the request, and then routes it. */
static void admit(struct visit *visit)
{
    const struct buf *path = &visit->request->path;
    bool login = visit->console->logins != NULL;

    if (login && is_route(visit, HTTP_POST, "/sign-in")) {
        sign_in(visit);
        return;
    }
    bool is_callback =
        visit->request->method == HTTP_GET && callback_is_path(buf_text(path), path->len);
    if (login && (is_route(visit, HTTP_POST, "/sign-in/start") || is_callback)) {
        sign_on(visit);
        return;
    }
    if (login &&
        (is_route(visit, HTTP_GET, "/sign-in") || is_route(visit, HTTP_GET, "/sign-in/start"))) {
        visit_redirect(visit, "/");
        return;
    }

    if (login && !sign_in_find(visit))
        return;

    if (visit->request->method != HTTP_GET && !has_token(visit))
        visit_refuse(visit, 403, "Nothing was changed",
                     "The page is from an earlier run of the console or an earlier sign-in. Reload "
                     "it and try again.");
    else if (login && is_route(visit, HTTP_POST, "/sign-out"))
        sign_out(visit);
    else if (!session_begin(visit->console->store, login ? &visit->login.key : NULL,
                            visit->request->peer.data, &visit->session))
        visit_fail(visit, "contact the master");
    else if (!login || sign_in_confirm(visit))
        route(visit);
}

void routes_respond(void *arg, struct web_request *request)
{
    struct console *console = arg;
    struct visit visit = {.console = console, .request = request, .page.token = console->token};
    const struct asset *asset = asset_find(buf_text(&request->path));
    if (asset) {
        request->type = asset->type;
        buf_adds(&request->body, asset->text);
        return;
    }

    admit(&visit);
    session_end(&visit.session);

    if (visit.page.out.len || !buf_ok(&visit.page.out)) {
        buf_free(&request->disposition);
        request->type = "text/html; charset=utf-8";
    }
    request->body = visit.page.out;
    buf_free(&visit.path);
}
