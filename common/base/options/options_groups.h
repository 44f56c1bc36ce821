/* Sorts the options of a long --help under headings. options_help.c implements this. */
#pragma once

struct option_group {
    const char *heading;
    /* The options in the order of the help, separated by spaces. "tls-" stands for all options that
     * start with that text. */
    const char *names;
};

/* Sets the groups for the following calls of options_parse(). The first group has the heading
 * "Options", and the list ends with a zeroed entry. An option appears only in the first group that
 * names it, or otherwise under "Other options". */
void options_set_groups(const struct option_group *groups);
