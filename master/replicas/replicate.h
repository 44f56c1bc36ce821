/*
 * This module writes one object to several replica locations at once, as its bytes arrive. The
 * bytes pass through a buffer of at most 512 KiB, so the slowest replica sets the pace. A replica
 * that fails, stalls or goes down is dropped. If the start of the object is still in the buffer,
 * the next candidate takes over.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/hashes/md5.h"
#include "common/base/status.h"

struct buf;
struct http_call;
struct http_call_spec;
struct replicate;
struct worker;

/* The description of a write. `request`, `candidates`, `zones` and `expected_md5` must stay valid
 * until replicate_free(). */
struct replicate_spec {
    struct worker *worker;
    const char *request;           /* The request ID, for the log. */
    const char *path;              /* The file's path below each location: "/aa/bb/NAME". */
    const char *const *candidates; /* The replica locations, best first. */
    size_t candidate_count;
    /* Each candidate's zone (struct ranked), or NULL. If it is given, a replica that fails is
     * replaced by a candidate in a zone that has the fewest replicas. */
    const size_t *zones;
    size_t wanted;       /* The number of replicas to write. */
    size_t minimum;      /* The number of replicas required for success. */
    int64_t length;      /* The object's length, or -1 if it is unknown. */
    const char *type;    /* The Content-Type to store, or NULL. */
    const char *headers; /* Other headers to store, as lines (stored_headers.h), or NULL. */
    uint64_t time_ms;    /* The object's time, which the replicas keep, or 0 if it is unknown. */
    /* NULL, unless some headers are known only once the body is complete. replicate_end() then
     * reads the final headers from `*last_headers`, and sends them instead of `headers`. That works
     * only for a small object, whose requests do not start before replicate_end(). For a larger
     * one, only the checksum among them is sent, and only in a trailer. If `last_headers` is set,
     * `type` must stay valid until replicate_end(). */
    const char *const *last_headers;
    bool digest; /* Determine the MD5, and compare it with those that the volumes report. */
    /* The required MD5 as 32 hex digits, or NULL. The last byte is held back until the MD5 has
     * matched. */
    const char *expected_md5;
    /* If set, the volumes check `expected_md5`, and the master does not. All candidates must be
     * larder-volumes. */
    bool volumes_verify;
    /* If set, the volumes check `expected_md5` although the master does, so that none stores bytes
     * that were corrupted on their way. All candidates must be larder-volumes. */
    bool volumes_verify_too;
    /* Set this if the caller may still reject the object after supplying all its bytes. The last
     * byte is then held back until replicate_end(), so that no volume can complete a rejected
     * object. */
    bool checked_late;
    bool has_intent;   /* An intent in the index covers every candidate's file. */
    bool drop_stalled; /* A stalled volume is dropped even if it is needed to reach `minimum`. */
    /* If this is not NULL, each candidate builds the object by joining parts that it already has,
     * and this string lists them (larder-protocol(7), 'Parts'). The caller then supplies no bytes,
     * and calls only replicate_end(). The string must stay valid until replicate_free(). */
    const char *parts;
    /* If this is not NULL, the volumes keep the bytes as the deposit with this ID, which is neither
     * visible nor durable (larder-protocol(7), 'Deposits'). A follower may do that. */
    const char *deposit;
    bool adopts; /* `parts` is the ID of a deposit, which becomes the object. */
    /* The volumes may join `parts` without computing the MD5, and their block digests are compared
     * instead. All candidates must have FEATURE_LATE_MD5. */
    bool late_md5;
    /* If this is not NULL, each candidate copies the object from an existing replica. As with
     * `parts`, the caller calls only replicate_end(). This function starts a candidate's request
     * with the headers and the callback in `spec`, or returns NULL if the candidate has failed.
     * `failed_http` is 0 at first. If the volume responds without having stored the object, the
     * function is called again with the response's status, and may try another source. */
    struct http_call *(*copy)(void *arg, size_t candidate, int failed_http, const char *path,
                              const struct http_call_spec *spec);
    /* Called when the buffer has space again, after replicate_data() accepted only part of its
     * input. */
    void (*resume)(void *arg);
    /* Called once, when the write has ended. ST_OK means that at least `minimum` replicas are
     * durable. Errors include ST_DIGEST, ST_UNAVAILABLE, ST_NO_SPACE, ST_TOO_LARGE, ST_NOT_LEADER,
     * and ST_PEER if the volumes report different MD5s. The caller can then use replicate_result(),
     * and must call replicate_free(). */
    void (*done)(void *arg, enum status st);
    void *arg;
};

/* Starts the write. Returns NULL if there is no memory for its ring, or if OpenSSL lacks MD5. */
[[nodiscard]] struct replicate *replicate_start(const struct replicate_spec *spec);

/* Supplies bytes of the object, and returns how many were accepted. If that is fewer than `len`,
 * wait for the `resume` callback. */
size_t replicate_data(struct replicate *rep, const void *data, size_t len);
/* Declares that all bytes have been supplied. `done` is called later. */
void replicate_end(struct replicate *rep);

/* Frees `rep`, which may be NULL. If the write is still in progress, it is aborted without calling
 * `done`, and the volumes discard incomplete uploads. */
void replicate_free(struct replicate *rep);

/* replicate_result() returns the outcome for candidate `i`. Call it after `done`. */
enum replica_end { REPLICA_UNUSED, REPLICA_STORED, REPLICA_FAILED };
enum replica_end replicate_result(const struct replicate *rep, size_t i);
/* Appends a message for the client if the write has ended with `st` because volumes failed. */
void replicate_explain(const struct replicate *rep, enum status st, struct buf *why);
uint64_t replicate_length(const struct replicate *rep);
/* Returns the object's MD5 in hex, or "" if it is not known. */
const char *replicate_md5(const struct replicate *rep);
