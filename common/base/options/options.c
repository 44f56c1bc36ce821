/*
 * This file parses a program's command line and config files.
 *
 * The command line is parsed twice. The first pass reports unknown options, handles --help and
 * --version, and reads the config files. The second pass applies the other options, which therefore
 * override the files. All values go through set_option(), so files and the command line accept the
 * same values and produce the same errors.
 */
#include "common/base/options/options.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <stdcountof.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/files/file_advice.h"
#include "common/base/files/unexpanded.h"
#include "common/base/options/options_help.h"
#include "common/base/options/options_trace.h"
#include "common/base/quantity.h"
#include "common/base/text.h"
#include "common/base/version.h"

static bool was_set[OPTIONS_MAX]; /* Which options have been set, indexed like the option table. */

/* The state of the functions in options_trace.h. */
static const struct option_trace *tracing; /* NULL unless one of those functions is running. */
static bool only_traces;                   /* Values are reported, but not checked or stored. */

/* Returns how many options the command line accepts. */
static size_t count_listed(const struct option_program *program)
{
    return program->count - (tracing ? tracing->file_only : 0);
}

static bool is_flag(const struct option_spec *option)
{
    return option->kind == OPTION_FLAG || option->kind == OPTION_SWITCH;
}

static bool has_placeholder(const struct option_spec *option, const char *placeholder)
{
    return option->argument && strcmp(option->argument, placeholder) == 0;
}

static bool takes_any_text(const struct option_spec *option)
{
    return has_placeholder(option, "VALUE");
}

/* The codes that getopt returns for long options. They are larger than any letter. The option's
 * index in the table is added to CODE_OPTION, or to CODE_NEGATED for "--no-NAME". */
enum { CODE_CONFIG = 1000, CODE_HELP, CODE_VERSION, CODE_NEGATED = 2000, CODE_OPTION = 3000 };

/* A password may contain '@' and '/', so everything up to the last '@' is hidden. */
const char *options_redact(const char *text)
{
    static thread_local char shown[512];
    size_t name = *text == '-' ? strcspn(text, "=:@") : 0;
    const char *at = strrchr(text, '@');
    const char *scheme = strstr(text, "://");

    if (name && text[name] == '=') {
        (void)snprintf(shown, sizeof shown, "%.*s=***", (int)name, text);
        return shown;
    }
    if (!at)
        return text;

    bool has_scheme = scheme && scheme == strchr(text, ':') && scheme < at;
    size_t kept = has_scheme ? (size_t)(scheme - text) + strlen("://") : name;
    (void)snprintf(shown, sizeof shown, "%.*s***%s", (int)kept, text, at);
    return shown;
}

/* Prints an error after the program's name and `where`, which has the form "--port" or
 * "FILE:3: port". Always returns false. */
static bool fail(const struct option_program *program, const char *where, const char *problem)
{
    (void)fprintf(stderr, "%s: %s: %s\n", program->name, where, problem);
    return false;
}

/* Prints an error that quotes the value, followed by `problem`. Always returns false. */
static bool bad_value(const struct option_program *program, const char *where, const char *value,
                      const char *problem)
{
    (void)fprintf(stderr, "%s: %s: '%s' %s\n", program->name, where, options_redact(value),
                  problem);
    return false;
}

/* Returns whether the number is in the option's range. If `min` and `max` are both 0, there is no
 * range. */
static bool in_limits(const struct option_spec *option, unsigned long long number)
{
    return (option->min == 0 && option->max == 0) ||
           (number >= option->min && number <= option->max);
}

/* A percentage may have its sign, as in "20%" or "20 %". */
static bool parse_whole(const struct option_spec *option, const char *value, uint64_t *whole)
{
    if (decimal_parse_bytes(value, strlen(value), whole))
        return true;
    return has_placeholder(option, "PERCENT") && decimal_next(&value, whole) &&
           !strcmp(value + strspn(value, " "), "%");
}

/* Parses a number, a duration or a size, for which some placeholders allow further spellings.
 * Returns NULL, or a phrase that follows the quoted value. */
