/* Keeps two files beside the copy's configuration. One has a tag per line. The other has the time
 * of the check, a space, and TARGET. */
#include "tools/larder/offsite/job/findings.h"

#include <inttypes.h>

#include "common/base/loop.h"
#include "common/base/text.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/target.h"

#define FINDINGS_FILE "offsite.corrupt"
#define CHECKED_FILE  "offsite.checked"

/* --- Findings --- */

static bool copies_store_of(const struct offsite_target *target)
{
    struct offsite_config config = {};
    bool is_copied = offsite_config_load(&config) && config.origin == OFFSITE_SET_UP &&
                     !strcmp(target->store, config.token.store);
    offsite_config_free(&config);
    return is_copied;
}

static bool write_tags(const struct offsite_target *target, const struct buf *tags)
{
    char tag[TAG_LENGTH + 1], name[OFFSITE_RECORD_NAME_SIZE];
    if (!tags->len)
        return offsite_config_delete(offsite_target_record(FINDINGS_FILE, target, name));

    SCOPED_BUF text = {};
    const struct file_tag *list = (const struct file_tag *)tags->data;
    for (size_t i = 0; i < tags->len / sizeof *list; i++)
        buf_addf(&text, "%s\n", tag_format(&list[i], tag));
    return offsite_config_write(offsite_target_record(FINDINGS_FILE, target, name), &text);
}

bool findings_add(const struct offsite_target *target, const struct buf *tags)
{
    if (!tags->len || !copies_store_of(target))
        return false;

    SCOPED_BUF all = {};
    findings_read(target, &all);
    buf_add(&all, tags->data, tags->len);
    return write_tags(target, &all);
}

void findings_read(const struct offsite_target *target, struct buf *tags)
{
    SCOPED_BUF text = {};
    char name[OFFSITE_RECORD_NAME_SIZE];
    offsite_config_read_record(offsite_target_record(FINDINGS_FILE, target, name), &text);

    struct file_tag tag;
    for (const char *line = buf_text(&text), *end; (end = strchr(line, '\n')); line = end + 1)
        if (tag_parse(&tag, line, (size_t)(end - line)))
            buf_add(tags, &tag, sizeof tag);
}

void findings_replace(const struct offsite_target *target, const struct buf *examined,
                      const struct buf *remaining)
{
    SCOPED_BUF present = {};
    findings_read(target, &present);
    if (buf_equal(&present, examined))
        (void)write_tags(target, remaining);
    else
        (void)findings_add(target, remaining);
}

/* --- The last check --- */

void findings_note_passed_check(const struct offsite_target *target)
{
    struct offsite_config config = {};
    if (offsite_config_load(&config) && buf_equal(&config.target, &target->location)) {
        SCOPED_BUF text = {};
        char name[OFFSITE_RECORD_NAME_SIZE];
        buf_addf(&text, "%" PRIu64 " %s", loop_wall_ms(), buf_text(&target->location));
        offsite_config_write_record(offsite_target_record(CHECKED_FILE, target, name), &text);
        (void)write_tags(target, &(struct buf){});
    }
    offsite_config_free(&config);
}

uint64_t findings_passed_check_ms(const struct offsite_target *target)
{
    SCOPED_BUF text = {};
    char name[OFFSITE_RECORD_NAME_SIZE];
    offsite_config_read_record(offsite_target_record(CHECKED_FILE, target, name), &text);

    uint64_t time_ms;
    const char *rest = buf_text(&text);
    bool is_valid = decimal_next(&rest, &time_ms) && *rest == ' ';
    return is_valid && !strcmp(rest + 1, buf_text(&target->location)) ? time_ms : 0;
}
