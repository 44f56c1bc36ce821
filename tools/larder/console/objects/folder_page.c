/* This file renders the Objects page. The note on ids in pages.c applies here too. In all
 * functions, `above` is the length of the folder's prefix through its last slash, which is the part
 * of a key that the page does not show. */
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include "common/base/json.h"
#include "tools/larder/console/html.h"
#include "tools/larder/console/pages.h"

static bool decode_key(const char *text, const char *prefix, struct key *key)
{
    long len = text ? key_decode(key->bytes, KEY_CAPACITY, text, strlen(text)) : 0;
    key->bytes[len > 0 ? len : 0] = 0;
    return strncmp(key->bytes, prefix, strlen(prefix)) == 0;
}

bool page_read_key(const struct json *json, const char *prefix, struct key *key)
{
    return decode_key(json_text(json), prefix, key);
}

size_t page_add_folders(struct buf *out, const char *prefix)
{
    char folder[KEY_CAPACITY + 1];
    size_t len = 0;
    for (const char *slash; (slash = strchr(prefix + len, '/'));
         len = (size_t)(slash + 1 - prefix)) {
        (void)snprintf(folder, sizeof folder, "%.*s", (int)(slash + 1 - prefix), prefix);
        html(out, "<a href='/keys?prefix=$u'>$t</a> ", folder,
             len ? folder + len : "All objects /");
    }
    return len;
}

bool page_may_have_versions(enum bucket_versioning versioning)
{
    return versioning != BUCKET_ABSENT && versioning != BUCKET_UNVERSIONED;
}

static bool offers_zip(const struct folder *folder)
{
    return folder->may.list && folder->may.download;
}

static bool is_selectable(const struct folder *folder)
{
    return folder->may.write || offers_zip(folder);
}

static bool offers_deleted(const struct folder *folder)
{
    return folder->may.list && page_may_have_versions(folder->versioning) &&
           !folder->hides_versions;
}

/* `parent` is the prefix through its last slash. */
static void add_actions(struct console_page *page, const struct folder *folder, const char *parent)
{
    struct buf *out = &page->out;
    if (!is_selectable(folder) && folder->versioning == BUCKET_ABSENT)
        return;

    html(out, "<section id=actions>");
    if (folder->may.write)
        html(out,
             "<p id=upload data-folder='$u' data-token=$t$t><button class='primary busy'>Upload "
             "files</button> <button id=upload-folder>Upload a folder</button> "
             "<small>or drop them here</small></p>",
             parent, page->token, folder->versioning == BUCKET_VERSIONED ? " data-versioned" : "");

    html(out, "<p id=bucket-links>");
    if (folder->may.write && parent[1])
        html(out, "<a href='/new-folder?prefix=$u'>New folder</a> ", parent);
    bool is_subfolder = parent[1] && strchr(parent + 1, '/')[1];
    if (folder->may.write && offers_zip(folder) && is_subfolder)
        html(out, "<a href='/rename?prefix=$u'>Rename folder</a> ", parent);
    if (offers_zip(folder) && parent[1])
        html(out, "<a href='/zip?prefix=$u'>Download folder</a> ", parent);
    if (offers_deleted(folder))
        html(out, "<a href='/deleted?prefix=$u'>Deleted objects</a> ", parent);
    if (folder->may.list && folder->versioning != BUCKET_ABSENT && !folder->hides_settings)
        html(out, "<a href='/bucket?prefix=$u'>Bucket settings</a>", parent);
    html(out, "</p></section>\n");
}

/* Ends a row with a link that deletes it. `parameter` is "key" or "prefix". */
static void end_row(struct console_page *page, const struct folder *folder, const char *parameter,
                    const char *key)
{
    if (folder->may.write) {
        html(&page->out, "<a class=delete href='/delete?$t=$u", parameter, key);
        page_add_back(page);
        html(&page->out, "' aria-label='Delete $t'>Delete</a>", key);
    }
    html(&page->out, "\n");
}

/* Appends the row of a subfolder. At the top level the row has no checkbox, because the folder may
 * be a bucket, whose deletion needs its own confirmation. */
