/*
 * A walk over all places of the volumes, by many threads at once: every file that tells a key
 * becomes an entry of the scan, and so does every tombstone. A file that its volume may not open
 * has its key in its name, and is an entry without an MD5: were it left out, its key could be gone,
 * and the file be removed as an orphan. What tells no key is a stray: counted, and the first of
 * them remembered, never touched.
 */
#ifndef LARDER_TOOLS_WALK_H
#define LARDER_TOOLS_WALK_H

#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"

struct inventory;
struct scan;

enum { WALK_STRAYS_SHOWN = 20, WALK_THREADS_MAX = 256 };

struct walk_result {
    _Atomic uint64_t files;      /* that tell a key */
    _Atomic uint64_t bytes;      /* in them */
    _Atomic uint64_t unreadable; /* of the files, those that their volumes may not open; said */
    _Atomic uint64_t strays;
    char *stray[WALK_STRAYS_SHOWN]; /* URLs of the first ones, NULL where there are fewer */
};

/*
 * Walks the places of an inventory that inventory_call() has filled. Blocks; shows progress.
 * ST_CLOSED where it was interrupted; where it fails it has said why. Free the result with
 * walk_result_free(), whatever it returned.
 */
enum status walk_run(const struct inventory *inventory, unsigned threads, struct scan *scan,
                     struct walk_result *result) MUST_CHECK;
void walk_result_free(struct walk_result *result);

#endif
