/*
 * This module sends a request without a body to several replica locations at once, and collects the
 * responses. It is used for DELETE, UNLINK and HEAD, for tombstones, and for the PUTs that make a
 * volume fetch a replica from another volume (larder-protocol(7), 'Copies').
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/hashes/md5.h"
#include "common/base/status.h"
#include "common/format/objects/name.h"
#include "master/replicas/joined_content.h"

struct key;
struct worker;

/* One request, for the file of one version of the key at one location. */
struct fanout_item {
    const char *location;
    uint64_t generation;
    enum naming naming;
    struct label label;
    /* Up to three extra "Name: value" headers with newlines between them, or NULL. */
    const char *header;
};

struct fanout_response {
    enum status st; /* ST_OK if there was a response, with any HTTP status. */
    int http;
    int64_t length;        /* The Content-Length, or -1 if there is none. */
    char md5[MD5_HEX + 1]; /* The file's MD5 in hex, or "" if none was reported. */
    bool is_quarantined; /* The status is 404, but the intact blocks of the file can be salvaged. */
    bool keeps_labels;   /* The file has an encryption label, or a pull's target can store it. */
    struct joined_content joined;
    /* Only the response for a sealed fragment has the last three members. */
    bool is_sealed_fragment;
    bool is_unverified; /* The file has lost its attributes, and the manifest is the index's. */
    struct manifest manifest;
    uint64_t time_ms; /* The Last-Modified header, or 0. */
};

typedef void fanout_done(void *arg, const struct fanout_response *responses, size_t count);

/*
 * Starts a request for each item. The items need not outlive this call. `done` is called once, even
 * if `count` is 0, with one response per item in the same order. The responses are valid only
 * during that callback.
 *
 * A request that exceeds `timeout_ms` ends with ST_PEER_TIMEOUT, and its volume is marked as down.
 * A PUT does not mark the volume, because the delay may be the source's fault. If this master is no
 * longer the leader, every request except HEAD ends with ST_NOT_LEADER without being sent.
 * A PUT or DELETE ends early, with ST_UNAVAILABLE, if its volume stops responding to health checks.
 */
void fanout_start(struct worker *worker, const char *request, const char *method,
                  const struct key *key, const struct fanout_item *items, size_t count,
                  unsigned timeout_ms, fanout_done *done, void *arg);
