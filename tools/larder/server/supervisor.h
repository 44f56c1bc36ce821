/* Runs this machine's programs until a signal stops them. */
#pragma once

#include "tools/larder/server/machine.h"

/* A file beside the index, with the summary of the last rebuild. */
#define REBUILD_SUMMARY_FILE "rebuild-summary"
/* While this file is beside the index, a rebuild runs with --allow-loss. */
#define REBUILD_CONSENT_FILE "rebuild-allows-loss"

enum supervisor_end {
    SUPERVISOR_STOPPED, /* SIGINT or SIGTERM arrived. */
    SUPERVISOR_FAILED,  /* The store could not start, and the reason was printed. */
    SUPERVISOR_REFUSED, /* The same, because a program rejected its options or files. */
    SUPERVISOR_AGAIN    /* The machine must start again, as with another address or other disks. */
};

/* All programs have exited when this function returns. */
[[nodiscard]] enum supervisor_end supervisor_run(struct machine *machine);
