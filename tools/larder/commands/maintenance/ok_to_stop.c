/*
 * Implements `larder ok-to-stop`, in these steps:
 *
 * 1. Have every disk read, check which members of etcd run, count the objects that depend on
 *    the machine, and apply stop_rules.h.
 * 2. If coded objects would have no fragment to spare, scrub the store, and repeat step 1.
 * 3. Send the readiness probe to every master. This comes last, because it covers the objects that
 *    were uploaded during the other steps.
 */
#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>

#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/base/options/options.h"
#include "common/format/network/address.h"
#include "common/format/network/scheme.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/volume_choice.h"
#include "tools/larder/commands/maintenance/repair.h"
#include "tools/larder/commands/maintenance/stop_rules.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { POLL_MS = 250, COUNT_WAIT_MS = 30 * 1000 };

struct stop_check {
    char *master;
    bool scrubs;
    const char *name; /* The machine, as it was typed. */
    struct client *client;
    struct departure store;
    struct volume_choice machine;
};

/* --- The objects and the disks --- */

/* Finds the volumes of the named machine. It also accepts the HOST:PORT that `larder status` shows
 * in its table of machines. */
static bool find_machine(struct stop_check *check)
{
    const struct status_availability *availability = &check->store.status.availability;
    bool is_listed = false;
    for (size_t i = 0; i < availability->machine_count; i++)
        is_listed |= address_same(availability->machines[i].address, check->name);

    char host[ADDRESS_HOST_SIZE];
    (void)snprintf(host, sizeof host, "%.*s", (int)address_host_length(check->name), check->name);
    return volume_choice_find_machine(&check->machine, &check->store.volumes,
                                      is_listed ? host : check->name);
}

/* Fetches the store's state, and finds the machine in it. Prints an error on failure. */
static bool fetch(struct stop_check *check)
{
    volume_choice_free(&check->machine);
    departure_free(&check->store);
    check->store = (struct departure){};

    enum status st = departure_fetch_volumes(&check->store, check->client);
    if (!check->store.has_volumes || !departure_fetch_rest(&check->store, check->client, &st)) {
        client_explain(check->client, st, "get the status", NULL);
        return false;
    }
    return find_machine(check);
}

/* Calls fetch() until the master has counted the replicas, or COUNT_WAIT_MS has passed. The master
 * counts them again if a disk has just turned out to be down. Returns false only if fetch()
 * fails. */
static bool fetch_when_counted(struct stop_check *check)
{
    uint64_t until_ms = loop_now_ms() + COUNT_WAIT_MS;
    while (fetch(check)) {
        if (check->store.status.census.whole || loop_now_ms() >= until_ms)
            return true;
        interrupt_sleep(POLL_MS);
    }
    return false;
}

static void say_obstacle(const struct stop_check *check, enum stop_obstacle obstacle,
                         uint64_t objects)
{
    const struct store_status *status = &check->store.status;
    say("Do not stop or replace %s: ", check->name);
    if (check->machine.count == check->store.volumes.count) {
        say("it has all of the store's disks, so the store is unavailable while it is stopped.\n");
        say("To change that, see larder-disks(7), 'Add a machine'.\n");
        return;
    }

    switch (obstacle) {
    case STOP_LAST_REPLICAS:
        say("%" PRIu64 " object%s cannot be read without it.\n", objects, objects == 1 ? "" : "s");
        break;
    case STOP_SINGLE_WRITES:
        say("it may get the only replica of an upload at any time, because --min-replicas is 1.\n");
        say("Raise that option, or empty the machine with 'larder retire'.\n");
        break;
    case STOP_NO_MARGIN:
        say("the store may not survive its loss.\n");
        break;
    case STOP_CRITICAL:
        say("no object depends on it, but the store would stop until it returns.\n");
        break;
    case STOP_TOO_FEW_VOLUMES:
        say("no object depends on it, but too few volumes would remain for uploads.\n");
        break;
    case STOP_NONE:
    case STOP_UNKNOWN:
        say("the store cannot tell now which objects depend on it.\n");
        break;
    }

    say("status: %s\nsurvives: %s\n", status->verdict, status->survives.statement.text);
    if (status->has_availability)
        say("availability: %s\n", status->availability.statement.text);
    say("See 'larder status', and run this command again when the cause is corrected.\n");
}

/* Runs step 1, and returns an exit status. */
static int examine(struct stop_check *check)
{
    if (!departure_await_checks(check->client))
        return EXIT_TROUBLE;
    departure_await_etcd(check->client);
    if (!fetch_when_counted(check))
        return EXIT_TROUBLE;

    struct last_keys last = departure_count_last(&check->machine, check->client);
    enum stop_obstacle obstacle = stop_rules_obstacle(&check->store, &check->machine, &last);
    if (obstacle == STOP_NONE)
        return EXIT_OK;
    say_obstacle(check, obstacle, last.readable + last.unreadable);
    return EXIT_FAILED;
}

