/* Overrides a remote's settings in the environment, and opens TARGET again. */
#include "tools/larder/offsite/mirror/earlier.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/format/iso_time.h"
#include "tools/larder/offsite/mirror/old_nights.h"
#include "tools/larder/terminal/output.h"

/* Overrides a setting of the path's remote. */
static bool configure(const char *path, const char *setting, const char *value)
{
    SCOPED_BUF variable = {};
    buf_adds(&variable, "RCLONE_CONFIG_");
    for (size_t i = 0; i < strcspn(path, ":,"); i++)
        buf_addc(&variable, (char)toupper((unsigned char)path[i]));
    buf_addf(&variable, "_%s", setting);

    if (!setenv(variable.data, value, 1))
        return true;
    output_error("cannot use --at, because the variable %s cannot be set: %s", variable.data,
                 strerror(errno));
    return false;
}

static bool reopen(struct offsite_target *target, const char *typed)
{
    struct offsite_target earlier = {};
    bool is_open = offsite_target_open(&earlier, typed);
    offsite_target_free(target);
    *target = earlier;
    return is_open;
}

bool earlier_open_night(struct offsite_target *target, const char *typed, const struct night *night)
{
    SCOPED_BUF directory = {};
    say("Reading the night %s.\n", nights_path(target, night->name, &directory));
    if (!target->crypt.len)
        return reopen(target, buf_text(&directory));

    /* The nights lie in the directory beneath the crypt remote. */
    if (!configure(target->crypt.data, "REMOTE", buf_text(&directory)))
        return false;
    return reopen(target, typed);
}

bool earlier_has_versions(const struct offsite_target *target)
{
    bool has_name = strcspn(buf_text(&target->base), ":,") > 0;
    return has_name && offsite_target_versions(target) == OFFSITE_VERSIONS_KEPT;
}

bool earlier_open_versions(struct offsite_target *target, const char *typed, uint64_t at_ms)
{
    char time[ISO_TIME_TEXT];
    if (!configure(buf_text(&target->base), "VERSION_AT", iso_time_text(at_ms, time)))
        return false;

    say("Reading TARGET as it was at %s, without the versions that have expired since.\n", time);
    return reopen(target, typed);
}
