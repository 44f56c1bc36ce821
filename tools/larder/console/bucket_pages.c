/* This file renders the list of buckets, and the settings of one. */
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include "common/format/xml.h"
#include "tools/larder/api/buckets/bucket_documents.h"
#include "tools/larder/console/html.h"
#include "tools/larder/console/pages.h"

/* --- The list --- */

/* Returns whether the account may write anywhere, which it needs in order to create a bucket. Only
 * the master can evaluate policies, so this and the next function assume that they allow it. */
static bool writes_anywhere(const struct permissions *may)
{
    bool writes = may->write || may->report.has_policies;
    for (size_t i = 0; i < may->report.prefix_count; i++)
        writes |= may->report.prefixes[i].write;
    return writes;
}

/* Returns whether the account may list a whole bucket, and thus read its settings. */
static bool lists_bucket(const struct permissions *may, const char *name)
{
    struct key folder, prefix;
    bool lists = may->list || may->report.has_policies;
    (void)snprintf(folder.bytes, sizeof folder.bytes, "/%s/", name);
    for (size_t i = 0; i < may->report.prefix_count; i++) {
        const struct prefix_permissions *entry = &may->report.prefixes[i];
        long len = key_decode(prefix.bytes, KEY_CAPACITY, entry->prefix, strlen(entry->prefix));
        lists |= entry->list && len > 0 && strncmp(folder.bytes, prefix.bytes, (size_t)len) == 0;
    }
    return lists;
}

static uint64_t or_zero(uint64_t figure)
{
    return figure == BUCKET_NO_FIGURE ? 0 : figure;
}

/* Appends the bucket's size, and its share of any quota. The size is what a quota counts: objects,
 * old versions and open uploads. */
static void add_size(struct buf *out, const struct bucket_summary *bucket)
{
    uint64_t extra = or_zero(bucket->version_bytes) + or_zero(bucket->upload_bytes);
    uint64_t used = or_zero(bucket->bytes) + extra, quota = or_zero(bucket->quota);

    if (bucket->bytes == BUCKET_NO_FIGURE)
        html(out, "?");
    else
        html(out, "$t$b", bucket->has_unsized ? "at least " : "", used);

    if (quota) {
        const char *style = "busy";
        if (used >= quota)
            style = "bad";
        else if (used >= quota / 100 * 85)
            style = "care";
        html(out,
             " of $b<progress class=$t aria-label='Share of the quota' value=$i max=$i></progress>",
             quota, style, used, quota);
    }

    if (extra) {
        const char *place = "old versions and uploads";
        if (!or_zero(bucket->upload_bytes))
            place = "old versions";
        else if (!or_zero(bucket->version_bytes))
            place = "open uploads";
        html(out, "<small>$b in $t</small>", extra, place);
    }
}

static void add_access(struct buf *out, const struct bucket_summary *bucket)
{
    if (bucket->has_unexamined_objects)
        html(out, "not public by its settings");
    else if (!bucket->public_by)
        html(out, bucket->is_public_known ? "private" : "?");
    else
        html(out, bucket->public_writes ? "<span class='state bad'>public, writable</span>"
                                        : "<span class='state care'>public</span>");
    for (size_t i = 0; i < BUCKET_PUBLIC_REASONS; i++)
        if (bucket->public_by & bucket_public_reasons[i].bit)
            html(out, "<small>$t</small>", bucket_public_reasons[i].title);
}

static void add_row(struct buf *out, const struct bucket_summary *bucket,
                    const struct permissions *may)
{
    const char *name = bucket->name;
    html(out, "<tr id='bucket:$u'><td><a class=folder href='/keys?prefix=/$u/'>$t</a>", name, name,
         name);
    if (bucket->versioning == BUCKET_VERSIONED || bucket->versioning == BUCKET_SUSPENDED)
        html(out, "<small>$t</small>",
             bucket->versioning == BUCKET_VERSIONED ? "versioned" : "versioning suspended");

    html(out,
         bucket->objects == BUCKET_NO_FIGURE ? "<td data-label=Objects>?"
                                             : "<td data-label=Objects>$n",
         bucket->objects);
    html(out, "<td data-label=Size>");
    add_size(out, bucket);
    html(out, "<td class=text data-label=Access>");
    add_access(out, bucket);

    html(out, "<td class=links>");
    if (lists_bucket(may, name))
        html(out, "<a href='/bucket?prefix=/$u/' aria-label='Settings of $t'>Settings</a>", name,
             name);
    html(out, "\n");
}

