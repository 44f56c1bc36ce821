/* This file renders an object's versions, a folder's deleted objects, and its restore. */
#include <stdio.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/format/objects/name_filter.h"
#include "tools/larder/api/restore.h"
#include "tools/larder/api/versions.h"
#include "tools/larder/console/html.h"
#include "tools/larder/console/pages.h"
#include "tools/larder/console/repetition.h"

/* Appends a Restore button. The key goes into the form's URL, because a browser would alter line
 * breaks and invalid UTF-8 in a field. */
static void add_restore(struct console_page *page, const char *key, const char *version,
                        const char *newest, const char *label)
{
    html(&page->out,
         "<form method=post action='/restore?key=$u&amp;version=$u&amp;newest=$u'>"
         "<input type=hidden name=token value=$t><button aria-label='Restore $t'>Restore</button>"
         "</form>",
         key, version, newest, page->token, label);
}

/* `newest` is "" unless the page includes the object's newest version. */
static void add_version_row(struct console_page *page, const struct version_page *versions,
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

    html(out, "<td>$d<td class=links>", object->time_ms);
    if (versions->may.write && !object->marker && !object->latest)
        add_restore(page, versions->key, id, newest, id);
    html(out, "\n");
}

void page_add_versions(struct console_page *page, const struct version_page *versions)
{
    struct buf *out = &page->out;
    const struct json *entries = json_member(versions->list, "versions");
    const char *next = string_member(versions->list, "next");
    struct listed_object object;
    char newest[VERSION_ID_TEXT] = "";
    bool any = false;

    html(out,
         "<section id=versions class='card stacked'><table><thead><tr><th>Version<th>Size<th>Stored"
         "<th><span class=unseen>Actions</span><tbody>");
    for (size_t i = 0; i < json_count(entries); i++) {
        if (!object_list_parse(json_item(entries, i), &object))
            continue;

        /* The listing also has longer keys. Once it is past this object, there is no next page. */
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
              "content current, and keeps the data of all other versions.</footer>");
}

void page_versions(struct console_page *page, const struct version_page *versions)
{
    page_begin_place(page, "Versions", versions->key);
    page_add_versions(page, versions);
    shown_links_add_section(page, &versions->links);
    html(&page->out, "</main>\n");
}

/* --- Deleted objects --- */

/* Returns whether the subfolder still has current objects. */
static bool has_objects(const struct version_page *versions, const char *folder)
{
    const struct json *live = json_member(versions->live, "folders");
    struct key key;
    for (size_t i = 0; i < json_count(live); i++)
        if (page_read_key(json_item(live, i), folder, &key))
            return true;
    return false;
}

/* Appends the row of a subfolder. If it still has objects, the row says "open to check", because
 * only the subfolder's own page can tell whether some are deleted. */
static void add_folder_row(struct console_page *page, const struct version_page *versions,
                           const char *folder, size_t above)
{
    html(&page->out, "<tr><td><a class=folder href='/deleted?prefix=$u'>$t</a><td class=wide><td>",
         folder, folder + above);
    if (has_objects(versions, folder))
        html(&page->out, "<small>open to check</small>");
    else if (versions->may.write)
        html(
            &page->out,
            "<a class=button href='/restore-folder?prefix=$u' aria-label='Restore $t'>Restore…</a>",
            folder, folder);
    html(&page->out, "\n");
}

static void add_deleted_row(struct console_page *page, const struct version_page *versions,
                            const struct listed_object *marker, size_t above)
{
    const char *key = marker->key.bytes;
    char id[VERSION_ID_TEXT];
    version_id_text(marker->version, id);

    html(&page->out, "<tr><td>");
    if (versions->may.write)
        selection_add_checkbox(&page->out, "object", key + above, id);
    html(&page->out, "<a href='/versions?key=$u'>$t</a><td class=wide>$d<td>", key,
         key[above] ? key + above : key, marker->time_ms);
    if (versions->may.write)
        add_restore(page, key, "", id, key);
    html(&page->out, "\n");
}

/* Returns whether the filter matches a key, of which it sees what follows the folder. */
static bool is_wanted(const struct version_page *versions, const char *key)
{
    size_t above = (size_t)(strrchr(versions->key, '/') + 1 - versions->key);
    if (strlen(key) < above)
        return false;
    if (!*versions->filter)
        return true;

    struct name_filter filter;
    name_filter_init(&filter, versions->filter);
    return name_filter_contains(&filter, key + above) ||
           name_filter_matches_glob(&filter, key + above);
}

bool page_shows_deleted(const struct version_page *versions, const struct json *entry)
{
    struct listed_object object;
    return object_list_parse(entry, &object) && object.latest && object.marker &&
           is_wanted(versions, object.key.bytes);
}

/* Says why the list is empty, and links to its next page. */
static void end_deleted(struct buf *out, const struct version_page *versions, bool has_rows,
                        bool has_folders)
{
    const char *next = string_member(versions->list, "next");
    if (*next) {
        html(out, "<p class=empty>$t<a rel=next href='/deleted?prefix=$u&amp;start=$u",
             has_rows            ? ""
             : *versions->filter ? "No deleted object in this part of the folder matches. "
                                 : "This part of the folder has no deleted objects. ",
             versions->key, next);
        if (*versions->filter)
            html(out, "&amp;filter=$u", versions->filter);
        html(out, "$t'>Next page</a></p>", versions->subfolders ? "&subfolders=1" : "");
    } else if (!has_rows && *versions->filter) {
        html(out, "<p class=empty>No deleted object here matches <b>$t</b>.", versions->filter);
        html(out, versions->subfolders
                      ? "</p>"
                      : " To search further, tick <em>Include subfolders</em>.</p>");
    } else if (!has_rows) {
        html(out, "<p class=empty>No deleted objects $t.</p>",
             has_folders ? "outside these folders" : "here");
    }
}

