/* Imports one bucket: its settings, then its objects, and finally a comparison of the listings. */
#ifndef LARDER_TOOLS_IMPORT_BUCKET_H
#define LARDER_TOOLS_IMPORT_BUCKET_H

struct import_job;

/* `job` is that of the main thread. */
void import_bucket(struct import_job *job, const char *bucket);

#endif
