/*
 * Implements `larder offsite setup`. It checks TARGET, writes the marker, saves the configuration,
 * and starts the first copy. After an interruption, each step can be repeated.
 */
#include "common/base/loop.h"
#include "tools/larder/api/offsite_reports.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/copy/copy.h"
#include "tools/larder/offsite/first_copy.h"
#include "tools/larder/offsite/mirror/old_nights.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/offsite/passphrase.h"
#include "tools/larder/offsite/store.h"
#include "tools/larder/offsite/target_checks.h"
#include "tools/larder/offsite/target_files.h"
#include "tools/larder/offsite/target_rules.h"
#include "tools/larder/server/network/network.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/typed_secret.h"

struct setup {
    const struct offsite_options *options;
    struct offsite_config config; /* Its origin and its token remain those of any earlier setup. */
    struct offsite_store store;
    struct offsite_target target;
    struct copy copy;      /* It is open only if TARGET already has larder's folder. */
    uint64_t keep_seconds; /* The value of --keep, if that was given. */
};

/* --- Checks --- */

/* Checks that a repeated setup keeps the passphrase. Otherwise, a second disk could get another
 * one, and the job could then no longer open the first disk. */
static bool check_same_passphrase(const struct offsite_config *config, const char *location)
{
    if (config->origin != OFFSITE_SET_UP ||
        !strcmp(passphrase_for(location), buf_text(&config->passphrase)))
        return true;

    output_error("this machine's copy %s. Omit --passphrase-file to continue it. For a new copy "
                 "with this passphrase, run 'larder offsite remove', and choose an empty TARGET",
                 config->passphrase.len ? "has another passphrase, which cannot be changed"
                                        : "is not encrypted, and cannot be encrypted afterwards");
    return false;
}

/* Checks that any copy that this machine already has is one of the whole store, and goes to the
 * same TARGET. */
static bool check_earlier_copy(const struct setup *setup)
{
    const struct offsite_config *config = &setup->config;
    SCOPED_BUF earlier = {}, wanted = {};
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
    return check_same_passphrase(config, wanted.data);
}

static bool examine_target(struct setup *setup)
{
    if (!offsite_target_open(&setup->target, setup->options->argument))
        return false;
    if (setup->target.has_reserved && !copy_open(&setup->copy, &setup->target))
        return false;

    const char *passphrase = passphrase_for(setup->target.location.data);
    if (!setup->target.has_reserved && !typed_secret_check(passphrase, "the passphrase"))
        return false;

    const struct target_check check = {.target = &setup->target,
                                       .store = &setup->store,
                                       .has_lists = setup->copy.catalog.count > 0,
                                       .is_set_up = setup->config.origin == OFFSITE_SET_UP,
                                       .takes_over = setup->options->take_over};
    return offsite_check_target(&check);
}

/* --- Changes --- */

static bool choose_job_id(struct offsite_config *config)
{
    if (*config->job || !durable_new_identity(config->job))
        return true;
    output_error("cannot generate an ID for the job: the kernel provides no random bytes");
    return false;
}

/* Makes TARGET a copy of this store, to which only this job may write. If TARGET is such a copy
 * already, the job keeps the marker up to date. */
static bool claim_target(struct setup *setup)
{
    const struct offsite_token *token = &setup->store.token;
    struct offsite_target *target = &setup->target;
    bool is_of_store = !strcmp(target->store, token->store);
    bool replaces_job = !target_rules_admit(target->job, setup->config.job);
    if (is_of_store && !replaces_job)
        return true;

    if (!offsite_target_create(target))
        return false;

    bool is_made_by_hand = !*target->store && !setup->copy.catalog.count && target->entries.len;
    target->is_mirror |= is_made_by_hand;
    memcpy(target->job, setup->config.job, sizeof target->job);
    bool needs_keys = *token->access_key || (is_of_store && target->needs_keys);
    if (!offsite_target_mark(target, token->store, needs_keys))
        return false;

    if (is_of_store)
        say("This job replaces an earlier job, which can no longer write to TARGET. If that job "
            "still\n"
            "exists, run 'larder offsite remove' on its machine. If you rotate disks, repeat this\n"
            "command with each disk.\n");
    return true;
}

