/* Adds a finding about the servers whose TLS certificates are about to expire. Each server judges
 * its own certificate (tls_expiry.h). */
#include <string.h>
#include <time.h>

#include "common/base/buf.h"
#include "common/base/lock.h"
#include "common/format/iso_time.h"
#include "common/http/tls_expiry.h"
#include "master/cluster/cluster.h"
#include "master/config.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/volumes/volumes_state.h"

enum { NAMES_LENGTH = 200 }; /* After this many bytes, further servers are only counted. */

struct expiring {
    struct buf names;
    size_t count, unnamed;
    uint64_t first; /* The earliest expiry, as a Unix time. */
};

/* Adds a server to the list. `expires` is 0 unless its certificate is about to expire. */
static void add_server(struct expiring *expiring, uint64_t expires, const char *kind,
                       const char *name)
{
    if (!expires)
        return;

    if (expiring->names.len < NAMES_LENGTH)
        buf_addf(&expiring->names, "%s%s%.100s", expiring->count ? ", " : "", kind, name);
    else
        expiring->unnamed++;

    if (!expiring->count || expires < expiring->first)
        expiring->first = expires;
    expiring->count++;
}

static void add_masters(struct expiring *expiring, const struct master *master)
{
    char own[CLUSTER_ADDRESS_MAX];
    struct cluster_master other;
    uint64_t expires = tls_expiry_announced();
    if (expires) {
        config_address(master->config, master->config->port, own, sizeof own);
        add_server(expiring, expires, "the master on ", own);
    }

    for (size_t i = 0; cluster_running_master(master->cluster, i, &other); i++)
        if (strcmp(other.address, cluster_address(master->cluster)) != 0)
            add_server(expiring, other.certificate_expires, "the master on ", other.address);
}

static void add_volumes(struct expiring *expiring, struct volumes *volumes)
{
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        if (!volume->facts.removed)
            add_server(expiring, volume->certificate_expires, "the volume ", volume->name);
    }
}

void health_of_certificates(struct master *master, struct health *health)
{
    char date[ISO_TIME_TEXT];
    struct expiring expiring = {};
    add_masters(&expiring, master);
    add_volumes(&expiring, master->volumes);
    if (expiring.unnamed)
        buf_addf(&expiring.names, " and %zu more", expiring.unnamed);

    if (expiring.count)
        health_add(health, HEALTH_WARNING,
                   "Renew the certificate, or that of its CA, because clients refuse an expired "
                   "certificate, and the servers cannot start with it; see larder-security(7), "
                   "'Renew a certificate'",
                   "a TLS certificate %s at %.19sZ. A new one is needed for %s",
                   expiring.first < (uint64_t)time(NULL) ? "expired" : "expires",
                   iso_time_text(expiring.first * 1000, date), buf_text(&expiring.names));
    buf_free(&expiring.names);
}
