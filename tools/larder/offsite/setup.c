/*
 * Implements `larder offsite setup`. It checks TARGET, writes the marker, saves the configuration,
 * and starts the first copy. After an interruption, each step can be repeated.
 */
#include <errno.h>
#include <sys/xattr.h>

#include "common/base/loop.h"
#include "tools/larder/api/offsite_reports.h"
#include "tools/larder/follow/follow_history.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/first_copy.h"
#include "tools/larder/offsite/nights/nights.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/offsite/schedule.h"
#include "tools/larder/offsite/store.h"
#include "tools/larder/offsite/target_checks.h"
#include "tools/larder/server/network/network.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

struct setup {
    const struct offsite_options *options;
    struct offsite_config config; /* Its origin and its token remain those of any earlier setup. */
    struct offsite_store store;
    struct offsite_target target;
    uint64_t keep_seconds; /* The value of --keep, if that was given. */
};

/* --- Checks --- */

/*
 * Checks that any copy that this machine already has is one of the whole store, goes to the same
 * TARGET, and is not paused.
 */
static bool check_earlier_copy(const struct setup *setup)
{
    const struct offsite_config *config = &setup->config;
    SCOPED_BUF earlier = BUF_INIT, wanted = BUF_INIT;
    if (!offsite_target_normalize(setup->options->argument, &wanted))
        return false;
    if (config->origin == OFFSITE_NONE)
        return true;

    if (!offsite_target_normalize(buf_text(&config->target), &earlier) ||
        !buf_equal(&earlier, &wanted)) {
        output_error("this machine already copies to another TARGET, and can run only one copy. "
                     "To give that copy up, run 'larder offsite remove'");
        return false;
    }

    /*
     * A copy that was set up by hand has a path after the colon if it covers only part of the
     * store.
     */
    const char *colon = strrchr(buf_text(&config->source), ':');
    if (colon && colon[strspn(colon, ":/")]) {
        output_error(
            "cannot take over this machine's copy, because it has only a part of the store. "
            "Run 'larder offsite remove', and choose an empty TARGET");
        return false;
    }
    return offsite_check_not_paused();
}

/* --- Changes --- */

/* Writes the marker, unless it is right already. If it named another store, follow's history is
 * marked as doubtful, because that proves nothing about the files that are there now. */
static bool claim_target(struct setup *setup)
{
    const struct offsite_token *token = &setup->store.token;
    struct offsite_target *target = &setup->target;

    if (*target->store && strcmp(target->store, token->store) != 0) {
        struct follow_history history = {0};
        SCOPED_BUF prefix = BUF_INIT;
        buf_addc(&prefix, '/');
        bool is_open = follow_history_open(&history, token->masters.data, &prefix,
                                           target->path.data, target->id);
        if (is_open)
            follow_history_doubt(&history);
        follow_history_close(&history);
        if (!is_open)
            return false;
    }
    return offsite_target_mark(target, token->store, *token->access_key != '\0');
}

static bool lacks_attributes(const char *base)
{
    return offsite_path_is_local(base) && getxattr(base, "user.larder", NULL, 0) < 0 &&
           errno == ENOTSUP;
}

/* Decides how long nights are kept. Only --keep changes that for a copy that is already set up,
 * because nights take space and retain deleted objects. */
static bool choose_keep(struct setup *setup)
{
    struct offsite_config *config = &setup->config;
    bool can_keep = nights_are_possible(&setup->target);

    if (setup->options->keep) {
        config->keep_seconds = setup->keep_seconds;
    } else if (config->origin != OFFSITE_SET_UP && can_keep) {
        struct nights nights = {0};
        bool is_listed = nights_list(&setup->target, &nights);
        config->keep_seconds = keep_default(&nights, loop_wall_ms());
        nights_free(&nights);
        return is_listed;
    }

    if (can_keep || !config->keep_seconds)
        return true;
    output_error("TARGET cannot keep nights, because that needs a disk of this machine with hard "
                 "links. %s, and use --keep 0",
                 offsite_path_is_local(setup->target.base.data)
                     ? "Format the disk with ext4, or do without earlier states"
                     : "Turn on versioning in TARGET instead");
    return false;
}

/* Chooses the copy's name, and makes the store expect the copy. A failure is only printed, because
 * a store that cannot do so yet must not prevent a backup. */
