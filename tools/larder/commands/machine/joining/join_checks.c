/* Checks whether this machine may join a store, and says what will happen; see join.h. */
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "common/format/network/address.h"
#include "tools/larder/commands/machine/disks/volume_swap.h"
#include "tools/larder/commands/machine/joining/join.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/server/failover/etcd_program.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/service/new_directory.h"
#include "tools/larder/terminal/output.h"

/* Surveys the job's directories in place of those in server.conf, unless those have a store. */
static bool survey_directories(struct job *job)
{
    if (!job->survey.members)
        disk_survey_free(&job->survey);
    for (size_t i = 0; i < job->count; i++)
        if (!disk_survey_add(&job->survey, job->paths[i]))
            return false;

    for (size_t i = 0; i < job->count && !job->survey.members; i++)
        if (!new_directory_check(&job->service, &job->survey, job->paths[i],
                                 job->options.allow_shared))
            return false;
    return true;
}

/* Returns whether the disk works, or only lacks the volume that an interrupted run has renamed. */
static bool is_usable(const struct job *job, const struct disk *disk)
{
    enum disk_condition condition = disk_survey_condition(&job->survey, disk);
    return condition == DISK_WORKS ||
           (condition == DISK_WIPED && volume_swap_has_set_aside(job, disk->path));
}

/* Gives a job without directories the working disks of this machine, which must be a member. */
static bool keep_disks(struct job *job)
{
    if (!job_lock(job))
        return false;

    const struct membership *members = job->survey.members;
    for (size_t i = 0; members && i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        if (is_usable(job, disk))
            job_add_path(job, disk->path);
    }
    if (!job->count) {
        output_error("%s lists no working disk of a store, so give one directory for each disk, as "
                     "in 'ssh OTHER larder token | larder join /mnt/disk1/larder'",
                     buf_text(&job->service.conf_path));
        return false;
    }

    job->keeps_disks = true;
    return job_check_other_disks(job, false);
}

bool join_check_directories(struct job *job)
{
    return job->count ? survey_directories(job) : keep_disks(job);
}

bool join_check_member(const struct job *job, const struct token *token)
{
    const struct membership *members = job->survey.members;
    bool fits = members->disk_count == job->count;
    for (size_t i = 0; i < members->disk_count && fits; i++)
        fits = job_names(job, members->disks[i].path) &&
               (!members->disks[i].initialized || is_usable(job, &members->disks[i]));

    if (strcmp(members->store, token->store) != 0)
        output_error("%s belongs to a different store from the token, so nothing was changed. If "
                     "you no longer need that store, run 'systemctl stop " SERVICE_UNIT
                     "', and move its directories and any " SERVICE_SECRETS_DIR " away",
                     members->disks[0].path);
    else if (!fits && !job->keeps_disks)
        output_error("this machine is already part of the store, with %zu disk%s, beginning with "
                     "%s. To change its disks, use 'larder disk add', 'replace' or 'remove'",
                     members->disk_count, members->disk_count == 1 ? "" : "s",
                     members->disks[0].path);
    else
        return true;
    return false;
}

static bool check_token(const struct job *job, const struct token *token)
{
    char host[NETWORK_HOST_SIZE];
    (void)addresses_split(token->master, host);
    if (network_is_numeric_loopback(host))
        output_error("the token's store listens only on loopback. Run 'larder token' on its "
                     "machine to see what must change");
    else if (token->tls && !token->ca_key.len && !job->conf.options.settings[SETTING_TLS_CERT])
        output_error("the store uses your own certificates, so this machine needs a certificate "
                     "too. Name its files in the lines 'tls-cert' and 'tls-key' of %s",
                     buf_text(&job->service.conf_path));
    else
        return true;
    return false;
}

/* Points out an old disk that is still mounted here, and need not be given up. */
static void warn_if_mounted(const struct listed_volume *volume)
{
    SCOPED_BUF path = {}, id = {};
    buf_addf(&path, "%s/.larder/id", volume->dir);
    if (!durable_read(AT_FDCWD, buf_text(&path), &id) &&
        strncmp(buf_text(&id), volume->id, IDENTITY_SIZE) == 0)
        output_error("warning: the volume %s is still in %s. To keep its objects, give the "
                     "directories that this machine had before",
                     volume->address, volume->dir);
}

/*
 * Checks that the old machine at `contact->old_host` can be given up, and gets the operator's
 * consent.
 */
static bool plan_replacement(struct job *job, const struct contact *contact)
{
    struct chosen_volume items[DISKS_MAX];
    struct volume_choice choice = {.items = items};
    for (size_t i = 0; i < job->store.volumes.count; i++)
        if (address_has_host(job->store.volumes.items[i].address, contact->old_host))
            job_choose_volume(job, job->store.volumes.items[i].name, &choice);

    /* Refuse if an old volume is still running. This is skipped while this machine's own service
     * runs, because that may not have noticed yet that its disks were unmounted. */
    for (size_t i = 0; i < choice.count && !job->service.is_active; i++)
        if (departure_is_running(&items[i])) {
            output_error("the store's volume %s is still running. To replace that machine, switch "
                         "it off first. To add this machine, give it another host name and address",
                         items[i].entry->address);
            return false;
        }

    for (size_t i = 0; i < choice.count; i++)
        warn_if_mounted(items[i].entry);
    say("The store knows this machine as %s. Its old disks will be given up, and the new disks "
        "will be filled.\n",
        contact->old_host);

    if (!contact->takes_over)
        return job_check_loss(job, &choice) && job_confirm(job);

    output_error("the old machine had the only index, which will be rebuilt from the other "
                 "machines. Any object that was only on the old disks will be lost, and larder "
                 "cannot count those objects. The old machine must stay switched off");
    return job_accept_loss(job) && job_confirm(job);
}

static void warn_without_etcd(const struct job *job, struct contact *contact)
{
    const struct roster *roster = job->store.roster;
    if (roster && roster->failover == FAILOVER_OFF)
        return;

    const struct etcd_program *etcd = &contact->machine.etcd;
    etcd_program_examine(&contact->machine);
    if (!etcd->problem[0])
        return;

    output_error("warning: this machine will store objects, but will not help with failover, which "
                 "needs three machines with etcd. %s%s",
                 etcd->path[0] ? "Here, " : "",
                 etcd->path[0] ? etcd->problem
                               : "To install etcd, now or later, run 'systemctl mask etcd && apt "
                                 "install etcd-server'");
}

bool join_plan(struct job *job, struct contact *contact)
{
    SCOPED_BUF ports = {};
    if (!check_token(job, &contact->machine.token) || !contact_identify(contact, job) ||
        !job_check_encryption(job))
        return false;

    say("This machine will join the store at %s%s%s.\n", contact->machine.token.master,
        *contact->advertise ? ", as " : "", contact->advertise);
    server_conf_describe_ports(&job->conf, &ports);
    say("%s\n", buf_text(&ports));
    warn_without_etcd(job, contact);

    if (contact->old_host[0])
        return plan_replacement(job, contact);
    if (!job->store.status.availability.is_cluster)
        say("The store's only master may restart, which briefly interrupts the whole store.\n");

    /* The state file exists only if this machine has had a store before. */
    if (access(SERVICE_STATE_FILE, F_OK))
        return true;
    say("This machine has been part of a store, but the token's store does not know it. If its "
        "disks are only unmounted, or this is the wrong token, do not continue.\n");
    return job_confirm(job);
}
