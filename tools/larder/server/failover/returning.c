/* Gives way to a newer roster, and sets aside what an outranked master has written. */
#include "tools/larder/server/failover/returning.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/format/index_keys.h"
#include "common/format/leveldb/ldb.h"
#include "common/format/network/address.h"
#include "common/format/network/url.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_keys.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/failover/index_state.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/failover/roster_client.h"
#include "tools/larder/server/failover/sole_master.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/network/master_client.h"
#include "tools/larder/terminal/output.h"

#define ANNOUNCED_FILE "volume/.larder/" ROSTER_FILE

/* How long the leader's judgment of a volume must last before it counts. Until a new leader has
 * checked the volumes, it reports the states that it saw as a follower. */
enum { JUDGMENT_MS = 3000 };
/* The timeout of a scan of the index, and the pause after a scan as a multiple of its duration. The
 * pause is long because a scan blocks the supervisor. */
enum { SCAN_TIMEOUT_MS = 10 * 1000, SCAN_PAUSE_FACTOR = 10 };

/* --- Giving way --- */

/* Stops the master with SIGKILL, because SIGTERM would let it acknowledge the writes that are in
 * progress. Returns false if it does not exit. */
static bool kill_master(struct services *services)
{
    child_signal(&services->processes->list[PROCESS_MASTER].child, SIGKILL);
    return processes_stop_one(services->processes, PROCESS_MASTER);
}

/* Sets the disk's volume aside, and creates an empty one. Otherwise the next master to start would
 * take the volume's owner for a newer index, and a repair would bring back what the store has
 * deleted or replaced. */
static void replace_volume(struct returning *returning, struct disk *disk, bool is_superseded)
{
    struct services *services = returning->services;
    struct machine *machine = services->machine;
    size_t position = PROCESS_VOLUMES + (size_t)(disk - machine->members->disks);
    const char *cause =
        is_superseded ? "was replaced while its disk was missing" : "was used apart from the store";
    char name[64];

    returning->is_replaced[position - PROCESS_VOLUMES] = true;
    (void)snprintf(name, sizeof name, SET_ASIDE_PREFIX "%" PRIu64, loop_wall_ms() / 1000);

    bool is_renamed = processes_stop_one(services->processes, position);
    if (is_renamed)
        is_renamed = renameat(disk->fd, "volume", disk->fd, name) == 0;
    if (is_renamed) {
        disk->replaces = true;
        (void)mkdirat(disk->fd, "volume", 0750);
        (void)fsync(disk->fd);
        directories_save(machine);
        output_error("%s/volume %s, so it was renamed to %s, and an empty volume is being filled "
                     "from the others. %s %s; see larder-recovery(7), 'A disk returns too late'. "
                     "That directory may also have an object's last replica, or fragments that it "
                     "needs. Before you delete it, check it with 'larder recover %s/%s'",
                     disk->path, cause, name,
                     is_superseded ? "Its outdated files take up space until you delete"
                                   : "Writes that were acknowledged apart from the store are not "
                                     "part of it, but their files are still in",
                     name, disk->path, name);
    } else {
        output_error("%s/volume %s, but cannot be renamed: %s. Stop 'larder server', move its "
                     "contents elsewhere, and start with '--replace %s'",
                     disk->path, cause, strerror(errno), disk->path);
    }

    (void)services_start_volume(services, disk);
}

void returning_give_way(struct returning *returning)
{
    struct machine *machine = returning->services->machine;
    if (machine->absence == ABSENCE_NONE)
        return;

    if (machine->absence == ABSENCE_OUTRANKED) {
        (void)kill_master(returning->services);
        output_error(
            "the store has continued without this machine, which was cut off or restored from "
            "a snapshot. The machine stops serving its old state, and follows the store");
    }

    machine->absence = ABSENCE_NONE;
    returning->awaits_judgment = true;
    (void)files_write(directories_home(machine), RETURNING_FILE, &(struct buf){}, FILE_PUBLIC);
    role_choose_master(machine, false);
    directories_save(machine);
}

/* --- Announced rosters --- */

/* Returns a number that changes whenever a volume server stores another roster. */
static uint64_t fingerprint_files(const struct membership *members)
{
    uint64_t fingerprint = 0;
    for (size_t i = 0; i < members->disk_count; i++) {
        struct stat info;
        if (directories_uses(&members->disks[i]) &&
            !fstatat(members->disks[i].fd, ANNOUNCED_FILE, &info, 0))
            fingerprint +=
                info.st_ino + (uint64_t)info.st_mtim.tv_sec + (uint64_t)info.st_mtim.tv_nsec;
    }
    return fingerprint;
}

