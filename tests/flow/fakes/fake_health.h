/* A fake of the health summary, in which the store's state never causes a refusal. */
#pragma once

#include "master/health/health.h"

const char *health_explain(struct master *, enum status, char[HEALTH_TEXT])
{
    return NULL;
}

void health_of_draining(const struct master *, struct health *)
{
}

code_set health_lasting_codes(const struct master *)
{
    return 0;
}

void health_of_lasting_codes(const struct master *, const char *, struct health *)
{
}
