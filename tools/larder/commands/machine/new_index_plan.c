/* Asks the masters and the volumes before an index is replaced; see new_index_plan.h. */
#include "tools/larder/commands/machine/new_index_plan.h"

#include <fcntl.h>
#include <fts.h>
#include <string.h>

#include "common/base/json.h"
#include "common/format/network/address.h"
#include "common/format/network/url.h"
#include "common/format/objects/guard_keys.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_health.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/recovery/old_attributes.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/terminal/output.h"

enum { STATUS_MS = 10 * 1000 };

/* --- The masters of a cluster --- */

/* This works in every state of the masters, because none of them has an index afterwards. */
#define IF_ALL_ARE_CORRUPT                                                                         \
    "If every index is corrupt, stop larder on all machines, rename the directory 'index' on "     \
    "each, and start them again. Then add --take-over to this command, on only one machine; see "  \
    "larder-recovery(7), 'The index is corrupt or lost'"

struct index_report {
    enum cluster_role role; /* This is CLUSTER_ROLE_OTHER if the master does not respond. */
    bool is_corrupt;        /* It has found corruption in its index. */
};

static struct index_report ask_master(const char *address)
{
    SCOPED_BUF url = {};
    SCOPED_STATUS status = {};
    struct http_fetcher *fetcher = http_fetcher_new();
    url_begin(&url, address, ROUTE_STATUS);

    const struct http_call_spec spec = {
        .method = "GET", .url = buf_text(&url), .timeout_ms = STATUS_MS};
    if (fetcher && !http_fetch(fetcher, &spec) && http_fetch_status(fetcher) == 200) {
        size_t len;
        const char *body = http_fetch_body(fetcher, &len);
        (void)store_status_take(&status, json_parse(body, len, NULL));
    }

    http_fetcher_free(fetcher);
    enum cluster_role role = status.has_cluster ? status.cluster.role : CLUSTER_ROLE_OTHER;
    return (struct index_report){.role = role, .is_corrupt = status.damaged_records > 0};
}

static enum cluster_role ask_own_role(const struct membership *members)
{
    const struct roster_machine *self =
        members->roster ? roster_find(members->roster, members->machine) : NULL;
    return self ? ask_master(self->address).role : CLUSTER_ROLE_OTHER;
}

static bool is_current(enum cluster_role role)
{
    return role == CLUSTER_ROLE_LEADER || role == CLUSTER_ROLE_FOLLOWER;
}

/* Returns the address of another master that has the current index, or NULL. `is_corrupt` says
 * whether that master must have found corruption in it, or must not. */
static const char *find_other_index(const struct membership *members, bool is_corrupt)
{
    for (size_t i = 0; i < members->roster->count; i++) {
        const char *address = role_other_master(members, i);
        if (!address)
            continue;

        struct index_report report = ask_master(address);
        if (is_current(report.role) && report.is_corrupt == is_corrupt)
            return address;
    }
    return NULL;
}

static bool refuse_corrupt_source(const char *address)
{
    output_error("the master at %s offers the index, but has found corruption in it. If a machine "
                 "that is down has an intact index, start it, and run this command "
                 "again. " IF_ALL_ARE_CORRUPT,
                 address);
    return false;
}

/* A master may find its corruption only when it reads the whole index for this machine. */
static bool has_fetch_ended(const struct job *job)
{
    const struct membership *members = job->survey.members;
    if (is_current(ask_own_role(members)))
        return true;
    return !find_other_index(members, false) && find_other_index(members, true);
}

bool new_index_await_fetch(struct job *job)
{
    if (!job_await(job, has_fetch_ended, "this machine has fetched the index"))
        return false;
    if (is_current(ask_own_role(job->survey.members)))
        return true;

    const char *corrupt = find_other_index(job->survey.members, true);
    if (corrupt)
        return refuse_corrupt_source(corrupt);
    output_error("the index has not arrived. See 'larder status', and run this command again");
    return false;
}

/* Chooses between fetching the index and a takeover. Only the operator can choose the takeover,
 * because a machine that does not respond may still have the index. */