bool returning_has_news(const struct returning *returning)
{
    return fingerprint_files(returning->services->machine->members) != returning->files_fingerprint;
}

/* Returns the newest announced roster, or NULL unless it supersedes the record's. */
static struct roster *read_announced(const struct membership *members)
{
    struct roster *newest = NULL;
    SCOPED_BUF text = {};
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        if (!directories_uses(disk) || !files_read(disk, ANNOUNCED_FILE, &text))
            continue;

        struct roster *roster = roster_parse(text.data, text.len);
        bool counts = roster_is_newer(roster, newest ? newest : members->roster) &&
                      strcmp(roster->store, members->store) == 0;
        if (counts) {
            roster_free(newest);
            newest = roster;
        } else {
            roster_free(roster);
        }
    }
    return newest;
}

/* Checks that the sole master's index has the announced roster. A sole master stores every roster
 * in its index, so an index without it is an older copy. The master is then stopped, and the index
 * is marked as outdated. Returns true once the index has been checked, whatever the result, and
 * false if the check must be repeated. */
static bool check_sole_index(struct services *services, const struct roster *announced)
{
    struct machine *machine = services->machine;
    if (services->processes->list[PROCESS_MASTER].wanted) {
        bool responded;
        struct roster *stored = roster_client_fetch(machine, machine->own, &responded);
        bool is_current = !roster_is_newer(announced, stored);
        roster_free(stored);
        if (is_current)
            return true;
        if (!responded)
            return false;
        if (!kill_master(services))
            return false;
    }

    return sole_master_check_index(machine, announced);
}

void returning_listen(struct returning *returning)
{
    struct machine *machine = returning->services->machine;
    const struct membership *members = machine->members;
    uint64_t fingerprint = fingerprint_files(members);
    struct roster *roster = NULL;
    if (fingerprint != returning->files_fingerprint || returning->is_deferred)
        roster = read_announced(members);
    returning->files_fingerprint = fingerprint;

    /* A roster that makes this machine the sole master is adopted only after its index was
     * checked. */
    bool makes_sole = roster && !roster_is_clustered(roster) && !members->needs_rebuild &&
                      strcmp(roster->founder, members->machine) == 0;
    returning->is_deferred = makes_sole && !check_sole_index(returning->services, roster);
    if (returning->is_deferred)
        roster_free(roster);
    else
        roster_client_adopt(machine, roster);

    returning_give_way(returning);
}

/* --- The volumes --- */

/* Sends a GET to the leader or sole master, because a follower does not check who owns a volume.
 * Returns NULL on failure, and for a restored index, which has yet to be reconciled. */
static struct json *ask_leader(struct machine *machine, const char *path, unsigned timeout_ms)
{
    SCOPED_STATUS status = {};
    if (!store_status_take(&status, master_client_get(machine, ROUTE_STATUS)) || status.restored)
        return NULL;

    const char *leader = status.has_cluster ? status.cluster.leader : machine->master;
    if (!*leader)
        return NULL;
    return master_client_get_from(machine, leader, path, timeout_ms);
}

/* Returns the master's judgment of the disk's volume. A volume that the store has given up, or
 * expects at another address, is never refused, so it is left as it is. */
static enum judgment judge(const struct machine *machine, const struct disk *disk,
                           const struct volume_list *list)
{
    char address[VOLUME_NAME_MAX + 1];
    addresses_of_disk(machine, disk, address);
    const struct listed_volume *entry = volume_list_by_name(list, disk->name);

    if (!entry || !directories_uses(disk))
        return VOLUME_ACCEPTED;
    if (disk->replaces || !address_same(entry->address, address))
        return VOLUME_UNJUDGED;
    if (volume_accepted(entry->now.state))
        return VOLUME_ACCEPTED;
    return entry->stale ? VOLUME_REFUSED : VOLUME_UNJUDGED;
}

