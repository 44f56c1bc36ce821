/* Checks the options for the master and the volume servers, and passes them on. test_config_command
 * compares the table with those programs' own. */
#include "tools/larder/server/options/part_options.h"

#include <assert.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "common/base/options_trace.h"
#include "common/base/text.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/options/shared_options.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/terminal/output.h"

#define MASTER_PREFIX "master-"
#define DEFAULT(text) "(default: " text ")"

enum { DAY_MS = 24 * 3600 * 1000, ERASURE_ABOVE_MIN = CODE_DATA_MAX * CODE_DATA_MAX };

/* The volume servers do not get max-value, because they would refuse to repair larger objects. */
static const struct part_option {
    const char *name;
    enum recipient to;
    enum option_kind kind;
    unsigned long long min, max;
    const char *help;
} table[] = {
    {"abandon-after", TO_MASTER, OPTION_DURATION, 1, UINT32_MAX, DEFAULT("7d")},
    {"access-log-size", TO_MASTER, OPTION_SIZE, 0, 0, DEFAULT("512MiB")},
    {"audit-days", TO_MASTER, OPTION_UNSIGNED, 0, 3650, DEFAULT("30")},
    {"cache", TO_MASTER, OPTION_SIZE, 0, 0, DEFAULT("128MiB")},
    {"cors", TO_MASTER, OPTION_LIST, 0, 0, ""},
    {"down-after", TO_MASTER, OPTION_DURATION, 1, UINT32_MAX, DEFAULT("10m")},
    {"download-pause", TO_BOTH, OPTION_DURATION, 1, DAY_MS, DEFAULT("10m")},
    {"erasure-above", TO_MASTER, OPTION_SIZE, ERASURE_ABOVE_MIN, INT64_MAX, DEFAULT("1MiB")},
    {"erasure-pause", TO_MASTER, OPTION_DURATION, 0, DAY_MS, DEFAULT("10s")},
    {"fallback", TO_MASTER, OPTION_TEXT, 0, 0, ""},
    {"grace", TO_MASTER, OPTION_DURATION, 0, DAY_MS, DEFAULT("3s")},
    {"lifecycle-day", TO_MASTER, OPTION_DURATION, 1, DAY_MS, DEFAULT("1d")},
    {"log-retain", TO_MASTER, OPTION_SIZE, 0, 0, DEFAULT("256MiB")},
    {"master-pool-threads", TO_MASTER, OPTION_UNSIGNED, 1, 1024, DEFAULT("8")},
    {"master-reserve", TO_MASTER, OPTION_SIZE, 0, 0, DEFAULT("16MiB")},
    {"max-connections", TO_BOTH, OPTION_UNSIGNED, 1, 1000000, DEFAULT("4096")},
    {"max-value", TO_MASTER, OPTION_SIZE, 0, 0, DEFAULT("no limit")},
    {"max-watchers", TO_MASTER, OPTION_UNSIGNED, 0, 100000, DEFAULT("256")},
    {"md5sum", TO_MASTER, OPTION_FLAG, 0, 0, DEFAULT("on")},
    {"min-replicas", TO_MASTER, OPTION_UNSIGNED, 0, 16, DEFAULT("a majority")},
    {"orphan-after", TO_MASTER, OPTION_DURATION, 1, UINT32_MAX, DEFAULT("1h")},
    {"pool-threads", TO_VOLUMES, OPTION_UNSIGNED, 1, 1024, DEFAULT("32")},
    {"protect", TO_MASTER, OPTION_FLAG, 0, 0, ""},
    {"repair-share", TO_MASTER, OPTION_UNSIGNED, 1, 100, DEFAULT("20")},
    {"reserve", TO_VOLUMES, OPTION_SIZE, 0, 0, DEFAULT("5%, at most 1GiB")},
    {"s3-domain", TO_MASTER, OPTION_TEXT, 0, 0, ""},
    {"scrub-days", TO_VOLUMES, OPTION_UNSIGNED, 0, 3650, DEFAULT("30")},
    {"session-ttl", TO_MASTER, OPTION_DURATION, 2000, 600000, DEFAULT("3s")},
    {"stale-reads", TO_MASTER, OPTION_FLAG, 0, 0, ""},
    {"sync", TO_BOTH, OPTION_CHOICE, 0, 0, DEFAULT("full")},
    {"threads", TO_BOTH, OPTION_UNSIGNED, 1, 64, DEFAULT("one per core")},
    {"upload-pause", TO_BOTH, OPTION_DURATION, 1, DAY_MS, DEFAULT("10m")},
    {"voltimeout", TO_MASTER, OPTION_DURATION, 1, 600000, DEFAULT("1s")},
    {"watch-log", TO_MASTER, OPTION_SIZE, 0, 0, DEFAULT("16MiB")},
    {"webhook-backlog", TO_MASTER, OPTION_UNSIGNED, 1, 1000000000, DEFAULT("1000000")},
    {"webhook-max-age", TO_MASTER, OPTION_DURATION, 1000, UINT32_MAX, DEFAULT("7d")},
};
static_assert(sizeof table / sizeof *table == PART_OPTIONS, "PART_OPTIONS counts the rows");

