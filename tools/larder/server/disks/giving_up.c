/* Counts the objects that depend on the disks that a start gives up. See giving_up.h. */
#include "tools/larder/server/disks/giving_up.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/format/index_keys.h"
#include "common/format/leveldb/ldb.h"
#include "common/format/network/url.h"
#include "common/format/objects/record.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_keys.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/disks/probe.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/joining/stored_token.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/network/master_client.h"
#include "tools/larder/terminal/output.h"

enum { UNKNOWN_COUNT = -1, SCAN_TIMEOUT_MS = 10 * 60 * 1000 };

struct counting {
    const struct machine *machine;
    struct ldb *db;
    bool *has_failed; /* For each volume of the record, whether a request to it has failed. */
};

/* --- Finding the disks that still work --- */

/* Returns whether the disk responds and still has its volume. It also compares the ID in the disk's
 * record, because another disk may have been mounted at the path. */
static bool still_works(const struct disk *disk)
{
    struct probe probe = {};
    probe_start(&probe, disk->path);
    probe_await(&probe);
    if (probe.error == ETIMEDOUT || !files_exist_at_path(disk, VOLUME_EVIDENCE))
        return false;

    char path[FILE_PATH_SIZE], id[IDENTITY_SIZE + 1] = "";
    const char *why;
    SCOPED_BUF text = {};
    (void)snprintf(path, sizeof path, "%s/" RECORD_FILE, disk->path);
    if (!durable_read(AT_FDCWD, path, &text))
        membership_free(membership_parse(buf_text(&text), text.len, id, &why));
    return strcmp(id, disk->id) == 0;
}

void giving_up_note(struct machine *machine, const struct disk *disk)
{
    if (machine->options->allow_loss || !disk->name[0] || !still_works(disk))
        return;

    machine->given_up = xreallocarray(machine->given_up, machine->given_up_count + 1, sizeof *disk);
    machine->given_up[machine->given_up_count++] = *disk;
}

void giving_up_note_index(struct machine *machine, const struct disk *disk)
{
    const struct membership *members = machine->members;
    bool is_only_index =
        disk->has_index && role_of(members) == ROLE_SOLE && !members->needs_rebuild;
    if (is_only_index && still_works(disk) && files_exist_at_path(disk, INDEX_EVIDENCE))
        (void)snprintf(machine->old_index, sizeof machine->old_index, "%s/index", disk->path);
}

/* --- Counting in this machine's index --- */

static const struct disk *find_disk(const struct disk *disks, size_t count, const char *name)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(disks[i].name, name) == 0)
            return &disks[i];
    return NULL;
}

static bool uses_given_up(const struct machine *machine, const struct record *record)
{
    for (size_t i = 0; i < record->location_count; i++)
        if (find_disk(machine->given_up, machine->given_up_count, record->locations[i]))
            return true;
    return false;
}

static bool is_on_disk(const struct disk *disk, const struct volume_file *file)
{
    SCOPED_BUF path = {};
    buf_adds(&path, "volume");
    return directories_uses(disk) &&
           !name_path(&path, file->key, file->generation, file->naming, file->label) &&
           files_exist(disk, buf_text(&path));
}

/* Returns whether the record's file `i` exists on a volume that stays. The index alone cannot tell,
 * because it also lists the files that a disk has yet to get, or has lost unnoticed. A volume that
 * has failed to respond is noted in `has_failed`, and is not asked again. */
static bool remains(const struct counting *counting, const struct key *key,
                    const struct record *record, size_t i)
{
    const struct membership *members = counting->machine->members;
    const char *location = record->locations[i];
    struct volume_file file = {NULL, key, record->generation, record->naming, record->labels[i]};

    const struct disk *disk = find_disk(members->disks, members->disk_count, location);
    if (disk)
        return is_on_disk(disk, &file);

    const struct member_volume *volume = member_volumes_find(&members->volumes, location);
    bool *has_failed = volume ? &counting->has_failed[volume - members->volumes.items] : NULL;
    if (!volume || volume->lost || volume->removed || *has_failed)
        return false;

    struct volume_copy copy;
    char why[VOLUME_WHY];
    file.address = volume->address;
    *has_failed = volume_file_head(counting->machine->fetcher, &file, true, &copy, why) != ST_OK;
    if (*has_failed)
        output_error("warning: the files on %s do not count, because a check failed: %s",
                     volume->address, why);

    bool is_other_version = !label_is_fragment(file.label) && *copy.md5 && *record->md5 &&
                            strcmp(copy.md5, record->md5) != 0;
    return copy.exists && !copy.is_unsealed && !is_other_version;
}