void returning_check_volumes(struct returning *returning)
{
    struct machine *machine = returning->services->machine;
    struct membership *members = machine->members;

    /* The file shows at the first check that an earlier run has left step 3 unfinished. */
    if (!returning->has_started)
        returning->awaits_judgment |= files_exist(directories_home(machine), RETURNING_FILE);
    returning->has_started = true;
    if (!returning->awaits_judgment)
        return;

    SCOPED_VOLUME_LIST list = {};
    (void)volume_list_read(&list, ask_leader(machine, ROUTE_VOLUMES, MASTER_GET_MS));
    enum judgment worst = list.count ? VOLUME_ACCEPTED : VOLUME_UNJUDGED;
    for (size_t i = 0; i < members->disk_count; i++) {
        enum judgment judgment = judge(machine, &members->disks[i], &list);
        worst = judgment > worst ? judgment : worst;
    }

    /* Act only after the worst judgment has been the same for JUDGMENT_MS. */
    if (worst != returning->judgment || !returning->judged_ms)
        returning->judged_ms = loop_now_ms();
    returning->judgment = worst;
    bool is_final = loop_now_ms() - returning->judged_ms >= JUDGMENT_MS;

    for (size_t i = 0; i < members->disk_count && is_final; i++)
        if (!returning->is_replaced[i] &&
            judge(machine, &members->disks[i], &list) == VOLUME_REFUSED)
            replace_volume(returning, &members->disks[i], false);

    if (is_final && worst == VOLUME_ACCEPTED) {
        (void)unlinkat(directories_home(machine)->fd, RETURNING_FILE, 0);
        *returning = (struct returning){.services = returning->services, .has_started = true};
    }
}

/* --- Superseded volumes --- */

/*
 * Returns whether the store has replaced the disk's volume. The list then lacks the volume's
 * identity, and has another volume, lost or foreign, with the same name and address.
 */
static bool is_superseded(const struct machine *machine, const struct disk *disk,
                          const struct volume_list *list)
{
    char address[VOLUME_NAME_MAX + 1];
    SCOPED_BUF id = {};
    bool has_successor = false, is_member = false;

    if (!directories_uses(disk) || disk->replaces || !files_read(disk, VOLUME_EVIDENCE, &id))
        return false;

    addresses_of_disk(machine, disk, address);
    for (size_t i = 0; i < list->count; i++) {
        const struct listed_volume *entry = &list->items[i];
        is_member |= strncmp(entry->id, buf_text(&id), IDENTITY_SIZE) == 0;
        has_successor |= *entry->id && address_same(entry->name, disk->name) &&
                         volume_gone(entry->now.state) && address_same(entry->address, address);
    }
    return has_successor && !is_member;
}

/* Returns the number of visible keys that cannot be read, or -1 if that is not known. */
static int64_t count_unreadable(struct machine *machine)
{
    SCOPED_STATUS status = {};
    if (!store_status_take(&status, ask_leader(machine, ROUTE_STATUS, MASTER_GET_MS)))
        return -1;

    bool is_known = status.census.whole && status.census.copy_count;
    return is_known ? (int64_t)status_copies(&status.census, 0) : -1;
}

/* Returns the number of keys that need the disk's successor, or -1 if that is not known. Unlike the
 * census, this is current, and includes versions, parts, settings and unlinked keys. The master
 * scans its index for that, so the result is also -1 during the pause after a scan. */
static int64_t count_dependent(struct returning *returning, const struct disk *disk)
{
    struct machine *machine = returning->services->machine;
    SCOPED_BUF path = {};
    uint64_t began_ms = loop_now_ms();
    if (began_ms < returning->scan_due_ms[disk - machine->members->disks])
        return -1;

    buf_adds(&path, ROUTE_VOLUME_KEYS);
    url_put_text(&path, "volume", disk->name);
    url_put_text(&path, "leaving", disk->name);
    SCOPED_JSON *counts = ask_leader(machine, path.data, SCAN_TIMEOUT_MS);

    struct volume_keys keys = volume_keys_read(counts);
    int64_t count = keys.has_last ? (int64_t)(keys.last_unreadable + keys.last_readable) : -1;
    returning->scan_due_ms[disk - machine->members->disks] =
        began_ms + (loop_now_ms() - began_ms) * SCAN_PAUSE_FACTOR;

    if (count < 0 && !returning->has_failed_scan)
        output_error("%s/volume was replaced, but is left as it is until the master has counted "
                     "the objects that depend on it. If that lasts, see "
                     "larder-recovery(7), 'A disk returns too late'",
                     disk->path);
    returning->has_failed_scan |= count < 0;
    return count;
}

/* Replaces a superseded volume with an empty one, or tells the operator why it stays. That gives up
 * both this volume and its successor, so the store must need neither. Without --machines, the
 * operator chose the successor, so this is probably the wrong disk and is never replaced. */
static void settle_superseded(struct returning *returning, struct disk *disk)
{
    struct machine *machine = returning->services->machine;
    bool refills = machine->options->peers.count;
    int64_t unreadable = 0;
    if (refills) {
        unreadable = count_unreadable(machine);
        if (!unreadable)
            unreadable = count_dependent(returning, disk);
        if (!unreadable) {
            replace_volume(returning, disk, true);
            return;
        }
    }

    if (unreadable >= 0 && !returning->has_advised) {
        returning->has_advised = true;
        output_error(
            "%s/volume is not used, because the store has replaced it.%s Put back the disk "
            "or the bare mount point that replaced it, or run 'larder disk replace %s'; see "
            "larder-recovery(7), 'A disk returns too late'",
            disk->path,
            unreadable ? " It is left as it is, because some objects have no other "
                         "available replica, or too few fragments."
                       : "",
            disk->path);
    }
}

