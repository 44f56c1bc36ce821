/* Matches the directories with the disks in the membership record, and saves that record. */
#include "tools/larder/server/disks/directories.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/loop.h"
#include "tools/larder/server/disks/giving_up.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/failover/index_state.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/files.h"
#include "tools/larder/terminal/output.h"

/* The state of directories_load(). `found` has an entry for each disk of the record. */
struct matching {
    struct machine *machine;
    const struct server_options *options;
    struct membership *members;
    struct inspection *inspection;
    bool found[DISKS_MAX]; /* The disk has a directory, or the operator has excused it. */
};

static bool new_id(char id[IDENTITY_SIZE + 1])
{
    if (durable_new_identity(id) == ST_OK)
        return true;
    output_error("the kernel provides no random numbers");
    return false;
}

/* Makes the directory that of the disk, and hands its open descriptor over to the disk. */
static void assign(struct matching *matching, struct disk *disk, struct inspected *dir)
{
    matching->found[disk - matching->members->disks] = dir->matched = true;
    memcpy(disk->path, dir->path, sizeof disk->path);
    disk->fd = dir->fd;
    dir->fd = -1;
}

/* Returns a disk that has no directory yet, or NULL. If `path` is not NULL, the disk must have last
 * been seen there. */
static struct disk *find_missing(const struct matching *matching, const char *path)
{
    for (size_t i = 0; i < matching->members->disk_count; i++)
        if (!matching->found[i] && (!path || strcmp(matching->members->disks[i].path, path) == 0))
            return &matching->members->disks[i];
    return NULL;
}

/* Records that the objects of the disk's volume are gone. monitor.c tells the master. */
static void give_up_volume(struct membership *members, struct disk *disk)
{
    struct member_volume *volume =
        disk->name[0] ? member_volumes_find(&members->volumes, disk->name) : NULL;
    if (volume)
        volume->lost = true;
    disk->name[0] = 0;
}

static void give_up_index(struct membership *members, const struct disk *disk)
{
    if (disk->has_index)
        index_state_give_up(members);
}

/* --- Directories that have a record --- */

#define RUN_REPLACE                                                                                \
    "run 'larder disk replace %s' to refill it from the other disks. For a container, run that "   \
    "in a temporary container with the same mounts"

/* Checks that the volume and the index are still in the directory. A missing volume, or a sole
 * master's missing index, is given up if `replace` is set, and is an error otherwise. Any other
 * master fetches a missing index from its cluster. */
static bool check_contents(struct membership *members, struct disk *disk, bool replace)
{
    bool was_used = disk->name[0];
    bool lacks_volume = was_used && !files_exist(disk, VOLUME_EVIDENCE);
    bool lacks_index = was_used && disk->has_index && !members->needs_rebuild &&
                       !files_exist(disk, INDEX_EVIDENCE);

    bool must_rebuild = lacks_index && role_of(members) == ROLE_SOLE;
    if (lacks_volume && !replace) {
        output_error("%s/volume is missing or empty. Put it back, or " RUN_REPLACE, disk->path,
                     disk->path);
        return false;
    }
    if (must_rebuild && !replace) {
        output_error("%s/index is missing or empty. Put it back, or run 'larder rebuild --store "
                     "%s'. If you have a backup of the index, use 'larder restore' instead",
                     disk->path, disk->path);
        return false;
    }

    if (lacks_volume) {
        give_up_volume(members, disk);
        disk->replaces = true;
    }
    if (lacks_index && role_of(members) == ROLE_SOLE)
        index_state_set_lost(members, true);

    if (replace && !disk->replaces && !members->needs_rebuild && !lacks_index)
        output_error("--replace %s has no effect, because the directory is intact. Leave the "
                     "option out, so that an unmounted disk is noticed in future",
                     disk->path);
    return true;
}

