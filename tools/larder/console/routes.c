/*
 * This file handles the console's HTTP requests:
 *
 *   GET  /                      shows the overview
 *   GET  /?token=               admits a browser to a console that has credentials (sign_in.c)
 *   GET  /keys?prefix=&start=   shows one page of a folder, or of a search (folder_list.h)
 *   POST /repair, /scrub, ...   performs an action and redirects to the overview
 *   POST /sign-in, /sign-out    begin and end a login (sign_in.c)
 *   POST /sign-in/start         begins a single sign-on (sign_on.c)
 *
 * The table `routes` lists the other pages and forms.
 *
 * Every request other than a GET, except for signing in and out, must carry the CSRF token of the
 * page.
 *
 * The table `changes` lists the actions. Keys are passed in the query, because browsers would
 * resolve "." and ".." in a path.
 */
#include "tools/larder/console/routes.h"

#include <stdcountof.h>
#include <string.h>

#include "common/format/placement/placement.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/disk_checks.h"
#include "tools/larder/console/callback.h"
#include "tools/larder/console/handlers.h"
#include "tools/larder/console/objects/lasting_links.h"
#include "tools/larder/console/traffic_section.h"
#include "tools/larder/console/visit.h"
#include "tools/larder/terminal/access_key.h"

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
enum { CHANGES = countof(changes) };

/* What the parameter "done" confirms after a redirect. */
static const char *const notices[][2] = {
    {"create", "The bucket was created."},     {"delete", "Deleted."},
    {"remove", "The access key was removed."}, {"restore", "Restored."},
    {"settings", "The settings were saved."},  {"tags", "The tags were saved."},
    {"folder", "The folder was created."},     {"policy", "The policy was saved."},
    {"no_policy", "The policy was removed."},  {"group", "The group was saved."},
    {"no_group", "The group was removed."},    {"rename", "Renamed."},
    {"revoke", "The link was revoked."}};

/* --- Pages --- */

/* Hides the overview if the access key of a console without --login may not see it. */
static void check_own_key(struct visit *visit)
{
    struct permissions may;
    if (store_permissions(&visit->session, "/", &may))
        visit->page.hides_overview = may.authenticated && !may.admin;
    permissions_free(&may);
}

/* Shows the overview, or the list of objects if the user may not see the overview. */
static void show_overview(struct visit *visit)
{
    struct survey survey;
    if (!visit->console->logins && access_key_is_set())
        check_own_key(visit);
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
    struct survey survey = {};
    if (!visit->page.hides_overview) /* Each refresh of a refused page would be another refusal. */
        visit->page.kind = PAGE_LIST;

    store_survey_traffic(&visit->session, &survey);
    if (!survey.has_traffic)
        visit_fail(visit, "get the counts of requests");
    else
        page_traffic(&visit->page, &survey);
    survey_free(&survey);
}

/* --- Actions --- */

static bool send_change(struct session *session, const struct change *change, const char *volume)
{
    if (!change->master_path)
        return store_scrub(session);

    /* A drain must not count on the replicas of a disk that has died in its sleep. */
    if (!strcmp(change->master_path, ROUTE_DRAIN) && disk_checks_may_sleep(session->client)) {
        SCOPED_BUF why = {};
        if (!disk_checks_await(session->client, &why)) {
            buf_clear(&session->why);
            buf_addf(&session->why, ": %s", why.len ? buf_text(&why) : "the console is stopping");
            session->status = 503;
            return false;
        }
    }
    return store_request(session, "POST", change->master_path, *volume ? volume : NULL);
}

static void ask_to_drain(struct visit *visit, const char *volume)
{
    visit_ask(visit, &(struct question){
                         .title = "Drain this volume?",
                         .consequence =
                             "It gets no new objects, and all its replicas move to other volumes. "
                             "Stopping the drain does not bring them back at once.",
                         .details = volume,
                         .button = "Drain",
                         .cancel_url = "/"});
}

