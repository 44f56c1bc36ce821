/* The properties of a parsed plan, for the fuzzer and the unit test. */
#pragma once

#include <string.h>

#include "common/base/buf.h"
#include "common/format/erasure/gather_plan.h"
#include "tests/fuzz/fuzz.h"

/* Returns whether the query is a plan. */
static bool check_plan(const char *query, size_t len)
{
    struct gather_plan plan, again;
    struct buf url = {};
    if (!gather_plan_parse(query, len, &plan))
        return false;
    gather_plan_put(&url, &plan);
    check(gather_plan_parse(url.data + 1, url.len - 1, &again), "a written plan is accepted");
    buf_free(&url);
    check(manifest_equal(&plan.manifest, &again.manifest) && plan.goal == again.goal &&
              plan.fragment == again.fragment && plan.count == again.count &&
              !strcmp(plan.digest, again.digest),
          "it is the same plan");
    unsigned fragments = code_fragments(plan.manifest.code);
    check(plan.count <= GATHER_SOURCES_MAX && plan.fragment <= fragments, "it is within limits");
    for (size_t i = 0; i < plan.count; i++) {
        const struct gather_source *source = &plan.sources[i];
        check(source->number >= 1 && source->number <= fragments, "a source is in the code");
        check(!strpbrk(source->address, "\r\n @?#"), "an address cannot change a request");
        check(source->number == again.sources[i].number &&
                  !strcmp(source->address, again.sources[i].address),
              "it has the same sources");
    }
    return true;
}