static bool match_known(struct matching *matching, struct inspected *dir)
{
    struct membership *members = matching->members;
    for (size_t i = 0; i < members->disk_count; i++) {
        struct disk *disk = &members->disks[i];
        if (strcmp(disk->id, dir->id) != 0)
            continue;
        if (matching->found[i]) {
            output_error("%s and %s are copies of one disk. Leave one of them out", disk->path,
                         dir->path);
            return false;
        }

        assign(matching, disk, dir);
        return check_contents(members, disk, dir->replace);
    }

    output_error("%s is a disk that has been replaced or forgotten, and its objects are outdated. "
                 "Leave it out. Empty it for reuse only after you have run 'larder recover DIR', "
                 "because it may have the last replica or a needed fragment of an object",
                 dir->path);
    return false;
}

/* --- Disks that the operator has excused --- */

/* Returns whether the disk holds the store's only index. */
static bool is_indispensable(const struct membership *members, const struct disk *disk)
{
    return disk->has_index && role_of(members) == ROLE_SOLE;
}

/* Returns the advice for a disk that is missing. */
static const char *suggest_without(const struct membership *members, const struct disk *disk)
{
    return is_indispensable(members, disk) ? ""
                                           : " To run without it for now, use --without instead.";
}

/* Applies --without to one disk. If that disk has a cluster master's index, the index is given
 * up. */
static bool skip_disk(struct matching *matching, const char *typed)
{
    char path[DISK_PATH_SIZE];
    if (!files_absolute(typed, true, path))
        return false;

    struct disk *disk = find_missing(matching, path);
    if (!disk) {
        output_error("--without %s: the store has no such disk on this machine", path);
        return false;
    }
    if (is_indispensable(matching->members, disk)) {
        output_error("--without %s: the store cannot run without that disk, which holds the "
                     "index. If it is lost, use --replace or --forget, which rebuild the index",
                     path);
        return false;
    }

    give_up_index(matching->members, disk);
    disk->has_index = false;
    matching->found[disk - matching->members->disks] = true;
    return true;
}

/* Applies --forget. `typed` is a directory of this machine, or the address of a volume on another
 * one. If the store has no such disk, that is only printed. */
static bool forget_disk(struct matching *matching, const char *typed)
{
    struct membership *members = matching->members;
    char path[DISK_PATH_SIZE];
    if (!files_absolute(typed, true, path))
        return false;

    struct disk *disk = find_missing(matching, path);
    struct member_volume *volume = disk ? NULL : member_volumes_find(&members->volumes, typed);
    for (size_t i = 0; volume && i < members->disk_count; i++)
        if (strcmp(members->disks[i].name, volume->name) == 0) {
            output_error("--forget %s: that volume is on this machine, so name its directory, %s",
                         typed, members->disks[i].path);
            return false;
        }

    if (volume)
        volume->lost = true;
    else if (!disk)
        output_error("--forget %s has no effect, because the store has no such disk", typed);
    if (!disk)
        return true;

    giving_up_note(matching->machine, disk);
    giving_up_note_index(matching->machine, disk);
    give_up_volume(members, disk);
    give_up_index(members, disk);

    /* Remove the disk from the record, and its entry from `found`. */
    members->disk_count--;
    size_t at = (size_t)(disk - members->disks);
    size_t after = members->disk_count - at;
    memmove(disk, disk + 1, after * sizeof *disk);
    memmove(&matching->found[at], &matching->found[at + 1], after * sizeof(bool));
    matching->found[members->disk_count] = false;
    return true;
}

/* --- Empty directories --- */

/*
 * Gives up what the disk held, and makes the empty directory its replacement. The disk keeps its
 * slot, and so its port, but gets a new ID, so that the old directory is refused if it returns.
 */
static bool replace_disk(struct matching *matching, struct disk *disk, struct inspected *dir)
{
    give_up_volume(matching->members, disk);
    give_up_index(matching->members, disk);
    disk->initialized = false;
    disk->replaces = true;
    assign(matching, disk, dir);
    return new_id(disk->id);
}

/* Marks the disk as missing, so that the machine starts without it. This fails if the disk is
 * indispensable. It also fails with --setup-only or --sole-master, because an operator is then
 * present to decide about the disk. */
