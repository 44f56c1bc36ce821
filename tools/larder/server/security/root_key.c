/*
 * Reads the root access key from the options or variables, and puts it into the mirror and the
 * store. Both get the same edit, as the text of a credentials file.
 *
 * The *mirror* is this machine's copy of the store's accounts (mirror.h). Its *revision line* says
 * which accounts the store had when the mirror was written
 * (common/access/accounts/revision_line.h).
 */
#include "tools/larder/server/security/root_key.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "common/access/accounts/account_marks.h"
#include "common/access/accounts/account_merge.h"
#include "common/access/accounts/account_text.h"
#include "common/access/accounts/credentials.h"
#include "common/access/accounts/credentials_edit.h"
#include "common/access/accounts/revision_line.h"
#include "common/base/files/file_advice.h"
#include "common/base/text.h"
#include "tools/larder/files/edited_file.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/joining/founding.h"
#include "tools/larder/server/machine.h"
#include "tools/larder/server/security/mirror.h"
#include "tools/larder/server/security/secrets_dir.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/typed_secret.h"

#define PASSWORD_FILE "--root-password-file"
#define LAST_KEY_FILE "security/last-root-key"

/* --- Choosing the key --- */

/* The variables for the name or for the secret key. */
struct part {
    enum variable text, file;
};

struct variable_set {
    struct part user, password;
    const char *directory; /* A file is looked for here first, if this is not NULL. */
};

static const struct variable_set own_variables = {
    .user = {LARDER_ROOT_USER, LARDER_ROOT_USER_FILE},
    .password = {LARDER_ROOT_PASSWORD, LARDER_ROOT_PASSWORD_FILE},
};

/* MinIO also accepts the bare name of a Docker secret. */
static const struct variable_set minio_variables = {
    .user = {MINIO_ROOT_USER, MINIO_ROOT_USER_FILE},
    .password = {MINIO_ROOT_PASSWORD, MINIO_ROOT_PASSWORD_FILE},
    .directory = "/run/secrets",
};

static bool is_any_set(char *const *values, const struct variable_set *set)
{
    return values[set->user.text] || values[set->user.file] || values[set->password.text] ||
           values[set->password.file];
}

/* Returns the name of the variable that applies to a part. */
static const char *origin_of(char *const *values, struct part part)
{
    return variable_names[values[part.file] && !values[part.text] ? part.file : part.text];
}

/* Appends the file's text, without surrounding white space. An error omits the path, which may be
 * the secret key: "--root-password SECRET" abbreviates the option, and a variable is easily
 * mistaken for the one without _FILE. */
static bool read_file(const char *path, const char *origin, const char *what, struct buf *out)
{
    SCOPED_BUF content = {}, text = {};
    enum status st = durable_read(AT_FDCWD, path, &content);
    const char *why = NULL;
    if (st)
        why = st == ST_CORRUPT ? "it is too large" : file_advice_unreadable(path, errno);
    else if (!text_decode(&text, buf_text(&content), content.len) ||
             strlen(buf_text(&text)) != text.len)
        why = "it is not text";
    else if (text.len)
        buf_adds(out, text_trim(text.data));
    if (!why && !out->len)
        why = "it is empty";

    if (why)
        output_error("%s must name a file that contains the %s, but that file cannot be used: %s",
                     origin, what, why);
    return !why;
}

bool root_key_read_password(const char *path, struct buf *password)
{
    return read_file(path, PASSWORD_FILE, "secret key", password);
}

/* `secret_origin` names the source of the secret key, and `has_secret` says whether it is set. */
static bool check_key(const struct root_key *key, const char *secret_origin, bool has_secret)
{
    if (!key->name || !has_secret) {
        output_error("%s is set, but %s is empty or not set. The root access key needs both",
                     key->name ? key->origin : secret_origin,
                     key->name ? secret_origin : key->origin);
        return false;
    }
    if (strcasecmp(key->name, ANONYMOUS) == 0) {
        output_error("%s is not valid: that name stands for unsigned requests", key->origin);
        return false;
    }

    const char *why = account_text_check_name(key->name);
    if (why) {
        output_error("%s is not valid: %s", key->origin, why);
        return false;
    }

    why = account_text_check_secret(buf_text(&key->secret));
    if (why)
        output_error("%s is not valid: %s", secret_origin, why);
    return !why;
}

