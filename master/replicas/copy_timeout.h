/* The timeout for the source of a copy, whether the master reads it or a volume does. */
#pragma once

#include "common/protocol/features.h"
#include "master/config.h"
#include "master/context.h"
#include "master/volumes/volumes.h"

/* Returns how long a source may send nothing before it is abandoned. */
static inline unsigned copy_timeout_ms(const struct worker *worker)
{
    unsigned voltimeout_ms = worker->master->config->voltimeout_ms;
    return (voltimeout_ms > COPY_TIMEOUT_MIN_MS ? voltimeout_ms : COPY_TIMEOUT_MIN_MS) +
           volumes_spin_up_ms(worker->master->volumes, NULL);
}
