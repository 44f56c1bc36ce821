/* Implements `larder undo`, which brings back deleted, overwritten or unlinked objects. */

#include <stdcountof.h>

#include "common/base/loop.h"
#include "common/format/past_time.h"
#include "tools/larder/api/batch.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/restore.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/commands/objects/shown_key.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"

struct undo_command {
    struct batch_options options;
    char *version_text, *at_text;
    bool recursive, dry_run, all;
    struct version_id version;
    uint64_t at_ms;    /* The time of --at, or 0. */
    struct buf prefix; /* The folder of -r. */
    /* The keys that were restored, and those that stay because they have no version that old. */
    _Atomic uint64_t restored, kept;
};

/* --- One key --- */

static void print_result(const struct undo *undo, enum undo_result result, const char *name)
{
    char id[VERSION_ID_TEXT], copy[VERSION_ID_TEXT];
    (void)version_id_text(undo->version, id);
    if (result == UNDO_NOTHING)
        say("%s: it is already as it was at that time\n", name);
    else if (undo->was_unlinked)
        say("%s: the unlinked object %s back\n", name, undo->dry_run ? "would be brought" : "is");
    else if (undo->dry_run)
        say("%s: version %s would be brought back\n", name, id);
    else if (undo->copy.kind)
        say("%s: version %s was copied to the new current version %s\n", name, id,
            version_id_text(undo->copy, copy));
    else
        say("%s: version %s is current\n", name, id);
}

static int undo_key(void *arg, char *const *args, int)
{
    const struct undo_command *command = arg;
    struct key key;
    struct undo undo = {.key = &key,
                        .version = command->version,
                        .at_ms = command->at_ms,
                        .dry_run = command->dry_run};
    if (!arguments_key(args[0], command->options.raw, &key))
        return EXIT_TROUBLE;
    undo.client = client_new(command->options.master);
    if (!undo.client)
        return EXIT_TROUBLE;

    SCOPED_BUF name = {};
    shown_key_add(&name, key.bytes, key.len);
    enum undo_result result = versions_undo(&undo);
    bool done = result == UNDO_DONE || result == UNDO_NOTHING;
    if (done)
        print_result(&undo, result, buf_text(&name));
    else
        output_error("could not bring back %s%s", buf_text(&name), buf_text(&undo.why));

    buf_free(&undo.why);
    client_free(undo.client);
    return output_flush() && done ? EXIT_OK : EXIT_FAILED;
}

/* --- A folder --- */

static void list_keys(void *arg, struct batch *batch)
{
    const struct undo_command *command = arg;
    const struct restore restore = {
        .client = batch_client(batch), .prefix = &command->prefix, .at_ms = command->at_ms};
    struct restore_walk walk;
    struct listed_object newest;
    SCOPED_BUF why = {};
    enum status st;

    restore_walk_begin(&walk, &restore);
    for (;;) {
        st = restore_walk_next(&walk, &newest);
        if (st || interrupt_seen())
            break;
        if (restore_concerns(&newest, command->at_ms) && !batch_add(batch, &newest, ""))
            break;
    }

    key_encode(&why, command->prefix.data, command->prefix.len);
    if (!restore_walk_end(&walk, st, &why) && !interrupt_seen()) {
        output_error("could not restore %s", buf_text(&why));
        batch_fail_listing(batch);
    }
}

static enum batch_result restore_item(void *arg, struct batch_job *job)
{
    struct undo_command *command = arg;
    struct undo undo = {
        .client = job->client, .at_ms = command->at_ms, .dry_run = command->dry_run};
    enum undo_result undone = restore_key(&undo, job->object);
    enum batch_result result = BATCH_DONE;
    if (undone == UNDO_REFUSED || undone == UNDO_FAILED)
        result = batch_fail_request(job, "restore", &undo.why);
    if (undone == UNDO_DONE && command->dry_run)
        batch_print(job);
    if (undone == UNDO_DONE)
        batch_tally(job, undo.size);

    command->restored += undone == UNDO_DONE;
    command->kept += undone == UNDO_TOO_NEW;
    buf_free(&undo.why);
    return result;
}

static void print_notes(const struct undo_command *command, int result)
{
    SCOPED_BUF line = {};
    if (command->kept)
        progress_counts(&line, "Kept # object~ without a version from that time.",
                        &(uint64_t){command->kept});
    if (result == EXIT_OK && !command->restored)
        buf_adds(&line,
                 line.len ? " Nothing else had to be restored." : "Nothing had to be restored.");
    if (line.len)
        output_note(buf_text(&line));
}

