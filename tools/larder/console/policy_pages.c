/* This file renders the editors for the policies of access keys and buckets, and their
 * templates. */
#include <stdio.h>
#include <string.h>

#include "common/access/accounts/account_details.h"
#include "common/access/accounts/rename_warning.h"
#include "common/base/json.h"
#include "tools/larder/console/group_pages.h"
#include "tools/larder/console/html.h"
#include "tools/larder/console/pages.h"

/* --- Templates --- */

/* Each template has a placeholder for what it opens or whom it admits. A document with a
 * placeholder is not saved, so a template grants nothing until the user has completed it. */
#define PLACEHOLDER "REPLACE_WITH_"
#define BUCKET      PLACEHOLDER "BUCKET"

#define DOCUMENT(statements)                                                                       \
    "{\n  \"Version\": \"2012-10-17\",\n  \"Statement\": [\n" statements "\n  ]\n}\n"
#define ALLOW(members)  "    {\n      \"Effect\": \"Allow\",\n      " members "\n    }"
#define AND             ",\n      "
#define ACTIONS(list)   "\"Action\": [" list "]"
#define RESOURCE(path)  "\"Resource\": \"arn:aws:s3:::" path "\""
#define ONE_ACCESS_KEY  "\"Principal\": {\"AWS\": \"" PLACEHOLDER "ACCESS_KEY\"}" AND
#define DOWNLOAD        "\"s3:GetObject\""
#define UPLOAD          "\"s3:PutObject\", \"s3:AbortMultipartUpload\""
#define READ_AND_WRITE  DOWNLOAD ", \"s3:DeleteObject\",\n                 " UPLOAD
#define LIST_AND_LOCATE "\"s3:ListBucket\", \"s3:GetBucketLocation\""
#define LIST_AND(actions, principal)                                                               \
    ALLOW(principal ACTIONS(LIST_AND_LOCATE) AND RESOURCE(BUCKET))                                 \
    ",\n" ALLOW(principal ACTIONS(actions) AND RESOURCE(BUCKET "/*"))
#define ONLY_OWN_PREFIX "\"Condition\": {\"StringLike\": {\"s3:prefix\": \"${aws:username}/*\"}}"
#define LIST_OWN_FOLDER ALLOW(ACTIONS("\"s3:ListBucket\"") AND RESOURCE(BUCKET) AND ONLY_OWN_PREFIX)
#define USE_OWN_FOLDER  ALLOW(ACTIONS(READ_AND_WRITE) AND RESOURCE(BUCKET "/${aws:username}/*"))

/* A list of templates ends with a NULL name. A new policy starts from its first entry. */
struct policy_template {
    const char *name, *label, *effect, *document;
};

static const struct policy_template for_access_keys[] = {
    {"read", "Read a bucket", "The user can list and download the objects of one bucket.",
     DOCUMENT(LIST_AND(DOWNLOAD, ""))},
    {"write", "Read and write a bucket",
     "The user can list, download, upload and delete the objects of one bucket.",
     DOCUMENT(LIST_AND(READ_AND_WRITE, ""))},
    {"upload", "Upload only",
     "The user can upload and overwrite objects in one bucket, but cannot list, download or delete "
     "them.",
     DOCUMENT(ALLOW(ACTIONS(UPLOAD) AND RESOURCE(BUCKET "/*")))},
    {"home", "A folder for each user",
     "In one bucket, each user can read and write only the folder that is named like their access "
     "key.",
     DOCUMENT(LIST_OWN_FOLDER ",\n" USE_OWN_FOLDER)},
    {0}};

#define ONLY_WITH_PERMISSIONS " This has no effect on an access key that has policies of its own."

static const struct policy_template for_buckets[] = {
    {"read", "One user reads",
     "One access key can list and download this bucket's objects." ONLY_WITH_PERMISSIONS,
     DOCUMENT(LIST_AND(DOWNLOAD, ONE_ACCESS_KEY))},
    {"write", "One user reads and writes",
     "One access key can list, download, upload and delete this bucket's "
     "objects." ONLY_WITH_PERMISSIONS,
     DOCUMENT(LIST_AND(READ_AND_WRITE, ONE_ACCESS_KEY))},
    {"public", "A public folder",
     "Anyone, even without an access key, can download the objects in one folder, but cannot list "
     "them.",
     DOCUMENT(ALLOW("\"Principal\": \"*\"" AND ACTIONS(DOWNLOAD)
                        AND RESOURCE(BUCKET "/" PLACEHOLDER "FOLDER/*")))},
    {0}};

