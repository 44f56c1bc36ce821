/* This file handles the console's requests that list, create and configure buckets. */
#include <stdio.h>
#include <string.h>

#include "common/base/text.h"
#include "common/format/xml.h"
#include "tools/larder/api/buckets/bucket_changes.h"
#include "tools/larder/api/buckets/bucket_route.h"
#include "tools/larder/api/buckets/buckets.h"
#include "tools/larder/api/client.h"
#include "tools/larder/console/handlers.h"
#include "tools/larder/console/visit.h"

#define NAME_RULES                                                                                 \
    "A bucket name has 3 to 63 characters: lower-case letters, digits, dots and hyphens. It must " \
    "begin and end with a letter or a digit, and a dot cannot be next to a dot or a hyphen. It "   \
    "cannot be an IP address or the word admin."

/* Works like buckets_summarize(), and also looks for public objects. */
static bool summarize(struct client *client, const char *name, struct bucket_list *list,
                      struct buf *why)
{
    if (!buckets_summarize(client, name, list, why))
        return false;
    buckets_examine_objects(client, list);
    return true;
}

/* `typed` is the name in the form that creates a bucket. */
static void show_buckets(struct visit *visit, const char *typed)
{
    struct bucket_list list = {};
    struct permissions may;
    SCOPED_BUF why = {};
    if (!store_permissions(&visit->session, "/", &may))
        visit_fail(visit, "list the buckets");
    else if (!summarize(visit->session.client, NULL, &list, &why))
        visit_fail_with(visit, "list the buckets", &why);
    else
        page_buckets(&visit->page, &list, &may, typed);

    permissions_free(&may);
    buckets_free(&list);
}

void route_buckets(struct visit *visit)
{
    visit->page.kind = PAGE_LIST;
    show_buckets(visit, "");
}

static void refuse_name(struct visit *visit, const char *name, int status, const char *problem)
{
    visit->request->status = status;
    visit->page.problem = problem;
    show_buckets(visit, name);
}

/* Creates the bucket, unless it exists. `settings` says whether the user may configure it. */
static void create_bucket(struct visit *visit, const char *name, const char *folder, bool settings)
{
    struct client *client = visit->session.client;
    SCOPED_BUF why = {};
    bool exists = false, created = false;
    bool known = buckets_exists(client, name, &exists, &why);
    if (known && !exists)
        created = buckets_make(client, name, &why);

    if (created)
        visit_return(visit, settings ? "/bucket" : "/keys", "prefix", folder, "create");
    else if (exists)
        refuse_name(visit, name, 409,
                    "A bucket with this name already exists. Choose another name.");
    else if (client_status(client) == 400)
        refuse_name(visit, name, 400, NAME_RULES);
    else
        visit_fail_with(visit, "create the bucket", &why);
}

/* S3 reports success if the bucket exists, even to an account that could not have created it. Both
 * cases are therefore ruled out first. The master checks the name. */
void route_create_bucket(struct visit *visit)
{
    struct permissions may;
    char typed[2 * KEY_BUCKET_MAX], folder[sizeof typed + 2];
    bool good = visit_parameter(visit, "name", typed, sizeof typed);
    const char *name = text_trim(typed);
    if (!good || !*name || strchr(name, '/')) {
        refuse_name(visit, name, 400, NAME_RULES);
        return;
    }

    (void)snprintf(folder, sizeof folder, "/%s/", name);
    if (!store_permissions(&visit->session, folder, &may))
        visit_fail(visit, "create the bucket");
    else if (!may.write && !may.report.has_policies)
        refuse_name(visit, name, 403, "Your access key may not create a bucket with this name.");
    else
        create_bucket(visit, name, folder, may.settings);
    permissions_free(&may);
}

/* --- Settings --- */

/*
 * Reads the bucket's name from the parameter "prefix", and shortens visit->key to "/BUCKET/".
 * Renders an error page and returns false on failure.
 */
static bool parse_bucket(struct visit *visit, char bucket[KEY_BUCKET_MAX + 1])
{
    if (!visit_parse_key(visit, "prefix", ""))
        return false;
    if (!settings_bucket_of(visit->key, bucket)) {
        visit_refuse(visit, 400, "Invalid bucket name", "Choose a bucket on the Buckets page.");
        return false;
    }
    visit->key[strlen(bucket) + 2] = 0;
    return true;
}

/* Fills in `page`. On failure, it renders an error page and returns false. The caller must call
 * free_settings() in either case. */
