/* Connects `larder key` to a store, and falls back to the credentials file. */
#include "tools/larder/commands/keys/key_store.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/revision_line.h"
#include "common/access/secret.h"
#include "common/base/json.h"
#include "tools/larder/api/client.h"
#include "tools/larder/commands/keys/key_file.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/security/mirror.h"
#include "tools/larder/terminal/access_key.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/proxy.h"
#include "tools/larder/terminal/running_store.h"

/* --- Requests --- */

/* Makes the rest of the command work on the credentials file instead of the store. */
static void turn_to_file(struct key_command *key)
{
    client_free(key->client);
    key->client = NULL;
    buf_clear(&key->why);

    if (key->name && key_file_is_mirror(key->path))
        output_note("The store cannot be changed at present, so this command edits the credentials "
                    "file. Other machines get the change once the store accepts writes.");
    if (!key->name && key->is_partial)
        output_note("The store's access keys cannot be read at present, so this list shows only "
                    "this machine's credentials file.");
}

struct json *key_store_call(struct key_command *key, struct accounts_call call)
{
    call.retries = !key->path;
    struct json *json = accounts_call(key->client, &call, &key->why);
    if (call.was_unavailable && key->path)
        turn_to_file(key);
    return json;
}

static bool post(void *client, const char *path, const char *body, struct buf *response)
{
    size_t len;
    if (client_post(client, path, body) || client_status(client) != 200)
        return false;

    buf_adds(response, client_body(client, &len));
    return true;
}

/* Only a file with a revision line is surely a mirror. */
void key_store_exchange_file(const struct key_command *key)
{
    struct mirror mirror = {.path = key->path, .post = post, .arg = key->client};
    if (key->path && secret_is_set() && mirror_read(&mirror)) {
        mirror.source = key_file_is_mirror(key->path) ? SOURCE_MIRROR : SOURCE_IMPORT;
        if (mirror.source == SOURCE_IMPORT || revision_line_number(buf_text(&mirror.content)))
            (void)mirror_exchange(&mirror);
    }
    mirror_free(&mirror);
}

void key_store_exchange_mirror(struct key_command *key)
{
    if (key->is_local && local_config_accounts() && key_file_is_mirror(local_config_accounts()))
        key->path = local_config_accounts();
    key_store_exchange_file(key);
}

/* Warns if the operator's own credentials file has a line for this access key. That file is never
 * written, so it may keep a secret key that has been revoked. */
static void warn_of_own_line(const struct key_command *key)
{
    struct mirror own = {.path = key->path};
    struct account_table table = {};
    bool has_own_file = key->path && !key_file_is_mirror(key->path);
    if (has_own_file && mirror_read(&own) &&
        !account_merge(&table, &own.content, SOURCE_SEPARATE, &own.why) &&
        account_table_line(&table, key->name))
        output_note("Your own credentials file still has the old line of this access key. Delete "
                    "or change it too, because that file applies while the stored access keys "
                    "cannot be read.");
    account_table_free(&table);
    mirror_free(&own);
}

bool key_store_names_gains(const struct key_command *key)
{
    if (!key->update && !key->rotate)
        return key->is_anonymous;
    if (key->status && strcmp(key->status, STATUS_ENABLED) == 0)
        return true;
    return key->wanted.permissions || key->wanted.prefixes.len || key->policies.count ||
           key->groups.count || key->expires;
}

/* Explains why the preview has withheld a change. If the preview has failed, a plain request finds
 * the cause, and turns to the file if the store is unavailable. */
static void explain_withheld(struct key_command *key)
{
    if (key->preview.has_failed) {
        SCOPED_JSON *state = key_store_call(key, (struct accounts_call){.query = "revision"});
        if (!state)
            return;
    }

    buf_addf(&key->why, "'%s' was not changed, because ", key->name);
    preview_explain_withheld(&key->why, &key->preview, "it");
}

bool key_store_change(struct key_command *key, enum account_action action)
{
    const struct account_change change = {.action = action,
                                          .name = key->name,
                                          .wanted = &key->wanted,
                                          .generated =
                                              key->wanted.secret.len && !key->import_secret,
                                          .force = key->force};
    struct accounts_call call = {.retries = !key->path, .warning = &key->warning};
    if (action != ACCOUNT_REMOVE && key_store_names_gains(key))
        call.preview = &key->preview;

    /* Policies and groups replace the former limits, without naming the buckets that they open. */
    bool replaces_limits = key->policies.count || key->groups.count;
    if (action == ACCOUNT_UPDATE && replaces_limits && !key->force)
        key->preview.withhold = WITHHOLD_IF_LIMIT_DROPS;

    bool ok = accounts_apply(key->client, &change, &call, &key->after.account, &key->why);
    if (key->preview.was_withheld)
        explain_withheld(key);
    else if (call.was_unavailable && key->path)
        turn_to_file(key);

    if (ok) {
        key_store_exchange_file(key);
        warn_of_own_line(key);
    }
    return ok;
}

bool key_store_check_is_everywhere(struct key_command *key)
{
    if (key->client || !key->is_partial)
        return true;
    buf_addf(&key->why,
             "the store cannot be changed from here at present, so other machines still accept "
             "'%s' as it was. Only %s has the change, which the store receives once this machine "
             "can write to it. Repeat the command on a machine that can, or confirm the change "
             "later with 'larder key list'",
             key->name, key->path);
    return false;
}

