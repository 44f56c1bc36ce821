/* This file handles the console's requests that show and create folders. */
#include <string.h>

#include "common/base/json.h"
#include "common/format/network/url.h"
#include "common/http/client/http_client.h"
#include "common/protocol/headers.h"
#include "tools/larder/api/client.h"
#include "tools/larder/console/handlers.h"
#include "tools/larder/console/visit.h"

enum { CREATE_MS = 90 * 1000 };

static_assert(KEY_CAPACITY + 1 >= FIELD_SIZE, "room for the filter");

/* Parses the parameters of a folder's page. An invalid position or order is ignored, because only
 * an edited link can have one. */
static bool parse_view(struct visit *visit, struct folder_view *view)
{
    char order[8];
    uint64_t subfolders;
    if (!visit_parameter(visit, "start", view->start, sizeof view->start))
        *view->start = 0;
    if (!visit_parameter(visit, "end", view->end, sizeof view->end))
        *view->end = 0;
    if (!visit_parameter(visit, "after", view->after, sizeof view->after) ||
        !visit_number(visit, "value", &view->after_value))
        *view->after = 0;

    view->subfolders = visit_number(visit, "subfolders", &subfolders) && subfolders;
    (void)visit_parameter(visit, "sort", order, sizeof order);
    view->order = folder_order_named(order);
    return visit_field(visit, "filter", view->filter);
}

static void add_query(struct buf *url, const struct folder_view *view)
{
    url_put_text(url, "prefix", view->prefix);
    url_put_text(url, "filter", view->filter);
    if (view->subfolders)
        url_put_uint(url, "subfolders", 1);
    url_put_text(url, "sort", folder_order_name(view->order));
    if (*view->start)
        url_put_text(url, "start", view->start);
    if (*view->end)
        url_put_text(url, "end", view->end);
    if (*view->after) {
        url_put_text(url, "after", view->after);
        url_put_uint(url, "value", view->after_value);
    }
}

/* Makes the page's deletions return to this view, if its query fits. */
static void set_back(struct console_page *page, const struct folder_view *view)
{
    *page->back = 0;
    if (folder_view_is_unfiltered(view) && !view->subfolders && !*view->start && !*view->after)
        return;

    SCOPED_BUF query = {};
    add_query(&query, view);
    if (query.len < sizeof page->back)
        memcpy(page->back, buf_text(&query), query.len + 1);
}

/* Fills in the folder's listing, which includes the buckets at the top level. Renders an error page
 * and returns false on failure. */
static bool read_folder(struct visit *visit, struct folder *folder)
{
    struct session *session = &visit->session;
    struct bucket_list buckets = {};
    SCOPED_BUF why = {};
    bool shows_buckets =
        folder->may.known && !folder->view.subfolders && !strchr(visit->key + 1, '/');
    if (shows_buckets && !buckets_summarize(session->client, NULL, &buckets, &why)) {
        visit_fail_with(visit, "list the buckets", &why);
        buckets_free(&buckets);
        return false;
    }

    bool ok = folder_list_read(session, &folder->view, &buckets, &visit->console->scans,
                               &folder->listing);
    if (folder->listing.is_long)
        visit->page.kind = PAGE_ONCE;
    if (!ok)
        visit_fail(visit, "list the objects");
    buckets_free(&buckets);
    return ok;
}

/* Finds out which links lead anywhere. A policy that allows listing objects need not allow listing
 * versions or reading settings, and only the master can evaluate it. */
static void check_links(struct visit *visit, struct folder *folder)
{
    if (!folder->may.list || !folder->may.report.has_policies)
        return;

    folder->hides_settings = folder->versioning == BUCKET_UNKNOWN;
    if (!page_may_have_versions(folder->versioning))
        return;

    SCOPED_BUF path = {};
    buf_addf(&path, "%s?list&versions&delimiter=/&limit=1", buf_text(&visit->path));
    bool is_listed = store_request(&visit->session, "GET", path.data, NULL);
    folder->hides_versions = !is_listed && visit->session.status == 403;
}

void route_folder(struct visit *visit)
{
    struct folder folder = {.view.prefix = visit->key};
    if (!visit_parse_key(visit, "prefix", "") || !parse_view(visit, &folder.view))
        return;

    visit->page.kind = PAGE_LIST;
    visit->page.tab = TAB_OBJECTS;
    set_back(&visit->page, &folder.view);

    if (!store_permissions(&visit->session, visit->key, &folder.may)) {
        visit_fail(visit, "list the objects");
    } else if (!folder.may.list || read_folder(visit, &folder)) {
        visit->page.master = *client_masters(visit->session.client);
        folder.versioning = settings_versioning(visit->session.client, visit->key);
        check_links(visit, &folder);
        page_folder(&visit->page, &folder);
    }

    permissions_free(&folder.may);
    folder_list_free(&folder.listing);
}

