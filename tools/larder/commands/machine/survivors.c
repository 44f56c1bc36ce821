/* Probes the store's machines and volumes before a takeover; see survivors.h. */
#include "tools/larder/commands/machine/survivors.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "tools/larder/api/client.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/terminal/output.h"

/* --- Asking --- */

/* Loads the CA and the cluster secret for the requests to the masters. */
static bool connect_to_store(const struct job *job)
{
    const char *dir = disk_survey_find_file(&job->survey, "client.conf");
    if (!dir) {
        output_error("cannot ask the other machines, because no disk has a client.conf. Start the "
                     "service once");
        return false;
    }
    return job_connect_to_machines(job, dir);
}

/* Fetches what the master at `address` knows. `report` stays empty if it does not respond. Prints
 * an error and returns false if it runs an old release, because it may well be serving. */
static bool ask_master(const struct job *job, const char *address, struct departure *report)
{
    SCOPED_BUF url = {};
    enum status st;
    buf_addf(&url, "%s://%s", job->survey.members->tls ? "https" : "http", address);

    bool is_old;
    SCOPED_CLIENT *client = client_new_unless_old(buf_text(&url), &is_old);
    if (client && (departure_fetch_rest(report, client, &st) || !st))
        (void)departure_fetch_volumes(report, client);
    return !is_old;
}

static bool examine_machine(const struct job *job, const struct roster_machine *entry,
                            struct survivor *machine, struct departure *report)
{
    const struct store_status *status = &report->status;
    machine->port = addresses_split(entry->address, machine->host);
    machine->has_seat = roster_has_seat(job->survey.members->roster, entry->id);
    machine->responds = network_accepts(machine->host, machine->port);
    if (!machine->responds)
        return true;
    if (!ask_master(job, entry->address, report))
        return false;

    /* The machines in the status come from the roster in that master's index. */
    machine->has_index = status->availability.machine_count > 0;
    machine->is_sole = machine->has_index && !status->has_cluster;
    machine->has_leader = status->has_cluster && *status->cluster.leader &&
                          !problems_find(&status->problems, PROBLEM_CODE_NO_QUORUM);
    return true;
}

/* A machine that hangs still accepts connections, and so does a wiped one. Only the master can tell
 * that their volumes are of no use. A stopped service has no volume servers, so this machine's own
 * volumes are judged by their disks. */
static bool is_missing(const struct survivors *survivors, const struct job *job,
                       const struct member_volume *volume)
{
    const struct membership *members = job->survey.members;
    for (size_t i = 0; i < members->disk_count; i++)
        if (strcmp(members->disks[i].name, volume->name) == 0)
            return disk_survey_condition(&job->survey, &members->disks[i]) < DISK_READ_ONLY ||
                   inspection_is_listed(&job->conf.options.without, members->disks[i].path);

    const struct listed_volume *entry = volume_list_by_name(&survivors->own.volumes, volume->name);
    if (entry && !volume_readable(entry->now.state))
        return true;

    char host[NETWORK_HOST_SIZE];
    unsigned port = addresses_split(volume->address, host);
    return !network_accepts(host, port);
}

static bool examine_volumes(struct survivors *survivors, const struct job *job)
{
    const struct member_volumes *volumes = &job->survey.members->volumes;
    for (size_t i = 0; i < volumes->count; i++) {
        const struct member_volume *volume = &volumes->items[i];
        if (volume->removed)
            continue;

        if (!is_missing(survivors, job, volume))
            survivors->remaining++;
        else if (!member_volumes_add(&survivors->missing, volume->name, volume->address, false))
            return false;
    }
    return true;
}

bool survivors_find(struct survivors *survivors, const struct job *job)
{
    const struct membership *members = job->survey.members;
    output_note("Checking the store's machines.");
    if (!connect_to_store(job))
        return false;

    survivors->machines = xcalloc(members->roster->count, sizeof *survivors->machines);
    for (size_t i = 0; i < members->roster->count; i++) {
        const struct roster_machine *entry = &members->roster->machines[i];
        struct survivor *machine = &survivors->machines[survivors->count++];
        struct departure report = {};
        machine->is_self = strcmp(entry->id, members->machine) == 0;
        bool is_examined =
            examine_machine(job, entry, machine, machine->is_self ? &survivors->own : &report);
        departure_free(&report);
        if (!is_examined)
            return false;
    }

    if (examine_volumes(survivors, job))
        return true;
    output_error("the store's list of volumes has an invalid name or address");
    return false;
}

void survivors_free(struct survivors *survivors)
{
    free(survivors->machines);
    departure_free(&survivors->own);
    member_volumes_free(&survivors->missing);
}

/* --- Judging --- */

enum survivors_verdict survivors_judge(const struct survivor *machines, size_t count,
                                       const struct survivor **witness)
{
    const struct survivor *self = NULL, *partner = NULL;
    size_t seats = 0;
    for (const struct survivor *machine = machines; machine < machines + count; machine++) {
        seats += machine->has_seat && machine->responds;
        if (machine->is_self) {
            self = machine;
        } else if (machine->is_sole || machine->has_leader) {
            *witness = machine;
            return SURVIVORS_SERVE;
        } else if (machine->has_seat && machine->has_index) {
            partner = machine;
        }
    }

    /* A master needs a few seconds to notice that its quorum has gone. */
    if (self && self->has_leader && 2 * seats > ROSTER_SEATS) {
        *witness = self;
        return SURVIVORS_SERVE;
    }

    if (self && self->has_seat && !self->responds && partner) {
        *witness = partner;
        return SURVIVORS_NEED_START;
    }
    return SURVIVORS_NEED_TAKEOVER;
}
