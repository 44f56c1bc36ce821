/*
 * This file renders the frame of the console's pages, the error pages, the sign-in page, and the
 * parts that several forms share.
 *
 * console.js fetches a page periodically and updates the elements that differ. It pairs old and new
 * elements by tag and id.
 *
 * Give an id to any element that can appear or disappear next to a focusable element. Without one,
 * console.js could pair the wrong elements and remove the element that has the focus.
 */
#include "tools/larder/console/pages.h"

#include <string.h>

#include "common/access/accounts/account_text.h"
#include "tools/larder/console/html.h"

/* `next_url` is where the browser continues automatically, or NULL. */
static void begin_document(struct console_page *page, const char *title, const char *next_url)
{
    html(&page->out,
         "<!doctype html>\n<html lang=en><meta charset=utf-8>"
         "<meta name=viewport content='width=device-width,initial-scale=1'>"
         "<title>$t · larder</title><link rel=icon href=/icon.svg>"
         "<link rel=stylesheet href=/console.css><script type=module src=/console.js></script>\n",
         title);
    if (next_url)
        html(&page->out, "<meta http-equiv=refresh content='0;url=$t'>", next_url);
    html(&page->out, "<header>");
    if (page->has_filter)
        html(&page->out, "<a id=skip class=button href=#search>Skip to the filter</a>");
    html(&page->out, "<b><img src=/icon.svg alt=''>larder</b>");
}

static void add_tab(struct console_page *page, enum page_tab tab, const char *path,
                    const char *label)
{
    html(&page->out, "<a href='$t' aria-current=$t>$t</a> ", path,
         page->tab == tab ? "page" : "false", label);
}

void page_begin(struct console_page *page, const char *title)
{
    static const char *const refresh_ms[] = {
        [PAGE_ONCE] = "0", [PAGE_OVERVIEW] = "2000", [PAGE_LIST] = "10000"};
    struct buf *out = &page->out;
    begin_document(page, title, NULL);

    html(out, "<nav>");
    if (!page->hides_overview)
        add_tab(page, TAB_OVERVIEW, "/", "Overview");
    add_tab(page, TAB_BUCKETS, "/buckets", "Buckets");
    add_tab(page, TAB_OBJECTS, "/keys", "Objects");
    if (!page->hides_access_keys) {
        add_tab(page, TAB_LINKS, "/links", "Links");
        add_tab(page, TAB_ACCESS_KEYS, "/access-keys", "Access keys");
    }
    if (!page->hides_overview)
        add_tab(page, TAB_TRAFFIC, "/traffic", "Traffic");
    if (page->has_signed_on)
        add_tab(page, TAB_MY_KEY, "/my-key", "My access key");
    html(out, "</nav><span id=live role=status></span>");

    if (page->user)
        html(out,
             "<form id=user method=post action=/sign-out><input type=hidden name=token value=$t>"
             "<span title='$t'>$t</span> <button>Sign out</button></form>",
             page->token, page->user, page->user);
    html(out, "</header>\n");

    if (page->notice)
        html(out, "<p id=notice role=status>$t</p>", page->notice);
    html(out, "<main data-refresh=$t>", refresh_ms[page->kind]);
    if (page->problem)
        html(out, "<p id=problem class=bad role=alert>$s</p>", page->problem);
}

void page_sign_in(struct console_page *page, const struct sign_in_page *sign_in)
{
    struct buf *out = &page->out;
    begin_document(page, "Sign in", NULL);
    html(out, "</header>\n<main data-refresh=0>"
              "<form id=sign-in class=panel method=post action=/sign-in><h1>Sign in</h1>");
    if (sign_in->problem)
        html(out, "<p class='problem bad' role=alert>$s</p>", sign_in->problem);
    if (*sign_in->held)
        html(out,
             "<p>Your entries are kept, and you can send them after signing in.</p>"
             "<input type=hidden name=held value='$t'>",
             sign_in->held);
    html(out,
         "<label>Access key<input name=access-key autocomplete=username autocapitalize=none "
         "spellcheck=false required autofocus></label>"
         "<label>Secret key<input name=secret-key type=password autocomplete=current-password "
         "required></label><button class=primary>Sign in</button>"
         "<input type=hidden name=next value='$t'>",
         sign_in->next);
    if (!sign_in->offers_sign_on) {
        html(out, "</form></main>\n");
        return;
    }

    /* The second button has its own form, so that it does not send the fields above. A form cannot
     * travel to the issuer and back, so it stays in this tab. */
    html(out,
         "<button id=sign-on form=sign-on-form>Sign in with single sign-on</button></form>"
         "<form id=sign-on-form method=post action=/sign-in/start$t>"
         "<input type=hidden name=next value='$t'></form>",
         *sign_in->held ? " target=_blank" : "", sign_in->next);
    if (*sign_in->held)
        html(out,
             "<form id=resume class=panel method=post action=/sign-in><p>Single sign-on opens "
             "another tab. When you have signed in there, continue here.</p>"
             "<input type=hidden name=held value='$t'><button>Continue</button></form>",
             sign_in->held);
    html(out, "</main>\n");
}