static bool run_without(struct matching *matching, struct disk *disk, struct inspected *dir)
{
    const struct server_options *options = matching->options;
    bool is_needed = is_indispensable(matching->members, disk);
    if (is_needed || options->setup_only || options->sole_master) {
        output_error("%s is a disk of this store%s, but it %s. If the disk is not mounted, mount "
                     "it. If you have put in a new disk, " RUN_REPLACE ".%s",
                     dir->path, is_needed ? " and holds its only index" : "", dir->missing,
                     dir->path, suggest_without(matching->members, disk));
        return false;
    }

    matching->found[disk - matching->members->disks] = dir->matched = true;
    disk->missing = dir->missing;
    return true;
}

/* Handles a directory without a record at the path of a known disk. A disk that was never
 * initialized has lost nothing: the start that added it was interrupted. */
static bool match_same_path(struct matching *matching, struct inspected *dir)
{
    struct disk *disk = find_missing(matching, dir->path);
    if (!disk)
        return true;

    if (!disk->initialized) {
        assign(matching, disk, dir);
        return true;
    }

    if (dir->replace)
        return replace_disk(matching, disk, dir);
    return run_without(matching, disk, dir);
}

/* Handles --replace with a directory at a new path. */
static bool match_replacement(struct matching *matching, struct inspected *dir)
{
    struct disk *disk = find_missing(matching, NULL);
    if (!disk) {
        output_error("--replace %s: no disk of this machine is missing. Leave out the directory "
                     "that it replaces. To add a disk, give it without --replace",
                     dir->path);
        return false;
    }

    giving_up_note(matching->machine, disk);
    return replace_disk(matching, disk, dir);
}

/* Adds the directory as a new disk. This is refused while a disk is missing, because that disk
 * would keep a record that lacks the new disk. If only that record were found later, the new disk's
 * empty mount point would be added again. */
static bool add_disk(struct matching *matching, struct inspected *dir)
{
    struct membership *members = matching->members;
    const struct disk *missing = directories_first_missing(members);
    if (missing) {
        output_error("cannot add %s while the disk of %s is missing. Mount or replace that disk "
                     "first, or name it in --without",
                     dir->path, missing->path);
        return false;
    }

    /* A known disk used to be at this path, but has moved. The inspection took the directory for
     * that missing disk, and so has not checked that it is fit to become a new one. */
    if (dir->missing && !inspection_check_new(dir))
        return false;

    if (members->disk_count == DISKS_MAX) {
        output_error("there are too many disks; the limit is %d per machine", DISKS_MAX);
        return false;
    }

    struct disk *disk = &members->disks[members->disk_count++];
    *disk = (struct disk){.slot = members->next_slot++, .replaces = dir->replace};
    assign(matching, disk, dir);
    return new_id(disk->id);
}

static bool check_none_missing(const struct matching *matching)
{
    const struct disk *disk = find_missing(matching, NULL);
    if (disk)
        output_error("the store has the disk %s, but it is not among the directories. Add it. If "
                     "the disk is gone, add '--replace DIR' to refill an empty directory in its "
                     "place, or '--forget %s' to give it up. Give either once, with 'larder server "
                     "--setup-only'. For the package's service, use "
                     "'larder disk replace' or 'larder disk remove'.%s",
                     disk->path, disk->path, suggest_without(matching->members, disk));
    return !disk;
}

/* --- Loading --- */