void page_buckets(struct console_page *page, const struct bucket_list *list,
                  const struct permissions *may, const char *typed)
{
    struct buf *out = &page->out;
    SCOPED_BUF caveat = {};

    page_begin(page, "Buckets");
    html(out, "<section id=place><h1>Buckets</h1>");
    if (writes_anywhere(may))
        html(out,
             "<form id=create method=post action=/create-bucket><input type=hidden name=token "
             "value=$t><input name=name value='$t' required autocapitalize=none "
             "placeholder=bucket-name aria-label='Name of the new bucket'> "
             "<button class='primary busy'>Create bucket</button></form>",
             page->token, typed);

    html(out,
         "</section>\n<section id=buckets class='card stacked'><table><thead><tr><th>Name"
         "<th>Objects<th>Size<th class=text>Access<th><span class=unseen>Actions</span><tbody>");
    for (size_t i = 0; i < list->count; i++)
        add_row(out, &list->items[i], may);
    html(out, list->count ? "</table>" : "</table><p class=empty>No buckets yet.</p>");

    buckets_add_caveat(&caveat, list);
    html(out, "</section><footer>$s</footer></main>\n", buf_text(&caveat));
}

/* --- Settings --- */

static const struct choice on_off[] = {{"off", "Off"}, {"on", "On"}, {NULL, NULL}};
/* A bucket that is partly public needs a third choice, so that "Off" counts as a change. */
static const struct choice on_off_partly[] = {
    {"partly", "Partly"}, {"off", "Off"}, {"on", "On"}, {NULL, NULL}};

/* The fields of the form, in its order. A field without an example is a switch. */
static const struct setting {
    enum bucket_field field;
    const char *name, *label, *example, *hint;
} settings[] = {
    {BUCKET_VERSIONING, "versioning", "Versioning", NULL,
     "Keeps replaced and deleted objects, so that you can restore them."},
    {BUCKET_QUOTA, "quota", "Quota", "10G",
     "Limits the size, including old versions and open uploads."},
    {BUCKET_EXPIRE, "expire", "Expire objects after", "30d",
     "Deletes objects of this age, including existing ones. Without versioning, they are gone for "
     "good."},
    {BUCKET_EXPIRE_OLD, "expire-old", "Expire old versions after", "30d",
     "Destroys a version this long after it was replaced or deleted."},
    {BUCKET_RETENTION, "retention", "Default retention", "30d or compliance:30d",
     "Locks new versions, and keeps versioning on for good. Not even an admin can lift a "
     "compliance lock."},
    {BUCKET_ENCRYPT, "encrypt", "Encryption", NULL,
     "Encrypts new objects with the store's key, unless larder relies on encrypted disks. Objects "
     "with that key are lost if you lose both the root password and the system disks."},
    {BUCKET_PUBLIC, "public", "Public downloads", NULL,
     "Lets anyone download an object whose name they know."},
    {BUCKET_CORS, "cors", "CORS origin", "https://app.example",
     "Lets the web pages of this origin use the bucket."},
};

const char *page_setting_name(enum bucket_field field)
{
    for (size_t i = 0; i < countof(settings); i++)
        if (settings[i].field == field)
            return settings[i].name;
    return NULL;
}

/* Appends the field of a setting, and a hidden field with the value that it has now (`present`).
 * `unset` is what an empty field means. `edit` is the input that could not be saved, or NULL. */
static void add_control(struct buf *out, const struct setting *setting, const char *present,
                        const char *unset, const struct setting_edit *edit)
{
    const char *was = setting->example && strcmp(present, "off") == 0 ? "" : present;
    const char *shown = edit && edit->changed ? edit->text : was;
    if (setting->example)
        html(out,
             "<input name=$t value='$t' placeholder='$t' autocapitalize=none autocomplete=off>",
             setting->name, shown, unset);
    else
        page_add_select(out, setting->name, strcmp(was, "partly") == 0 ? on_off_partly : on_off,
                        shown);

    html(out, "<input type=hidden name=was-$t value='$t'><small>$t", setting->name, was,
         setting->hint);
    html(out, setting->example ? " Example: $t.</small>" : "</small>", setting->example);
}

/* Appends the rules that the form's field cannot express. `rules` has a line for each. */
static void add_rules(struct buf *out, enum bucket_field field, char *rules)
{
    html(out, "<span class=rules>");
    for (;;) {
        const char *line = strsep(&rules, "\n");
        if (!*line || !rules)
            break;
        html(out, "<b>$t</b> ", line);
    }
    html(out, "<small>$t</small></span>",
         field == BUCKET_PUBLIC
             ? "To change a statement, edit the policy below. To change an ACL, use an S3 client."
             : "To change or remove such a rule, use an S3 client.");
}

static const struct shown_setting *find_setting(const struct bucket_page *bucket, const char *name)
{
    const struct shown_setting *setting = bucket->documents.list;
    while (strcmp(setting->name, name) != 0)
        setting++;
    return setting;
}

