/* The versioning state of a bucket, whose document is S3's <VersioningConfiguration>. */
#pragma once

#include "master/buckets/settings.h"

#define VERSIONING_ENABLED_DOCUMENT                                                                \
    "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"

extern const struct setting_kind versioning_kind;

/* Returns the state that the kind's `parse` has produced. Accepts NULL. */
enum versioning versioning_of(const void *parsed);