static bool fetch_settings(struct visit *visit, const char *bucket, struct bucket_page *page)
{
    struct client *client = visit->session.client;
    SCOPED_BUF why = {};
    const char *doing = "read the bucket's settings";

    if (!store_permissions(&visit->session, visit->key, &page->may))
        visit_fail(visit, doing);
    else if (!settings_fetch(client, bucket, &page->documents))
        visit_fail_with(visit, doing, &page->documents.why);
    else if (!bucket_changes_read(client, bucket, &page->values, &why) ||
             !summarize(client, bucket, &page->summary, &why))
        visit_fail_with(visit, doing, &why);
    else
        return true;
    return false;
}

static void free_settings(struct bucket_page *page)
{
    permissions_free(&page->may);
    settings_free(&page->documents);
    buckets_free(&page->summary);
}

/* `edits` are changes that could not be saved, or NULL. */
static void show_settings(struct visit *visit, const char *bucket, const struct setting_edit *edits)
{
    struct bucket_page page = {.folder = visit->key, .edits = edits};
    if (fetch_settings(visit, bucket, &page))
        page_bucket(&visit->page, &page);
    free_settings(&page);
}

void route_bucket(struct visit *visit)
{
    char bucket[KEY_BUCKET_MAX + 1];
    if (parse_bucket(visit, bucket))
        show_settings(visit, bucket, NULL);
}

/* Reads the form's settings. One counts as changed if it differs from its field "was-NAME". */
static bool read_edits(struct visit *visit, struct setting_edit edits[BUCKET_FIELDS])
{
    char was_name[32];
    for (enum bucket_field field = 0; field < BUCKET_FIELDS; field++) {
        const char *name = page_setting_name(field);
        if (!name)
            continue;

        char *was = edits[field].was;
        (void)snprintf(was_name, sizeof was_name, "was-%s", name);
        if (!visit_field(visit, name, edits[field].text) || !visit_field(visit, was_name, was))
            return false;
        edits[field].changed = visit_has(visit, name) && strcmp(edits[field].text, was) != 0;
        edits[field].has_was = visit_has(visit, was_name);
    }
    return true;
}

/* Appends a sentence for each edited setting that has changed since its form was opened. */
static void add_conflicts(struct buf *problem, const struct bucket_page *present)
{
    for (enum bucket_field field = 0; field < BUCKET_FIELDS; field++) {
        const struct setting_edit *edit = &present->edits[field];
        if (!edit->changed || !edit->has_was || !present->values.has[field])
            continue;

        SCOPED_BUF value = {};
        page_setting_value(&value, present, field);
        if (strcmp(buf_text(&value), *edit->was ? edit->was : "off") != 0)
            visit_add_conflict(problem, bucket_field_title(field), buf_text(&value));
    }
}

/* Parses the changed settings into `wanted`. An empty field means "off". */
static bool parse_edits(const struct setting_edit edits[BUCKET_FIELDS],
                        struct bucket_values *wanted, struct buf *why)
{
    for (enum bucket_field field = 0; field < BUCKET_FIELDS; field++) {
        const char *text = *edits[field].text ? edits[field].text : "off";

        /*
         * Begin the message now, because the parser appends its reason. It is cleared after a
         * success.
         */
        buf_addf(why,
                 "Nothing was changed, because the %s is invalid: ", bucket_field_title(field));
        if (edits[field].changed && !bucket_values_parse(wanted, field, text, why))
            return false;
        buf_clear(why);
    }
    return true;
}

/* Returns whether the new value can destroy objects, lock them or publish them. */
static bool cannot_be_undone(const struct bucket_values *wanted,
                             const struct bucket_values *present, enum bucket_field field)
{
    if (!wanted->has[field])
        return false;
    if (field == BUCKET_VERSIONING) {
        const struct bucket_values *expiry = wanted->has[BUCKET_EXPIRE] ? wanted : present;
        return !wanted->versioning && expiry->expire_days;
    }
    return bucket_values_is_on(wanted, field) &&
           (field == BUCKET_RETENTION || field == BUCKET_EXPIRE || field == BUCKET_EXPIRE_OLD ||
            field == BUCKET_PUBLIC);
}

/* Appends a sentence for each change that cannot be undone, followed by its effect. */
static void add_consequences(struct buf *out, const struct bucket_values *wanted,
                             const struct bucket_values *present)
{
    struct bucket_values result = *wanted;
    if (!wanted->has[BUCKET_VERSIONING])
        result.versioning = present->versioning;

    for (enum bucket_field field = 0; field < BUCKET_FIELDS; field++) {
        if (!cannot_be_undone(wanted, present, field))
            continue;

        buf_addf(out, "%sYou are setting the %s to ", out->len ? "\n\n" : "",
                 bucket_field_title(field));
        bucket_values_format(out, &result, field);
        buf_adds(out, ". ");
        bucket_values_explain(out, &result, field);
    }
}

