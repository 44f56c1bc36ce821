/* This file prints a program's --help from its table of options. */
#include "common/base/options/options_help.h"

#include <stdio.h>
#include <string.h>

#include "common/base/options/options.h"
#include "common/base/options/options_groups.h"

enum { HELP_INDENT = 31, HELP_WIDTH = 100 };

/* Returns how much of a description fits on one line. It prefers to break before the default. No
 * line may start with a dash, because shell completion would mistake that line for an option. */
static size_t line_length(const char *text)
{
    size_t len = strlen(text);
    if (len <= HELP_WIDTH - HELP_INDENT)
        return len;
    const char *note = strstr(text, " (default");
    if (note && note - text <= HELP_WIDTH - HELP_INDENT)
        return (size_t)(note - text);
    for (size_t at = HELP_WIDTH - HELP_INDENT; at > 0; at--)
        if (text[at] == ' ' && text[at + 1] != '-')
            return at;
    return len;
}

/* Prints one option. All descriptions start in the same column, so the description moves to the
 * next line if the name is too long. */
static void print_option(const struct option_spec *option)
{
    char left[80];
    char letter[8] = "    ";
    if (option->letter)
        (void)snprintf(letter, sizeof letter, "-%c, ", option->letter);
    (void)snprintf(left, sizeof left, "  %s--%s%s%s", letter, option->name,
                   option->argument ? " " : "", option->argument ? option->argument : "");

    if (strlen(left) >= HELP_INDENT - 1) {
        (void)printf("%s\n", left);
        *left = 0;
    }

    const char *text = option->help;
    do {
        size_t len = line_length(text);
        (void)printf("%-*s%.*s\n", HELP_INDENT, left, (int)len, text);
        *left = 0;
        text += len + (text[len] == ' ');
    } while (*text);
}

static const struct option_group *help_groups;

void options_set_groups(const struct option_group *groups)
{
    help_groups = groups;
}

/* Prints the group's options, except those that `is_printed` marks, and marks them. */
static void print_group(const struct option_program *program, size_t count,
                        const struct option_group *group, bool is_printed[OPTIONS_MAX])
{
    (void)printf("\n%s:\n", group->heading);
    for (const char *word = group->names; *word;) {
        size_t len = strcspn(word, " ");
        for (size_t i = 0; i < count; i++) {
            const char *name = program->options[i].name;
            bool matches = strncmp(name, word, len) == 0 && (!name[len] || word[len - 1] == '-');
            if (matches && !is_printed[i])
                print_option(&program->options[i]);
            is_printed[i] |= matches;
        }
        word += len + strspn(word + len, " ");
    }
}

void options_help_print(const struct option_program *program, size_t count)
{
    bool is_printed[OPTIONS_MAX] = {false};
    (void)printf("Usage: %s%s%s\n%s\n", program->name, *program->synopsis ? " " : "",
                 program->synopsis, program->summary);
    for (const struct option_group *group = help_groups; group && group->heading; group++)
        print_group(program, count, group, is_printed);

    (void)printf("\n%s:\n", help_groups ? "Other options" : "Options");
    for (size_t i = 0; i < count; i++)
        if (!is_printed[i])
            print_option(&program->options[i]);
    (void)printf("      --config FILE            read 'name = value' lines; the command line "
                 "overrides them\n"
                 "      --help                   print this help\n"
                 "      --version                print the version\n\n"
                 "Options without a value are off, unless they state another default.\n"
                 "Long options also work with one dash. Sizes: 64k, 512MiB, 1G. Durations: 500ms, "
                 "1s, 10m.\n");
}
