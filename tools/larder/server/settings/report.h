/*
 * The *report* lists the settings in force. The supervisor keeps it in each directory, and
 * `larder config` and `larder status` read it. The format is described in
 * larder-files(5), 'Report of the settings'.
 */
#pragma once

#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/json.h"

#define REPORT_FILE "settings.json"

enum setting_origin {
    FROM_DEFAULT,
    FROM_FILE,
    FROM_COMMAND_LINE,
    FROM_VARIABLE,
    FROM_DISK,
    FROM_STORE
};

/* One setting. A string that does not apply is "". */
struct setting_row {
    const char *name, *value, *standard; /* `standard` describes the default. */
    enum setting_origin origin;
    /* The FILE:LINE, the variable or "command line" that gives the setting. If the origin is the
     * store, a later edit has overridden that. */
    const char *place;
    const char *file;      /* The file that has the line, or that had it before it was deleted. */
    uint64_t file_version; /* given_file_version() of a file that has the line. */
    const char *edit;      /* How, where and when the store's value was last edited. */
    const char *obstacle;  /* Why `larder config unset` cannot drop the value, and what to do. */
};

void setting_row_write(const struct setting_row *row, struct buf *out);
/* The strings belong to `json`, which may be NULL. */
struct setting_row setting_row_read(const struct json *json);
const char *setting_origin_name(enum setting_origin origin);

/* Returns whether a remembered value is that of a deleted line. */
[[nodiscard]] bool setting_is_left_over(const struct setting_row *row);
/* Marks the setting as left over if `before`, its row in the previous report, shows that. */
void setting_follow(struct setting_row *row, const struct setting_row *before);
/* Prints a warning if the setting is left over, or if its line is overridden. */
void setting_warn(const struct setting_row *row);

/* A report as a command sees it. */
struct settings_report {
    int dir; /* The directory from which it was read, or -1. */
    struct json *json;
    const struct json *rows;
};

/* Reads the report in `dir`. Returns 0 or an errno, which is ELOOP if
 * the path has another user's symbolic link. Close the report even after a failure. */
[[nodiscard]] int settings_report_open(struct settings_report *report, const char *dir);
/* Reads the report in `report->dir` again. Returns 0 or an errno. */
[[nodiscard]] int settings_report_reload(struct settings_report *report);
/* Changes to the report in the machine's home directory (directories_home()), if that works. */
void settings_report_find_home(struct settings_report *report);
/* Returns a setting's row. Its strings are empty if the report lacks it. */
struct setting_row settings_report_row(const struct settings_report *report, const char *name);
/* Returns the number of replicas, or 0. */
unsigned settings_report_replicas(const struct settings_report *report);
/* Calls setting_warn() for each setting. */
void settings_report_warn(const struct settings_report *report);
void settings_report_close(struct settings_report *report);

/* The supervisor marks its home directory until it closes it, to show that it is running. */
void settings_report_mark_running(int home);
[[nodiscard]] bool settings_report_is_running(const struct settings_report *report);
/* Returns why the supervisor would not carry out a request for this setting, or "". */
const char *settings_report_find_obstacle(const struct settings_report *report, const char *name);
