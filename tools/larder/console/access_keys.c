/* This file handles the console's requests for access keys. The master applies the guards. */
#include "tools/larder/console/access_keys.h"

#include <string.h>
#include <strings.h>

#include "common/access/credentials.h"
#include "common/base/json.h"
#include "common/base/options.h"
#include "common/base/text.h"
#include "tools/larder/api/account_options.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/api/client.h"
#include "tools/larder/console/visit.h"

/* Returns the master's list of accounts. Otherwise, it renders the reason and returns NULL. */
static struct json *fetch_accounts(struct visit *visit)
{
    struct session *session = &visit->session;
    struct permissions may;
    struct accounts_call call = {0};
    struct json *list = NULL;
    struct buf why = BUF_INIT;
    if (!store_permissions(session, "/", &may))
        visit_fail(visit, "list the access keys");
    else if (!may.keys && may.admin && !may.authenticated)
        page_open_store(&visit->page);
    else if (!may.keys)
        visit_refuse(visit, 403, "You may not manage access keys",
                     "That needs an access key with the keys permission.");
    else if (!(list = accounts_call(session->client, &call, &why)))
        visit_refuse_with(visit, 502, "The request failed", &why);
    permissions_free(&may);
    buf_free(&why);
    return list;
}

static bool has_account(const struct json *list, const char *name)
{
    const struct json *accounts = json_member(list, "accounts");
    for (size_t i = 0; i < json_count(accounts); i++)
        if (strcmp(string_member(json_item(accounts, i), "access_key"), name) == 0)
            return true;
    return false;
}

static bool read_name(struct visit *visit, const char *parameter, char name[USER_KEY_SIZE])
{
    if (visit_parameter(visit, parameter, name, USER_KEY_SIZE) && *name)
        return true;
    visit_refuse(visit, 400, "Nothing was changed", "Choose an access key from the list.");
    return false;
}

void route_access_keys(struct visit *visit)
{
    char name[USER_KEY_SIZE];
    bool rotates = visit_has(visit, "rotate");
    struct json *list = fetch_accounts(visit);
    if (!list)
        return;
    if (!rotates && !visit_has(visit, "remove"))
        page_access_keys(&visit->page, list,
                         &(struct access_key_form){.permissions = "read,write"});
    else if (read_name(visit, rotates ? "rotate" : "remove", name))
        page_confirm_access_key(&visit->page, name, rotates);
    json_free(list);
}

/* Applies the change, and renders the new secret key or redirects to the list. */
static bool apply(struct visit *visit, enum account_action action, const char *name,
                  struct account_text *wanted, struct buf *why)
{
    const struct account_change change = {
        .action = action, .name = name, .wanted = wanted, .generated = action != ACCOUNT_REMOVE};
    struct accounts_call call = {0};
    struct account_text stored = {0};
    struct permissions may = {0};
    struct buf missing = BUF_INIT;
    /* This is asked first, because the change may end the user's own access. */
    if (change.generated)
        (void)!store_permissions(&visit->session, "/", &may);
    bool ok = (!change.generated || accounts_generate_secret(wanted, why)) &&
              accounts_apply(visit->session.client, &change, &call, &stored, why);
    if (ok)
        (void)!accounts_add_missing_buckets(visit->session.client, wanted, &missing);
    if (ok && change.generated)
        page_secret_key(&visit->page, name, wanted->secret.data, string_member(may.account, "s3"),
                        buf_text(&missing));
    else if (ok)
        visit_redirect(visit, "/access-keys?done=remove");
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
    account_text_free(&stored);
    buf_free(&missing);
    return ok;
}

/* Adds a bucket or a folder. The final slash keeps "/photos" from covering "/photos-old/" too. */
static bool add_folder(const struct option_list *item, struct buf *prefixes, struct buf *why)
{
    if (!account_options_prefixes(item, !strchr(item->items[0], '/'), prefixes, why))
        return false;
    if (prefixes->len && prefixes->data[prefixes->len - 1] != '/')
        buf_addc(prefixes, '/');
    return true;
}

/* Parses a list whose items are separated by commas. A list of nothing but commas is invalid,
 * because it must not give access to all buckets. */
static bool parse_list(const char *text, bool is_permissions, struct account_text *wanted,
                       struct buf *why)
{
    char copy[FIELD_SIZE], *rest = copy;
    bool ok = true, any = false;
    memcpy(copy, text, strlen(text) + 1);
    while (ok && rest) {
        char *item = text_trim(strsep(&rest, ","));
        const struct option_list list = {&item, 1};
        if (!*item && (any || rest))
            continue;
        any = true;
        ok = is_permissions ? account_options_permissions(&list, &wanted->permissions, why)
                            : add_folder(&list, &wanted->prefixes, why);
    }
    return ok;
}

static bool parse_form(const struct access_key_form *form, const struct json *list,
                       struct account_text *wanted, struct buf *why)
{
    const char *fault = account_text_check_name(form->name);
    if (strcasecmp(form->name, ANONYMOUS) == 0)
        fault = "this name stands for clients without an access key. To let anyone download, make "
                "a bucket public in its settings";
    else if (has_account(list, form->name))
        fault = "an access key with this name already exists. Choose another name";
    if (fault) {
        buf_adds(why, fault);
        return false;
    }
    return parse_list(form->permissions, true, wanted, why) &&
           (!*form->buckets || parse_list(form->buckets, false, wanted, why)) &&
           (!*form->expires ||
            account_options_expiry("Expires", form->expires, &wanted->expires_ms, why));
}

void route_add_access_key(struct visit *visit)
{
    struct access_key_form form;
    struct account_text wanted = {0};
    struct buf why = BUF_INIT;
    if (!visit_field(visit, "name", form.name) || !visit_field(visit, "buckets", form.buckets) ||
        !visit_field(visit, "permissions", form.permissions) ||
        !visit_field(visit, "expires", form.expires))
        return;
    struct json *list = fetch_accounts(visit);
    bool valid = list && parse_form(&form, list, &wanted, &why);
    if (list && !valid)
        visit->request->status = 400;
    if (list && !(valid && apply(visit, ACCOUNT_ADD, form.name, &wanted, &why))) {
        visit->page.problem = visit_sentence(&why);
        page_access_keys(&visit->page, list, &form);
    }
    json_free(list);
    account_text_free(&wanted);
    buf_free(&why);
}

static void change_existing(struct visit *visit, enum account_action action)
{
    char name[USER_KEY_SIZE];
    struct account_text wanted = {0};
    struct buf why = BUF_INIT;
    if (read_name(visit, "name", name) && !apply(visit, action, name, &wanted, &why))
        visit_refuse_with(visit, visit->request->status, "The request failed", &why);
    account_text_free(&wanted);
    buf_free(&why);
}

void route_rotate_access_key(struct visit *visit)
{
    change_existing(visit, ACCOUNT_UPDATE);
}

void route_remove_access_key(struct visit *visit)
{
    change_existing(visit, ACCOUNT_REMOVE);
}
