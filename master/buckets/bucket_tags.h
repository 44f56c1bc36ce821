/* The tags of a bucket, whose document is S3's <Tagging>. They have no parsed form. */
#pragma once

#include "master/buckets/settings.h"

extern const struct setting_kind bucket_tags_kind;
