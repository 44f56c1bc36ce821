/* This file handles the requests for lasting links, and renders their pages. */
#include "tools/larder/console/objects/lasting_links.h"

#include <string.h>

#include "common/base/text.h"
#include "common/protocol/links.h"
#include "tools/larder/api/share.h"
#include "tools/larder/console/html.h"
#include "tools/larder/console/visit.h"
#include "tools/larder/terminal/access_key.h"

#define DEFAULT_LIFETIME "2592000"

static const struct choice lifetimes[] = {
    {"86400", "1 day"},     {"604800", "7 days"},   {DEFAULT_LIFETIME, "30 days"},
    {"7776000", "90 days"}, {"31536000", "1 year"}, {NULL, NULL}};

static void refuse_in_open_store(struct visit *visit)
{
    visit->request->status = 403;
    page_begin(&visit->page, "Lasting links");
    html(
        &visit->page.out,
        "<section class=panel><h1>Lasting links need an access key</h1><p>This store has no access "
        "keys, so a plain URL of an object already works, and never expires. For links that you "
        "can revoke, <a href=/access-keys>create an access key</a>.</p></section></main>\n");
}

/* Renders an error page, and returns false, unless the user may manage links. If the console has an
 * access key, the cluster secret is dropped, so that a link gets that access key's permissions. */
static bool admit(struct visit *visit)
{
    struct permissions may;
    if (access_key_is_set())
        session_drop_secret(&visit->session);

    bool is_known = store_permissions(&visit->session, "/", &may);
    bool is_admitted = is_known && may.keys;
    if (!is_known)
        visit_fail(visit, "check your permissions");
    else if (!is_admitted && may.admin && !may.authenticated)
        refuse_in_open_store(visit);
    else if (visit->page.has_signed_on && !is_admitted)
        visit_refuse(visit, 403, "Lasting links need an access key",
                     "A lasting link belongs to an access key, and single sign-on has only a "
                     "temporary one. Sign in with an access key that has the keys permission.");
    else if (!is_admitted)
        visit_refuse(visit, 403, "You may not manage lasting links",
                     "That needs an access key with the keys permission.");

    permissions_free(&may);
    return is_admitted;
}

/* --- Listing --- */

static void add_row(struct console_page *page, const struct link *link)
{
    struct buf *out = &page->out;
    char key[KEY_CAPACITY + 1] = "";
    page->has_failed |= key_decode(key, KEY_CAPACITY, link->key, strlen(link->key)) < 0;

    html(out, "<tr><td>$t<td class=text data-label=Object><a href='/object?key=$u'>$t</a>",
         link->name, key, key);
    if (*link->version)
        html(out, " (version $t)", link->version);
    html(out,
         "<td class=text data-label=Creator>$t<td class=text data-label=Expires>$d<td "
         "class=links><a class=delete "
         "href='/revoke-link?name=$u&amp;expires=$i' aria-label='Revoke $t'>Revoke</a>\n",
         link->creator, link_end_ms(link), link->name, link->expires_ms, link->name);
}

static void add_table(struct console_page *page, const struct link *links, size_t count)
{
    struct buf *out = &page->out;
    html(out, "<section id=lasting-links class='card stacked'><table><thead><tr><th>Name"
              "<th class=text>Object<th class=text>Creator<th class=text>Expires"
              "<th><span class=unseen>Actions</span><tbody>");
    for (size_t i = 0; i < count; i++)
        add_row(page, &links[i]);
    html(out, "</table></section>");
}

static void page_links(struct console_page *page, const struct link_list *list)
{
    struct buf *out = &page->out;
    page_begin(page, "Lasting links");
    html(out, "<section id=place><h1>Lasting links</h1></section>\n");
    if (!list->count) {
        html(out, "<p class='card empty'>The store has no lasting links. You can create one on an "
                  "object's page.</p></main>\n");
        return;
    }

    add_table(page, list->links, list->count);
    html(out, "</main>\n");
}

void route_links(struct visit *visit)
{
    struct link_list list;
    SCOPED_BUF why = {};
    if (!admit(visit))
        return;

    if (share_list(visit->session.client, &list, &why))
        page_links(&visit->page, &list);
    else
        visit_refuse_with(visit, 502, "The request failed", &why);
    wire_memory_free(&list.memory);
}

/* --- Naming links on other pages --- */

void shown_links_fetch(struct shown_links *links, struct visit *visit,
                       const struct permissions *may)
{
    if (may->known && may->keys && !share_list(visit->session.client, &links->list, &links->why))
        links->list.count = 0;
}

void shown_links_choose(struct shown_links *links, const char *key, bool is_folder)
{
    SCOPED_BUF encoded = {};
    key_encode(&encoded, key, strlen(key));

    struct link *all = links->list.links;
    for (size_t i = links->chosen; i < links->list.count; i++) {
        const struct link link = all[i];
        const char *rest = text_after_prefix(link.key, buf_text(&encoded));
        if (rest && (is_folder || !*rest)) {
            all[i] = all[links->chosen];
            all[links->chosen++] = link;
        }
    }
}