/* Appends the value of the part's variable, or else the text of the file that its _FILE variable
 * names. `out` stays empty if neither is set. */
static bool read_part(char *const *values, struct part part, const char *directory,
                      const char *what, struct buf *out)
{
    const char *text = values[part.text], *file = values[part.file];
    if (text && file)
        output_error("%s is ignored, because %s is set too", variable_names[part.file],
                     variable_names[part.text]);
    if (text || !file) {
        buf_adds(out, text ? text : "");
        return true;
    }

    SCOPED_BUF path = {};
    if (directory && *file != '/')
        buf_addf(&path, "%s/%s", directory, file);
    bool is_there = path.len && access(path.data, F_OK) == 0;
    return read_file(is_there ? path.data : file, variable_names[part.file], what, out);
}

static bool read_name(const struct server_options *options, const struct variable_set *set,
                      struct root_key *key)
{
    key->name = options->root_user;
    key->origin = key->name ? "--root-user" : origin_of(options->variables, set->user);
    if (key->name)
        return true;

    SCOPED_BUF name = {};
    bool ok = read_part(options->variables, set->user, set->directory, "access key's name", &name);
    (void)snprintf(key->name_text, sizeof key->name_text, "%s", buf_text(&name));
    key->name = name.len ? key->name_text : NULL;
    return ok;
}

/* An option overrides its variables. */
static bool read_key(const struct server_options *options, const struct variable_set *set,
                     struct root_key *key)
{
    const char *file = options->root_password_file;
    const char *origin = file ? PASSWORD_FILE : origin_of(options->variables, set->password);
    key->secret_origin = origin;
    key->secret_file = file ? file : options->variables[set->password.file];
    if (!read_name(options, set, key))
        return false;

    bool ok;
    if (file)
        ok = read_file(file, origin, "secret key", &key->secret);
    else
        ok = read_part(options->variables, set->password, set->directory, "secret key",
                       &key->secret);
    if (!ok)
        return false;

    return check_key(key, origin, key->secret.len > 0);
}

/* Refuses a root key that the operator's own credentials file defines too. Both would set the
 * account's secret key, and which one applies would depend on the order of the changes. */
static bool check_own_file(const struct machine *machine)
{
    const struct root_key *key = &machine->root_key;
    struct mirror own = {.path = machine->members->settings[SETTING_CREDENTIALS]};
    struct account_table table = {};
    bool has_name = *own.path && mirror_read(&own) &&
                    !account_merge(&table, &own.content, SOURCE_SEPARATE, &own.why) &&
                    account_table_line(&table, key->name);
    bool cannot_store = *own.path && machine->options->setup_only;

    if (has_name)
        output_error("%s names an access key that %s defines too. Remove one of the two",
                     key->origin, own.path);
    else if (cannot_store)
        output_error("--setup-only cannot store the root access key, because larder never writes "
                     "your own credentials file. Give %s to the next start instead",
                     key->origin);

    account_table_free(&table);
    mirror_free(&own);
    return !has_name && !cannot_store;
}

/* A store that has run without MinIO's variables must not get an admin key, possibly a well-known
 * one, just because they are in the environment. */