/* Appends a sentence for each rule, statement or ACL of another client that the changes remove. */
static void add_losses(struct buf *out, const struct bucket_values *wanted,
                       const struct bucket_page *present)
{
    SCOPED_BUF rules = {}, public = {};
    for (enum bucket_field field = 0; field < BUCKET_FIELDS; field++)
        if (wanted->has[field])
            page_describe_replaced(&rules, present, field, wanted);

    page_setting_value(&public, present, BUCKET_PUBLIC);
    if (wanted->has[BUCKET_PUBLIC] && !wanted->public_downloads && !strcmp(public.data, "partly"))
        buf_adds(&rules, "Clients without an access key lose the downloads that the bucket's "
                         "policy and ACLs allow.\n");

    if (rules.len)
        buf_addf(out, "%s%.*s", out->len ? "\n\n" : "", (int)rules.len - 1, rules.data);
}

/* Returns whether the user has accepted these consequences. Otherwise, it renders the question. */
static bool check_accepted(struct visit *visit, const char *bucket, const struct buf *consequences)
{
    SCOPED_BUF title = {};
    buf_addf(&title, "Change the bucket %s?", bucket);

    const struct question question = {
        .title = buf_text(&title), .consequence = buf_text(consequences), .button = "Save changes"};
    if (visit_has_accepted(visit, &question))
        return true;

    visit_ask(visit, &question);
    return false;
}

static void refuse_edits(struct visit *visit, const struct bucket_page *present, int status,
                         struct buf *problem)
{
    visit->request->status = status;
    visit->page.problem = visit_sentence(problem);
    page_bucket(&visit->page, present);
}

/* Saves the edits, or asks first. `present` has the settings as they are now. */
static void save_edits(struct visit *visit, const char *bucket, const struct bucket_page *present)
{
    struct bucket_values wanted = {};
    SCOPED_BUF report = {}, why = {}, problem = {}, consequences = {};

    add_conflicts(&problem, present);
    if (problem.len) {
        refuse_edits(visit, present, 409, &problem);
        return;
    }
    if (visit_wants_form(visit)) {
        page_bucket(&visit->page, present);
        return;
    }
    if (!parse_edits(present->edits, &wanted, &problem)) {
        refuse_edits(visit, present, 400, &problem);
        return;
    }

    add_consequences(&consequences, &wanted, &present->values);
    add_losses(&consequences, &wanted, present);
    if (consequences.len && present->may.settings && !check_accepted(visit, bucket, &consequences))
        return;

    if (bucket_changes_apply(visit->session.client, bucket, &wanted, &report, &why)) {
        visit_return(visit, "/bucket", "prefix", visit->key, "settings");
        return;
    }

    /* Some changes may have been saved, so read the settings again. */
    buf_addf(&problem, "Could not save %s%s", report.len ? "all changes" : "the changes",
             buf_text(&why));
    visit->request->status = 409;
    visit->page.problem = visit_sentence(&problem);
    show_settings(visit, bucket, present->edits);
}

void route_change_bucket(struct visit *visit)
{
    struct setting_edit edits[BUCKET_FIELDS] = {};
    struct bucket_page present = {.folder = visit->key, .edits = edits};
    char bucket[KEY_BUCKET_MAX + 1];
    if (!parse_bucket(visit, bucket) || !read_edits(visit, edits))
        return;

    if (fetch_settings(visit, bucket, &present))
        save_edits(visit, bucket, &present);
    free_settings(&present);
}

/* --- The policy --- */

/* These handlers send GetBucketPolicy, PutBucketPolicy and DeleteBucketPolicy as the user, so the
 * master alone decides who may do what. As in S3, a change needs no permission to read. */

/* Fills in the policy of policy->bucket. If the access key may not read it, that is no failure. The
 * digest changes only if the policy could be read. */