static int undo_folder(void *arg, char *const *args, int)
{
    struct undo_command *command = arg;
    const struct batch_plan plan = {.options = &command->options,
                                    .doing = command->dry_run ? "checking" : "restoring",
                                    .done = command->dry_run ? "would be restored" : "restored",
                                    .unit = "keys",
                                    .tallies = true,
                                    .list = list_keys,
                                    .work = restore_item,
                                    .arg = command};
    if (command->dry_run)
        command->options.jobs = 1; /* A single thread prints the keys in order. */

    int result = EXIT_TROUBLE;
    if (arguments_chosen_folder(args[0], command->options.raw, command->all || command->dry_run,
                                &command->prefix))
        result = batch_run(&plan);
    print_notes(command, result);
    buf_free(&command->prefix);
    return result;
}

/* --- The command --- */

static int undo_any(void *arg, char *const *args, int count)
{
    struct undo_command *command = arg;
    const char *at = command->at_text;
    const char *why = at ? past_time_parse(at, loop_wall_ms(), &command->at_ms) : NULL;
    const struct s3_url_plan plan = {.master = command->options.master,
                                     .raw = command->options.raw,
                                     .last = command->recursive ? S3_URL_FOLDER : S3_URL_KEY};

    if (why)
        output_error("--at: '%.100s' %s", at, why);
    else if (at && command->version_text)
        output_error("--at and --version-id both choose a version; use only one");
    else if (command->all && !command->recursive)
        output_error("--all requires -r");
    else if (arguments_version(command->version_text, !command->recursive, &command->version))
        return s3_url_run(&plan, command->recursive ? undo_folder : undo_key, arg, args, count);
    return EXIT_TROUBLE;
}

static const char summary[] =
    "Brings back an unlinked object, or a deleted or overwritten one in a bucket with\n"
    "versioning. A delete is undone by removing the delete markers. An overwrite is undone by\n"
    "copying the previous version onto the key, so a second 'larder undo KEY' reverses that.\n"
    "An unlinked or overwritten object returns with a new time, and without its lock or ACL.\n"
    "Only an S3 client can copy a version that is encrypted with the client's key.\n"
    "With -r, it brings back a folder's deleted and unlinked objects, and leaves the others\n"
    "alone. With --at, each key gets the content that it had then, and newer keys are kept.\n"
    "Both are safe to repeat. TIME is local unless it has a zone: 2030-01-31, 14:30,\n"
    "'2030-01-31 14:30:05', 2030-01-31T14:30Z or '2h ago'.\n"
    "Try --at first, with --dry-run, because it cannot see a delete that was undone.\n"
    "No data is destroyed, and an object that another client stores meanwhile stays current.\n"
    "'larder ls --versions KEY' shows the times, and the IDs for --version-id.\n"
    "Exit status: 0 the objects are back, 1 some are not or there is no history, 2 usage error.\n"
    "\n"
    "Examples:\n"
    "  # Bring back an object that was just deleted or overwritten.\n"
    "  larder undo docs/report.pdf\n"
    "  # Bring back everything that was deleted from a folder.\n"
    "  larder undo -r docs/photos/";

int undo_run(int argc, char **argv)
{
    struct undo_command undo = {};
    const struct option_spec options[] = {
        BATCH_OPTIONS(undo.options),
        {"recursive", 'r', OPTION_FLAG, &undo.recursive, 0, 0, NULL, NULL,
         "restore all keys under PREFIX/"},
        {"at", 0, OPTION_TEXT, &undo.at_text, 0, 0, NULL, "TIME",
         "bring back what was current at this time"},
        {"dry-run", 'n', OPTION_FLAG, &undo.dry_run, 0, 0, NULL, NULL,
         "only print what would be brought back"},
        {"all", 0, OPTION_FLAG, &undo.all, 0, 0, NULL, NULL,
         "with -r, allow the prefix /, which is the whole store"},
        VERSION_OPTION(undo.version_text, "bring back this version instead of the previous one"),
    };
    const struct option_program program = {"larder undo", "KEY | -r PREFIX/", summary, options,
                                           countof(options)};
    return arguments_run(&program, argc, argv, 1, 1, undo_any, &undo);
}