static bool plan_for_cluster(const struct job *job, struct index_plan *plan)
{
    const struct new_index_options *options = plan->options;
    const char *other = find_other_index(job->survey.members, false);
    enum cluster_role own = ask_own_role(job->survey.members);

    if (other && (options->take_over || options->forget.count)) {
        output_error("the master at %s has the index, so this machine can fetch it. Leave out "
                     "%s. " IF_ALL_ARE_CORRUPT,
                     other, options->take_over ? "--take-over" : "--forget");
        return false;
    }
    if (other) {
        plan->source = FROM_MACHINE;
        plan->is_under_way = own == CLUSTER_ROLE_JOINING;
        return true;
    }

    const char *corrupt = find_other_index(job->survey.members, true);
    if (corrupt)
        return refuse_corrupt_source(corrupt);
    if (is_current(own)) {
        output_error("this machine has the only index that is in use, so it must keep it. Start "
                     "the other machines, and see 'larder status'. " IF_ALL_ARE_CORRUPT);
        return false;
    }
    if (!options->take_over) {
        output_error("this store has failover, but no other master offers the index. Start the "
                     "other machines, and run this command again. If every index is lost, add "
                     "--take-over. " IF_ALL_ARE_CORRUPT);
        return false;
    }
    plan->takes_over = true;
    return true;
}

/* --- Disks that are given up --- */

static bool names_disk(const char *word, const struct disk *disk)
{
    char path[DISK_PATH_SIZE];
    return !files_make_absolute(word, false, path) && strcmp(path, disk->path) == 0;
}

static bool names_volume(const char *word, const struct membership *members,
                         const struct member_volume *volume)
{
    return !addresses_is_local(members, volume) &&
           (address_same(word, volume->name) || address_same(word, volume->address) ||
            address_has_host(volume->address, word));
}

bool new_index_forgets_disk(const struct index_plan *plan, const struct disk *disk)
{
    for (size_t i = 0; i < plan->options->forget.count; i++)
        if (names_disk(plan->options->forget.items[i], disk))
            return true;
    return false;
}

bool new_index_forgets_volume(const struct index_plan *plan, const struct membership *members,
                              const struct member_volume *volume)
{
    for (size_t i = 0; i < plan->options->forget.count; i++)
        if (names_volume(plan->options->forget.items[i], members, volume))
            return true;
    return false;
}

static bool check_known(const struct membership *members, const char *word)
{
    for (size_t i = 0; i < members->disk_count; i++)
        if (names_disk(word, &members->disks[i]))
            return true;
    for (size_t i = 0; i < members->volumes.count; i++)
        if (names_volume(word, members, &members->volumes.items[i]))
            return true;

    output_error("--forget %s: the store has no such disk. Give a directory of this machine, "
                 "another machine, or the HOST:PORT of another machine's volume. If an earlier run "
                 "has given that disk up, leave the option out",
                 word);
    return false;
}

/* --- The disks that a rebuild or a reconciliation must read --- */

static bool refuse_absent(const struct index_plan *plan, const char *disk, const char *remedy)
{
    SCOPED_BUF store = {};
    if (!plan->is_service)
        buf_addf(&store, " --store %s", plan->home.path);
    output_error("the new index needs all disks, but %s is not available. %s, and run this command "
                 "again. Only if that disk is lost for good, run 'larder rebuild%s%s --forget %s'",
                 disk, remedy, buf_text(&store), plan->takes_over ? " --take-over" : "", disk);
    return false;
}

static bool check_own_disks(const struct job *job, const struct index_plan *plan)
{
    const struct membership *members = job->survey.members;
    if (job->conf.options.without.count) {
        output_error("the new index needs all disks. Delete the line 'without' from %s",
                     buf_text(&job->service.conf_path));
        return false;
    }

    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        bool works = disk_survey_condition(&job->survey, disk) == DISK_WORKS;
        bool is_forgotten = new_index_forgets_disk(plan, disk);
        if (works && is_forgotten) {
            output_error("%s still works, so it is not given up. Leave it out of --forget",
                         disk->path);
            return false;
        }
        if (!works && !is_forgotten && disk->initialized)
            return refuse_absent(plan, disk->path, "Mount it");
    }
    return true;
}

