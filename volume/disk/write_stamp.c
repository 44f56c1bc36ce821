#include "volume/disk/write_stamp.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/durable.h"
#include "common/base/loop.h"

/* A busy disk is spared most of the syncs: its stamp rises this often, and when writes pause. */
enum { BUSY_MS = 5000 };

/* A stamp that is missing or makes no sense counts as 0. */
static enum status read_stamp(int own, uint64_t *value)
{
    struct buf text = BUF_INIT;
    enum status st = durable_read(own, "stamp", &text);
    *value = st ? 0 : strtoull(buf_text(&text), NULL, 10);
    if (*value >= INT64_MAX / 2)
        *value = 0;
    buf_free(&text);
    return st == ST_NOT_FOUND || st == ST_CORRUPT ? ST_OK : st;
}

static bool is_due(const struct write_stamp *stamp, uint64_t writes)
{
    bool waited = !stamp->tried_ms || loop_now_ms() - stamp->tried_ms >= BUSY_MS;
    if (!stamp->first)
        return waited;
    return writes != stamp->writes_covered && (waited || writes == stamp->writes_seen);
}

static void raise_stamp(struct write_stamp *stamp, int own, uint64_t writes)
{
    char text[24];
    uint64_t now = loop_wall_ms();
    uint64_t next = now > stamp->last ? now : stamp->last + 1;
    int len = snprintf(text, sizeof text, "%" PRIu64 "\n", next);
    stamp->tried_ms = loop_now_ms();
    if (durable_write(own, "stamp", text, (size_t)len))
        return; /* It is tried again. */
    stamp->last = next;
    stamp->first = stamp->first ? stamp->first : next;
    stamp->writes_covered = writes;
}

/* The file is read every time, because a disk may be rolled back while it is mounted. */
void write_stamp_update(struct write_stamp *stamp, int root, uint64_t writes)
{
    uint64_t value;
    int own = openat(root, ".larder", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (own < 0)
        return;
    if (!read_stamp(own, &value)) {
        if (value != stamp->last)
            *stamp = (struct write_stamp){.found = value, .last = value};
        if (is_due(stamp, writes))
            raise_stamp(stamp, own, writes);
        stamp->writes_seen = writes;
    }
    (void)close(own);
}