/* Runs step 2, and returns an exit status. */
static int scrub(struct stop_check *check)
{
    output_note("Scrubbing the store first, because a corrupt fragment cannot be repaired without "
                "this machine. This reads every file. For a mere restart, or after a recent scrub, "
                "use --no-scrub.");
    if (scrub_and_wait(check->client) == WAIT_DONE)
        return examine(check);
    say("Do not stop or replace %s: the scrub has not succeeded.\n", check->name);
    return EXIT_FAILED;
}

/* --- The masters --- */

/* Sends the readiness probe to a master, and prints the verdict if it fails. */
static bool probe_master(const struct stop_check *check, const char *address)
{
    SCOPED_BUF url = {}, why = {};
    buf_addf(&url, "%s%s", url_scheme(), address);
    SCOPED_CLIENT *client = client_new(buf_text(&url));
    if (client) {
        enum status st = client_request(client, "GET", ROUTE_READY "?serving");
        if (!st && client_status(client) == 200)
            return true;
        client_why(client, st, &why);
    }

    say("Do not stop or replace %s: a master is not ready%s\n", check->name, buf_text(&why));
    return false;
}

static bool probe_list(const struct stop_check *check, const struct status_texts *masters)
{
    for (size_t i = 0; i < masters->count; i++)
        if (!probe_master(check, masters->list[i]))
            return false;
    return true;
}

/* Runs step 3, and returns whether all masters are ready. A store's only master is in neither list,
 * and is not probed, because its response would say nothing about the other machines. */
static bool probe_masters(const struct stop_check *check)
{
    const struct store_status *status = &check->store.status;
    for (size_t i = 0; i < status->shard_count; i++)
        if (!probe_list(check, &status->shards[i].masters))
            return false;
    return probe_list(check, &status->cluster.member_addresses);
}

/* --- The command --- */

/* Says yes, and names whatever has not been examined. */
static void say_yes(const struct stop_check *check)
{
    const struct departure *store = &check->store;
    bool lacks_scrub = !check->scrubs && stop_rules_needs_scrub(store, &check->machine);
    say("%s may be stopped%s now: no object depends on it.\n", check->name,
        lacks_scrub ? "" : " or replaced");
    if (lacks_scrub)
        say("Replace it only if a scrub has just succeeded.\n");

    /* Only the roster says where masters run, and it does not cover other shards. */
    if (!departure_machine_of(store, &check->machine) || store->status.has_shards)
        say("If it also runs a master or etcd, check that the store can do without them.\n");

    /* A volume whose read age is 0 does not report when its disks were last tested. */
    for (size_t i = 0; i < store->volumes.count; i++) {
        const struct listed_volume *volume = &store->volumes.items[i];
        if (volume_readable(volume->now.state) && !volume->read_age_ms)
            say("The disks of %s were not tested, because that server does not report such "
                "tests.\n",
                volume->address);
    }

    if (stop_rules_is_in_use(&check->machine))
        say("Stop it within 15 seconds, or run this command again.\n");
}

static int decide(struct stop_check *check)
{
    /* A mistyped name is refused before any disk is woken. */
    client_find_leader(check->client);
    if (!fetch(check))
        return EXIT_TROUBLE;

    int status = examine(check);
    if (status == EXIT_OK && check->scrubs &&
        stop_rules_needs_scrub(&check->store, &check->machine))
        status = scrub(check);
    if (status != EXIT_OK)
        return status;

    if (stop_rules_is_in_use(&check->machine) && !probe_masters(check))
        return EXIT_FAILED;
    say_yes(check);
    return EXIT_OK;
}

static int run(void *arg, char *const *args, int)
{
    struct stop_check *check = arg;
    check->name = args[0];
    check->client = client_new(check->master);
    if (!check->client)
        return EXIT_TROUBLE;

    int status = decide(check);
    volume_choice_free(&check->machine);
    departure_free(&check->store);
    client_free(check->client);
    return output_flush() ? status : EXIT_TROUBLE;
}

static const char summary[] =
    "Says whether a machine may be stopped or replaced now. It has every disk of the store read,\n"
    "even one that sleeps, and checks that no object depends on the machine, and that the store\n"
    "stays available without it. If erasure-coded objects would have no fragment to spare, it\n"
    "also runs a scrub, which can take hours.\n\n"
    "MACHINE is a name in 'larder status', or the host in its volumes' addresses. The answer\n"
    "holds for 15 seconds, and for only one machine at a time.\n"
    "Exit status: 0 yes, 1 no, 2 usage error, or the store could not be examined.\n\n"
    "Examples:\n"
    "  # Switch store3 off, unless the store needs it.\n"
    "  larder ok-to-stop store3 && ssh store3 poweroff\n"
    "  # Check before a restart, after which the disks return.\n"
    "  larder ok-to-stop --no-scrub store3";

int ok_to_stop_run(int argc, char **argv)
{
    struct stop_check check = {.scrubs = true};
    const struct option_spec options[] = {
        MASTER_OPTION(check.master),
        {"scrub", 0, OPTION_FLAG, &check.scrubs, 0, 0, NULL, NULL,
         "run a scrub if erasure coding calls for one; --no-scrub skips it (default: on)"},
    };
    const struct option_program program = {"larder ok-to-stop", "[OPTION]... MACHINE", summary,
                                           options, countof(options)};
    return arguments_run(&program, argc, argv, 1, 1, run, &check);
}