void returning_check_superseded(struct returning *returning, bool has_foreign)
{
    struct machine *machine = returning->services->machine;
    SCOPED_VOLUME_LIST list = {};
    bool has_list = false;
    if (has_foreign)
        has_list = volume_list_read(&list, ask_leader(machine, ROUTE_VOLUMES, MASTER_GET_MS));

    uint64_t since_ms = returning->superseded_ms ? returning->superseded_ms : loop_now_ms();
    returning->superseded_ms = 0;

    for (size_t i = 0; has_list && i < machine->members->disk_count; i++) {
        struct disk *disk = &machine->members->disks[i];
        if (returning->is_replaced[i] || !is_superseded(machine, disk, &list))
            continue;

        /* The volume must stay superseded for a while before that counts. */
        returning->superseded_ms = since_ms;
        if (loop_now_ms() - since_ms >= JUDGMENT_MS)
            settle_superseded(returning, disk);
    }
}

/* --- An abandoned history --- */

/*
 * This check keeps a machine from bringing an abandoned history back into a cluster. If two
 * machines go on from older data, as after a snapshot was restored, the third has changes that the
 * store lacks. etcd assumes that this cannot happen: its member on that machine would rejoin, serve
 * the old history, and stop the other two. The check must therefore come before etcd starts.
 */

enum { HISTORY_MS = 1500 };

/* Adds the value of the index's entry `key` to the query. Returns false if there is no such
 * entry. */
static bool add_parameter(struct buf *path, const char *name, struct ldb *db, const char *key)
{
    SCOPED_BUF value = {};
    bool found = ldb_get(db, key, strlen(key), &value) == ST_OK;
    url_put_text(path, name, buf_text(&value));
    return found;
}

/* Writes the path of a request that names the index's epoch and last sequence number. Returns false
 * if the index cannot be read, which the master reports later. */
static bool describe_index(const struct disk *home, struct buf *path)
{
    char directory[FILE_PATH_SIZE], *error = NULL;
    struct ldb *db;
    (void)snprintf(directory, sizeof directory, "%s/index", home->path);
    buf_adds(path, ROUTE_EPOCH);

    enum status st = ldb_open(&db, directory, &(struct ldb_options){}, &error);
    bool described = !st && add_parameter(path, "id", db, INDEX_EPOCH) &&
                     add_parameter(path, "sequence", db, INDEX_SEQUENCE);

    ldb_close(db);
    free(error);
    return described;
}

/* Returns whether the store lacks changes of this machine's index. It asks the other masters in
 * turn until one responds with 204, which means no, or with 409, which means yes. A 409 counts only
 * if it comes from a master of this store. */
static bool leader_lacks(struct machine *machine, const char *path)
{
    int status = 0;
    for (size_t i = 0; i < machine->members->roster->count && status != 204 && status != 409; i++) {
        const char *address = role_other_master(machine->members, i);
        if (address)
            status = master_client_send(machine, address, "GET", path, NULL, HISTORY_MS);
        if (status == 409 && roster_client_identify(machine, address) != PEER_STORE_SAME)
            status = 0;
    }
    return status == 409;
}

void returning_check_divergence(struct machine *machine)
{
    struct membership *members = machine->members;
    const struct disk *home = directories_home(machine);
    SCOPED_BUF path = {};

    /* The role is no guide, because a machine whose disk has just returned has yet to resume it. */
    bool follows_log = index_state_is_in_log(members) && members->roster->mode == ROSTER_CLUSTER &&
                       roster_find(members->roster, members->machine) &&
                       !role_missing_home(members);

    if (!follows_log || !files_exist(home, INDEX_EVIDENCE))
        return;
    if (!describe_index(home, &path))
        return;

    if (leader_lacks(machine, buf_text(&path))) {
        output_error("this machine has changes that the store lacks, because the other machines "
                     "went on from older data. The store keeps its own history, so this machine "
                     "fetches the index, and keeps its old one as %s/index.old. Repeat any "
                     "revocations of access keys and any deletions that were lost; see "
                     "larder-recovery(7), 'A disk returns too late'",
                     home->path);
        index_state_give_up(members);
        directories_save(machine);
    }
}
