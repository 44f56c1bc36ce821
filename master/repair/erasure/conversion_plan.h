/* Plans the conversion of an object: its next form, the locations of the new files, and the
 * existing files to create them from. This module sends no requests. */
#pragma once

#include "common/format/objects/record.h"
#include "master/repair/erasure/conversion.h"
#include "master/replicas/fragment_calls.h"
#include "master/volumes/volumes.h"

struct locked_record;

enum { CONVERSION_FILES_MAX = PLACEMENT_BEST_MAX };

struct conversion_plan {
    struct code code; /* The new form. It is NO_CODE if the object is to be decoded. */
    struct ranked locations[CONVERSION_FILES_MAX];
    size_t count;
    /* The manifest of the fragments to decode, or of the new fragments, whose MD5s are "" at
     * first. */
    struct manifest manifest;
    /* The available files of one readable form, best first. They point into the record. */
    struct fragment_source sources[RECORD_REPLICAS_MAX];
    size_t source_count;
};

/* Plans a complete form. `size` is the object's size, and is needed only if the object has no
 * fragments. If the object cannot be converted now, this returns false and sets the result's
 * outcome and cause. */
[[nodiscard]] bool conversion_plan_make(struct conversion_plan *plan,
                                        const struct locked_record *entry, uint64_t size,
                                        struct conversion_result *result);

static inline struct object_file conversion_plan_file(const struct conversion_plan *plan, size_t i)
{
    return (struct object_file){plan->locations[i].location,
                                {plan->code, (uint8_t)(plan->code.data ? i + 1 : 0)}};
}
