/* Implements `larder watch`, which prints a line for each change to a key. */
#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/options/options.h"
#include "common/format/objects/key.h"
#include "common/format/watch_id.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/api/watch_stream.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

struct watcher {
    char *master, *since; /* --master and --since. */
    bool json, raw;
    unsigned long long remaining; /* The number of events still to print, or 0 for no limit. */
    struct watch_stream stream;
};

/* Prints the current event, and returns false once --count is reached. With --json, it prints the
 * master's JSON object with the event's name inserted at the front, so fields that a newer master
 * adds are preserved. */
static bool print_event(void *arg, const struct json *json)
{
    struct watcher *watcher = arg;
    const struct watch_stream *stream = &watcher->stream;
    const char *key = json_text(json_member(json, "key"));
    const char *md5 = json_text(json_member(json, "md5"));
    int64_t size = json_int(json_member(json, "size"), -1);

    if (watcher->json) {
        say("{\"event\":\"%s\",%s\n", buf_text(&stream->event), buf_text(&stream->data) + 1);
    } else {
        say("%s %s %s", stream->id, buf_text(&stream->event), key);
        if (size >= 0)
            say(" %" PRId64, size);
        say("%s%s\n", md5 ? " " : "", md5 ? md5 : "");
    }

    if (!watcher->remaining)
        return true;
    watcher->remaining--;
    return watcher->remaining > 0;
}

/*
 * Prints the error for changes that the master no longer has. There are two cases:
 *
 * - A 410 response includes the ID of the master's latest change. The user can list the keys and
 *   then resume from that ID without a gap.
 * - A "behind" event, which ends a stream that has missed changes, includes no ID to resume from.
 */
static void explain_gone(const struct watch_stream *stream)
{
    SCOPED_JSON *json = json_parse(buf_text(&stream->error_body), stream->error_body.len, NULL);
    const struct json *now = json_member(json, "sequence");
    char number[24];
    (void)snprintf(number, sizeof number, "%" PRId64, json_int(now, 0));
    if (now)
        output_error("the master no longer has the changes after %s; list the keys, then watch "
                     "with --since %s",
                     stream->last_id, json_text(now) ? json_text(now) : number);
    else
        output_error("fell behind: the master no longer has the changes after %s; list the keys, "
                     "then watch again",
                     stream->last_id);
}

static int watch_prefix(void *arg, char *const *args, int count)
{
    struct watcher *watcher = arg;
    struct watch_stream *stream = &watcher->stream;
    int result = EXIT_TROUBLE;
    SCOPED_BUF bytes = {};
    struct watch_id id;

    *stream = (struct watch_stream){.on_change = print_event, .arg = watcher};
    (void)snprintf(stream->last_id, sizeof stream->last_id, "%s",
                   watcher->since ? watcher->since : "");
    if (watcher->since && !watch_id_parse(&id, watcher->since)) {
        output_error("watch: --since must be the number of a change");
        return EXIT_TROUBLE;
    }
    if (!arguments_prefix(count ? args[0] : "", watcher->raw, &bytes))
        return EXIT_TROUBLE;

    key_encode(&stream->prefix, bytes.data, bytes.len);
    stream->client = client_new(watcher->master);
    if (stream->client) {
        enum watch_end end = watch_stream_run(stream);
        if (end == WATCH_MISSED && client_status(stream->client) == 400)
            client_explain(stream->client, ST_OK, "watch", NULL);
        else if (end == WATCH_MISSED)
            explain_gone(stream);
        result = end == WATCH_FINISHED ? EXIT_OK : EXIT_FAILED;
    }

    client_free(stream->client);
    watch_stream_free(stream);
    return result;
}

static int resolve_url(void *arg, char *const *args, int count)
{
    const struct watcher *watcher = arg;
    const struct s3_url_plan plan = {
        .master = watcher->master, .raw = watcher->raw, .last = S3_URL_PREFIX};
    return s3_url_run(&plan, watch_prefix, arg, args, count);
}

int watch_run(int argc, char **argv)
{
    struct watcher watcher = {};
    const struct option_spec options[] = {
        MASTER_OPTION(watcher.master),
        {"since", 's', OPTION_TEXT, &watcher.since, 0, 0, NULL, "N",
         "start after change N (default: print only new changes)"},
        {"json", 'j', OPTION_FLAG, &watcher.json, 0, 0, NULL, NULL,
         "print one JSON object per line"},
        {"count", 'n', OPTION_SIZE, &watcher.remaining, 0, 0, NULL, "N",
         "exit after N events (default: no limit)"},
        {"raw", 0, OPTION_FLAG, &watcher.raw, 0, 0, NULL, NULL, "do not percent-decode PREFIX"},
    };

    const struct option_program program = {
        "larder watch", "[PREFIX]",
        "Prints changes to the keys that start with PREFIX (default: all keys) as they happen.\n"
        "Each line is NUMBER EVENT KEY, followed by the size and MD5 if they are known. EVENT is\n"
        "put, overwrite, delete or unlink. If the connection is lost, the command reconnects and\n"
        "resumes after the last event.\n"
        "Exit status: 0 --count events were printed, 1 the master cannot be reached, refuses the\n"
        "request or no longer has the changes that were missed, 2 usage error.\n"
        "\n"
        "Examples:\n"
        "  # Print the changes in a bucket until you press Ctrl-C.\n"
        "  larder watch docs/\n"
        "  # Wait for one change, and print it as JSON.\n"
        "  larder watch --count 1 --json docs/",
        options, countof(options)};

    int result = arguments_run(&program, argc, argv, 0, 1, resolve_url, &watcher);
    return output_flush() ? result : EXIT_FAILED;
}
