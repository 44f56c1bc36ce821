/* This file handles the console's requests for access keys, which work like `larder key`. The
 * master applies the guards. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/access/credentials.h"
#include "common/base/json.h"
#include "common/base/options.h"
#include "common/base/text.h"
#include "tools/larder/api/account_options.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/api/client.h"
#include "tools/larder/console/handlers.h"
#include "tools/larder/console/visit.h"

enum { CHOSEN_SECRET_MIN = 8 }; /* In characters. */

struct json *access_keys_fetch(struct visit *visit)
{
    struct session *session = &visit->session;
    struct permissions may;
    struct accounts_call call = {0};
    struct json *list = NULL;
    SCOPED_BUF why = BUF_INIT;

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

void route_access_keys(struct visit *visit)
{
    char name[USER_KEY_SIZE];
    bool rotates = visit_has(visit, "rotate");
    SCOPED_JSON *list = access_keys_fetch(visit);
    if (!list)
        return;

    if (visit_has(visit, "edit")) {
        const struct json *account = chosen_account(visit, list, "edit");
        if (account)
            page_edit_access_key(&visit->page, list, account);
    } else if (!rotates && !visit_has(visit, "remove")) {
        page_access_keys(&visit->page, list,
                         &(struct access_key_form){.permissions = "read,write"});
    } else if (read_name(visit, rotates ? "rotate" : "remove", name)) {
        page_confirm_access_key(&visit->page, name, rotates);
    }
}

/* Applies the change, and renders the new secret key or redirects to the list. An update with a
 * status comes from the form that edits an access key, and keeps the secret key. Otherwise, a
 * secret key is generated unless `wanted` has one. On failure, it only sets the HTTP status and
 * `why`, and the caller renders the page. */
static bool apply(struct visit *visit, enum account_action action, const char *name,
                  struct account_text *wanted, struct buf *why)
{
    bool sets_secret = action != ACCOUNT_REMOVE && !wanted->details[DETAIL_STATUS];
    const struct account_change change = {.action = action,
                                          .name = name,
                                          .wanted = wanted,
                                          .generated = sets_secret && !wanted->secret.len};
    struct accounts_call call = {0};
    SCOPED_ACCOUNT_TEXT stored = {0};
    struct permissions may = {0};
    SCOPED_BUF missing = BUF_INIT;

    /* Fetch the S3 endpoint for the result page first, because the change may end the user's own
     * access. */
    if (sets_secret)
        (void)!store_permissions(&visit->session, "/", &may);

    bool ok = true;
    if (change.generated)
        ok = accounts_generate_secret(wanted, why);
    if (ok)
        ok = accounts_apply(visit->session.client, &change, &call, &stored, why);
    if (ok)
        (void)!accounts_add_missing_buckets(visit->session.client, wanted, &missing);

    if (ok && sets_secret)
        page_secret_key(&visit->page, name, wanted->secret.data, may.report.s3, buf_text(&missing));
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

/* Adds a bucket or a folder. The final slash keeps "/photos" from covering "/photos-old/" too. */
static bool add_folder(const struct option_list *item, struct account_text *wanted, struct buf *why)
{
    struct buf *prefixes = &wanted->prefixes;
    if (!account_options_prefixes(item, !strchr(item->items[0], '/'), prefixes, why))
        return false;
    if (prefixes->len && prefixes->data[prefixes->len - 1] != '/')
        buf_addc(prefixes, '/');
    return true;
}

static bool add_permission(const struct option_list *item, struct account_text *wanted,
                           struct buf *why)
{
    return account_options_permissions(item, &wanted->permissions, why);
}

typedef bool item_parser(const struct option_list *item, struct account_text *wanted,
                         struct buf *why);

/* Parses a list whose items are separated by commas. A list of nothing but commas is invalid,
 * because it must not give access to all buckets. */
static bool parse_list(const char *text, item_parser *add, struct account_text *wanted,
                       struct buf *why)
{
    char copy[FIELD_SIZE], *rest = copy;
    bool ok = true, any = false;
    memcpy(copy, text, strlen(text) + 1);

