/* Asks why the store does not use a working disk, and renames its volume; see disk_refusal.h. */
#include "tools/larder/commands/machine/disks/disk_refusal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "common/format/network/address.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/failover/returning.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { RETRY_PAUSE_MS = 500, RETRY_MS = 15 * 1000 };

/* --- Judging --- */

/* Repeats the registration that a running volume server sends, to learn the master's response.
 * Unless the master accepts the volume, it appends a colon and the reason. */
static enum disk_refusal try_to_register(const struct job *job, const struct disk *disk,
                                         const char *id, struct buf *reason)
{
    const char *host = job->survey.members->host;
    unsigned port = job->conf.options.volume_port + disk->slot;
    if (!network_accepts(host, port)) {
        if (job->service.is_active)
            buf_addf(reason, ": its volume server accepts no connections. See %s",
                     service_log_name(&job->service));
        else
            buf_addf(reason, ": the %s is stopped. Start it, and run this command again",
                     job_name_server(job));
        return REFUSAL_UNKNOWN;
    }

    SCOPED_BUF header = {};
    char address[VOLUME_NAME_MAX + 1];
    buf_addf(&header, HEADER_IDENTITY ": %s", id);
    (void)address_format(address, sizeof address, host, port);

    client_set_post_header(job->client, buf_text(&header));
    enum status st = client_post(job->client, ROUTE_ADD_VOLUME, address);
    client_set_post_header(job->client, NULL);
    if (!st && client_status(job->client) / 100 == 2)
        return NOT_REFUSED;
    if (st || client_status(job->client) != 409) {
        client_why(job->client, st, reason);
        return REFUSAL_UNKNOWN;
    }

    buf_adds(reason, ": ");
    (void)client_reason(job->client, reason);
    return REFUSED_AS_REMOVED;
}

static enum disk_refusal judge(const struct job *job, const struct disk *disk, struct buf *reason)
{
    const struct volume_list *volumes = &job->store.volumes;
    bool has_been_used = disk->name[0] && !disk->replaces;
    if (!volumes->count || !has_been_used ||
        disk_survey_condition(&job->survey, disk) != DISK_WORKS)
        return NOT_REFUSED;

    SCOPED_BUF path = {}, id = {};
    buf_addf(&path, "%s/" VOLUME_EVIDENCE, disk->path);
    if (durable_read(AT_FDCWD, buf_text(&path), &id) || id.len < IDENTITY_SIZE)
        return NOT_REFUSED;
    buf_truncate(&id, IDENTITY_SIZE);

    const struct listed_volume *entry = volume_list_by_name(volumes, disk->name);
    if (!entry)
        return try_to_register(job, disk, buf_text(&id), reason);
    if (volume_readable(entry->now.state) ||
        !address_has_host(entry->address, job->survey.members->host))
        return NOT_REFUSED;

    /* This comes first, because a stale volume may be superseded too. */
    if (*entry->id && !volume_list_by_id(volumes, buf_text(&id))) {
        buf_adds(reason, ": the store has replaced this disk with another");
        return REFUSED_AS_SUPERSEDED;
    }
    if (!entry->stale)
        return NOT_REFUSED;
    buf_adds(reason, ": this disk has changes that the store never received");
    return REFUSED_AS_STALE;
}

enum disk_refusal disk_refusal_of(const struct job *job, const struct disk *disk, struct buf *why)
{
    SCOPED_BUF reason = {};
    enum disk_refusal refusal = judge(job, disk, &reason);
    if (refusal != NOT_REFUSED && why)
        buf_addf(why, "\n  %s%s", disk->path, buf_text(&reason));
    return refusal;
}

enum disk_refusal disk_refusal_await(const struct job *job, const struct disk *disk,
                                     struct buf *why)
{
    uint64_t until_ms = job->service.is_active ? loop_now_ms() + RETRY_MS : 0;
    for (bool has_said = false;; has_said = true) {
        SCOPED_BUF line = {};
        enum disk_refusal refusal = disk_refusal_of(job, disk, &line);
        if (refusal != REFUSAL_UNKNOWN) {
            if (why)
                buf_adds(why, buf_text(&line));
            return refusal;
        }

        if (loop_now_ms() >= until_ms) {
            output_error("could not check whether the store refuses this disk:%s", buf_text(&line));
            return refusal;
        }
        if (!has_said)
            output_note("Waiting until the store has checked the disk.");
        interrupt_sleep(RETRY_PAUSE_MS);
    }
}

bool disk_refusal_needs_operator(const struct job *job, struct buf *why)
{
    bool is_returning = disk_survey_find_file(&job->survey, RETURNING_FILE) != NULL;
    bool is_needed = false;
    for (size_t i = 0; i < job->count; i++) {
        const struct disk *disk = disk_survey_find_disk(&job->survey, job->paths[i]);
        enum disk_refusal refusal = disk ? disk_refusal_of(job, disk, why) : NOT_REFUSED;
        is_needed |= refusal == REFUSED_AS_REMOVED ||
                     (refusal == REFUSED_AS_STALE && !is_returning) ||
                     (refusal == REFUSED_AS_SUPERSEDED && !job->conf.machines.count);
    }
    return is_needed;
}

/* --- Setting aside --- */

size_t disk_refusal_count_set_aside(const char *path)
{
    DIR *listing = opendir(path);
    if (!listing)
        return 0;

    size_t count = 0;
    for (const struct dirent *entry; (entry = readdir(listing));)
        count += strncmp(entry->d_name, SET_ASIDE_PREFIX, strlen(SET_ASIDE_PREFIX)) == 0;
    (void)closedir(listing);
    return count;
}

bool disk_refusal_set_aside(const char *path)
{
    char name[64];
    (void)snprintf(name, sizeof name, SET_ASIDE_PREFIX "%" PRIu64, loop_wall_ms() / 1000);

    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool is_renamed = fd >= 0 && !renameat(fd, "volume", fd, name) && !fsync(fd);
    if (is_renamed)
        say("%s/volume is now %s.\n", path, name);
    else
        output_file_error("cannot rename the volume in", path, strerror(errno));

    if (fd >= 0)
        (void)close(fd);
    return is_renamed;
}
