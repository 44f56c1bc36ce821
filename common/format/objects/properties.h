/*
 * The properties of an object version are what can change without rewriting it: its tags, its
 * retention, its legal hold and its ACL. Each is a line among the stored headers. A sidecar
 * (master/objects/versions/sidecar.h) overrides all of them at once. See larder-files(5),
 * 'Properties'.
 */
#pragma once

#include <stdint.h>

struct buf;

#define PROPERTY_TAGS       "Larder-Tags"       /* The value is a tag set (tags.h). */
#define PROPERTY_RETENTION  "Larder-Retention"  /* The value is "MODE UNIX_MILLISECONDS". */
#define PROPERTY_LEGAL_HOLD "Larder-Legal-Hold" /* The value is "ON" or "OFF". */
#define PROPERTY_ACL        "Larder-Acl"

/* Returns the canonical spelling of a property's name, or NULL if `name` is no property. */
const char *properties_name(const char *name);
/* Append those of `lines` that are properties, and those that are not. */
void properties_select(struct buf *out, const char *lines);
void properties_omit(struct buf *out, const char *lines);
/* Appends the properties among `lines`, but with `value` for the one called `name`. If `value` is
 * NULL or empty, that property is left out. */
void properties_replace(struct buf *out, const char *lines, const char *name, const char *value);

enum retention_mode { RETENTION_NONE, RETENTION_GOVERNANCE, RETENTION_COMPLIANCE };
enum legal_hold { LEGAL_HOLD_UNSET, LEGAL_HOLD_OFF, LEGAL_HOLD_ON };
enum { RETENTION_TEXT = 32 };

struct retention {
    enum retention_mode mode;
    uint64_t until_ms;
};

struct object_lock {
    struct retention retention;
    enum legal_hold hold;
};

/* Convert between a mode and its name in S3. An unknown name yields RETENTION_NONE. */
const char *retention_mode_name(enum retention_mode mode);
enum retention_mode retention_mode_of(const char *name);
/* Writes the value of PROPERTY_RETENTION, which is "" for RETENTION_NONE, and returns `text`. */
const char *retention_encode(const struct retention *retention, char text[RETENTION_TEXT]);
/* Returns whether `old` may be replaced by `next` at `now_ms`. `bypass` overrides governance. */
[[nodiscard]] bool retention_may_change(const struct retention *old, const struct retention *next,
                                        uint64_t now_ms, bool bypass);

/* Reads the lock from stored headers. Returns false if one of its lines is malformed. */
[[nodiscard]] bool object_lock_read(struct object_lock *lock, const char *lines);
/* Returns why the lock forbids deleting its version at `now_ms`, or NULL if it does not. */
const char *object_lock_refusal(const struct object_lock *lock, uint64_t now_ms, bool bypass);
