/*
 * Implements `larder rm` and `larder unlink`, which send DELETE or UNLINK for the given keys, or
 * for all keys under a prefix. The two commands differ only in the HTTP method and in their
 * messages.
 */
#include <stdcountof.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "common/base/options/options.h"
#include "common/format/objects/key.h"
#include "common/http/client/http_client.h"
#include "tools/larder/api/batch.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/api/versions.h"
#include "tools/larder/commands/objects/escaped_names.h"
#include "tools/larder/commands/objects/rm_versions.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"

enum { TIMEOUT_MS = 300 * 1000, VERSION_OPTIONS = 4 };

struct verb {
    /* For example "larder rm", "DELETE", "delete", "deleting", "deleted" and "would be deleted". */
    const char *command, *method, *action, *doing, *done, *would_do;
    bool takes_version; /* Whether the command has the last VERSION_OPTIONS options. */
};

struct deletion {
    const struct verb *verb;
    struct rm_options options;
    char *version_text;
    struct version_id version;
};

/* Deletes one key and returns the exit status. If the key does not exist and `fallback` is not
 * NULL, it deletes that key instead. */
static int delete_key(const struct deletion *deletion, struct client *client, const char *text,
                      const char *fallback)
{
    struct key key;
    if (!arguments_key(text, deletion->options.batch.raw, &key))
        return EXIT_TROUBLE;

    char query[VERSIONS_QUERY] = "", id[VERSION_ID_TEXT];
    if (deletion->version.kind)
        (void)snprintf(query, sizeof query, "?versionId=%s",
                       version_id_text(deletion->version, id));
    enum status st = client_key_request(client, deletion->verb->method, &key, query);
    if (!st && client_status(client) == 404 && fallback) {
        if (!arguments_key(fallback, false, &key))
            return EXIT_TROUBLE;
        st = client_key_request(client, deletion->verb->method, &key, query);
    }

    /* A larder master reports success only with 204, so even 200 and 202 count as failures. */
    if (!st && client_status(client) == 204)
        return EXIT_OK;

    client_explain(client, st, *query ? "delete this version of" : deletion->verb->action, &key);
    if (client_status(client) == 404 && *query)
        output_error("there is no such version; see 'larder ls --versions'");
    else if (client_status(client) == 404 &&
             (arguments_is_folder(key.bytes) ||
              object_list_find_folder(client, key.bytes, key.len) == OBJECT_FOUND))
        output_error("removing a folder needs -r");
    return EXIT_FAILED;
}

/* Deletes the key that an s3:// URL names. If an object has the URL itself as its key, that object
 * is meant. An access key that may not look for such an object finds out by trying to delete it. */
static int delete_url(const struct deletion *deletion, struct client *client, const char *url)
{
    SCOPED_BUF text = {};
    struct key literal;
    enum s3_url_meaning meaning = s3_url_resolve(client, url, S3_URL_KEY, true, &text);
    int result = EXIT_FAILED;
    if (meaning == S3_URL_UNKNOWN &&
        key_decode(literal.bytes, sizeof literal.bytes, url, strlen(url)) >= 0)
        result = delete_key(deletion, client, url, buf_text(&text));
    else if (meaning != S3_URL_FAILED)
        result = delete_key(deletion, client, buf_text(&text), NULL);
    return result;
}

/* Deletes the given keys and returns the exit status. It continues after a failure, so that as much
 * as possible of a script's list is deleted. An invalid key is a usage error, which takes
 * precedence over other failures in the exit status. */
static int delete_keys(const struct deletion *deletion, char *const *args, int count)
{
    SCOPED_CLIENT *client = client_new(deletion->options.batch.master);
    int result = client ? EXIT_OK : EXIT_TROUBLE;

    /* `kept` is set if versioning has only hidden an object behind a delete marker. */
    bool kept = false;
    for (int i = 0; client && i < count; i++) {
        bool is_url = !deletion->options.batch.raw && s3_url_is(args[i]);
        int key_result = is_url ? delete_url(deletion, client, args[i])
                                : delete_key(deletion, client, args[i], NULL);
        result = key_result > result ? key_result : result;
        kept |= key_result == EXIT_OK && !deletion->version.kind && versions_added_marker(client);
    }

    if (kept && output_is_terminal())
        output_note(VERSIONS_KEPT);
    return result;
}

/* Deletes one key of a folder. A 404 counts as success, because another client has deleted it. */
static enum batch_result delete_item(void *arg, struct batch_job *job)
{
    const struct deletion *deletion = arg;
    if (deletion->options.dry_run) {
        batch_print(job);
        return BATCH_DONE;
    }

    const struct http_call_spec spec = {.method = deletion->verb->method, .timeout_ms = TIMEOUT_MS};
    enum status st = client_send_retrying(job->client, &spec, &job->object->key, "");
    if (!st && (client_status(job->client) == 204 || client_status(job->client) == 404)) {
        batch_note_delete(job);
        return BATCH_DONE;
    }
    return batch_explain(job, st, deletion->verb->action, &job->object->key);
}

static bool read_folder(const struct deletion *deletion, const char *text, struct buf *prefix)
{
    const struct rm_options *options = &deletion->options;
    return arguments_chosen_folder(text, options->batch.raw, options->all || options->dry_run,
                                   prefix);
}

/* Deletes the given folders and returns the exit status. Nothing is deleted if any prefix is
 * invalid. */
