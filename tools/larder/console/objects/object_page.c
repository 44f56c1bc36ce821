/* This file renders the page of one object, and the page with a link that shares it. */
#include <string.h>

#include "common/format/iso_time.h"
#include "common/format/xml.h"
#include "tools/larder/api/share.h"
#include "tools/larder/console/html.h"
#include "tools/larder/console/objects/preview.h"
#include "tools/larder/console/pages.h"

static const struct choice lifetimes[] = {{"900", "15 minutes"},
                                          {"3600", "1 hour"},
                                          {"86400", "1 day"},
                                          {"604800", "7 days"},
                                          {NULL, NULL}};
/* route_share() shortens a link's lifetime to what is left of a single sign-on's session. */
static const struct choice session_lifetimes[] = {
    {"900", "15 minutes"}, {"3600", "1 hour"}, {"86400", "the rest of your session"}, {NULL, NULL}};

/* Returns whether the object is in a bucket. Only such objects are served over S3 and can have
 * tags. */
static bool is_in_bucket(const struct object_page *object)
{
    return object->versioning != BUCKET_ABSENT && strchr(object->versions.key + 1, '/')[1];
}

static void add_actions(struct console_page *page, const struct object_page *object)
{
    struct buf *out = &page->out;
    const char *key = object->versions.key;
    bool is_readable = object->preview != PREVIEW_ENCRYPTED;

    html(out, "<section id=actions><p>");
    if (is_readable)
        html(out, "<a class='button primary busy' href='/download?key=$u'>Download</a>", key);
    if (is_readable && object->versions.may.write)
        html(out, " <a class=button href='/rename?key=$u'>Rename</a>", key);
    if (is_readable && is_in_bucket(object) && (object->versions.may.keys || page->has_signed_on))
        html(out, " <a class=button href='/add-link?key=$u'>Lasting link</a>", key);
    if (object->versions.may.write) {
        html(out, " <a class=button href='/delete?key=$u", key);
        page_add_back(page);
        html(out, "'>Delete</a>");
    }
    html(out, "</p>");

    if (is_readable && is_in_bucket(object)) {
        html(out,
             "<form id=share method=post action='/share?key=$u'><input type=hidden name=token "
             "value=$t>",
             key, page->token);
        page_add_digest(page, PAGE_WAS_OBJECT, buf_text(&object->etag));
        html(out, "<label>Share for ");
        page_add_select(out, "seconds", page->has_signed_on ? session_lifetimes : lifetimes,
                        "86400");
        html(out, "</label> <button>Create link</button></form>");
    }
    html(out, "</section>\n");
}

static void add_preview(struct buf *out, const struct object_page *object)
{
    static const char *const reasons[] = {
        [PREVIEW_NONE] = "Only text, images, sound, video and PDF files have a preview.",
        [PREVIEW_EMPTY] = "This object is empty.",
        [PREVIEW_ENCRYPTED] = "This object is encrypted with a client's key. Read it through S3.",
        [PREVIEW_TOO_LARGE] = "This image is too large for a preview.",
        [PREVIEW_FAILED] = "The content could not be read. Download the object to see why."};
    const char *key = object->versions.key, *etag = buf_text(&object->etag);
    const char *player = object->preview == PREVIEW_AUDIO ? "audio" : "video";

    html(out, "<section id=preview><h2>Preview</h2><div class=card>");
    if (object->preview == PREVIEW_IMAGE)
        html(out, "<img src='/preview?key=$u' alt='Preview of the image'>", key);
    else if (object->preview == PREVIEW_AUDIO || object->preview == PREVIEW_VIDEO)
        html(out,
             "<$t controls preload=metadata src='/preview?key=$u&amp;etag=$u'></$t>"
             "<p id=unplayable class=empty hidden>The browser could not play this object. Reload "
             "the page, or download the object.</p>",
             player, key, etag, player);
    else if (object->preview == PREVIEW_PDF)
        html(out,
             "<object type=application/pdf data='/preview?key=$u&amp;etag=$u' "
             "aria-label='Preview of the document'><p class=empty>This browser cannot show the PDF "
             "file here. Download it instead.</p></object>",
             key, etag);
    else if (object->preview == PREVIEW_TEXT)
        html(out, "<pre tabindex=0>\n$l</pre>", buf_text(&object->text));
    else
        html(out, "<p class=empty>$t</p>", reasons[object->preview]);
    html(out, "</div>");

    if (object->preview == PREVIEW_TEXT && object->size > PREVIEW_TEXT_MAX)
        html(out, "<small>These are the first $b.</small>", (uint64_t)PREVIEW_TEXT_MAX);
    html(out, "</section>\n");
}

