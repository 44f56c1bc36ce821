/*
 * A walk lists all files on the volumes, using many threads. It adds the replicas, tombstones and
 * quarantined files to a scan, which is a scratch database (scan.h).
 *
 * A replica that its volume server cannot open is still added, without an MD5. If it were omitted,
 * a rebuilt index could lack its key. The file would then be an orphan, which the index does not
 * know, and would later be removed.
 *
 * A stray is a file whose name does not encode a key. Strays are counted, but never changed.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"

struct inventory;
struct scan;

enum { WALK_STRAYS_SHOWN = 20, WALK_THREADS_MAX = 256 };

struct walk_result {
    _Atomic uint64_t files; /* The number of files whose names encode a key. */
    _Atomic uint64_t bytes; /* The total size of those files. */
    /* The number of those files that their volume servers cannot open. */
    _Atomic uint64_t unreadable;
    _Atomic uint64_t strays;
    char *stray[WALK_STRAYS_SHOWN]; /* The URLs of the first strays. Unused elements are NULL. */
};

/* Walks every location (a disk, or a volume's top directory) in `inventory`. Call inventory_probe()
 * first. If `threads` is 0, their number depends on that of the locations. `with_headers` adds the
 * stored headers of the files to the scan. The function blocks, and shows its progress. It returns
 * ST_CLOSED if it is interrupted, and prints an error if a volume cannot be read. Call
 * walk_result_free() even after a failure. */
[[nodiscard]] enum status walk_run(const struct inventory *inventory, unsigned threads,
                                   bool with_headers, struct scan *scan,
                                   struct walk_result *result);
void walk_result_free(struct walk_result *result);
