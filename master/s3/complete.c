/*
 * CompleteMultipartUpload. The path:
 *   document_read   the client has named the parts
 *   upload_found    the upload is open
 *   parts_fetched   the parts exist, with the ETags and the total size that the client names
 *   check_parts     … and with its checksums; a part is read only if it lacks the checksum needed
 *   locate (pool)   which places have all of them, and the checksum of the whole object
 *   located         a PUT has those volumes join them
 *   joined          … or, where too few can (nginx; parts that have moved), reads them through here
 *   stored          the upload's mark is deleted; expiry.c removes the parts
 *   closed
 *
 * The value says of which upload it is (STORED_MULTIPART). So a Complete that comes again, after a
 * lost answer or a crash, or while the first one is under way, gets the same answer.
 */
#include <stdio.h>
#include <string.h>

#include "common/access/stored_checksum.h"
#include "common/base/log.h"
#include "common/base/pool.h"
#include "common/base/text.h"
#include "common/format/scheme.h"
#include "common/format/stored_headers.h"
#include "master/api/copy_object.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/objects/put.h"
#include "master/objects/reader.h"
#include "master/objects/window.h"
#include "master/s3/buckets.h"
#include "master/s3/checksums.h"
#include "master/s3/document.h"
#include "master/s3/expiry.h"
#include "master/s3/names.h"
#include "master/s3/operations.h"
#include "master/s3/part_sizes.h"
#include "master/s3/s3.h"
#include "master/shards/map/shards.h"

enum {
    LOOKUPS_AT_ONCE = 16,
    PART_MIN = 5 * 1024 * 1024,
    BYTES_MAX = PARTS_MAX * 400 /* of the document; an indented part with a SHA-256 has about 250 */
};

struct part {
    unsigned number;
    char md5[MD5_HEX + 1];
    bool exists, has_size; /* with that MD5; the client has named a size */
    uint64_t size;
    struct checksum_value expected; /* by the client */
    bool verified;                  /* `named` is right */
    struct checksum_value actual;
    size_t record; /* where it begins in `records`; only with shards */
};

struct complete {
    struct s3 *s3;
    struct buf parts;    /* of struct part, as the client names them */
    struct part parsing; /* the one that he is naming */
    bool out_of_order;
    char identity[META_ETAG + UPLOAD_ID]; /* how the value's STORED_MULTIPART begins */
    struct stored upload;
    struct checksum_request request; /* with the upload's algorithm and type once it is found */
    bool type_unknown;               /* the client's checksum may be of either type */
    bool has_size;
    uint64_t size;                  /* x-amz-mp-object-size */
    struct checksum_value checksum; /* of the object */
    struct window lookups;
    struct buf records; /* that were fetched, each with a NUL */
    size_t checked;     /* parts whose checksums are settled */
    struct pool_job job;
    enum status st;              /* of fetching, and of the job */
    struct buf list;             /* of the parts, for volumes */
    struct record locations;     /* the places that have them all */
    struct stored part;          /* that is being looked at, or read */
    size_t next;                 /* of the parts, to be read */
    enum reader_failure failure; /* of the part that was read last */
    struct buf upload_headers, headers;
    struct put_operation put;
};

static void complete_clear(void *state)
{
    struct complete *complete = state;
    reader_free(complete->put.source);
    stored_free(&complete->upload);
    stored_free(&complete->part);
    record_free(&complete->locations);
    buf_free(&complete->parts);
    buf_free(&complete->records);
    buf_free(&complete->list);
    buf_free(&complete->upload_headers);
    buf_free(&complete->headers);
}

static size_t part_count(const struct complete *complete)
{
    return complete->parts.len / sizeof(struct part);
}

static struct part *part_at(const struct complete *complete, size_t i)
{
    return (struct part *)(void *)complete->parts.data + i;
}

/* --- the end --- */

