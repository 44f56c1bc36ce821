/* Probes the disks that are missing, and those that show signs of a failure. */
#include "tools/larder/server/disks/disk_watch.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/idle.h"
#include "common/base/loop.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/terminal/output.h"

enum { MINUTE_MS = 60 * 1000, PAUSE_MAX_MINUTES = 64, FORGET_MS = 24 * 60 * MINUTE_MS };

/* When each disk last came back, and how long to wait before probing it again. Each return restarts
 * the machine, so a disk that comes and goes must wait longer every time. This table outlasts those
 * restarts, which keep the order of the disks. */
static struct {
    uint64_t last_ms;
    unsigned pause_minutes;
} returns[DISKS_MAX];

static void note_return(size_t position)
{
    unsigned *minutes = &returns[position].pause_minutes;
    returns[position].last_ms = loop_now_ms();
    if (*minutes < PAUSE_MAX_MINUTES)
        *minutes = *minutes ? 2 * *minutes : 1;
}

/* Returns the time of the first probe of a missing disk, and says if that is delayed. The delay is
 * forgotten a day after the disk's last return. */
static uint64_t schedule_probes(const struct disk *disk, size_t position)
{
    uint64_t now_ms = loop_now_ms();
    unsigned *minutes = &returns[position].pause_minutes;
    if (now_ms - returns[position].last_ms >= FORGET_MS)
        *minutes = 0;

    if (*minutes)
        output_error("the disk of %s came back and is missing again, so it is not tried for %u "
                     "min. To use it sooner, restart 'larder server'",
                     disk->path, *minutes);
    return now_ms + (uint64_t)*minutes * MINUTE_MS;
}

/* Returns whether the disk's record and volume are at its path. This does not use the open
 * directory, because that stays readable after `umount --lazy`. */
static bool is_in_place(const struct disk *disk)
{
    char path[FILE_PATH_SIZE], id[IDENTITY_SIZE + 1];
    SCOPED_BUF text = {};
    const char *why;

    (void)snprintf(path, sizeof path, "%s/" RECORD_FILE, disk->path);
    struct membership *record = NULL;
    if (!durable_read(AT_FDCWD, path, &text))
        record = membership_parse(buf_text(&text), text.len, id, &why);
    bool is_same = record && strcmp(id, disk->id) == 0;
    membership_free(record);

    (void)snprintf(path, sizeof path, "%s/" VOLUME_EVIDENCE, disk->path);
    return is_same && (!disk->name[0] || access(path, F_OK) == 0);
}

/* Returns whether a missing disk is back, given the result of its probe. Another disk at that path
 * is only reported, because a start would refuse it, and the machine would then be down. */
static bool has_appeared(const struct disk *disk, int error, bool *has_reported)
{
    if (!error && is_in_place(disk)) {
        output_error("the disk of %s is back, so this machine restarts to use it", disk->path);
        return true;
    }

    if (!error && !*has_reported)
        output_error("%s now holds a different disk, or a corrupt one, so it is "
                     "not used. Mount the right disk, or see larder-disks(7), 'Replace a disk'",
                     disk->path);
    *has_reported = !error;
    return false;
}

/* Returns true, after saying so, if the home directory has failed while another disk can stand in
 * for it. `error` is the result of its probe. A sole master cannot run without its home. */
static bool has_failed(const struct machine *machine, const struct disk *home, int error)
{
    const struct membership *members = machine->members;
    bool has_other = false;
    if (role_of(members) == ROLE_SOLE || (error != ENOENT && !probe_is_disk_failure(error)))
        return false;

    for (const struct disk *disk = members->disks; disk < members->disks + members->disk_count;
         disk++)
        has_other = has_other || (disk != home && directories_uses(disk) && is_in_place(disk));

    if (has_other)
        output_error("the disk of %s has failed or was unmounted, so this machine restarts to run "
                     "without it",
                     home->path);
    return has_other;
}

/* Closes a failed disk other than the home directory, so that the operator can unmount it. It then
 * counts as missing, and services_apply() stops its volume server. */
static void release_disk(struct disk *disk)
{
    output_error("the disk of %s has failed, so this machine runs without it. Unmount it, check "
                 "it, and mount it again, or see larder-disks(7), 'Replace a disk'",
                 disk->path);
    (void)close(disk->fd);
    disk->fd = -1;
    disk->missing = "gives I/O errors";
    idle_note_work();
}

/* Returns whether the kernel has shut the disk's file system down. The record's inode is cached, so
 * this does not wake a sleeping disk. */
static bool is_shut_down(const struct disk *disk)
{
    int fd = openat(disk->fd, RECORD_FILE, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return probe_is_disk_failure(errno);
    (void)close(fd);
    return false;
}

/* Returns whether the disk shows signs of a failure, and the machine could run without it. Only
 * then is it probed, because a probe writes. */
static bool is_suspect(const struct machine *machine, const struct disk *disk,
                       bool has_failing_process)
{
    if (disk != directories_home(machine))
        return directories_uses(disk) && is_shut_down(disk);
    return machine->members->disk_count > 1 && role_of(machine->members) != ROLE_SOLE &&
           (has_failing_process || !is_in_place(disk));
}

bool disk_watch_check(struct disk_watch *watch, struct machine *machine, bool has_failing_process)
{
    for (size_t i = 0; i < machine->members->disk_count; i++) {
        struct disk *disk = &machine->members->disks[i];
        struct probe *probe = &watch->probes[i];

        if (probe->pid && probe_poll(probe)) {
            if (disk->missing && has_appeared(disk, probe->error, &watch->has_reported[i])) {
                note_return(i);
                return true;
            }

            bool is_home = disk == directories_home(machine);
            if (is_home && has_failed(machine, disk, probe->error))
                return true;
            if (!is_home && !disk->missing && probe_is_disk_failure(probe->error))
                release_disk(disk);
        }

        if (disk->missing && !watch->due_ms[i])
            watch->due_ms[i] = schedule_probes(disk, i);
        if (probe->pid)
            continue;

        bool is_due = disk->missing ? loop_now_ms() >= watch->due_ms[i]
                                    : is_suspect(machine, disk, has_failing_process);
        if (is_due)
            probe_start(probe, disk->path);
    }
    return false;
}

void disk_watch_free(struct disk_watch *watch)
{
    for (size_t i = 0; i < DISKS_MAX; i++)
        probe_cancel(&watch->probes[i]);
}