/* Sets *seconds to the default period, which covers the nights of a mirror and of the catalog. */
static bool find_default_keep(const struct setup *setup, uint64_t *seconds)
{
    struct nights old_nights = {};
    bool is_listed = nights_list(&setup->target, &old_nights);
    *seconds = keep_default(&old_nights, loop_wall_ms());
    nights_free(&old_nights);

    const struct catalog *catalog = &setup->copy.catalog;
    for (size_t i = 0; i < catalog->count; i++) {
        if (!catalog_is_night(&catalog->entries[i]))
            continue;
        struct night night = night_of(catalog->entries[i].time_ms, true);
        uint64_t covering =
            keep_default(&(struct nights){.items = &night, .count = 1}, loop_wall_ms());
        if (covering > *seconds)
            *seconds = covering;
    }
    return is_listed;
}

/* Gives a machine's first setup the period and the schedule of the job that has made TARGET's
 * nights. */
static bool inherit_choices(struct setup *setup)
{
    struct offsite_config *config = &setup->config;
    struct list_head head = {};
    bool is_read = copy_read_last_head(&setup->copy, NULL, &head);
    bool has_choices = head.has_choices;
    config->nightly = head.is_nightly;
    config->keep_seconds = head.keep_seconds;
    head_free(&head);

    if (!is_read)
        return false;
    return has_choices ? true : find_default_keep(setup, &config->keep_seconds);
}

/* Only an option changes the choices of a copy that is already set up, because nights take space
 * and retain deleted objects. */
static bool choose_keep_and_schedule(struct setup *setup)
{
    struct offsite_config *config = &setup->config;
    if (config->origin != OFFSITE_SET_UP && !inherit_choices(setup))
        return false;

    if (setup->options->keep)
        config->keep_seconds = setup->keep_seconds;
    if (setup->options->nightly || setup->options->continuous)
        config->nightly = setup->options->nightly;
    return true;
}

/* Names a new copy after its host. If the store has that name already, this adds a number, because
 * a healthy copy would hide the failures of another with the same name. */
static void choose_default_name(struct setup *setup)
{
    char host[NETWORK_HOST_SIZE];
    network_host_name(host);
    const char *plain = offsite_name_is_valid(host) ? host : "offsite";
    struct buf *name = &setup->config.name;
    buf_adds(name, plain);
    if (setup->options->take_over)
        return;

    struct offsite_copies copies;
    SCOPED_BUF why = {};
    if (offsite_list(setup->store.client, &copies, &why)) {
        output_error("another copy may have the name '%s' too: %s", plain, buf_text(&why));
        return;
    }
    if (!offsite_copies_find(&copies, plain))
        return;

    for (unsigned number = 2; offsite_copies_find(&copies, buf_text(name)); number++) {
        buf_clear(name);
        buf_addf(name, "%.*s-%u", OFFSITE_NAME_MAX - (int)strlen("-99"), plain, number);
    }
    say("The store already expects a copy '%s', so this copy gets another name.\n"
        "If that copy no longer exists, run 'larder offsite remove %s' in the store.\n",
        plain, plain);
}

/* Chooses the copy's name, and makes the store expect the copy. A failure is only printed, because
 * a store that cannot do so yet must not prevent a backup. */