static void announce(struct setup *setup)
{
    struct offsite_config *config = &setup->config;
    const char *wanted = setup->options->name;
    SCOPED_BUF why = BUF_INIT;
    if (wanted && config->name.len && strcmp(wanted, config->name.data) != 0) {
        (void)!offsite_forget(setup->store.client, config->name.data, &why);
        buf_clear(&config->name);
        buf_clear(&why);
    }

    char host[NETWORK_HOST_SIZE];
    network_host_name(host);
    if (!wanted)
        wanted = offsite_name_is_valid(host) ? host : "offsite";
    if (!config->name.len)
        buf_adds(&config->name, wanted);

    if (offsite_register(setup->store.client, buf_text(&config->name),
                         config->nightly ? OFFSITE_NIGHTLY : OFFSITE_CONTINUOUS, &why))
        output_error("the store's status will not show this copy: %s", buf_text(&why));
}

static bool save(struct setup *setup)
{
    struct offsite_config *config = &setup->config;
    const struct offsite_token *old = &config->token, *token = &setup->store.token;
    config->nightly = setup->options->nightly;
    buf_clear(&config->target);
    buf_adds(&config->target, setup->target.path.data);
    announce(setup);

    int lock = offsite_config_lock();
    bool is_saved = offsite_config_save(config, token);
    offsite_config_unlock(lock);
    if (!is_saved)
        return false;

    bool replaces_key = *old->access_key && !strcmp(old->store, token->store) &&
                        strcmp(old->access_key, token->access_key) != 0;
    if (replaces_key && setup->store.owns_key)
        offsite_remove_local_key(old->access_key);
    else if (replaces_key)
        say("To revoke the previous token, run 'larder key remove %s' in the store.\n",
            old->access_key);

    /* The saved token needs its access key, so closing the store must not remove that. */
    setup->store.owns_key = false;
    return true;
}

static void explain(const struct setup *setup)
{
    static const char *const versions[] = {
        [OFFSITE_VERSIONS_KEPT] = "TARGET keeps old versions, so you can restore an earlier state.",
        [OFFSITE_VERSIONS_NONE] = "TARGET keeps no old versions, so a deletion or an overwrite "
                                  "reaches the copy for good.",
        [OFFSITE_VERSIONS_UNKNOWN] =
            "larder cannot tell whether TARGET keeps old versions. If it "
            "does not, a deletion or an\noverwrite reaches the copy for good."};

    const struct offsite_config *config = &setup->config;
    say("The copy '%s' is set up to run %s.\n", buf_text(&config->name),
        config->nightly ? "every night at 03:00" : "continuously");
    if (config->keep_seconds)
        progress_print("TARGET keeps each night for # day~, so you can restore an earlier state.",
                       (const uint64_t[]){config->keep_seconds / KEEP_DAY_SECONDS});
    else
        say("%s\n", versions[offsite_target_versions(&setup->target)]);
    say("It has the current objects and the buckets' settings, but no old versions, tags or "
        "locks.\n"
        "It has no access keys either. Save those in the store with 'larder key export FILE'.\n");

    if (lacks_attributes(setup->target.base.data))
        say("TARGET's file system has no extended attributes, so the copy lacks the objects'\n"
            "Content-Type and user metadata, and cannot hold encrypted objects.\n");
    if (!offsite_path_is_local(setup->target.path.data))
        say("A restore needs rclone's configuration, so keep that in a safe place too.\n");
}

static bool configure(struct setup *setup)
{
    if (!offsite_config_load(&setup->config) || !check_earlier_copy(setup))
        return false;
    offsite_config_note_environment(&setup->config);

    if (!offsite_store_get_token(&setup->store, setup->options, false) ||
        !offsite_store_connect(&setup->store))
        return false;
    if (!offsite_target_open(&setup->target, setup->options->argument))
        return false;

    const struct target_check check = {.target = &setup->target,
                                       .store = &setup->store,
                                       .is_set_up = setup->config.origin == OFFSITE_SET_UP,
                                       .takes_over = setup->options->take_over};
    if (!offsite_check_target(&check))
        return false;

    if (!claim_target(setup) || !offsite_check_case(&setup->target.path))
        return false;
    if (!choose_keep(setup) || !save(setup))
        return false;
    explain(setup);
    return true;
}

int offsite_setup(const struct offsite_options *options)
{
    if (options->name && !offsite_name_is_valid(options->name)) {
        output_error("--name: " OFFSITE_NAME_RULE);
        return EXIT_TROUBLE;
    }

    struct setup setup = {.options = options};
    const char *why = options->keep ? keep_parse(options->keep, &setup.keep_seconds) : NULL;
    if (why) {
        output_error("--keep: '%s' %s. Give the days, as in 90d, or 0 to add no nights",
                     options->keep, why);
        return EXIT_TROUBLE;
    }

    bool is_configured = configure(&setup);
    offsite_target_free(&setup.target);
    offsite_store_close(&setup.store);
    offsite_config_free(&setup.config);

    if (!is_configured)
        return EXIT_FAILED;
    return offsite_make_first_copy(options->nightly) ? EXIT_OK : EXIT_FAILED;
}
