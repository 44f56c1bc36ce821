/* Implements `larder offsite remove`. It does not change TARGET. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "tools/larder/api/client.h"
#include "tools/larder/api/offsite_reports.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/offsite/outcome.h"
#include "tools/larder/offsite/schedule.h"
#include "tools/larder/offsite/store.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

static bool forget(struct client *client, const char *name)
{
    SCOPED_BUF why = {};
    enum status st = offsite_forget(client, name, &why);
    if (st)
        output_error("%s", buf_text(&why));
    else
        say("The store no longer expects the copy '%s'.\n", name);
    return !st;
}

static bool remove_other_copy(const char *name)
{
    struct offsite_copies copies;
    SCOPED_BUF why = {};
    SCOPED_CLIENT *admin = offsite_admin_client();
    if (!admin)
        return false;
    if (!offsite_list(admin, &copies, &why) && !offsite_copies_find(&copies, name)) {
        output_error("the store knows no copy '%s'; 'larder status' lists the copies", name);
        return false;
    }

    if (!forget(admin, name))
        return false;
    say("To revoke its token, remove its access key 'offsite-...'; see 'larder key list'.\n");
    return true;
}

/* Renames the environment file of a copy that was set up by hand, if there is one. It is not
 * deleted, because the user has written it. */
static bool retire_file_by_hand(void)
{
    SCOPED_BUF from = {}, to = {};
    const char *old_path = offsite_config_path(OFFSITE_BY_HAND_FILE, &from);
    const char *new_path = offsite_config_path(OFFSITE_BY_HAND_FILE ".removed", &to);
    if (!rename(old_path, new_path) || errno == ENOENT)
        return true;
    output_file_error("cannot rename", buf_text(&from), strerror(errno));
    return false;
}

static bool remove_own_copy(struct offsite_config *config)
{
    if (config->origin == OFFSITE_NONE) {
        output_error("this machine has no copy. To make the store forget the copy of another "
                     "machine, run 'larder offsite remove NAME'");
        return false;
    }

    if (!offsite_disable() || !retire_file_by_hand())
        return false;

    /* Delete the configuration and the last outcome. */
    int lock = offsite_config_lock();
    bool is_deleted = offsite_config_delete(OFFSITE_CONFIG_FILE);
    offsite_config_unlock(lock);
    if (!is_deleted || !offsite_config_delete(OFFSITE_OUTCOME_FILE))
        return false;

    say("This machine no longer copies the store. The files in TARGET remain.\n");
    if (config->passphrase.len)
        say("This machine has forgotten their passphrase, which a restore needs.\n");
    if (config->origin == OFFSITE_BY_HAND)
        return true;

    struct offsite_store store = {};
    const char *name = buf_text(&config->name);
    if (!offsite_store_connect_saved(&store, &config->token) || !forget(store.client, name))
        say("If the store still exists, run 'larder offsite remove %s' there.\n", name);
    if (*store.token.access_key)
        say("To revoke the token, run 'larder key remove %s' in the store.\n",
            store.token.access_key);
    offsite_store_close(&store);
    return true;
}

int offsite_remove(const struct offsite_options *options)
{
    struct offsite_config config = {};
    const char *name = options->argument;
    bool ok = offsite_config_load(&config);
    bool is_own = !name || (*name && !strcmp(name, buf_text(&config.name)));
    if (ok && is_own)
        ok = remove_own_copy(&config);
    else if (ok)
        ok = remove_other_copy(name);

    offsite_config_free(&config);
    return ok ? EXIT_OK : EXIT_FAILED;
}