static void apply_change(struct visit *visit, const struct change *change)
{
    char volume[VOLUME_NAME_MAX + 1];
    if (!visit_parameter(visit, "volume", volume, sizeof volume))
        visit_refuse(visit, 400, "Nothing was changed", "The name of the volume is invalid.");
    else if (strcmp(change->path, "/drain") == 0 && !visit_is_confirmed(visit))
        ask_to_drain(visit, volume);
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
    {HTTP_GET, TAB_OBJECTS, "/events", route_events},
    {HTTP_GET, TAB_OBJECTS, "/download", route_download},
    {HTTP_GET, TAB_OBJECTS, "/zip", route_zip_folder},
    {HTTP_POST, TAB_OBJECTS, "/zip", route_zip_selected},
    {HTTP_GET, TAB_OBJECTS, "/preview", route_preview},
    {HTTP_GET, TAB_OBJECTS, "/object", route_object},
    {HTTP_GET, TAB_OBJECTS, "/rename", route_ask_new_name},
    {HTTP_POST, TAB_OBJECTS, "/rename", route_rename},
    {HTTP_POST, TAB_OBJECTS, "/tags", route_tags},
    {HTTP_POST, TAB_OBJECTS, "/share", route_share},
    {HTTP_GET, TAB_OBJECTS, "/add-link", route_ask_for_link},
    {HTTP_POST, TAB_OBJECTS, "/add-link", route_add_link},
    {HTTP_GET, TAB_LINKS, "/links", route_links},
    {HTTP_GET, TAB_LINKS, "/revoke-link", route_confirm_revoke_link},
    {HTTP_POST, TAB_LINKS, "/revoke-link", route_revoke_link},
    {HTTP_POST, TAB_OBJECTS, "/upload", edit_begin_upload},
    {HTTP_PUT, TAB_OBJECTS, "/upload", edit_continue_upload},
    {HTTP_POST, TAB_OBJECTS, "/cancel-upload", edit_cancel_upload},
    {HTTP_GET, TAB_NONE, "/delete", route_confirm_delete},
    {HTTP_POST, TAB_NONE, "/delete", route_delete},
    {HTTP_POST, TAB_OBJECTS, "/delete-selected", route_delete_selected},
    {HTTP_GET, TAB_OBJECTS, "/versions", route_versions},
    {HTTP_GET, TAB_OBJECTS, "/deleted", route_deleted},
    {HTTP_POST, TAB_OBJECTS, "/deleted", route_filter_deleted},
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
    {HTTP_GET, TAB_NONE, "/held-form", route_held_form},
};

static const char *find_notice(const struct visit *visit)
{
    char done[16];
    if (visit->request->method == HTTP_GET && visit_parameter(visit, "done", done, sizeof done))
        for (size_t i = 0; i < countof(notices); i++)
            if (strcmp(done, notices[i][0]) == 0)
                return notices[i][1];
    return NULL;
}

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

static void route(struct visit *visit)
{
    /* If the user has sent the held form, its page must no longer say that nothing was changed. */
    if (visit->console->logins && visit_is_form(visit))
        logins_hold_form(visit->console->logins, visit->login.id, NULL);

    parse_back(visit);
    visit->page.notice = find_notice(visit);
    if (is_route(visit, HTTP_GET, "/keys") && visit_has(visit, JOB_UNFINISHED))
        visit->page.problem = JOB_MAY_BE_PARTLY_DONE " To finish it, start it again.";

    for (size_t i = 0; i < countof(routes); i++)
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

static void refuse_old_token(struct visit *visit)
{
    visit->request->status = 403;
    if (visit_is_form(visit))
        visit_offer_again(visit, visit_form(visit),
                          "the page was from an earlier run of the console or an earlier sign-in");
    else
        page_error(&visit->page, "Nothing was changed",
                   "The page is from an earlier run of the console or an earlier sign-in. Reload "
                   "it and try again.");
}

/* Checks who sends the request, and then routes it. */
static void admit(struct visit *visit)
{
    const struct buf *path = &visit->request->path;
    bool login = visit->console->logins != NULL;

    if (*visit->console->url_token && !sign_in_check_url_token(visit))
        return;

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

    /* Signing out needs no token, because it must work on a page from an earlier sign-in too. */
    if (login && is_route(visit, HTTP_POST, "/sign-out"))
        sign_out(visit);
    else if (visit->request->has_too_many_fields)
        visit_refuse(visit, 413, "The form has too many fields",
                     "Nothing was changed, because the console accepts at most 10,000 fields. Go "
                     "back, and select fewer items.");
    else if (visit->request->method != HTTP_GET && !has_token(visit))
        refuse_old_token(visit);
    else if (!session_begin(visit->console->store, login ? &visit->login.key : NULL,
                            visit->request->peer.data, &visit->session))
        visit_fail(visit, "contact the master");
    else if (!login || sign_in_confirm(visit))
        route(visit);
}

/* Replaces a page that could not be rendered completely with an error page. */
static void replace_failed_page(struct visit *visit)
{
    struct console_page *page = &visit->page;
    buf_clear(&page->out);
    page->kind = PAGE_ONCE;
    page->notice = page->problem = NULL;
    page->has_filter = false;

    visit->request->status = 503;
    page_error(page, "The page cannot be shown",
               "The form or the master's response is invalid, or OpenSSL lacks SHA-256. Go back, "
               "reload the page, and try again. If that fails too, check that the console and "
               "the master have the same version.");
}

void routes_respond(void *arg, struct web_request *request)
{
    struct console *console = arg;
    struct visit visit = {.console = console, .request = request, .page.token = console->token};
    const struct asset *asset = asset_find(buf_text(&request->path));
    if (asset && request->method == HTTP_GET) {
        request->type = asset->type;
        buf_adds(&request->body, asset->text);
        return;
    }

    admit(&visit);
    session_end(&visit.session);

    if (visit.page.has_failed)
        replace_failed_page(&visit);
    if (visit.page.out.len) {
        buf_free(&request->disposition);
        buf_free(&request->etag);
        buf_free(&request->content_range);
        request->policy = WEB_PAGE;
        request->type = "text/html; charset=utf-8";
    }
    request->body = visit.page.out;
    buf_free(&visit.path);
}
