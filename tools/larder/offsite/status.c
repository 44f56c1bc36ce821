/* Implements `larder offsite status`, which checks this machine's copy, and lists the store's. */
#include <stdlib.h>
#include <string.h>

#include "tools/larder/api/client.h"
#include "tools/larder/api/offsite_reports.h"
#include "tools/larder/follow/rclone_trust.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/copy/night_rules.h"
#include "tools/larder/offsite/folder.h"
#include "tools/larder/offsite/job/findings.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/offsite/outcome.h"
#include "tools/larder/offsite/schedule.h"
#include "tools/larder/offsite/status_nights.h"
#include "tools/larder/offsite/store.h"
#include "tools/larder/offsite/target.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

/* Lists the copies, and returns whether the named copy is up to date. If `name` is NULL, there must
 * be a copy, and all must be up to date. */
static bool list_copies(struct client *client, const char *name)
{
    struct offsite_copies copies;
    SCOPED_BUF text = {};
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
            is_current &= copy->last_success && !copy->overdue && !copy->failing;
    }

    if (!is_known)
        say(name ? "The store has no record of this copy, as after a rebuild of its index. The "
                   "next\n"
                   "attempt adds it. For a nightly copy, run 'larder offsite run --once' now.\n"
                 : "The store knows of no copy. Create one with 'larder offsite setup TARGET'.\n");
    return is_current;
}

/* Prints the outcome of the last attempt, and returns false if that has failed. */
static bool check_last_attempt(const struct offsite_outcome *outcome, bool is_running)
{
    struct night ended = night_of(outcome->time_ms, true);
    bool was_cut_off = outcome->is_pending && !is_running;

    if (outcome->state == OUTCOME_FAILED)
        say("Result:   FAILED at %s\n", ended.name);
    else if (was_cut_off)
        say("Result:   FAILED, because the last attempt was cut off\n");
    else if (outcome->state == OUTCOME_COMPLETE)
        say("Result:   complete at %s\n", ended.name);
    else if (outcome->state == OUTCOME_AWAITED)
        progress_print("Result:   none yet; the first copy has # object~ so far", &outcome->copied);

    offsite_outcome_print_messages(outcome);
    return outcome->state != OUTCOME_FAILED && !was_cut_off;
}

/* Checks that something will make the next copy, as far as this machine can know. */
static bool check_schedule(bool nightly, bool is_running)
{
    bool has_units = offsite_has_units();
    if (!nightly && !is_running && !(has_units && offsite_is_unit_at_work(false))) {
        const char *command = offsite_is_supervised() ? "larder server" : "larder offsite run";
        output_error("the continuous copy is not at work. Either '%s' is stopped, or it is waiting "
                     "to retry after an error",
                     has_units ? "larder-offsite.service" : command);
        return false;
    }

    /* This is no failure, because cron or a udev rule may start the copy instead. */
    if (nightly && has_units && offsite_is_timer_stopped())
        output_note("The nightly timer is stopped. Unless something else starts the copy, run\n"
                    "'systemctl enable --now larder-offsite-nightly.timer'.");
    return true;
}

static bool check_findings(const struct offsite_target *target)
{
    uint64_t passed_ms = findings_passed_check_ms(target);
    if (passed_ms)
        say("A check of the whole copy last passed at %s.\n", night_of(passed_ms, true).name);
    else
        say("No check has passed on this machine yet. To read the whole copy, run: larder offsite "
            "check\n");

    SCOPED_BUF tags = {};
    findings_read(target, &tags);
    if (tags.len)
        output_error("a check has found corrupt files in the copy, or missing ones. The next night "
                     "repairs them if the store still has the objects. Otherwise, they are lost, "
                     "and 'larder offsite check' names them until their nights expire");
    return !tags.len;
}

static bool check_target(const struct offsite_config *config, const char *store)
{
    struct offsite_target target = {};
    bool is_well = offsite_target_open(&target, buf_text(&config->target)) &&
                   offsite_target_check_store(&target, store);
    if (is_well) {
        is_well = offsite_show_nights(&target, config->keep_seconds);
        is_well &= check_findings(&target);
        is_well &= offsite_target_admit_job(&target, config->job);
    }
    offsite_target_free(&target);
    return is_well;
}

/* Prints the state of the copy that was set up on this machine, and returns whether all is well. */
static bool check_own_copy(struct offsite_config *config)
{
    /* Omit a remote's parameters, which follow a comma, because they may contain secrets. */
    const char *target = buf_text(&config->target);
    size_t shown = offsite_path_is_local(target) ? strlen(target) : strcspn(target, ",");

    /* Check the lock twice, so that an attempt that begins or ends now does not seem cut off. */
    struct offsite_outcome outcome = {};
    bool is_running = offsite_is_running();
    offsite_outcome_load(&outcome);
    is_running |= offsite_is_running();

    say("Name:     %s\nStore:    %s\nTarget:   %.*s\nSchedule: %s, %s\n", buf_text(&config->name),
        buf_text(&config->token.masters), (int)shown, target,
        config->nightly ? "nightly" : "continuous", is_running ? "copying" : "not copying now");
    if (*config->token.access_key)
        say("Token:    access key %s\n", config->token.access_key);
    if (offsite_has_units())
        say("Log:      journalctl -t larder-offsite\n");
    else if (offsite_is_supervised())
        say("Log:      the lines with [offsite] in the log of 'larder server'\n");

    bool is_well = check_last_attempt(&outcome, is_running);
    offsite_outcome_free(&outcome);
    if (!is_well && config->nightly && !is_running)
        say("When you have corrected the cause, try again with 'larder offsite run --once'.\n");

    is_well &= check_schedule(config->nightly, is_running);

    struct offsite_store store = {};
    if (offsite_store_connect_saved(&store, &config->token)) {
        is_well &= list_copies(store.client, buf_text(&config->name));
    } else {
        output_note("If the store is on this machine, the job's next attempt renews an outdated "
                    "token. For a\n"
                    "nightly copy, try 'larder offsite run --once' first.");
        is_well = false;
        (void)rclone_trust_extend(local_config_ca());
    }
    is_well &= check_target(config, store.token.store);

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
    struct offsite_config config = {};

    /* The copy that `larder server` runs belongs to the store that --store names. */
    bool names_servers_store = !getenv("LARDER_MASTER") && offsite_is_supervised();
    bool is_well = check(&config, options->local && !names_servers_store);
    offsite_config_free(&config);
    return is_well ? EXIT_OK : EXIT_FAILED;
}
