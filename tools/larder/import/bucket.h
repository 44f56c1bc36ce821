/* Imports one bucket: its settings, then its objects, and finally a comparison of the listings. */
#pragma once

struct import_job;

/* `job` is that of the main thread. */
void import_bucket(struct import_job *job, const char *bucket);
/* Returns whether larder's bucket has a record, and sets `follows_unrecorded` if that says so. It
 * gives up the import after an error. */
bool import_consult_record(struct import_job *job, const char *bucket);
/* Sets `follows_unrecorded` if larder's bucket shows that an import has left no record in the
 * store. A bucket that was deleted or emptied since then cannot show that itself. This changes
 * nothing in the store, and gives up the import after an error. */
void import_examine_bucket(struct import_job *job, const char *bucket);
/* Sets the record's `has_own_objects` if the job's bucket has an object that was written in larder.
 * Returns false after an error. */
bool import_find_own_objects(struct import_job *job);
