/* The value of a key becomes a file, whole or not at all, or goes to standard output. */
#ifndef LARDER_TOOLS_DOWNLOAD_H
#define LARDER_TOOLS_DOWNLOAD_H

#include <stdbool.h>

#include "common/base/attr.h"

struct download {
    struct client *client;
    struct http_fetcher *fetcher; /* for volumes */
    const struct key *key;
    /* A path as it was typed, whose links are followed; "-": standard output. */
    const char *file;
    /* Of one of many: its name in `dir`, and `file` is for messages. No link is followed, a master
     * that is busy is asked again, and an interruption is not said. */
    const char *name;
    int dir;
    bool hurried;   /* only a master that does not answer at all is asked again */
    bool text_only; /* it fails where the value is no text */
    struct progress_share *share;
};

enum download_result { DOWNLOAD_DONE, DOWNLOAD_FAILED, DOWNLOAD_NO_ROOM };

/* Signals must be watched for (interrupt.h). Failures are said. */
enum download_result download_run(const struct download *download) MUST_CHECK;

#endif
