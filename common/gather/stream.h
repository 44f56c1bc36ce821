/*
 * A stream fetches a range of one fragment from one source of a plan. The stream yields only bytes
 * that the source has verified, from a file with the MD5 in the plan. The exception is a vote
 * (vote.h), whose bytes are not verified. The stream stops receiving while it has enough unread
 * bytes, and the source then keeps the file open. A *held* stream receives only its first byte, and
 * gets the rest after that byte has been read (volume/requests/hold.h). A stream belongs to one
 * event loop.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/format/erasure/gather_plan.h"
#include "common/format/objects/name.h"
#include "common/gather/host.h"

struct stream;

/* What all streams of one object share. */
struct stream_context {
    struct gather_plan plan;
    struct key key;
    uint64_t generation;
    enum naming naming;
    struct gather_host host;
    /* Receives new bytes directly if the stream has no unread bytes. If it returns true, the bytes
     * count as read, and are not copied. Neither `offer` nor `changed` may close a stream. */
    bool (*offer)(void *arg, const struct stream *stream, const char *data, size_t len);
    void (*changed)(void *arg); /* A stream has more unread bytes, or has ended. */
    void *arg;
    bool has_metadata; /* The host has taken it from a response. */
    /* The last failure of each source, or "". */
    char failures[GATHER_SOURCES_MAX][160];
    const char *unreachable; /* The address of a source that accepted no connection, or NULL. */
    /* These are bit masks of sources. A source is in `may_be_corrupt` if its server has refused the
     * file or has broken off the response. Streams ask a source in `salvaged` only for its intact
     * blocks. */
    unsigned may_be_corrupt, salvaged;
    /* The sources whose last failure says nothing about their files, such as a timeout. */
    unsigned unavailable;
    bool found_missing; /* A source has responded that it lacks its fragment. */
};

enum stream_state {
    STREAM_READY, /* It has unread bytes. */
    STREAM_WAITING,
    STREAM_STALLED, /* It has been waiting for a second, but may still continue. */
    STREAM_ENDED,   /* It has yielded some or all of its bytes, and will yield no more. */
    STREAM_FAILED   /* It has ended without yielding any. */
};

/* Requests the bytes from `offset` up to `end`, from the source with this position in the plan. A
 * short data fragment is padded with zeros. Returns NULL if the file's path cannot be computed. */
[[nodiscard]] struct stream *stream_open(struct stream_context *context, size_t source,
                                         uint64_t offset, uint64_t end, bool held);
void stream_close(struct stream *stream); /* Accepts NULL. */

enum stream_state stream_state(const struct stream *stream);
/* Returns how long the stream has been without unread bytes. */
uint64_t stream_wait_ms(const struct stream *stream);
/* Returns true if the stream is not held, and its source may still fill buffers with its bytes. */
bool stream_is_flowing(const struct stream *stream);
/* Returns the unread bytes of a ready stream, and reduces *len to their number. They must begin at
 * `offset` in the fragment. */
unsigned char *stream_peek(const struct stream *stream, uint64_t offset, size_t *len);
/* Marks `len` of those bytes as read. */
void stream_consume(struct stream *stream, size_t len);
/* Stops receiving until stream_resume(), so that the next bytes can be offered instead of copied.
 * The pause does not count as a wait. */
void stream_pause(struct stream *stream);
void stream_resume(struct stream *stream); /* Does nothing unless the stream is paused. */
/* Asks the source to end its hold, if the first byte has been read. Reading that byte sends the
 * same request automatically. This function is for retrying, because that request may fail, for
 * example if the source has no free connection. */
void stream_release(struct stream *stream);
