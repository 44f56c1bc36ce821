/* The bucket setting that holds the lifecycle rules. Its parsed form is a `struct lifecycle`. */
#ifndef LARDER_MASTER_BUCKETS_LIFECYCLE_H
#define LARDER_MASTER_BUCKETS_LIFECYCLE_H

#include "common/format/lifecycle/rules.h"
#include "master/buckets/settings.h"

extern const struct setting_kind lifecycle_kind;

#endif