bool root_key_read(struct machine *machine)
{
    if (machine->root_key.is_read)
        return true;
    machine->root_key.is_read = true;

    const struct server_options *options = machine->options;
    struct membership *members = machine->members;
    char *const *values = options->variables;
    bool has_own =
        options->root_user || options->root_password_file || is_any_set(values, &own_variables);
    bool has_minio = is_any_set(values, &minio_variables);

    bool creates_store = machine->is_new && !machine->token.store[0];
    if (creates_store)
        members->minio_root = has_minio && !has_own;
    if (has_minio && (has_own || !members->minio_root))
        output_error("%s and %s are ignored, because %s", origin_of(values, minio_variables.user),
                     origin_of(values, minio_variables.password),
                     has_own ? "larder's own variables or options set the root access key"
                             : "the store was not created with them. Use LARDER_ROOT_USER and "
                               "LARDER_ROOT_PASSWORD, or their _FILE variants");
    if (!has_own && !(has_minio && members->minio_root))
        return true;
    if (!read_key(options, has_own ? &own_variables : &minio_variables, &machine->root_key))
        return false;

    /* MinIO's variables must work unchanged, because clients already have that secret key. */
    const char *password = buf_text(&machine->root_key.secret);
    return !creates_store || !has_own || typed_secret_check(password, "the root password");
}

bool root_key_read_former(const struct machine *machine, struct buf *password)
{
    const struct part former = {LARDER_FORMER_ROOT_PASSWORD, LARDER_FORMER_ROOT_PASSWORD_FILE};
    return read_part(machine->options->variables, former, minio_variables.directory,
                     "former root password", password);
}

bool root_key_choose(struct machine *machine)
{
    struct membership *members = machine->members;
    if (!root_key_read(machine))
        return false;
    if (!machine->root_key.name) {
        members->ignores_root_key &= machine->options->setup_only;
        return true;
    }

    members->ignores_root_key |= machine->is_new && members->joined && !members->takes_over &&
                                 !founding_is_cofounder(machine);
    members->secured = true;
    return check_own_file(machine);
}

/* --- Editing the accounts --- */

/* What a credentials file says about the root key. */
struct survey {
    const struct root_key *key;
    /* The numbers of the line with the key's name, and of a line that marks another name as the
     * root key. They are 0 if there is no such line. */
    unsigned own_line, former_line;
    /* Such a line, if it lacks the admin permission. It may be a root key that was limited, but
     * release 1.6.0 has also stored ordinary comments as the mark. */
    unsigned doubtful_line;
    /* The key's own line has the mark in any spelling, has the given secret key, and needs no
     * change at all. */
    bool is_marked, has_secret, is_current;
    bool is_limited;
    bool has_similar;  /* See `has_kept_similar`. */
    bool has_accounts; /* The file has any account. */
};

static void survey_account(void *arg, const struct account_line *line)
{
    struct survey *survey = arg;
    const struct account *account = line->account;
    survey->has_accounts = true;

    bool is_marked = strcmp(line->comment, ACCOUNT_ROOT_MARK) == 0;
    bool seems_marked = account_marks_resemble_root(line->comment);
    bool may_do_all = account_may(account, RIGHT_KEYS, "/", 1) && !account_expires_ms(account);
    if (strcmp(account_name(account), survey->key->name) != 0) {
        bool is_admin = account_may(account, RIGHT_ADMIN, "/", 1);
        if (is_marked && is_admin)
            survey->former_line = line->number;
        else if (is_marked)
            survey->doubtful_line = line->number;
        else
            survey->has_similar |= seems_marked && is_admin;
        return;
    }

    survey->own_line = line->number;
    survey->is_marked = seems_marked;
    survey->is_limited = !may_do_all;
    survey->has_secret = strcmp(account_secret(account), survey->key->secret.data) == 0;
    survey->is_current = is_marked && survey->has_secret && may_do_all;
}

/*
 * Replaces the line with this number, or removes it if `line` is NULL. With the number 0, it
 * appends `line`.
 */
static bool replace_line(struct buf *content, unsigned number, const char *line, struct buf *why)
{
    struct buf edited = {};
    bool ok = credentials_edit_line(&edited, content, number, line);
    if (!ok)
        buf_adds(why, "the file cannot be converted from UTF-16");
    buf_free(content);
    *content = edited;
    return ok;
}

