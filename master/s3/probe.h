/* Recognizes and responds to health probes on the S3 port. They need no credentials. */
#pragma once

struct s3;

enum s3_probe_need { PROBE_RUNNING, PROBE_SERVES_READS, PROBE_ACCEPTS_WRITES };

struct s3_probe {
    const char *path;
    enum s3_probe_need needs;
    /* The path is also a valid name of an object. The request is therefore handled as an ordinary
     * read, and is a probe only if that read fails without finding the object. */
    bool may_be_object;
};

/* Returns the probe that the request may be, or NULL. s3->host_bucket must be set. */
const struct s3_probe *s3_probe_of(const struct s3 *s3);
/* Responds to s3->probe, and frees `s3`. */
void s3_probe_respond(struct s3 *s3);
