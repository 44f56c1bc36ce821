/* Implements `larder share`, which prints a presigned S3 URL for an object, or lists or revokes
 * lasting links. */
#include "tools/larder/api/share.h"

#include <stdcountof.h>
#include <string.h>
#include <sys/param.h>

#include "common/access/accounts/account_text.h"
#include "common/base/loop.h"
#include "common/base/quantity.h"
#include "common/base/text.h"
#include "common/format/past_time.h"
#include "common/protocol/links.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/terminal/access_key.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

enum { DEFAULT_SECONDS = 24 * 3600 };

struct share_command {
    char *master, *expires, *endpoint, *version, *name, *revoke;
    bool raw, list;
    struct share share;
};

static void print_notes(const struct share *share)
{
    char time[ISO_TIME_TEXT];
    SCOPED_BUF line = {};
    if (share->loopback)
        output_error("warning: the URL has a loopback address, so it works only on that machine. "
                     "If others reach the S3 endpoint at another address, name it with --endpoint, "
                     "or start the store with --s3-url");
    if (!share->expires_ms) {
        output_error("warning: the store has no credentials, so the URL is not signed and never "
                     "expires. Whoever can reach it can read and change every object");
    } else if (share->ends_early) {
        output_error("warning: the URL works only until %s, when the access key '%s' expires. To "
                     "share for longer, use another access key",
                     account_text_time(share->expires_ms, time), share->access_key);
    } else if (share->link_name.len && output_is_terminal()) {
        buf_addf(&line,
                 "The link works until %s, unless the access key '%s' ends or is rotated. To end "
                 "it earlier, run: larder share --revoke ",
                 account_text_time(share->expires_ms, time), buf_text(&share->creator));
        text_quote_for_shell(&line, share->link_name.data);
        output_note(buf_text(&line));
    } else if (output_is_terminal()) {
        buf_addf(&line, "The URL works until %s, as long as the access key '%s' does.",
                 account_text_time(share->expires_ms, time), share->access_key);
        output_note(buf_text(&line));
    }

    if (share_follows_name(share) && output_is_terminal())
        output_note("It follows the name: if the object is replaced, or deleted and uploaded "
                    "again, it serves the new object.");
}

/* Lets the cluster secret sign requests about lasting links only if the user has given no access
 * key. Otherwise a link would get the administrator's permissions instead of that access key's. */
static void prefer_access_key(void)
{
    if (access_key_is_set())
        access_key_drop_secret();
}

static int share_key(void *arg, char *const *args, int)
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

    SCOPED_BUF name = {};
    key_encode(&name, key.bytes, key.len);
    if (share_is_lasting(&share))
        prefer_access_key();
    else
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

/* Parses a duration, or the time at which it ends. A number without a unit means seconds, as in
 * `aws s3 presign`. It is refused if it is below 60, because it then more likely means days. */
static const char *parse_lifetime(const char *text, unsigned long long *ms)
{
    size_t len = strlen(text);
    bool is_duration = !quantity_parse(QUANTITY_DURATION, text, len, ms);
    if (is_duration && (quantity_has_unit(text, len) || *ms / 1000 >= 60))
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
    if (!why && ms > LINK_SECONDS_MAX * 1000ULL)
        why = "is more than the 10 years that a link can last";
    else if (!why && ms < 1000)
        why = "is less than a second";
    if (why)
        output_error("--expires: '%.100s' %s", text, why);
    *seconds = (unsigned)(ms / 1000);
    return !why;
}

static int resolve_url(struct share_command *command, char *const *args, int count)
{
    const struct s3_url_plan plan = {
        .master = command->master, .raw = command->raw, .last = S3_URL_KEY};
    command->share.endpoint = command->endpoint;
    command->share.name = command->name;
    if (!read_expires(command->expires, &command->share.seconds) ||
        !arguments_version(command->version, true, &command->share.version))
        return EXIT_TROUBLE;
    return s3_url_run(&plan, share_key, command, args, count);
}

static void print_links(const struct link_list *list)
{
    char time[ISO_TIME_TEXT];
    int name_width = (int)strlen("NAME"), creator_width = (int)strlen("CREATOR");
    for (size_t i = 0; i < list->count; i++) {
        name_width = MAX(name_width, (int)strlen(list->links[i].name));
        creator_width = MAX(creator_width, (int)strlen(list->links[i].creator));
    }

    say("%-*s  %-20s  %-*s  OBJECT\n", name_width, "NAME", "EXPIRES", creator_width, "CREATOR");
    for (const struct link *link = list->links; link < list->links + list->count; link++)
        say("%-*s  %-20s  %-*s  %s%s%s\n", name_width, link->name,
            account_text_time(link_end_ms(link), time), creator_width, link->creator, link->key,
            *link->version ? " version " : "", link->version);
}

