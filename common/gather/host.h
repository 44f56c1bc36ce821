/*
 * A *host* is the program in which a gatherer runs: a volume server, or a master that relays an
 * object. This struct is all that the gatherer knows of it.
 */
#pragma once

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

struct http_call;
struct http_call_spec;
struct loop;
struct slow_sources;

struct gather_host {
    struct loop *loop;
    struct slow_sources *slow;
    /* These counters are shared by all gatherers of the host. */
    atomic_uint_least64_t *streams_held, *bytes_computed;
    uint64_t streams_held_max;
    /* Starts a request for `path` at a source's address, and adds HEADER_INTERNAL. `spec` has no
     * URL, and at most two headers. */
    struct http_call *(*call)(void *arg, const char *address, const char *path,
                              const struct http_call_spec *spec);
    /* The remaining functions are optional. This one returns why a source must not be used, or
     * NULL. */
    const char *(*refuse)(void *arg, const char *address);
    /* Takes the object's metadata from the first usable response. */
    void (*take_metadata)(void *arg, const struct http_call *call);
    /* The memory budget for streams. Without these functions, it has no limit. */
    bool (*take_memory)(void *arg, size_t bytes);
    void (*release_memory)(void *arg, size_t bytes);
    void *arg;
};