static void add_line(struct buf *line, const struct root_key *key, const char *mark)
{
    buf_addf(line, "%s ", key->name);
    credentials_add_secret(line, key->secret.data);
    buf_addf(line, " admin " CREDENTIALS_KEYS_MARK " %s", mark);
}

/* Edits the accounts in `content`: it removes any former root keys, and writes the key's line with
 * the comment `mark`, unless that line is current. It sets `has_changed` for this edit, and adds to
 * the other members of `outcome`. */
static bool edit_accounts(const struct root_key *key, const char *mark, struct buf *content,
                          struct root_key_outcome *outcome, struct buf *why)
{
    struct survey survey;
    bool has_removed = false;
    do {
        survey = (struct survey){.key = key};
        if (credentials_scan_eager(content, MIRROR_NAME, survey_account, &survey, why))
            return false;

        /* A doubtful line can be the former root key only if no other line was. */
        if (!survey.former_line && !survey.is_marked && !has_removed)
            survey.former_line = survey.doubtful_line;
        if (survey.former_line && !replace_line(content, survey.former_line, NULL, why))
            return false;
        has_removed |= survey.former_line != 0;
    } while (survey.former_line);

    outcome->has_changed = has_removed || !survey.is_current;
    outcome->has_removed |= has_removed;
    outcome->has_taken_over |= survey.own_line && !survey.is_marked;
    outcome->has_replaced_secret |= survey.is_marked && !survey.has_secret;
    outcome->has_lifted_limits |= survey.is_marked && survey.is_limited;
    outcome->has_kept_similar |= survey.has_similar || survey.doubtful_line;
    outcome->has_added |= !survey.own_line && survey.has_accounts && !has_removed;

    if (survey.is_current)
        return true;

    SCOPED_BUF line = {};
    add_line(&line, key, mark);
    return replace_line(content, survey.own_line, line.data, why);
}

static void report(const struct root_key *key)
{
    if (key->outcome.has_removed)
        output_error("%s has changed, so the former root access key was removed", key->origin);
    if (key->outcome.has_taken_over)
        output_error("%s names an existing access key, which now has the given secret key and all "
                     "permissions",
                     key->origin);
    if (key->outcome.has_kept_similar)
        output_error("warning: another access key's line in " MIRROR_NAME
                     " has a comment like '" ACCOUNT_ROOT_MARK
                     "'. If that is a former root access key, remove it with 'larder key remove'. "
                     "Otherwise, reword the comment");
    if (key->outcome.has_lifted_limits)
        output_error("warning: the root access key had limits, which this start removes because %s "
                     "is set. It has all permissions again, and does not expire",
                     key->origin);
    if (key->outcome.has_replaced_secret)
        output_error("warning: the root access key had another secret key, which this start "
                     "replaces for the whole store. If this machine was given an old password, "
                     "that is valid again; restart it with the current one");
    if (key->outcome.has_added)
        output_error("warning: %s names an access key that this machine did not know, and this "
                     "start gives it to the whole store. If it was removed on purpose, remove it "
                     "again, and start this machine without it",
                     key->origin);
}

static void report_revoked(const struct root_key *key)
{
    output_error("warning: %s is ignored, because the store has revoked that secret key. Put the "
                 "current or a new one there. To make the old one valid again, use 'larder key "
                 "add' with --import-secret",
                 key->secret_origin);
}

/* --- The mirror --- */

/* Returns whether the key was rotated or removed in the mirror, and the store has yet to learn of
 * that. Writing the given key would undo it. */
static bool has_waiting_revocation(const struct machine *machine, const struct buf *content)
{
    struct revision_line revision_line = {};
    struct account_table table = {};
    SCOPED_BUF given = {}, why = {};
    add_line(&given, &machine->root_key, "");

    /* --setup-only has no later chance to apply another secret key. */
    enum account_part part = machine->options->setup_only ? ACCOUNT_SECRET : ACCOUNT_NAME;
    revision_line_parse(&revision_line, buf_text(content));
    bool was_stored = revision_line_has(&revision_line, buf_text(&given), part) &&
                      !account_merge(&table, content, SOURCE_SEPARATE, &why);

    const char *line = account_table_line(&table, machine->root_key.name);
    bool is_waiting =
        was_stored && !(line && revision_line_has(&revision_line, line, ACCOUNT_SECRET));

    revision_line_free(&revision_line);
    account_table_free(&table);
    return is_waiting;
}

