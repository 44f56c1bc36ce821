/* Stored values as a source of bytes: read from a volume that has them, as fast as they are taken.
 */
#ifndef LARDER_MASTER_READER_H
#define LARDER_MASTER_READER_H

#include <stdint.h>

#include "common/base/attr.h"
#include "common/http/http_source.h"

struct stored;
struct worker;

/* Why an object could not be read. */
enum reader_failure {
    READER_FINE,
    READER_UNAVAILABLE, /* no replica could be read, but one may be intact */
    READER_LOST         /* every replica's volume has responded that it does not have the object */
};

/* What it points to stays until reader_free(). */
struct reader_spec {
    struct worker *worker;
    const char *request; /* the id for logs */
    const struct stored *value;
    uint64_t offset, length;
    /* Instead of `value`: gives one after the other, of `length` bytes together. NULL: it cannot.
     */
    const struct stored *(*next)(void *arg);
    void *arg;
    enum reader_failure *failure; /* optional; set before the sink's `end` is called */
};

/* Its sink's end is ST_UNAVAILABLE where no volume gave all of it. NULL: no memory. */
struct http_source *reader_new(const struct reader_spec *spec) MUST_CHECK;
/* At any time. NULL is fine. */
void reader_free(struct http_source *source);

#endif
