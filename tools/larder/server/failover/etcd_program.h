/* Finds etcd on this machine, and builds its certificates and its command line. */
#pragma once

#include "tools/larder/server/machine.h"
#include "tools/larder/server/processes/child.h"

/* etcd's data is beside the index. The second path exists once etcd has been a member. */
#define ETCD_DIRECTORY "etcd"
#define ETCD_EVIDENCE  ETCD_DIRECTORY "/member/wal"

/* Removes the variables from this process's environment that would change how etcd runs. */
void etcd_program_clear_environment(void);
/* Updates `machine->etcd`. It runs `etcd --version` only if the program has changed. */
void etcd_program_examine(struct machine *machine);
/* Returns true if etcd has no data yet, and its disk has less than ETCD_SPACE_MIB free. */
enum { ETCD_SPACE_MIB = 256 };
[[nodiscard]] bool etcd_program_lacks_space(const struct machine *machine);
/* Writes the certificates for etcd and its clients, once per run, and sets their paths. */
[[nodiscard]] bool etcd_program_certify(struct machine *machine);
/* Builds the command line for the seat in the record. */
void etcd_program_command(const struct machine *machine, struct child *child);
