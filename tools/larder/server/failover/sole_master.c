/* Prepares the index and the roster for a sole master. */
#include "tools/larder/server/failover/sole_master.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/text.h"
#include "common/format/index_keys.h"
#include "common/format/leveldb/ldb.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/failover/index_state.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/failover/roster_client.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/network/master_client.h"
#include "tools/larder/server/security/client_conf.h"
#include "tools/larder/server/security/security.h"
#include "tools/larder/terminal/output.h"

#define MINIMUM_FILE "min-replicas"

enum index_kind {
    INDEX_UNUSABLE, /* It is missing or empty, or belongs to an earlier log. */
    INDEX_PREPARED, /* The operator has rebuilt or restored it. */
    INDEX_MARKED,   /* It has followed the present log, so prepare_index() marks it as restored. */
    INDEX_FAILED    /* It could not be opened or marked. */
};

/* Returns whether the index has an entry whose key begins with `prefix`. */
static bool has_entry(struct ldb *db, const char *prefix)
{
    size_t len = 0;
    struct ldb_iter *iter = ldb_iter_new(db);
    ldb_iter_seek(iter, prefix, strlen(prefix));

    const char *key = ldb_iter_valid(iter) ? ldb_iter_key(iter, &len) : "";
    bool found = text_begins_with(key, len, prefix);
    ldb_iter_free(iter);
    return found;
}

/* Marks the index as restored, and deletes INDEX_CLOSED. Without that entry, the master skips the
 * sequence numbers that the other masters may have used. */
static enum status mark_restored(struct ldb *db, const char *mark, char **error)
{
    struct ldb_batch *batch = ldb_batch_new();
    ldb_batch_put(batch, INDEX_RESTORED, strlen(INDEX_RESTORED), mark, strlen(mark));
    ldb_batch_delete(batch, INDEX_CLOSED, strlen(INDEX_CLOSED));
    enum status st = ldb_write(db, batch, true, error);
    ldb_batch_free(batch);
    return st;
}

/*
 * Decides whether a sole master can use the index. An index that lists no volume is empty. An index
 * that has followed a cluster's log is usable only if that is the present log. Any other index is
 * usable if the record assigns it to the present log, or if it is marked as restored.
 */
static enum index_kind classify(const struct membership *members, struct ldb *db)
{
    bool is_of_this_log = index_state_is_in_log(members);
    if (!has_entry(db, INDEX_VOLUME))
        return INDEX_UNUSABLE;
    if (has_entry(db, INDEX_CLUSTER))
        return is_of_this_log ? INDEX_MARKED : INDEX_UNUSABLE;
    return is_of_this_log || has_entry(db, INDEX_RESTORED) ? INDEX_PREPARED : INDEX_UNUSABLE;
}

/* Classifies the index, and marks it as restored if it has followed the cluster's log. This machine
 * may have been cut off, so such an index may lack writes that were acknowledged. */
static enum index_kind prepare_index(const struct machine *machine)
{
    const struct disk *home = directories_home(machine);
    char path[FILE_PATH_SIZE], *error = NULL;
    struct ldb *db;
    if (!files_exist(home, INDEX_EVIDENCE))
        return INDEX_UNUSABLE;

    (void)snprintf(path, sizeof path, "%s/index", home->path);
    enum status st = ldb_open(&db, path, &(struct ldb_options){}, &error);
    enum index_kind kind = st ? INDEX_FAILED : classify(machine->members, db);
    if (kind == INDEX_MARKED)
        st = mark_restored(db, INDEX_REQUESTED, &error);
    ldb_close(db);

    if (st)
        output_error("cannot use the index in %s: %s. Move that directory away to have it rebuilt",
                     path, error ? error : status_text(st));
    free(error);
    return st ? INDEX_FAILED : kind;
}

bool sole_master_check_index(const struct machine *machine, const struct roster *announced)
{
    const struct disk *home = directories_home(machine);
    char path[FILE_PATH_SIZE], *error = NULL;
    SCOPED_BUF text = {};
    struct ldb *db;
    if (!files_exist(home, INDEX_EVIDENCE))
        return true;

    (void)snprintf(path, sizeof path, "%s/index", home->path);
    enum status st = ldb_open(&db, path, &(struct ldb_options){}, &error);
    if (!st)
        st = ldb_get(db, INDEX_ROSTER, strlen(INDEX_ROSTER), &text);
    struct roster *stored = st ? NULL : roster_parse(text.data, text.len);
    bool is_outdated = (!st || st == ST_NOT_FOUND) && roster_is_newer(announced, stored);

    if (is_outdated) {
        st = ST_OK;
        if (!has_entry(db, INDEX_RESTORED))
            st = mark_restored(db, INDEX_OUTDATED, &error);
    }
    ldb_close(db);

    if (st)
        output_error("cannot check the index in %s: %s", path, error ? error : status_text(st));
    else if (is_outdated)
        output_error(
            "the index in %s is older than the store, as after a snapshot was restored, so "
            "the store is read-only. Start all its machines, and run 'larder verify "
            "--repair'. Then repeat any changes to access keys and any deletes since the snapshot",
            path);

    roster_free(stored);
    free(error);
    return !st;
}