static const char *parse_number(const struct option_spec *option, const char *value,
                                unsigned long long *number)
{
    static const struct {
        const char *placeholder;
        enum quantity kind;
    } special[] = {{"RATE", QUANTITY_RATE},
                   {"SPACE", QUANTITY_SPACE},
                   {"DAYS", QUANTITY_DAYS},
                   {"MINUTES", QUANTITY_MINUTES}};
    for (size_t i = 0; i < countof(special); i++)
        if (has_placeholder(option, special[i].placeholder))
            return quantity_parse(special[i].kind, value, strlen(value), number);

    if (option->kind != OPTION_UNSIGNED)
        return quantity_parse(option->kind == OPTION_SIZE ? QUANTITY_SIZE : QUANTITY_DURATION,
                              value, strlen(value), number);

    uint64_t whole;
    if (!parse_whole(option, value, &whole))
        return "is not a whole number";
    *number = whole;
    return NULL;
}

/* Prints the option's range as an error. Always returns false. */
static bool out_of_range(const struct option_program *program, const struct option_spec *option,
                         const char *where, const char *value)
{
    char problem[80], low[QUANTITY_TEXT], high[QUANTITY_TEXT];
    unsigned long long max = option->max ? option->max : UINT32_MAX;
    if (option->kind == OPTION_DURATION)
        (void)snprintf(problem, sizeof problem, "is not between %s and %s",
                       quantity_duration_text(option->min, low), quantity_duration_text(max, high));
    else
        (void)snprintf(problem, sizeof problem, "is not between %llu and %llu", option->min, max);
    return bad_value(program, where, value, problem);
}

/* Warns of a number without a unit if the default in the help has a larger unit than seconds or
 * bytes. It is no error, because a server must start with the settings that it has stored. */
static void warn_if_bare(const struct option_program *program, const struct option_spec *option,
                         const char *where, const char *value)
{
    static const char mark[] = "(default: ";
    const char *standard = option->help ? strstr(option->help, mark) : NULL;
    if (!standard)
        return;

    standard += strlen(mark);
    if (quantity_lacks_unit(value, standard))
        (void)fprintf(
            stderr, "%s: %s: warning: '%s' means %s %s. Add a unit, as in the default %.*s\n",
            program->name, where, value, value, option->kind == OPTION_SIZE ? "bytes" : "seconds",
            (int)strcspn(standard, ",;) "), standard);
}

/* Sets an option that is a number, a duration or a size. Only a size is stored in 64 bits. The
 * other kinds must fit in an unsigned int, regardless of the range in the table. */
static bool set_number(const struct option_program *program, const struct option_spec *option,
                       const char *where, const char *value)
{
    unsigned long long number = 0;
    const char *problem = parse_number(option, value, &number);
    if (problem)
        return bad_value(program, where, value, problem);

    bool fits = in_limits(option, number) && (option->kind == OPTION_SIZE || number <= UINT32_MAX);
    if (!fits)
        return out_of_range(program, option, where, value);
    if (option->kind != OPTION_UNSIGNED)
        warn_if_bare(program, option, where, value);

    if (option->kind == OPTION_SIZE)
        *(unsigned long long *)option->target = number;
    else
        *(unsigned *)option->target = (unsigned)number;
    return true;
}

/* Returns OPTION_UNSET for an invalid value. A NULL value, as in a bare "--name", means true. */
static enum option_switch parse_flag(const char *value)
{
    if (!value || text_choice("true|yes|on|1", value, strlen(value)) >= 0)
        return OPTION_ON;
    return text_choice("false|no|off|0", value, strlen(value)) >= 0 ? OPTION_OFF : OPTION_UNSET;
}

/* Sets a flag or a switch. */
static bool set_flag(const struct option_program *program, const struct option_spec *option,
                     const char *where, const char *value)
{
    enum option_switch state = parse_flag(value);
    if (state == OPTION_UNSET)
        return bad_value(program, where, value, "is not true or false");

    if (option->kind == OPTION_SWITCH)
        *(enum option_switch *)option->target = state;
    else
        *(bool *)option->target = state == OPTION_ON;
    return true;
}

static bool set_choice(const struct option_program *program, const struct option_spec *option,
                       const char *where, const char *value)
{
    char problem[200];
    int choice = text_choice(option->choices, value, strlen(value));
    if (choice < 0) {
        (void)snprintf(problem, sizeof problem, "is not one of %s", option->choices);
        return bad_value(program, where, value, problem);
    }
    *(unsigned *)option->target = (unsigned)choice;
    return true;
}

/* Replaces the string and frees the previous one, which may be the default. */
static void set_text(char **target, const char *value)
{
    char *copy = xstrdup(value);
    free(*target);
    *target = copy;
}

