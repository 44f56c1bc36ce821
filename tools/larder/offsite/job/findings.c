/* Keeps the findings in a file beside the copy's configuration, with one tag per line. */
#include "tools/larder/offsite/job/findings.h"

#include <fcntl.h>
#include <stdio.h>

#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/target.h"

enum { FILE_NAME_SIZE = 64, FILE_BYTES_MAX = 256 * 1024 * 1024 };

static const char *file_name(const struct offsite_target *target, char name[FILE_NAME_SIZE])
{
    (void)snprintf(name, FILE_NAME_SIZE, "offsite.corrupt%s%s", *target->id ? "-" : "", target->id);
    return name;
}

static void read_text(const struct offsite_target *target, struct buf *text)
{
    SCOPED_BUF path = BUF_INIT;
    char name[FILE_NAME_SIZE];
    offsite_config_path(file_name(target, name), &path);
    (void)!durable_read_limited(AT_FDCWD, buf_text(&path), FILE_BYTES_MAX, text);
}

static bool copies_store_of(const struct offsite_target *target)
{
    struct offsite_config config = {0};
    bool is_copied = offsite_config_load(&config) && config.origin == OFFSITE_SET_UP &&
                     !strcmp(target->store, config.token.store);
    offsite_config_free(&config);
    return is_copied;
}

bool findings_add(const struct offsite_target *target, const struct file_tag *tags, size_t count)
{
    if (!count || !copies_store_of(target))
        return false;

    SCOPED_BUF text = BUF_INIT;
    char tag[TAG_LENGTH + 1], name[FILE_NAME_SIZE];
    read_text(target, &text);
    for (size_t i = 0; i < count; i++)
        buf_addf(&text, "%s\n", tag_format(&tags[i], tag));
    return offsite_config_write(file_name(target, name), &text);
}

void findings_read(const struct offsite_target *target, struct buf *tags)
{
    SCOPED_BUF text = BUF_INIT;
    read_text(target, &text);

    struct file_tag tag;
    for (const char *line = buf_text(&text), *end; (end = strchr(line, '\n')); line = end + 1)
        if (tag_parse(&tag, line, (size_t)(end - line)))
            buf_add(tags, &tag, sizeof tag);
}

void findings_clear(const struct offsite_target *target, const struct buf *examined)
{
    SCOPED_BUF present = BUF_INIT;
    char name[FILE_NAME_SIZE];
    findings_read(target, &present);
    if (buf_equal(&present, examined))
        (void)!offsite_config_delete(file_name(target, name));
}