void route_filter_folder(struct visit *visit)
{
    struct folder_view view = {.prefix = visit->key};
    if (!visit_parse_key(visit, "prefix", "") || !parse_view(visit, &view))
        return;

    visit_redirect(visit, "/keys");
    add_query(&visit->request->location, &view);
}

/* --- A new folder, which is an empty object whose name ends in a slash, as in S3 --- */

static bool parse_parent(struct visit *visit)
{
    if (!visit_parse_folder(visit))
        return false;
    if (!visit->key[1])
        visit_refuse(visit, 400, "Choose a bucket",
                     "A folder at the top level is a bucket. Create it on the Buckets page.");
    return visit->key[1] != 0;
}

void route_name_folder(struct visit *visit)
{
    if (parse_parent(visit))
        page_new_folder(&visit->page, visit->key, "");
}

/* Appends the new folder's key to `folder`. Returns NULL, or what is wrong with the name. */
static const char *join_name(struct buf *folder, const char *parent, const char *name)
{
    struct key key;
    name += strspn(name, "/");
    size_t len = strcspn(name, "/");
    buf_addf(folder, "%s%.*s/", parent, (int)len, name);

    /* Refuse the names "", "." and "..". */
    if (len <= 2 && strspn(name, ".") == len)
        return "Enter a name. It cannot be one dot or two dots.";
    if (name[len + strspn(name + len, "/")])
        return "A folder's name cannot contain a slash. Create one level at a time.";
    if (key_from_bytes(&key, buf_text(folder), folder->len))
        return "This name is too long. The whole path can have at most 1,024 bytes.";
    return NULL;
}

/* Returns whether any object is stored below `path`. Also returns false if the access key may not
 * list it. */
static bool is_in_use(struct session *session, const char *path)
{
    SCOPED_BUF query = {};
    buf_addf(&query, "%s?list&sizes&limit=1", path);
    SCOPED_JSON *list = store_json(session, query.data);
    return json_count(json_member(list, "values")) > 0;
}

static void refuse_name(struct visit *visit, const char *name, int status, const char *problem)
{
    visit->request->status = status;
    visit->page.problem = problem;
    page_new_folder(&visit->page, visit->key, name);
}

static void create_folder(struct visit *visit, const char *name, const struct buf *folder)
{
    struct session *session = &visit->session;
    const char *headers[] = {HEADER_EMPTY ": 1", "If-None-Match: *", NULL};
    const struct http_call_spec spec = {
        .method = "PUT", .headers = headers, .has_body = true, .body = "", .timeout_ms = CREATE_MS};

    buf_clear(&visit->path);
    key_encode(&visit->path, buf_text(folder), folder->len);
    bool exists = is_in_use(session, buf_text(&visit->path));
    bool created = false;
    if (!exists)
        created = store_send(session, &spec, visit->path.data);

    if (created)
        visit_return(visit, "/keys", "prefix", buf_text(folder), "folder");
    else if (exists || session->status == 412)
        refuse_name(visit, name, 409, "A folder with this name already exists.");
    else
        visit_fail(visit, "create the folder");
}

static void ask_to_create_bucket(struct visit *visit, const char *bucket)
{
    SCOPED_BUF text = {};
    buf_addf(&text, "There is no bucket named %s, so this folder would create it.", bucket);
    visit_ask(visit, &(struct question){.title = "Create a bucket?",
                                        .consequence = buf_text(&text),
                                        .button = "Create bucket and folder"});
}

void route_create_folder(struct visit *visit)
{
    char name[FIELD_SIZE], bucket[KEY_BUCKET_MAX + 1];
    SCOPED_BUF folder = {};
    if (!parse_parent(visit) || !visit_field(visit, "name", name))
        return;

    const char *problem = join_name(&folder, visit->key, name);
    if (visit_wants_form(visit))
        page_new_folder(&visit->page, visit->key, name);
    else if (problem)
        refuse_name(visit, name, 400, problem);
    else if (!visit_is_confirmed(visit) && store_lacks_bucket(&visit->session, visit->key, bucket))
        ask_to_create_bucket(visit, bucket);
    else
        create_folder(visit, name, &folder);
}
