/* This file renders the list of access keys, and the pages that change them. */
#include <stdcountof.h>
#include <string.h>

#include "common/access/accounts/account_text.h"
#include "common/access/accounts/credentials.h"
#include "common/access/accounts/credentials_edit.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "tools/larder/api/account_options.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/console/access_pages.h"
#include "tools/larder/console/group_pages.h"
#include "tools/larder/console/html.h"
#include "tools/larder/console/pages.h"

const char *const access_field_names[ACCESS_FIELDS] = {"permissions", "buckets", "policies",
                                                       "groups",      "expires", "status"};

static const struct choice permissions[] = {
    {"read,write", "read,write: list, download, upload, delete"},
    {"read", "read: list and download"},
    {"download", "download: only objects known by name"},
    {"write", "write: upload and delete"},
    {"admin", "admin: also settings and maintenance"},
    {"keys", "keys: admin, and also access keys"},
    {"metrics", "metrics: only the metrics, for Prometheus"},
    {NULL, NULL}};

/* The master also lists the permissions ciphertext and metrics as prefixes, at the end. This
 * function leaves them out. */
static size_t count_prefixes(const struct json *prefixes, unsigned rights)
{
    size_t count = json_count(prefixes);
    if (count && rights & RIGHT_METRICS)
        count--;
    if (count && rights & RIGHT_CIPHERTEXT)
        count--;
    return count;
}

/* Appends the prefixes to which an access key is limited, or "all". */
static void add_scope(struct buf *out, const struct json *prefixes, unsigned rights)
{
    struct key key;
    size_t count = count_prefixes(prefixes, rights);
    for (size_t i = 0; i < count; i++)
        if (page_read_key(json_item(prefixes, i), "/", &key))
            html(out, "$t$t", i ? ", " : "", key.bytes[1] ? key.bytes + 1 : "all");
    if (!count)
        html(out, "all");
}

static void add_row(struct console_page *page, const struct json *entry, struct credentials *linked)
{
    struct buf *out = &page->out;
    SCOPED_BUF words = {};
    SCOPED_ACCOUNT_TEXT account = {};
    const char *name = string_member(entry, "access_key");
    bool anonymous = strcmp(name, ANONYMOUS) == 0;

    page->has_failed |= account_text_parse_json(&account, entry) != NULL;
    accounts_inherit(&account, name, linked);

    /* Managing access keys needs the permission for the whole store. */
    const struct json *prefixes = json_member(entry, "prefixes");
    if (count_prefixes(prefixes, account.permissions) && !json_has_text(prefixes, "/"))
        account.permissions &= ~(unsigned)RIGHT_KEYS;

    if (account.permissions == RIGHT_POLICY)
        accounts_describe_policies(&words, &account);
    else
        credentials_add_permissions(&words, account.permissions);

    html(out, "<tr><td><b>$t</b>", name);
    if (anonymous)
        html(out, " <span class='state care'>everyone</span>");
    else if (page->user && strcmp(name, page->user) == 0)
        html(out, " <span class='state plain'>you</span>");
    if (account.details[DETAIL_STATUS])
        html(out, " <span class='state bad'>disabled</span>");

    html(out, "<td class=text data-label=Permissions>$t<td class=text data-label=Buckets>",
         buf_text(&words));
    if (account.permissions == RIGHT_METRICS)
        html(out, "none");
    else if (account.permissions == RIGHT_POLICY)
        html(out, account.details[DETAIL_PARENT] ? "by parent" : "by policy");
    else
        add_scope(out, prefixes, account.permissions);

    if (!account.expires_ms)
        html(out, "<td class=text data-label=Expires>never");
    else if (account.expires_ms <= loop_wall_ms())
        html(out, "<td class='text bad problem'>expired");
    else
        html(out, "<td class=text data-label=Expires>$d", account.expires_ms);

    html(out,
         "<td class=links><a href='/access-keys?show=$u' aria-label='Show the access of "
         "$t'>Access</a> ",
         name, name);
    if (!json_bool(json_member(entry, "stored"), true)) {
        html(out, "<small>Defined in the master's file</small>");
    } else {
        if (!anonymous)
            html(out,
                 "<a href='/access-keys?edit=$u' aria-label='Edit $t'>Edit</a> "
                 "<a href='/access-keys?rotate=$u' aria-label='Rotate $t'>Rotate</a> ",
                 name, name, name, name);
        html(out, "<a class=delete href='/access-keys?remove=$u' aria-label='Remove $t'>Remove</a>",
             name, name);
    }
    html(out, "\n");
}

