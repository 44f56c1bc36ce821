/* Implements `larder offsite status`, which checks this machine's copy, and lists the store's. */
#include <string.h>

#include "tools/larder/api/client.h"
#include "tools/larder/api/offsite_reports.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/offsite/schedule.h"
#include "tools/larder/offsite/store.h"
#include "tools/larder/offsite/target.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

/* Lists the copies, and returns whether the named copy is up to date. If `name` is NULL, there must
 * be a copy, and all must be up to date. */
static bool list_copies(struct client *client, const char *name)
{
    struct offsite_copies copies;
    SCOPED_BUF text = BUF_INIT;
    if (offsite_list(client, &copies, &text)) {
        output_error("%s", buf_text(&text));
        return false;
    }

    bool is_known = name ? offsite_copies_find(&copies, name) != NULL : copies.count > 0;
    bool is_current = is_known;
    for (const struct offsite_copy *copy = copies.list; copy < copies.list + copies.count; copy++) {
        buf_clear(&text);
        offsite_describe(&text, copy);
        say("The copy %s.\n", buf_text(&text));
        if (!name || !strcmp(name, copy->name))
            is_current &= copy->last_success && !copy->overdue;
    }

    if (!is_known)
        say(name ? "The store has no record of this copy.\n"
                 : "The store knows of no copy. Create one with 'larder offsite setup TARGET'.\n");
    return is_current;
}

/* Prints the state of the copy that was set up on this machine, and returns whether all is well. */
static bool check_own_copy(struct offsite_config *config)
{
    /* Omit a remote's parameters, which follow a comma, because they may contain secrets. */
    const char *target = buf_text(&config->target);
    size_t shown = offsite_path_is_local(target) ? strlen(target) : strcspn(target, ",");
    bool is_running = offsite_is_running();
    say("Name:     %s\nStore:    %s\nTarget:   %.*s\nSchedule: %s, %s\n", buf_text(&config->name),
        buf_text(&config->token.masters), (int)shown, target,
        config->nightly ? "nightly" : "continuous", is_running ? "copying" : "not copying now");
    if (offsite_has_units())
        say("Log:      journalctl -t larder-offsite\n");
    (void)!output_flush();

    struct offsite_store store = {0};
    bool is_well = is_running || config->nightly;
    if (!is_well)
        output_error("the continuous copy is not at work. Either '%s' is stopped, or it is waiting "
                     "to retry after an error",
                     offsite_has_units() ? "larder-offsite.service" : "larder offsite run");
    is_well &= offsite_check_not_paused();

    if (offsite_store_connect_saved(&store, &config->token))
        is_well &= list_copies(store.client, buf_text(&config->name));
    else
        is_well = false;
    is_well &= offsite_target_check_marker(target, store.token.store);

    offsite_store_close(&store);
    return is_well;
}

/*
 * Returns whether this machine's copy is in order or, if it has none, all copies of the store are.
 * With `names_store`, the user has named a store, so this machine's copy is ignored.
 */
static bool check(struct offsite_config *config, bool names_store)
{
    if (!names_store && !offsite_config_load(config))
        return false;
    if (config->origin == OFFSITE_SET_UP)
        return check_own_copy(config);
    if (config->origin == OFFSITE_BY_HAND) {
        output_error("this machine's copy was set up by hand, so the store does not know its age. "
                     "To change that, run 'larder offsite setup TARGET --take-over'");
        return false;
    }

    SCOPED_CLIENT *admin = offsite_admin_client();
    if (!admin)
        return false;
    return list_copies(admin, NULL);
}

int offsite_status(const struct offsite_options *options)
{
    struct offsite_config config = {0};
    bool is_well = check(&config, options->local);
    offsite_config_free(&config);
    return is_well ? EXIT_OK : EXIT_FAILED;
}