static void add_folder_row(struct console_page *page, const struct folder *folder,
                           const char *prefix, size_t above)
{
    struct buf *out = &page->out;
    html(out, "<tr id='folder:$u'><td>", prefix);
    if (is_selectable(folder) && above > 1)
        selection_add_checkbox(out, "folder", prefix + above, "");
    html(out,
         "<a class=folder href='/keys?prefix=$u'>$t</a><td><td class=wide><td class='links wide'>",
         prefix, prefix + above);

    if (offers_zip(folder))
        html(out, "<a href='/zip?prefix=$u' aria-label='Download $t'>Download</a> ", prefix,
             prefix);
    end_row(page, folder, "prefix", prefix);
}

static void add_object_row(struct console_page *page, const struct folder *folder,
                           const struct folder_row *row, size_t above)
{
    struct buf *out = &page->out;
    const char *key = row->key;
    html(out, "<tr id='key:$u'><td>", key);
    if (is_selectable(folder))
        selection_add_checkbox(out, "object", key + above, "");
    html(out, "<a href='/object?key=$u", key);
    page_add_back(page);
    html(out, "'>$t</a>", key[above] ? key + above : key);
    if (folder->view.order.column == COLUMN_TIME)
        html(out, "<div class=narrow><small>$d</small></div>", row->time_ms);

    html(out,
         "<td>$b<td class=wide>$d<td class='links wide'>"
         "<a href='/download?key=$u' aria-label='Download $t'>Download</a> ",
         row->size, row->time_ms, key, key);
    end_row(page, folder, "key", key);
}

/* Appends the URL of the folder with the view's filter, and without a position. */
static void add_url(struct buf *out, const struct folder_view *view, struct folder_order order)
{
    html(out, "/keys?prefix=$u", view->prefix);
    if (*view->filter)
        html(out, "&amp;filter=$u", view->filter);
    if (view->subfolders)
        html(out, "&amp;subfolders=1");
    if (order.column != COLUMN_NAME || order.descending)
        html(out, "&amp;sort=$t", folder_order_name(order));
}

/* Appends a column heading that sorts the list. The first click puts the largest or the newest
 * objects first. */
static void add_heading(struct buf *out, const struct folder_view *view, enum folder_column column,
                        const char *label)
{
    bool is_current = view->order.column == column;
    const char *direction = view->order.descending ? "descending" : "ascending";
    html(out, "<a class='sort $t' title='Sort by this column' href='", is_current ? direction : "");
    add_url(out, view,
            (struct folder_order){column,
                                  is_current ? !view->order.descending : column != COLUMN_NAME});
    html(out, "'>$t</a>", label);
}

/* The form uses POST so that the prefix can stay in its URL, because a field cannot carry every
 * byte that a prefix may have. The fragment returns the focus to the field. */
void page_add_filter(struct console_page *page, const char *path, const struct folder_view *view,
                     const char *label)
{
    html(&page->out,
         "<form id=filter method=post action='$t?prefix=$u&amp;sort=$t#search'>"
         "<input type=hidden name=token value=$t><input id=search type=search name=filter "
         "value='$t' placeholder='$t' aria-label='$t' aria-keyshortcuts=/ autocapitalize=none>",
         path, view->prefix, folder_order_name(view->order), page->token, view->filter, label,
         label);
    page_add_checkbox(&page->out, "subfolders", "1", "Include subfolders", view->subfolders);
    html(&page->out, "<button>Filter</button></form>");
}

/* Returns whether the page's window (folder_list.h) is the whole folder. */
static bool covers_all(const struct folder *folder)
{
    return !*folder->view.start && !*folder->listing.next;
}

/* Says what a filter or an order covers, unless that is the whole folder. */
static void add_coverage(struct buf *out, const struct folder *folder, size_t above)
{
    const struct folder_view *view = &folder->view;
    if (folder_view_is_unfiltered(view) || covers_all(folder))
        return;

    html(out, "<p id=coverage class=care>$t, so $t only $n name$p",
         folder->listing.is_crowded_out ? "The console is busy with other searches"
                                        : "This folder is large",
         *view->filter ? "this search covers" : "this order covers", folder->listing.scanned);
    if (strlen(view->start) > above)
        html(out, " from <b>$t</b> on", view->start + above);
    if (strlen(folder->listing.next) > above)
        html(out, "$t before <b>$t</b>", *view->start ? " and" : "", folder->listing.next + above);
    html(out, ".");

    if (*folder->listing.next && folder->listing.rows.has_dropped) {
        html(out, " <a href='");
        add_url(out, view, view->order);
        html(out, "&amp;start=$u'>Skip to the next names</a>", folder->listing.next);
    }
    html(out, "</p>");
}

