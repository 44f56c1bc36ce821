/* Runs `larder offsite check`, which reads each file that the copy needs, and needs no store. */
#include "tools/larder/follow/rclone_trust.h"
#include "tools/larder/offsite/chosen_state.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/file_check.h"
#include "tools/larder/offsite/job/findings.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

struct check {
    struct chosen_state chosen;
    struct file_check files;
};

/* With --at, only the chosen state matters. */
static bool check_files(struct check *check)
{
    struct chosen_state *chosen = &check->chosen;
    struct file_check *files = &check->files;
    files->copy = &chosen->copy;
    files->is_mirror = chosen->is_mirror;
    files->batch.progress = progress_new("checking", "files", 0);

    bool is_finished = file_check_state(files, &chosen->state);
    if (is_finished && !chosen->at_ms && !chosen->is_mirror)
        is_finished = file_check_earlier_states(files, NULL, NULL);
    progress_free(files->batch.progress);
    return is_finished;
}

/* --- The result --- */

/* Reports what the state lacks apart from files, and returns whether it lacks nothing. */
static bool check_state(const struct chosen_state *chosen)
{
    const struct state *state = &chosen->state;
    const char *fault = NULL;
    if (state->has_gap)
        fault = "a list of the copy is corrupt or missing, as named above";
    else if (!chosen->is_mirror && !state->night.number)
        fault = "the first copy had not finished by then, so it lacks some objects";
    else if (!state->buckets)
        fault = "the copy lacks the buckets' settings";

    if (fault)
        output_error("%s. 'larder offsite run --once' makes a new night", fault);
    return !fault;
}

/* Tells this machine's job about the bad files, and says what will become of them. */
static void report_findings(const struct check *check)
{
    const struct file_check *files = &check->files;
    if (findings_add(&check->chosen.target, &files->bad_tags))
        say("If the store still has that version of an object, the job copies it again within a "
            "day.\n");
    else if (files->corrupt)
        say("If the store still has that version of an object, delete its file from TARGET, and "
            "the job will copy it again.\n");
}

/* Checks the TARGET `named`, or this machine's if that is NULL. */
static bool run(struct check *check, const char *named, struct offsite_config *config)
{
    if (!offsite_config_load(config) || !rclone_trust_extend(local_config_ca()))
        return false;
    if (!named && !config->target.len) {
        output_error("no copy is set up on this machine. Name the copy's directory or rclone "
                     "remote, as in 'larder offsite check /mnt/usb/copy'");
        return false;
    }

    interrupt_watch();
    if (!chosen_state_open(&check->chosen, named ? named : config->target.data))
        return false;
    if (!check_files(check))
        return false;

    progress_print("Found # intact file~.", &check->files.intact);
    bool good = file_check_summarize(&check->files);
    report_findings(check);
    good &= check_state(&check->chosen);
    if (good && !check->chosen.at_ms)
        findings_note_passed_check(&check->chosen.target);
    return good;
}

int offsite_check(const struct offsite_options *options)
{
    struct check check = {.chosen.is_for_check = true};
    if (!chosen_state_parse_at(&check.chosen, options->at))
        return EXIT_TROUBLE;
    if (options->from && options->argument) {
        output_error("offsite: 'check' reads a whole TARGET, so name only that");
        return EXIT_TROUBLE;
    }

    struct offsite_config config = {};
    bool good = run(&check, options->from ? options->from : options->argument, &config);
    if (!good && interrupt_seen())
        output_error("the check is incomplete, because it was interrupted");
    good &= output_flush();

    file_check_free(&check.files);
    chosen_state_close(&check.chosen);
    offsite_config_free(&config);
    return good ? EXIT_OK : EXIT_FAILED;
}
