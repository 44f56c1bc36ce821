/* Reads the tags, the retention and the legal hold of an object, and changes its tags. */
#pragma once

#include "common/base/buf.h"
#include "common/format/objects/key.h"
#include "common/format/objects/version.h"

struct client;
struct xml;

struct object_properties {
    /* S3's documents. Each is NULL if the object does not have it, or if it could not be read. */
    struct xml *retention, *legal_hold, *tagging;
    struct buf why; /* The reason for a failure, as from client_why(), or empty. */
};

/* Fills in `properties`, which must be zeroed, and stops at the first failure. `version` may be
 * VERSION_NONE. An object has no properties if it is in no bucket. */
void object_properties_fetch(struct client *client, const struct key *key,
                             struct version_id version, struct object_properties *properties);
void object_properties_free(struct object_properties *properties);

/* Returns the first <Tag> element, or NULL. */
const struct xml *object_properties_first_tag(const struct object_properties *properties);
/* Returns the text of an element's child, such as a tag's "Key" or "Value", or "". */
const char *object_properties_part(const struct xml *parent, const char *name);

/* Replaces the tags of the current version with a set from tags_add(). On failure, it sets `why` as
 * client_why() does. */
[[nodiscard]] bool object_properties_set_tags(struct client *client, const struct key *key,
                                              const struct buf *tags, struct buf *why);

/* Appends a 'NAME: VALUE' line for each property, in the layout of `larder stat`. */
void object_properties_text(const struct object_properties *properties, struct buf *out);
/* Adds members to the open JSON object. */
void object_properties_json(const struct object_properties *properties, struct buf *out);
