/* Formats and reads the report. Root reads it too, so the directories' owner is not trusted. */
#include "tools/larder/server/settings/report.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/json_writer.h"
#include "tools/larder/files/trusted_path.h"
#include "tools/larder/terminal/output.h"

enum { REPORT_MAX = 1 << 20 };

/* --- Rows --- */

const char *setting_origin_name(enum setting_origin origin)
{
    static const char *const names[] = {"default",  "file", "command line",
                                        "variable", "disk", "store"};
    return names[origin];
}

static void put_optional(struct buf *out, const char *name, const char *text)
{
    if (*text)
        json_put_text(out, name, text);
}

void setting_row_write(const struct setting_row *row, struct buf *out)
{
    json_open_object(out, NULL);
    json_put_text(out, "name", row->name);
    json_put_text(out, "value", row->value);
    json_put_text(out, "origin", setting_origin_name(row->origin));
    put_optional(out, "default", row->standard);
    put_optional(out, "place", row->place);
    put_optional(out, "file", row->file);
    put_optional(out, "edit", row->edit);
    put_optional(out, "obstacle", row->obstacle);
    if (row->file_version)
        json_put_uint(out, "stamp", row->file_version);
    json_close_object(out);
    json_break(out);
}

struct setting_row setting_row_read(const struct json *json)
{
    struct setting_row row = {.name = string_member(json, "name"),
                              .value = string_member(json, "value"),
                              .standard = string_member(json, "default"),
                              .place = string_member(json, "place"),
                              .file = string_member(json, "file"),
                              .file_version = json_unsigned(json, "stamp"),
                              .edit = string_member(json, "edit"),
                              .obstacle = string_member(json, "obstacle")};

    for (enum setting_origin origin = FROM_FILE; origin <= FROM_STORE; origin++)
        if (strcmp(string_member(json, "origin"), setting_origin_name(origin)) == 0)
            row.origin = origin;
    return row;
}

/* Returns whether only the disks or the store keep the value in force. */
static bool setting_is_remembered(const struct setting_row *row)
{
    return (row->origin == FROM_DISK || row->origin == FROM_STORE) && !*row->place;
}

bool setting_is_left_over(const struct setting_row *row)
{
    return setting_is_remembered(row) && *row->file;
}

void setting_follow(struct setting_row *row, const struct setting_row *before)
{
    if (setting_is_remembered(row) && strcmp(row->value, before->value) == 0 &&
        (before->origin == FROM_FILE || setting_is_left_over(before)))
        row->file = before->file;
}

void setting_warn(const struct setting_row *row)
{
    SCOPED_BUF advice = {};
    if (row->origin == FROM_STORE && *row->place)
        output_error("warning: this machine's value for '%s' (%s) is ignored, because the store "
                     "has '%s'%s%s. Remove it there, or apply it with 'larder config set'",
                     row->name, row->place, row->value, *row->edit ? " from " : "", row->edit);
    if (!setting_is_left_over(row))
        return;

    if (*row->obstacle)
        buf_addf(&advice, "It cannot simply be dropped, because %s", row->obstacle);
    else
        buf_addf(&advice, "To drop it, run 'larder config unset %s'", row->name);
    output_error("warning: '%s = %s' is no longer set by %s, but still applies, because the %s it. "
                 "To keep it, put the line back. %s",
                 row->name, row->value, row->file,
                 row->origin == FROM_DISK ? "disks remember" : "store remembers",
                 buf_text(&advice));
}

/* --- Reading --- */

int settings_report_reload(struct settings_report *report)
{
    SCOPED_BUF text = {};
    int fd = openat(report->dir, REPORT_FILE, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return errno;

    char *bytes = buf_extend(&text, REPORT_MAX);
    ssize_t len = pread(fd, bytes, REPORT_MAX, 0);
    int error = len < 0 ? errno : EBADMSG;
    (void)close(fd);

    json_free(report->json);
    report->json = len > 0 ? json_parse_names(bytes, (size_t)len, NULL) : NULL;
    report->rows = json_member(report->json, "settings");
    return json_is_list(report->rows) ? 0 : error;
}

/* Both reports must have the same owner, so that a false report cannot lead root to another user's
 * store. */
void settings_report_find_home(struct settings_report *report)
{
    struct settings_report home = {.dir = -1};
    struct stat first, second;
    bool has_same_owner = !trusted_path_open(string_member(report->json, "home"), &home.dir) &&
                          !fstatat(report->dir, REPORT_FILE, &first, AT_SYMLINK_NOFOLLOW) &&
                          !fstatat(home.dir, REPORT_FILE, &second, AT_SYMLINK_NOFOLLOW) &&
                          first.st_uid == second.st_uid;

    if (has_same_owner && !settings_report_reload(&home)) {
        settings_report_close(report);
        *report = home;
    } else {
        settings_report_close(&home);
    }
}

int settings_report_open(struct settings_report *report, const char *dir)
{
    *report = (struct settings_report){.dir = -1};
    int error = trusted_path_open(dir, &report->dir);
    if (error)
        return error;
    return settings_report_reload(report);
}

struct setting_row settings_report_row(const struct settings_report *report, const char *name)
{
    return setting_row_read(json_find(report->rows, "name", name));
}

unsigned settings_report_replicas(const struct settings_report *report)
{
    return (unsigned)strtoul(settings_report_row(report, "replicas").value, NULL, 10);
}

void settings_report_warn(const struct settings_report *report)
{
    for (size_t i = 0; i < json_count(report->rows); i++) {
        struct setting_row row = setting_row_read(json_item(report->rows, i));
        setting_warn(&row);
    }
}

void settings_report_close(struct settings_report *report)
{
    if (report->dir >= 0)
        (void)close(report->dir);
    json_free(report->json);
}

/* Unlike the directory's flock(), this lock can be tested without making a start fail. */
void settings_report_mark_running(int home)
{
    (void)fcntl(home, F_OFD_SETLK, &(struct flock){.l_type = F_RDLCK});
}

bool settings_report_is_running(const struct settings_report *report)
{
    struct flock lock = {.l_type = F_WRLCK};

    /* A lock that cannot be tested counts as held. */
    return fcntl(report->dir, F_OFD_GETLK, &lock) || lock.l_type != F_UNLCK;
}

const char *settings_report_find_obstacle(const struct settings_report *report, const char *name)
{
    if (settings_report_is_running(report) && !json_member(report->json, "release"))
        return "'larder server' still runs the release from before the upgrade. Restart it";
    return settings_report_row(report, name).obstacle;
}
