/* This file renders an object's versions, a folder's deleted objects and a bucket's settings. */
#include <string.h>

#include "common/base/json.h"
#include "tools/larder/api/versions.h"
#include "tools/larder/console/html.h"
#include "tools/larder/console/pages.h"

/* Starts a page whose heading has links to the folders in `path`. Returns the length of `path`
 * through its last slash. */
static size_t begin(struct page *page, const char *title, const char *path)
{
    page_begin(page, title);
    html(&page->out, "<section id=place><h1>");
    size_t above = page_add_folders(&page->out, path);
    html(&page->out, "<span>$t</span></h1><b>$t</b></section>\n", path + above, title);
    return above;
}

/* The key goes into the form's URL, because a browser would alter line breaks and invalid UTF-8 in
 * a field. */
static void add_restore(struct page *page, const char *key, const char *version, const char *newest,
                        const char *label)
{
    html(&page->out,
         "<form method=post action='/restore?key=$u&amp;version=$u&amp;newest=$u'>"
         "<input type=hidden name=token value=$t><button aria-label='Restore $t'>Restore</button>"
         "</form>",
         key, version, newest, page->token, label);
}

/* `newest` is "" unless the page includes the object's newest version. */
static void add_version_row(struct page *page, const struct version_page *versions,
                            const struct listed_object *object, const char *newest)
{
    struct buf *out = &page->out;
    char id[VERSION_ID_TEXT];
    version_id_text(object->version, id);
    html(out, "<tr id='version:$u'><td>", id);
    if (object->marker)
        html(out, "$t <span class='state $t'>delete marker</span><td>", id,
             object->latest ? "bad" : "plain");
    else
        html(out,
             object->latest ? "<a href='/download?key=$u&amp;version=$u'>$t</a> "
                              "<span class='state good'>current</span><td>$b"
                            : "<a href='/download?key=$u&amp;version=$u'>$t</a><td>$b",
             versions->key, id, id, object->size);
    html(out, "<td>$d<td>", object->time_ms);
    if (versions->may.write && !object->marker && !object->latest)
        add_restore(page, versions->key, id, newest, id);
    html(out, "\n");
}

void page_versions(struct page *page, const struct version_page *versions)
{
    struct buf *out = &page->out;
    const struct json *entries = json_member(versions->list, "versions");
    const char *next = string_member(versions->list, "next");
    struct listed_object object;
    char newest[VERSION_ID_TEXT] = "";
    bool any = false;
    begin(page, "Versions", versions->key);
    html(out, "<section id=versions class=card><table><thead><tr><th>Version<th>Size<th>Stored"
              "<th aria-label=Actions><tbody>");
    for (size_t i = 0; i < json_count(entries); i++) {
        if (!object_list_parse(json_item(entries, i), &object))
            continue;
        if (versions_is_past(strlen(versions->key), &object.key))
            next = "";
        if (strcmp(object.key.bytes, versions->key) != 0)
            continue;
        if (object.latest)
            version_id_text(object.version, newest);
        add_version_row(page, versions, &object, newest);
        any = true;
    }
    html(out, "</table>");
    if (*next)
        html(out,
             "<p class=empty><a rel=next href='/versions?key=$u&amp;start=$u'>Older "
             "versions</a></p>",
             versions->key, next);
    else if (!any)
        html(out, "<p class=empty>No versions here.</p>");
    html(out, "</section><footer>Click a version to download it. Restoring a version makes its "
              "content current, and keeps the data of all other versions.</footer></main>\n");
}

void page_deleted(struct page *page, const struct version_page *versions)
{
    struct buf *out = &page->out;
    const struct json *entries = json_member(versions->list, "versions");
    const struct json *folders = json_member(versions->list, "folders");
    const char *next = string_member(versions->list, "next");
    struct listed_object object;
    char id[VERSION_ID_TEXT];
    bool any = false;
    size_t above = begin(page, "Deleted objects", versions->key);
    html(out, "<section id=deleted class=card><table><thead><tr><th>Name<th>Deleted"
              "<th aria-label=Actions><tbody>");
    for (size_t i = 0; i < json_count(folders); i++)
        if (page_read_key(json_item(folders, i), versions->key, &object.key))
            html(out, "<tr><td><a class=folder href='/deleted?prefix=$u'>$t</a><td><td>\n",
                 object.key.bytes, object.key.bytes + above);
    for (size_t i = 0; i < json_count(entries); i++) {
        const char *key = object.key.bytes;
        if (!object_list_parse(json_item(entries, i), &object) || !object.latest ||
            !object.marker || object.key.len < above)
            continue;
        html(out, "<tr><td><a href='/versions?key=$u'>$t</a><td>$d<td>", key,
             key[above] ? key + above : key, object.time_ms);
        if (versions->may.write)
            add_restore(page, key, "", version_id_text(object.version, id), key);
        html(out, "\n");
        any = true;
    }
    html(out, "</table>");
    if (*next)
        html(
            out,
            "<p class=empty>$t<a rel=next href='/deleted?prefix=$u&amp;start=$u'>Next page</a></p>",
            any ? "" : "This part of the folder has no deleted objects. ", versions->key, next);
    else if (!any)
        html(out, "<p class=empty>No deleted objects here.</p>");
    html(out, "</section></main>\n");
}

static void add_setting(struct buf *out, const struct shown_setting *setting)
{
    struct buf line = BUF_INIT;
    html(out, "<section id='setting:$u'><h2>$t</h2><pre class='card $t'>", setting->name,
         setting->title, setting->document.len ? "configured" : "unset");
    for (const char *at = buf_text(&setting->text), *end; (end = strchr(at, '\n')); at = end + 1) {
        buf_clear(&line);
        for (; at < end; at++)
            buf_addc(&line, *at == '\t' ? ' ' : *at);
        html(out, "$t\n", buf_text(&line));
    }
    html(out, "</pre></section>\n");
    out->failed |= !buf_ok(&line);
    buf_free(&line);
}

void page_bucket(struct page *page, const char *bucket, const struct shown_settings *settings)
{
    struct buf folder = BUF_INIT;
    buf_addf(&folder, "/%s/", bucket);
    begin(page, "Bucket settings", buf_text(&folder));
    for (size_t i = 0; i < BUCKET_SETTINGS; i++)
        add_setting(&page->out, &settings->list[i]);
    html(&page->out, "<footer>Use an S3 client to change these settings.</footer></main>\n");
    buf_free(&folder);
}