/* Where the mark could not be deleted it expires. */
static void marker_deleted(void *arg, enum status st UNUSED, const char *why UNUSED,
                           const char *md5 UNUSED)
{
    const struct complete *complete = arg;
    struct s3 *s3 = complete->s3;
    struct buf url = BUF_INIT;
    const char *host = s3_header(s3, "Host");
    expiry_upload_ended(s3->worker->master->expiry, &complete->upload.key);
    buf_addf(&url, "%s%s%.*s", url_scheme(), host ? host : "", (int)s3->head->path_len,
             s3->head->path);
    s3_xml_begin(s3, "CompleteMultipartUploadResult");
    s3_xml(s3, "Location", buf_text(&url));
    s3_xml_bucket(s3, "Bucket");
    s3_xml(s3, "Key", s3->key.bytes + s3->bucket_len);
    buf_addf(&s3->xml, "<ETag>\"%.*s\"</ETag>", (int)strcspn(complete->identity, " "),
             complete->identity);
    s3_xml_checksum(s3, &complete->checksum);
    s3_xml_checksum_type(s3, &complete->checksum);
    buf_free(&url);
    s3_answer_change(s3, 200);
}

#define WRONG_SIZE          "x-amz-mp-object-size is not the total size of the parts listed in the request"
#define WRONG_CHECKSUM      "the object made of these parts does not match the request's checksum"
#define WRONG_PART_CHECKSUM "a part does not match the checksum given for it in the request"

static bool matches_request_checksum(const struct complete *complete)
{
    const struct checksum_value *expected = &complete->request.value;
    return !expected->base64[0] || checksum_matches(expected, &complete->checksum);
}

/* The parts may be gone by now, so only the checksums that the object has kept are compared. */
static bool stored_parts_match(const struct complete *complete, struct stored_checksum saved)
{
    struct checksum_value actual;
    for (size_t i = 0; i < part_count(complete) && stored_checksum_next_part(&saved, &actual);
         i++) {
        const struct checksum_value *expected = &part_at(complete, i)->expected;
        if (expected->algorithm == actual.algorithm && !checksum_matches(expected, &actual))
            return false;
    }
    return true;
}

/* A repeated request is checked against the object that the first one stored. */
static void respond_to_retry(struct complete *complete, const struct meta *meta)
{
    const struct stored_checksum saved = stored_checksum_of(meta->fields);
    complete->checksum = saved.value;
    if (complete->has_size && complete->size != meta->size)
        s3_refuse(complete->s3, S3_InvalidRequest, WRONG_SIZE);
    else if (!stored_parts_match(complete, saved))
        s3_refuse(complete->s3, S3_InvalidPart, WRONG_PART_CHECKSUM);
    else if (!matches_request_checksum(complete))
        s3_refuse(
            complete->s3, S3_BadDigest,
            "the upload is already complete, and the object has a different checksum or none");
    else
        s3_edit(complete->s3, &complete->upload.key, NULL, marker_deleted, complete);
}

/* Goes on to the answer where the key has this very value already; or to the shard that can tell.
 */
static bool was_completed(struct complete *complete)
{
    struct s3 *s3 = complete->s3;
    struct stored object = {.key = s3->key};
    size_t len = 0;
    enum status st = stored_read(s3->worker->master, &object);
    const char *joined =
        st ? NULL : stored_headers_find(object.meta.fields, STORED_MULTIPART, &len);
    bool same = joined && !strncmp(joined, complete->identity, strlen(complete->identity));
    if (same)
        respond_to_retry(complete, &object.meta);
    else if (st == ST_WRONG_SHARD)
        s3_follow(s3, &s3->key);
    stored_free(&object);
    return same || st == ST_WRONG_SHARD;
}

static void refuse(struct complete *complete, enum s3_error error, const char *why)
{
    if (!was_completed(complete))
        s3_refuse(complete->s3, error, why);
}

static void refuse_unreadable(struct complete *complete, size_t i)
{
    char why[256];
    bool lost = complete->failure == READER_LOST;
    (void)snprintf(why, sizeof why,
                   lost ? "Part %u has no intact replica: all are missing or corrupt. Upload it "
                          "again, and then complete the upload"
                        : "Part %u cannot be read: " STORED_OUT_OF_REACH ". Or upload it again",
                   part_at(complete, i)->number);
    refuse(complete, lost ? S3_InvalidPart : S3_ServiceUnavailable, why);
}

static void stored(void *arg, enum status st, const char *why, const char *md5 UNUSED)
{
    struct complete *complete = arg;
    if (!st)
        s3_edit(complete->s3, &complete->upload.key, NULL, marker_deleted, complete);
    else if (st == ST_WRONG_SHARD)
        s3_follow(complete->s3, &complete->s3->key);
    else if (complete->failure)
        refuse_unreadable(complete, complete->next - 1);
    else if (!was_completed(complete))
        s3_fail_writing(complete->s3, st, why);
}

