/* Decides what to do with one key, does it, and reports the result. */
#pragma once

#include <stdint.h>

/* The size in the entry of a key that was found on MinIO's drives. */
#define SIZE_UNLISTED UINT64_MAX

struct import;
struct import_job;
struct import_page_entry;

/* Returns the digest that must be announced (journal.h) before import_object() gets this entry, or
 * 0 if there is none. */
uint64_t import_digest_to_announce(const struct import *import,
                                   const struct import_page_entry *entry);
/* Copies an object of the source, unless larder has it already or has changed its own. */
void import_object(struct import_job *job, const struct import_page_entry *entry);
/* Does the same for the newest entry of a list of versions, and ignores any newer one. `place` is
 * the line of IMPORT_AFTER_HEADER for an upload. */
void import_current_version(struct import_job *job, const struct import_page_entry *entry,
                            const char *place);
/* Deletes larder's current object if it is an unchanged import, and the source has none. */
void import_remove_copy(struct import_job *job, const struct import_page_entry *entry);
/* These two functions examine a key on which the listings disagree. The first takes an entry of the
 * source's listing, and the second an entry that only larder's listing has. */
void import_check_original(struct import_job *job, const struct import_page_entry *entry);
void import_check_copy(struct import_job *job, const struct import_page_entry *entry);
/* Sets `has_found_trace` if an import may have stored this key of larder's bucket. That is so if
 * the object has a stamp, or if the source has the key too, because a change or a rebuild of the
 * index removes the stamp. */
void import_check_trace(struct import_job *job, const struct import_page_entry *entry);
/* Sets `has_found_own_object` unless larder's object or delete marker is known to be an import's.
 */
void import_check_ownership(struct import_job *job, const struct import_page_entry *entry);
