/* Runs `larder offsite check`, which reads a copy against its list, and needs no store. */
#include "common/base/json.h"
#include "tools/larder/follow/rclone_trust.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/list/findings.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/offsite/past.h"
#include "tools/larder/offsite/saved_settings.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

/* Opens the TARGET `named`, or this machine's if that is NULL. */
static bool open_target(struct offsite_target *target, const char *named,
                        struct offsite_config *config)
{
    if (!offsite_config_load(config) || !rclone_trust_extend(local_config_ca()))
        return false;
    if (named || config->target.len)
        return offsite_target_open(target, named ? named : config->target.data);

    output_error("no copy is set up on this machine. Name the copy's directory or rclone remote, "
                 "as in 'larder offsite check /mnt/usb/copy'");
    return false;
}

static const char *why_no_list(const struct copy_audit *audit)
{
    if (audit->list.text == LIST_INVALID)
        return OFFSITE_LIST " in TARGET is corrupt. 'larder offsite run --once' makes a new list";
    if (*audit->target->store)
        return "it has no list yet. 'larder offsite run --once' makes one";
    return "TARGET has no list. Check that TARGET is right and mounted, and that 'larder offsite "
           "setup' has made the copy";
}

static bool check_files(struct copy_audit *audit, const struct offsite_config *config)
{
    if (!copy_audit_open(audit))
        return false;
    if (audit->list.text != LIST_VALID) {
        output_error("cannot check the copy, because %s", why_no_list(audit));
        return false;
    }

    if (!list_find_files(&audit->list, audit->target))
        return false;
    if (!copy_audit_find_absent(audit) || !copy_audit_read(audit))
        return false;

    progress_print("Found # intact file~.", &audit->intact);
    copy_audit_summarize(audit);
    if (findings_add(audit, config))
        say("If the store still has such an object, the job copies it again within a day. Earlier "
            "nights cannot be repaired.\n");
    else if (audit->corrupt)
        say("If the store still has such an object, delete its file from TARGET, and the job will "
            "copy it again. Earlier nights cannot be repaired.\n");
    return !audit->absent && !audit->corrupt;
}

static bool check_settings(const struct offsite_target *target)
{
    SCOPED_JSON *saved = NULL;
    if (!offsite_load_settings(target->path.data, &saved))
        return false;
    if (!saved)
        output_error(
            "the copy lacks the buckets' settings. 'larder offsite run --once' saves them");
    return saved != NULL;
}

int offsite_check(const struct offsite_options *options)
{
    uint64_t at_ms = 0;
    if (!offsite_parse_at(options->at, &at_ms))
        return EXIT_TROUBLE;
    if (options->from && options->argument) {
        output_error("offsite: 'check' reads a whole TARGET, so name only that");
        return EXIT_TROUBLE;
    }

    struct offsite_config config = {0};
    struct offsite_target target = {0};
    struct copy_audit audit = {.target = &target, .path = ""};
    bool good = open_target(&target, options->from ? options->from : options->argument, &config);
    if (good && options->at)
        good = offsite_go_back(&target, at_ms);
    if (good)
        good = check_files(&audit, &config);
    if (audit.list.text == LIST_VALID)
        good &= check_settings(&target);

    list_free(&audit.list);
    offsite_target_free(&target);
    offsite_config_free(&config);
    return good ? EXIT_OK : EXIT_FAILED;
}
