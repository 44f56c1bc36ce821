/*
 * What a store remembers about its offsite copies. The list has the same JSON form in the index, in
 * the status, and in the responses of these requests:
 *
 *   GET ROUTE_OFFSITE                                     lists the copies.
 *   PUT ROUTE_OFFSITE?name=NAME&schedule=WORD             registers a copy.
 *   PUT ROUTE_OFFSITE?name=NAME&schedule=WORD&age=SECONDS also records a success of that age.
 *   PUT ROUTE_OFFSITE?name=NAME&schedule=WORD&failing     marks it as failing until the next PUT.
 *   PUT ROUTE_OFFSITE?name=NAME&forget                    removes a copy.
 */
#pragma once

#include "common/protocol/wire.h"

#define ROUTE_OFFSITE "/admin/offsite"

enum {
    OFFSITE_COPIES_MAX = 16,
    OFFSITE_NAME_MAX = 128,
    OFFSITE_REPORT_SECONDS = 3600 /* A continuous copy reports its success this often. */
};

#define OFFSITE_NAME_RULE "a copy's name must have 1 to 128 letters, digits or characters of ._-:/@"

enum offsite_schedule { OFFSITE_NIGHTLY, OFFSITE_CONTINUOUS };
extern const char *const offsite_schedule_names[]; /* The list ends with NULL. */

struct offsite_copy {
    char name[OFFSITE_NAME_MAX + 1];
    enum offsite_schedule schedule;
    /* These are Unix times in seconds, by the master's clock. */
    uint64_t registered;
    uint64_t last_success; /* This is 0 until the first copy is complete. */
    bool failing;          /* Its last attempt has failed. */
    bool lacks_keys;       /* At its last success, no backup could have the access keys. */
    /* offsite_copies_assess() sets these. Without a success, the age counts from `registered`. */
    uint64_t age_seconds;
    bool overdue;
};

struct offsite_copies {
    size_t count;
    struct offsite_copy list[OFFSITE_COPIES_MAX];
};

[[nodiscard]] bool offsite_name_is_valid(const char *name);

/* Returns the copy with this name, or NULL. */
struct offsite_copy *offsite_copies_find(struct offsite_copies *copies, const char *name);
/* Adds a copy, or updates its schedule and its outcome. Returns false if the list is full. */
[[nodiscard]] bool offsite_copies_put(struct offsite_copies *copies,
                                      const struct offsite_copy *copy);
void offsite_copies_remove(struct offsite_copies *copies, const char *name);
/* Sets each copy's age at the Unix time `now`, and whether the copy is overdue. */
void offsite_copies_assess(struct offsite_copies *copies, uint64_t now);
/* Adds the assessed list of another shard. If both lists have a copy, the later success counts. */
void offsite_copies_merge(struct offsite_copies *copies, const struct offsite_copies *other);

/* Writes or reads the member "offsite". The reader skips invalid names and surplus copies. */
void wire_offsite_copies(struct wire *wire, struct offsite_copies *copies);
/* Appends an object with only that member. */
void offsite_copies_write(struct offsite_copies *copies, struct buf *out);
/* Overwrites `copies`. Returns false if `json` is NULL. */
[[nodiscard]] bool offsite_copies_read(struct offsite_copies *copies, const struct json *json);
