/* The bucket setting that holds the lifecycle rules. Its parsed form is a `struct lifecycle`. */
#pragma once

#include "common/format/lifecycle/rules.h"
#include "master/buckets/settings.h"

extern const struct setting_kind lifecycle_kind;
