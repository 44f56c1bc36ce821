/* This file renders the pages that confirm a deletion and report its progress. */
#include <stdio.h>
#include <string.h>

#include "common/base/json.h"
#include "tools/larder/console/html.h"
#include "tools/larder/console/pages.h"
#include "tools/larder/console/repetition.h"

enum { EXAMPLES = 10 }; /* A confirmation names this many objects. */

void deletion_parent(const struct deletion *deletion, char parent[KEY_CAPACITY + 1])
{
    size_t len = strlen(deletion->key) - deletion->folder;
    while (deletion->key[len - 1] != '/')
        len--;
    (void)snprintf(parent, KEY_CAPACITY + 1, "%.*s", (int)len, deletion->key);
}

/* Ends the URL in a form's action, and that form's start tag. */
static void end_action(struct console_page *page, uint64_t deleted, uint64_t until_ms)
{
    html(&page->out, "&amp;deleted=$i&amp;until=$i", deleted, until_ms);
    page_add_back(page);
    html(&page->out, "'>");
}

/* Works like end_action() for a confirmation, and adds what the user has seen and was told. */
static void end_confirmed_action(struct console_page *page, const struct deletion *deletion)
{
    char summary[SEEN_SUMMARY_SIZE];
    seen_summarize(&deletion->seen, summary);
    end_action(page, 0, seen_until_ms(&deletion->seen));
    page_add_was(page, summary);
    page_add_digest(page, PAGE_ASKED, deletion_consequence(deletion));
}

/* Works like end_action() for the next round. If the versioning is unknown, the user was promised
 * nothing, and the remaining rows may have a known versioning without any change. */
static void end_continued_action(struct console_page *page, const struct deletion *deletion)
{
    html(&page->out, "&amp;" JOB_UNFINISHED);
    end_action(page, deletion->deleted, deletion->until_ms);
    if (deletion->versioning != BUCKET_UNKNOWN)
        page_add_digest(page, PAGE_ASKED, deletion_consequence(deletion));
}

/* Ends a form and its page. `go` labels the button, and `stop` the link that leads back. */
static void end_form(struct console_page *page, const char *parent, const char *go,
                     const char *stop)
{
    struct buf *out = &page->out;
    html(out, "<input type=hidden name=token value=$t>", page->token);
    if (*page->back)
        html(out, "<a href='/keys$t'>$t</a>", page->back, stop);
    else
        html(out, "<a href='/keys?prefix=$u'>$t</a>", parent, stop);
    html(out, "<button class='primary bad'>$t</button></form></section></main>\n", go);
}

/* Begins the form that deletes. The key goes into the form's URL, because a browser would alter
 * line breaks and invalid UTF-8 in a field. */
static void begin_action(struct console_page *page, const struct deletion *deletion)
{
    html(&page->out, "<form class=buttons method=post action='/delete?$t=$u",
         deletion->folder ? "prefix" : "key", deletion->key);
}

static void end_with_buttons(struct console_page *page, const struct deletion *deletion,
                             const char *go, const char *stop)
{
    char parent[KEY_CAPACITY + 1];
    deletion_parent(deletion, parent);
    end_form(page, parent, go, stop);
}

static void add_examples(struct buf *out, const struct deletion *deletion)
{
    struct key key;
    size_t above = strlen(deletion->key);
    html(out, "<ul>");
    for (size_t i = 0; i < json_count(deletion->examples) && i < EXAMPLES; i++)
        if (page_read_key(json_member(json_item(deletion->examples, i), "key"), deletion->key,
                          &key))
            html(out, "<li>$t", key.bytes[above] ? key.bytes + above : key.bytes);
    html(out, deletion->seen.objects > EXAMPLES ? "<li>…</ul>" : "</ul>");
}

const char *deletion_consequence(const struct deletion *deletion)
{
    if (!page_may_have_versions(deletion->versioning))
        return "This cannot be undone.";
    if (deletion->versioning == BUCKET_UNKNOWN)
        return "This cannot be undone, unless the bucket keeps versions.";
    if (*deletion->bucket)
        return "This bucket keeps versions. It cannot be deleted while any version is left.";
    if (deletion->versioning == BUCKET_SUSPENDED)
        return "Versioning is suspended, so this cannot be undone for a version with the ID null. "
               "All other versions stay, and still take up space.";
    return "This bucket keeps versions, so no space is freed. You can undo this on the page of "
           "deleted objects.";
}

