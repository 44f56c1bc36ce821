/* Writes and renews a reader's mark, and tells the job which marks are alive. */
#include "tools/larder/offsite/readers.h"

#include <inttypes.h>

#include "common/base/files/durable.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/target.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/output_observer.h"

#define MARK_PREFIX CATALOG_FOLDER "/reading-"
/* For each mark, this file has a line with its name, and the time at which the job first saw it. */
#define SEEN_FILE "offsite.readers"

/* A lifetime of a full day could make a nightly job wait for two nights. */
enum { HOUR_MS = 60 * 60 * 1000, RENEWAL_MS = 4 * HOUR_MS, LIFETIME_MS = 23 * HOUR_MS };

/* --- The reader --- */

static void delete_mark(struct reader_mark *mark)
{
    bool was_shielded = interrupt_shield(true);
    (void)medium_delete(mark->medium, &mark->name);
    interrupt_shield(was_shielded);
    buf_clear(&mark->name);
}

/* Writes a new mark, and then deletes the previous one. */
static bool replace_mark(struct reader_mark *mark)
{
    char id[IDENTITY_SIZE + 1], name[CATALOG_NAME_SIZE];
    if (durable_new_identity(id))
        return false;
    (void)snprintf(name, sizeof name, MARK_PREFIX "%s", id);

    struct sent_file sent = {.name = name}, *files[] = {&sent};
    struct medium_writer *writer = medium_create(mark->medium, name, 0, MEDIUM_IN_PLACE);
    if (!writer || !medium_finish(writer))
        return false;
    if (!medium_confirm(mark->medium, files, 1) || !sent.has_arrived)
        return false;

    delete_mark(mark);
    medium_add_name(&mark->name, name, 0);
    return true;
}

static void *keep_renewing(void *arg)
{
    struct reader_mark *mark = arg;
    output_mute_errors(true);
    while (!thread_pause(&mark->renewer, RENEWAL_MS))
        (void)replace_mark(mark);
    return NULL;
}

void reader_mark_add(struct reader_mark *mark, const struct offsite_target *target)
{
    output_mute_errors(true);
    mark->medium = medium_open(target);
    if (mark->medium && replace_mark(mark))
        mark->is_renewed = thread_spawn(&mark->renewer, keep_renewing, mark);
    output_mute_errors(false);

    if (!mark->is_renewed)
        output_note("This command cannot write to TARGET, so pruning will not wait for it. If the "
                    "copy's job is running, an old night may expire while it is being read.");
}

void reader_mark_remove(struct reader_mark *mark)
{
    if (mark->is_renewed) {
        thread_stop(&mark->renewer);
        thread_release(&mark->renewer);
    }
    if (mark->medium)
        delete_mark(mark);

    medium_close(mark->medium);
    buf_free(&mark->name);
    *mark = (struct reader_mark){};
}

/* --- The job --- */

struct marks {
    struct buf seen_before, seen_now; /* The text of SEEN_FILE. */
    struct buf dead;
};

static void judge_mark(void *arg, const char *name, uint64_t size)
{
    struct marks *marks = arg;
    if (!text_after_prefix(name, MARK_PREFIX))
        return;

    uint64_t now_ms = loop_wall_ms(), seen_ms = now_ms;
    const char *line = strstr(buf_text(&marks->seen_before), name);
    const char *time = line ? text_after_prefix(line + strlen(name), " ") : NULL;
    if (!time || !decimal_next(&time, &seen_ms) || seen_ms > now_ms)
        seen_ms = now_ms;

    if (now_ms - seen_ms >= LIFETIME_MS)
        medium_add_name(&marks->dead, name, size);
    else
        buf_addf(&marks->seen_now, "%s %" PRIu64 "\n", name, seen_ms);
}

enum readers readers_find(struct copy *copy)
{
    struct marks marks = {};
    char file[OFFSITE_RECORD_NAME_SIZE];
    offsite_config_read_record(offsite_target_record(SEEN_FILE, copy->guarded, file),
                               &marks.seen_before);

    enum readers readers = READERS_UNKNOWN;
    if (medium_list(copy->medium, CATALOG_FOLDER, judge_mark, &marks) &&
        copy_delete(copy, &marks.dead))
        readers = marks.seen_now.len ? READERS_PRESENT : READERS_NONE;
    if (readers == READERS_PRESENT)
        offsite_config_write_record(file, &marks.seen_now);

    buf_free(&marks.seen_before);
    buf_free(&marks.seen_now);
    buf_free(&marks.dead);
    return readers;
}