static bool fetch_policy(struct client *client, struct bucket_policy *policy, struct buf *why)
{
    SCOPED_XML *root = NULL;
    size_t len = 0;

    enum status st = bucket_route_get(client, policy->bucket, "policy", &root);
    int http = st ? 0 : client_status(client);
    const char *text = http == 200 ? client_body(client, &len) : "";
    bool is_known = http == 200 || bucket_route_is_unset(http, root);

    buf_add(&policy->document, text, len);
    if (is_known && !page_digest(buf_text(&policy->document), policy->digest))
        st = ST_INTERNAL;

    policy->is_hidden = bucket_route_is_denied(http, root);
    bool ok = (is_known && !st) || policy->is_hidden;
    if (!ok)
        bucket_route_why(client, st, root, why);
    return ok;
}

void route_bucket_policy(struct visit *visit)
{
    struct bucket_policy policy = {};
    struct policy_draft draft = {};
    SCOPED_BUF why = {};
    if (!parse_bucket(visit, policy.bucket))
        return;

    (void)visit_parameter(visit, "template", draft.template_name, sizeof draft.template_name);
    if (!fetch_policy(visit->session.client, &policy, &why)) {
        visit_fail_with(visit, "read the bucket's policy", &why);
    } else if (visit_has(visit, "remove")) {
        page_confirm_bucket_policy(&visit->page, &policy);
    } else {
        draft.document = policy.document.len ? policy.document.data : NULL;
        if (draft.document) /* A stored policy does not start from a template. */
            *draft.template_name = 0;
        page_bucket_policy(&visit->page, &policy, &draft);
    }
    buf_free(&policy.document);
}

/* Stores `document`, or deletes the policy if that is NULL, and returns 0. Otherwise, it returns
 * the HTTP status for the browser, and appends the reason to `problem`. `policy` holds the digest
 * of the policy that the user has seen, and is then filled in with the present policy. */
static int change_policy(struct client *client, struct bucket_policy *policy,
                         const struct buf *document, bool *is_stale, struct buf *problem)
{
    char was[sizeof policy->digest];
    SCOPED_BUF why = {};

    memcpy(was, policy->digest, sizeof was);
    bool fetched = fetch_policy(client, policy, &why);
    *is_stale = *was && strcmp(was, policy->digest) != 0;

    if (*is_stale) {
        buf_adds(problem, POLICY_HAS_CHANGED);
        return 409;
    }
    if (document && !page_policy_is_complete(buf_text(document), problem))
        return 400;

    const char *method = document ? "PUT" : "DELETE";
    if (fetched && bucket_route_change(client, method, policy->bucket, "policy", document, &why))
        return 0;

    buf_addf(problem, "Could not %s the policy%s", document ? "save" : "remove", buf_text(&why));
    return client_status(client) / 100 == 4 ? client_status(client) : 502;
}

/* Shows the editor again, with the template that the user has chosen. It keeps the digest of the
 * policy that the editor began with. */
static void switch_template(struct visit *visit, struct bucket_policy *policy,
                            struct policy_draft *draft)
{
    SCOPED_BUF texts = {};
    char choice[sizeof draft->template_name];
    (void)visit_parameter(visit, "use", choice, sizeof choice);
    policy->is_hidden = !*policy->digest;
    page_policy_switch(draft, choice, policy->bucket, &texts);
    page_bucket_policy(&visit->page, policy, draft);
}

void route_change_bucket_policy(struct visit *visit)
{
    struct bucket_policy policy = {};
    SCOPED_BUF document = {}, own_text = {}, problem = {};
    bool removes = visit_has(visit, "remove");
    (void)visit_parameter(visit, "was", policy.digest, sizeof policy.digest);
    if (!parse_bucket(visit, policy.bucket) || !visit_long_field(visit, "document", &document) ||
        !visit_long_field(visit, POLICY_OWN_TEXT, &own_text))
        return;

    struct policy_draft draft = {.own_text = own_text.data};
    (void)visit_parameter(visit, "template", draft.template_name, sizeof draft.template_name);
    if (strcmp(draft.template_name, "public") == 0)
        page_policy_trim_folder(&document, policy.bucket);
    draft.document = buf_text(&document);
    if (visit_wants_form(visit)) {
        switch_template(visit, &policy, &draft);
        return;
    }

    int status = change_policy(visit->session.client, &policy, removes ? NULL : &document,
                               &draft.is_stale, &problem);
    if (!status) {
        visit_return(visit, policy.is_hidden ? "/bucket-policy" : "/bucket", "prefix", visit->key,
                     removes ? "no_policy" : "policy");
    } else {
        visit->request->status = status;
        visit->page.problem = visit_sentence(&problem);
        if (removes)
            page_confirm_bucket_policy(&visit->page, &policy);
        else
            page_bucket_policy(&visit->page, &policy, &draft);
    }
    buf_free(&policy.document);
}
