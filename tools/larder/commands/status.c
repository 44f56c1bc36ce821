/*
 * This file implements `larder status`. It fetches the master's /admin/status and /admin/volumes,
 * chooses a layout for them, and decides the exit status.
 */
#include <fcntl.h>
#include <stdcountof.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/options/options.h"
#include "common/format/network/address.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/report.h"
#include "tools/larder/commands/machine/secrets.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/disks/membership.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/network/network.h"
#include "tools/larder/server/settings/report.h"
#include "tools/larder/service/service.h"
#include "tools/larder/status/layouts.h"
#include "tools/larder/status/leader.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

struct status_options {
    char *master;
    bool json, verbose;
};

/* Fetches `path` and copies the response into `body`, because the client's next request overwrites
 * its buffer. If the request fails, prints an error and returns false. */
static bool fetch(struct client *client, const char *path, struct buf *body)
{
    enum status st = client_request(client, "GET", path);
    if (st || client_status(client) != 200) {
        client_explain(client, st, "get the status", NULL);
        return false;
    }

    size_t len;
    const char *text = client_body(client, &len);
    buf_add(body, text, len);
    return true;
}

/* Fetches /admin/status, and retries briefly while the master is counting replicas. The master
 * counts after it starts, and updates its counts whenever a disk appears, fails or is replaced.
 * That usually takes only a moment. */
static bool fetch_when_counted(struct client *client, struct buf *body)
{
    enum { TRIES = 15, PAUSE_MS = 100 };
    for (unsigned tries = 1; fetch(client, ROUTE_STATUS, body); tries++) {
        SCOPED_STATUS status = {};
        bool is_valid = store_status_take(&status, json_parse(buf_text(body), body->len, NULL));

        /*
         * Wait only for a plain count, and not if the master is not ready, a shard is missing, or
         * keys are moving between shards.
         */
        bool waits = is_valid && status.has_census && !status.census.whole && status.ready &&
                     !status.partial && !status.has_move;
        if (!waits || tries == TRIES)
            return true;

        buf_clear(body);
        interrupt_sleep(PAUSE_MS);
    }
    return false;
}

static unsigned terminal_columns(void)
{
    struct winsize size;
    return ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col ? size.ws_col : 80;
}

/* Returns the membership record of this machine's service, or NULL. The caller frees it. */
static struct membership *read_service_record(void)
{
    SCOPED_BUF path = {}, text = {};
    if (!local_config_is_service() || !local_config_disk())
        return NULL;
    buf_addf(&path, "%s/" RECORD_FILE, local_config_disk());
    if (durable_read(AT_FDCWD, buf_text(&path), &text))
        return NULL;

    char self[IDENTITY_SIZE + 1];
    const char *why;
    return membership_parse(buf_text(&text), text.len, self, &why);
}

/* Names the disks of this machine that have left the store. The master lists no such volume, so the
 * status of a machine that has returned would otherwise show no problem. */
static void name_former_disks(const struct volume_list *volumes)
{
    struct membership *members = volumes->count ? read_service_record() : NULL;
    for (size_t i = 0; members && i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        if (disk->name[0] && !disk->replaces && !volume_list_by_name(volumes, disk->name))
            output_error("the store does not use %s, because that disk was given up or retired. To "
                         "refill it, and to recover what only it has, run 'larder disk replace %s'",
                         disk->path, disk->path);
    }
    membership_free(members);
}

/* Names the master that has responded, if it is another machine's and reports problems. */
static void name_other_master(const struct store_status *status)
{
    const char *own = local_config_own_address();
    if (!own || !status->has_cluster || !status->problems.count)
        return;
    if (!address_same_host(own, status->cluster.address))
        output_error("this status comes from the master at %s, which is what \"this master\" and "
                     "\"this machine\" mean in it",
                     status->cluster.address);
}

/* Prints the tables, and then what this master cannot know about the volumes. */
static void print_tables(const struct store_status *status, struct volume_list *volumes,
                         const struct status_options *options)
{
    SCOPED_BUF refused = {};
    leader_mark_refused(volumes, status, &refused);
    if (isatty(STDOUT_FILENO))
        layout_for_terminal(status, volumes, terminal_columns(), options->verbose);
    else
        layout_for_pipe(status, volumes);
    if (!output_flush())
        return;

    name_other_master(status);
    if (refused.len)
        output_error("the store's leader refuses these volumes:%s", buf_text(&refused));
    name_former_disks(volumes);
}

/* Prints the two responses and returns the exit status. Without --json, the exit status shows
 * whether the store is healthy, so that scripts need not parse the table. With --json, it shows
 * only whether there is a valid document. */
static int print_status(const struct buf *master, const struct buf *volumes,
                        const struct status_options *options)
{
    SCOPED_STATUS status = {};
    SCOPED_VOLUME_LIST list = {};
    bool is_valid = store_status_take(&status, json_parse(buf_text(master), master->len, NULL)) &&
                    volume_list_read(&list, json_parse(buf_text(volumes), volumes->len, NULL));

    int result = EXIT_FAILED;
    const char *brace = strchr(buf_text(volumes), '{');
    if (!is_valid || !brace) {
        output_error("cannot parse the master's response; check that the versions match");
    } else if (options->json) {
        /* Splice the members of /admin/volumes into the output object. */
        say("{\"status\":%s,%s", buf_text(master), brace + 1);
        result = EXIT_OK;
    } else {
        print_tables(&status, &list, options);
        result = report_is_healthy(&status, &list) ? EXIT_OK : EXIT_FAILED;
    }

    return output_flush() ? result : EXIT_FAILED;
}