void page_forward(struct console_page *page, const char *url)
{
    begin_document(page, "Signing in", url);
    html(&page->out,
         "</header>\n<main data-refresh=0><section class=panel><h1>Signing in</h1>"
         "<p><a id=forward href='$t'>Continue</a></p></section></main>\n",
         url);
}

void page_begin_health(struct console_page *page, const char *tone, const char *title)
{
    page_begin(page, title);
    html(&page->out, "<section id=verdict class=$t><h1 aria-live=polite>$t</h1>", tone, title);
}

void page_error(struct console_page *page, const char *title, const char *text)
{
    page_begin_health(page, "bad", title);
    html(&page->out, "<p>$s</p></section></main>\n", text);
}

size_t page_begin_place(struct console_page *page, const char *title, const char *path)
{
    page_begin(page, title ? title : path);
    html(&page->out, "<section id=place><h1>");
    size_t above = page_add_folders(&page->out, path);
    html(&page->out, "<span>$t</span></h1>", path + above);
    html(&page->out, title ? "<b>$t</b></section>\n" : "</section>\n", title);
    return above;
}

/* --- Parts of forms --- */

void page_add_select(struct buf *out, const char *name, const struct choice *choices,
                     const char *chosen)
{
    html(out, "<select name=$t>", name);
    for (; choices->value; choices++)
        html(out, "<option value='$t'$t>$t", choices->value,
             strcmp(choices->value, chosen) == 0 ? " selected" : "", choices->label);
    html(out, "</select>");
}

void page_add_status(struct buf *out, bool is_disabled)
{
    static const struct choice states[] = {
        {STATUS_ENABLED, STATUS_ENABLED}, {STATUS_DISABLED, STATUS_DISABLED}, {NULL, NULL}};
    page_add_select(out, "status", states, is_disabled ? STATUS_DISABLED : STATUS_ENABLED);
}

void page_add_checkbox(struct buf *out, const char *name, const char *value, const char *label,
                       bool checked)
{
    html(out, "<label><input type=checkbox name=$t value='$t'$t>$t</label>", name, value,
         checked ? " checked" : "", label);
}

bool page_digest(const char *text, char hex[SHA256_HEX + 1])
{
    unsigned char digest[SHA256_SIZE];
    if (!crypto_digest(CRYPTO_SHA256, text, strlen(text), digest))
        return false;
    crypto_hex(digest, hex);
    return true;
}

void page_add_digest(struct console_page *page, const char *name, const char *text)
{
    char digest[SHA256_HEX + 1] = "";
    page->has_failed |= !page_digest(text, digest);
    html(&page->out, "<input type=hidden name=$t value='$t'>", name, digest);
}

void page_add_was(struct console_page *page, const char *stored)
{
    page_add_digest(page, "was", stored);
}

void page_add_copyable(struct buf *out, const char *label, const char *text)
{
    /* These rows fit a phone. They matter only if the browser cannot size the field by its text. */
    enum { COLUMNS = 24, ROWS_MAX = 8 };
    uint64_t rows = strlen(text) / COLUMNS + 1;
    html(
        out,
        "<div class=copy><label>$t<textarea readonly autocomplete=off rows=$i>$t</textarea></label>"
        "<button aria-label='Copy $t'>Copy</button></div>",
        label, rows < ROWS_MAX ? rows : ROWS_MAX, text, label);
}

void page_add_progress(struct console_page *page, const char *unfinished)
{
    html(&page->out,
         "<progress class=busy aria-label=Progress></progress>"
         "<p id=unfinished class='problem care' role=alert hidden>$t</p>",
         unfinished);
}

void page_add_back(struct console_page *page)
{
    if (*page->back)
        html(&page->out, "&amp;back=$u", page->back);
}

void page_add_selection(struct console_page *page, const char *action, const char *folder,
                        const char *label, bool offers_zip)
{
    html(&page->out,
         "<form id=selection class='card work' method=post>"
         "<input type=hidden name=token value=$t><p>selected</p>",
         page->token);
    if (action) {
        html(&page->out, "<button formaction='$t?prefix=$u", action, folder);
        page_add_back(page);
        html(&page->out, "'>$t</button>", label);
    }
    if (offers_zip)
        html(&page->out, "<button formaction='/zip?prefix=$u'>Download selected</button>", folder);
    html(&page->out, "</form>\n");
}
