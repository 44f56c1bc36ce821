/* This file handles the console's requests for access keys, which work like `larder key`. The
 * master applies the guards. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/access/accounts/credentials.h"
#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/options/options.h"
#include "common/base/text.h"
#include "tools/larder/api/account_options.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/api/client.h"
#include "tools/larder/console/access_pages.h"
#include "tools/larder/console/handlers.h"
#include "tools/larder/console/visit.h"

enum { CHOSEN_SECRET_MIN = 8 }; /* In characters. */

struct json *access_keys_fetch(struct visit *visit)
{
    struct session *session = &visit->session;
    struct permissions may;
    struct accounts_call call = {};
    struct json *list = NULL;
    SCOPED_BUF why = {};

    if (!store_permissions(session, "/", &may)) {
        visit_fail(visit, "list the access keys");
    } else if (!may.keys && may.admin && !may.authenticated) {
        page_open_store(&visit->page);
    } else if (!may.keys) {
        visit_refuse(visit, 403, "You may not manage access keys",
                     "That needs an access key with the keys permission.");
    } else {
        list = accounts_call(session->client, &call, &why);
        if (!list)
            visit_refuse_with(visit, 502, "The request failed", &why);
    }

    permissions_free(&may);
    return list;
}

static const struct json *find_account(const struct json *list, const char *name)
{
    return json_find(json_member(list, "accounts"), "access_key", name);
}

static bool read_name(struct visit *visit, const char *parameter, char name[USER_KEY_SIZE])
{
    if (visit_parameter(visit, parameter, name, USER_KEY_SIZE) && *name)
        return true;
    visit_refuse(visit, 400, "Nothing was changed", "Choose an access key from the list.");
    return false;
}

/* Returns the account that the parameter names. Otherwise, it renders an error and returns NULL. */
static const struct json *chosen_account(struct visit *visit, const struct json *list,
                                         const char *parameter)
{
    char name[USER_KEY_SIZE];
    const struct json *account =
        visit_parameter(visit, parameter, name, sizeof name) ? find_account(list, name) : NULL;
    if (!account)
        visit_refuse(visit, 404, "No such access key", "Choose an access key from the list.");
    return account;
}

static void show_access(struct visit *visit, const char *name)
{
    struct access_report report = {};
    SCOPED_BUF why = {};
    if (access_fetch(visit->session.client, name, false, &report, &why))
        page_access(&visit->page, &report);
    else
        visit_refuse_with(visit, 502, "The request failed", &why);
    wire_memory_free(&report.memory);
}

/* Appends the access key's settings, of which one that does not exist has none. */
static void describe_settings(struct buf *out, const struct json *list, const char *name)
{
    const struct json *account = find_account(list, name);
    struct buf values[ACCESS_FIELDS] = {};
    if (!account)
        return;

    (void)access_stored_values(account, values); /* An invalid access key can be removed too. */
    for (enum access_field field = 0; field < ACCESS_FIELDS; field++) {
        buf_addf(out, "%s\n", buf_text(&values[field]));
        buf_free(&values[field]);
    }
}

void route_access_keys(struct visit *visit)
{
    char name[USER_KEY_SIZE];
    bool rotates = visit_has(visit, "rotate");
    SCOPED_JSON *list = access_keys_fetch(visit);
    if (!list)
        return;

    if (visit_has(visit, "show")) {
        const struct json *account = chosen_account(visit, list, "show");
        if (account)
            show_access(visit, string_member(account, "access_key"));
    } else if (visit_has(visit, "edit")) {
        const struct json *account = chosen_account(visit, list, "edit");
        if (account)
            page_edit_access_key(&visit->page, list, account, NULL);
    } else if (!rotates && !visit_has(visit, "remove")) {
        page_access_keys(&visit->page, list,
                         &(struct access_key_form){.permissions = "read,write"});
    } else if (read_name(visit, rotates ? "rotate" : "remove", name)) {
        SCOPED_BUF settings = {};
        describe_settings(&settings, list, name);
        page_confirm_access_key(&visit->page, name, buf_text(&settings), rotates);
    }
}

/* Applies the change, and renders the new secret key or redirects to the list. Only the form that
 * edits an access key has a `preview`, and it keeps the secret key. Otherwise, a secret key is
 * generated unless `wanted` has one. On failure, it only sets the HTTP status and `why`, and the
 * caller renders the page. */
