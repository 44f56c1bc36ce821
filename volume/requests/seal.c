/*
 * Handles POST with Larder-Manifest, which seals a fragment (volume/objects/fragment_file.h). The
 * response is 204 once the seal is durable, and the request may be repeated. It is 404 if there is
 * no such file, 422 if the file does not match the manifest, 409 if it has another seal, and 431 if
 * its attributes have no space for the manifest.
 */
#include <string.h>

#include "common/http/server/http_server.h"
#include "common/protocol/headers.h"
#include "volume/objects/fragment_file.h"
#include "volume/requests/flow.h"

struct seal_request {
    struct flow flow;
    const char *manifest; /* Points into the request. */
};

static void seal_work(void *arg)
{
    struct seal_request *seal = arg;
    seal->flow.result = fragment_file_seal(&seal->flow.op, seal->manifest);
}

static const char *explain(enum status st)
{
    if (st == ST_BAD_REQUEST)
        return "a seal needs the path of a fragment and a valid manifest";
    if (st == ST_DIGEST)
        return "the fragment does not match the manifest";
    if (st == ST_CONFLICT)
        return "the fragment is sealed with another manifest";
    if (st == ST_METADATA_TOO_LARGE)
        return "the fragment's attributes have no room for the manifest";
    return NULL;
}

static void seal_finish(void *arg)
{
    struct flow *flow = arg;
    if (explain(flow->result))
        http_reply_status(flow->req, flow->result, explain(flow->result));
    else if (flow->result)
        flow_refuse(flow->req, flow->result);
    else
        http_reply(flow->req, 204, NULL, 0);
    flow_free(flow);
}

void seal_start(struct service *service, struct http_request *req, struct path *path)
{
    struct manifest manifest;
    struct seal_request *seal = flow_new(sizeof *seal, service, req, path);
    seal->manifest = http_request_header(req, HEADER_MANIFEST);
    bool is_valid = !path->directory && label_is_fragment(path_label(path->file)) &&
                    manifest_parse(seal->manifest, strlen(seal->manifest), &manifest);
    enum status st = is_valid ? flow_admit(&seal->flow, SUBVOLUME_DELETE, 0) : ST_BAD_REQUEST;
    flow_run(&seal->flow, st, seal_work, seal_finish);
}
