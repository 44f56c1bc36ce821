/*
 * A bucket's lifecycle rules, whose document is S3's <LifecycleConfiguration>
 * (larder-s3(7), 'Lifecycle rules'). rules.c parses them, and match.c applies them.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct xml;

#define LIFECYCLE_ROOT  "LifecycleConfiguration"
#define LIFECYCLE_NEVER UINT64_MAX

enum { LIFECYCLE_KEPT_MAX = 100 }; /* The limit for <NewerNoncurrentVersions>. */

/* A number of days is 0 if the rule does not give it. The pointers refer to the document. */
struct lifecycle_rule {
    const char *id;
    bool enabled;
    const char *prefix;
    size_t prefix_len;
    const struct xml *tags;      /* The first <Tag> of the filter, or NULL. */
    uint64_t size_min, size_max; /* The smallest and the largest size that match. */
    uint64_t days;
    uint64_t date_ms; /* When current versions expire, or LIFECYCLE_NEVER. */
    bool removes_markers;
    uint64_t noncurrent_days, noncurrent_kept;
    uint64_t upload_days;
};

struct lifecycle {
    struct xml *document;
    size_t count;
    struct lifecycle_rule rules[];
};

struct lifecycle_error {
    const char *code; /* S3's error code, such as "MalformedXML". */
    char why[320];
};

/* Reads a document, and takes ownership of it. Returns NULL, and fills in `error`, if the rules are
 * invalid. Masters read stored documents with it, so it must accept whatever it once has. */
[[nodiscard]] struct lifecycle *lifecycle_read(struct xml *root, struct lifecycle_error *error);
void lifecycle_free(struct lifecycle *lifecycle); /* Accepts NULL. */
/* Returns whether larder accepts one <Rule>, and otherwise fills in `error`. */
[[nodiscard]] bool lifecycle_check_rule(const struct xml *element, struct lifecycle_error *error);

enum lifecycle_role {
    LIFECYCLE_CURRENT,     /* A key's current object. */
    LIFECYCLE_NONCURRENT,  /* An object or delete marker that is not the key's newest version. */
    LIFECYCLE_LONE_MARKER, /* A delete marker that is the key's only version. */
    LIFECYCLE_UPLOAD,      /* A multipart upload that is still open. */
    LIFECYCLE_ROLES
};

/* Something that may expire. */
struct lifecycle_subject {
    enum lifecycle_role role;
    const char *name; /* The key without "/BUCKET/". */
    size_t len;
    uint64_t size;
    uint64_t since_ms;   /* When it was created, or when it became noncurrent. */
    uint64_t newer;      /* The number of noncurrent objects of the key that are newer. */
    const char *headers; /* The stored headers. If NULL, all tags are assumed to match. */
};

/* Returns the time at which the subject expires, and sets `*rule` to the rule that decides it.
 * Returns LIFECYCLE_NEVER if no rule applies. `day_ms` is the length of a day. */
[[nodiscard]] uint64_t lifecycle_due(const struct lifecycle *lifecycle,
                                     const struct lifecycle_subject *subject, uint64_t day_ms,
                                     const struct lifecycle_rule **rule);

/* Returns the longest prefix that all enabled rules for uploads, or all those for versions, have in
 * common. It has `*len` bytes. Returns NULL if there are no such rules. */
[[nodiscard]] const char *lifecycle_common_prefix(const struct lifecycle *lifecycle, bool uploads,
                                                  size_t *len);
