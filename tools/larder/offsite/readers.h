/*
 * Makes pruning wait for a *reader*, which is a restore or a check on any machine. A reader keeps
 * an empty file, its *mark*, in the folder of lists, and replaces it with a new one every few
 * hours. The job deletes a mark that it has seen for almost a day, so no two clocks are ever
 * compared.
 *
 * A reader writes its mark before it lists the catalog. The job lists the marks before it deletes
 * lists, and again before it deletes files. A reader that has opened a list therefore finds its
 * files.
 */
#pragma once

#include "common/base/thread.h"
#include "tools/larder/offsite/copy/copy.h"

/* A zeroed struct has no mark. */
struct reader_mark {
    struct medium *medium;
    struct buf name;
    bool is_renewed; /* The thread is running. */
    struct thread renewer;
};

/* If TARGET refuses the mark, this says so, and the reader continues without it. */
void reader_mark_add(struct reader_mark *mark, const struct offsite_target *target);
void reader_mark_remove(struct reader_mark *mark); /* Leaves a zeroed struct. */

enum readers { READERS_NONE, READERS_PRESENT, READERS_UNKNOWN /* The reason was printed. */ };
/* The job calls this. It also deletes the marks of readers that have died. */
[[nodiscard]] enum readers readers_find(struct copy *copy);