/*
 * Returns whether the files that remain, and are not known to be bad, suffice to read the object.
 * `files` has a bit for each of the record's locations.
 */
static bool stays_readable(const struct counting *counting, const struct key *key,
                           const struct record *record)
{
    uint64_t files = 0;
    for (size_t i = 0; i < record->location_count; i++) {
        if (!(record_bad_bits(record) >> i & 1) && remains(counting, key, record, i))
            files |= (uint64_t)1 << i;
        if (form_is_readable(record->labels, record->location_count, files))
            return true;
    }
    return false;
}

/* Adds 1 to `*count` if the object at the iterator would be lost. An acknowledged loss does not
 * count, because a drain leaves it on the disk. */
static enum status count_object(const struct counting *counting, const struct ldb_iter *iter,
                                int64_t *count)
{
    size_t name_len, value_len;
    const char *name = ldb_iter_key(iter, &name_len), *value = ldb_iter_value(iter, &value_len);
    SCOPED_BUF work_name = {}, work = {};
    SCOPED_RECORD record = {};
    struct key key;

    buf_adds(&work_name, INDEX_WORK);
    buf_add(&work_name, name, name_len);
    enum status st = ldb_get(counting->db, work_name.data, work_name.len, &work);
    if (!st || st == ST_NOT_FOUND)
        st = record_decode(&record, value, value_len, st ? NULL : buf_text(&work), work.len);

    bool is_affected =
        !st && uses_given_up(counting->machine, &record) && !record_is_acknowledged_loss(&record);
    if (is_affected) {
        bool is_valid_key = !key_from_bytes(&key, name, name_len);
        if (!is_valid_key || !stays_readable(counting, &key, &record))
            ++*count;
    }

    return st;
}

static enum status count_objects(const struct counting *counting, int64_t *count)
{
    struct ldb_iter *iter = ldb_iter_new(counting->db);
    enum status st = ST_OK;

    /* The keys of objects begin with '/', and sort after the index's other entries. */
    for (ldb_iter_seek(iter, "/", 1); !st && ldb_iter_valid(iter); ldb_iter_next(iter))
        st = count_object(counting, iter, count);
    if (!st)
        st = ldb_iter_status(iter);

    ldb_iter_free(iter);
    return st;
}

/* Opens the HTTP client for requests to the other machines. The first machine has not loaded its
 * cluster secret and CA at this point, so it takes them from its stored token. */
static bool open_client(struct machine *machine)
{
    char path[FILE_PATH_SIZE];
    if (machine->token.store[0] || !addresses_has_other_volumes(machine->members) ||
        !stored_token_find(machine->members, path))
        return master_client_open(machine);

    bool ok = token_read(&machine->token, path);
    if (ok)
        ok = master_client_open(machine);
    token_free(&machine->token);
    return ok;
}

/* Returns the number of objects that would be lost, or UNKNOWN_COUNT, from the index on this
 * disk. */
static int64_t count_in_index(const struct machine *machine, const struct disk *disk)
{
    char path[FILE_PATH_SIZE], *error = NULL;
    struct counting counting = {.machine = machine,
                                .has_failed =
                                    xcalloc(machine->members->volumes.count + 1, sizeof(bool))};
    int64_t count = 0;

    (void)snprintf(path, sizeof path, "%s/index", disk->path);
    enum status st = ldb_open(&counting.db, path, &(struct ldb_options){}, &error);
    if (!st)
        st = count_objects(&counting, &count);
    if (st)
        output_error("cannot read the index in %s: %s", path, error ? error : status_text(st));

    ldb_close(counting.db);
    free(counting.has_failed);
    free(error);
    return st ? UNKNOWN_COUNT : count;
}