static int list_links(struct client *client)
{
    struct link_list list;
    SCOPED_BUF why = {};
    bool is_listed = share_list(client, &list, &why);
    if (!is_listed)
        output_error("could not list the links: %s", buf_text(&why));
    else if (list.count)
        print_links(&list);
    else if (output_is_terminal())
        output_note("The store has no lasting links.");

    wire_memory_free(&list.memory);
    return output_flush() && is_listed ? EXIT_OK : EXIT_FAILED;
}

static int revoke_link(struct client *client, const char *name)
{
    SCOPED_BUF why = {};
    if (share_revoke(client, name, 0, &why))
        return EXIT_OK;

    output_error("could not revoke the link: %s", buf_text(&why));
    return EXIT_FAILED;
}

/* Returns NULL, or why the arguments do not fit together. */
static const char *check_usage(const struct share_command *command, int count)
{
    int actions = count + command->list + (command->revoke != NULL);
    bool describes_url = command->expires || command->name || command->endpoint || command->version;
    if (actions != 1)
        return "give exactly one of KEY, --list and --revoke NAME; see 'larder share --help'";
    if (!count && describes_url)
        return "--expires, --name, --endpoint and --version-id need a KEY";
    if (command->name && !*command->name)
        return "--name cannot be empty";
    return NULL;
}

static int choose_action(void *arg, char *const *args, int count)
{
    struct share_command *command = arg;
    const char *mistake = check_usage(command, count);
    if (mistake) {
        output_error("%s", mistake);
        return EXIT_TROUBLE;
    }
    if (count)
        return resolve_url(command, args, count);

    SCOPED_CLIENT *client = client_new(command->master);
    if (!client)
        return EXIT_TROUBLE;
    prefer_access_key();
    return command->list ? list_links(client) : revoke_link(client, command->revoke);
}

static const char summary[] =
    "Prints a presigned S3 URL, with which anyone can download the object until the URL expires.\n"
    "The URL follows the name, so it also serves a later object with the same KEY. To share only\n"
    "the present content, turn on versioning and use --version-id.\n"
    "It is signed with your access key, and stops working if that is removed, rotated or expired.\n"
    "On a machine of the store, the default is the admin's access key. The cluster secret never\n"
    "signs a URL.\n"
    "A URL that has a --name, or works for more than 7 days, is a lasting link, which you can\n"
    "list and revoke. That needs the keys permission or the cluster secret.\n"
    "Exit status: 0 success, 1 the request failed, 2 usage error.\n"
    "\n"
    "Examples:\n"
    "  # Make a URL that works for two hours.\n"
    "  larder share --expires 2h docs/report.pdf\n"
    "  # Make a link that works for 90 days.\n"
    "  larder share --expires 90d --name auditor docs/report.pdf\n"
    "  # End that link early.\n"
    "  larder share --revoke auditor";

int share_run(int argc, char **argv)
{
    struct share_command command = {};
    const struct option_spec options[] = {
        MASTER_OPTION(command.master),
        {"raw", 0, OPTION_FLAG, &command.raw, 0, 0, NULL, NULL, "do not percent-decode KEY"},
        {"expires", 0, OPTION_TEXT, &command.expires, 0, 0, NULL, "TIME",
         "how long or until when the URL works, at most 10 years (default: 1d)"},
        {"name", 0, OPTION_TEXT, &command.name, 0, 0, NULL, "NAME",
         "make a lasting link with this name, which its URL shows"},
        {"list", 0, OPTION_FLAG, &command.list, 0, 0, NULL, NULL, "list the lasting links"},
        {"revoke", 0, OPTION_TEXT, &command.revoke, 0, 0, NULL, "NAME", "end this lasting link"},
        {"endpoint", 0, OPTION_TEXT, &command.endpoint, 0, 0, NULL, "URL",
         "S3 endpoint as recipients reach it (default: LARDER_S3_ENDPOINT, or the master's)"},
        VERSION_OPTION(command.version, "share this version instead of the current one"),
    };
    const struct option_program program = {"larder share", "KEY | --list | --revoke NAME", summary,
                                           options, countof(options)};
    return arguments_run(&program, argc, argv, 0, 1, choose_action, &command);
}
