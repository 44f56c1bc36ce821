/*
 * Implements `larder remove-shard`. The command finds the shard's number, asks the store to start
 * moving the shard's keys, and waits for the move to end. A shard's number is called its name in
 * the shard map. Numbers are never reused, so running the command twice cannot remove a different
 * shard.
 */
#include <ctype.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/placement/shard_map.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/wait.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { PAUSE_MS = 300, REASON_SIZE = 1024 };

struct removal {
    char *master;
    bool force;
    struct client *client;
    unsigned name;          /* The number of the shard to remove, or 0 if it was not found. */
    uint64_t final_version; /* The first version of the shard map without the shard. */
    char last_reason[REASON_SIZE]; /* The reason for waiting that was printed last. */
    bool is_held; /* When last seen, the shard was waiting only for a webhook target. */
};

/* --- Finding the shard. On failure, these functions print an error and return false or 0. --- */

static bool fetch_report(struct client *client, struct shard_report *report)
{
    enum status st = client_request(client, "GET", ROUTE_SHARDS);
    SCOPED_JSON *json = st ? NULL : client_json(client);
    bool valid = shard_report_read(report, json);
    if (!valid)
        client_explain(client, st, "list the shards", NULL);
    return valid;
}

/* Asks the master at `address` for its shard number. This is needed if the shard map spells the
 * address differently, or if the shard has already left. */
static unsigned ask_name(const struct shard_report *store, const char *address)
{
    struct shard_report report = {};
    SCOPED_CLIENT *client = client_new(address);
    unsigned name = 0;

    if (!client || client_request(client, "GET", ROUTE_HEALTH))
        output_error("the store has no shard at %s, and no master responds there; 'larder status' "
                     "lists the shards",
                     address);
    else if (fetch_report(client, &report) && !strcmp(report.store, store->store) &&
             report.map->self)
        name = report.map->self;
    else if (report.map)
        output_error("the master at %s is not a shard of the store at %s; check the -m option",
                     address, store->address);
    free(report.map);
    return name;
}

/* Returns the number of the shard that `text` names, either by number or by a master's URL. */
static unsigned find_name(const struct shard_report *store, const char *text)
{
    const struct shard_map *map = store->map;
    char url[SHARD_ADDRESS] = "", address[VOLUME_NAME_MAX + 1], *rest;
    unsigned long name = strtoul(text, &rest, 10);
    if (!*rest && name && name <= map->last)
        return (unsigned)name;

    for (size_t i = 0; text[i] && i < sizeof url - 1; i++)
        url[i] = (char)tolower((unsigned char)text[i]);
    if (!*rest || strchr(text, ',') || placement_volume_name(url, strlen(url), address)) {
        output_error(
            "the store has no shard '%s'; use a shard number or master URL from 'larder status'",
            text);
        return 0;
    }

    for (size_t i = 0; i < map->count; i++)
        if (shard_has_master(&map->shards[i], address))
            return map->shards[i].name;
    return ask_name(store, address);
}

/* --- Moving the shard's keys --- */

/* Sleeps briefly. First it prints `why`, unless that is NULL or the same as the previous reason. */
static void pause_for(struct removal *removal, const char *why)
{
    if (why && strncmp(removal->last_reason, why, REASON_SIZE - 1) != 0) {
        output_error("waiting: %s", why);
        (void)snprintf(removal->last_reason, REASON_SIZE, "%s", why);
    }
    interrupt_sleep(PAUSE_MS);
}

/* Asks the store to remove the shard, and retries while the response is 503. Returns true if the
 * removal has started, or if the shard has already left (404). */
static bool start_removal(struct removal *removal)
{
    struct client *client = removal->client;
    char name[16];
    int http;
    (void)snprintf(name, sizeof name, "%u", removal->name);

    do {
        SCOPED_BUF reason = {};
        enum status st = client_post(client, ROUTE_SHARDS "?remove", name);
        http = st ? 0 : client_status(client);
        bool has_reason = false;
        if (http == 503 || http == 409)
            has_reason = client_reason(client, &reason);

        if (http == 503)
            pause_for(removal, has_reason ? buf_text(&reason) : status_reason(http));
        else if (has_reason)
            output_error("could not remove shard %s: %s", name, buf_text(&reason));
        else if (http != 200 && http != 404)
            client_explain(client, st, "remove the shard", NULL);
    } while (http == 503 && !interrupt_seen());

    SCOPED_JSON *report = http == 200 ? client_json(client) : NULL;
    const struct json *map = json_member(report, "map");
    if (map) {
        /* If this shard is still leaving, the next version is the first without it. */
        bool is_leaving = json_unsigned(map, "leaves") == removal->name;
        removal->final_version = json_unsigned(map, "number") + is_leaving;
    } else {
        removal->final_version = client_map_number(client);
    }
    return http == 200 || http == 404;
}

