/* A fake of the health summary, in which the store's state never causes a refusal. */
#pragma once

#include "common/base/attr.h"
#include "master/health/health.h"

const char *health_explain(struct master *master UNUSED, enum status st UNUSED,
                           char text[HEALTH_TEXT] UNUSED)
{
    return NULL;
}

void health_of_draining(const struct master *master UNUSED, struct health *health UNUSED)
{
}

code_set health_lasting_codes(const struct master *master UNUSED)
{
    return 0;
}

void health_of_lasting_codes(const struct master *master UNUSED, const char *consequence UNUSED,
                             struct health *health UNUSED)
{
}