static bool apply(struct visit *visit, enum account_action action, const char *name,
                  struct account_text *wanted, struct preview *preview, struct buf *why)
{
    bool sets_secret = action != ACCOUNT_REMOVE && !preview;
    const struct account_change change = {.action = action,
                                          .name = name,
                                          .wanted = wanted,
                                          .generated = sets_secret && !wanted->secret.len};
    SCOPED_BUF warning = {};
    struct accounts_call call = {.preview = preview, .warning = &warning};
    SCOPED_ACCOUNT_TEXT stored = {};
    struct permissions may = {};
    SCOPED_BUF missing = {};

    /* Fetch the S3 endpoint for the result page first, because the change may end the user's own
     * access. */
    if (sets_secret)
        (void)store_permissions(&visit->session, "/", &may);

    bool ok = true;
    if (change.generated)
        ok = accounts_generate_secret(wanted, why);
    if (ok)
        ok = accounts_apply(visit->session.client, &change, &call, &stored, why);
    if (ok && sets_secret)
        (void)accounts_add_missing_buckets(visit->session.client, wanted, &missing);

    if (ok && sets_secret && warning.len)
        visit->page.problem = visit_sentence(&warning);
    if (ok && sets_secret)
        page_secret_key(&visit->page, name, wanted->secret.data, may.report.s3, buf_text(&missing));
    else if (ok && warning.len)
        page_error(&visit->page, "The settings were saved, with a warning",
                   visit_sentence(&warning));
    else if (ok)
        visit_redirect(visit, action == ACCOUNT_REMOVE ? "/access-keys?done=remove"
                                                       : "/access-keys?done=settings");
    else
        visit->request->status = call.was_unavailable ? 502 : 409;

    /* The master's own message advises --force, which the console lacks. */
    if (!ok && client_refused(visit->session.client, REFUSAL_LAST_ADMIN)) {
        buf_clear(why);
        buf_addf(why,
                 "'%s' is the last access key that can administer the store or its access keys. "
                 "Add another one first",
                 name);
    }

    permissions_free(&may);
    return ok;
}

/* Adds a bucket or a folder. The final slash keeps "/photos" from covering "/photos-old/" too. A
 * prefix that the access key has already stays as it is, even without that slash. */
static bool add_folder(const struct option_list *item, const struct json *account,
                       struct account_text *wanted, struct buf *why)
{
    struct buf *prefixes = &wanted->prefixes;
    SCOPED_BUF prefix = {};
    buf_addf(&prefix, "/%s", item->items[0]);
    if (*item->items[0] && json_has_text(json_member(account, "prefixes"), buf_text(&prefix))) {
        buf_addf(prefixes, " %s", buf_text(&prefix));
        return true;
    }

    if (!account_options_prefixes(item, !strchr(item->items[0], '/'), prefixes, why))
        return false;
    if (prefixes->len && prefixes->data[prefixes->len - 1] != '/')
        buf_addc(prefixes, '/');
    return true;
}

static bool add_permission(const struct option_list *item, const struct json *account,
                           struct account_text *wanted, struct buf *why)
{
    (void)account;
    return account_options_permissions(item, &wanted->permissions, why);
}

/* `account` is the access key that is being edited, or NULL. */
typedef bool item_parser(const struct option_list *item, const struct json *account,
                         struct account_text *wanted, struct buf *why);

/* Parses a list whose items are separated by commas. A list of nothing but commas is invalid,
 * because it must not give access to all buckets. */
static bool parse_list(const char *text, item_parser *add, const struct json *account,
                       struct account_text *wanted, struct buf *why)
{
    SCOPED_BUF copy = {};
    bool ok = true, any = false;
    buf_add(&copy, text, strlen(text) + 1);

    for (char *rest = copy.data; ok && rest;) {
        char *item = text_trim(strsep(&rest, ","));
        const struct option_list list = {&item, 1};

        /*
         * Skip empty items. If the list has nothing else, pass on the last one, which add()
         * refuses.
         */
        if (!*item && (any || rest))
            continue;
        any = true;
        ok = add(&list, account, wanted, why);
    }
    return ok;
}

/* Sets the policies from the ticked names, which are separated by commas. */
static bool parse_policies(const struct buf *text, struct account_text *wanted, struct buf *why)
{
    SCOPED_BUF copy = {};
    struct option_list names = {(char **)xcalloc(text->len + 1, sizeof *names.items), 0};
    buf_assign(&copy, text);
    for (char *rest = copy.data; rest;)
        names.items[names.count++] = strsep(&rest, ",");

    bool ok = account_options_policies(&names, wanted, why);
    for (size_t i = 0; ok && names.count > 1 && i < names.count; i++) {
        ok = strcmp(names.items[i], NO_POLICIES) != 0;
        if (!ok)
            buf_adds(why, "tick either policies or 'Only what its groups allow', but not both");
    }

    free(names.items);
    return ok;
}