/* Tells the operator what to do after the takeover. The warning about erasure coding also applies
 * with --erasure off, because some objects may not have been decoded yet. */
static void warn(const struct membership *members, enum index_kind kind)
{
    say("This machine now runs the store's only master.\n");
    if (members->erasure[0])
        say("WARNING: This store has used erasure coding. One of three machines has too few\n"
            "fragments to read any coded object. Do not erase the other machines' disks\n"
            "yet; see larder-erasure(7), 'Failures'.\n");
    if (kind == INDEX_MARKED)
        say("Its index may lack the latest writes, so the store is read-only for now. Once it "
            "runs:\n"
            "  1. Let 'larder take-over' reconcile the index, unless that command is running.\n"
            "  2. Repeat recent revocations of access keys, and recent deletions.\n"
            "Writes that reached only the lost disks are gone. See larder-failover(7), 'Take "
            "over'.\n");

    say("Never start the other machines where they cannot reach this one. Two of them would\n"
        "serve their old state as a separate store.\n\n");
}

/* Returns whether another machine's master responds, and leaves its address in `machine->master`.
 * If this machine has no roster yet, it asks the token's master for its volumes. */
static bool finds_other_master(struct machine *machine)
{
    if (machine->members->roster || !machine->members->joined)
        return roster_client_ask_all(machine);

    SCOPED_VOLUME_LIST list = {};
    return volume_list_read(&list, master_client_get(machine, ROUTE_VOLUMES)) && list.count > 0;
}

/* Checks that one of this machine's volumes has the store's member list. Only that list makes a
 * rebuild insist on all volumes. Without it, the new index could be empty, and would still outrank
 * those of the other machines. */
static bool check_member_list(const struct membership *members)
{
    for (size_t i = 0; i < members->disk_count; i++)
        if (directories_uses(&members->disks[i]) &&
            files_exist(&members->disks[i], "volume/.larder/members"))
            return true;
    output_error("--sole-master: this machine has no index, and the store has not used its disks "
                 "yet. Mount its original disks, or take over on a machine that has kept its data");
    return false;
}

bool sole_master_begin(struct machine *machine)
{
    struct membership *members = machine->members;
    if (finds_other_master(machine)) {
        output_error("--sole-master: the master at %s responds, and has an index. To take over "
                     "anyway, stop 'larder server' there first",
                     machine->master);
        return false;
    }
    if (machine->has_met_old_release)
        return false;
    if (role_of(members) == ROLE_SOLE) {
        output_error("--sole-master has no effect, because this machine has the only master");
        return true;
    }
    if (machine->no_master[0]) {
        output_error("--sole-master: %s", machine->no_master);
        return false;
    }

    directories_keep_index_here(machine);
    enum index_kind kind = prepare_index(machine);
    if (kind == INDEX_FAILED)
        return false;
    if (kind == INDEX_UNUSABLE) {
        if (members->roster && !check_member_list(members))
            return false;
        if (!files_set_aside(directories_home(machine), "index"))
            return false;
    }

    roster_client_make_sole(machine, true);
    members->roster->remembers_options = true;
    index_state_set_lost(members, kind == INDEX_UNUSABLE);
    role_choose_master(machine, false);
    if (!directories_save(machine))
        return false;

    security_refresh(machine);
    client_conf_write(machine);
    warn(members, kind);
    return true;
}

/* --- A lowered --min-replicas --- */

bool sole_master_lower_minimum(const struct disk *home, unsigned minimum)
{
    SCOPED_BUF text = {};
    struct disk opened = *home;
    opened.fd = open(home->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (opened.fd < 0) {
        files_report_directory("cannot open the directory", home->path, errno);
        return false;
    }

    /* Root writes the file, and the service must read it, whatever root's umask is. */
    buf_addf(&text, "%u\n", minimum);
    mode_t mask = umask(022);
    bool ok = files_write(&opened, MINIMUM_FILE, &text, FILE_PUBLIC);
    (void)umask(mask);
    (void)close(opened.fd);
    return ok;
}

void sole_master_load_minimum(struct machine *machine)
{
    SCOPED_BUF text = {};
    uint64_t minimum = 0;
    if (!files_read(directories_home(machine), MINIMUM_FILE, &text))
        return;

    /* The file is left over if the takeover has failed, or the store now keeps fewer replicas. */
    buf_truncate(&text, strcspn(buf_text(&text), "\n"));
    if (role_of(machine->members) == ROLE_SOLE && decimal_parse(buf_text(&text), &minimum) &&
        minimum < machine->members->replicas)
        machine->lowered_minimum = (unsigned)minimum;
    else
        (void)unlinkat(directories_home(machine)->fd, MINIMUM_FILE, 0);
}

void sole_master_restore_minimum(struct machine *machine, size_t usable)
{
    bool is_short = role_of(machine->members) == ROLE_SOLE && usable < machine->members->replicas;
    if (!machine->lowered_minimum || is_short)
        return;

    const struct disk *home = directories_home(machine);
    (void)unlinkat(home->fd, MINIMUM_FILE, 0);
    (void)fsync(home->fd);
    machine->lowered_minimum = 0;
    machine->reported_revision = 0; /* `larder config` must show the change. */
    output_note("The store has enough disks again, so a write needs its usual replicas.");
}
