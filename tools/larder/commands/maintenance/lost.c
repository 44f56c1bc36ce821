/*
 * Implements `larder lost`. It lists all records to find the objects that cannot be read. With
 * --acknowledge, it sends a request for each, and the master decides whether the object is lost.
 * Without it, the command also lists the keys of uncertain files in the quarantines. A file is
 * *uncertain* if a recovered index lacks its version, and cannot tell whether that was deleted.
 *
 * A `home` is a key that names one version of an object (recovery/history.h).
 */
#include <limits.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/format/network/url.h"
#include "common/format/objects/version.h"
#include "common/http/client/http_call.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/api/wait.h"
#include "tools/larder/recovery/history.h"
#include "tools/larder/recovery/uncertain.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

enum {
    REPAIR_MS = 6 * 3600 * 1000, /* The master may have to read all files of a large object. */
    COUNT_MS = 30 * 1000
};

struct named_key {
    struct key key;
    bool is_found; /* The argument has selected a lost or uncertain key. */
};

struct lost_task {
    char *master;
    bool acknowledges, all, raw;
    struct client *client;
    struct named_key *named; /* The arguments. */
    size_t named_count;
    /* `has_listed` is set once a loss has been printed without --acknowledge. */
    bool has_failed, has_listed;
    struct buf uncertain; /* The lines about uncertain keys, each of which appears once. */
};

/*
 * Returns whether `named` is the object's key, or a folder that contains it. For a key, the
 * comparison includes the final NUL, so that it must match exactly.
 */
static bool covers(const struct key *named, const struct key *object)
{
    bool is_folder = named->bytes[named->len - 1] == '/';
    return strncmp(named->bytes, object->bytes, named->len + !is_folder) == 0;
}

/* Returns true if the arguments select the key, and marks those that do as found. A KEY selects all
 * versions of its object, or of the objects in its folder. */
static bool select_key(struct lost_task *task, const struct key *key)
{
    struct key object;
    bool is_selected = !task->named_count;
    (void)version_key_object(&object, key);
    for (size_t i = 0; i < task->named_count; i++) {
        if (covers(&task->named[i].key, &object)) {
            task->named[i].is_found = true;
            is_selected = true;
        }
    }
    return is_selected;
}

/* Asks the master to record the object as lost. Prints an error and returns false if the master
 * refuses. */
static bool acknowledge(struct client *client, const struct key *key, const char *name)
{
    const struct http_call_spec spec = {
        .method = "PUT", .repeatable = true, .timeout_ms = REPAIR_MS};
    SCOPED_BUF path = {}, why = {};
    enum status st;
    int http;
    unsigned tries = 0;

    buf_adds(&path, ROUTE_ACKNOWLEDGE_LOSS);
    url_put_bytes(&path, "key", key->bytes, key->len);

    do {
        st = client_send(client, &spec, buf_text(&path));
        http = st ? 0 : client_status(client);
    } while (http != 409 && client_should_retry(client, st, &tries));

    if (http == 204)
        return true;

    if (http == 404) {
        buf_adds(&why, ": the object has just changed. Try again");
    } else if (http == 409) {
        buf_adds(&why, ": ");
        if (!client_reason(client, &why))
            client_why(client, st, &why);
    } else {
        client_why(client, st, &why);
    }
    output_error("could not acknowledge the loss of %s%s", name, buf_text(&why));
    return false;
}

/* Prints the line of one unreadable version. With --acknowledge, it first declares it lost. */
static void handle_loss(struct lost_task *task, const struct info *info)
{
    SCOPED_BUF name = {};
    struct key home;
    const struct record *rec = &info->record;

    /* Add the ID to the name of the newest version. That version is stored under its object's key,
     * which does not show the ID. */
    bool has_id = !key_is_internal(info->key.bytes, info->key.len) &&
                  !naming_is_null(rec->naming) &&
                  !version_key(&home, &info->key, version_id_of(rec->generation, rec->naming));
    history_full_name(&name, has_id ? &home : &info->key);

    task->has_listed = !task->acknowledges;
    bool is_acknowledged = rec->loss_acknowledged;
    if (!is_acknowledged && task->acknowledges)
        is_acknowledged = acknowledge(task->client, &info->key, buf_text(&name));

    if (is_acknowledged)
        say("acknowledged %s\n", buf_text(&name));
    else if (task->acknowledges)
        task->has_failed = true;
    else
        say("unreadable   %s\n", buf_text(&name));
}

/*
 * Calls handle_loss() for each selected version that cannot be read. Returns false if the listing
 * fails.
 */
static bool visit_losses(struct lost_task *task)
{
    struct keylist *list = keylist_new(task->client, "/", 1);
    SCOPED_INFO info = {};
    enum status st;
    while (!(st = keylist_next(list, &info)))
        if (info.is_unreadable && select_key(task, &info.key))
            handle_loss(task, &info);

    keylist_free(list);
    return st == ST_NOT_FOUND;
}

