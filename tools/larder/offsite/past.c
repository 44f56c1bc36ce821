/* Points TARGET at one of its nights, or at the old versions of its S3 bucket. */
#include "tools/larder/offsite/past.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "common/format/iso_time.h"
#include "common/format/past_time.h"
#include "tools/larder/terminal/output.h"

bool offsite_parse_at(const char *text, uint64_t *at_ms)
{
    struct night night;
    if (!text)
        return true;
    if (night_parse(text, &night) && !night.is_complete) {
        *at_ms = night.time_ms;
        return true;
    }

    const char *why = past_time_parse(text, loop_wall_ms(), at_ms);
    if (why)
        output_error("--at: '%s' %s", text, why);
    return !why;
}

/* Overrides a setting of the path's remote. */
static bool configure(const char *path, const char *setting, const char *value)
{
    SCOPED_BUF variable = BUF_INIT;
    buf_adds(&variable, "RCLONE_CONFIG_");
    for (size_t i = 0; i < strcspn(path, ":,"); i++)
        buf_addc(&variable, (char)toupper((unsigned char)path[i]));
    buf_addf(&variable, "_%s", setting);

    if (buf_ok(&variable) && !setenv(variable.data, value, 1))
        return true;
    output_error("cannot use --at: out of memory");
    return false;
}

static bool reopen(struct offsite_target *target, const char *path)
{
    struct offsite_target earlier = {0};
    bool is_open = offsite_target_open(&earlier, path);
    offsite_target_free(target);
    *target = earlier;
    return is_open;
}

static bool open_night(struct offsite_target *target, const struct nights *nights, uint64_t at_ms)
{
    const struct night *night = night_before(nights, at_ms);
    if (!night) {
        output_error("cannot use --at, because TARGET has no night that old. For its oldest night, "
                     "use --at %s",
                     nights->items[0].name);
        return false;
    }

    SCOPED_BUF directory = BUF_INIT;
    say("Reading the night %s.\n", nights_path(target, night->name, &directory));
    if (!target->crypt.len)
        return reopen(target, buf_text(&directory));
    if (!configure(target->crypt.data, "REMOTE", buf_text(&directory)))
        return false;
    return reopen(target, target->path.data);
}

static bool open_versions(struct offsite_target *target, uint64_t at_ms)
{
    const char *base = buf_text(&target->base);
    if (offsite_target_is_on_disk(target) && !*target->store && !target->entries.len) {
        output_error("there is no copy in %s. Check that its disk is mounted", base);
        return false;
    }
    if (!strcspn(base, ":,") || offsite_target_versions(target) != OFFSITE_VERSIONS_KEPT) {
        output_error("cannot use --at, because TARGET keeps no old versions that rclone can read. "
                     "That needs %s. For the latest copy, leave out --at",
                     offsite_target_is_on_disk(target)
                         ? "nights, which 'larder offsite setup --keep' enables"
                         : "a configured S3 remote, and a bucket with versioning");
        return false;
    }

    char time[ISO_TIME_TEXT];
    if (!configure(base, "VERSION_AT", iso_time_text(at_ms, time)))
        return false;
    say("Reading the copy as it was at %s, without the versions that have expired since.\n", time);
    return reopen(target, target->path.data);
}

bool offsite_go_back(struct offsite_target *target, uint64_t at_ms)
{
    struct nights nights = {0};
    bool good = nights_list(target, &nights);
    if (good)
        good = nights.count ? open_night(target, &nights, at_ms) : open_versions(target, at_ms);
    nights_free(&nights);
    return good;
}

bool offsite_find_last_night(const struct offsite_target *target, const char *name,
                             struct night *found)
{
    SCOPED_BUF path = BUF_INIT;
    struct nights nights = {0};
    bool is_listed = nights_list(target, &nights);

    for (size_t i = 0; i < nights.count; i++) {
        nights_path(target, nights.items[i].name, &path);
        buf_addf(&path, "/%s", name);
        if (!access(buf_text(&path), F_OK))
            *found = nights.items[i];
    }

    nights_free(&nights);
    return is_listed;
}
