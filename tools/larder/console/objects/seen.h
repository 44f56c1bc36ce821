/*
 * This module limits a deletion to the objects that existed when the user was asked.
 *
 * The question carries a summary of those objects, and the deletion does not begin if the summary
 * has changed. A deletion can take long, and a summary cannot cover a huge folder. The question
 * therefore also carries a time, and no object that was stored later is deleted.
 */
#pragma once

#include "tools/larder/api/object_list.h"

struct session;

#define SEEN_ALL ((uint64_t)INT64_MAX) /* This time limits nothing. */

/* What a question covers. The caller zeroes it. */
struct seen {
    uint64_t objects, bytes;
    uint64_t newest_ms, sum_ms; /* The latest of the objects' times, and their sum. */
    unsigned pages, lookups;    /* The numbers of requests so far, which are limited. */
    bool is_partial;            /* Some objects were not counted. */
};

enum { SEEN_SUMMARY_SIZE = 64 };

/* Fetches one page of all the objects below a folder. `start` is percent-encoded. In this module,
 * the session has the reason for any failure. */
[[nodiscard]] struct json *seen_list(struct session *session, const char *folder,
                                     const char *start);

/* Adds the objects below a folder. Unless `first_page` is NULL, it receives the first page of their
 * listing, which the caller must free even after a failure. */
[[nodiscard]] bool seen_add_folder(struct seen *seen, struct session *session, const char *folder,
                                   struct json **first_page);
[[nodiscard]] bool seen_add_object(struct seen *seen, struct session *session,
                                   const struct key *key);

/* Writes a text that changes if one of the objects is replaced, or if another is added. */
void seen_summarize(const struct seen *seen, char summary[SEEN_SUMMARY_SIZE]);
/* Returns the time after which none of the objects was stored. */
uint64_t seen_until_ms(const struct seen *seen);

enum seen_deletion { SEEN_DELETED, SEEN_ABSENT, SEEN_CHANGED, SEEN_FAILED };

/* These functions delete an object, unless it was stored after `until_ms`. */
[[nodiscard]] enum seen_deletion
seen_delete_listed(struct session *session, const struct listed_object *object, uint64_t until_ms);
[[nodiscard]] enum seen_deletion seen_delete(struct session *session, const struct key *key,
                                             uint64_t until_ms);
