/* The job of `larder config set`, whose options commands/config.c parses. */
#ifndef LARDER_TOOLS_MACHINE_CONFIG_SET_H
#define LARDER_TOOLS_MACHINE_CONFIG_SET_H

#include <stddef.h>

struct job_options;

/* `words` are the arguments after "set". Returns the exit status. */
int config_set_run(struct job_options *options, char **words, size_t count);

#endif
