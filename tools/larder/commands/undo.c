/* Implements `larder undo`, which brings back a deleted or overwritten object. */
#include "tools/larder/api/client.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/api/versions.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

struct undo_options {
    char *master, *version;
    bool raw;
};

static int undo_key(void *arg, char *const *args, int count UNUSED)
{
    const struct undo_options *options = arg;
    struct key key;
    struct undo undo = {.key = &key};
    if (!arguments_key(args[0], options->raw, &key) ||
        !arguments_version(options->version, true, &undo.version) ||
        !(undo.client = client_new(options->master)))
        return EXIT_TROUBLE;
    char id[VERSION_ID_TEXT], copy[VERSION_ID_TEXT];
    struct buf name = BUF_INIT;
    key_encode(&name, key.bytes, key.len);
    bool done = versions_undo(&undo) == UNDO_DONE;
    if (!done)
        output_error("could not bring back %s%s", buf_text(&name), buf_text(&undo.why));
    else if (undo.copy.kind)
        say("%s: version %s was copied to the new current version %s\n", buf_text(&name),
            version_id_text(undo.version, id), version_id_text(undo.copy, copy));
    else
        say("%s: version %s is current\n", buf_text(&name), version_id_text(undo.version, id));
    buf_free(&name);
    buf_free(&undo.why);
    client_free(undo.client);
    return output_flush() && done ? EXIT_OK : EXIT_FAILED;
}

static int resolve_url(void *arg, char *const *args, int count)
{
    const struct undo_options *options = arg;
    const struct s3_url_plan plan = {
        .master = options->master, .raw = options->raw, .last = S3_URL_KEY};
    return s3_url_run(&plan, undo_key, arg, args, count);
}

static const char summary[] =
    "Brings back a deleted or overwritten object in a bucket with versioning. A delete is\n"
    "undone by removing the delete markers. An overwrite is undone by copying the previous\n"
    "version onto the key, so a second 'larder undo' reverses that. No data is destroyed, and\n"
    "an object that another client stores meanwhile stays current.\n"
    "'larder ls --versions KEY' shows the IDs for --version-id.\n"
    "Exit status: 0 the object is back, 1 it is not, 2 usage error.";

int undo_run(int argc, char **argv)
{
    struct undo_options undo = {0};
    const struct option_spec options[] = {
        {"master", 'm', OPTION_TEXT, &undo.master, 0, 0, NULL, "URL", "address of the master"},
        {"raw", 0, OPTION_FLAG, &undo.raw, 0, 0, NULL, NULL, "do not percent-decode KEY"},
        VERSION_OPTION(undo.version, "bring back this version instead of the previous one"),
    };
    const struct option_program program = {"larder undo", "KEY", summary, options,
                                           sizeof options / sizeof options[0]};
    return arguments_run(&program, argc, argv, 1, 1, resolve_url, &undo);
}
