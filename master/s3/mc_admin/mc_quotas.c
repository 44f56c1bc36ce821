/* Translates `mc quota`. The S3 endpoint checks the same permissions as for a request with
 * ?quota. */
#include <inttypes.h>

#include "common/base/json_writer.h"
#include "master/buckets/quota.h"
#include "master/s3/buckets/bucket_settings.h"
#include "master/s3/mc_admin/mc_call.h"

/* Writes the document of the quota setting to `call->out`, which mc_call.c then stores. A quota of
 * 0 leaves the document empty, which removes the bucket's quota. */
enum s3_error mc_set_quota(struct mc_call *call)
{
    if (call->body.quota)
        buf_addf(&call->out, "<BucketQuota><Bytes>%" PRIu64 "</Bytes></BucketQuota>",
                 call->body.quota);
    return S3_OK;
}

enum s3_error mc_show_quota(struct mc_call *call)
{
    uint64_t bytes = quota_bytes(s3_settings(call->s3));
    json_begin(&call->out);
    json_put_uint(&call->out, "quota", bytes);
    json_put_uint(&call->out, "size", bytes);
    if (bytes)
        json_put_text(&call->out, "quotatype", "hard");
    json_close_object(&call->out);
    return S3_OK;
}
