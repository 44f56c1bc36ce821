/* Polls the list of volumes until each has been checked, and has read from its disks. */
#include "tools/larder/api/disk_checks.h"

#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/api/client.h"
#include "tools/larder/terminal/interrupt.h"

enum {
    CHECK_PAUSE_MS = 200,      /* The pause between polls of the volumes. */
    CHECK_MS = 1000,           /* A master checks each volume twice in this time. */
    CHECK_WAIT_MS = 30 * 1000, /* After this time, only the reads of the disks are awaited. */
    READ_WAIT_MS = 60 * 1000   /* A sleeping disk that hangs is down after half of this time. */
};

/* Returns true if the volume has failed exactly one check. A volume is slow after one failed check,
 * and down after two. A stalled disk also makes it slow, so such a volume does not count. */
static bool has_failed_once(const struct listed_volume *entry)
{
    bool has_stalled = false;
    for (size_t i = 0; i < entry->disk_count; i++)
        has_stalled |= entry->disks[i].stalled;
    return entry->now.state == VOLUME_SLOW && !has_stalled;
}

/* Returns true if a running volume has not been checked in the last `elapsed_ms`, or has failed a
 * check. */
static bool awaits_check(const struct volume_list *volumes, uint64_t elapsed_ms)
{
    for (size_t i = 0; i < volumes->count; i++) {
        const struct listed_volume *volume = &volumes->items[i];
        bool is_old = volume->check_age_ms >= elapsed_ms;
        if (volume_readable(volume->now.state) && (is_old || has_failed_once(volume)))
            return true;
    }
    return false;
}

/* Returns a running volume with a disk that has not been read in the last `elapsed_ms`, or NULL. */
static const struct listed_volume *find_untested(const struct volume_list *volumes,
                                                 uint64_t elapsed_ms)
{
    for (size_t i = 0; i < volumes->count; i++) {
        const struct listed_volume *volume = &volumes->items[i];
        if (volume_readable(volume->now.state) && volume->read_age_ms > elapsed_ms)
            return volume;
    }
    return NULL;
}

bool disk_checks_await(struct client *client, struct buf *why)
{
    SCOPED_VOLUME_LIST list = {};
    for (uint64_t began_ms = loop_now_ms(); !interrupt_seen(); interrupt_sleep(CHECK_PAUSE_MS)) {
        uint64_t elapsed_ms = loop_now_ms() - began_ms;
        bool is_listed =
            volume_list_read(&list, client_get_json(client, ROUTE_VOLUMES "?wake", NULL));
        const struct listed_volume *untested = find_untested(&list, elapsed_ms);
        bool is_checked = elapsed_ms >= CHECK_WAIT_MS || !awaits_check(&list, elapsed_ms);

        if (is_listed && is_checked && !untested) {
            if (client_map_number(client)) /* The other shards make their own checks. */
                interrupt_sleep(CHECK_MS);
            return true;
        }
        if (elapsed_ms >= READ_WAIT_MS) {
            buf_addf(why,
                     "the disks could not be tested, because %s is too slow to respond%s. See "
                     "'larder status', and try again",
                     untested ? untested->address : "the master",
                     untested ? ", or cannot open its files" : "");
            break;
        }
    }
    return false;
}

bool disk_checks_may_sleep(struct client *client)
{
    SCOPED_STATUS status = {};
    bool has_status = store_status_take(&status, client_get_json(client, ROUTE_STATUS, NULL));
    return has_status && status.audit.wake_minutes;
}