bool page_policy_is_complete(const char *document, struct buf *why)
{
    const char *found = strstr(document, PLACEHOLDER);
    if (found)
        buf_addf(why, "The policy was not saved, because it still has the placeholder %.*s",
                 (int)strspn(found, "ABCDEFGHIJKLMNOPQRSTUVWXYZ_"), found);
    return !found;
}

void page_policy_trim_folder(struct buf *document, const char *bucket)
{
    SCOPED_BUF resource = {}, trimmed = {};
    buf_addf(&resource, "\"arn:aws:s3:::%s/", bucket);
    const char *text = buf_text(document), *found = strstr(text, buf_text(&resource));
    if (!found)
        return;

    const char *begin = found + resource.len, *folder = begin + strspn(begin, "/");
    const char *rest = folder + strcspn(folder, "\"") - strlen("/*");
    if (rest <= folder || strncmp(rest, "/*\"", 3) != 0) /* Never open the whole bucket instead. */
        return;

    const char *end = rest;
    while (end[-1] == '/')
        end--;
    buf_addf(&trimmed, "%.*s%.*s%s", (int)(begin - text), text, (int)(end - folder), folder, rest);
    buf_clear(document);
    buf_adds(document, buf_text(&trimmed));
}

/* Appends a template's document. Unless `bucket` is NULL, its name replaces the BUCKET
 * placeholder. */
static void fill_template(struct buf *out, const struct policy_template *template,
                          const char *bucket)
{
    const char *document = template->document;
    for (const char *found; bucket && (found = strstr(document, BUCKET));) {
        buf_addf(out, "%.*s%s", (int)(found - document), document, bucket);
        document = found + strlen(BUCKET);
    }
    buf_adds(out, document);
}

static bool is_template(const char *document, const char *bucket)
{
    for (const struct policy_template *at = bucket ? for_buckets : for_access_keys; at->name;
         at++) {
        SCOPED_BUF text = {};
        fill_template(&text, at, bucket);
        if (strcmp(document, text.data) == 0)
            return true;
    }
    return false;
}

/* Takes the next of a draft's own texts from `*rest`. Returns false if none is left. */
static bool next_own_text(const char **rest, struct buf *text)
{
    if (!*rest || !**rest)
        return false;

    size_t len = strcspn(*rest, "\f");
    buf_clear(text);
    buf_add(text, *rest, len);
    *rest += len + ((*rest)[len] != 0);
    return true;
}

void page_policy_switch(struct policy_draft *draft, const char *choice, const char *bucket,
                        struct buf *storage)
{
    const char *typed = draft->document, *rest = draft->own_text;
    if (!*choice)
        return;

    /* The chosen text leaves the list, and the editor's text joins it, so that none is lost. */
    SCOPED_BUF text = {}, chosen = {};
    for (unsigned number = 1; next_own_text(&rest, &text); number++) {
        char name[sizeof draft->template_name];
        (void)snprintf(name, sizeof name, POLICY_OWN_TEXT "%u", number);
        if (strcmp(choice, name) == 0)
            buf_adds(&chosen, buf_text(&text));
        else
            buf_addf(storage, "%s\f", buf_text(&text));
    }
    if (*typed && !is_template(typed, bucket))
        buf_addf(storage, "%s\f", typed);

    size_t list_len = storage->len;
    buf_addf(storage, "%c%s", 0, buf_text(&chosen));
    draft->own_text = storage->data;
    draft->document = chosen.len ? storage->data + list_len + 1 : NULL;
    (void)snprintf(draft->template_name, sizeof draft->template_name, "%s", choice);
}

/* Appends a button that shows the editor again with another text. */
static void add_choice(struct buf *out, const char *bucket, const char *name, const char *label,
                       bool is_chosen)
{
    html(out, "<button formnovalidate formaction='");
    html(out, bucket ? "/bucket-policy?prefix=/$u/&amp;" : "/policy?", bucket);
    html(out, PAGE_REVISE "&amp;use=$u' aria-current=$t>$t</button> ", name,
         is_chosen ? "true" : "false", label);
}

/* Appends a button for each of the user's replaced texts, and the field that keeps them. */
static void add_own_texts(struct buf *out, const char *bucket, const char *rest)
{
    SCOPED_BUF text = {}, value = {};
    for (unsigned number = 1; next_own_text(&rest, &text); number++) {
        SCOPED_BUF name = {}, label = {};
        buf_addf(&name, POLICY_OWN_TEXT "%u", number);
        buf_adds(&label, "Your earlier text");
        if (number > 1)
            buf_addf(&label, " %u", number);
        add_choice(out, bucket, name.data, label.data, false);
        html(&value, "$j&#12;", buf_text(&text));
    }

    if (value.len)
        buf_addf(out, "<input type=hidden name=" POLICY_OWN_TEXT " value='%s'>", value.data);
}

