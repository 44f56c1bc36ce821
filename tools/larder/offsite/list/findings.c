/* Keeps the findings in a file beside the copy's configuration. */
#include "tools/larder/offsite/list/findings.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "tools/larder/offsite/config.h"

enum { FILE_NAME_SIZE = 64, FILE_BYTES_MAX = 256 * 1024 * 1024 };

static const char *file_name(const struct offsite_target *target, char name[FILE_NAME_SIZE])
{
    (void)snprintf(name, FILE_NAME_SIZE, "offsite.corrupt%s%s", *target->id ? "-" : "", target->id);
    return name;
}

void findings_load(const struct offsite_target *target, struct buf *names)
{
    SCOPED_BUF path = BUF_INIT;
    char name[FILE_NAME_SIZE];
    offsite_config_path(file_name(target, name), &path);
    (void)!durable_read_limited(AT_FDCWD, buf_text(&path), FILE_BYTES_MAX, names);
}

bool findings_add(const struct copy_audit *audit, const struct offsite_config *config)
{
    if (!audit->corrupt || config->origin != OFFSITE_SET_UP ||
        strcmp(audit->target->store, config->token.store) != 0)
        return false;

    SCOPED_BUF names = BUF_INIT;
    findings_load(audit->target, &names);
    for (size_t i = 0; i < audit->list.count; i++)
        if (audit->list.entries[i].verdict >= FILE_TRUNCATED)
            buf_addf(&names, "%s\n", list_name(&audit->list, &audit->list.entries[i]));

    char name[FILE_NAME_SIZE];
    return offsite_config_write(file_name(audit->target, name), &names);
}

void findings_forget(const struct offsite_target *target)
{
    char name[FILE_NAME_SIZE];
    (void)!offsite_config_delete(file_name(target, name));
}
