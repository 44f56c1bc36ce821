/*
 * This file renders the frame of the console's pages, the error pages and the sign-in page.
 *
 * console.js fetches a page periodically and updates the elements that differ. It pairs old and new
 * elements by tag and id.
 *
 * Give an id to any element that can appear or disappear next to a focusable element. Without one,
 * console.js could pair the wrong elements and remove the element that has the focus.
 */
#include "tools/larder/console/pages.h"

#include <stdio.h>
#include <string.h>

#include "tools/larder/console/html.h"

static void begin_document(struct page *page, const char *title)
{
    html(&page->out,
         "<!doctype html>\n<html lang=en><meta charset=utf-8>"
         "<meta name=viewport content='width=device-width,initial-scale=1'>"
         "<title>$t · larder</title><link rel=icon href=/icon.svg>"
         "<link rel=stylesheet href=/console.css><script type=module src=/console.js></script>\n"
         "<header><b><img src=/icon.svg alt=''>larder</b>",
         title);
}

void page_begin(struct page *page, const char *title)
{
    static const char *const refresh_ms[] = {
        [PAGE_ONCE] = "0", [PAGE_OVERVIEW] = "2000", [PAGE_KEYS] = "10000"};
    struct buf *out = &page->out;
    begin_document(page, title);
    html(out, "<nav>");
    if (!page->keys_only)
        html(out, "<a href='/' aria-current=$t>Overview</a> ",
             page->kind == PAGE_OVERVIEW ? "page" : "false");
    html(out, "<a href=/keys aria-current=$t>Keys</a></nav><span id=live role=status></span>",
         page->kind == PAGE_KEYS ? "page" : "false");
    if (page->user)
        html(out,
             "<form id=user method=post action=/sign-out><input type=hidden name=token value=$t>"
             "<span>$t</span> <button>Sign out</button></form>",
             page->token, page->user);
    html(out, "</header>\n");
    if (page->notice)
        html(out, "<p id=notice role=status>$t</p>", page->notice);
    html(out, "<main data-refresh=$t>", refresh_ms[page->kind]);
}

void page_sign_in(struct page *page, const char *problem)
{
    begin_document(page, "Sign in");
    html(&page->out, "</header>\n<main data-refresh=0>"
                     "<form id=sign-in class=panel method=post action=/sign-in><h1>Sign in</h1>");
    if (problem)
        html(&page->out, "<p class='problem bad' role=alert>$s</p>", problem);
    html(&page->out,
         "<label>Access key<input name=access-key autocomplete=username autocapitalize=none "
         "spellcheck=false required autofocus></label>"
         "<label>Secret key<input name=secret-key type=password autocomplete=current-password "
         "required></label><button class='primary busy'>Sign in</button></form></main>\n");
}

void page_begin_health(struct page *page, const char *tone, const char *title)
{
    page_begin(page, title);
    html(&page->out, "<section id=verdict class=$t><h1 aria-live=polite>$t</h1>", tone, title);
}

void page_error(struct page *page, const char *title, const char *text)
{
    page_begin_health(page, "bad", title);
    html(&page->out, "<p>$s</p></section></main>\n", text);
}

void page_bucket_error(struct page *page, const char *title, const char *text)
{
    page_begin_health(page, "bad", title);
    html(&page->out, "<p>$s</p><p><a href=/keys>Back to the form</a></p></section></main>\n", text);
}