/* Returns false, and appends the reason to `why`, if the fields ask for a permission that the
 * access key would not get. */
static bool check_scope(const char *permissions, const char *buckets, struct buf *why)
{
    if (strcmp(permissions, "keys") != 0 && !strstr(permissions, ",keys"))
        return true;
    if (!*buckets || strcmp(buckets, "/") == 0)
        return true;

    buf_adds(why, "the permission 'keys' applies only to the whole store. Choose 'admin' for these "
                  "buckets, or leave the field 'Buckets' empty");
    return false;
}

/* Sets the policies and groups if any are ticked, and otherwise the permissions. */
static bool parse_access(const struct access_key_form *form, struct account_text *wanted,
                         struct buf *why)
{
    if (!form->policies.len && !form->groups.len)
        return parse_list(form->permissions, add_permission, NULL, wanted, why);

    if (form->groups.len)
        account_text_set(wanted, DETAIL_GROUPS, form->groups.data);
    if (form->policies.len)
        return parse_policies(&form->policies, wanted, why);
    account_text_set(wanted, DETAIL_POLICIES, "");
    return true;
}

static bool parse_form(const struct access_key_form *form, const struct json *list,
                       struct account_text *wanted, struct buf *why)
{
    const char *fault = account_text_check_name(form->name);
    bool has_chosen_permissions = *form->buckets || strcmp(form->permissions, "read,write") != 0;

    if (strcasecmp(form->name, ANONYMOUS) == 0)
        fault = "this name stands for clients without an access key. To let anyone download, make "
                "a bucket public in its settings";
    else if (find_account(list, form->name))
        fault = "an access key with this name already exists. Choose another name";
    else if (form->groups.len && has_chosen_permissions)
        fault = "groups replace the permissions and buckets, so leave those two as they were";
    else if (form->policies.len && has_chosen_permissions)
        fault = "policies replace the permissions and buckets, and a built-in policy covers all "
                "buckets. To keep those two, untick the policies. Otherwise, leave those two as "
                "they were";
    if (fault) {
        buf_adds(why, fault);
        return false;
    }

    if (*form->secret && text_characters(form->secret) < CHOSEN_SECRET_MIN) {
        buf_addf(why,
                 "the field 'Secret key' is invalid: enter at least %d characters, or leave it "
                 "empty to get a random secret key",
                 CHOSEN_SECRET_MIN);
        return false;
    }
    if (*form->secret)
        fault = account_text_check_secret(form->secret);
    if (fault) {
        buf_addf(why, "the field 'Secret key' is invalid: %s", fault);
        return false;
    }

    buf_adds(&wanted->secret, form->secret);
    if (!check_scope(form->permissions, form->buckets, why) || !parse_access(form, wanted, why))
        return false;
    if (*form->buckets && !parse_list(form->buckets, add_folder, NULL, wanted, why))
        return false;
    if (!*form->expires)
        return true;
    return account_options_expiry("Expires", form->expires, &wanted->expires_ms, why);
}

/* Adds the access key, or renders the form again with the problem. */
static void add_access_key(struct visit *visit, const struct json *list,
                           const struct access_key_form *form)
{
    SCOPED_ACCOUNT_TEXT wanted = {};
    SCOPED_BUF why = {};
    if (visit_wants_form(visit))
        buf_adds(&why, "the secret key was not kept during the sign-in. Enter it again");
    else if (!parse_form(form, list, &wanted, &why))
        visit->request->status = 400;
    else if (apply(visit, ACCOUNT_ADD, form->name, &wanted, NULL, &why))
        return;

    visit->page.problem = visit_sentence(&why);
    page_access_keys(&visit->page, list, form);
}

void route_add_access_key(struct visit *visit)
{
    struct access_key_form form = {};
    bool is_read = visit_field(visit, "name", form.name) &&
                   visit_field(visit, "secret", form.secret) &&
                   visit_field(visit, "buckets", form.buckets) &&
                   visit_field(visit, "permissions", form.permissions) &&
                   visit_field(visit, "expires", form.expires) &&
                   visit_long_field(visit, "policies", &form.policies) &&
                   visit_long_field(visit, "groups", &form.groups);
    SCOPED_JSON *list = is_read ? access_keys_fetch(visit) : NULL;

    if (list)
        add_access_key(visit, list, &form);

    buf_free(&form.policies);
    buf_free(&form.groups);
}