/* Appends a button for each template, and returns the chosen template. If the editor already has a
 * document, it returns NULL. `bucket` is NULL for the policy of access keys. */
static const struct policy_template *add_templates(struct buf *out, const char *bucket,
                                                   const struct policy_draft *draft)
{
    const struct policy_template *all = bucket ? for_buckets : for_access_keys;
    const struct policy_template *chosen = draft->document ? NULL : all;
    for (const struct policy_template *at = all; chosen && at->name; at++)
        if (strcmp(at->name, draft->template_name) == 0)
            chosen = at;

    /* The Enter key presses a form's first button, which must save the policy. */
    html(out, "<button hidden>Save</button><div id=templates role=group aria-label=Templates>"
              "Start from a template<p>");
    for (const struct policy_template *at = all; at->name; at++)
        add_choice(out, bucket, at->name, at->label, at == chosen);
    add_own_texts(out, bucket, draft->own_text);
    html(out, "</p>");

    if (chosen)
        html(out, "<small>$t Fill in each word that begins with " PLACEHOLDER ".</small>",
             chosen->effect);
    html(out, "</div>");
    return chosen;
}

/* Appends the editor's text field, with the chosen template, or else with the draft's document. */
static void add_document(struct buf *out, const struct policy_draft *draft,
                         const struct policy_template *chosen, const char *bucket)
{
    SCOPED_BUF text = {};
    if (chosen)
        fill_template(&text, chosen, bucket);
    else
        buf_adds(&text, draft->document);

    html(out,
         "<label>Document (JSON)<textarea name=document rows=20 required "
         "spellcheck=false>\n$j</textarea></label>",
         buf_text(&text));
}

/* --- Stored policies --- */

/* Returns the length of the JSON string at `text`, including its quotes. */
static size_t string_length(const char *text)
{
    size_t len = 1;
    while (text[len] != '"')
        len += text[len] == '\\' ? 2 : 1;
    return len + 1;
}

void page_policy_indent(struct buf *out, const char *document)
{
    SCOPED_JSON *json = json_parse(document, strlen(document), NULL);
    if (!json) {
        buf_adds(out, document);
        return;
    }

    int depth = 0;
    for (const char *at = document; *at; at++) {
        if (*at == '"') {
            size_t len = string_length(at);
            buf_add(out, at, len);
            at += len - 1;
        } else if (strchr("{[", *at) && strchr("}]", at[1])) {
            buf_add(out, at++, 2);
        } else if (strchr("{[,", *at)) {
            depth += *at != ',';
            buf_addf(out, "%c\n%*s", *at, 2 * depth, "");
        } else if (strchr("}]", *at)) {
            depth--;
            buf_addf(out, "\n%*s%c", 2 * depth, "", *at);
        } else if (*at == ':') {
            buf_adds(out, ": ");
        } else if (!strchr(" \t\r\n", *at)) {
            buf_addc(out, *at);
        }
    }
    buf_addc(out, '\n');
}

bool page_policy_is_changed(const struct json *stored)
{
    const char *builtin = builtin_policy(string_member(stored, "policy"));
    return builtin && strcmp(builtin, string_member(stored, "document")) != 0;
}

void page_policy_add_holders(struct buf *out, const struct json *list, const char *name)
{
    enum { HOLDERS_SHOWN = 20 };
    const struct json *accounts = json_member(list, "accounts");
    struct group_list all = {};
    size_t count = 0;

    group_list_read(&all, list);
    for (struct group *group = all.groups; group < all.groups + all.count; group++) {
        group_sort_names(group);
        if (group_names_have(&group->policies, name) && ++count <= HOLDERS_SHOWN)
            buf_addf(out, "%sthe group %s", count > 1 ? ", " : "", group->name);
    }
    wire_memory_free(&all.memory);

    for (size_t i = 0; i < json_count(accounts); i++) {
        const struct json *account = json_item(accounts, i);
        if (json_has_text(json_member(account, "policies"), name) && ++count <= HOLDERS_SHOWN)
            buf_addf(out, "%s%s", count > 1 ? ", " : "", string_member(account, "access_key"));
    }
    if (count > HOLDERS_SHOWN)
        buf_addf(out, " and %zu more", count - HOLDERS_SHOWN);
}

/* --- The editors --- */

static void add_present(struct buf *out, const char *document)
{
    html(out,
         "<details open><summary>The policy that is now in force</summary><pre>$j</pre></details>",
         document);
}