/* --- joining --- */

/* ST_CONFLICT: it was sent anew or removed since it was listed. */
static enum status read_part(struct complete *complete, size_t i)
{
    const struct part *part = part_at(complete, i);
    names_part(&complete->part.key, &complete->upload.key, part->number);
    const char *record = buf_text(&complete->records) + part->record;
    stored_free(&complete->part);
    enum status st = *record ? record_decode(&complete->part.rec, record, strlen(record), NULL, 0)
                             : stored_read(complete->s3->worker->master, &complete->part);
    complete->part.meta.size = part->size;
    if (st && st != ST_NO_METADATA)
        return st == ST_NOT_FOUND ? ST_CONFLICT : st;
    return strcmp(complete->part.rec.md5, part->md5) ? ST_CONFLICT : ST_OK;
}

static const struct stored *next_part(void *arg)
{
    struct complete *complete = arg;
    return read_part(complete, complete->next++) ? NULL : &complete->part;
}

static void joined(void *arg, enum status st, const char *why, const char *md5)
{
    struct complete *complete = arg;
    if (st != ST_UNAVAILABLE && st != ST_NO_SPACE) {
        stored(complete, st, why, md5);
    } else if (!was_completed(complete)) {
        log_event(LOG_INFO, "s3", "request=%s event=parts-through-master",
                  http_request_id(complete->s3->req));
        complete->put.parts = NULL;
        s3_edit(complete->s3, &complete->s3->key, &complete->put, stored, complete);
    }
}

static enum status combine_checksums(struct complete *complete, enum checksum_type type)
{
    struct checksum sum;
    enum status st = checksum_begin(&sum, complete->request.value.algorithm);
    for (size_t i = 0; i < part_count(complete) && !st; i++)
        checksum_add_part(&sum, type, &part_at(complete, i)->actual, part_at(complete, i)->size);
    if (!st)
        st = checksum_end(&sum, &complete->checksum);
    checksum_free(&sum);
    return st;
}

static void locate(void *arg)
{
    struct complete *complete = arg;
    const struct record *rec = &complete->part.rec;
    for (size_t i = 0; i < part_count(complete) && !(complete->st = read_part(complete, i)); i++) {
        const char *common[RECORD_COPIES_MAX];
        size_t count = 0;
        for (size_t k = 0; k < rec->place_count; k++)
            if (!i || record_has_place(&complete->locations, rec->places[k]))
                common[count++] = rec->places[k];
        buf_addf(&complete->list, "%s%s ", i ? "\n" : "", rec->md5);
        if ((complete->st =
                 name_path(&complete->list, &complete->part.key, rec->generation, rec->naming)) ||
            (complete->st = record_set_places(&complete->locations, common, count)))
            break;
    }
    if (!complete->st && complete->request.value.algorithm)
        complete->st = combine_checksums(complete, complete->request.type);
    if (!complete->st && complete->type_unknown && !matches_request_checksum(complete))
        complete->st = combine_checksums(complete, CHECKSUM_FULL_OBJECT);
}

static void add_multipart_header(struct complete *complete)
{
    struct buf *lines = &complete->headers;
    buf_addf(lines, STORED_MULTIPART ": %s", complete->identity);
    size_t without_sizes = lines->len, first = 0;
    for (size_t i = 1; i <= part_count(complete); i++) {
        uint64_t size = part_at(complete, first)->size;
        if (i == part_count(complete) || part_at(complete, i)->size != size) {
            buf_addf(lines, JOINED_RUN, i - first, size);
            first = i;
        }
    }
    /* If space is short, the checksum has priority over the sizes. */
    size_t checksum_line =
        complete->checksum.algorithm ? sizeof STORED_CHECKSUM ": CRC64NVME " + CHECKSUM_TEXT : 0;
    if (lines->len + checksum_line >= STORED_HEADERS_MAX)
        buf_truncate(lines, without_sizes);
    buf_addc(lines, '\n');
}

static void add_checksum(struct complete *complete)
{
    struct buf parts = BUF_INIT;
    for (size_t i = 0; i < complete->checksum.parts && parts.len < STORED_HEADERS_MAX; i++)
        buf_addf(&parts, " %s", part_at(complete, i)->actual.base64);
    stored_checksum_add(&complete->headers, &complete->checksum,
                        buf_ok(&parts) ? parts.data : NULL);
    buf_free(&parts);
}