/* Returns whether the access key is as it was when the user was asked, or is gone. Otherwise, it
 * renders a page. */
static bool check_unchanged(struct visit *visit, const char *name, bool rotates)
{
    SCOPED_BUF settings = {};
    SCOPED_JSON *list = access_keys_fetch(visit);
    if (!list)
        return false;

    describe_settings(&settings, list, name);
    if (!find_account(list, name) || !visit_is_stale(visit, buf_text(&settings)))
        return true;

    visit->request->status = 409;
    visit->page.problem =
        "Nothing was changed, because this access key was edited or replaced after you were asked.";
    page_confirm_access_key(&visit->page, name, buf_text(&settings), rotates);
    return false;
}

static void change_existing(struct visit *visit, enum account_action action)
{
    char name[USER_KEY_SIZE];
    SCOPED_ACCOUNT_TEXT wanted = {};
    SCOPED_BUF why = {};
    if (!read_name(visit, "name", name))
        return;
    if (visit_has(visit, "was") && !check_unchanged(visit, name, action == ACCOUNT_UPDATE))
        return;

    if (!apply(visit, action, name, &wanted, NULL, &why))
        visit_refuse_with(visit, visit->request->status, "The request failed", &why);
}

void route_rotate_access_key(struct visit *visit)
{
    change_existing(visit, ACCOUNT_UPDATE);
}

void route_remove_access_key(struct visit *visit)
{
    change_existing(visit, ACCOUNT_REMOVE);
}

/* --- Editing an access key --- */

/* Returns whether every name in the first list is also in the second. */
static bool is_subset(const char *names, const char *others)
{
    char entry[POLICY_ENTRY_SIZE];
    while (policy_list_next(&names, entry))
        if (!policy_list_has(others, entry + strlen(POLICY_ENTRY)))
            return false;
    return true;
}

static bool is_same(enum access_field field, const char *value, const char *other)
{
    if (field == FIELD_POLICIES || field == FIELD_GROUPS)
        return is_subset(value, other) && is_subset(other, value);
    return strcmp(value, other) == 0;
}

static bool read_edit_form(struct visit *visit, const struct json *account,
                           struct access_edit *form)
{
    for (enum access_field field = 0; field < ACCESS_FIELDS; field++) {
        char name[32];
        SCOPED_BUF sent = {};
        (void)snprintf(name, sizeof name, "was-%s", access_field_names[field]);
        if (!visit_long_field(visit, access_field_names[field], &sent) ||
            !visit_long_field(visit, name, &form->was[field]))
            return false;

        const char *value = sent.len ? text_trim(sent.data) : "";
        buf_adds(&form->values[field], value);
        form->has_changed[field] = !is_same(field, value, buf_text(&form->was[field]));
    }

    /* A form without the former policies always replaces them. */
    form->has_changed[FIELD_POLICIES] |=
        !visit_has(visit, "was-policies") && json_member(account, "policies");
    return true;
}

/* Sets the permissions and buckets that have changed. An empty list stands for all buckets. */
static bool parse_edited_permissions(const struct access_edit *form, const struct json *account,
                                     struct account_text *wanted, struct buf *why)
{
    bool had_policies = json_member(account, "policies") != NULL;
    const struct buf *values = form->values;
    if (values[FIELD_POLICIES].len || values[FIELD_GROUPS].len) {
        buf_adds(why, "policies and groups replace the permissions and buckets, so either untick "
                      "them, or leave those two as they were");
        return false;
    }

    if (!check_scope(buf_text(&values[FIELD_PERMISSIONS]), buf_text(&values[FIELD_BUCKETS]), why))
        return false;
    if (form->has_changed[FIELD_PERMISSIONS] &&
        !parse_list(buf_text(&values[FIELD_PERMISSIONS]), add_permission, account, wanted, why))
        return false;
    if (wanted->permissions == RIGHT_METRICS || !(form->has_changed[FIELD_BUCKETS] || had_policies))
        return true;
    return parse_list(values[FIELD_BUCKETS].len ? values[FIELD_BUCKETS].data : "/", add_folder,
                      account, wanted, why);
}

static bool parse_edit_form(const struct access_edit *form, const struct json *account,
                            struct account_text *wanted, struct buf *why)
{
    bool had_policies = json_member(account, "policies") != NULL;
    const struct buf *values = form->values;
    const bool *has_changed = form->has_changed;