void page_policy(struct console_page *page, const struct json *list, const struct json *stored,
                 const char *name, const struct policy_draft *draft)
{
    struct buf *out = &page->out;
    SCOPED_BUF present = {}, holders = {};

    page_begin(page, "Policy");
    html(out,
         "<form id=policy class=panel method=post action='/policy$t'><input type=hidden name=token "
         "value=$t><h1>$t</h1>",
         stored ? "?replace" : "", page->token, stored ? "Policy" : "New policy");
    if (stored)
        page_add_was(page, string_member(stored, "document"));
    if (draft->is_stale) {
        page_policy_indent(&present, string_member(stored, "document"));
        add_present(out, stored ? buf_text(&present) : "The policy was removed.");
    }

    const struct policy_template *chosen = NULL;
    if (!stored)
        chosen = add_templates(out, NULL, draft);
    html(out,
         "<label>Name<input name=name value='$t' $t autocapitalize=none autocomplete=off></label>",
         name, stored ? "readonly" : "required");
    add_document(out, draft, chosen, NULL);

    page_policy_add_holders(&holders, list, name);
    if (stored && holders.len)
        html(out, "<p id=holders>This policy applies to: $t.</p>", holders.data);
    if (json_member(stored, "error"))
        html(out, "<p class='problem bad'>$s.</p>", string_member(stored, "error"));
    if (json_member(stored, "ignored"))
        html(out, "<p>These actions have no effect here: $t.</p>",
             string_member(stored, "ignored"));
    const char *warning = rename_warning(string_member(stored, "document"));
    if (warning)
        html(out, "<p class='problem care'>$t</p>", warning);
    if (json_member(stored, "dialect"))
        html(out, "<p>This policy has MinIO's meaning; see larder-minio-policies(7).</p>");

    html(out, "<p class=buttons><a href=/access-keys>Cancel</a> <button class='primary busy'>Save "
              "policy</button>");
    if (page_policy_is_changed(stored))
        html(out, " <button class=aside formaction='/policy?reset' formnovalidate>Reset</button>");
    if (!json_bool(json_member(stored, "builtin"), true))
        html(out,
             " <button class=aside formaction='/policy?remove' formnovalidate>Remove</button>");
    html(out, "</p></form></main>\n");
}

void page_bucket_policy(struct console_page *page, const struct bucket_policy *policy,
                        const struct policy_draft *draft)
{
    struct buf *out = &page->out;
    const char *bucket = policy->bucket;

    page_begin(page, "Bucket policy");
    html(out,
         "<form id=policy class=panel method=post action='/bucket-policy?prefix=/$u/'>"
         "<input type=hidden name=token value=$t><input type=hidden name=was value='$t'>"
         "<h1>Policy of the bucket $t</h1>",
         bucket, page->token, policy->digest, bucket);

    if (policy->is_hidden)
        html(out, "<p class='problem care'>Your access key may not read this bucket's policy. If "
                  "the bucket has a policy, saving replaces it.</p>");
    if (draft->is_stale)
        add_present(out,
                    policy->document.len ? policy->document.data : "The bucket has no policy.");

    const struct policy_template *chosen = NULL;
    if (!policy->document.len)
        chosen = add_templates(out, bucket, draft);
    add_document(out, draft, chosen, bucket);
    html(out, "<input type=hidden name=template value='$t'>",
         chosen ? chosen->name : draft->template_name);

    html(out, "<p class=buttons>");
    if (policy->document.len || policy->is_hidden)
        html(out, "<a class=delete href='/bucket-policy?prefix=/$u/&amp;remove'>Remove policy</a> ",
             bucket);
    html(out,
         "<a href='/bucket?prefix=/$u/'>Cancel</a> <button class='primary busy'>Save "
         "policy</button></p></form></main>\n",
         bucket);
}

void page_confirm_bucket_policy(struct console_page *page, const struct bucket_policy *policy)
{
    page_begin(page, "Remove");
    html(&page->out,
         "<section id=confirm class=panel><h1>Remove the policy of the bucket $t?</h1><p>Clients "
         "lose what it allows, and what it denies is no longer denied. larder keeps no copy of "
         "it.</p><pre>$j</pre><form class=buttons method=post "
         "action='/bucket-policy?prefix=/$u/&amp;remove'><input type=hidden name=token value=$t>"
         "<input type=hidden name=was value='$t'><a href='/bucket?prefix=/$u/'>Cancel</a>"
         "<button class='primary bad'>Remove</button></form></section></main>\n",
         policy->bucket, buf_text(&policy->document), policy->bucket, page->token, policy->digest,
         policy->bucket);
}
