/*
 * What the volume's requests to its masters have in common. Any master may redirect a request to
 * the responsible shard or to its leader.
 */
#pragma once

#include <stdint.h>

struct buf;
struct http_call_spec;
struct http_fetcher;

/* A blocking request with a JSON body. It must be harmless to repeat. */
struct master_request {
    struct http_fetcher *fetcher;
    const char *method;
    const char *path;
    const struct buf *body;
    unsigned timeout_ms, name_timeout_ms; /* as in struct http_call_spec */
    /* Called for the first URL and for each redirect. It either runs `spec` on `fetcher` or skips
     * the URL, and returns the HTTP status, or 0 if there is no response. */
    int (*send)(const struct master_request *request, const struct http_call_spec *spec);
    void *arg; /* for `send` */
};

/* Sends the request to `master`, and follows redirects. Returns the last HTTP status, or 0 if there
 * is no response. */
[[nodiscard]] int master_request_send(const struct master_request *request, const char *master);

/* Returns true if a response with this status is a redirect that may still be followed, after
 * `followed` earlier ones. */
[[nodiscard]] bool master_request_may_follow(int status, unsigned followed);

/* Call this after a request that began at `began_ms` (loop_now_ms()) got no response. Returns true
 * if it took so much of its timeout that the master seems to hang, and did not just refuse the
 * connection. */
[[nodiscard]] bool master_request_hung(const struct master_request *request, uint64_t began_ms);

/* Adds the members "place" and "path", which identify a replica, to an open JSON object. */
void master_request_add_replica(struct buf *body, unsigned subvolume, const char *path);