static void announce(struct setup *setup)
{
    struct offsite_config *config = &setup->config;
    const char *wanted = setup->options->name;
    SCOPED_BUF why = {};
    if (wanted && config->name.len && strcmp(wanted, config->name.data) != 0) {
        (void)offsite_forget(setup->store.client, config->name.data, &why);
        buf_clear(&config->name);
        buf_clear(&why);
    }

    if (!config->name.len && wanted)
        buf_adds(&config->name, wanted);
    else if (!config->name.len)
        choose_default_name(setup);

    if (offsite_register(setup->store.client, buf_text(&config->name),
                         config->nightly ? OFFSITE_NIGHTLY : OFFSITE_CONTINUOUS, &why))
        output_error("the store's status will not show this copy: %s", buf_text(&why));
}

static bool save(struct setup *setup)
{
    struct offsite_config *config = &setup->config;
    const struct offsite_token *old = &config->token, *token = &setup->store.token;
    const char *location = setup->target.location.data;

    buf_clear(&config->target);
    buf_adds(&config->target, location);
    buf_clear(&config->passphrase);
    buf_adds(&config->passphrase, passphrase_for(location));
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
    const struct offsite_config *config = &setup->config;
    say("The copy '%s' is set up to run %s.\n", buf_text(&config->name),
        config->nightly ? "every night at 03:00" : "continuously");
    if (config->keep_seconds)
        progress_print("TARGET keeps each night for # day~, so you can restore an earlier state.",
                       (const uint64_t[]){config->keep_seconds / KEEP_DAY_SECONDS});
    else
        say("TARGET keeps only the last two nights, so notice any damage before they expire.\n");
    say("The copy has all objects with their old versions, tags and locks, and the settings.\n"
        "'larder offsite status' shows whether it has the access keys too.\n");

    if (config->passphrase.len)
        say("TARGET is encrypted. A restore is impossible without the passphrase, so keep that in "
            "a\n"
            "safe place away from this machine.\n");
    if (!offsite_path_is_local(config->target.data))
        say("A restore needs rclone's configuration, so keep that in a safe place.\n");
    offsite_warn_of_shared_disk(&setup->target);
}

/* After a failure, names the access key of a piped token, which nothing else would remove. */
static void advise_revocation(const struct setup *setup)
{
    const struct offsite_token *token = &setup->store.token;
    bool is_piped = token->masters.len && *token->access_key && !setup->store.owns_key;
    if (is_piped && strcmp(token->access_key, setup->config.token.access_key) != 0)
        say("The token's access key is still valid. Unless you will use this token again, "
            "revoke it with\n'larder key remove %s' in the store.\n",
            token->access_key);
}

static bool configure(struct setup *setup)
{
    /* The token comes first, so that any later failure can name its access key. */
    if (!offsite_config_load(&setup->config) ||
        !offsite_store_get_token(&setup->store, setup->options, false))
        return false;
    if (!check_earlier_copy(setup))
        return false;
    offsite_config_note_environment(&setup->config);

    if (!choose_job_id(&setup->config) || !offsite_store_connect(&setup->store))
        return false;
    if (!examine_target(setup) || !claim_target(setup))
        return false;
    if (!choose_keep_and_schedule(setup) || !save(setup))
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

    if (options->nightly && options->continuous) {
        output_error("--nightly and --continuous contradict each other; use only one");
        return EXIT_TROUBLE;
    }

    struct setup setup = {.options = options};
    const char *why = options->keep ? keep_parse(options->keep, &setup.keep_seconds) : NULL;
    if (why) {
        output_error("--keep: '%s' %s. Give the days, as in 90d, or 0 for only two nights",
                     options->keep, why);
        return EXIT_TROUBLE;
    }

    bool is_configured = configure(&setup);
    if (!is_configured)
        advise_revocation(&setup);

    bool is_nightly = setup.config.nightly;
    copy_close(&setup.copy);
    offsite_target_free(&setup.target);
    offsite_store_close(&setup.store);
    offsite_config_free(&setup.config);

    if (!is_configured)
        return EXIT_FAILED;
    return offsite_make_first_copy(is_nightly) ? EXIT_OK : EXIT_FAILED;
}