/* Removes the white space and quotes around a list item, in place. */
static char *clean_item(char *text)
{
    text = text_trim(text);
    size_t len = strlen(text);
    if (len >= 2 && (*text == '"' || *text == '\'') && text[len - 1] == *text) {
        text[len - 1] = 0;
        text++;
    }
    return text;
}

static void add_verbatim(struct option_list *list, const char *value)
{
    list->items = xreallocarray(list->items, list->count + 1, sizeof *list->items);
    list->items[list->count++] = xstrdup(value);
}

void options_list_add(struct option_list *list, const char *value)
{
    while (*value) {
        size_t len = strcspn(value, ",");
        char *copy = xstrndup(value, len);
        const char *item = clean_item(copy);
        if (*item)
            add_verbatim(list, item);

        free(copy);
        value += len + (value[len] == ',');
    }
}

static bool is_list(const struct option_spec *option)
{
    return option->kind == OPTION_LIST || option->kind == OPTION_REPEATED;
}

/* Warns if an option that takes any text gets a second, different value; see options.h. */
static void warn_if_replaced(const struct option_program *program, const struct option_spec *option,
                             const char *where, const char *value)
{
    const char *before = *(char **)option->target;
    if (takes_any_text(option) && before && *before && *value && strcmp(before, value) != 0)
        (void)fprintf(stderr,
                      "%s: %s: '%s' replaces '%s', because this option has only one value. "
                      "Remove the value that you do not want\n",
                      program->name, where, value, before);
}

/* Checks the directory or directories that an option has been set to. */
static bool check_expanded(const struct option_program *program, const struct option_spec *option,
                           const char *where)
{
    const struct option_list single = {option->target, 1};
    const struct option_list *paths = is_list(option) ? option->target : &single;
    for (size_t i = 0; i < paths->count; i++) {
        const char *problem = unexpanded_check(paths->items[i]);
        if (problem)
            return bad_value(program, where, paths->items[i], problem);
    }
    return true;
}

/* Sets an option from the command line or a config file. On failure, it prints an error and returns
 * false. A list or a directory may have changed even so. */
static bool set_option(const struct option_program *program, const struct option_spec *option,
                       const char *where, const char *value)
{
    was_set[option - program->options] = true;

    switch (option->kind) {
    case OPTION_FLAG:
    case OPTION_SWITCH:
        return set_flag(program, option, where, value);
    case OPTION_CHOICE:
        return set_choice(program, option, where, value);
    case OPTION_TEXT:
        warn_if_replaced(program, option, where, value);
        set_text(option->target, value);
        break;
    case OPTION_LIST:
        options_list_add(option->target, value);
        break;
    case OPTION_REPEATED:
        add_verbatim(option->target, value);
        break;
    default:
        return set_number(program, option, where, value);
    }

    return !has_placeholder(option, "DIR") || check_expanded(program, option, where);
}

/* Sets an option, and reports it to the trace. `file` is NULL for the command line. */
static bool apply(const struct option_program *program, const struct option_spec *option,
                  const char *where, const char *value, const char *file, unsigned line)
{
    if (!only_traces && !set_option(program, option, where, value))
        return false;
    if (!tracing)
        return true;

    if (is_flag(option))
        value = parse_flag(value) == OPTION_ON ? "true" : "false";
    return tracing->note(tracing->arg, option, value, file, line);
}

/* --- Config files --- */

/* Compares an option's name with `text`, ignoring case and reading '_' as '-'. For example,
 * "LOG_LEVEL" matches "log-level". */
static bool name_matches(const char *name, const char *text)
{
    for (; *name && (tolower((unsigned char)*text) == *name || (*text == '_' && *name == '-'));
         name++)
        text++;
    return !*name && !*text;
}

/* Returns the option with this name, or NULL. Unlike getopt, it accepts no abbreviations, because a
 * config file is used for years and a new option could make an abbreviation ambiguous. */
static const struct option_spec *find_option(const struct option_program *program, const char *name)
{
    for (size_t i = 0; i < program->count; i++)
        if (name_matches(program->options[i].name, name))
            return &program->options[i];
    return NULL;
}

/* Returns the start of a trailing comment, which is a '#' after white space, or NULL if there is
 * none. */
static char *find_comment(char *value)
{
    for (char *at = value; (at = strchr(at, '#')) != NULL; at++)
        if (at > value && isspace((unsigned char)at[-1]))
            return at;
    return NULL;
}