static bool match_all(struct matching *matching, bool is_new)
{
    const struct server_options *options = matching->options;
    struct inspected *dirs = matching->inspection->dirs;
    size_t count = matching->inspection->count;
    bool ok = true;

    /* Assign the directories that have a record, and then apply --without and --forget. */
    for (size_t i = 0; i < count && ok; i++)
        if (dirs[i].id[0])
            ok = match_known(matching, &dirs[i]);
    for (size_t i = 0; i < options->without.count && ok; i++)
        ok = skip_disk(matching, options->without.items[i]);
    for (size_t i = 0; i < options->forget.count && ok; i++)
        ok = forget_disk(matching, options->forget.items[i]);

    /* A directory without a record may stand in for a known disk, preferably at the same path. */
    for (size_t i = 0; i < count && ok; i++)
        if (!dirs[i].matched)
            ok = match_same_path(matching, &dirs[i]);
    for (size_t i = 0; i < count && ok && !is_new; i++)
        if (!dirs[i].matched && dirs[i].replace)
            ok = match_replacement(matching, &dirs[i]);

    /* If every known disk is accounted for, the remaining directories are new disks. */
    if (!ok || !check_none_missing(matching))
        return false;
    for (size_t i = 0; i < count && ok; i++)
        if (!dirs[i].matched)
            ok = add_disk(matching, &dirs[i]);
    return ok;
}

/*
 * Creates the record of a machine whose directories are all empty. It describes a new store until a
 * token is applied to it.
 */
static bool create_record(struct machine *machine)
{
    const struct server_options *options = machine->options;
    bool may_join = options->token || options->peers.count;
    if (!may_join && (options->replace.count || options->forget.count)) {
        output_error("none of the directories belongs to a store, so there is nothing to %s. Give "
                     "this machine's other directories too. If it has none left, add '--token "
                     "FILE' with the file security/token from another machine of the store",
                     options->replace.count ? "refill them from" : "forget");
        return false;
    }

    struct membership *members = machine->members = xcalloc(1, sizeof *members);
    members->replicas = 1;
    return new_id(members->store) && new_id(members->machine);
}

bool directories_load(struct machine *machine)
{
    struct inspection *inspection = inspection_run(machine->options);
    if (!inspection)
        return false;

    machine->is_new = !inspection->newest;
    machine->members = inspection->newest;
    inspection->newest = NULL;
    if (machine->members) {
        membership_format(machine->members, "", &machine->saved);
        machine->saved_log = role_cluster_log(machine->members);
    }

    bool ok = true;
    if (!machine->members)
        ok = create_record(machine);
    if (ok) {
        struct matching matching = {
            machine, machine->options, machine->members, inspection, {false}};
        ok = match_all(&matching, machine->is_new);
    }

    inspection_free(inspection);
    return ok;
}

bool directories_have_changed(const struct machine *machine)
{
    assert(machine->phase < PHASE_WRITE);
    for (size_t i = 0; machine->is_new && i < machine->members->disk_count; i++) {
        const struct disk *disk = &machine->members->disks[i];
        if (files_exist_at_path(disk, RECORD_FILE) || (disk->fd >= 0 && files_are_covered(disk)))
            return true;
    }
    return false;
}

/* --- Saving --- */

/* Creates and locks a directory that did not exist when it was inspected. It must still have no
 * record, because a disk may have been mounted since. */
static bool open_new_directory(struct disk *disk)
{
    if (!files_create_directory(disk->path))
        return false;
    disk->fd = inspection_open(disk->path);
    if (disk->fd < 0)
        return false;

    if (faccessat(disk->fd, RECORD_FILE, F_OK, 0))
        return true;
    output_error("cannot use %s as a new disk, because the disk of a store has just appeared "
                 "there. Run the command again",
                 disk->path);
    return false;
}

/* Advances the revision if the record has changed, and returns whether it has. Revisions follow the
 * clock, so that the later one wins if two sets of directories were ever run separately. */
static bool note_change(struct machine *machine)
{
    struct membership *members = machine->members;
    SCOPED_BUF now = {};
    membership_format(members, "", &now);
    if (buf_equal(&now, &machine->saved))
        return false;

    uint64_t wall_ms = loop_wall_ms();
    members->revision = wall_ms > members->revision ? wall_ms : members->revision + 1;
    buf_clear(&machine->saved);
    membership_format(members, "", &machine->saved);
    return true;
}

/* Writes the record to the disks whose `initialized` flag is as given. Returns whether all writes
 * succeeded or, if `initialized` is set, whether any did. */
