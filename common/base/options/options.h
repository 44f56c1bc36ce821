/*
 * A program describes its options in one table. That table drives the parsing of the command line
 * and of `--config FILE`, and the output of --help. The command line overrides the file. Arguments
 * are parsed with getopt_long_only(), so "-port 3000", "--port 3000" and "-p 3000" are equivalent.
 *
 * A config file has one "name = value" per line. Names are case-insensitive, and values may be
 * quoted. The file may be UTF-8 or UTF-16, with any kind of line ending.
 *
 * A '#' starts a comment at the beginning of a line, or after white space. To put a
 * comment after a directory name, quote the name. Otherwise the comment counts as part of the name,
 * and the line is refused unless a directory of that name exists. An option whose placeholder is
 * VALUE takes any text, so it also needs quotes before a comment. It cannot be a list, so a second
 * value causes a warning.
 *
 * The parser keeps global state, so use it only at startup, before other threads exist.
 */
#pragma once

#include <stddef.h>

/* The kinds of options. Each comment starts with the type of the option's `target` variable. */
enum option_kind {
    OPTION_TEXT, /* char *: an allocated string. */
    /* struct option_list: comma-separated items. Repeating the option appends, and empty items are
     * dropped. */
    OPTION_LIST,
    OPTION_REPEATED, /* struct option_list: each value is one item, exactly as it was given. */
    OPTION_UNSIGNED, /* unsigned: a whole number. */
    OPTION_DURATION, /* unsigned: milliseconds (see quantity.h). */
    OPTION_SIZE,     /* unsigned long long: bytes (see quantity.h). */
    OPTION_FLAG,     /* bool: set by "--name", "--no-name" or "--name=false". */
    OPTION_SWITCH,   /* enum option_switch: a flag that also records whether it was given. */
    OPTION_CHOICE    /* unsigned: the index of the value in `choices`. */
};

enum option_switch { OPTION_UNSET, OPTION_ON, OPTION_OFF };

/* options_free() frees the array and its items, even those that the program has added itself. */
struct option_list {
    char **items;
    size_t count;
};

/* The description of one option. If an option other than a list is repeated, the last value
 * wins. */
struct option_spec {
    const char *name;
    char letter; /* The short option, or 0 if there is none. */
    enum option_kind kind;
    /* The variable to set, whose type depends on `kind`. It holds the default when parsing starts.
     * A default string must be malloc'ed or NULL. */
    void *target;
    unsigned long long min, max; /* The range of a number. Both are 0 if there is no range. */
    const char *choices;         /* The values of an OPTION_CHOICE, such as "full|none". */
    const char *argument;        /* The value's placeholder in --help, such as "PORT". */
    /* What the option does, followed by "(default: VALUE)" if it has a default. --help wraps the
     * text, so it contains no newline. */
    const char *help;
};

struct option_program {
    const char *name;     /* The program's name, such as "larder-master". */
    const char *synopsis; /* The text after "Usage: NAME ", such as "--db DIR [OPTION]...". */
    /* The description for --help, in lines of up to 100 columns. It ends with one to three
     * examples, each of which is a comment and then a command on a single line:
     *
     *     "Exit status: 0 the drain has started, 1 it failed, 2 usage error.\n"
     *     "\n"
     *     "Examples:\n"
     *     "  # Empty a disk, and wait until that is done.\n"
     *     "  larder drain --wait /mnt/disk3\n"
     *     "  # Cancel the drain.\n"
     *     "  larder drain --stop /mnt/disk3"
     *
     * A manual page has space for commands of up to 72 characters. */
    const char *summary;
    const struct option_spec *options;
    size_t count;
};

enum options_result {
    OPTIONS_OK,
    OPTIONS_EXIT, /* The help or the version was printed. The program should exit with 0. */
    OPTIONS_BAD   /* An error was printed. The program should exit with 2. */
};

/* Parses the command line into the options' targets. --config, --help and --version are built in.
 * Options may follow other arguments: argv is reordered so that the options come first, and *rest
 * is set to the index of the first other argument. Call options_free() even after a failure,
 * because some targets may have been set. */
[[nodiscard]] enum options_result options_parse(const struct option_program *program, int argc,
                                                char **argv, int *rest);

/* Applies the text of a config file, as --config does. `origin` names the text in error messages.
 * Returns false after printing an error. */
[[nodiscard]] bool options_config(const struct option_program *program, const char *text,
                                  size_t len, const char *origin);

/* Like options_config(), for the config file of another program. It ignores the lines that name
 * none of the options, and does not affect options_was_set(). */
[[nodiscard]] bool options_config_subset(const struct option_program *program, const char *text,
                                         size_t len, const char *origin);

/* Returns whether the option was set by the last options_parse(), or by an options_config() since
 * then. */
[[nodiscard]] bool options_was_set(const struct option_program *program, const char *name);

/* Treats an empty text option as not given. Returns the option, which may now be NULL. */
char *options_drop_if_empty(char **option);
[[nodiscard]] bool options_list_has(const struct option_list *list, const char *item);
/* Appends the comma-separated items in `value` to the list. */
void options_list_add(struct option_list *list, const char *value);
/* Frees the items and leaves an empty list. */
void options_list_clear(struct option_list *list);

/* Returns a form of an argument that is safe to quote in a message. The user name and password of a
 * URL are replaced with "***", and so is the value in "-NAME=VALUE". The result remains valid until
 * this thread calls the function again. */
const char *options_redact(const char *text);

/* Frees the values of all text and list options. It is safe to call this twice. */
void options_free(const struct option_program *program);
