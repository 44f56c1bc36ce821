/* This file renders the forms and the progress of a rename. */
#include "tools/larder/console/objects/rename_pages.h"

#include "tools/larder/console/html.h"
#include "tools/larder/console/repetition.h"

/* Begins a form, and leaves the URL of its action open for more parameters. */
static void begin_form(struct console_page *page, const struct rename *rename)
{
    html(&page->out, "<form id=rename class=panel method=post action='/rename?$t=$u",
         rename->is_folder ? "prefix" : "key", rename->from);
}

/* Ends a form and its page. `go` labels the button, and `stop` the link to the parent folder. If
 * `stop` is NULL, the link returns to the form with the new name instead. */
static void end_form(struct console_page *page, const struct rename *rename, const char *tone,
                     const char *go, const char *stop)
{
    struct buf *out = &page->out;
    if (!rename->is_folder)
        page_add_was(page, rename->etag);

    html(out, "<input type=hidden name=token value=$t><p class=buttons>", page->token);
    if (stop)
        html(out, "<a href='/keys?prefix=$u'>$t</a>", rename->parent, stop);
    else
        html(out, "<a href='/rename?$t=$u&amp;name=$u'>Cancel</a>",
             rename->is_folder ? "prefix" : "key", rename->from, rename->name);
    html(out, " <button class='primary $t'>$t</button></p></form></main>\n", tone, go);
}

void page_describe_halves(struct buf *out, const struct rename *rename)
{
    buf_addf(out,
             "The folder %s only partly renamed%s some objects are in %s, and the others are still "
             "in %s. To finish, continue here, or rename that folder again and merge the two.",
             rename->renamed ? "is" : "may be", rename->renamed ? ":" : ". If so,",
             rename->to.bytes, rename->from);
}

void page_rename(struct console_page *page, const struct rename *rename)
{
    page_begin(page, "Rename");
    begin_form(page, rename);
    html(&page->out,
         "'><h1>Rename this $t</h1><p><b>$t</b></p><label>New name<input name=name value='$t' "
         "required autofocus autocapitalize=none autocomplete=off></label>"
         "<small>$t is copied with its headers and tags, and then deleted. Old versions, locks, "
         "ACLs and shared links do not move.</small>",
         rename->is_folder ? "folder" : "object", rename->from, rename->name,
         rename->is_folder ? "Each object" : "The object");
    end_form(page, rename, "busy", "Rename", "Cancel");
}

void page_confirm_replace(struct console_page *page, const struct rename *rename, const char *etag,
                          const char *consequence)
{
    page_begin(page, "Rename");
    begin_form(page, rename);
    html(&page->out,
         "&amp;name=$u&amp;replace=$u'><h1>Replace this object?</h1>"
         "<p><b>$t</b> already exists. $t</p>",
         rename->name, etag, rename->to.bytes, consequence);
    page_add_digest(page, PAGE_ASKED, consequence);
    end_form(page, rename, "bad", "Replace", NULL);
}

void page_confirm_merge(struct console_page *page, const struct rename *rename)
{
    page_begin(page, "Rename");
    begin_form(page, rename);
    html(&page->out,
         "&amp;name=$u&amp;merge'><h1>Merge these folders?</h1><p><b>$t</b> already exists. None "
         "of its objects will be replaced. An object whose name is taken stays in <b>$t</b>.</p>",
         rename->name, rename->to.bytes, rename->from);
    end_form(page, rename, "busy", "Merge", NULL);
}

void page_renaming(struct console_page *page, const struct rename *rename, const char *next)
{
    page_begin(page, "Renaming");
    begin_form(page, rename);
    html(&page->out,
         "&amp;name=$u&amp;merge&amp;start=$u&amp;renamed=$i&amp;skipped=$i&amp;" JOB_UNFINISHED
         "' data-continue>"
         "<h1>Renaming $t</h1><p>$n object$p renamed so far, and moved to <b>$t</b>. If you leave "
         "this page, the others keep their names.</p>",
         rename->name, next, rename->renamed, rename->skipped, rename->from, rename->renamed,
         rename->to.bytes);

    SCOPED_BUF halves = {};
    page_describe_halves(&halves, rename);
    page_add_progress(page, buf_text(&halves));
    end_form(page, rename, "busy", "Continue", "Stop");
}

void page_partly_renamed(struct console_page *page, const struct rename *rename)
{
    page_begin_health(page, "care", "Some objects were not renamed");
    html(&page->out,
         "<p>$n object$p moved to <a href='/keys?prefix=$u'>$t</a>, and $n stayed in "
         "<a href='/keys?prefix=$u'>$t</a>. ",
         rename->renamed, rename->to.bytes, rename->to.bytes, rename->skipped, rename->from,
         rename->from);

    if (rename->why_skipped)
        html(&page->out, "$t<b>$t</b> stayed because $t.",
             rename->skipped > 1 ? "For example, " : "", rename->last_skipped.bytes,
             rename->why_skipped);
    else
        html(&page->out, "An object stays if its new name is taken or too long, or if it is "
                         "encrypted with a client's key.");
    html(&page->out, "</p></section></main>\n");
}