static bool write_records(const struct membership *members, bool initialized)
{
    bool all = true, any = false;
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        SCOPED_BUF text = {};
        if (!directories_uses(disk) || disk->initialized != initialized)
            continue;

        membership_format(members, disk->id, &text);
        bool written = files_write(disk, RECORD_FILE, &text, FILE_PUBLIC);
        all = all && written;
        any = any || written;
    }
    return initialized ? any : all;
}

/* Gives the index to the first disk in use if no disk has it, as in a new store, or after that disk
 * was forgotten. A machine that has joined needs no index unless it runs the sole master. */
static void place_index(struct membership *members)
{
    struct disk *first = NULL;
    for (size_t i = 0; i < members->disk_count; i++) {
        if (members->disks[i].has_index)
            return;
        if (!first && directories_uses(&members->disks[i]))
            first = &members->disks[i];
    }

    if (first && (!members->joined || role_of(members) == ROLE_SOLE))
        first->has_index = true;
}

/* The record is written twice: first to the new directories, and then to all, with the new disks
 * marked as initialized. A crash in between therefore does not make a new directory look like a
 * lost disk. If the second write fails, directories_save() repeats it. */
bool directories_initialize(struct machine *machine)
{
    assert(machine->phase == PHASE_WRITE);
    struct membership *members = machine->members;

    for (size_t i = 0; i < members->disk_count; i++) {
        struct disk *disk = &members->disks[i];
        bool must_create = disk->fd < 0 && !disk->missing &&
                           !inspection_is_listed(&machine->options->without, disk->path);
        if (must_create && !open_new_directory(disk))
            return false;
        if (disk->fd >= 0 && !disk->initialized && access(disk->path, W_OK)) {
            files_report_directory("cannot write to", disk->path, errno);
            return false;
        }
    }

    place_index(members);
    (void)note_change(machine);
    if (!write_records(members, false))
        return false;

    /* The new directories have their record now, so all directories can be told to expect it. */
    for (size_t i = 0; i < members->disk_count; i++)
        members->disks[i].initialized |= directories_uses(&members->disks[i]);
    (void)note_change(machine);
    bool is_saved = write_records(members, true);
    machine->unsaved_ms = is_saved ? 0 : loop_now_ms();
    return true;
}

bool directories_save(struct machine *machine)
{
    enum { RETRY_MS = 10000 };
    assert(machine->phase >= PHASE_WRITE);
    uint64_t now_ms = loop_now_ms();

    bool has_changed = note_change(machine);
    bool is_retry_due = machine->unsaved_ms && now_ms - machine->unsaved_ms >= RETRY_MS;
    if (has_changed || is_retry_due) {
        bool is_saved = write_records(machine->members, true);
        machine->unsaved_ms = is_saved ? 0 : now_ms;
    }

    if (!machine->unsaved_ms)
        machine->saved_log = role_cluster_log(machine->members);
    return !machine->unsaved_ms;
}

void directories_keep_index_here(struct machine *machine)
{
    machine->members->disks[directories_home(machine) - machine->members->disks].has_index = true;
}

void directories_close(struct machine *machine)
{
    for (size_t i = 0; machine->members && i < machine->members->disk_count; i++)
        if (directories_uses(&machine->members->disks[i]))
            (void)close(machine->members->disks[i].fd);

    membership_free(machine->members);
    machine->members = NULL;
    buf_free(&machine->saved);
    free(machine->given_up);
}

const struct disk *directories_first_missing(const struct membership *members)
{
    for (size_t i = 0; i < members->disk_count; i++)
        if (members->disks[i].missing)
            return &members->disks[i];
    return NULL;
}

const struct disk *directories_home(const struct machine *machine)
{
    const struct disk *home = NULL;
    for (size_t i = 0; i < machine->members->disk_count; i++) {
        const struct disk *disk = &machine->members->disks[i];
        if (directories_uses(disk) && (!home || disk->has_index))
            home = disk;
    }
    return home;
}
