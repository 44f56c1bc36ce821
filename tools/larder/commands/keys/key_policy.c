/* Implements `larder key policy`, which lists, shows, sets and removes named policies. These
 * commands never edit a credentials file, because only a master can check a policy. */
#include "tools/larder/commands/keys/key_policy.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/access/accounts/rename_warning.h"
#include "common/access/web_session.h"
#include "common/base/files/file_advice.h"
#include "common/base/json.h"
#include "common/base/text.h"
#include "tools/larder/api/account_options.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/commands/keys/key_show.h"
#include "tools/larder/terminal/output.h"

/* The order matches the list in verb_of(). The verbs up to SHOW change nothing. */
enum verb { LIST, SHOW, REMOVE, SET };

/* Returns an enum verb, or -1 if the word is unknown. */
static int verb_of(const char *word)
{
    return text_choice("list|show|remove|set", word, strlen(word));
}

const char *key_policy_check(char *const *args, int count, const char *meaning, bool json)
{
    static const int counts[] = {[LIST] = 1, [SHOW] = 2, [REMOVE] = 2, [SET] = 3};
    int verb = count ? verb_of(args[0]) : -1;

    if (count && strcmp(args[0], "attach") == 0)
        return "there is no 'policy attach'. To set the policies of an access key, run 'larder key "
               "add NAME --update --policy LIST'";
    if (verb < 0 || count != counts[verb])
        return "'policy' must be followed by 'set NAME FILE', 'show NAME', 'list' or 'remove NAME'";
    if (json && verb > SHOW)
        return "'policy set' and 'policy remove' have no --json";
    if (meaning && verb != SET)
        return "--meaning applies only to 'policy set'";
    if (meaning && text_choice("aws|larder|" DIALECT_MINIO, meaning, strlen(meaning)) < 0)
        return "--meaning must be 'aws' or 'minio'";
    if (verb == SET && strcmp(args[1], NO_POLICIES) == 0)
        return "'--policy " NO_POLICIES "' means no policies, so choose another name";
    return verb <= SHOW ? NULL : account_text_check_name(args[1]);
}

static void print_json(const struct json *value)
{
    SCOPED_BUF out = {};
    json_add_value(&out, value);
    say("%s\n", out.data);
}

static const char *origin_of(const struct json *policy)
{
    if (json_bool(json_member(policy, "builtin"), false))
        return "built in";
    return json_member(policy, "dialect") ? "MinIO" : "larder";
}

static void print_list(const struct json *policies)
{
    say("%-24s  %s\n", "POLICY", "ORIGIN");
    for (size_t i = 0; i < json_count(policies); i++) {
        const struct json *policy = json_item(policies, i);
        const char *error = string_member(policy, "error");
        say("%-24s  %s%s%s\n", string_member(policy, "policy"), origin_of(policy),
            *error ? "; its access keys may do nothing, because " : "", error);
    }
}

static bool show(const struct json *list, const char *name, bool json, struct buf *why)
{
    const struct json *policy = accounts_find_policy(list, name);
    if (!policy) {
        buf_addf(why, "there is no policy '%s'; see 'larder key policy list'", name);
        return false;
    }

    if (json)
        print_json(policy);
    else
        say("%s\n", string_member(policy, "document"));
    return true;
}

static bool read_document(const char *path, struct buf *text, struct buf *why)
{
    char bytes[POLICY_DOCUMENT_MAX + 1];
    bool is_stdin = strcmp(path, "-") == 0;
    FILE *file = is_stdin ? stdin : fopen(path, "re");
    size_t len = file ? fread(bytes, 1, sizeof bytes, file) : 0;

    const char *fault = NULL;
    if (!file || ferror(file))
        fault = file_advice_unreadable(path, errno);
    else if (len == sizeof bytes)
        fault = "it is larger than 20 KiB; remove its white space, or split it";
    else if (!text_decode(text, bytes, len) || !text->len || strlen(text->data) != text->len)
        fault = "it is empty, or is not text";
    if (fault)
        buf_addf(why, "cannot read the policy in %s: %s", path, fault);

    if (file && !is_stdin)
        (void)fclose(file);
    return !fault;
}

/* Adds or replaces the policy with the document at `path`. If `path` is NULL, it removes the
 * policy. */
static bool change(struct client *client, const struct json *list, const char *name,
                   const char *path, const char *meaning, struct buf *why)
{
    const struct json *old = accounts_find_policy(list, name);
    SCOPED_PREVIEW preview = {};
    struct accounts_call call = {.retries = true, .preview = &preview};
    SCOPED_BUF document = {};
    if (path && !read_document(path, &document, why))
        return false;

    const char *dialect = accounts_policy_dialect(list, name);
    if (meaning)
        dialect = strcasecmp(meaning, DIALECT_MINIO) == 0 ? DIALECT_MINIO : NULL;
    SCOPED_JSON *result = accounts_change_policy(client, path ? ACCOUNT_UPDATE : ACCOUNT_REMOVE,
                                                 name, document.data, dialect, &call, why);
    if (!result)
        return false;

    const char *done = "Removed";
    if (path)
        done = old ? "Replaced" : "Added";
    say("%s the policy '%s'.\n", done, name);

    if (json_member(result, "ignored"))
        say("These actions have no effect here: %s\n", string_member(result, "ignored"));
    const char *warning = rename_warning(buf_text(&document));
    if (warning)
        say("WARNING: %s\n", warning);
    if (json_member(result, "dialect"))
        say("It %s MinIO's meaning; see larder-minio-policies(7).\n", meaning ? "has" : "keeps");
    key_show_gains(&preview);
    return true;
}

bool key_policy_run(struct client *client, char *const *args, const char *meaning, bool json,
                    struct buf *why)
{
    SCOPED_JSON *list = accounts_call(client, &(struct accounts_call){.retries = true}, why);
    const struct json *policies = json_member(list, "policies");
    char alias[POLICY_ALIAS_SIZE];
    int verb = verb_of(args[0]);

    if (!list)
        return false;

    if (verb == LIST) {
        if (json)
            print_json(policies);
        else
            print_list(policies);
        return true;
    }

    /* If the store does not allow a policy's name in MinIO, it has the policy under an alias. */
    const char *stored = web_session_policy_name(args[1], alias);
    if (verb == SHOW)
        return show(list, accounts_find_policy(list, stored) ? stored : args[1], json, why);
    return change(client, list, args[1], verb == SET ? args[2] : NULL, meaning, why);
}