/* Checks an unquoted directory name. A name that contains " #" or invalid UTF-8 is probably a
 * mistake, and the program would create an empty directory under the wrong name. This function
 * therefore prints an error and returns false for such a name, unless the directory already
 * exists. */
static bool check_directory(const struct option_program *program, const char *where, char *value)
{
    const char *problem = NULL;
    if (find_comment(value))
        problem = "may include a comment; put the comment on a line of its own, or put the "
                  "directory in quotes";
    else if (!text_is_utf8(value))
        problem = "is not valid UTF-8; save the file as UTF-8";

    if (!problem || access(value, F_OK) == 0)
        return true;
    return bad_value(program, where, value, problem);
}

/* Removes the surrounding quotes and a trailing comment from a value, in place. Returns the result,
 * or NULL after printing an error. */
static char *clean_value(const struct option_program *program, const struct option_spec *option,
                         const char *where, char *value)
{
    bool directory = has_placeholder(option, "DIR");
    char *quote = *value == '"' || *value == '\'' ? strchr(value + 1, *value) : NULL;
    const char *rest = quote ? text_trim(quote + 1) : NULL;

    if (rest && (!*rest || *rest == '#')) {
        *quote = 0;
        return value + 1;
    }

    if (directory)
        return check_directory(program, where, value) ? value : NULL;

    char *comment = find_comment(value);
    if (!comment)
        return value;
    if (takes_any_text(option)) {
        (void)bad_value(program, where, value,
                        "may include a comment; put the comment on a line of its own, or put the "
                        "value in quotes");
        return NULL;
    }

    *comment = 0;
    return text_trim(value);
}

/* Applies one line of a config file. The line has the form "name = value", or for a flag just
 * "name" or "no-name". With `subset`, an unknown name is ignored. Returns false after printing an
 * error. */
static bool config_line(const struct option_program *program, char *line, const char *origin,
                        unsigned number, bool subset)
{
    line = text_trim(line);
    if (!*line || *line == '#')
        return true;

    char *equals = strchr(line, '='), *comment = find_comment(line);
    if (comment && (!equals || comment < equals)) {
        *comment = 0;
        equals = NULL;
    }
    if (equals)
        *equals = 0;
    char *name = text_trim(line);
    char *value = equals ? text_trim(equals + 1) : NULL;

    char where[300];
    /* Error messages quote `name`. If the '=' was forgotten, it includes the value, or the start
     * of one that has an '='. That may be a password, so only the first word is shown. */
    int shown = (int)strcspn(name, " \t:");
    (void)snprintf(where, sizeof where, "%.150s:%u: %.*s", origin, number,
                   shown < 100 ? shown : 100, name);

    const struct option_spec *option = find_option(program, name);
    bool is_negated = !option && !value && strlen(name) > 3 && strncasecmp(name, "no", 2) == 0 &&
                      strchr("-_", name[2]);
    if (is_negated) {
        option = find_option(program, name + 3);
        if (option && is_flag(option))
            return apply(program, option, where, "false", origin, number);
        option = NULL;
    }

    if (!option && subset)
        return true;
    if (!option && value && find_option(program, "store"))
        return fail(program, where,
                    "unknown option (see --help). If this file configures 'larder server', give "
                    "--store DIR instead of --config");
    if (!option)
        return fail(program, where,
                    value ? "unknown option (see --help)"
                          : "unknown option (see --help); write each line as NAME = VALUE");

    if (!value && !is_flag(option))
        return fail(program, where, "the value is missing; write NAME = VALUE");
    if (value) {
        value = clean_value(program, option, where, value);
        if (!value)
            return false;
    }
    return apply(program, option, where, value, origin, number);
}

/* Parsing stops at the first invalid line. The options that were set before it do not matter,
 * because the program will not start. */
static bool config_lines(const struct option_program *program, const char *text, size_t len,
                         const char *origin, bool subset)
{
    SCOPED_BUF utf8 = {};
    if (!text_decode(&utf8, text, len))
        return fail(program, origin, "this system cannot convert UTF-16; save the file as UTF-8");

    bool ok = true;
    char *line = utf8.data;
    const char *end = utf8.len ? line + utf8.len : line;
    bool follows_backslash = false;
    for (unsigned number = 1; ok && line < end; number++) {
        char *stop = line + strcspn(line, "\r\n");
        if (!*stop && stop < end) {
            (void)fprintf(stderr, "%s: %s:%u: the line contains a NUL byte; use a text file\n",
                          program->name, origin, number);
            ok = false;
            break;
        }

        char *next = stop + (stop[0] == '\r' && stop[1] == '\n') + 1;
        *stop = 0;
        bool has_backslash = stop > line && stop[-1] == '\\';
        ok = config_line(program, line, origin, number, subset);

        /* If a bad line follows a backslash, add a second message with the probable cause. */
        if (!ok && follows_backslash)
            ok = fail(program, origin,
                      "a backslash does not continue a line; write the whole value on one line");
        follows_backslash = has_backslash;
        line = next;
    }
    return ok;
}

