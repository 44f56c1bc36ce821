/* Reads the tags, the retention and the legal hold of an object. */
#ifndef LARDER_TOOLS_OBJECT_PROPERTIES_H
#define LARDER_TOOLS_OBJECT_PROPERTIES_H

#include "common/base/buf.h"
#include "common/format/key.h"
#include "common/format/version.h"

struct client;
struct xml;

struct object_properties {
    /* S3's documents. Each is NULL if the object does not have it, or if it could not be read. */
    struct xml *retention, *legal_hold, *tagging;
    struct buf why; /* The reason for a failure, as from client_why(), or empty. */
};

/* Fills in `properties`, which must be zeroed, and stops at the first failure. `version` may be
 * VERSION_NONE. An object has no properties if it is in no bucket or if the master is too old. */
void object_properties_fetch(struct client *client, const struct key *key,
                             struct version_id version, struct object_properties *properties);
void object_properties_free(struct object_properties *properties);

/* Appends a 'NAME: VALUE' line for each property, in the layout of `larder stat`. */
void object_properties_text(const struct object_properties *properties, struct buf *out);
/* Adds members to the open JSON object. */
void object_properties_json(const struct object_properties *properties, struct buf *out);

#endif
