/*
 * The options of the master and the volume servers that the file of --config may have. They reach
 * those programs on the command line, so they override --master-config and --volume-config.
 */
#ifndef LARDER_TOOLS_PART_OPTIONS_H
#define LARDER_TOOLS_PART_OPTIONS_H

#include "tools/larder/server/machine.h"

struct child;

enum { PART_OPTIONS = 36 };
enum recipient { TO_MASTER = 1, TO_VOLUMES = 2, TO_BOTH = TO_MASTER | TO_VOLUMES };

/* Fills the last rows of the option table of `larder server`. */
void part_options_describe(struct option_spec specs[PART_OPTIONS]);
/* Parses the command line with that table, `options->program`, and fills `options->given`. */
enum options_result part_options_parse(struct server_options *options, int argc, char **argv,
                                       int *rest) MUST_CHECK;
/* Adds the options for one program, except those that shared_options.h handles. */
void part_options_add(const struct machine *machine, enum recipient to, struct child *child);
/* Sets `machine->part_lines` to the lines of --master-config and --volume-config that apply. */
void part_options_read_files(struct machine *machine);

#endif