bool options_config(const struct option_program *program, const char *text, size_t len,
                    const char *origin)
{
    return config_lines(program, text, len, origin, false);
}

bool options_config_subset(const struct option_program *program, const char *text, size_t len,
                           const char *origin)
{
    bool saved[OPTIONS_MAX];
    memcpy(saved, was_set, sizeof saved);
    bool ok = config_lines(program, text, len, origin, true);
    memcpy(was_set, saved, sizeof saved);
    return ok;
}

/* Reads and applies a config file. Returns false after printing an error. */
static bool read_config(const struct option_program *program, const char *path)
{
    SCOPED_BUF text = {};
    enum status st = durable_read(AT_FDCWD, path, &text);
    if (!st)
        return options_config(program, buf_text(&text), text.len, path);
    (void)fprintf(stderr, "%s: cannot read the config file %s: %s\n", program->name, path,
                  st == ST_CORRUPT ? "it is larger than 1 MiB"
                                   : file_advice_unreadable(path, errno));
    return false;
}

/* --- The command line --- */

/* `struct tables` holds the arguments for getopt, which are built from the option table. */
enum { NAME_LENGTH = 40 };
struct tables {
    struct option longs[2 * OPTIONS_MAX + 4];
    char names[OPTIONS_MAX][NAME_LENGTH]; /* The "no-NAME" form of each flag. */
    char letters[2 * OPTIONS_MAX + 1];
    bool given[OPTIONS_MAX]; /* Which options have appeared on the command line. */
};

/* Builds the tables for getopt. A flag gets a second entry for "--no-NAME". A flag's value is
 * optional, so it must follow an '=', and the next argument is never mistaken for it. */
static void make_tables(const struct option_program *program, struct tables *tables)
{
    struct option *to = tables->longs;
    char *letter = tables->letters;
    assert(program->count <= OPTIONS_MAX);

    for (size_t i = 0; i < count_listed(program); i++) {
        const struct option_spec *option = &program->options[i];
        bool flag = is_flag(option);
        *to++ = (struct option){option->name, flag ? optional_argument : required_argument, NULL,
                                CODE_OPTION + (int)i};
        if (flag) {
            (void)snprintf(tables->names[i], NAME_LENGTH, "no-%s", option->name);
            *to++ = (struct option){tables->names[i], no_argument, NULL, CODE_NEGATED + (int)i};
        }
        if (option->letter) {
            *letter++ = option->letter;
            if (!flag)
                *letter++ = ':';
        }
    }

    *to++ = (struct option){"config", required_argument, NULL, CODE_CONFIG};
    *to++ = (struct option){"help", no_argument, NULL, CODE_HELP};
    *to++ = (struct option){"version", no_argument, NULL, CODE_VERSION};
}

/* Returns the option for a result of getopt, which is one of the codes above or a letter. */
static const struct option_spec *spec_of(const struct option_program *program, int code)
{
    if (code >= CODE_OPTION)
        return &program->options[code - CODE_OPTION];
    if (code >= CODE_NEGATED)
        return &program->options[code - CODE_NEGATED];
    for (size_t i = 0; i < program->count; i++)
        if (program->options[i].letter == code)
            return &program->options[i];
    return NULL;
}

void options_list_clear(struct option_list *list)
{
    for (size_t i = 0; i < list->count; i++)
        free(list->items[i]);
    free(list->items);
    *list = (struct option_list){NULL, 0};
}

/* Prints getopt's error message. That message quotes the whole argument, which may contain a
 * password. So getopt is silenced during normal parsing, and is run again here on a redacted copy
 * of the command line. */