/*
 * Returns whether the removed shard is absent from the status, and every remaining shard has the
 * final version of the shard map.
 *
 * The status may come from the removed shard's own master. That master needs no separate check: it
 * builds the list from its shard map, so it omits itself only once it has the final version.
 */
static bool has_ended(const struct removal *removal, const struct store_status *status)
{
    for (size_t i = 0; i < status->shard_count; i++) {
        const struct status_shard *shard = &status->shards[i];
        if (shard->name == removal->name || shard->list < removal->final_version)
            return false;
    }
    return status->shard_count > 0;
}

/* Says why the shard cannot leave, and with --force tells it to drop the events. That is repeated
 * at every poll, because a new leader would not know of it. Returns false if it is refused. */
static bool wait_for_target(struct removal *removal, const struct status_problem *problem)
{
    SCOPED_BUF why = {};
    if (removal->force) {
        enum status st = client_post(removal->client, ROUTE_DROP_EVENTS, NULL);
        if (!st && client_status(removal->client) / 100 == 4) {
            client_explain(removal->client, ST_OK, "drop the events", NULL);
            return false;
        }
    }

    buf_addf(&why, "the webhook target '%s' does not accept the events of shard %u: %s. ",
             problem->subject, removal->name, problem->cause);
    buf_adds(&why, removal->force
                       ? "Unless it recovers at once, the shard drops them, and logs their number"
                       : problem->advice);
    pause_for(removal, buf_text(&why));
    return true;
}

/*
 * Polls the status until the shard has left, and prints what delays the move. Returns false after
 * an error or a signal.
 */
static bool wait_for_end(struct removal *removal)
{
    struct progress *progress = progress_new("moving", "keys", 0);
    SCOPED_STATUS status = {};
    bool ended = false, refused = false;

    while (!ended && !refused && !wait_fetch_status(removal->client, &status)) {
        bool waits = (status.move.awaited || status.partial) && status.problems.count;
        ended = has_ended(removal, &status);
        bool is_leaving = status.move.leaves == removal->name;
        const struct status_problem *stuck =
            is_leaving ? problems_find(&status.problems, PROBLEM_CODE_EVENTS_HOLD_SHARD) : NULL;
        removal->is_held = stuck != NULL;

        if (progress && is_leaving)
            progress_set(progress, status.move.passed, status.move.total);
        if (stuck)
            refused = !wait_for_target(removal, stuck);
        else if (!ended)
            pause_for(removal, waits ? status.problems.list[0].problem : NULL);
    }

    progress_free(progress);
    return ended;
}

static int run(void *arg, char *const *args, int)
{
    struct removal *removal = arg;
    struct shard_report store = {};
    removal->client = client_new(removal->master);
    if (!removal->client)
        return EXIT_TROUBLE;

    if (fetch_report(removal->client, &store))
        removal->name = find_name(&store, args[0]);

    interrupt_watch();
    bool started = false, ended = false;
    if (removal->name)
        started = start_removal(removal);
    if (started)
        ended = wait_for_end(removal);

    if (ended)
        say("shard %u is removed, and the other shards have its keys. You can stop its master once "
            "no client or volume server uses that master's address\n",
            removal->name);
    else if (started)
        output_error("the shard is still %s, so keep its master running. To wait for "
                     "it again, run 'larder remove-shard %u'",
                     removal->is_held ? "sending its events" : "moving its keys", removal->name);
    else if (interrupt_seen())
        output_error("interrupted; run the command again to continue");

    free(store.map);
    client_free(removal->client);
    return output_flush() && ended ? EXIT_OK : EXIT_FAILED;
}

int remove_shard_run(int argc, char **argv)
{
    struct removal removal = {};
    const struct option_spec options[] = {
        MASTER_OPTION(removal.master),
        {"force", 0, OPTION_FLAG, &removal.force, 0, 0, NULL, NULL,
         "drop the shard's events if their webhook target is stuck"},
    };

    const struct option_program program = {
        "larder remove-shard", "[OPTION]... URL|NUMBER",
        "Moves a shard's keys to the other shards and removes it from the store. Identify the\n"
        "shard by its master's URL or by its number in 'larder status'. No replicas are moved, "
        "and\n"
        "clients can keep using the store. The command waits for shards that are down, and "
        "returns\n"
        "when you can stop the shard's master. Interrupting it does not stop the move.\n"
        "The shard leaves only after its webhook targets have accepted its events.\n"
        "If the store has credentials, that master refuses clients once its keys have moved, so\n"
        "point them at another master first.\n"
        "--master can name any master of the store.\n"
        "To add a shard, start 'larder-master --join URL'.\n"
        "Exit status: 0 the shard is removed (or already was), 1 it is not, 2 usage error.\n\n"
        "Examples:\n"
        "  # Remove the shard that has the number 2 in 'larder status'.\n"
        "  larder remove-shard 2\n"
        "  # Remove the shard whose master is at this URL.\n"
        "  larder remove-shard http://index2:3000",
        options, countof(options)};
    return arguments_run(&program, argc, argv, 1, 1, run, &removal);
}
