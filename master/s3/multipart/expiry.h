/*
 * A background job that deletes the parts of completed and aborted multipart uploads. It also
 * deletes uploads that have been open for longer than --abandon-after.
 */
#pragma once

struct expiry;
struct key;
struct worker;

/* Creates the job (timed_job.h) on `worker`'s event loop. */
[[nodiscard]] struct expiry *expiry_new(struct worker *worker);
/* Schedules the deletion of an upload's parts. `upload` is the key of the upload marker, which
 * exists while the upload is open (names.h). The parts are deleted only if that marker is gone. May
 * be called from any thread. */
void expiry_upload_ended(struct expiry *expiry, const struct key *upload);
void expiry_free(void *job);
