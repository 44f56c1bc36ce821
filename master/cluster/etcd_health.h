/* What the probes of etcd's members have found. member.h has the functions that run them. */
#ifndef LARDER_MASTER_ETCD_HEALTH_H
#define LARDER_MASTER_ETCD_HEALTH_H

#include <stdbool.h>
#include <stddef.h>

struct cluster;

/* Returns true if etcd has several endpoints, and endpoint `i` was its leader at the last probe. */
bool etcd_health_leads_others(struct cluster *cluster, size_t i);

#endif
