/*
 * A file, or a stream, becomes the value of a key. A file is read twice, for its MD5 and for the
 * request, so that the master can refuse what was changed between or on the way; a stream can be
 * read once only, and is sent without a length. What fails on this machine is said.
 */
#ifndef LARDER_TOOLS_UPLOAD_H
#define LARDER_TOOLS_UPLOAD_H

#include "common/base/md5.h"
#include "tools/larder/terminal/output.h"

struct client;
struct key;

struct upload {
    const char *file; /* for messages */
    int fd;
    int64_t length; /* -1: a stream */
    uint64_t modified_ms;
    char md5[MD5_HEX + 1];        /* "": none is sent */
    bool failed;                  /* reading did */
    int64_t sent;                 /* of the request under way */
    struct progress_share *share; /* of that */
};

/* `file` below `dir`, with these flags, as of openat(); NULL: standard input. upload_close() is
 * due in any case. */
bool upload_open(struct upload *upload, int dir, const char *file, int flags) MUST_CHECK;
void upload_close(struct upload *upload);

/* Sets the MD5 of a file, unless it has it. False at a signal, too. `share` may be NULL. */
bool upload_digest(struct upload *upload, struct progress_share *share) MUST_CHECK;

/* As client_send(). A file may be sent again. `type`: NULL or "" for none. */
enum status upload_send(struct upload *upload, struct client *client, const struct key *key,
                        const char *type, struct progress_share *share) MUST_CHECK;

#endif
