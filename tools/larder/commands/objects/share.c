/* Implements `larder share`, which prints a presigned S3 URL for an object. */
#include "tools/larder/api/share.h"

#include <string.h>

#include "common/access/accounts/account_text.h"
#include "common/base/loop.h"
#include "common/base/quantity.h"
#include "common/format/past_time.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/terminal/access_key.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

enum { DEFAULT_SECONDS = 24 * 3600 };

struct share_command {
    char *master, *expires, *endpoint, *version;
    bool raw;
    struct share share;
};

static void print_notes(const struct share *share)
{
    char time[ISO_TIME_TEXT];
    SCOPED_BUF line = BUF_INIT;
    if (share->loopback)
        output_error("warning: the URL has a loopback address, so it works only on that machine. "
                     "If others reach the S3 endpoint at another address, name it with --endpoint, "
                     "or start the store with --s3-url");
    if (!share->expires_ms) {
        output_error("warning: the store has no credentials, so the URL is not signed and never "
                     "expires. Whoever can reach it can read and change every object");
    } else if (output_is_terminal()) {
        buf_addf(&line, "The URL works until %s, as long as the access key '%s' does.",
                 account_text_time(share->expires_ms, time), share->access_key);
        output_note(buf_text(&line));
    }
}

static int share_key(void *arg, char *const *args, int count UNUSED)
{
    const struct share_command *command = arg;
    struct share share = command->share;
    struct key key;
    share.key = &key;
    if (!arguments_key(args[0], command->raw, &key))
        return EXIT_TROUBLE;
    share.client = client_new(command->master);
    if (!share.client)
        return EXIT_TROUBLE;

    SCOPED_BUF name = BUF_INIT;
    key_encode(&name, key.bytes, key.len);
    access_key_use_alone();
    bool made = share_make(&share);
    if (made)
        say("%s\n", buf_text(&share.url));
    else
        output_error("could not share %s%s", buf_text(&name), buf_text(&share.why));

    if (!output_flush())
        made = false;
    if (made)
        print_notes(&share);

    share_free(&share);
    client_free(share.client);
    return made ? EXIT_OK : EXIT_FAILED;
}

/* Parses a duration, or the time at which it ends. A number without a unit is refused. */
static const char *parse_lifetime(const char *text, unsigned long long *ms)
{
    size_t len = strlen(text);
    if (quantity_has_unit(text, len) && !quantity_parse(QUANTITY_DURATION, text, len, ms))
        return NULL;

    uint64_t now_ms = loop_wall_ms(), end_ms;
    const char *why = future_time_parse(text, now_ms, IN_LOCAL_TIME, &end_ms);
    if (!why)
        *ms = end_ms - now_ms;
    return why;
}

static bool read_expires(const char *text, unsigned *seconds)
{
    unsigned long long ms = DEFAULT_SECONDS * 1000ULL;
    const char *why = text ? parse_lifetime(text, &ms) : NULL;
    if (!why && ms > SHARE_SECONDS_MAX * 1000ULL)
        why = "is more than the 7 days that S3 allows. For a lasting URL, make the bucket public "
              "with 'larder bucket NAME --public on'";
    else if (!why && ms < 1000)
        why = "is less than a second";
    if (why)
        output_error("--expires: '%.100s' %s", text, why);
    *seconds = (unsigned)(ms / 1000);
    return !why;
}

static int resolve_url(void *arg, char *const *args, int count)
{
    struct share_command *command = arg;
    const struct s3_url_plan plan = {
        .master = command->master, .raw = command->raw, .last = S3_URL_KEY};
    command->share.endpoint = command->endpoint;
    if (!read_expires(command->expires, &command->share.seconds) ||
        !arguments_version(command->version, true, &command->share.version))
        return EXIT_TROUBLE;
    return s3_url_run(&plan, share_key, arg, args, count);
}

static const char summary[] =
    "Prints a presigned S3 URL, with which anyone can download the object until the URL expires.\n"
    "It is signed with your access key, and stops working if that is removed, rotated or expired.\n"
    "On a machine of the store, the default is the admin's access key. The cluster secret never\n"
    "signs a URL.\n"
    "Exit status: 0 the URL was printed, 1 the object cannot be shared, 2 usage error.\n"
    "\n"
    "Examples:\n"
    "  # Make a URL that works for two hours.\n"
    "  larder share --expires 2h docs/report.pdf";

int share_run(int argc, char **argv)
{
    struct share_command command = {0};
    const struct option_spec options[] = {
        MASTER_OPTION(command.master),
        {"raw", 0, OPTION_FLAG, &command.raw, 0, 0, NULL, NULL, "do not percent-decode KEY"},
        {"expires", 0, OPTION_TEXT, &command.expires, 0, 0, NULL, "TIME",
         "how long or until when the URL works, at most 7d (default: 1d)"},
        {"endpoint", 0, OPTION_TEXT, &command.endpoint, 0, 0, NULL, "URL",
         "S3 endpoint as recipients reach it (default: LARDER_S3_ENDPOINT, or the master's)"},
        VERSION_OPTION(command.version, "share this version instead of the current one"),
    };
    const struct option_program program = {"larder share", "KEY", summary, options,
                                           sizeof options / sizeof options[0]};
    return arguments_run(&program, argc, argv, 1, 1, resolve_url, &command);
}
