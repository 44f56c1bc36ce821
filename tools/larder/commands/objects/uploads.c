/* Implements `larder uploads`, which lists or aborts the multipart uploads that are still open. */
#include <inttypes.h>
#include <stdcountof.h>
#include <string.h>
#include <time.h>

#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/format/past_time.h"
#include "tools/larder/api/buckets/buckets.h"
#include "tools/larder/api/buckets/open_uploads.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/commands/objects/shown_key.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

struct uploads_command {
    char *master, *older;
    bool aborts, raw;

    uint64_t older_ms;      /* It is 0 without --older. */
    const struct buf *path; /* The key or the folder, with its bucket. */
    struct client *client;
    uint64_t count, bytes; /* The totals of the uploads that were printed. */
    bool has_failed;
};

static void print_upload(const struct uploads_command *command, const struct open_upload *upload)
{
    char date[32] = "?";
    const time_t when = (time_t)(upload->active_ms / 1000);
    struct tm local;
    if (localtime_r(&when, &local))
        (void)strftime(date, sizeof date, "%F %T", &local);

    SCOPED_BUF size = {};
    SCOPED_BUF encoded = {};
    progress_bytes(&size, upload->bytes);
    shown_key_add(&encoded, upload->key.bytes, upload->key.len);

    if (!command->count)
        say("%-19s %6s %7s  %s\n", "LAST ACTIVE", "PARTS", "SIZE", "KEY");
    say("%-19s %6" PRIu64 " %7s  %s\n", date, upload->parts, buf_text(&size),
        command->raw ? upload->key.bytes : buf_text(&encoded));
}

/* Returns whether a key that begins with `path` is that very key, or is in that folder. */
static bool is_named_by(const struct buf *path, const struct key *key)
{
    return path->data[path->len - 1] == '/' || key->len == path->len ||
           key->bytes[path->len] == '/';
}

static void visit_upload(void *arg, const struct open_upload *upload)
{
    struct uploads_command *command = arg;
    if (!is_named_by(command->path, &upload->key))
        return;
    if (command->older && upload->active_ms >= command->older_ms)
        return;

    SCOPED_BUF why = {};
    if (command->aborts && !open_uploads_abort(command->client, upload, &why)) {
        output_error("could not abort an upload of %s%s", upload->key.bytes, buf_text(&why));
        command->has_failed = true;
        return;
    }

    print_upload(command, upload);
    command->count++;
    command->bytes += upload->bytes;
}

static void visit_bucket(struct uploads_command *command, const char *bucket, const char *prefix)
{
    SCOPED_BUF why = {};
    if (!open_uploads_list(command->client, bucket, prefix, visit_upload, command, &why)) {
        output_error("could not list the uploads of the bucket %s%s", bucket, buf_text(&why));
        command->has_failed = true;
    }
}

static void visit_path(struct uploads_command *command)
{
    const char *name = command->path->data + 1;
    size_t len = strcspn(name, "/");
    SCOPED_BUF bucket = {};
    buf_add(&bucket, name, len);
    visit_bucket(command, buf_text(&bucket), name + len + (name[len] == '/'));
}

static void visit_all_buckets(struct uploads_command *command)
{
    SCOPED_BUF why = {};
    struct bucket_list buckets = {};
    if (buckets_summarize(command->client, NULL, &buckets, &why)) {
        for (size_t i = 0; i < buckets.count; i++)
            visit_bucket(command, buckets.items[i].name, "");
    } else {
        output_error("could not list the buckets%s", buf_text(&why));
        command->has_failed = true;
    }
    buckets_free(&buckets);
}

static void print_total(const struct uploads_command *command)
{
    SCOPED_BUF line = {};
    progress_counts(&line, command->aborts ? "Aborted # upload~" : "Found # open upload~",
                    &command->count);
    if (command->count) {
        buf_adds(&line, " with ");
        progress_bytes(&line, command->bytes);
    }
    say("%s.\n", buf_text(&line));
}

static int visit_prefix(void *arg, char *const *args, int count)
{
    struct uploads_command *command = arg;
    SCOPED_BUF path = {};
    if (!arguments_prefix(count ? args[0] : "/", command->raw, &path))
        return EXIT_TROUBLE;
    SCOPED_CLIENT *client = client_new(command->master);
    if (!client)
        return EXIT_TROUBLE;

    command->client = client;
    command->path = &path;
    if (path.len == 1)
        visit_all_buckets(command);
    else
        visit_path(command);

    if (command->count || !command->has_failed)
        print_total(command);
    return output_flush() && !command->has_failed ? EXIT_OK : EXIT_FAILED;
}

static int check_options(void *arg, char *const *args, int count)
{
    struct uploads_command *command = arg;
    const char *older = command->older;
    const char *fault = older ? past_time_parse(older, loop_wall_ms(), &command->older_ms) : NULL;
    if (fault) {
        output_error("--older: '%s' %s", older, fault);
        return EXIT_TROUBLE;
    }
    if (command->aborts && !older) {
        output_error("--abort needs --older, because clients may still be working on some "
                     "uploads. Add --older 1d, or --older 0s to abort those too");
        return EXIT_TROUBLE;
    }

    const struct s3_url_plan plan = {
        .master = command->master, .raw = command->raw, .last = S3_URL_PREFIX};
    return s3_url_run(&plan, visit_prefix, arg, args, count);
}

int uploads_run(int argc, char **argv)
{
    struct uploads_command command = {};
    const struct option_spec options[] = {
        MASTER_OPTION(command.master),
        {"older", 0, OPTION_TEXT, &command.older, 0, 0, NULL, "TIME",
         "only uploads that have received no part since TIME, such as 2h or 7d"},
        {"abort", 0, OPTION_FLAG, &command.aborts, 0, 0, NULL, NULL,
         "delete these uploads and their parts; needs --older"},
        {"raw", 0, OPTION_FLAG, &command.raw, 0, 0, NULL, NULL, "do not percent-encode keys"},
    };

    const struct option_program program = {
        "larder uploads", "[BUCKET[/FOLDER] | KEY]",
        "Lists the multipart uploads that S3 clients have begun, but not completed (default: in\n"
        "all buckets). Their parts take space, but 'larder ls' does not show them. Aborting an\n"
        "upload never changes an object.\n"
        "Exit status: 0 success, 1 an upload could not be listed or aborted, 2 usage error.\n"
        "\n"
        "Examples:\n"
        "  # Show the open uploads of a bucket.\n"
        "  larder uploads docs\n"
        "  # Free the space of all uploads that have been idle for a day.\n"
        "  larder uploads --abort --older 1d",
        options, countof(options)};
    return arguments_run(&program, argc, argv, 0, 1, check_options, &command);
}