/* Returns the text of a setting's document, which is empty if there is none. */
static const struct buf *find_document(const struct bucket_page *bucket, const char *name)
{
    return &find_setting(bucket, name)->document;
}

/* Returns NULL if the setting is not configured, or cannot be read. */
static struct xml *parse_document(const struct bucket_page *bucket, const char *name)
{
    const struct buf *text = find_document(bucket, name);
    struct xml *root = NULL;
    return text->len && !xml_parse(&root, text->data, text->len) ? root : NULL;
}

/* Says how an object can get a public ACL that takes effect: not at all, only through a separate
 * request, or also with its upload. */
enum object_acls { OBJECT_ACLS_NEVER, OBJECT_ACLS_ON_REQUEST, OBJECT_ACLS_WITH_UPLOADS };

static enum object_acls object_acls_of(const struct bucket_page *bucket)
{
    SCOPED_XML *ownership = parse_document(bucket, "ownershipControls");
    SCOPED_XML *block = parse_document(bucket, "publicAccessBlock");
    SCOPED_XML *acl = parse_document(bucket, "acl");
    if (!bucket_document_heeds_acls(ownership, block))
        return OBJECT_ACLS_NEVER;
    return bucket_document_uses_acls(ownership, acl) ? OBJECT_ACLS_WITH_UPLOADS
                                                     : OBJECT_ACLS_ON_REQUEST;
}

/* Appends a line for each rule that applies in addition to the setting's value in the form. Returns
 * false if the stored document is invalid. */
static bool describe_rules(struct buf *out, const struct bucket_page *bucket,
                           enum bucket_field field)
{
    struct bucket_document document;
    bool is_valid =
        bucket_document_parse(&document, field, find_document(bucket, bucket_document_name(field)));
    bucket_document_describe(out, &document, field, RULES_BESIDE, &bucket->values);
    bucket_document_free(&document);

    if (field == BUCKET_PUBLIC && object_acls_of(bucket) == OBJECT_ACLS_WITH_UPLOADS)
        buf_adds(out,
                 "ACLs are turned on, so anyone can download an object whose ACL is public.\n");
    return is_valid;
}

void page_describe_replaced(struct buf *out, const struct bucket_page *bucket,
                            enum bucket_field field, const struct bucket_values *wanted)
{
    struct bucket_document document;
    if (bucket_document_parse(&document, field, find_document(bucket, bucket_document_name(field))))
        bucket_document_describe(out, &document, field, RULES_REPLACED, wanted);
    bucket_document_free(&document);
}

/* Returns "on", "off" or "partly" for the switch of public downloads. "partly" means that something
 * other than that switch opens the bucket. The master's summary also takes the ACL, the access key
 * "anonymous" and the public access block into account. In a store without access keys, the switch
 * shows what applies once it has one. */
static const char *public_state(const struct bucket_page *bucket)
{
    const struct bucket_summary *summary = bucket->summary.count ? bucket->summary.items : NULL;
    if (!summary || !summary->is_public_known)
        return bucket->values.public_downloads ? "on" : "off";
    if (bucket->values.public_downloads && summary->public_by & PUBLIC_BY_POLICY)
        return "on";

    if (summary->public_by & ~(unsigned)PUBLIC_BY_OPEN_STORE)
        return "partly";
    return object_acls_of(bucket) == OBJECT_ACLS_WITH_UPLOADS ? "partly" : "off";
}

void page_setting_value(struct buf *out, const struct bucket_page *bucket, enum bucket_field field)
{
    if (field == BUCKET_PUBLIC)
        buf_adds(out, public_state(bucket));
    else
        bucket_values_format(out, &bucket->values, field);
}

static void add_setting(struct console_page *page, const struct bucket_page *bucket,
                        const struct setting *setting)
{
    struct buf *out = &page->out;
    SCOPED_BUF present = {}, rules = {};
    enum bucket_field field = setting->field;
    if (!bucket->values.has[field])
        return;

    page_setting_value(&present, bucket, field);
    page->has_failed |= !describe_rules(&rules, bucket, field);
    const char *unset = rules.len && setting->example ? "as stated below" : "off";

    html(out, "<label><b>$t</b>", setting->label);
    bool may_change = field == BUCKET_QUOTA ? bucket->may.admin : bucket->may.settings;
    if (may_change)
        add_control(out, setting, buf_text(&present), unset,
                    bucket->edits ? &bucket->edits[field] : NULL);
    else
        html(out, "<span>$t</span>",
             strcmp(buf_text(&present), "off") == 0 ? unset : buf_text(&present));

    bool is_unexamined = !bucket->summary.count || !bucket->summary.items->is_public_known ||
                         bucket->summary.items->has_unexamined_objects;
    if (field == BUCKET_PUBLIC && strcmp(buf_text(&present), "off") == 0 && is_unexamined &&
        object_acls_of(bucket) == OBJECT_ACLS_ON_REQUEST)
        html(out, "<span class=rules><small>$t</small></span>", BUCKET_OBJECT_ACL_CAVEAT);
    if (rules.len)
        add_rules(out, field, rules.data);
    html(out, "</label>\n");
}

