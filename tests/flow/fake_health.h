/* The store as a whole is no reason for any refusal. */
#ifndef LARDER_TESTS_FLOW_FAKE_HEALTH_H
#define LARDER_TESTS_FLOW_FAKE_HEALTH_H

#include "common/base/attr.h"
#include "master/objects/health.h"

const char *verdict_why(struct master *master UNUSED, enum status st UNUSED,
                        char text[VERDICT_TEXT] UNUSED)
{
    return NULL;
}

void verdict_of_draining(struct volumes *volumes UNUSED, unsigned replicas UNUSED,
                         struct verdict *verdict UNUSED)
{
}

#endif
