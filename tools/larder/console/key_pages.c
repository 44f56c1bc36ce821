/*
 * This file renders the Keys page, and the pages that confirm and report a deletion. The note on
 * ids in pages.c applies here too.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/json.h"
#include "tools/larder/api/client.h"
#include "tools/larder/console/html.h"
#include "tools/larder/console/pages.h"

enum { EXAMPLES = 10 }; /* A confirmation names this many of a folder's objects. */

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
        html(out, "<a href='/keys?prefix=$u'>$t</a> ", folder, len ? folder + len : "All keys /");
    }
    return len;
}

/* --- The Keys page --- */

/* Returns whether the account may write anywhere, which it needs in order to create a bucket. */
static bool writes_anywhere(const struct permissions *may)
{
    const struct json *prefixes = json_member(may->account, "prefixes");
    bool writes = may->write;
    for (size_t i = 0; i < json_count(prefixes); i++)
        writes |= json_bool(json_member(json_item(prefixes, i), "write"), false);
    return writes;
}

/* Appends the controls that upload into the first `above` bytes of the prefix, and that create a
 * bucket. */
static void add_actions(struct page *page, const struct folder *folder, size_t above)
{
    struct buf *out = &page->out;
    char target[KEY_CAPACITY + 1];
    bool creates = strcmp(folder->prefix, "/") == 0 && writes_anywhere(&folder->may);
    if (!folder->may.write && !creates)
        return;
    (void)snprintf(target, sizeof target, "%.*s", (int)above, folder->prefix);
    html(out, "<section id=actions>");
    if (folder->may.write)
        html(out,
             "<p id=upload data-folder='$u' data-token=$t><button class='primary busy'>Upload "
             "files</button> <small>or drop files and folders on this page</small></p>",
             target, page->token);
    if (creates)
        html(out,
             "<form id=create method=post action=/create-bucket>"
             "<input type=hidden name=token value=$t><input name=name required autocapitalize=none "
             "placeholder=bucket-name aria-label='Name of the new bucket'> "
             "<button>Create bucket</button></form>",
             page->token);
    html(out, "</section>\n");
}

/* Returns whether the bucket has versions, or the access key may not find that out. */
static bool may_have_versions(enum bucket_versioning versioning)
{
    return versioning != BUCKET_ABSENT && versioning != BUCKET_UNVERSIONED;
}

static void add_bucket_links(struct buf *out, const struct folder *folder)
{
    if (folder->versioning == BUCKET_ABSENT)
        return;
    html(out, "<section id=bucket-links>");
    if (folder->list && may_have_versions(folder->versioning))
        html(out, "<a href='/deleted?prefix=$u'>Deleted objects</a> ", folder->prefix);
    html(out, "<a href='/bucket?prefix=$u'>Bucket settings</a></section>\n", folder->prefix);
}

/* Ends a row with a link that deletes it. `parameter` is "key" or "prefix". */
static void end_row(struct buf *out, const struct folder *folder, const char *parameter,
                    const char *key)
{
    if (folder->may.write)
        html(out, "<td><a class=delete href='/delete?$t=$u' aria-label='Delete $t'>Delete</a>",
             parameter, key, key);
    html(out, "\n");
}