static void add_figures(struct buf *out, const struct bucket_summary *bucket)
{
    html(out, "<section id=usage class='card figures'><div><h2>Objects</h2>");
    html(out, bucket->objects == BUCKET_NO_FIGURE ? "?" : "$n", bucket->objects);
    html(out, "</div><div><h2>Size</h2>");
    add_size(out, bucket);
    html(out, "</div><div><h2>Access</h2>");
    add_access(out, bucket);
    html(out, "</div></section>\n");

    if (bucket->versioning == BUCKET_VERSIONED || bucket->versioning == BUCKET_SUSPENDED)
        html(out,
             "<section id=old-versions><small>Deleted and replaced objects still take up space. To "
             "free it, let old versions expire, or run <code>larder rm -r --old-versions "
             "$u/</code>.</small></section>\n",
             bucket->name);
}

/* Appends the section with the bucket's policy. It also appears for an access key with policies
 * that may not read it, because such an access key may still be allowed to set it. */
static void add_policy(struct buf *out, const struct bucket_page *bucket)
{
    const struct shown_setting *policy = find_setting(bucket, "policy");
    if (policy->denied && !bucket->may.report.has_policies)
        return;

    html(out, "<section id=bucket-policy><h2>Policy</h2><div class=card>");
    if (policy->document.len)
        html(out, "<pre tabindex=0>$j</pre>", policy->document.data);

    const char *note = "A policy can share this bucket with a user, or publish a folder.";
    const char *verb = "Add";
    if (policy->denied) {
        note = "Your access key may not read the policy.";
        verb = "Set";
    } else if (policy->document.len) {
        note = "";
        verb = "Edit";
    }
    html(out,
         "<div class=work><p>$t</p><a class=button href='/bucket-policy?prefix=$u'>$t policy</a>"
         "</div></div></section>\n",
         note, bucket->folder, verb);
}

/* Appends one line with the titles of the settings that are unset, or that may not be read. */
static void add_missing(struct buf *out, const struct shown_settings *documents, bool denied,
                        const char *label)
{
    size_t count = 0;
    for (size_t i = 0; i < BUCKET_SETTINGS; i++) {
        const struct shown_setting *setting = &documents->list[i];
        if (setting->document.len || setting->denied != denied)
            continue;
        html(out, count ? ", " : "<p>$t: ", label);
        html(out, "$t", setting->title);
        count++;
    }
    html(out, count ? ".</p>" : "");
}

static void add_documents(struct buf *out, const struct shown_settings *documents)
{
    html(out,
         "<section id=documents><h2>All settings, as S3 clients see them</h2><div class=card>");
    for (size_t i = 0; i < BUCKET_SETTINGS; i++)
        if (documents->list[i].document.len)
            html(out, "<details><summary><b>$t</b></summary><pre>$l</pre></details>\n",
                 documents->list[i].title, buf_text(&documents->list[i].text));
    add_missing(out, documents, false, "Not configured");
    add_missing(out, documents, true, "Your access key may not read");
    html(out, "</div></section>");
}

void page_bucket(struct console_page *page, const struct bucket_page *bucket)
{
    struct buf *out = &page->out;
    page_begin_place(page, "Bucket settings", bucket->folder);
    if (bucket->summary.count)
        add_figures(out, bucket->summary.items);

    html(out,
         "<section><form id=settings class='card fields' method=post action='/bucket?prefix=$u'>"
         "<input type=hidden name=token value=$t>",
         bucket->folder, page->token);
    for (size_t i = 0; i < countof(settings); i++)
        add_setting(page, bucket, &settings[i]);
    if (bucket->may.settings)
        html(out, "<p class=buttons><button class='primary busy'>Save changes</button></p>");
    html(out, "</form></section>\n");

    add_policy(out, bucket);
    add_documents(out, &bucket->documents);

    html(out, "<section id=bucket-links><a href='/keys?prefix=$u'>Browse objects</a>",
         bucket->folder);
    if (bucket->may.write)
        html(out, " <a class=delete href='/delete?prefix=$u'>Delete bucket</a>", bucket->folder);
    html(out, "</section></main>\n");
}
