/* Tells a program where each of its options was set. options.c implements these functions. */
#pragma once

#include "common/base/options/options.h"

struct option_trace {
    /* Called for each value, in the order in which the values apply. A flag's value is "true" or
     * "false". `file` is NULL for the command line. Returning false stops the parser, so the
     * function must have printed an error. */
    bool (*note)(void *arg, const struct option_spec *option, const char *value, const char *file,
                 unsigned line);
    void *arg;
    /* This many options at the end of the table are valid only in files. --help omits them. */
    size_t file_only;
};

/* Works like options_parse(). */
[[nodiscard]] enum options_result options_trace_parse(const struct option_program *program,
                                                      int argc, char **argv, int *rest,
                                                      const struct option_trace *trace);
/* Works like options_config_subset(), but neither checks the values nor sets the targets. */
[[nodiscard]] bool options_trace_subset(const struct option_program *program, const char *text,
                                        size_t len, const char *origin,
                                        const struct option_trace *trace);