static void add_folder_row(struct buf *out, const struct folder *folder, const char *prefix,
                           size_t above)
{
    html(out, "<tr id='folder:$u'><td><a class=folder href='/keys?prefix=$u'>$t</a><td><td>",
         prefix, prefix, prefix + above);
    if (may_have_versions(folder->versioning))
        html(out, "<td>");
    end_row(out, folder, "prefix", prefix);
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
    for (size_t at = 0; at < folder->buckets.len; at += strlen(folder->buckets.data + at) + 1) {
        const char *bucket = folder->buckets.data + at;
        if (strcmp(bucket, folder->start) >= 0 && (last_page || strcmp(bucket, next.bytes) < 0))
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
    html(out,
         "<section id=keys class=card data-watch><table><thead><tr><th>Name<th>Size<th>Stored");
    if (may_have_versions(folder->versioning))
        html(out, "<th aria-label=Versions>");
    html(out, folder->may.write ? "<th aria-label=Actions><tbody>" : "<tbody>");
    bool has_folders = add_folder_rows(out, folder, above);
    for (size_t i = 0; i < json_count(objects); i++) {
        const struct json *object = json_item(objects, i);
        if (!page_read_key(json_member(object, "key"), folder->prefix, &key))
            continue;
        html(out, "<tr id='key:$u'><td><a href='/download?key=$u'>$t</a><td>$b<td>$d", key.bytes,
             key.bytes, key.bytes[above] ? key.bytes + above : key.bytes,
             json_unsigned(object, "size"), json_unsigned(object, "time"));
        if (may_have_versions(folder->versioning))
            html(out, "<td><a href='/versions?key=$u' aria-label='Versions of $t'>Versions</a>",
                 key.bytes, key.bytes);
        end_row(out, folder, "key", key.bytes);
    }
    html(out, "</table>");
    if (page_read_key(json_member(folder->list, "next"), "/", &key))
        html(out,
             "<p class=empty><a rel=next href='/keys?prefix=$u&amp;start=$u'>Next page</a></p>",
             folder->prefix, key.bytes);
    else if (!has_folders && !json_count(objects))
        html(out, "<p class=empty>No keys here.</p>");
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
         "aria-label='Key to $t'> <button>$t</button></form>",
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
    html(out, "<section id=by-name class=card><p class=empty>Your access key may not list the keys "
              "here. Enter the full key of an object.</p>");
    if (may->download)
        add_name_form(out, "download", "Download", folder->prefix);
    if (may->write)
        add_name_form(out, "delete", "Delete", folder->prefix);
    html(out, "</section>");
}

void page_keys(struct page *page, const struct folder *folder)
{
    struct buf *out = &page->out;
    page_begin(page, folder->prefix);
    html(out, "<section id=place><h1>");
    size_t above = page_add_folders(out, folder->prefix);
    html(out,
         "</h1><form action=/keys role=search><input name=prefix value='$t' "
         "aria-label='Keys that begin with'> <button>Find</button></form></section>\n",
         folder->prefix);
    add_actions(page, folder, above);
    if (folder->list)
        add_listing(out, folder, above);
    else
        add_unlisted(out, folder, above);
    add_bucket_links(out, folder);
    html(out, "<footer>$t</footer></main>\n", page->master);
}

/* --- Deleting --- */

size_t deletion_parent_length(const struct deletion *deletion)
{
    size_t len = strlen(deletion->key) - deletion->folder;
    while (deletion->key[len - 1] != '/')
        len--;
    return len;
}

/* Ends the panel with the form that deletes. The key goes into the form's URL, because a browser
 * would alter line breaks and invalid UTF-8 in a field. */
static void end_with_buttons(struct page *page, const struct deletion *deletion, uint64_t deleted,
                             const char *go, const char *stop)
{
    char parent[KEY_CAPACITY + 1];
    (void)snprintf(parent, sizeof parent, "%.*s", (int)deletion_parent_length(deletion),
                   deletion->key);
    html(&page->out,
         "<form class=buttons method=post action='/delete?$t=$u&amp;deleted=$i'>"
         "<input type=hidden name=token value=$t><a href='/keys?prefix=$u'>$t</a>"
         "<button class='primary bad'>$t</button></form></section></main>\n",
         deletion->folder ? "prefix" : "key", deletion->key, deleted, page->token, parent, stop,
         go);
}

static void add_examples(struct buf *out, const struct deletion *deletion)
{
    struct key key;
    html(out, "<ul>");
    for (size_t i = 0; i < json_count(deletion->examples) && i < EXAMPLES; i++)
        if (page_read_key(json_member(json_item(deletion->examples, i), "key"), deletion->key,
                          &key))
            html(out, "<li>$t", key.bytes);
    html(out, deletion->objects > EXAMPLES ? "<li>…</ul>" : "</ul>");
}

static const char *consequence(const struct deletion *deletion)
{
    if (!may_have_versions(deletion->versioning))
        return "This cannot be undone.";
    if (deletion->versioning == BUCKET_UNKNOWN)
        return "This cannot be undone, unless the bucket keeps versions.";
    if (*deletion->bucket)
        return "This bucket keeps versions. It cannot be deleted while any version is left, and "
               "deleting its objects here does not remove their versions.";
    if (deletion->versioning == BUCKET_SUSPENDED)
        return "Versioning is suspended, so this cannot be undone for a version with the ID null. "
               "All other versions stay, and still take up space.";
    return "This bucket keeps versions, so no space is freed. You can undo this on the page of "
           "deleted objects.";
}

void page_confirm_delete(struct page *page, const struct deletion *deletion)
{
    struct buf *out = &page->out;
    const char *kind = *deletion->bucket ? "bucket" : deletion->folder ? "folder" : "object";
    page_begin(page, "Delete");
    html(out, "<section id=confirm class=panel><h1>Delete this $t?</h1><p><b>$t</b></p>", kind,
         *deletion->bucket ? deletion->bucket : deletion->key);
    if (deletion->objects) {
        html(out, "<p>Everything in it will be deleted. It now holds $t$n object$p ($t$b):</p>",
             deletion->more ? "more than " : "", deletion->objects,
             deletion->more ? "at least " : "", deletion->bytes);
        add_examples(out, deletion);
    } else if (deletion->folder) {
        html(out, "<p>It holds no objects.</p>");
    }
    html(out, "<p>$t</p>", consequence(deletion));
    end_with_buttons(page, deletion, 0, "Delete", "Cancel");
}

void page_deleting(struct page *page, const struct deletion *deletion)
{
    page_begin(page, "Deleting");
    html(&page->out,
         "<section id=deleting class=panel><h1>Deleting $t</h1><p>$n object$p deleted so far. The "
         "deletion stops if you leave this page.</p>"
         "<progress class=busy aria-label=Progress></progress>",
         deletion->key, deletion->objects);
    end_with_buttons(page, deletion, deletion->objects, "Continue", "Stop");
}