static int delete_folders(void *arg, char *const *args, int count)
{
    struct deletion *deletion = arg;
    const struct verb *verb = deletion->verb;
    SCOPED_BUF prefix = {};
    const struct batch_plan plan = {.options = &deletion->options.batch,
                                    .doing = deletion->options.dry_run ? "listing" : verb->doing,
                                    .done = deletion->options.dry_run ? verb->would_do : verb->done,
                                    .unit = "keys",
                                    .prefix = &prefix,
                                    .work = delete_item,
                                    .arg = deletion};
    int result = EXIT_OK;
    if (deletion->options.dry_run)
        deletion->options.batch.jobs = 1; /* A single thread prints the keys in order. */

    for (int i = 0; i < count; i++)
        if (!read_folder(deletion, args[i], &prefix))
            result = EXIT_TROUBLE;

    for (int i = 0; i < count && result != EXIT_TROUBLE && !interrupt_seen(); i++) {
        int folder_result = EXIT_TROUBLE;
        if (read_folder(deletion, args[i], &prefix))
            folder_result = batch_run(&plan);
        result = folder_result > result ? folder_result : result;
    }
    return interrupt_seen() ? EXIT_FAILED : result;
}

static int delete_all(void *arg, char *const *args, int count)
{
    struct deletion *deletion = arg;
    struct rm_options *options = &deletion->options;
    enum s3_url_use use = options->recursive ? S3_URL_FOLDER : S3_URL_KEY;
    const struct s3_url_plan plan = {
        .master = options->batch.master, .raw = options->batch.raw, .others = use, .last = use};
    bool destroys = options->versions || options->old_versions;

    if (!arguments_version(deletion->version_text, count == 1 && !options->recursive,
                           &deletion->version))
        return EXIT_TROUBLE;

    if (options->versions + options->old_versions + (deletion->version_text != NULL) > 1) {
        output_error("use only one of --versions, --old-versions and --version-id");
        return EXIT_TROUBLE;
    }
    if (!options->recursive && (options->all || (options->dry_run && !destroys))) {
        output_error("--dry-run and --all require -r");
        return EXIT_TROUBLE;
    }

    const struct escaped_names typed = {.master = options->batch.master,
                                        .names = args,
                                        .count = count,
                                        .are_folders = options->recursive,
                                        .have_versions = destroys || deletion->version.kind};
    int result = options->batch.raw ? EXIT_OK : escaped_names_check(&typed);
    if (result != EXIT_OK)
        return result;

    if (destroys)
        return s3_url_run(&plan, rm_versions, options, args, count);
    if (options->recursive)
        return s3_url_run(&plan, delete_folders, deletion, args, count);
    return delete_keys(deletion, args, count);
}

static int run(const struct verb *verb, const char *summary, int argc, char **argv)
{
    struct deletion deletion = {.verb = verb};
    const struct option_spec options[] = {
        BATCH_OPTIONS(deletion.options.batch),
        {"recursive", 'r', OPTION_FLAG, &deletion.options.recursive, 0, 0, NULL, NULL,
         "work on all keys under PREFIX/"},
        {"dry-run", 'n', OPTION_FLAG, &deletion.options.dry_run, 0, 0, NULL, NULL,
         verb->takes_version ? "with -r or --versions, only print what would be deleted"
                             : "with -r, only print the keys"},
        {"all", 0, OPTION_FLAG, &deletion.options.all, 0, 0, NULL, NULL,
         "with -r, allow the prefix /, which is the whole store"},
        VERSION_OPTION(deletion.version_text, "destroy this version of KEY for good"),
        {"versions", 0, OPTION_FLAG, &deletion.options.versions, 0, 0, NULL, NULL,
         "destroy all versions and delete markers for good"},
        {"old-versions", 0, OPTION_FLAG, &deletion.options.old_versions, 0, 0, NULL, NULL,
         "like --versions, but keep the current objects"},
        {"yes", 'y', OPTION_FLAG, &deletion.options.yes, 0, 0, NULL, NULL,
         "destroy versions without asking"},
    };

    const struct option_program program = {
        verb->command, "KEY... | -r PREFIX/...", summary, options,
        countof(options) - (verb->takes_version ? 0 : VERSION_OPTIONS)};
    return arguments_run(&program, argc, argv, 1, argc, delete_all, &deletion);
}

int rm_run(int argc, char **argv)
{
    static const struct verb verb = {"larder rm", "DELETE",           "delete", "deleting",
                                     "deleted",   "would be deleted", true};

    return run(
        &verb,
        "Deletes objects. If the master runs with --protect, you must 'larder unlink' them first.\n"
        "In a bucket with versioning, the objects remain as versions and take up space until\n"
        "you destroy them. 'larder undo' brings them back. --versions and --old-versions count\n"
        "the versions and ask first; without a terminal, they need --yes.\n"
        "Exit status: 0 all were deleted, 1 some failed or did not exist, 2 usage error.\n"
        "\n"
        "Examples:\n"
        "  # Delete an object.\n"
        "  larder rm docs/report.pdf\n"
        "  # See what deleting a folder would remove.\n"
        "  larder rm -r --dry-run docs/photos/\n"
        "  # Destroy the old versions in a bucket, without a question.\n"
        "  larder rm -r --old-versions --yes docs/",
        argc, argv);
}

int unlink_run(int argc, char **argv)
{
    static const struct verb verb = {"larder unlink", "UNLINK",          "unlink", "hiding",
                                     "hidden",        "would be hidden", false};
    return run(
        &verb,
        "Hides objects from readers (a soft delete). Their data stays on the volumes until you\n"
        "delete it with 'larder rm'. 'larder ls --unlinked' lists the hidden keys, and\n"
        "'larder undo' brings them back.\n"
        "Exit status: 0 all were hidden, 1 some failed or did not exist, 2 usage error.\n"
        "\n"
        "Examples:\n"
        "  # Hide an object.\n"
        "  larder unlink archive/pictures/cat.jpg",
        argc, argv);
}