static void add_digest(struct buf *out, const struct root_key *key)
{
    SCOPED_BUF line = {};
    add_line(&line, key, "");
    buf_addf(out, "%016" PRIx64 "\n", account_line_digest(buf_text(&line), ACCOUNT_SECRET));
}

/* Returns whether this machine is known to have had another root key at its last start. */
static bool has_operator_changed_key(const struct machine *machine)
{
    SCOPED_BUF last = {}, now = {};
    add_digest(&now, &machine->root_key);
    return files_read(secrets_home(machine), LAST_KEY_FILE, &last) && !buf_equal(&last, &now);
}

/* Records a digest of the key for the next start. If that fails, the old file is deleted, because
 * an outdated digest could make a revoked key valid again, and a missing one cannot. */
static void remember_key(const struct machine *machine)
{
    const struct disk *home = secrets_home(machine);
    SCOPED_BUF digest = {};
    add_digest(&digest, &machine->root_key);
    if (!files_write(home, LAST_KEY_FILE, &digest, FILE_PRIVATE))
        (void)unlinkat(home->fd, LAST_KEY_FILE, 0);
}

bool root_key_is_new(const struct machine *machine)
{
    return machine->root_key.name && (!files_exist(secrets_home(machine), LAST_KEY_FILE) ||
                                      has_operator_changed_key(machine));
}

/* Returns whether the store has replaced the key that this machine's last start had too. The mirror
 * must not get that key, because it would apply while a restored index awaits its repair. */
static bool is_superseded(const struct machine *machine, const struct buf *content)
{
    struct revision_line revision_line = {};
    SCOPED_BUF given = {};
    add_line(&given, &machine->root_key, "");
    revision_line_parse(&revision_line, buf_text(content));

    bool superseded = files_exist(secrets_home(machine), LAST_KEY_FILE) &&
                      !has_operator_changed_key(machine) && revision_line.count &&
                      !revision_line_has(&revision_line, buf_text(&given), ACCOUNT_SECRET);
    revision_line_free(&revision_line);
    return superseded;
}

bool root_key_write(struct machine *machine)
{
    struct root_key *key = &machine->root_key;
    struct membership *members = machine->members;
    if (!key->name)
        return true;

    /* A new machine's digest may be left over from another store. */
    if (members->ignores_root_key && !machine->is_new && has_operator_changed_key(machine))
        members->ignores_root_key = false;
    if (members->ignores_root_key)
        remember_key(machine);
    if (members->ignores_root_key || members->settings[SETTING_CREDENTIALS][0])
        return true;

    struct edited_file file;
    SCOPED_BUF why = {};
    bool ok = edited_file_open(&file, machine->paths.credentials, true, &why);
    bool waits = ok && (has_waiting_revocation(machine, &file.content) ||
                        is_superseded(machine, &file.content));
    if (ok && !waits) {
        ok = edit_accounts(key, ACCOUNT_ROOT_MARK, &file.content, &key->outcome, &why);
        if (ok && key->outcome.has_changed)
            ok = edited_file_replace(&file, &file.content, &why);
    }

    if (!ok)
        output_error("cannot save the root access key: %s", buf_text(&why));
    else if (machine->options->setup_only && waits)
        report_revoked(key);
    else if (machine->options->setup_only)
        report(key);
    edited_file_close(&file);
    return ok;
}

struct search {
    const char *name;
    struct buf *user, *secret;
    bool is_found;
};

