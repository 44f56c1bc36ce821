/*
 * In a *direct read*, the master gathers a range of an erasure-coded object itself, so that the
 * bytes do not pass through a second volume server. It uses the same gatherer as a volume server
 * (common/gather/gatherer.h). The read therefore survives an overwrite, and bridges a source that
 * fails or stalls.
 *
 * A direct read starts if the range's data fragments seem healthy. Decoding multiplies the network
 * traffic, so the master decodes only if a volume server on its machine would otherwise do that.
 * The number of direct reads is limited too. The caller leaves all other reads to a volume server.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct direct_read;
struct stored;
struct worker;

/* A master requests this many bytes of a replica or a fragment on a new connection. A used one may
 * have advertised a window that its limited receive buffer (http_sockets.c) cannot hold, and TCP
 * then needs 200 ms to recover from the dropped packets. For a shorter read, a TLS handshake would
 * cost too much. */
enum { NEW_CONNECTION_BYTES = 32 * 1024 * 1024 };

struct direct_read_sink {
    /* Receives the next bytes, which have been verified. It must not free the read. If it returns
     * false, no callback runs until direct_read_resume(). */
    bool (*data)(void *arg, const char *data, size_t len);
    /* The read has delivered all bytes, or has given up. This function must free it. */
    void (*ended)(void *arg);
};

/* Starts to read a range, which must not be empty. Returns NULL if the range cannot be read
 * directly. The read keeps no pointer to `object`. */
[[nodiscard]] struct direct_read *direct_read_start(struct worker *worker,
                                                    const struct stored *object, uint64_t offset,
                                                    uint64_t length,
                                                    const struct direct_read_sink *sink, void *arg);
void direct_read_resume(struct direct_read *read); /* Does nothing unless the read is paused. */
void direct_read_free(struct direct_read *read);   /* Cancels all requests. Accepts NULL. */