/* Every master claims all disks that it reaches. A volume in another epoch than the index's disk
 * was therefore either down, or with another master. */
bool new_index_may_be_separate(const struct owner *home, const struct owner *other,
                               const char *host)
{
    if (!home->store[0] || !other->store[0])
        return false;
    return strcmp(other->epoch.id, home->epoch.id) != 0 && !address_has_host(other->master, host);
}

static bool is_on_seated_machine(const struct roster *roster, const struct member_volume *volume)
{
    for (size_t i = 0; roster && i < roster->count; i++)
        if (roster_has_volume(&roster->machines[i], volume->name))
            return roster_has_seat(roster, roster->machines[i].id);
    return false;
}

static bool is_in_doubt(const struct job *job, const struct index_plan *plan,
                        const struct member_volume *volume, const char *owner_line)
{
    const struct membership *members = job->survey.members;
    const struct listed_volume *entry = volume_list_by_name(&job->store.volumes, volume->name);
    if (entry && entry->stale)
        return true;

    /* A cluster's disks end in different epochs if its machines stop one after another. */
    if (plan->is_under_way || (plan->takes_over && is_on_seated_machine(members->roster, volume)))
        return false;

    struct owner owner;
    bool has_had_failover = members->roster && members->roster->remembers_options;
    return has_had_failover && owner_parse(&owner, owner_line) &&
           new_index_may_be_separate(&plan->owner, &owner, members->host);
}

/* Checks that a volume of another machine can be read, and sets `*is_doubtful` if its files may
 * come from a separate store. */
static bool check_volume(const struct job *job, const struct index_plan *plan,
                         const struct member_volume *volume, bool *is_doubtful)
{
    char why[VOLUME_WHY] = "";
    SCOPED_VOLUME_HEALTH health = {};
    struct http_fetcher *fetcher = http_fetcher_new();
    bool responds = fetcher && !volume_get_health(fetcher, volume->address, 0, &health, why);
    http_fetcher_free(fetcher);

    bool is_forgotten = new_index_forgets_volume(plan, job->survey.members, volume);
    if (responds && is_forgotten) {
        output_error("%s still responds, so it is not given up. Leave it out of --forget, or stop "
                     "that volume server first",
                     volume->address);
        return false;
    }
    if (!responds && (is_forgotten || volume->lost))
        return true;

    /* A machine with a corrupt index starts none of its volumes. */
    const struct roster *roster = job->survey.members->roster;
    bool may_have_index = plan->takes_over || (roster && roster->remembers_options);
    const char *remedy = may_have_index ? "If that machine's index is corrupt too, rename its "
                                          "directory 'index'. Start that machine with its disks"
                                        : "Start that machine, and mount its disks";
    if (!responds || !health.disk_count || !*health.id)
        return refuse_absent(plan, volume->address, remedy);

    if (is_in_doubt(job, plan, volume, health.disks[0].owner)) {
        output_error("%s was last used by another master than this machine's disks",
                     volume->address);
        *is_doubtful = true;
    }
    return true;
}

static bool check_other_machines(struct job *job, const struct index_plan *plan)
{
    const struct membership *members = job->survey.members;
    bool ok = true, is_doubtful = false;
    for (size_t i = 0; i < members->volumes.count; i++) {
        const struct member_volume *volume = &members->volumes.items[i];
        if (!volume->removed && !addresses_is_local(members, volume))
            ok &= check_volume(job, plan, volume, &is_doubtful);
    }
    if (!ok || !is_doubtful)
        return ok;

    output_error("that is harmless, unless those machines have run as a separate store after a "
                 "takeover. The new index would then get their writes and deletions in place of "
                 "yours. Only in that case, stop them, and run 'larder rebuild --forget MACHINES'");
    return job_accept_loss(job);
}

