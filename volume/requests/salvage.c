/*
 * Handles a GET with `?salvage=SIZE&md5=MD5`, which *salvages* a corrupt file: it returns intact
 * blocks of the file, even if the file is in the quarantine. Gatherers ask for that as a last
 * resort (common/gather/gatherer.h).
 *
 * SIZE and MD5 describe the intact file. A block is sent only if it matches a checksum that was
 * saved for that size and MD5, so the response never has wrong bytes. A file whose MD5 is pending
 * is identified by `&digest=DIGEST` instead.
 *
 * The request needs a Range. The response is a 206 that begins where that range does, and ends
 * before the first corrupt block, or after at most CHUNK bytes. The server sends a short but
 * complete response instead of breaking off at the corrupt block, because resetting the connection
 * could discard intact blocks that are still in transit. If the first block is corrupt, or if the
 * file has no block checksums, the status is 404.
 *
 * For a vote (common/gather/vote.h), another server adds `&unverified`, and gets the file's bytes
 * as they are.
 */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/memory_budget.h"
#include "common/base/text.h"
#include "common/http/server/http_server.h"
#include "common/protocol/features.h"
#include "common/protocol/headers.h"
#include "volume/objects/check.h"
#include "volume/objects/checksum_file.h"
#include "volume/objects/checksums.h"
#include "volume/requests/flow.h"
#include "volume/requests/response.h"
#include "volume/scrub/quarantine.h"
#include "volume/service.h"

enum { CHUNK = 256 * 1024 };

struct salvage {
    struct flow flow;
    char md5[MD5_HEX + 1];
    char digest[BLOCK_DIGEST_HEX + 1]; /* "" if the request has none. */
    uint64_t size;
    bool verifies; /* False if a server has asked for the bytes as they are. */
    struct store_object object;
    struct response_plan plan;
    char *blocks;    /* The blocks that the response overlaps. */
    size_t capacity; /* Their maximum size. */
    size_t held;     /* The bytes taken from the memory budget. */
};

/* Reads one block. Returns false if it is unreadable, or if it must be verified and does not
 * match. */
static bool read_block(const struct salvage *salvage, int checksums, uint64_t offset, char *to,
                       size_t len)
{
    char page[CHECKSUM_PAGE];
    uint64_t block = offset / CHECKSUM_BLOCK, number = block / CHECKSUM_PAGE_BLOCKS;
    if (check_read(&salvage->flow.op, &salvage->object, offset, to, len) != CHECK_GOOD)
        return false;
    if (!salvage->verifies)
        return true;

    ssize_t got = pread(checksums, page, sizeof page, (off_t)(number * CHECKSUM_PAGE));
    return got == (ssize_t)sizeof page && checksums_page_is_intact(page, number) &&
           checksums_block_matches(page, block, to, len);
}

/* Reads the planned range, and shortens it to the blocks that are intact. */
static enum status read_intact_blocks(struct salvage *salvage, int checksums)
{
    struct response_plan *plan = &salvage->plan;
    uint64_t start = plan->offset - plan->offset % CHECKSUM_BLOCK, at = start;
    uint64_t end = plan->offset + plan->length;
    while (at < end && at - start < salvage->capacity) {
        uint64_t left = salvage->size - at;
        size_t len = left < CHECKSUM_BLOCK ? (size_t)left : CHECKSUM_BLOCK;
        if (!read_block(salvage, checksums, at, salvage->blocks + (at - start), len))
            break;
        at += len;
    }

    if (at == start)
        return ST_NOT_FOUND;
    plan->length = (at < end ? at : end) - plan->offset;
    return ST_OK;
}

static int open_checksums(const struct salvage *salvage, const char *hash)
{
    int checksums = checksum_file_open(&salvage->flow.op, hash, salvage->size);
    if (checksums >= 0)
        return checksums;
    return quarantine_open_checksums(&salvage->flow.op, hash, salvage->size);
}

/* Plans the response, and reads its blocks. A file with a different hash counts as missing, because
 * it belongs to another object, whose headers must not be sent. */
