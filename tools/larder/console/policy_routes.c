/* This file handles the console's requests for the policies of access keys, which work like
 * `larder key policy`. */
#include <string.h>

#include "common/access/accounts/account_details.h"
#include "common/base/json.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/console/access_pages.h"
#include "tools/larder/console/handlers.h"
#include "tools/larder/console/visit.h"

struct policy_edit {
    struct visit *visit;
    const struct json *list;   /* The master's list of accounts. */
    const struct json *stored; /* The policy's entry in that list, or NULL for a new policy. */
    enum account_action action;
    bool resets; /* The policy gets its built-in text again. */
    char name[FIELD_SIZE];
    struct policy_draft draft;
};

void route_policy(struct visit *visit)
{
    char name[FIELD_SIZE];
    if (!visit_field(visit, "name", name))
        return;
    SCOPED_JSON *list = access_keys_fetch(visit);
    if (!list)
        return;

    const struct json *stored = accounts_find_policy(list, name);
    SCOPED_BUF document = {};
    page_policy_indent(&document, string_member(stored, "document"));
    struct policy_draft draft = {.document = stored ? buf_text(&document) : NULL};
    (void)visit_parameter(visit, "template", draft.template_name, sizeof draft.template_name);
    page_policy(&visit->page, list, stored, name, &draft);
}

static void show_editor(const struct policy_edit *edit, int status, const char *problem)
{
    edit->visit->request->status = status;
    edit->visit->page.problem = problem;
    page_policy(&edit->visit->page, edit->list, edit->stored, edit->name, &edit->draft);
}

static void ask_to_remove(const struct policy_edit *edit)
{
    SCOPED_BUF title = {}, document = {};
    buf_addf(&title, "Remove the policy %s?", edit->name);
    page_policy_indent(&document, string_member(edit->stored, "document"));
    visit_ask(edit->visit, &(struct question){.title = buf_text(&title),
                                              .consequence = "larder keeps no copy of it.",
                                              .details = buf_text(&document),
                                              .button = "Remove"});
}

/* --- Changing a built-in policy --- */

/* Returns the question, whose texts are in `consequence` and `gains`. */
static struct question question_about_builtin(const struct policy_edit *edit,
                                              const struct preview *preview,
                                              struct buf *consequence, struct buf *gains)
{
    SCOPED_BUF holders = {};
    page_policy_add_holders(&holders, edit->list, edit->name);
    buf_addf(consequence,
             "This changes %s for everyone who has it, or gets it through single sign-on.",
             edit->name);
    if (holders.len)
        buf_addf(consequence, " It now applies to: %s.", holders.data);
    buf_adds(consequence, edit->resets
                              ? " larder keeps no copy of the changed text."
                              : " To change it for only some, add a policy with another name.");
    preview_add_gains(gains, preview);

    return (struct question){.title = edit->resets ? "Reset this built-in policy?"
                                                   : "Change this built-in policy?",
                             .consequence = buf_text(consequence),
                             .details = buf_text(gains),
                             .button = edit->resets ? "Reset" : "Change for everyone"};
}

static bool is_builtin_change_accepted(const struct preview *preview, const void *arg)
{
    const struct policy_edit *edit = arg;
    SCOPED_BUF consequence = {}, gains = {};
    const struct question question = question_about_builtin(edit, preview, &consequence, &gains);
    return visit_has_accepted(edit->visit, &question);
}

static void ask_about_builtin(const struct policy_edit *edit, const struct preview *preview)
{
    SCOPED_BUF consequence = {}, gains = {};
    const struct question question = question_about_builtin(edit, preview, &consequence, &gains);
    visit_ask(edit->visit, &question);
}

/* --- Saving --- */

/* Appends the document on one line, as the master stores it. An invalid document stays as it is,
 * so that the master's message can refer to its lines. */
static void add_compact(struct buf *out, const char *document)
{
    SCOPED_JSON *json = json_parse(document, strlen(document), NULL);
    if (json)
        json_add_value(out, json);
    else
        buf_adds(out, document);
}