/* --- Choosing between the store and a file. These functions return an exit status. --- */

static int usage(const char *why)
{
    (void)key_command_refuse(why);
    return EXIT_TROUBLE;
}

/* Connects to the master. Fails if the command has nothing with which to sign its requests. */
static int connect_to(struct key_command *key, const char *master)
{
    if (!arguments_connect(master, key->ca, key->secret))
        return EXIT_TROUBLE;

    bool can_sign = secret_is_set() || access_key_is_set();
    key->is_local = local_config_lists(master);
    if (!can_sign && key->is_local && local_config_disk() && !local_config_secret())
        return usage("the store has no access keys or policies yet. "
                     "First run 'larder key add admin --permissions keys'");
    if (!can_sign && strcmp(key->verb, "end-sessions") == 0)
        return usage("a master accepts this command only with an access key that has the admin "
                     "permission. Set LARDER_ACCESS_KEY and LARDER_SECRET_KEY, or use --store DIR");
    if (!can_sign)
        return usage(
            "a master accepts this command only with an access key that has the keys "
            "permission. Set LARDER_ACCESS_KEY and LARDER_SECRET_KEY, or name a local file "
            "with --file FILE or --store DIR");

    key->client = client_new(master);
    return key->client ? EXIT_OK : EXIT_TROUBLE;
}

/* Returns true unless the local record of `larder server` shows that this is the only machine. */
static bool has_other_machines(void)
{
    char self[IDENTITY_SIZE + 1];
    const char *why;
    SCOPED_BUF path = {}, text = {};
    buf_addf(&path, "%s/" RECORD_FILE, local_config_disk());
    struct membership *members = NULL;
    if (durable_read(AT_FDCWD, buf_text(&path), &text) == ST_OK)
        members = membership_parse(buf_text(&text), text.len, self, &why);

    bool has_others = !members || (members->roster ? members->roster->count > 1 : members->joined);
    membership_free(members);
    return has_others;
}

/* Connects to the store on this machine if possible. The file is used instead if the store is open
 * or stopped, or if its master was started separately. */
static int try_local_store(struct key_command *key)
{
    if (!local_config_secret())
        return EXIT_OK;

    key->is_partial = local_config_disk() && has_other_machines();
    if (!arguments_connect(local_config_master(), key->ca, key->secret))
        return EXIT_TROUBLE;

    bool is_old = false;
    if (secret_is_set() || access_key_is_set())
        key->client = client_new_unless_old(local_config_master(), &is_old);
    if (is_old)
        return EXIT_TROUBLE;

    SCOPED_JSON *state = NULL;
    if (key->client)
        state = key_store_call(key, (struct accounts_call){.query = "revision"});
    if (key->client && json_bool(json_member(state, "separate_file"), true))
        turn_to_file(key);
    if (key->client)
        key_store_exchange_file(key);
    return EXIT_OK;
}

/* Loads the configuration of the store in the directory `store`. If that is not given, it loads the
 * package's, or otherwise that of the store which the other commands reach without options. */
static bool load_local_store(struct key_command *key, const char *store, bool names_master)
{
    key->used_store = store;
    if (store && *store)
        return local_config_load_store(store);

    local_config_discover();
    if (local_config_master() || names_master)
        return true;

    if (!proxy_setup(NULL))
        return false;
    if (proxy_is_used() || !running_store_find(&key->found_store))
        return true;
    key->used_store = buf_text(&key->found_store);
    return local_config_load_store(key->used_store);
}

int key_store_choose(struct key_command *key, bool needs_store)
{
    key->path = key->file ? key->file : key->default_file;
    if (!!key->path + !!key->store + !!key->master > 1)
        return usage("--file, --store and --master each select the access keys; use only one");

    if (key->path && needs_store) {
        buf_addf(&key->why, "'%s' applies to a store, not to a file", key->verb);
        return usage(buf_text(&key->why));
    }
    if (key->path)
        return *key->path ? EXIT_OK : usage("--credentials is empty");
    if (key->master)
        return connect_to(key, key->master);

    const char *store = key->store ? key->store : getenv("LARDER_STORE");
    const char *master = key->store ? NULL : getenv("LARDER_MASTER");
    if (!load_local_store(key, store, master && *master))
        return EXIT_TROUBLE;

    const char *local = local_config_master();
    if (master && *master && !local_config_lists(master)) {
        key->used_store = NULL;
        return connect_to(key, master);
    }
    if (local && (needs_store || !local_config_accounts()))
        return connect_to(key, local);

    key->path = local_config_accounts();
    if (key->path && local_config_is_locked(key->path)) {
        output_error("key: cannot read the access keys. " LOCAL_CONFIG_LOCKED);
        return EXIT_TROUBLE;
    }
    if (key->path)
        return try_local_store(key);
    return usage("no credentials file is configured on this machine. If 'larder server' runs the "
                 "store here, name one of its directories with --store DIR. Otherwise name a "
                 "master with --master URL, or a file with --file FILE");
}