/* Appends a checkbox for each policy of the store, and ticks those in `chosen`. A chosen policy
 * that the store lacks gets a checkbox too, so that saving the form does not silently drop it.
 * `has_permissions` says that the access key has permissions as long as nothing is ticked. */
static void add_policies_field(struct buf *out, const struct json *list, const char *chosen,
                               bool has_permissions)
{
    const struct json *policies = json_member(list, "policies");
    char entry[POLICY_ENTRY_SIZE];

    html(out, "<div role=group aria-label=Policies><b>Policies</b><div class=choices>");
    for (size_t i = 0; i < json_count(policies); i++) {
        const char *name = string_member(json_item(policies, i), "policy");
        page_add_checkbox(out, "policies", name, name, policy_list_has(chosen, name));
    }

    /* Add the chosen policies that the store lacks. */
    for (const char *rest = chosen; policy_list_next(&rest, entry);) {
        const char *name = entry + strlen(POLICY_ENTRY);
        if (!accounts_find_policy(list, name) && strcmp(name, NO_POLICIES) != 0)
            page_add_checkbox(out, "policies", name, name, true);
    }

    if (has_permissions)
        page_add_checkbox(out, "policies", NO_POLICIES, "Only what its groups allow",
                          policy_list_has(chosen, NO_POLICIES));
    html(out, "</div><small>$t</small></div>",
         has_permissions ? "If you tick any, they replace the permissions and buckets. A built-in "
                           "policy covers all buckets."
                         : "Without a policy or a group, this access key can do nothing.");
}

static void add_policies(struct buf *out, const struct json *policies)
{
    html(out, "<section id=policies><div class=heading><h2>Policies</h2><a class=button "
              "href=/policy>New policy</a></div><div class=card><table><tbody>");
    for (size_t i = 0; i < json_count(policies); i++) {
        const struct json *policy = json_item(policies, i);
        const char *name = string_member(policy, "policy");
        const char *note = "";
        if (json_member(policy, "error"))
            note = "invalid";
        else if (page_policy_is_changed(policy))
            note = "built in, but changed";
        else if (builtin_policy(name))
            note = "built in";
        html(out, "<tr><td><a href='/policy?name=$u'>$t</a><td>$t\n", name, name, note);
    }
    html(out, "</table></div></section>\n");
}

/* Appends the choice of permissions. It also offers `chosen` if that is an unusual combination, or
 * is "" for an access key with policies. */
static void add_permissions_field(struct buf *out, const char *chosen)
{
    struct choice choices[1 + countof(permissions)] = {
        {chosen, *chosen ? chosen : "what its policies allow"}};
    memcpy(choices + 1, permissions, sizeof permissions);
    bool is_usual = false;
    for (const struct choice *at = permissions; at->value; at++)
        is_usual |= strcmp(at->value, chosen) == 0;

    html(out, "<label><b>Permissions</b>");
    page_add_select(out, "permissions", choices + is_usual, chosen);
    html(out, "</label>");
}

/* Appends the fields that say what an access key may do, and until when. */
static void add_access_fields(struct buf *out, const struct json *list,
                              const char *const values[ACCESS_FIELDS], bool has_parent)
{
    if (!has_parent) {
        add_permissions_field(out, values[FIELD_PERMISSIONS]);
        html(out,
             "<label><b>Buckets</b><input name=buckets value='$t' placeholder='$t' "
             "autocapitalize=none spellcheck=false><small>Separate them with commas. A folder such "
             "as photos/2024/ works too.</small></label>",
             values[FIELD_BUCKETS], *values[FIELD_PERMISSIONS] ? "all" : "");
        add_policies_field(out, list, values[FIELD_POLICIES], *values[FIELD_PERMISSIONS]);
        page_add_groups_field(out, list, values[FIELD_GROUPS]);
    }

    html(out,
         "<label><b>Expires</b><input name=expires value='$t' placeholder='$t' "
         "autocapitalize=none><small>Enter a date such as 2030-01-31, or a duration such as "
         "90d.</small></label>",
         values[FIELD_EXPIRES], has_parent ? "with its parent" : "never");
}

