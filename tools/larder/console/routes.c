/*
 * This file handles the console's HTTP requests:
 *
 *   GET  /                      shows the overview
 *   GET  /keys?prefix=&start=   shows one page of a folder
 *   GET  /download?key=         sends an object as an attachment
 *   GET  /events?prefix=        forwards the master's ?watch stream
 *   POST /repair, /scrub, ...   performs an action and redirects to the overview
 *
 * The table `changes` lists the actions. Keys are passed in the query, because browsers would
 * resolve "." and ".." in a path.
 */
#include "tools/larder/console/routes.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/json.h"
#include "common/format/key.h"
#include "common/format/placement.h"
#include "common/http/http_client.h"
#include "tools/larder/api/client.h"
#include "tools/larder/console/assets.h"
#include "tools/larder/console/pages.h"
#include "tools/larder/console/store.h"

enum {
    PAGE_ENTRIES = 200,
    /* The limit on concurrent downloads, and separately on concurrent watches. Each stream occupies
     * a thread, so the limit keeps some threads free for pages. */
    STREAMS_MAX = WEB_REQUESTS * 3 / 8,
    STALL_MS = 40 * 1000 /* The idle timeout of streams. A watch sends a heartbeat every 15 s. */
};

/* The actions behind the buttons on the overview. */
static const struct change {
    const char *path;
    const char *master_path; /* The path to POST to, or NULL to call store_scrub(). */
    const char *doing, *location, *notice;
} changes[] = {
    {"/repair", "/admin/repair", "start the repair", "/?repair", "The repair has started."},
    {"/scrub", NULL, "start the scrub", "/?scrub", "The scrub has started."},
    {"/drain", "/admin/drain", "drain the volume", "/?drain", "The drain has started."},
    {"/stop-drain", "/admin/drain?stop", "stop the drain", "/?stop-drain",
     "The drain is canceled."},
};
enum { CHANGES = sizeof changes / sizeof *changes };

/* The state of one request from a browser. */
struct visit {
    struct console *console;
    struct web_request *request;
    struct session session;
    struct page page;           /* The page to send, unless its output is empty. */
    char key[KEY_CAPACITY + 1]; /* The requested key or prefix. */
    struct buf path;            /* The path and query to request from the master. */
    bool streaming;             /* The response headers have been sent. */
};

static void refuse(struct visit *visit, int status, const char *title, const char *text)
{
    visit->request->status = status;
    page_error(&visit->page, title, text);
}

/* Renders an error page that explains why the session's last request failed. */
static void fail(struct visit *visit, const char *doing)
{
    struct buf text = BUF_INIT;
    int status = visit->session.status;
    const char *title = status ? "The request failed" : "The master does not respond";
    buf_addf(&text, "Could not %s%s.", doing, buf_text(&visit->session.why));
    if (status == 401 || status == 403) {
        title = "The master denied access";
        buf_adds(&text,
                 " Run 'larder console --credentials FILE' with an access key that permits this.");
    }
    refuse(visit, status == 404 ? 404 : 502, title, buf_text(&text));
    buf_free(&text);
}

/* Decodes a query or form parameter into `to`, which becomes "" if the parameter is absent. Returns
 * false if it is malformed, too long or contains a NUL. */
static bool parameter(const struct visit *visit, const char *name, char *to, size_t max)
{
    const struct buf *form = &visit->request->form;
    long len = key_query(buf_text(form), form->len, name, to, max);
    if (len < 0)
        *to = 0;
    return len == -1 || (size_t)len == strlen(to);
}

/* Sets visit->key from the parameter `name`, and visit->path to the encoded key followed by
 * `query`. If the key is invalid, renders an error page and returns false. Keys under /admin/ are
 * invalid, because they would reach the master's admin routes. */
static bool parse_key(struct visit *visit, const char *name, const char *query)
{
    char *key = visit->key;
    bool good = parameter(visit, name, key, KEY_CAPACITY);
    if (*key != '/') {
        memmove(key + 1, key, strlen(key) + 1);
        *key = '/';
    }
    key_encode(&visit->path, key, strlen(key));
    buf_adds(&visit->path, query);
    if (good && !key_is_admin(key, strlen(key)) && buf_ok(&visit->path))
        return true;
    refuse(visit, 400, "Invalid key",
           "A key must not exceed 1,024 bytes, contain a NUL, or begin with /admin/.");
    return false;
}

/* --- Pages --- */

static void show_overview(struct visit *visit)
{
    struct survey survey;
    visit->page.kind = PAGE_OVERVIEW;
    for (size_t i = 0; i < CHANGES; i++)
        if (strcmp(buf_text(&visit->request->form), changes[i].location + strlen("/?")) == 0)
            visit->page.notice = changes[i].notice;
    if (store_survey(&visit->session, &survey)) {
        visit->page.master = *client_masters(visit->session.client);
        page_overview(&visit->page, &survey);
    } else {
        fail(visit, "get the status");
    }
    survey_free(&survey);
}