/* Appends the link to the next page of this window, or otherwise to the next window. */
static void add_next(struct buf *out, const struct folder *folder)
{
    const struct folder_view *view = &folder->view;
    const struct folder_list *listing = &folder->listing;
    if (!listing->rows.has_dropped && !*listing->next)
        return;

    html(out, "<a rel=next href='");
    add_url(out, view, view->order);
    if (listing->rows.has_dropped) {
        const struct folder_row *last = listing->rows.items[listing->rows.count - 1];
        html(out, "&amp;start=$u&amp;end=$u&amp;after=$u&amp;value=$i'>Next page</a>", view->start,
             listing->next, last->key, last->value);
    } else {
        html(out, "&amp;start=$u'>$t</a>", listing->next,
             folder_view_is_unfiltered(view) ? "Next page" : "Continue with the next names");
    }
}

static bool is_first_page(const struct folder_view *view)
{
    return !*view->start && !*view->after;
}

static void add_page_links(struct buf *out, const struct folder *folder)
{
    const struct folder_view *view = &folder->view;
    if (is_first_page(view) && !folder->listing.rows.has_dropped && !*folder->listing.next)
        return;

    html(out, "<p id=pages class='empty links'>");
    if (!is_first_page(view)) {
        html(out, "<a href='");
        add_url(out, view, view->order);
        html(out, "'>First page</a> ");
    }
    add_next(out, folder);
    html(out, "</p>");
}

/* Says that the filter has found nothing, and how to widen the search. */
static void add_no_match(struct buf *out, const struct folder *folder)
{
    const struct folder_view *view = &folder->view;
    const char *none =
        view->subfolders ? "No name in this folder or its subfolders" : "No name in this folder";
    html(out, "<p class=empty>$t matches <b>$t</b>.",
         covers_all(folder) && !*view->after ? none : "None of these names", view->filter);

    if (!view->subfolders)
        html(out, " To search further, tick <em>Include subfolders</em>.");
    else if (strpbrk(view->filter, "*?[") && *view->filter != '*')
        html(out, " A pattern must match the entire name, so try <b>*$t</b>.", view->filter);
    if (offers_deleted(folder))
        html(out,
             "<br>This search omits deleted objects. <a href='/deleted?prefix=$u&amp;filter=$u$t'>"
             "Search the deleted objects</a>",
             view->prefix, view->filter, view->subfolders ? "&subfolders=1" : "");
    html(out, "</p>");
}

static void add_listing(struct console_page *page, const struct folder *folder, size_t above)
{
    struct buf *out = &page->out;
    const struct folder_view *view = &folder->view;
    const struct folder_list *listing = &folder->listing;
    html(out, "<section id=keys class=card$t>", listing->is_long ? "" : " data-watch");
    page_add_filter(page, "/keys", view, "Filter this folder");
    add_coverage(out, folder, above);

    selection_begin_table(out, is_selectable(folder));
    add_heading(out, view, COLUMN_NAME, "Name");
    if (view->subfolders) { /* A phone has no column for the time. */
        html(out, "<span class=narrow>");
        add_heading(out, view, COLUMN_TIME, "Stored");
        html(out, "</span>");
    }
    html(out, "<th>");
    add_heading(out, view, COLUMN_SIZE, "Size");
    html(out, "<th class=wide>");
    add_heading(out, view, COLUMN_TIME, "Stored");
    html(out, "<th class=wide><span class=unseen>Actions</span><tbody>");

    for (size_t i = 0; i < listing->rows.count; i++) {
        const struct folder_row *row = listing->rows.items[i];
        if (row->is_folder)
            add_folder_row(page, folder, row->key, above);
        else
            add_object_row(page, folder, row, above);
    }
    html(out, "</table>");

    if (!listing->rows.count && *view->filter)
        add_no_match(out, folder);
    else if (!listing->rows.count && !*listing->next)
        html(out, "<p class=empty>No $tobjects here.</p>", is_first_page(view) ? "" : "further ");
    add_page_links(out, folder);
    html(out, "</section>");
}

/* Appends a link to each prefix of the account that lies below the folder. Returns whether there
 * are any. */
