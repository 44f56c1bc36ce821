/* The CORS rules of a bucket, whose document is S3's <CORSConfiguration>. Their parsed form is the
 * document's tree (xml.h). */
#pragma once

#include "master/buckets/settings.h"

struct xml;

extern const struct setting_kind cors_rules_kind;

/* Returns the first <CORSRule> that allows the origin, the method and all of `headers`, or NULL.
 * `headers` is a comma-separated list, or NULL. Sets *any_origin if the rule allows every
 * origin. */
const struct xml *cors_rules_match(const struct xml *rules, const char *origin, const char *method,
                                   const char *headers, bool *any_origin);