/* Returns the name that the option has in its own program. */
static const char *own_name(const struct part_option *option)
{
    size_t len = strlen(MASTER_PREFIX);
    return option->name + (strncmp(option->name, MASTER_PREFIX, len) == 0 ? len : 0);
}

/* The parser checks the values. Only their text is used, so nothing reads the targets. */
void part_options_describe(struct option_spec specs[PART_OPTIONS])
{
    static union {
        struct option_list list;
        char *text;
        unsigned long long size;
        unsigned number;
        bool flag;
    } targets[PART_OPTIONS];
    for (size_t i = 0; i < PART_OPTIONS; i++) {
        const struct part_option *row = &table[i];
        const char *argument = strcmp(row->name, "repair-share") == 0 ? "PERCENT" : NULL;
        const char *choices = strcmp(row->name, "sync") == 0 ? "full|none" : NULL;
        specs[i] = (struct option_spec){row->name, 0,       row->kind, &targets[i], row->min,
                                        row->max,  choices, argument,  row->help};
    }
}

static bool note_given(void *list, const struct option_spec *option, const char *value,
                       const char *file, unsigned line)
{
    if (strcmp(option->name, "fallback") != 0 || !strpbrk(value, "@?"))
        return given_add((struct given **)list, option, value, file, line);
    output_error("%s:%u: fallback: the URL may contain a secret, which all users would see in the "
                 "list of processes. Move the line to a file that 'master-config = FILE' names",
                 file, line);
    return false;
}

enum options_result part_options_parse(struct server_options *options, int argc, char **argv,
                                       int *rest)
{
    const struct option_trace trace = {note_given, (void *)&options->given, PART_OPTIONS};
    return options_trace_parse(options->program, argc, argv, rest, &trace);
}

void part_options_add(const struct machine *machine, enum recipient to, struct child *child)
{
    for (const struct part_option *row = table; row < table + PART_OPTIONS; row++) {
        const struct given *given = given_find(machine->options->given, row->name);
        if (given && (row->to & to) && shared_options_find(row->name) == ROSTER_OPTIONS)
            child_add(child, "--%s=%s", own_name(row), buf_text(&given->value));
    }
}

/* --- The files of --master-config and --volume-config --- */

struct reading {
    struct machine *machine;
    enum recipient to;
};

/* Returns whether `larder server` leaves an option to the file, unless it was given that itself. */
static bool is_left_to_file(enum recipient to, const char *name)
{
    if (to == TO_VOLUMES)
        return text_is_one_of("wake-hours|encrypted-disks|max-value", name);
    return text_is_one_of("wake-hours|webhooks|relay|trusted-proxy|s3-url|erasure|client-keys",
                          name) ||
           strncmp(name, "oidc-", strlen("oidc-")) == 0;
}

/* A line gets its program's name as a prefix if it would mean more in the file of --config. */
static bool note_line(void *arg, const struct option_spec *option, const char *value,
                      const char *file, unsigned line)
{
    const struct reading *reading = arg;
    const struct part_option *row = NULL;
    for (size_t i = 0; i < PART_OPTIONS; i++)
        if ((table[i].to & reading->to) && strcmp(own_name(&table[i]), option->name) == 0)
            row = &table[i];
    const char *name = row ? row->name : option->name;
    bool is_overridden = given_find(reading->machine->options->given, name) &&
                         (row || strcmp(name, "max-value") != 0);
    if (is_overridden || (!row && !is_left_to_file(reading->to, name)))
        return true;
    bool needs_prefix = row ? row->to == TO_BOTH : text_is_one_of("wake-hours|max-value", name);
    char prefixed[64];
    (void)snprintf(prefixed, sizeof prefixed, "%s%s",
                   reading->to == TO_MASTER ? MASTER_PREFIX : "volume-", name);
    const struct option_spec renamed = {needs_prefix ? prefixed : name, .kind = option->kind};
    return given_add(&reading->machine->part_lines, &renamed, value, file, line);
}

/* The program itself reports a file that is unreadable or invalid, and only it may read a pipe. */
static void read_file(struct machine *machine, enum recipient to, const char *path)
{
    SCOPED_BUF text = BUF_INIT;
    const struct option_trace trace = {.note = note_line, .arg = &(struct reading){machine, to}};
    if (path && given_stamp(path) && !durable_read(AT_FDCWD, path, &text))
        (void)!options_trace_subset(machine->options->program, buf_text(&text), text.len, path,
                                    &trace);
}

void part_options_read_files(struct machine *machine)
{
    read_file(machine, TO_MASTER, machine->options->master_config);
    read_file(machine, TO_VOLUMES, machine->options->volume_config);
}