static bool add_own_prefixes(struct buf *out, const struct folder *folder, size_t above)
{
    static const char *const words[] = {"list", "download", "upload, delete"};
    const struct account_report *report = &folder->may.report;
    struct key key;
    bool any = false;
    for (size_t i = 0; i < report->prefix_count; i++) {
        const struct prefix_permissions *may = &report->prefixes[i];
        const bool is_allowed[] = {may->list, may->download, may->write};
        const char *separator = "";
        if (!decode_key(may->prefix, folder->view.prefix, &key) ||
            strcmp(key.bytes, folder->view.prefix) == 0)
            continue;

        if (!any)
            html(out, "<section id=prefixes class=card><table><thead><tr><th>Name<th>You "
                      "may<tbody>");
        any = true;
        html(out, "<tr><td><a class=folder href='/keys?prefix=$u'>$t</a><td>", key.bytes,
             key.bytes + above);

        for (size_t n = 0; n < countof(words); n++)
            if (is_allowed[n]) {
                html(out, "$t$t", separator, words[n]);
                separator = ", ";
            }
    }
    if (any)
        html(out, "</table></section>\n");
    return any;
}

static void add_name_form(struct buf *out, const char *action, const char *label,
                          const char *prefix)
{
    html(out,
         "<form id=$t-by-name class=work action=/$t><input name=key value='$t' "
         "aria-label='Object to $t'> <button>$t</button></form>",
         action, action, prefix, action, label);
}

/* Shows what the account can do in a folder that it may not list. */
static void add_unlisted(struct buf *out, const struct folder *folder, size_t above)
{
    const struct permissions *may = &folder->may;
    if (folder->view.subfolders)
        html(out, "<p id=problem class=bad>Your access key may not search this folder.</p>");

    bool has_prefixes = add_own_prefixes(out, folder, above);
    if (!may->download && !may->write) {
        if (!folder->view.prefix[1] && may->report.has_policies)
            html(out,
                 "<section id=by-policy class=card><p class=empty>Your access key has policies. "
                 "See <a href=/buckets>Buckets</a>, or enter BUCKET/ above.</p></section>");
        else if (!has_prefixes)
            html(out, "<section id=denied class=card><p class=empty>Your access key has no "
                      "permissions here.</p></section>");
        return;
    }

    html(out,
         "<section id=by-name class=card><p class=empty>Your access key may not list the objects "
         "here. Enter the full name of an object.</p>");
    if (may->download)
        add_name_form(out, "download", "Download", folder->view.prefix);
    if (may->write)
        add_name_form(out, "delete", "Delete", folder->view.prefix);
    html(out, "</section>");
}

void page_folder(struct console_page *page, const struct folder *folder)
{
    struct buf *out = &page->out;

    page->has_filter = folder->may.list;
    page_begin(page, folder->view.prefix);
    html(out, "<section id=place><h1>");
    size_t above = page_add_folders(out, folder->view.prefix);
    html(out,
         "</h1><form action=/keys role=search><input name=prefix value='$t' "
         "aria-label='Names that begin with'> <button>Go</button></form></section>\n",
         folder->view.prefix);

    char parent[KEY_CAPACITY + 1];
    (void)snprintf(parent, sizeof parent, "%.*s", (int)above, folder->view.prefix);
    add_actions(page, folder, parent);

    if (folder->may.list)
        add_listing(page, folder, above);
    else
        add_unlisted(out, folder, above);
    if (folder->may.list && is_selectable(folder))
        page_add_selection(page, folder->may.write ? "/delete-selected" : NULL, parent,
                           "Delete selected", offers_zip(folder));

    html(out, "<footer>$t</footer></main>\n", page->master);
}

void page_new_folder(struct console_page *page, const char *parent, const char *typed)
{
    page_begin(page, "New folder");
    html(&page->out,
         "<form id=new-folder class=panel method=post action='/new-folder?prefix=$u'>"
         "<input type=hidden name=token value=$t><h1>New folder in $t</h1>"
         "<label>Name<input name=name value='$t' required autofocus autocapitalize=none "
         "autocomplete=off></label><p class=buttons><a href='/keys?prefix=$u'>Cancel</a> "
         "<button class='primary busy'>Create folder</button></p></form></main>\n",
         parent, page->token, parent, typed, parent);
}