void page_confirm_delete(struct console_page *page, const struct deletion *deletion)
{
    struct buf *out = &page->out;
    const struct seen *seen = &deletion->seen;
    const char *kind = deletion->folder ? "folder" : "object";
    if (*deletion->bucket)
        kind = "bucket";

    page_begin(page, "Delete");
    html(out, "<section id=confirm class=panel><h1>Delete this $t?</h1><p><b>$t</b></p>", kind,
         *deletion->bucket ? deletion->bucket : deletion->key);

    if (deletion->folder && seen->objects) {
        html(out, "<p>Everything in it will be deleted. It now holds $t$n object$p ($t$b):</p>",
             seen->is_partial ? "more than " : "", seen->objects,
             seen->is_partial ? "at least " : "", seen->bytes);
        add_examples(out, deletion);
    } else if (deletion->folder) {
        html(out, "<p>It holds no objects.</p>");
    }

    html(out, "<p>$t</p>", deletion_consequence(deletion));
    shown_links_add_warning(out, &deletion->links);
    begin_action(page, deletion);
    end_confirmed_action(page, deletion);
    end_with_buttons(page, deletion, "Delete", "Cancel");
}

static void begin_progress(struct console_page *page, const char *what, uint64_t deleted)
{
    page_begin(page, "Deleting");
    html(&page->out,
         "<section id=deleting class=panel data-continue><h1>Deleting $t</h1><p>$n object$p "
         "deleted so far. The deletion stops if you leave this page.</p>",
         what, deleted);
    page_add_progress(
        page, deleted ? "The deletion is unfinished: some objects are gone, and the others are "
                        "still there."
                      : "The deletion is unfinished, but some objects may be gone already.");
}

void page_deleting(struct console_page *page, const struct deletion *deletion)
{
    begin_progress(page, deletion->key, deletion->deleted);
    begin_action(page, deletion);
    end_continued_action(page, deletion);
    end_with_buttons(page, deletion, "Continue", "Stop");
}

/* --- A selection --- */

static void begin_selection_action(struct console_page *page, struct selection rows)
{
    html(&page->out, "<form class=buttons method=post action='/delete-selected?prefix=$u",
         rows.folder);
}

void page_confirm_selection(struct console_page *page, struct selection selection,
                            const struct deletion *deletion)
{
    struct buf *out = &page->out;
    struct selected row;
    uint64_t objects = 0, folders = 0, shown = 0;
    for (struct selection all = selection; selection_next(&all, &row);) {
        if (row.folder)
            folders++;
        else
            objects++;
    }

    page_begin(page, "Delete");
    html(out, "<section id=confirm class=panel><h1>Delete ");
    if (objects)
        html(out, "$n object$p$t", objects, folders ? " and " : "");
    if (folders)
        html(out, "$n folder$p", folders);
    html(out, "?</h1><ul>");

    for (struct selection all = selection; shown < EXAMPLES && selection_next(&all, &row); shown++)
        html(out, "<li>$t", row.key.bytes);
    html(out, objects + folders > EXAMPLES ? "<li>…</ul>" : "</ul>");

    html(out, "<p>$t$t</p>", folders ? "Everything in a folder will be deleted. " : "",
         deletion_consequence(deletion));
    shown_links_add_warning(out, &deletion->links);

    begin_selection_action(page, selection);
    end_confirmed_action(page, deletion);
    selection_add_fields(out, selection);
    end_form(page, selection.folder, "Delete", "Cancel");
}

void page_deleting_selection(struct console_page *page, struct selection left,
                             const struct deletion *deletion)
{
    begin_progress(page, "the selection", deletion->deleted);

    begin_selection_action(page, left);
    end_continued_action(page, deletion);
    selection_add_fields(&page->out, left);
    end_form(page, left.folder, "Continue", "Stop");
}