/* Sends the change to the master. The indentation must not count against the limit on the size. */
static struct json *send_change(const struct policy_edit *edit, struct accounts_call *call,
                                struct buf *why)
{
    struct client *client = edit->visit->session.client;
    const char *name = edit->name, *dialect = accounts_policy_dialect(edit->list, name);
    if (edit->action == ACCOUNT_REMOVE)
        return accounts_change_policy(client, edit->action, name, NULL, dialect, call, why);
    if (edit->resets)
        return accounts_change_policy(client, edit->action, name, builtin_policy(name),
                                      DIALECT_MINIO, call, why);
    if (!page_policy_is_complete(edit->draft.document, why))
        return NULL;

    SCOPED_BUF document = {};
    add_compact(&document, edit->draft.document);
    return accounts_change_policy(client, edit->action, name, buf_text(&document), dialect, call,
                                  why);
}

/* Returns whether the editor still has the stored policy, apart from white space. */
static bool is_unchanged(const struct policy_edit *edit)
{
    SCOPED_BUF stored = {}, typed = {};
    add_compact(&stored, string_member(edit->stored, "document"));
    add_compact(&typed, edit->draft.document);
    return edit->action == ACCOUNT_UPDATE && !edit->resets && buf_equal(&stored, &typed);
}

static void save(const struct policy_edit *edit)
{
    struct visit *visit = edit->visit;
    bool changes_builtin = edit->action != ACCOUNT_REMOVE && builtin_policy(edit->name);
    if (changes_builtin && is_unchanged(edit)) {
        visit_return(visit, "/policy", "name", edit->name, "settings");
        return;
    }

    SCOPED_PREVIEW preview = access_guard(visit, false);
    if (changes_builtin)
        preview = (struct preview){
            .withhold = WITHHOLD_ALWAYS, .is_accepted = is_builtin_change_accepted, .arg = edit};

    bool has_preview = changes_builtin || edit->action == ACCOUNT_UPDATE;
    struct accounts_call call = {.preview = has_preview ? &preview : NULL};
    SCOPED_BUF why = {};
    SCOPED_JSON *result = send_change(edit, &call, &why);

    if (preview.was_withheld && changes_builtin)
        ask_about_builtin(edit, &preview);
    else if (preview.was_withheld)
        access_confirm(visit, &preview);
    else if (!result)
        show_editor(edit, call.was_unavailable ? 502 : 409, visit_sentence(&why));
    else if (edit->action == ACCOUNT_REMOVE)
        visit_redirect(visit, "/access-keys?done=delete");
    else
        visit_return(visit, "/policy", "name", edit->name, "settings");
}

void route_change_policy(struct visit *visit)
{
    struct policy_edit edit = {.visit = visit, .action = ACCOUNT_ADD};
    SCOPED_BUF document = {}, own_text = {};
    if (!visit_field(visit, "name", edit.name) || !visit_long_field(visit, "document", &document) ||
        !visit_long_field(visit, POLICY_OWN_TEXT, &own_text))
        return;
    SCOPED_JSON *list = access_keys_fetch(visit);
    if (!list)
        return;

    edit.list = list;
    edit.draft = (struct policy_draft){.document = buf_text(&document), .own_text = own_text.data};
    edit.resets = visit_has(visit, "reset") && builtin_policy(edit.name);
    if (visit_has(visit, "remove"))
        edit.action = ACCOUNT_REMOVE;
    else if (visit_has(visit, "replace") || edit.resets)
        edit.action = ACCOUNT_UPDATE;
    if (edit.action != ACCOUNT_ADD)
        edit.stored = accounts_find_policy(list, edit.name);

    if (edit.action != ACCOUNT_ADD &&
        visit_is_stale(visit, string_member(edit.stored, "document"))) {
        edit.draft.is_stale = true;
        show_editor(&edit, 409, POLICY_HAS_CHANGED);
    } else if (visit_wants_form(visit)) {
        SCOPED_BUF texts = {};
        char choice[sizeof edit.draft.template_name];
        (void)visit_parameter(visit, "use", choice, sizeof choice);
        if (!edit.stored)
            page_policy_switch(&edit.draft, choice, NULL, &texts);
        show_editor(&edit, 200, NULL);
    } else if (edit.action == ACCOUNT_REMOVE && edit.stored && !visit_is_confirmed(visit)) {
        ask_to_remove(&edit);
    } else {
        save(&edit);
    }
}
