/* Names, fills and deletes the folders of removed files; see follow_removed.h. */
#include "tools/larder/follow/follow_removed.h"

#include <string.h>
#include <time.h>

#include "common/base/log.h"
#include "common/format/objects/key.h"
#include "tools/larder/follow/rclone_run.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

/* The name has the time of day, so that a later file of the same name gets another folder. */
#define FOLDER_FORMAT RCLONE_REMOVED "%Y-%m-%dT%H%M%SZ/"

enum { KEEP_DAYS = 30, DAY_S = 24 * 60 * 60 };

static void log_folder(enum log_level level, const char *event, const char *path, size_t len)
{
    /* Only the part before RCLONE_REMOVED can need encoding. */
    SCOPED_BUF shown = {};
    size_t base_len = (size_t)(rclone_find_removed(path) - path);
    key_encode(&shown, path, base_len);
    buf_add(&shown, path + base_len, len - base_len);
    log_event(level, "follow", "event=%s folder=%s keep_days=%d", event, buf_text(&shown),
              KEEP_DAYS);
}

/* Moves the lines at `at` that are in the same bucket as the first, and advances `at` past them. A
 * target that is not a root of buckets counts as a single bucket, whose name is empty. */
static bool move_bucket(struct rclone_remotes *remotes, const char **at, const char *folder,
                        enum rclone_existing existing)
{
    SCOPED_BUF bucket = {}, names = {}, path = {};
    for (; **at; *at += strcspn(*at, "\n") + 1) {
        size_t len = strcspn(*at, "/\n");
        len = remotes->is_root_of_buckets && (*at)[len] == '/' ? len + 1 : 0;
        if (!names.len)
            buf_add(&bucket, *at, len);
        else if (len != bucket.len || strncmp(*at, buf_text(&bucket), len) != 0)
            break;
        buf_add(&names, *at + len, strcspn(*at, "\n") + 1 - len);
    }

    buf_addf(&path, "%s%s", buf_text(&bucket), folder);
    log_folder(LOG_WARN, "moving", path.data, path.len);
    return rclone_move_aside(remotes, buf_text(&bucket), &names, path.data, existing);
}

bool removed_add(struct rclone_remotes *remotes, const struct buf *names,
                 enum rclone_existing existing)
{
    char folder[64];
    struct tm parts;
    time_t now = time(NULL);
    if (!gmtime_r(&now, &parts) || !strftime(folder, sizeof folder, FOLDER_FORMAT, &parts))
        return false;

    bool has_moved = true;
    for (const char *at = buf_text(names); *at && !interrupt_seen();)
        has_moved &= move_bucket(remotes, &at, folder, existing);
    if (!has_moved && !interrupt_seen())
        output_error("could not move TARGET's surplus or outdated files into " RCLONE_REMOVED
                     ". If rclone's errors persist, remove those files from TARGET yourself");
    return has_moved;
}

void removed_note_expired(struct buf *folders, const char *name)
{
    struct tm parts = {};
    const char *start = rclone_find_removed(name);
    const char *end = start ? strptime(start, FOLDER_FORMAT, &parts) : NULL;
    if (!end || time(NULL) - timegm(&parts) < (time_t)KEEP_DAYS * DAY_S)
        return;

    size_t len = (size_t)(end - name);
    for (const char *at = buf_text(folders); *at; at += strcspn(at, "\n") + 1)
        if (!strncmp(at, name, len))
            return;
    buf_addf(folders, "%.*s\n", (int)len, name);
}

void removed_delete_expired(const struct rclone_remotes *remotes, const struct buf *folders)
{
    for (const char *at = buf_text(folders); *at; at += strcspn(at, "\n") + 1) {
        SCOPED_BUF path = {};
        size_t len = strcspn(at, "\n");
        rclone_add_folder(&path, remotes->target);
        buf_add(&path, at, len);

        if (rclone_run(&(struct rclone_run){}, RCLONE_WORDS("purge", "--", path.data)))
            log_folder(LOG_INFO, "expired", at, len);
        else
            log_folder(LOG_WARN, "expiry_failed", at, len);
    }
}
