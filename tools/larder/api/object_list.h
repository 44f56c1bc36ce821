/*
 * Lists the objects that have a given prefix, with their sizes, times and MD5s, using GET
 * /PREFIX?list&sizes.
 */
#ifndef LARDER_TOOLS_OBJECT_LIST_H
#define LARDER_TOOLS_OBJECT_LIST_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/md5.h"
#include "common/format/key.h"

/* A listing in progress. The caller sets the first four members, and zeroes the rest. */
struct values {
    struct client *client;    /* The client may be used for other requests during the listing. */
    const struct buf *prefix; /* The prefix, which begins with '/'. */
    bool quiet;               /* Do not print an error if a page cannot be fetched. */
    bool patient;             /* Retry after temporary failures, such as a busy master. */
    struct json *page;
    size_t at;
};

struct listed {
    struct key key;
    uint64_t size, time_ms;
    char md5[MD5_HEX + 1]; /* The MD5 in hex, or "" if it is not known. */
};

/* Reads the next object in key order. Returns ST_NOT_FOUND after the last one, and prints an error
 * for any other failure (but see `quiet`). */
enum status values_next(struct values *list, struct listed *object) MUST_CHECK;
void values_free(struct values *list);

enum values_found { VALUES_FOUND, VALUES_ABSENT, VALUES_UNKNOWN };

/* Looks up one object with a single request, whose result it stores in *st. Returns VALUES_UNKNOWN
 * if the master sent no listing. Prints nothing. */
enum values_found values_find(struct client *client, const struct key *key, struct listed *object,
                              enum status *st) MUST_CHECK;

#endif
