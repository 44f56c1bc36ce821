/* The tags of a bucket, whose document is S3's <Tagging>. They have no parsed form. */
#ifndef LARDER_MASTER_BUCKETS_BUCKET_TAGS_H
#define LARDER_MASTER_BUCKETS_BUCKET_TAGS_H

#include "master/buckets/settings.h"

extern const struct setting_kind bucket_tags_kind;

#endif