/* --- Asking the master of another machine --- */

/* Asks the master how many keys depend on the lost volumes. The count may be too high, because the
 * master sees this machine's other disks as down. */
static int64_t ask_master(struct machine *machine)
{
    const struct member_volumes *volumes = &machine->members->volumes;
    SCOPED_BUF names = {}, path = {};
    for (size_t i = 0; i < volumes->count; i++)
        if (volumes->items[i].lost && !volumes->items[i].removed)
            buf_addf(&names, "%s%s", names.len ? "," : "", volumes->items[i].name);

    buf_adds(&path, ROUTE_VOLUME_KEYS);
    url_put_text(&path, "volume", machine->given_up->name);
    url_put_text(&path, "leaving", buf_text(&names));

    SCOPED_JSON *counts = NULL;
    if (master_client_open(machine))
        counts = master_client_get_from(machine, machine->master, path.data, SCAN_TIMEOUT_MS);
    struct volume_keys keys = volume_keys_read(counts);
    return keys.has_last ? (int64_t)(keys.last_unreadable + keys.last_readable) : UNKNOWN_COUNT;
}

/* --- Deciding --- */

static const struct disk *find_index(const struct disk *disks, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (disks[i].has_index && !disks[i].missing &&
            files_exist_at_path(&disks[i], INDEX_EVIDENCE))
            return &disks[i];
    return NULL;
}

/*
 * Returns the number of objects that would be lost with the disks in `given_up`, or UNKNOWN_COUNT.
 * A machine that runs a master reads its own index, which may be on one of those disks.
 */
static int64_t count_dependent(struct machine *machine)
{
    const struct membership *members = machine->members;
    if (role_of(members) == ROLE_VOLUMES)
        return ask_master(machine);

    const struct disk *disk = find_index(machine->given_up, machine->given_up_count);
    if (!disk)
        disk = find_index(members->disks, members->disk_count);

    int64_t count = UNKNOWN_COUNT;
    if (disk && open_client(machine))
        count = count_in_index(machine, disk);
    master_client_close(machine);
    return count;
}

bool giving_up_check(struct machine *machine)
{
    if (!machine->given_up_count)
        return true;

    int64_t count = count_dependent(machine);
    if (!count)
        return true;

    SCOPED_BUF paths = {};
    for (size_t i = 0; i < machine->given_up_count; i++)
        buf_addf(&paths, "%s%s", i ? ", " : "", machine->given_up[i].path);

    const char *disks = machine->given_up_count == 1 ? "that disk" : "those disks";
    if (count > 0)
        output_error("cannot give up %s: %" PRId64 " object%s would be lost, because the other "
                     "disks that are available have no replica, or too few fragments. Start the "
                     "store with all its disks, and move the objects off %s with 'larder drain "
                     "--wait'; see larder-disks(7), 'Remove a disk'. To lose the objects instead, "
                     "add --allow-loss",
                     buf_text(&paths), count, count == 1 ? "" : "s", disks);
    else
        output_error("cannot give up %s: objects may depend on %s, and %s. To continue without "
                     "this check, add --allow-loss",
                     buf_text(&paths), disks,
                     role_of(machine->members) == ROLE_VOLUMES
                         ? "no master has counted them. Start the store's other machines, and run "
                           "the command again"
                         : "this machine has no usable index to count them. Start it once with "
                           "all disks that still work, and then give up the disk");
    return false;
}

void giving_up_find_running(struct machine *machine)
{
    struct membership *members = machine->members;
    for (size_t i = 0; i < members->volumes.count; i++) {
        struct member_volume *volume = &members->volumes.items[i];
        char host[NETWORK_HOST_SIZE];
        unsigned port = addresses_split(volume->address, host);
        volume->still_runs = members->needs_rebuild && !machine->options->allow_loss &&
                             volume->lost && !volume->removed && network_accepts(host, port);
    }
}
