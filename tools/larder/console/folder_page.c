/* This file renders the Objects page. The note on ids in pages.c applies here too. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/json.h"
#include "tools/larder/api/client.h"
#include "tools/larder/console/html.h"
#include "tools/larder/console/pages.h"

bool page_read_key(const struct json *json, const char *prefix, struct key *key)
{
    const char *text = json_text(json);
    long len = text ? key_decode(key->bytes, KEY_CAPACITY, text, strlen(text)) : 0;
    key->bytes[len > 0 ? len : 0] = 0;
    return strncmp(key->bytes, prefix, strlen(prefix)) == 0;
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

/* `parent` is the prefix through its last slash. */
static void add_actions(struct page *page, const struct folder *folder, const char *parent)
{
    struct buf *out = &page->out;
    if (!folder->may.write && folder->versioning == BUCKET_ABSENT)
        return;
    html(out, "<section id=actions>");
    if (folder->may.write)
        html(out,
             "<p id=upload data-folder='$u' data-token=$t$t><button class='primary busy'>Upload "
             "files</button> <small>or drop files and folders on this page</small></p>",
             parent, page->token, folder->versioning == BUCKET_VERSIONED ? " data-versioned" : "");
    html(out, "<p id=bucket-links>");
    if (folder->list && page_may_have_versions(folder->versioning))
        html(out, "<a href='/deleted?prefix=$u'>Deleted objects</a> ", parent);
    if (folder->list && folder->versioning != BUCKET_ABSENT)
        html(out, "<a href='/bucket?prefix=$u'>Bucket settings</a>", parent);
    html(out, "</p></section>\n");
}

/* Ends a row with a link that deletes it. `parameter` is "key" or "prefix". */
static void end_row(struct buf *out, const struct folder *folder, const char *parameter,
                    const char *key)
{
    if (folder->may.write)
        html(out, "<a class=delete href='/delete?$t=$u' aria-label='Delete $t'>Delete</a>",
             parameter, key, key);
    html(out, "\n");
}

/* A folder at the top level may be a bucket, which needs a confirmation of its own. */
static void add_folder_row(struct buf *out, const struct folder *folder, const char *prefix,
                           size_t above)
{
    html(out, "<tr id='folder:$u'><td>", prefix);
    if (folder->may.write && above > 1)
        selection_add_checkbox(out, "folder", prefix + above, "");
    html(out,
         "<a class=folder href='/keys?prefix=$u'>$t</a><td><td class=wide><td class='links wide'>",
         prefix, prefix + above);
    end_row(out, folder, "prefix", prefix);
}