/* Returns true if a sample of the disk's objects has no extended attributes at all. */
static bool lacks_attributes(const struct disk *disk)
{
    enum { SAMPLE = 100 };
    SCOPED_BUF top = {};
    buf_addf(&top, "%s/volume", disk->path);
    FTS *tree = fts_open((char *[]){top.data, NULL}, FTS_LOGICAL, NULL);
    if (!tree)
        return false;

    size_t bare = 0;
    bool has_any = false;
    for (FTSENT *entry; !has_any && bare < SAMPLE && (entry = fts_read(tree));) {
        struct key key;
        struct scan_file file = {};
        const char *path = entry->fts_path + top.len;
        if (entry->fts_level == 1 && entry->fts_name[0] == '.')
            (void)fts_set(tree, entry, FTS_SKIP);
        if (entry->fts_info != FTS_F ||
            name_parse(path, strlen(path), &key, &file.generation, &file.naming, &file.label))
            continue;

        SCOPED_BUF headers = {};
        old_attributes_read(entry->fts_path, &file, &headers);
        has_any = file.has_expected || file.md5[0];
        bare += key_is_client_object(&key);
    }

    (void)fts_close(tree);
    return bare && !has_any;
}

/* Asks for consent if all disks of this machine were copied without their attributes. The rebuild
 * checks every object, but only after the present index has been set aside. */
static bool check_attributes(struct job *job, struct index_plan *plan)
{
    const struct membership *members = job->survey.members;
    plan->allows_lost_attributes = plan->options->allow_loss;
    if (plan->source != FROM_OBJECTS || plan->allows_lost_attributes)
        return true;

    for (size_t i = 0; i < members->disk_count; i++)
        if (!new_index_forgets_disk(plan, &members->disks[i]) &&
            !lacks_attributes(&members->disks[i]))
            return true;

    output_error("the objects on this machine's disks have no extended "
                 "attributes. " NEW_INDEX_WITHOUT_ATTRIBUTES);
    plan->allows_lost_attributes = job_accept_loss(job);
    return plan->allows_lost_attributes;
}

/* --- The plan --- */

static bool find_home(const struct job *job, struct index_plan *plan)
{
    const struct membership *members = job->survey.members;
    const struct disk *home = NULL;
    for (size_t i = 0; i < members->disk_count; i++)
        if (members->disks[i].has_index)
            home = &members->disks[i];

    if (!home || role_of(members) == ROLE_VOLUMES) {
        output_error("this machine has no index, because it runs only volume servers. Run the "
                     "command on the master's machine, which 'larder status' names");
        return false;
    }
    if (disk_survey_condition(&job->survey, home) != DISK_WORKS) {
        output_error("the disk of %s, which has the index, is missing or has failed. Mount it, or "
                     "replace it, which also brings the index back; see %s, 'Replace a disk'",
                     home->path, plan->is_service ? "larder-disks(7)" : "larder-by-hand(7)");
        return false;
    }

    SCOPED_BUF path = {}, line = {};
    plan->home = *home;
    buf_addf(&path, "%s/volume/.larder/" OWNER_FILE, home->path);
    if (!durable_read(AT_FDCWD, buf_text(&path), &line))
        (void)owner_parse(&plan->owner, buf_text(&line));
    return true;
}

bool new_index_plan(struct job *job, struct index_plan *plan)
{
    const struct new_index_options *options = plan->options;
    const struct membership *members = job->survey.members;
    if (!find_home(job, plan) || !job_connect_to_machines(job, plan->home.path))
        return false;

    plan->source = options->backup ? FROM_BACKUP : FROM_OBJECTS;
    plan->is_under_way = members->needs_rebuild && !options->backup && !options->forget.count;
    if (role_of(members) == ROLE_MEMBER && !plan_for_cluster(job, plan))
        return false;
    if (plan->source == FROM_MACHINE)
        return true;

    if (options->backup && members->takes_over) {
        output_error("this machine is replacing the master's machine, and must rebuild the index "
                     "for that. Run 'larder rebuild' instead");
        return false;
    }
    for (size_t i = 0; i < options->forget.count; i++)
        if (!check_known(members, options->forget.items[i]))
            return false;

    /* A master that still runs knows which volumes it refuses. */
    if (job->service.is_active && !plan->takes_over)
        (void)job_examine_store(job, NULL);
    return check_own_disks(job, plan) && check_attributes(job, plan) &&
           check_other_machines(job, plan);
}