static void add_uncertain(void *arg, const struct key *home, const struct scan_file *)
{
    struct lost_task *task = arg;
    SCOPED_BUF line = {};
    buf_adds(&line, "uncertain    ");
    history_full_name(&line, home);
    buf_addc(&line, '\n');

    if (select_key(task, home) && !strstr(buf_text(&task->uncertain), buf_text(&line)))
        buf_adds(&task->uncertain, buf_text(&line));
}

/* Prints the uncertain keys. A volume that cannot be asked only causes a message, because a client
 * may have access to the master alone. */
static void list_uncertain(struct lost_task *task)
{
    (void)uncertain_find(task->client, NULL, add_uncertain, task);
    say("%s", buf_text(&task->uncertain));
    if (task->uncertain.len)
        output_error("an uncertain key was either deleted or lost; see " UNCERTAIN_HELP);
    buf_free(&task->uncertain);
}

static int run_task(struct lost_task *task, char *const *args)
{
    for (size_t i = 0; i < task->named_count; i++)
        if (!arguments_key(args[i], task->raw, &task->named[i].key))
            return EXIT_TROUBLE;

    task->client = client_new(task->master);
    if (!task->client)
        return EXIT_TROUBLE;

    if (!visit_losses(task))
        return EXIT_FAILED;
    if (!task->acknowledges)
        list_uncertain(task);
    if (task->has_listed && isatty(STDOUT_FILENO))
        output_note("If you still have an old disk, mount it and run 'larder recover OLD_DIR'.");

    for (size_t i = 0; i < task->named_count; i++) {
        if (task->named[i].is_found)
            continue;
        output_error("%s is not known to be lost. If it cannot be read, run 'larder verify', and "
                     "try again",
                     args[i]);
        task->has_failed |= task->acknowledges;
    }

    if (task->acknowledges) /* Lets the next `larder status` show the result. */
        (void)wait_for_count(task->client, COUNT_MS);
    return output_flush() && !task->has_failed ? EXIT_OK : EXIT_FAILED;
}

static int run(void *arg, char *const *args, int count)
{
    struct lost_task *task = arg;
    if (task->acknowledges && task->all == (count > 0)) {
        output_error("--acknowledge needs either keys or --all; 'larder lost' lists the keys");
        return EXIT_TROUBLE;
    }

    task->named_count = (size_t)count;
    task->named = xcalloc(task->named_count, sizeof *task->named);
    int result = run_task(task, args);

    client_free(task->client);
    free(task->named);
    return result;
}

static int resolve_urls(void *arg, char *const *args, int count)
{
    const struct lost_task *task = arg;
    const struct s3_url_plan plan = {
        .master = task->master, .raw = task->raw, .others = S3_URL_PREFIX, .last = S3_URL_PREFIX};
    return s3_url_run(&plan, run, arg, args, count);
}

static const char summary[] =
    "Lists the objects and versions that cannot be read, each as 'unreadable' or 'acknowledged'.\n"
    "A key is 'uncertain' if the index was recovered, lacks a version that is in quarantine,\n"
    "and cannot tell whether that version was deleted.\n"
    "A KEY limits the command to the versions of that object, or to a folder if it ends in '/'.\n"
    "To bring objects back from an old disk, run 'larder recover OLD_DIR'.\n\n"
    "With --acknowledge, declares them lost, so that 'larder status', repairs and drains no\n"
    "longer wait for them. Nothing is deleted: each keeps its record, its lock and any remaining\n"
    "files, and is a normal object again if its files return. The master first tries a repair,\n"
    "and refuses if that succeeds, or if a volume that may have the object is offline.\n"
    "See larder-recovery(7), 'Acknowledge a loss'.\n"
    "Exit status: 0 success, 1 a request failed or was refused, 2 usage error.\n\n"
    "Examples:\n"
    "  # List everything that cannot be read.\n"
    "  larder lost\n"
    "  # Accept that one object is lost.\n"
    "  larder lost --acknowledge photos/cat.jpg";

int lost_run(int argc, char **argv)
{
    struct lost_task task = {};
    const struct option_spec options[] = {
        MASTER_OPTION(task.master),
        {"acknowledge", 0, OPTION_FLAG, &task.acknowledges, 0, 0, NULL, NULL,
         "declare the objects lost, instead of listing them"},
        {"all", 0, OPTION_FLAG, &task.all, 0, 0, NULL, NULL,
         "with --acknowledge, select every unreadable object"},
        {"raw", 0, OPTION_FLAG, &task.raw, 0, 0, NULL, NULL,
         "take keys literally, instead of decoding %XX as in a URL"},
    };
    const struct option_program program = {"larder lost", "[OPTION]... [KEY]...", summary, options,
                                           countof(options)};
    return arguments_run(&program, argc, argv, 0, INT_MAX, resolve_urls, &task);
}
