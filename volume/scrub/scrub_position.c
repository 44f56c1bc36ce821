/* Formats, parses, loads and saves the scrub's position on a disk (scrub_position.h). */
#include "volume/scrub/scrub_position.h"

#include <errno.h>
#include <inttypes.h>
#include <stdcountof.h>
#include <stddef.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/log.h"
#include "common/base/text.h"
#include "volume/disk/disk.h"
#include "volume/disk/subvolume.h"
#include "volume/objects/store.h"

/* The period is measured from one start to the next, because a round takes most of it. A start time
 * in the future means that the clock was set back, which must not postpone the next round. */
bool scrub_position_due(const struct scrub_position *position, uint64_t period_ms, uint64_t now_ms)
{
    return period_ms > 0 && (position->started == 0 || position->started > now_ms ||
                             position->started + period_ms <= now_ms);
}

/* --- The file format --- */

/* clang-format off */
#define FIELD(name) {#name " ", offsetof(struct scrub_position, name)}
/* clang-format on */
/* The numeric lines of the file. The member names are part of the file format, so they must not be
 * renamed. */
static const struct {
    const char *name;
    size_t offset;
} fields[] = {FIELD(running), FIELD(forced), FIELD(rate),    FIELD(started), FIELD(finished),
              FIELD(values),  FIELD(bytes),  FIELD(damaged), FIELD(total)};
enum { FIELDS = countof(fields) };

void scrub_position_format(const struct scrub_position *position, struct buf *out)
{
    buf_adds(out, "scrub 1\n");
    for (int i = 0; i < FIELDS; i++)
        buf_addf(out, "%s%" PRIu64 "\n", fields[i].name,
                 *(const uint64_t *)((const char *)position + fields[i].offset));
    /* The path comes last, because it may contain newlines. */
    buf_addf(out, "after %s\n", position->after);
}

/* Advances *text past `word` and returns true, if the text starts with that word. */
static bool skip(const char **text, const char *word)
{
    size_t len = strlen(word);
    bool same = strncmp(*text, word, len) == 0;
    if (same)
        *text += len;
    return same;
}

static bool parse(struct scrub_position *position, const char *text)
{
    bool good = skip(&text, "scrub 1\n");
    for (int i = 0; i < FIELDS && good; i++) {
        uint64_t *number = (uint64_t *)((char *)position + fields[i].offset);
        good = skip(&text, fields[i].name) && decimal_next(&text, number) && skip(&text, "\n");
    }
    good = good && skip(&text, "after ") && position->running <= 1 && position->forced <= 1;

    size_t len = good ? strlen(text) : 0;
    if (len == 0 || len > sizeof position->after || text[len - 1] != '\n')
        return false;
    memcpy(position->after, text, len - 1);
    return true;
}

bool scrub_position_parse(struct scrub_position *position, const char *text)
{
    *position = (struct scrub_position){.running = 0};
    bool good = parse(position, text);
    if (!good)
        *position = (struct scrub_position){.running = 0};
    return good;
}

/* --- Loading and saving --- */

/* A failure to read this file loses only the position, so it is not recorded as a disk error. */
enum status scrub_position_load(struct scrub_position *position, const struct store_op *op)
{
    struct subvolume *sub;
    SCOPED_BUF text = {};
    enum status st;
    int root = store_enter(op, SUBVOLUME_READ, &sub, &st);
    if (root < 0)
        return st;

    st = durable_read(root, ".larder/scrub", &text);
    (void)subvolume_disk(sub)->close(root);

    bool is_valid = scrub_position_parse(position, buf_text(&text));
    if (!is_valid && st != ST_NOT_FOUND)
        log_event(LOG_WARN, "scrub",
                  "subvolume=\"%s\" doing=\"read .larder/scrub\" error=\"%s\" advice=\"the round "
                  "starts over\"",
                  subvolume_name(sub), status_text(st ? st : ST_CORRUPT));
    return st == ST_NO_MEMORY || st == ST_BUSY ? st : ST_OK;
}

void scrub_position_save(const struct scrub_position *position, const struct store_op *op)
{
    struct subvolume *sub;
    SCOPED_BUF text = {};
    enum status st;
    int root = store_enter(op, SUBVOLUME_DELETE, &sub, &st);
    if (root < 0)
        return;

    scrub_position_format(position, &text);
    st = durable_mkdir(root, ".larder");
    if (!st)
        st = durable_write(root, ".larder/scrub", text.data, text.len);

    if (st == ST_IO) /* This may be a failed fsync, after which the disk cannot be trusted. */
        (void)subvolume_sync_error(sub, "scrub", "write", ".larder/scrub", EIO);
    else if (st)
        log_event(LOG_WARN, "scrub",
                  "subvolume=\"%s\" doing=\"write .larder/scrub\" error=\"%s\" "
                  "advice=\"after a restart, the round resumes from an earlier position\"",
                  subvolume_name(sub), status_text(st));

    (void)subvolume_disk(sub)->close(root);
}