void shown_links_free(struct shown_links *links)
{
    wire_memory_free(&links->list.memory);
    buf_free(&links->why);
}

static void add_failure(struct buf *out, const struct shown_links *links)
{
    if (links->why.len)
        html(out, "<p class='problem care'>Could not check for lasting links: $t</p>",
             links->why.data);
}

void shown_links_add_section(struct console_page *page, const struct shown_links *links)
{
    add_failure(&page->out, links);
    if (!links->chosen)
        return;

    html(&page->out, "<h2>Lasting links</h2>");
    add_table(page, links->list.links, links->chosen);
}

void shown_links_add_warning(struct buf *out, const struct shown_links *links)
{
    add_failure(out, links);
    if (!links->chosen)
        return;

    html(out, "<p id=linked class='problem care'>This does not revoke the lasting link$t ",
         links->chosen > 1 ? "s" : "");
    for (size_t i = 0; i < links->chosen; i++)
        html(out, "$t<b>$t</b>", i ? ", " : "", links->list.links[i].name);
    html(out,
         ". Unless a link is for one version, it will serve the next object with the same "
         "name. To prevent that, revoke it in the <a href=/links>list of lasting links</a>.</p>");
}

/* --- Adding --- */

static void page_link_form(struct console_page *page, const char *key, const char *name,
                           const char *seconds)
{
    struct buf *out = &page->out;
    page_begin(page, "Create a lasting link");
    html(out,
         "<form id=add-link class=panel method=post action='/add-link?key=$u'>"
         "<input type=hidden name=token value=$t><h1>Create a lasting link</h1><p><b>$t</b></p>"
         "<label>Name (optional)<input name=name maxlength=64 value='$t' autocapitalize=none "
         "spellcheck=false><small>The link, the list of links and the access log show "
         "it.</small></label><label>Share for",
         key, page->token, key, name);
    page_add_select(out, "seconds", lifetimes, seconds);
    html(out,
         "</label><p class=buttons><a href='/object?key=$u'>Cancel</a> "
         "<button class=primary>Create link</button></p></form></main>\n",
         key);
}

void route_ask_for_link(struct visit *visit)
{
    struct key key;
    if (visit_parse_object(visit, "", &key) && admit(visit))
        page_link_form(&visit->page, key.bytes, "", DEFAULT_LIFETIME);
}

void route_add_link(struct visit *visit)
{
    char name[FIELD_SIZE], chosen[FIELD_SIZE];
    struct key key;
    uint64_t seconds;
    if (!visit_parse_object(visit, "", &key) || !visit_field(visit, "name", name) ||
        !visit_field(visit, "seconds", chosen) || !admit(visit))
        return;
    if (!visit_number(visit, "seconds", &seconds) || !seconds || seconds > LINK_SECONDS_MAX) {
        visit_refuse(visit, 400, "Nothing was shared", "A link can last for up to ten years.");
        return;
    }

    struct share share = {
        .client = visit->session.client, .key = &key, .seconds = (unsigned)seconds, .name = name};
    if (share_make(&share)) {
        page_share(&visit->page, &share);
    } else {
        visit->request->status = 409;
        visit->page.problem = visit_sentence(&share.why);
        page_link_form(&visit->page, key.bytes, name, chosen);
    }
    share_free(&share);
}

/* --- Revoking --- */

static bool read_chosen_link(struct visit *visit, char name[FIELD_SIZE], uint64_t *expires_ms)
{
    if (visit_parameter(visit, "name", name, FIELD_SIZE) && *name &&
        visit_number(visit, "expires", expires_ms) && *expires_ms)
        return true;

    visit_refuse(visit, 400, "Nothing was changed", "Choose a link from the list.");
    return false;
}

void route_confirm_revoke_link(struct visit *visit)
{
    char name[FIELD_SIZE];
    uint64_t expires_ms;
    if (!read_chosen_link(visit, name, &expires_ms) || !admit(visit))
        return;

    page_begin(&visit->page, "Revoke a link");
    html(&visit->page.out,
         "<section id=confirm class=panel><h1>Revoke this link?</h1><p><b>$t</b></p>"
         "<p>The link stops working at once. This cannot be undone.</p>"
         "<form class=buttons method=post action='/revoke-link?name=$u&amp;expires=$i'>"
         "<input type=hidden name=token value=$t><a href=/links>Cancel</a>"
         "<button class='primary bad'>Revoke</button></form></section></main>\n",
         name, name, expires_ms, visit->page.token);
}

void route_revoke_link(struct visit *visit)
{
    char name[FIELD_SIZE];
    uint64_t expires_ms;
    SCOPED_BUF why = {};
    if (!read_chosen_link(visit, name, &expires_ms) || !admit(visit))
        return;

    if (share_revoke(visit->session.client, name, expires_ms, &why))
        visit_redirect(visit, "/links?done=revoke");
    else
        visit_refuse_with(visit, 409, "The link could not be revoked", &why);
}