static void add_details(struct buf *out, const struct object_page *object)
{
    const struct object_properties *properties = &object->properties;
    const char *mode = xml_text(properties->retention, "Mode");
    const char *until = xml_text(properties->retention, "RetainUntilDate");
    const char *hold = xml_text(properties->legal_hold, "Status");
    uint64_t until_ms;

    html(out, "<section id=details><h2>Details</h2><dl class=card><dt>Size<dd>$b", object->size);
    if (object->size >= 1000)
        html(out, " ($n bytes)", object->size);
    if (object->type.len)
        html(out, "<dt>Type<dd>$t", object->type.data);
    if (object->time_ms)
        html(out, "<dt>Stored<dd>$d", object->time_ms);
    if (*object->md5)
        html(out, "<dt>MD5<dd><code>$t</code>", object->md5);
    if (object->has_store_key || object->preview == PREVIEW_ENCRYPTED)
        html(out, "<dt>Encrypted<dd>with $t key",
             object->has_store_key ? "the store's" : "a client's");

    if (mode && until && iso_time_parse(until, &until_ms))
        html(out, "<dt>Retention<dd>$t until $d", mode, until_ms);
    if (hold)
        html(out, "<dt>Legal hold<dd>$t", hold);

    for (size_t at = 0; at < object->headers.len;) {
        const char *name = object->headers.data + at, *value = name + strlen(name) + 1;
        html(out, "<dt>$t<dd>$t", name, value);
        at += strlen(name) + strlen(value) + 2;
    }
    html(out, "</dl></section>\n");
}

static void add_tag_row(struct buf *out, uint64_t row, const char *name, const char *value)
{
    html(out,
         "<input name=name$i value='$t' placeholder=Name aria-label='Name of tag $i' "
         "autocapitalize=none><input name=value$i value='$t' placeholder=Value "
         "aria-label='Value of tag $i' autocapitalize=none>",
         row, name, row + 1, row, value, row + 1);
}

void page_describe_tags(struct buf *out, const struct object_properties *properties)
{
    const struct xml *first = object_properties_first_tag(properties);
    for (const struct xml *tag = first; tag; tag = tag->next)
        buf_addf(out, "%s\"%s\" = \"%s\"", tag == first ? "" : ", ",
                 object_properties_part(tag, "Key"), object_properties_part(tag, "Value"));
}

static void add_tag_form(struct console_page *page, const struct object_page *object)
{
    struct buf *out = &page->out;
    const struct tag_form *typed = object->typed;
    const struct xml *tag = typed ? NULL : object_properties_first_tag(&object->properties);
    uint64_t rows = 0;

    html(out,
         "<form class=card method=post action='/tags?key=$u'><input type=hidden name=token "
         "value=$t>",
         object->versions.key, page->token);

    SCOPED_BUF stored = {};
    page_describe_tags(&stored, &object->properties);
    page_add_was(page, buf_text(&stored));
    page_add_digest(page, PAGE_WAS_OBJECT, buf_text(&object->etag));

    for (; tag; tag = tag->next)
        add_tag_row(out, rows++, object_properties_part(tag, "Key"),
                    object_properties_part(tag, "Value"));
    for (; typed && rows < typed->count; rows++)
        add_tag_row(out, rows, typed->rows[rows].name, typed->rows[rows].value);
    if (rows < TAGS_PER_OBJECT)
        add_tag_row(out, rows, "", "");

    html(out, "<small>$t</small><button>Save tags</button></form>",
         rows ? "Empty a row to remove its tag." : "");
}