static enum status read_open_file(struct salvage *salvage)
{
    struct store_object *object = &salvage->object;
    char *md5 = object->attributes.md5;
    const char *digest = object->attributes.digest;
    if (md5[0] && strcmp(md5, salvage->md5) != 0)
        return ST_NOT_FOUND;
    if (digest[0] && salvage->digest[0] && strcmp(digest, salvage->digest) != 0)
        return ST_NOT_FOUND;

    memcpy(md5, salvage->md5, sizeof salvage->md5);
    object->size = salvage->size;
    plan_response(&salvage->plan, salvage->flow.req, object);
    if (salvage->plan.status != 206)
        return ST_BAD_REQUEST;

    if (!salvage->verifies)
        return read_intact_blocks(salvage, -1);
    int checksums = open_checksums(salvage, md5);
    if (checksums < 0 && salvage->digest[0])
        checksums = open_checksums(salvage, salvage->digest);
    if (checksums < 0)
        return ST_NOT_FOUND;
    enum status st = read_intact_blocks(salvage, checksums);
    (void)close(checksums);
    return st;
}

/* Opens the file at its normal path, or otherwise in the quarantine, and reads it. Files and their
 * checksums move only into the quarantine, so this order also finds a file that is being moved. */
static void salvage_work(void *arg)
{
    struct salvage *salvage = arg;
    enum status st = store_open(&salvage->flow.op, &salvage->object);
    if (st)
        st = quarantine_open(&salvage->flow.op, &salvage->object);
    if (!st) {
        st = read_open_file(salvage);
        (void)close(salvage->object.fd);
    }
    salvage->flow.result = st;
}

static void salvage_free(void *arg, int)
{
    struct salvage *salvage = arg;
    if (salvage->held)
        memory_budget_release(salvage->flow.service->budget, salvage->held);
    free(salvage->blocks);
    flow_free(&salvage->flow);
}

static void salvage_finish(void *arg)
{
    struct salvage *salvage = arg;
    struct http_request *req = salvage->flow.req;
    const struct response_plan *plan = &salvage->plan;

    if (salvage->flow.result == ST_BAD_REQUEST) {
        http_reply_status(req, ST_BAD_REQUEST,
                          "salvaging needs a GET with the file's size, its MD5 and one range");
    } else if (salvage->flow.result) {
        flow_refuse(req, salvage->flow.result);
    } else {
        response_headers(plan, req, &salvage->object);
        if (salvage->verifies)
            http_reply_header(req, HEADER_VERIFIED, "blocks");
        http_reply_block_eager(req, plan->status, salvage->blocks + plan->offset % CHECKSUM_BLOCK,
                               (size_t)plan->length, salvage_free, salvage);
        return;
    }
    salvage_free(salvage, 0);
}

static enum status prepare(struct salvage *salvage)
{
    struct http_request *req = salvage->flow.req;
    char size[sizeof "18446744073709551615"];
    if (http_request_method(req) != HTTP_GET ||
        flow_query(req, "md5", salvage->md5, sizeof salvage->md5) != MD5_HEX ||
        flow_query(req, SALVAGE_PARAMETER, size, sizeof size) <= 0 ||
        !decimal_parse(size, &salvage->size) || salvage->size > INT64_MAX)
        return ST_BAD_REQUEST;

    if (flow_query(req, "digest", salvage->digest, sizeof salvage->digest) != BLOCK_DIGEST_HEX)
        salvage->digest[0] = '\0';
    salvage->verifies =
        !http_request_has(req, UNVERIFIED_PARAMETER) || !http_request_header(req, HEADER_INTERNAL);

    if (memory_budget_take(salvage->flow.service->budget, CHUNK))
        salvage->held = CHUNK;
    salvage->capacity = salvage->held ? CHUNK : CHECKSUM_BLOCK;
    salvage->blocks = malloc(salvage->capacity);
    if (!salvage->blocks)
        return ST_NO_MEMORY;
    return flow_admit(&salvage->flow, SUBVOLUME_READ, 0);
}

void salvage_start(struct service *service, struct http_request *req, struct path *path)
{
    struct salvage *salvage = flow_new(sizeof *salvage, service, req, path);
    flow_run(&salvage->flow, prepare(salvage), salvage_work, salvage_finish);
}