static void search_account(void *arg, const struct account_line *line)
{
    struct search *search = arg;
    const char *name = account_name(line->account);
    bool is_root = search->name ? strcmp(name, search->name) == 0
                                : strcmp(line->comment, ACCOUNT_ROOT_MARK) == 0;
    if (!is_root)
        return;

    buf_clear(search->user);
    buf_adds(search->user, name);
    buf_clear(search->secret);
    buf_adds(search->secret, account_secret(line->account));
    search->is_found = true;
}

bool root_key_find(const struct buf *accounts, const char *name, struct buf *user,
                   struct buf *secret)
{
    struct search search = {name, user, secret, false};
    SCOPED_BUF why = {};
    (void)credentials_scan_eager(accounts, MIRROR_NAME, search_account, &search, &why);
    return search.is_found;
}

/* --- The store --- */

/* Edits the store's `accounts`, and replaces them with what the store has afterwards. */
static bool send_edit(struct machine *machine, const char *mark, struct buf *accounts,
                      struct root_key_outcome *outcome, struct buf *why)
{
    if (!edit_accounts(&machine->root_key, mark, accounts, outcome, why))
        return false;
    if (!outcome->has_changed)
        return true;
    return access_keys_merge(machine, accounts, why);
}

/* Compares the key with which the machine has joined to the store's `accounts`. If they differ, the
 * machine continues as if it had been given none. */
static bool compare_with_store(struct machine *machine, struct buf *accounts, struct buf *why)
{
    struct root_key *key = &machine->root_key;
    struct root_key_outcome outcome = {};
    if (!edit_accounts(key, ACCOUNT_ROOT_MARK, accounts, &outcome, why))
        return false;

    key->is_settled = true;
    machine->members->ignores_root_key = outcome.has_changed;
    if (!outcome.has_changed)
        return true;

    output_error("warning: %s and %s are ignored, because this machine has joined a store that "
                 "does not have that root access key. %s, or change them to give the store a new "
                 "one",
                 key->origin, key->secret_origin,
                 machine->memory.is_on ? "Keep them, because they open this machine's secrets"
                                       : "Remove them");
    key->name = NULL;
    return true;
}

/* The store applies an edit only to the accounts that nobody has changed since they were fetched,
 * so the result is checked by editing it again. If an edit leaves the store's revision as it was,
 * the store has ignored the key because it is revoked. The store accepts a revoked key only without
 * the root key's mark, as in an edit by hand. */
bool root_key_store(struct machine *machine, struct buf *why)
{
    struct root_key *key = &machine->root_key;
    if (key->is_settled)
        return true;

    SCOPED_BUF accounts = {};
    struct root_key_outcome again = {};
    bool ok = access_keys_merge(machine, &accounts, why);
    if (ok && machine->members->ignores_root_key)
        return compare_with_store(machine, &accounts, why);

    uint64_t revision = revision_line_number(buf_text(&accounts));
    if (ok)
        ok = send_edit(machine, ACCOUNT_ROOT_MARK, &accounts, &key->outcome, why);

    bool is_revoked =
        ok && key->outcome.has_changed && revision == revision_line_number(buf_text(&accounts));

    /* The operator has changed the key back on purpose, so send it without the mark first. The
     * store ignores even that if the key was revoked after a leak. */
    if (is_revoked && has_operator_changed_key(machine)) {
        ok = send_edit(machine, "", &accounts, &again, why) &&
             send_edit(machine, ACCOUNT_ROOT_MARK, &accounts, &again, why);
        is_revoked = ok && revision == revision_line_number(buf_text(&accounts));
    }

    if (ok)
        ok = edit_accounts(key, ACCOUNT_ROOT_MARK, &accounts, &again, why);
    key->is_settled = ok && (is_revoked || !again.has_changed);
    if (key->is_settled) {
        if (is_revoked)
            report_revoked(key);
        else
            report(key);
        remember_key(machine);
    } else if (ok) {
        buf_adds(why, "the access keys were changed at the same time");
    }
    return key->is_settled;
}