static void add_index_checksum(void *arg, struct buf *lines)
{
    const struct complete *complete = arg;
    stored_checksum_add_to_index(lines, &complete->checksum);
}

static void located(void *arg)
{
    struct complete *complete = arg;
    struct s3 *s3 = complete->s3;
    struct put_operation *put = &complete->put;
    struct reader_spec spec = {.worker = s3->worker,
                               .request = http_request_id(s3->req),
                               .next = next_part,
                               .arg = complete,
                               .failure = &complete->failure};
    if (!complete->st && !matches_request_checksum(complete)) {
        refuse(complete, S3_BadDigest, WRONG_CHECKSUM);
        return;
    }
    for (size_t i = 0; i < part_count(complete); i++)
        spec.length += part_at(complete, i)->size;
    enum status st = copy_object_headers(put, &complete->upload, NULL, &complete->upload_headers);
    buf_adds(&complete->headers, put->fields);
    add_multipart_header(complete);
    add_checksum(complete);
    put->note = add_index_checksum;
    put->fields = complete->headers.data;
    put->parts = complete->list.data;
    put->parts_at = &complete->locations;
    put->source = reader_new(&spec);
    s3_may_take_long(s3);
    if (complete->st || st || !put->source || !buf_ok(&complete->headers))
        stored(complete, complete->st ? complete->st : ST_NO_MEMORY, NULL, "");
    else
        s3_edit(s3, &s3->key, put, joined, complete);
}

/* --- what can be refused --- */

static void check_parts(void *arg, enum status st);

static void compute_checksum(struct complete *complete, enum checksum_algorithm algorithm)
{
    struct s3 *s3 = complete->s3;
    struct part *part = part_at(complete, complete->checked);
    const struct reader_spec spec = {.worker = s3->worker,
                                     .request = http_request_id(s3->req),
                                     .value = &complete->part,
                                     .length = part->size,
                                     .failure = &complete->failure};
    enum status st = read_part(complete, complete->checked);
    s3_may_take_long(s3);
    if (st)
        refuse(complete, s3_error_of(st), NULL);
    else
        s3_compute_checksum(&spec, algorithm, &part->actual, check_parts, complete);
}

/* Verifies the checksum that the client names for each part, and leaves each part with one in the
 * object's algorithm. As a rule both are the checksum that came with UploadPart. */
static void check_parts(void *arg, enum status st)
{
    struct complete *complete = arg;
    const struct worker *worker = complete->s3->worker;
    enum checksum_algorithm algorithm = complete->request.value.algorithm;
    if (st) {
        if (complete->failure)
            refuse_unreadable(complete, complete->checked);
        else
            refuse(complete, s3_error_of(st), NULL);
        return;
    }
    for (; complete->checked < part_count(complete); complete->checked++) {
        struct part *part = part_at(complete, complete->checked);
        if (part->expected.algorithm && part->expected.algorithm == part->actual.algorithm) {
            if (!checksum_matches(&part->expected, &part->actual)) {
                refuse(complete, S3_InvalidPart, WRONG_PART_CHECKSUM);
                return;
            }
            part->verified = true;
        }
        enum checksum_algorithm needed =
            part->expected.algorithm && !part->verified ? part->expected.algorithm : algorithm;
        if (needed && needed != part->actual.algorithm) {
            compute_checksum(complete, needed);
            return;
        }
    }
    complete->job =
        (struct pool_job){.run = locate, .done = located, .arg = complete, .loop = worker->loop};
    pool_continue(worker->master->pool, &complete->job);
}

static bool find_part(void *arg, size_t i)
{
    struct complete *complete = arg;
    struct key key;
    names_part(&key, &complete->upload.key, part_at(complete, i)->number);
    return window_find(&complete->lookups, i, &key);
}

static void part_found(void *arg, size_t i, const struct stored *found)
{
    struct complete *complete = arg;
    struct part *part = part_at(complete, i);
    const struct checksum_value checksum = stored_checksum_of(found->meta.fields).value;
    part->exists = part->md5[0] && !strcmp(part->md5, found->rec.md5) &&
                   (!part->has_size || part->size == found->meta.size);
    part->size = found->meta.size;
    if (checksum.base64[0])
        part->actual = checksum;
    part->record = complete->records.len;
    if (shards_active(complete->s3->worker->master->shards) &&
        !record_encode(&found->rec, &found->key, &complete->records))
        complete->st = ST_CONFLICT;
    buf_addc(&complete->records, 0);
}