static void add_object_row(struct buf *out, const struct folder *folder, const char *key,
                           const struct json *object, size_t above)
{
    html(out, "<tr id='key:$u'><td>", key);
    if (folder->may.write)
        selection_add_checkbox(out, "object", key + above, "");
    html(out,
         "<a href='/object?key=$u'>$t</a><td>$b<td class=wide>$d<td class='links wide'>"
         "<a href='/download?key=$u' aria-label='Download $t'>Download</a> ",
         key, key[above] ? key + above : key, json_unsigned(object, "size"),
         json_unsigned(object, "time"), key, key);
    end_row(out, folder, "key", key);
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Appends the folders of the listing and the buckets that belong on the same page, in order and
 * without duplicates. Returns whether there are any. */
static bool add_folder_rows(struct buf *out, const struct folder *folder, size_t above)
{
    const struct json *listed = json_member(folder->list, "folders");
    struct buf text = BUF_INIT, pointers = BUF_INIT;
    struct key key, next;
    bool last_page = !page_read_key(json_member(folder->list, "next"), "/", &next);
    for (size_t i = 0; i < json_count(listed); i++)
        if (page_read_key(json_item(listed, i), folder->prefix, &key))
            buf_add(&text, key.bytes, strlen(key.bytes) + 1);
    for (size_t i = 0; i < folder->buckets.count; i++) {
        char bucket[KEY_BUCKET_MAX + 3];
        (void)snprintf(bucket, sizeof bucket, "/%s/", folder->buckets.items[i].name);
        if (strncmp(bucket, folder->prefix, strlen(folder->prefix)) == 0 &&
            strcmp(bucket, folder->start) >= 0 && (last_page || strcmp(bucket, next.bytes) < 0))
            buf_add(&text, bucket, strlen(bucket) + 1);
    }
    for (size_t at = 0; at < text.len; at += strlen(text.data + at) + 1)
        buf_add(&pointers, (const void *)&(const char *){text.data + at}, sizeof(const char *));
    const char **names = (const char **)(void *)pointers.data;
    size_t count = pointers.len / sizeof *names;
    if (count)
        qsort((void *)names, count, sizeof *names, compare_names);
    for (size_t i = 0; i < count; i++)
        if (!i || strcmp(names[i - 1], names[i]) != 0)
            add_folder_row(out, folder, names[i], above);
    out->failed |= !buf_ok(&text) || !buf_ok(&pointers);
    buf_free(&text);
    buf_free(&pointers);
    return count > 0;
}

static void add_listing(struct buf *out, const struct folder *folder, size_t above)
{
    const struct json *objects = json_member(folder->list, "values");
    struct key key;
    html(out, "<section id=keys class=card data-watch>");
    selection_begin_table(out, folder->may.write);
    html(out, "<th>Size<th class=wide>Stored<th class=wide aria-label=Actions><tbody>");
    bool has_folders = add_folder_rows(out, folder, above);
    for (size_t i = 0; i < json_count(objects); i++)
        if (page_read_key(json_member(json_item(objects, i), "key"), folder->prefix, &key))
            add_object_row(out, folder, key.bytes, json_item(objects, i), above);
    html(out, "</table>");
    if (page_read_key(json_member(folder->list, "next"), "/", &key))
        html(out,
             "<p class=empty><a rel=next href='/keys?prefix=$u&amp;start=$u'>Next page</a></p>",
             folder->prefix, key.bytes);
    else if (!has_folders && !json_count(objects))
        html(out, "<p class=empty>No objects here.</p>");
    html(out, "</section>");
}

/* Appends a link to each prefix of the account that lies below the folder. Returns whether there
 * are any. */
static bool add_own_prefixes(struct buf *out, const struct folder *folder, size_t above)
{
    static const char *const words[][2] = {
        {"list", "list"}, {"download", "download"}, {"write", "upload, delete"}};
    const struct json *prefixes = json_member(folder->may.account, "prefixes");
    struct key key;
    bool any = false;
    for (size_t i = 0; i < json_count(prefixes); i++) {
        const struct json *entry = json_item(prefixes, i);
        const char *separator = "";
        if (!page_read_key(json_member(entry, "prefix"), folder->prefix, &key) ||
            strcmp(key.bytes, folder->prefix) == 0)
            continue;
        if (!any)
            html(out, "<section id=prefixes class=card><table><thead><tr><th>Name<th>You "
                      "may<tbody>");
        any = true;
        html(out, "<tr><td><a class=folder href='/keys?prefix=$u'>$t</a><td>", key.bytes,
             key.bytes + above);
        for (size_t n = 0; n < sizeof words / sizeof *words; n++)
            if (json_bool(json_member(entry, words[n][0]), false)) {
                html(out, "$t$t", separator, words[n][1]);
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
    bool has_prefixes = add_own_prefixes(out, folder, above);
    if (!may->download && !may->write) {
        if (!has_prefixes)
            html(out, "<section id=denied class=card><p class=empty>Your access key has no "
                      "permissions here.</p></section>");
        return;
    }
    html(out,
         "<section id=by-name class=card><p class=empty>Your access key may not list the objects "
         "here. Enter the full name of an object.</p>");
    if (may->download)
        add_name_form(out, "download", "Download", folder->prefix);
    if (may->write)
        add_name_form(out, "delete", "Delete", folder->prefix);
    html(out, "</section>");
}

void page_folder(struct page *page, const struct folder *folder)
{
    struct buf *out = &page->out;
    page_begin(page, folder->prefix);
    html(out, "<section id=place><h1>");
    size_t above = page_add_folders(out, folder->prefix);
    html(out,
         "</h1><form action=/keys role=search><input name=prefix value='$t' "
         "aria-label='Names that begin with'> <button>Find</button></form></section>\n",
         folder->prefix);
    char parent[KEY_CAPACITY + 1];
    (void)snprintf(parent, sizeof parent, "%.*s", (int)above, folder->prefix);
    add_actions(page, folder, parent);
    if (folder->list)
        add_listing(out, folder, above);
    else
        add_unlisted(out, folder, above);
    if (folder->list && folder->may.write)
        page_add_selection(page, "/delete-selected", parent, "Delete selected");
    html(out, "<footer>$t</footer></main>\n", page->master);
}