void page_deleted(struct console_page *page, const struct version_page *versions)
{
    struct buf *out = &page->out;
    const struct json *entries = json_member(versions->list, "versions");
    const struct json *folders = json_member(versions->list, "folders");
    struct folder_view view = {.prefix = versions->key, .subfolders = versions->subfolders};
    struct listed_object object;
    char parent[KEY_CAPACITY + 1];
    bool any = false;

    page->has_filter = true;
    size_t above = page_begin_place(page, "Deleted objects", versions->key);
    (void)snprintf(parent, sizeof parent, "%.*s", (int)above, versions->key);
    if (versions->may.write && above > 1)
        html(out,
             "<section id=actions><a class='button primary busy' href='/restore-folder?prefix=$u'>"
             "Restore this folder…</a></section>",
             parent);

    html(out, "<section id=deleted class=card>");
    (void)stpcpy(view.filter, versions->filter);
    page_add_filter(page, "/deleted", &view, "Filter the deleted objects");
    selection_begin_table(out, versions->may.write);
    html(out, "Name<th class=wide>Deleted<th><span class=unseen>Actions</span><tbody>");
    for (size_t i = 0; i < json_count(folders); i++)
        if (page_read_key(json_item(folders, i), versions->key, &object.key) &&
            is_wanted(versions, object.key.bytes))
            add_folder_row(page, versions, object.key.bytes, above);

    for (size_t i = 0; i < json_count(entries); i++)
        if (page_shows_deleted(versions, json_item(entries, i)) &&
            object_list_parse(json_item(entries, i), &object)) {
            add_deleted_row(page, versions, &object, above);
            any = true;
        }
    html(out, "</table>");

    end_deleted(out, versions, any, json_count(folders));
    html(out, "</section>");

    if (versions->may.write)
        page_add_selection(page, "/restore-selected", parent, "Restore selected", false);
    html(out, "</main>\n");
}

/* --- Restoring a folder --- */

void page_confirm_restore(struct console_page *page, const char *folder, const char *typed)
{
    page_begin(page, "Restore");
    html(&page->out,
         "<form id=restore class=panel method=post action='/restore-folder?prefix=$u'>"
         "<h1>Restore this folder?</h1><p><b>$t</b></p>"
         "<p>Every deleted object in it comes back. If you enter a time, each object instead gets "
         "the content that it had then, and newer objects stay. No data is destroyed.</p>"
         "<label>Point in time (optional)<input name=at value='$t' autocomplete=off "
         "autocapitalize=none><small>Enter a date and time, or an age such as 2h. It is now "
         "$d.</small></label><p class=buttons><input type=hidden name=token value=$t>"
         "<a href='/deleted?prefix=$u'>Cancel</a><button class='primary busy'>Restore</button></p>"
         "</form></main>\n",
         folder, folder, typed, loop_wall_ms(), page->token, folder);
}

void page_restoring(struct console_page *page, const struct restore *restore,
                    const char *first_refusal)
{
    struct buf *out = &page->out;
    const char *folder = buf_text(restore->prefix);
    bool continues = restore->position.len > 0;
    const char *title = "There was nothing to restore";
    if (continues)
        title = "Restoring";
    else if (restore->refused)
        title = "Some objects were not restored";
    else if (restore->restored)
        title = "The folder was restored";

    page_begin(page, title);
    html(out,
         "<section id=restoring class=panel$t><h1>$t</h1><p><b>$t</b></p><p>$n object$p restored.",
         continues ? " data-continue" : "", title, folder, restore->restored);
    if (restore->kept)
        html(out, " $n newer object$p kept.", restore->kept);
    if (restore->refused)
        html(out, "</p><p class='problem bad'>Could not restore$t. In all, $n object$p failed.",
             first_refusal, restore->refused);

    if (!continues) {
        html(out,
             "</p><p class=buttons><a class=button href='/keys?prefix=$u'>Open the folder</a></p>"
             "</section></main>\n",
             folder);
        return;
    }

    html(out, " The restore stops if you leave this page.</p>");
    page_add_progress(page, "The restore is unfinished: only some objects have been restored.");
    html(out,
         "<form class=buttons method=post action='/restore-folder?prefix=$u&amp;at-ms=$i"
         "&amp;restored=$i&amp;kept=$i&amp;refused=$i&amp;" JOB_UNFINISHED "'>"
         "<input type=hidden name=position value='$t'>"
         "<input type=hidden name=refusal value='$t'><input type=hidden name=token value=$t>"
         "<a href='/keys?prefix=$u'>Stop</a><button class='primary busy'>Continue</button></form>"
         "</section></main>\n",
         folder, restore->at_ms, restore->restored, restore->kept, restore->refused,
         restore->position.data, first_refusal, page->token, folder);
}
