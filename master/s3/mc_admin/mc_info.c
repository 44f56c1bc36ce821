/* Translates `mc admin info`, with which scripts wait for a store. The response describes only the
 * master that sends it, because MinIO's pools and erasure sets have no counterpart in larder. */
#include "common/base/json_writer.h"
#include "common/base/loop.h"
#include "common/base/version.h"
#include "master/context.h"
#include "master/http/readiness.h"
#include "master/s3/mc_admin/mc_call.h"
#include "master/s3/s3.h"

enum s3_error mc_show_server(struct mc_call *call)
{
    struct master *master = call->s3->worker->master;
    struct buf *out = &call->out;
    const char *host = s3_header(call->s3, "Host");
    if (!readiness_can_serve(master))
        return mc_refusal(
            call, S3_ServiceUnavailable,
            "The store is not ready. Try again, or run 'larder status' for the cause");

    json_begin(out);
    json_put_text(out, "mode", "online");
    json_put_raw(out, "backend", "{\"backendType\":\"FS\"}"); /* mc then expects no drives. */

    json_open_array(out, "servers");
    json_open_object(out, NULL);
    json_put_text(out, "state", "online");
    json_put_text(out, "endpoint", host ? host : "");
    json_put_uint(out, "uptime", (loop_now_ms() - master->started_ms) / 1000);
    json_put_text(out, "version", "larder " LARDER_VERSION);
    json_close_object(out);
    json_close_array(out);
    json_close_object(out);
    return S3_OK;
}
