/* Counts this master's requests per access key and per bucket, and keeps its latest refusals. It
 * uses a bounded amount of memory, and works even if the access log is off. Any thread may call
 * these functions. Times are in Unix milliseconds. */
#pragma once

#include "common/protocol/reports/traffic_report.h"

struct access_entry;

/* This many access keys, and this many buckets, get rows of their own. A name keeps its row until
 * it has been unused for an hour. */
enum { TRAFFIC_NAMES = 1000 };

struct traffic_request {
    const char *access_key; /* It must be authenticated, or a constant. */
    const char *bucket;
    size_t bucket_len; /* 0 if the request names no bucket. */
    /* The response shows that the bucket exists. Only such a request can give it a row. */
    bool proves_bucket;
    uint64_t figures[TRAFFIC_FIGURES];
};

/* Call this before the event loops run. */
void traffic_start(void);
void traffic_count(const struct traffic_request *request, uint64_t now_ms);
void traffic_note_refusal(const struct access_entry *entry, uint64_t now_ms);

/* Makes a report whose rows cover the current minute, and up to TRAFFIC_MINUTES before it. */
void traffic_read(struct traffic_report *report, unsigned minutes, uint64_t now_ms);
/* Appends the counters of the buckets. */
void traffic_metrics(struct buf *out);
