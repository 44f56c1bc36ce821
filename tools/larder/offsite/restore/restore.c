/*
 * Runs `larder offsite restore`, which changes no file of the copy.
 *
 * 1. source.c opens the chosen state. With --to, plain_tree.c does the rest.
 * 2. plan.c compares the state with the store, and key_plan.c decides on each key.
 * 3. plan_review.c prints the plan, which the user may have to confirm.
 * 4. execution.c closes and opens the buckets, and key_upload.c uploads each key.
 * 5. restore_store.c brings back the store's own settings, some of them before step 4, and its
 *    access keys.
 */
#include <signal.h>
#include <string.h>

#include "tools/larder/follow/rclone_trust.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/restore/execution.h"
#include "tools/larder/offsite/restore/held_states.h"
#include "tools/larder/offsite/restore/plain_tree.h"
#include "tools/larder/offsite/restore/restore_store.h"
#include "tools/larder/offsite/schedule.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/question.h"

struct restore {
    const struct offsite_options *options;
    struct offsite_config config;
    struct source source;
    struct offsite_store store;
    struct plan plan;
    struct restore_store own; /* The store's own settings, and its access keys. */
};

static bool check_options(const struct offsite_options *options)
{
    if (!options->to)
        return true;
    if (!*options->to) {
        output_error("--to needs the name of a directory");
        return false;
    }
    if (options->settings_only) {
        output_error("--to writes only objects, so it cannot be combined with --settings-only");
        return false;
    }
    return true;
}

/* A mirror that `larder follow` keeps would lose the objects that have not come back yet. */
static bool check_mirror_is_stopped(const struct restore *restore)
{
    if (restore->config.origin != OFFSITE_BY_HAND || restore->options->settings_only)
        return true;
    if (!offsite_is_running() && !offsite_is_scheduled())
        return true;

    output_error("cannot restore while this machine's mirror runs or is scheduled, because it "
                 "would delete the objects that have not come back yet. Stop it with 'systemctl "
                 "disable --now larder-offsite larder-offsite-nightly.timer', or end its process. "
                 "Enable it again when all objects are back");
    return false;
}

static bool connect_to_store(struct restore *restore)
{
    if (offsite_store_get_token(&restore->store, restore->options, true))
        return offsite_store_connect(&restore->store);

    if (restore->config.origin != OFFSITE_NONE)
        output_note("If the store is on another machine, pipe the output of 'larder offsite token "
                    "--restore' from there into this command.");
    return false;
}

static bool get_consent(const struct offsite_options *options)
{
    if (options->yes)
        return true;

    output_note("Check the plan, because whoever controls TARGET could have changed the copy.");
    if (question_ask_tty("Restore this?"))
        return true;
    output_error("nothing was restored, because the plan was not confirmed. If it is right, add "
                 "--yes");
    return false;
}

/* A takeover should wait for the access keys, because it lets the former store's nights expire. */
static void advise(const struct restore *restore, bool has_keys)
{
    bool is_everything = restore->source.path.len == 1 && !restore->options->settings_only;
    if (plan_is_for_other_store(&restore->plan) && is_everything && has_keys)
        say("If this store replaces the old one, continue the copy with 'larder offsite setup "
            "TARGET --take-over'.\n");

    const struct offsite_store *store = &restore->store;
    if (!store->owns_key && *store->token.access_key)
        say("The token can write to the store until it expires. To revoke it now, run 'larder key "
            "remove %s' there.\n",
            store->token.access_key);
}

/* Returns whether a user's policy may depend on the tags of the restored objects. */
static bool may_rely_on_tags(const struct restore *restore)
{
    const struct plan *plan = &restore->plan;
    bool lacks_tags = plan->outside.lacks_tags || restore->source.summary.counts[RESULT_NO_TAGS];
    for (size_t i = 0; i < plan->count; i++)
        lacks_tags |= plan->buckets[i]->lacks_tags;
    return !lacks_tags || restore->options->without_tags;
}

/* Says what the summary cannot count, and returns whether nothing was left out. */
static bool conclude(struct restore *restore)
{
    bool is_complete = source_conclude(&restore->source);
    if (restore->plan.has_refused_bucket)
        output_error("the restore leaves out the buckets that need encryption, as named above");
    return is_complete && !restore->plan.has_refused_bucket;
}

static bool carry_out(struct restore *restore)
{
    restore_store_begin(&restore->own);
    bool is_finished = plan_execute(&restore->plan);
    bool is_complete = summary_print(&restore->source.summary);
    is_complete &= conclude(restore);
    if (!is_finished) {
        output_error("the restore is not finished. To continue it, follow the advice above, or run "
                     "the same command again. "
                     "While a bucket is closed, the store's backup waits");
        if (restore->own.state != RETURN_NOTHING)
            output_note("The access keys cannot return until all buckets are open.");
        return false;
    }

    bool has_keys = restore_store_finish(&restore->own, may_rely_on_tags(restore));
    advise(restore, has_keys);
    return is_complete && has_keys;
}

static bool plan_own_part(struct restore *restore)
{
    struct chosen_state *chosen = &restore->source.chosen;
    restore->own = (struct restore_store){.options = restore->options,
                                          .store = &restore->store,
                                          .path = buf_text(&restore->source.path) + strlen("/"),
                                          .lacks_former_store = restore->source.lacks_former_store};
    if (!restore_store_plan(&restore->own, chosen))
        return false;

    restore_store_plan_ring(&restore->own, &restore->source);
    return output_flush();
}

static bool restore_into_store(struct restore *restore)
{
    /* A closed pipe must not kill the command before it has removed its access key. */
    (void)signal(SIGPIPE, SIG_IGN);

    const struct offsite_options *options = restore->options;
    if (!options->dry_run && !check_mirror_is_stopped(restore))
        return false;
    restore->source.chosen.present = restore->store.token.store;
    if (!connect_to_store(restore) || !source_open(&restore->source, &restore->config))
        return false;

    if (!held_states_check(&restore->source, restore->store.client) || !plan_make(&restore->plan))
        return false;
    enum plan_verdict verdict = plan_review(&restore->plan);
    if (verdict == PLAN_REFUSED || !plan_own_part(restore))
        return false;
    if (restore->own.state == RETURN_PLANNED)
        verdict = PLAN_NEEDS_CONSENT;

    if (options->dry_run) {
        bool is_complete = summary_end_dry_run(&restore->source.summary);
        is_complete &= conclude(restore);
        return is_complete;
    }
    if (verdict == PLAN_NEEDS_CONSENT && !get_consent(options))
        return false;
    return carry_out(restore);
}

static bool run(struct restore *restore)
{
    if (!offsite_config_load(&restore->config))
        return false;
    if (!restore->options->to)
        return restore_into_store(restore);

    /* Trust the store on this machine, because it may be TARGET. */
    local_config_discover();
    if (!rclone_trust_extend(local_config_ca()))
        return false;

    interrupt_watch();
    if (!source_open(&restore->source, &restore->config) ||
        !held_states_check(&restore->source, NULL))
        return false;
    return plain_tree_write(&restore->source);
}

int offsite_restore(const struct offsite_options *options)
{
    struct restore restore = {.options = options};
    restore.plan = (struct plan){.source = &restore.source, .store = &restore.store};

    int result = EXIT_TROUBLE;
    if (source_read_options(&restore.source, options) && check_options(options))
        result = run(&restore) ? EXIT_OK : EXIT_FAILED;

    restore_store_free(&restore.own);
    plan_free(&restore.plan);
    source_close(&restore.source);
    offsite_store_close(&restore.store);
    offsite_config_free(&restore.config);
    return result;
}