    while (ok && rest) {
        char *item = text_trim(strsep(&rest, ","));
        const struct option_list list = {&item, 1};

        /*
         * Skip empty items. If the list has nothing else, pass on the last one, which add()
         * refuses.
         */
        if (!*item && (any || rest))
            continue;
        any = true;
        ok = add(&list, wanted, why);
    }
    return ok;
}

/* Sets the policies from the ticked names, which are separated by commas. */
static bool parse_policies(const struct buf *text, struct account_text *wanted, struct buf *why)
{
    SCOPED_BUF copy = BUF_INIT;
    struct option_list names = {calloc(text->len + 1, sizeof *names.items), 0};
    buf_adds(&copy, buf_text(text));
    for (char *rest = buf_ok(&copy) ? copy.data : NULL; names.items && rest;)
        names.items[names.count++] = strsep(&rest, ",");
    if (!names.count)
        buf_adds(why, status_text(ST_NO_MEMORY));

    bool ok = false;
    if (names.count)
        ok = account_options_policies(&names, wanted, why);
    for (size_t i = 0; ok && names.count > 1 && i < names.count; i++) {
        ok = strcmp(names.items[i], NO_POLICIES) != 0;
        if (!ok)
            buf_adds(why, "tick either policies or 'Only what its groups allow', but not both");
    }

    free(names.items);
    return ok;
}

/* Sets the policies and groups if any are ticked, and otherwise the permissions. */
static bool parse_access(const struct access_key_form *form, struct account_text *wanted,
                         struct buf *why)
{
    if (!form->policies.len && !form->groups.len)
        return parse_list(form->permissions, add_permission, wanted, why);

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
        fault = "policies replace the permissions and buckets, so leave those two as they were";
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
    if (!parse_access(form, wanted, why))
        return false;
    if (*form->buckets && !parse_list(form->buckets, add_folder, wanted, why))
        return false;
    if (!*form->expires)
        return true;
    return account_options_expiry("Expires", form->expires, &wanted->expires_ms, why);
}

/* Adds the access key, or renders the form again with the problem. */
static void add_access_key(struct visit *visit, const struct json *list,
                           const struct access_key_form *form)
{
    SCOPED_ACCOUNT_TEXT wanted = {0};
    SCOPED_BUF why = BUF_INIT;
    if (!parse_form(form, list, &wanted, &why))
        visit->request->status = 400;
    else if (apply(visit, ACCOUNT_ADD, form->name, &wanted, &why))
        return;

    visit->page.problem = visit_sentence(&why);
    page_access_keys(&visit->page, list, form);
}

void route_add_access_key(struct visit *visit)
{
    struct access_key_form form = {0};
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

static void change_existing(struct visit *visit, enum account_action action)
{
    char name[USER_KEY_SIZE];
    SCOPED_ACCOUNT_TEXT wanted = {0};
    SCOPED_BUF why = BUF_INIT;
    if (!read_name(visit, "name", name))
        return;
    if (!apply(visit, action, name, &wanted, &why))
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

/* If no policy is ticked, an access key with permissions keeps them, but one with policies loses
 * them all. */
void route_edit_access_key(struct visit *visit)
{
    char status[FIELD_SIZE];
    SCOPED_ACCOUNT_TEXT wanted = {0};
    SCOPED_BUF policies = BUF_INIT, why = BUF_INIT;

    if (!visit_field(visit, "status", status) || !visit_long_field(visit, "policies", &policies))
        return;
    SCOPED_JSON *list = access_keys_fetch(visit);
    if (!list)
        return;
    const struct json *account = chosen_account(visit, list, "name");
    if (!account)
        return;

    account_text_set(&wanted, DETAIL_STATUS, status);
    account_text_set(&wanted, DETAIL_POLICIES, json_member(account, "policies") ? "" : NULL);
    if (policies.len && !parse_policies(&policies, &wanted, &why))
        visit_refuse_with(visit, 400, "Nothing was changed", &why);
    else if (!apply(visit, ACCOUNT_UPDATE, string_member(account, "access_key"), &wanted, &why))
        visit_refuse_with(visit, visit->request->status, "The request failed", &why);
}

/* --- Policies --- */

void route_policy(struct visit *visit)
{
    char name[FIELD_SIZE];
    if (!visit_field(visit, "name", name))
        return;
    SCOPED_JSON *list = access_keys_fetch(visit);
    if (!list)
        return;

    const struct json *stored = accounts_find_policy(list, name);
    struct policy_draft draft = {.document = stored ? string_member(stored, "document") : NULL};
    (void)visit_parameter(visit, "template", draft.template_name, sizeof draft.template_name);
    page_policy(&visit->page, stored, name, &draft);
}

void route_change_policy(struct visit *visit)
{
    char name[FIELD_SIZE];
    SCOPED_BUF document = BUF_INIT, why = BUF_INIT;
    if (!visit_field(visit, "name", name) || !visit_long_field(visit, "document", &document))
        return;
    SCOPED_JSON *list = access_keys_fetch(visit);
    if (!list)
        return;

    enum account_action action = ACCOUNT_ADD;
    if (visit_has(visit, "remove"))
        action = ACCOUNT_REMOVE;
    else if (visit_has(visit, "replace"))
        action = ACCOUNT_UPDATE;

    struct accounts_call call = {0};
    SCOPED_JSON *result = NULL;
    if (action == ACCOUNT_REMOVE || page_policy_is_complete(buf_text(&document), &why))
        result = accounts_change_policy(visit->session.client, action, name,
                                        action == ACCOUNT_REMOVE ? NULL : buf_text(&document), list,
                                        &call, &why);

    if (!result) {
        visit->request->status = call.was_unavailable ? 502 : 409;
        visit->page.problem = visit_sentence(&why);
        page_policy(&visit->page, action == ACCOUNT_ADD ? NULL : accounts_find_policy(list, name),
                    name, &(struct policy_draft){.document = buf_text(&document)});
    } else if (action == ACCOUNT_REMOVE) {
        visit_redirect(visit, "/access-keys?done=delete");
    } else {
        visit_return(visit, "/policy", "name", name, "settings");
    }
}