static void report_mistake(const struct option_program *program, const struct tables *tables,
                           int argc, char **argv)
{
    char **copy = xcalloc((size_t)argc + 1, sizeof *copy);
    for (int i = 0; i < argc; i++)
        copy[i] = xstrdup(options_redact(argv[i]));

    optind = 0;
    opterr = 1;
    for (int code = 0; code != -1 && code != '?';)
        code = getopt_long_only(argc, copy, tables->letters, tables->longs, NULL);

    (void)fprintf(stderr, "Try '%s --help'.\n", program->name);
    for (int i = 0; i < argc; i++)
        free(copy[i]);
    free(copy);
}

/* Makes the first or the second pass over the command line. */
static enum options_result parse_arguments(const struct option_program *program,
                                           struct tables *tables, int argc, char **argv, bool first)
{
    optind = 0; /* This makes glibc's getopt start over. */
    int code;
    opterr = 0;
    while ((code = getopt_long_only(argc, argv, tables->letters, tables->longs, NULL)) != -1) {
        if (code == '?') {
            report_mistake(program, tables, argc, argv);
            return OPTIONS_BAD;
        }

        /*
         * Refuse "-v" if the program would otherwise have done something. getopt takes it for
         * --version, but the user means "verbose", and must not be told that the command has
         * succeeded. Only the commands of `larder`, whose names have a space, have work to do
         * without arguments.
         */
        bool has_work = argc > 2 || strchr(program->name, ' ');
        if (code == CODE_VERSION && has_work && strcmp(argv[optind - 1], "-v") == 0) {
            (void)fprintf(
                stderr, "%s: nothing was done, because -v stands for --version here. Remove it.\n",
                program->name);
            return OPTIONS_BAD;
        }

        if (code == CODE_HELP || code == CODE_VERSION) {
            if (code == CODE_HELP)
                options_help_print(program, count_listed(program));
            else
                (void)printf("%s %s\n", program->name, LARDER_VERSION);
            return OPTIONS_EXIT;
        }

        if (code == CODE_CONFIG) {
            if (first && !read_config(program, optarg))
                return OPTIONS_BAD;
            continue;
        }
        if (first)
            continue;

        const struct option_spec *option = spec_of(program, code);
        /* The first occurrence of a list on the command line replaces the list from the config
         * file. Further occurrences append to it. */
        bool *given = &tables->given[option - program->options];
        if (is_list(option) && !*given)
            options_list_clear(option->target);
        *given = true;

        bool negated = code >= CODE_NEGATED && code < CODE_OPTION;
        char where[80];
        (void)snprintf(where, sizeof where, "--%s", option->name);
        if (!apply(program, option, where, negated ? "false" : optarg, NULL, 0))
            return OPTIONS_BAD;
    }
    return OPTIONS_OK;
}

enum options_result options_parse(const struct option_program *program, int argc, char **argv,
                                  int *rest)
{
    struct tables tables = {};
    make_tables(program, &tables);

    memset(was_set, 0, sizeof was_set);
    enum options_result result = parse_arguments(program, &tables, argc, argv, true);
    if (result == OPTIONS_OK)
        result = parse_arguments(program, &tables, argc, argv, false);
    *rest = optind;
    return result;
}

enum options_result options_trace_parse(const struct option_program *program, int argc, char **argv,
                                        int *rest, const struct option_trace *trace)
{
    tracing = trace;
    enum options_result result = options_parse(program, argc, argv, rest);
    tracing = NULL;
    return result;
}

bool options_trace_subset(const struct option_program *program, const char *text, size_t len,
                          const char *origin, const struct option_trace *trace)
{
    tracing = trace;
    only_traces = true;
    bool ok = config_lines(program, text, len, origin, true);
    only_traces = false;
    tracing = NULL;
    return ok;
}

bool options_was_set(const struct option_program *program, const char *name)
{
    const struct option_spec *option = find_option(program, name);
    return option && was_set[option - program->options];
}

/* Only texts and lists own memory. */
void options_free(const struct option_program *program)
{
    for (size_t i = 0; i < program->count; i++) {
        const struct option_spec *option = &program->options[i];
        if (option->kind == OPTION_TEXT) {
            char **text = option->target;
            free(*text);
            *text = NULL;
        } else if (is_list(option)) {
            options_list_clear(option->target);
        }
    }
}

char *options_drop_if_empty(char **option)
{
    if (*option && !**option) {
        free(*option);
        *option = NULL;
    }
    return *option;
}

bool options_list_has(const struct option_list *list, const char *item)
{
    return text_is_listed(list->items, list->count, item);
}