static void show_keys(struct visit *visit)
{
    char start[KEY_CAPACITY + 1];
    if (!parse_key(visit, "prefix", "?list&sizes&delimiter=/"))
        return;
    visit->page.kind = PAGE_KEYS;
    buf_addf(&visit->path, "&limit=%d&start=", PAGE_ENTRIES);
    if (parameter(visit, "start", start, sizeof start))
        key_encode(&visit->path, start, strlen(start));
    struct json *list = store_json(&visit->session, visit->path.data);
    visit->page.master = *client_masters(visit->session.client);
    if (!list)
        fail(visit, "list the keys");
    else if (json_member(list, "values"))
        page_keys(&visit->page, visit->key, list);
    else
        refuse(visit, 502, "The master is too old", "It cannot list folders. Use 'larder ls'.");
    json_free(list);
}

/* --- Streams --- */

static bool forward_chunk(void *arg, const char *data, size_t len)
{
    struct visit *visit = arg;
    visit->streaming = client_status(visit->session.client) == 200;
    return !visit->streaming || web_send(visit->request, data, len);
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
                                        .stall_ms = STALL_MS};
    if (atomic_fetch_add(count, 1) < STREAMS_MAX) {
        enum status st = client_send(session->client, &spec, visit->path.data);
        session->status = st ? 0 : client_status(session->client);
        if (!visit->streaming && session->status != 200) {
            client_why(session->client, st, &session->why);
            fail(visit, doing);
        }
    } else {
        refuse(visit, 503, "Too many downloads or open pages", "Try again when one has ended.");
    }
    atomic_fetch_sub(count, 1);
}

/* Sends an object as an attachment. It first asks the master for the object's length and ETag with
 * a HEAD request. The GET that follows has If-Match, so it returns the same version. The object's
 * stored headers are not forwarded. */
static void download(struct visit *visit)
{
    struct web_request *request = visit->request;
    struct client *client = visit->session.client;
    struct buf condition = BUF_INIT;
    if (!parse_key(visit, "key", "?relay"))
        return;
    if (!store_request(&visit->session, "HEAD", visit->path.data, NULL) ||
        !client_header(client, "Content-Length")) {
        fail(visit, "read the object");
        return;
    }
    const char *name = strrchr(visit->key, '/') + 1;
    request->length = strtoll(client_header(client, "Content-Length"), NULL, 10);
    request->type = "application/octet-stream";
    buf_adds(&request->disposition, *name ? "attachment; filename*=UTF-8''" : "attachment");
    key_encode(&request->disposition, name, strlen(name));
    if (client_header(client, "ETag"))
        buf_addf(&condition, "If-Match: %s", client_header(client, "ETag"));
    stream(visit, &visit->console->downloads, condition.data, "read the object");
    buf_free(&condition);
}

static void watch(struct visit *visit)
{
    visit->request->type = "text/event-stream";
    if (parse_key(visit, "prefix", "?watch"))
        stream(visit, &visit->console->watches, NULL, "watch the keys");
}

/* --- Actions --- */

static void apply_change(struct visit *visit, const struct change *change)
{
    char token[SHA256_HEX + 1] = "", volume[VOLUME_NAME_MAX + 1];
    if (!parameter(visit, "token", token, sizeof token) ||
        !crypto_equal(token, visit->console->token, SHA256_HEX) ||
        !parameter(visit, "volume", volume, sizeof volume)) {
        refuse(visit, 403, "Nothing was changed",
               "The form is not from this run of the console. Open the overview and try again.");
    } else if (change->master_path ? store_request(&visit->session, "POST", change->master_path,
                                                   *volume ? volume : NULL)
                                   : store_scrub(&visit->session)) {
        visit->request->status = 303;
        visit->request->location = change->location;
    } else {
        fail(visit, change->doing);
    }
}

/* --- Routing --- */

static void route(struct visit *visit)
{
    static const struct {
        const char *path;
        void (*handle)(struct visit *visit);
    } reads[] = {
        {"/", show_overview}, {"/keys", show_keys}, {"/download", download}, {"/events", watch}};
    const char *path = buf_text(&visit->request->path);
    for (size_t i = 0; i < sizeof reads / sizeof *reads && !visit->request->post; i++)
        if (strcmp(path, reads[i].path) == 0) {
            reads[i].handle(visit);
            return;
        }
    for (size_t i = 0; i < CHANGES && visit->request->post; i++)
        if (strcmp(path, changes[i].path) == 0) {
            apply_change(visit, &changes[i]);
            return;
        }
    refuse(visit, 404, "Page not found", "Use the links at the top of this page.");
}

static void reply(struct web_request *request, const char *type, const char *text)
{
    buf_free(&request->disposition);
    request->type = type;
    request->length = (int64_t)strlen(text);
    (void)web_send(request, text, (size_t)request->length);
}

void routes_respond(void *arg, struct web_request *request)
{
    struct console *console = arg;
    struct visit visit = {.console = console, .request = request, .page.token = console->token};
    const struct asset *asset = asset_find(buf_text(&request->path));
    if (asset) {
        reply(request, asset->type, asset->text);
        return;
    }
    if (session_begin(console->store, &visit.session))
        route(&visit);
    else
        fail(&visit, "contact the master");
    session_end(&visit.session);
    if (!buf_ok(&visit.page.out)) {
        request->status = 500;
        reply(request, "text/plain", "The console is out of memory.\n");
    } else if (visit.page.out.len) {
        reply(request, "text/html; charset=utf-8", visit.page.out.data);
    }
    buf_free(&visit.page.out);
    buf_free(&visit.path);
}
