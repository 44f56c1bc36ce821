/*
 * This module makes the volumes copy an object, or a range of it, to another key, so that the bytes
 * do not pass through the master (larder-protocol(7), 'Copies'). It chooses the replica that each
 * candidate reads, and sends the requests on behalf of replicas/replicate.h.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct http_call;
struct http_call_spec;
struct stored;
struct volume_copy;
struct worker;

/* Describes a copy. Everything that it points to must stay valid until volume_copy_free(). */
struct volume_copy_spec {
    struct worker *worker;
    const char *request_id; /* the request's ID, for log lines */
    const struct stored *original;
    uint64_t offset, length;       /* the range of `original` to copy */
    const char *const *candidates; /* the locations for the new object, best first */
    size_t candidate_count;
};

/* Returns NULL if the bytes should pass through the master instead. That is the case if they are
 * few, if the original has no MD5, or if the volumes lack the feature. */
[[nodiscard]] struct volume_copy *volume_copy_new(const struct volume_copy_spec *spec);
/* Frees `copy`, which may be NULL. Its requests must have ended or been cancelled. */
void volume_copy_free(struct volume_copy *copy);

/* This is the `copy` callback of struct replicate_spec. */
[[nodiscard]] struct http_call *volume_copy_call(struct volume_copy *copy, size_t candidate,
                                                 int failed_http, const char *path,
                                                 const struct http_call_spec *spec);

/* Returns true if a candidate could not make the copy, but may accept the bytes from the master. No
 * further requests are sent after that. */
[[nodiscard]] bool volume_copy_abandoned(const struct volume_copy *copy);
/* Returns true if a request was sent to the candidate, which may therefore have a file. */
[[nodiscard]] bool volume_copy_asked(const struct volume_copy *copy, size_t candidate);