static void add_tags(struct console_page *page, const struct object_page *object)
{
    struct buf *out = &page->out;
    const struct xml *tag = object_properties_first_tag(&object->properties);

    html(out, "<section id=tags><h2>Tags</h2>");
    if (object->properties.why.len) {
        html(out, "<p class='card empty'>Could not read the tags$t</p>",
             object->properties.why.data);
    } else if (object->versions.may.write) {
        add_tag_form(page, object);
    } else if (!tag) {
        html(out, "<p class='card empty'>This object has no tags.</p>");
    } else {
        html(out, "<dl class=card>");
        for (; tag; tag = tag->next)
            html(out, "<dt>$t<dd>$t", object_properties_part(tag, "Key"),
                 object_properties_part(tag, "Value"));
        html(out, "</dl>");
    }
    html(out, "</section>\n");
}

void page_object(struct console_page *page, const struct object_page *object)
{
    struct buf *out = &page->out;
    page_begin_place(page, NULL, object->versions.key);
    add_actions(page, object);

    html(out, "<div class=columns>");
    add_preview(out, object);
    html(out, "<div>");
    add_details(out, object);
    if (is_in_bucket(object))
        add_tags(page, object);
    html(out, "</div></div>");
    shown_links_add_section(page, &object->versions.links);

    if (object->versions.list) {
        html(out, "<h2>Versions</h2>");
        page_add_versions(page, &object->versions);
    }
    html(out, "</main>\n");
}

void page_share(struct console_page *page, const struct share *share)
{
    struct buf *out = &page->out;

    page_begin(page, "Share");
    html(out, "<section id=link class=panel");
    if (share->link_name.len) /* A lasting link is as secret as a secret key. */
        html(out, " data-once='/object?key=$u'", share->key->bytes);
    html(out, "><h1>Share this object</h1><p><b>$t</b></p>", share->key->bytes);
    page_add_copyable(out, "Link", buf_text(&share->url));

    if (share->link_name.len)
        html(
            out,
            "<p>Anyone who has the link can download the object until $d. To end that earlier, "
            "revoke <b>$t</b> in the <a href=/links>list of lasting links</a>. Rotating, disabling "
            "or removing the access key <b>$t</b> ends it too. Copy the link now, because it is "
            "not shown again.</p>",
            share->expires_ms, share->link_name.data, buf_text(&share->creator));
    else if (share->session_token)
        html(out,
             "<p>Anyone who has the link can download the object until $d. A link cannot last "
             "longer than your session, and stops working if an administrator ends all sessions. "
             "Signing out does not end it. The link reveals your name and your policies.</p>",
             share->expires_ms);
    else if (share->expires_ms)
        html(out,
             "<p>Anyone who has the link can download the object until $d. Rotating or removing "
             "the access key <b>$t</b> ends that earlier.</p>",
             share->expires_ms, share->access_key);
    else
        html(out, "<p>The store has no access keys, so this link is not signed and does not "
                  "expire.</p>");

    if (share->ends_early && !share->session_token)
        html(out, "<p class='problem care'>The link ends sooner than you chose, because the access "
                  "key expires then.</p>");
    if (share_follows_name(share))
        html(out, "<p>The link follows the name: if the object is replaced, or deleted and "
                  "uploaded again, the link serves the new object.</p>");
    if (share->loopback)
        html(out,
             "<p class='problem care'>The link works only on the store's own machine. If the "
             "store has another address, start the console with <code>LARDER_S3_ENDPOINT</code> "
             "set to it.</p>");
    html(out,
         "<p class=buttons><a class=button href='/object?key=$u'>Done</a></p></section></main>\n",
         share->key->bytes);
}

void page_missing_object(struct console_page *page, const struct version_page *versions)
{
    page_begin_place(page, NULL, versions->key);
    html(&page->out, "<section><p class='card empty'>There is no object with this name. It may "
                     "have been renamed or deleted.</p></section>");
    shown_links_add_section(page, &versions->links);
    html(&page->out, "</main>\n");
}