static void add_form(struct console_page *page, const struct json *list,
                     const struct access_key_form *form)
{
    struct buf *out = &page->out;
    html(out,
         "<section><h2>New access key</h2><form id=add class='card fields' method=post "
         "action=/add-access-key><input type=hidden name=token value=$t>"
         "<label><b>Name</b><input id=new-name name=name value='$t' required autocapitalize=none "
         "autocomplete=off spellcheck=false><small>Applications use it as the access key "
         "ID.</small></label><label><b>Secret key</b><input name=secret value='$t' "
         "placeholder=random minlength=8 autocapitalize=none autocomplete=off "
         "spellcheck=false><small>Leave it "
         "empty, unless an application already has a secret key.</small></label>",
         page->token, form->name, form->secret);

    const char *const values[ACCESS_FIELDS] = {form->permissions, form->buckets,
                                               buf_text(&form->policies), buf_text(&form->groups),
                                               form->expires};
    add_access_fields(out, list, values, false);
    html(out, "<p class=buttons><button class='primary busy'>Create access "
              "key</button></p></form></section>\n");
}

void page_access_keys(struct console_page *page, const struct json *list,
                      const struct access_key_form *form)
{
    struct buf *out = &page->out;
    const struct json *accounts = json_member(list, "accounts");

    page_begin(page, "Access keys");
    html(out, "<section id=place><h1>Access keys</h1>"
              "<p class=links><a href=#groups>Groups</a> <a href=#policies>Policies</a> "
              "<a class='button primary' href=#new-name>New access key</a></p></section>\n"
              "<section id=accounts class='card stacked'><table><thead><tr><th>Name"
              "<th class=text>Permissions<th class=text>Buckets<th class=text>Expires"
              "<th><span class=unseen>Actions</span><tbody>");

    SCOPED_BUF lines = {};
    struct credentials *linked = accounts_add_lines(&lines, list) ? accounts_link(&lines) : NULL;
    page->has_failed |= !linked;
    for (size_t i = 0; linked && i < json_count(accounts); i++)
        add_row(page, json_item(accounts, i), linked);
    credentials_free(linked);
    html(out, "</table></section>\n");

    add_form(page, list, form);
    page_add_groups(out, list);
    if (json_member(list, "policies"))
        add_policies(out, json_member(list, "policies"));

    if (!page->user)
        html(out, "<footer>This console has no sign-in, so whoever can open it can change "
                  "access keys here.</footer>");
    html(out, "</main>\n");
}

bool access_stored_values(const struct json *account, struct buf values[ACCESS_FIELDS])
{
    SCOPED_ACCOUNT_TEXT text = {};
    char time[ISO_TIME_TEXT];
    char *const *details = text.details;
    bool ok = account_text_parse_json(&text, account) == NULL;

    if (text.permissions != RIGHT_POLICY)
        credentials_add_permissions(&values[FIELD_PERMISSIONS], text.permissions);
    struct buf *buckets = &values[FIELD_BUCKETS];
    for (const char *at = buf_text(&text.prefixes); (at = strchr(at, ' ')); at++) {
        int len = (int)strcspn(at + strlen(" /"), " ");
        buf_addf(buckets, "%s%.*s%s", buckets->len ? ", " : "", len, at + strlen(" /"),
                 len ? "" : "/");
    }

    buf_adds(&values[FIELD_POLICIES], details[DETAIL_POLICIES] ? details[DETAIL_POLICIES] : "");
    buf_adds(&values[FIELD_GROUPS], details[DETAIL_GROUPS] ? details[DETAIL_GROUPS] : "");
    buf_adds(&values[FIELD_EXPIRES],
             text.expires_ms ? account_text_time(text.expires_ms, time) : "");
    buf_adds(&values[FIELD_STATUS], details[DETAIL_STATUS] ? STATUS_DISABLED : STATUS_ENABLED);

    return ok;
}