/* Warns of settings that are still in force although their lines were deleted from this machine's
 * configuration. The master cannot report them, because only this machine knows of those lines. */
static void warn_of_deleted_lines(void)
{
    struct settings_report report = {.dir = -1};
    if (local_config_disk() && !settings_report_open(&report, local_config_disk()))
        settings_report_warn(&report);
    settings_report_close(&report);
}

static bool is_master_stopped(const struct membership *members)
{
    if (role_of(members) == ROLE_VOLUMES)
        return false;

    const struct roster_machine *self =
        members->roster ? roster_find(members->roster, members->machine) : NULL;
    const char *own = self ? self->address : local_config_master();
    struct address address;
    if (!own || address_parse(&address, own, strlen(own), ADDRESS_ANY_SCHEME))
        return false;
    return !network_accepts(address.host, address.port);
}

/* Warns if the service's master is not running. The other masters cannot tell why, and a master
 * with a corrupt index never gets far enough to report that. */
static void warn_of_stopped_master(void)
{
    struct membership *members = read_service_record();
    bool is_stopped = members && is_master_stopped(members);
    membership_free(members);
    if (!is_stopped)
        return;

    output_error("this machine's master is not running; %s shows "
                 "why. If that says that the index is corrupt or missing, run 'larder rebuild' on "
                 "this machine, or 'larder restore' with a backup of the index",
                 service_has_unit() ? "'journalctl -e -u " SERVICE_UNIT "'"
                                    : "the log of 'larder server'");
}

static void advise_on_secrets(void)
{
    struct membership *members = read_service_record();
    if (members)
        secrets_advise(members);
    membership_free(members);
}

/* Runs the command and returns its exit status. Both responses are fetched before anything is
 * printed, because partial output would look like a store with no volumes. */
static int show_status(void *arg, char *const *, int)
{
    const struct status_options *options = arg;
    SCOPED_BUF master = {};
    SCOPED_BUF volumes = {};
    SCOPED_CLIENT *client = client_new(options->master);
    if (!client)
        return EXIT_TROUBLE;

    bool has_responses = fetch_when_counted(client, &master);
    if (has_responses)
        has_responses = fetch(client, ROUTE_VOLUMES, &volumes);
    int result = has_responses ? print_status(&master, &volumes, options) : EXIT_FAILED;

    if (has_responses && !options->json) {
        warn_of_deleted_lines();
        advise_on_secrets();
    }
    if (!options->json) {
        warn_of_stopped_master();
        secrets_warn_if_unfinished();
    }
    return result;
}

int status_run(int argc, char **argv)
{
    struct status_options settings = {};
    const struct option_spec options[] = {
        MASTER_OPTION(settings.master),
        {"json", 'j', OPTION_FLAG, &settings.json, 0, 0, NULL, NULL,
         "print one JSON document: {\"status\":{...},\"volumes\":[...]}"},
        {"verbose", 'v', OPTION_FLAG, &settings.verbose, 0, 0, NULL, NULL,
         "on a terminal, also show the volumes' details and internal counters"},
    };

    const struct option_program program = {
        "larder status", "[OPTION]...",
        "Shows whether the store accepts writes and serves reads, any problems and what to do,\n"
        "which failures the store survives without losing data, and which would stop it.\n"
        "Then shows how much more data fits, and the directories, machines, shards and buckets.\n"
        "A disk is listed only if it has a problem. larder-status(1) explains each line.\n"
        "States: up, draining, full, read-only, down, disk down, degraded (some disks are not\n"
        "up), unknown (not checked yet), slow (missed a health check or has a stalled disk),\n"
        "lost (down for longer than --down-after), foreign (wrong identity, or a duplicate of\n"
        "another volume). Disks can be stalled or given-up.\n"
        "If the output is not a terminal, it has a fixed layout for scripts, with all counters.\n"
        "There, KIND is larder, or plain for a WebDAV server. ERRORS counts a volume's requests\n"
        "without a response since the master started, or a disk's I/O errors.\n"
        "'repair' is the queue of under-replicated keys, and 'sweep' scans the index for them.\n"
        "'audit' compares the index with the volumes. 'scrub' reads and checks a volume's files.\n"
        "Exit status: 0 if nothing is refused, all volumes are up, no disk is down or foreign,\n"
        "no key is under-replicated, and none has all its replicas on one of several machines\n"
        "(with --json: if the master responds); 1 otherwise; 2 for a usage error.\n\n"
        "Examples:\n"
        "  # Check the store on this machine.\n"
        "  larder status\n"
        "  # Check the store that 'larder server' runs in the directory 'data'.\n"
        "  larder status --store data\n"
        "  # Get the status of another store as JSON.\n"
        "  larder status --json -m store1:3000",
        options, countof(options)};
    return arguments_run(&program, argc, argv, 0, 0, show_status, &settings);
}