static void parts_fetched(void *arg, enum status st)
{
    struct complete *complete = arg;
    enum s3_error error = S3_OK;
    uint64_t size = 0;
    if (!st)
        st = buf_ok(&complete->records) ? complete->st : ST_NO_MEMORY;
    for (size_t i = 0; i < part_count(complete) && error != S3_InvalidPart; i++) {
        const struct part *part = part_at(complete, i);
        size += part->size;
        if (!part->exists)
            error = S3_InvalidPart;
        else if (part->size < PART_MIN && i + 1 < part_count(complete))
            error = S3_EntityTooSmall;
    }
    if (st || error)
        refuse(complete, st ? s3_error_of(st) : error, NULL);
    else if (complete->has_size && complete->size != size)
        refuse(complete, S3_InvalidRequest, WRONG_SIZE);
    else
        check_parts(complete, ST_OK);
}

/* Returns the algorithm if the client names a checksum of the same one for every part. */
static enum checksum_algorithm algorithm_of_parts(const struct complete *complete)
{
    enum checksum_algorithm algorithm = part_at(complete, 0)->expected.algorithm;
    for (size_t i = 1; i < part_count(complete); i++)
        if (part_at(complete, i)->expected.algorithm != algorithm)
            return CHECKSUM_NONE;
    return algorithm;
}

/* Settles the algorithm and the type of the object's checksum from what this request and
 * CreateMultipartUpload have said. Returns NULL, or why they do not fit together. */
static const char *choose_checksum(struct complete *complete)
{
    const struct stored_checksum upload = stored_checksum_of(complete->upload.meta.fields);
    struct checksum_request *request = &complete->request;
    struct checksum_value *expected = &request->value;
    if (expected->algorithm && upload.value.algorithm &&
        expected->algorithm != upload.value.algorithm)
        return "the upload was created with a different checksum algorithm; use the same one in "
               "both requests";
    if (request->type && upload.type && request->type != upload.type)
        return "the upload was created with a different x-amz-checksum-type; use the same one in "
               "both requests";
    if (!expected->algorithm)
        expected->algorithm =
            upload.value.algorithm ? upload.value.algorithm : algorithm_of_parts(complete);
    if (!request->type)
        request->type = upload.type;
    if (!request->type && expected->base64[0]) {
        request->type = CHECKSUM_COMPOSITE;
        complete->type_unknown = checksum_is_crc(expected->algorithm) && !expected->parts;
    }
    request->type = checksum_type_for(expected->algorithm, request->type);
    if (expected->algorithm && request->type == CHECKSUM_FULL_OBJECT &&
        !checksum_is_crc(expected->algorithm))
        return S3_FULL_OBJECT_NEEDS_CRC;
    return NULL;
}

static void upload_found(void *arg, enum status st)
{
    struct complete *complete = arg;
    const char *why = st ? NULL : choose_checksum(complete);
    complete->lookups = (struct window){.worker = complete->s3->worker,
                                        .width = LOOKUPS_AT_ONCE,
                                        .count = part_count(complete),
                                        .start = find_part,
                                        .found = part_found,
                                        .done = parts_fetched,
                                        .arg = complete};
    if (st)
        refuse(complete, st == ST_NOT_FOUND ? S3_NoSuchUpload : s3_error_of(st), NULL);
    else if (why)
        refuse(complete, S3_InvalidRequest, why);
    else
        window_start(&complete->lookups);
}

/* The MD5 of the parts' MD5s, and their number. */
static enum status compute_etag(struct complete *complete)
{
    const struct key *upload = &complete->upload.key;
    unsigned char digest[MD5_SIZE];
    char hex[MD5_HEX + 1];
    struct md5 *etag = md5_new();
    if (!etag)
        return ST_NO_MEMORY;
    for (size_t i = 0; i < part_count(complete); i++) {
        const char *md5 = part_at(complete, i)->md5;
        for (size_t k = 0; k < MD5_SIZE; k++)
            digest[k] = (unsigned char)(hex_value(md5[2 * k]) * 16 + hex_value(md5[2 * k + 1]));
        md5_update(etag, digest, MD5_SIZE);
    }
    enum status st = md5_finish(etag, digest);
    md5_free(etag);
    if (st)
        return st;
    md5_hex(digest, hex);
    (void)snprintf(complete->identity, sizeof complete->identity, "%s-%u %.*s", hex,
                   (uint16_t)part_count(complete), UPLOAD_ID,
                   upload->bytes + upload->len - UPLOAD_ID);
    return ST_OK;
}