    if (has_changed[FIELD_STATUS])
        account_text_set(wanted, DETAIL_STATUS, buf_text(&values[FIELD_STATUS]));
    if (has_changed[FIELD_GROUPS])
        account_text_set(wanted, DETAIL_GROUPS, buf_text(&values[FIELD_GROUPS]));
    const char *expires = values[FIELD_EXPIRES].len ? values[FIELD_EXPIRES].data : "never";
    if (has_changed[FIELD_EXPIRES] &&
        !account_options_expiry("Expires", expires, &wanted->expires_ms, why))
        return false;

    if (has_changed[FIELD_PERMISSIONS] || has_changed[FIELD_BUCKETS])
        return parse_edited_permissions(form, account, wanted, why);
    if (has_changed[FIELD_POLICIES] && values[FIELD_POLICIES].len)
        return parse_policies(&values[FIELD_POLICIES], wanted, why);
    if (has_changed[FIELD_POLICIES] || (has_changed[FIELD_GROUPS] && !had_policies))
        account_text_set(wanted, DETAIL_POLICIES, "");
    return true;
}

/* Returns whether the change takes away the access key's list of buckets. The master's preview
 * shows that only if the change opens all buckets at once. */
static bool drops_buckets(const struct json *account, const struct account_text *wanted)
{
    const struct json *prefixes = json_member(account, "prefixes");
    if (json_member(account, "policies") || !json_count(prefixes) || json_has_text(prefixes, "/"))
        return false;
    return wanted->details[DETAIL_POLICIES] || strcmp(buf_text(&wanted->prefixes), " /") == 0;
}

/* Permissions and buckets replace policies and groups, and the other way round. */
static bool is_replaced(const struct access_edit *form, enum access_field field)
{
    const bool *has_changed = form->has_changed;
    if (has_changed[field])
        return true;
    if (field == FIELD_PERMISSIONS || field == FIELD_BUCKETS)
        return has_changed[FIELD_POLICIES] || has_changed[FIELD_GROUPS];
    if (field == FIELD_POLICIES || field == FIELD_GROUPS)
        return has_changed[FIELD_PERMISSIONS] || has_changed[FIELD_BUCKETS];
    return false;
}

/* Appends a sentence for each field that the edit would replace, and that has changed since the
 * form was opened. */
static void add_conflicts(struct visit *visit, const struct json *account,
                          const struct access_edit *form, struct buf *problem)
{
    struct buf stored[ACCESS_FIELDS] = {};
    if (!access_stored_values(account, stored))
        buf_adds(problem, "The stored access key is invalid.");

    for (enum access_field field = 0; field < ACCESS_FIELDS; field++) {
        char name[32];
        (void)snprintf(name, sizeof name, "was-%s", access_field_names[field]);
        const char *present = buf_text(&stored[field]);
        if (is_replaced(form, field) && visit_has(visit, name) &&
            !is_same(field, present, buf_text(&form->was[field])))
            visit_add_conflict(problem, access_field_names[field], present);
        buf_free(&stored[field]);
    }
}

/* Saves the edit, asks first, or renders the form again with the problem. */
static void edit_access_key(struct visit *visit, const struct json *list,
                            const struct json *account, const struct access_edit *form)
{
    SCOPED_ACCOUNT_TEXT wanted = {};
    SCOPED_BUF why = {};

    add_conflicts(visit, account, form, &why);
    if (why.len) {
        visit->request->status = 409;
    } else if (visit_wants_form(visit)) {
        page_edit_access_key(&visit->page, list, account, form);
        return;
    } else if (!parse_edit_form(form, account, &wanted, &why)) {
        visit->request->status = 400;
    } else {
        SCOPED_PREVIEW preview = access_guard(visit, drops_buckets(account, &wanted));
        if (apply(visit, ACCOUNT_UPDATE, string_member(account, "access_key"), &wanted, &preview,
                  &why))
            return;
        if (preview.was_withheld) {
            access_confirm(visit, &preview);
            return;
        }
    }

    visit->page.problem = visit_sentence(&why);
    page_edit_access_key(&visit->page, list, account, form);
}

void route_edit_access_key(struct visit *visit)
{
    struct access_edit form = {};
    SCOPED_JSON *list = access_keys_fetch(visit);
    const struct json *account = list ? chosen_account(visit, list, "name") : NULL;
    if (account && read_edit_form(visit, account, &form))
        edit_access_key(visit, list, account, &form);

    for (enum access_field field = 0; field < ACCESS_FIELDS; field++) {
        buf_free(&form.values[field]);
        buf_free(&form.was[field]);
    }
}
