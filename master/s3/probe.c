/*
 * Implements the health probes of the S3 port, under larder's paths and under MinIO's.
 *
 * Like every S3 response, the response to a probe has the header x-amz-request-id, by which a
 * client can tell this port from the native one.
 */
#include "master/s3/probe.h"

#include <stdcountof.h>

#include "common/http/server/http_server.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "master/context.h"
#include "master/http/readiness.h"
#include "master/s3/s3.h"

/* No bucket can be named "admin" (s3_read_path()), but one can be named "minio". */
static const struct s3_probe probes[] = {
    {.path = ROUTE_HEALTH},
    {.path = ROUTE_READY, .needs = PROBE_ACCEPTS_WRITES},
    {.path = "/minio/health/live", .may_be_object = true},
    {.path = "/minio/health/ready", .needs = PROBE_ACCEPTS_WRITES, .may_be_object = true},
    {.path = "/minio/health/cluster", .needs = PROBE_ACCEPTS_WRITES, .may_be_object = true},
    {.path = "/minio/health/cluster/read", .needs = PROBE_SERVES_READS, .may_be_object = true},
};

/* Returns whether a request for one of MinIO's paths is more than a probe. A signed request is
 * meant for the object. With "maintenance", a client asks whether it is safe to stop this machine,
 * which a 200 must not seem to confirm. */
static bool asks_for_more(const struct s3 *s3)
{
    return s3_header(s3, "Authorization") || s3_has_parameter(s3, "X-Amz-Signature") ||
           s3_has_parameter(s3, "Signature") || s3_has_parameter(s3, "maintenance");
}

const struct s3_probe *s3_probe_of(const struct s3 *s3)
{
    const struct http_head *head = s3->head;
    if (!s3_reads(s3) || s3->host_bucket[0])
        return NULL;
    for (const struct s3_probe *at = probes; at < probes + countof(probes); at++)
        if (http_head_has_path(head, at->path))
            return at->may_be_object && asks_for_more(s3) ? NULL : at;
    return NULL;
}

void s3_probe_respond(struct s3 *s3)
{
    /* The larder command shows this port to a user who has pointed it at the S3 port. */
    http_reply_headerf(s3->req, HEADER_NATIVE_PORT, "%u",
                       (unsigned)http_server_port(s3->worker->server));

    if (s3->probe->needs == PROBE_RUNNING ||
        (s3->probe->needs == PROBE_SERVES_READS && readiness_can_serve(s3->worker->master)))
        http_reply_status(s3->req, ST_OK, NULL);
    else
        readiness_respond(s3->worker->master, s3->req);
    s3_free(s3);
}
