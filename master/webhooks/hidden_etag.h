/* An event waits in the index, where the ETag of an object with the store's key would reveal which
 * known file that is. The ETag is therefore encrypted with that key until the event is sent. */
#pragma once

struct buf;
struct meta;

/* Appends the object's ETag in the form for the queue, which has no quotes. `md5` is the record's.
 */
void hidden_etag_make(struct buf *out, const struct meta *meta, const char *md5);
/* Returns the ETag that the target gets, which may be in `space`. */
const char *hidden_etag_show(const char *queued, struct buf *space);