/* Appends the fields of an existing access key, and hidden copies of their stored values. */
static void add_stored_fields(struct console_page *page, const struct json *list,
                              const struct json *account, const struct access_edit *edit)
{
    struct buf *out = &page->out;
    struct buf stored[ACCESS_FIELDS] = {};
    const char *shown[ACCESS_FIELDS];
    page->has_failed |= !access_stored_values(account, stored);
    for (enum access_field field = 0; field < ACCESS_FIELDS; field++)
        shown[field] =
            buf_text(edit && edit->has_changed[field] ? &edit->values[field] : &stored[field]);

    html(out, "<label><b>Status</b>");
    page_add_status(out, strcmp(shown[FIELD_STATUS], STATUS_DISABLED) == 0);
    html(out, "</label>");
    add_access_fields(out, list, shown, *string_member(account, "parent"));

    for (enum access_field field = 0; field < ACCESS_FIELDS; field++) {
        html(out, "<input type=hidden name=was-$t value='$t'>", access_field_names[field],
             buf_text(&stored[field]));
        buf_free(&stored[field]);
    }
}

void page_edit_access_key(struct console_page *page, const struct json *list,
                          const struct json *account, const struct access_edit *edit)
{
    struct buf *out = &page->out;
    SCOPED_ACCOUNT_TEXT text = {};
    const char *name = string_member(account, "access_key");
    page->has_failed |= account_text_parse_json(&text, account) != NULL;

    page_begin(page, name);
    html(out,
         "<section id=place><h1>$t</h1></section>\n<section><form id=edit class='card fields' "
         "method=post action='/edit-access-key?name=$u'><input type=hidden name=token value=$t>",
         name, name, page->token);

    add_stored_fields(page, list, account, edit);
    page_add_memberships(out, list, account);
    if (text.details[DETAIL_DOCUMENT]) {
        SCOPED_BUF document = {};
        page_policy_indent(&document, text.details[DETAIL_DOCUMENT]);
        html(out, "<pre>$j</pre>", buf_text(&document));
    }

    html(out, "<p class=buttons><a href=/access-keys>Cancel</a> <button class='primary "
              "busy'>Save</button></p></form></section></main>\n");
}

void page_open_store(struct console_page *page)
{
    page_begin(page, "Access keys");
    html(&page->out,
         "<section class=panel><h1>This store has no access keys</h1><p>$s</p>"
         "<p>$s</p></section></main>\n",
         "Every client that can reach it may do everything, with any access key or none.",
         "To protect it, run 'larder key add admin --permissions keys' on its machine. Then sign "
         "in with that access key, and create the others here.");
}

void page_confirm_access_key(struct console_page *page, const char *name, const char *settings,
                             bool rotates)
{
    const char *verb = rotates ? "Rotate" : "Remove";
    page_begin(page, verb);
    html(&page->out, "<section id=confirm class=panel><h1>$t this access key?</h1><p><b>$t</b></p>",
         verb, name);

    html(&page->out, "<p>$t</p>",
         rotates ? "It gets a new secret key. The old one stops working at once, and so do the "
                   "links that were shared with it."
                 : "Clients that use it lose their access at once, and links that were shared "
                   "with it stop working. Its service accounts are removed too. No objects are "
                   "deleted.");
    if (page->user && strcmp(name, page->user) == 0)
        html(&page->out, "<p>This is your own access key, so you will be signed out.</p>");

    html(&page->out, "<form class=buttons method=post action='/$t-access-key?name=$u'>",
         rotates ? "rotate" : "remove", name);
    page_add_was(page, settings);
    html(&page->out,
         "<input type=hidden name=token value=$t><a href=/access-keys>Cancel</a>"
         "<button class='primary bad'>$t</button></form></section></main>\n",
         page->token, verb);
}

void page_secret_key(struct console_page *page, const char *name, const char *secret,
                     const char *endpoint, const char *missing)
{
    page_begin(page, "Secret key");
    html(&page->out,
         "<section id=secret class=panel data-once=/access-keys><h1>Save the secret key "
         "now</h1><p>larder does not show it again.</p>");

    page_add_copyable(&page->out, "Access key", name);
    page_add_copyable(&page->out, "Secret key", secret);
    if (*endpoint)
        page_add_copyable(&page->out, "S3 endpoint", endpoint);

    if (*missing)
        html(&page->out,
             "<p class='problem care'>These buckets do not exist yet: <b>$t</b>. Check the "
             "spelling, or create them.</p>",
             missing);
    html(&page->out,
         "<p>The region is <code>us-east-1</code>.</p>"
         "<p class=buttons><a class=button href=/access-keys>Done</a></p></section></main>\n");
}