static void document_read(void *state)
{
    struct complete *complete = state;
    enum status st = compute_etag(complete);
    if (st)
        s3_fail(complete->s3, st, NULL);
    else if (!part_count(complete) || complete->out_of_order)
        s3_refuse(complete->s3, complete->out_of_order ? S3_InvalidPartOrder : S3_MalformedXML,
                  NULL);
    else if (!was_completed(complete))
        stored_find(complete->s3->worker, &complete->upload, upload_found, complete);
}

/* Of a part that is named twice in a row the later counts, as of one that was sent twice. */
static bool add_part(struct complete *complete)
{
    size_t count = part_count(complete);
    unsigned before = count ? part_at(complete, count - 1)->number : 0;
    complete->out_of_order |= complete->parsing.number < before;
    if (count && complete->parsing.number == before)
        buf_truncate(&complete->parts, --count * sizeof(struct part));
    buf_add(&complete->parts, &complete->parsing, sizeof complete->parsing);
    complete->parsing = (struct part){0};
    return count < PARTS_MAX && buf_ok(&complete->parts);
}

/* Some clients send an empty element for each algorithm that they do not use. */
static bool set_checksum(struct part *part, const char *algorithm_name, const char *text)
{
    enum checksum_algorithm algorithm = checksum_named(algorithm_name, strlen(algorithm_name));
    text += strspn(text, " \t\r\n");
    if (!*text)
        return true;
    if (part->expected.algorithm)
        return false;
    /* A malformed checksum stays empty, so it matches no part. */
    if (!checksum_parse(&part->expected, algorithm, text, strcspn(text, " \t\r\n")))
        part->expected.algorithm = algorithm;
    return algorithm != CHECKSUM_NONE;
}

static bool parse_element(void *state, const char *name, const char *text)
{
    struct complete *complete = state;
    struct part *part = &complete->parsing;
    char word[MD5_HEX + 2] = "";
    uint64_t number = 0;
    (void)sscanf(text + strspn(text, "\" \t\n"), "%33[^\" \t\n]", word);
    if (!strncmp(name, "Checksum", strlen("Checksum")))
        return set_checksum(part, name + strlen("Checksum"), text);
    if (!strcmp(name, "ETag") && md5_parse(word, part->md5))
        part->md5[0] = 0;
    if (!strcmp(name, "PartNumber") && input_is_number(word, &number) && number <= PARTS_MAX)
        part->number = (unsigned)number;
    if (!strcmp(name, "Size")) /* Clients that repeat ListParts' elements may leave it at 0. */
        part->has_size = input_is_number(word, &part->size) && part->size;
    return strcmp(name, "Part") != 0 || add_part(complete);
}

void s3_complete_upload(struct s3 *s3)
{
    static const char *const elements[] = {"Part",
                                           "Part/PartNumber",
                                           "Part/ETag",
                                           "Part/Size",
                                           "Part/LastModified",
                                           "Part/ChecksumCRC32",
                                           "Part/ChecksumCRC32C",
                                           "Part/ChecksumCRC64NVME",
                                           "Part/ChecksumSHA1",
                                           "Part/ChecksumSHA256",
                                           NULL};
    static const struct s3_document document = {
        .expected = "the body must list 1 to 10000 <Part>s, each with <PartNumber>, <ETag> and at "
                    "most one checksum (CRC32, CRC32C, CRC64NVME, SHA1 or SHA256)",
        .elements = elements,
        .bytes_max = BYTES_MAX,
        .kept = true,
        .element = parse_element,
        .read = document_read};
    const char *size = s3_header(s3, "x-amz-mp-object-size");
    struct complete *complete = s3_state(s3, sizeof *complete, complete_clear);
    if (!complete)
        return;
    complete->has_size = size && *size;
    if (!s3_name_upload(s3, &complete->upload.key))
        s3_refuse(s3, S3_NoSuchUpload, NULL);
    else if (complete->has_size && !input_is_number(size, &complete->size))
        s3_refuse(s3, S3_InvalidArgument, "x-amz-mp-object-size must be a number of bytes");
    else if (s3_read_checksum(s3, &complete->request))
        s3_read_document(s3, &document);
}
