/*
 * CompleteMultipartUpload. The path:
 *   document_read   the client has named the parts
 *   upload_found    the upload is open
 *   parts_listed    they are there, and what he says
 *   gather          where there are shards: their records are fetched
 *   locate (pool)   which places have all of them
 *   located         a PUT has those volumes join them
 *   joined          … or, where too few can (nginx; parts that have moved), reads them through here
 *   stored          the upload's mark is deleted; expiry.c removes the parts
 *   closed
 *
 * The value says of which upload it is (KEPT_JOINED). So a Complete that comes again, after a lost
 * answer or a crash, or while the first one is under way, gets the same answer.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/text.h"
#include "common/format/kept_fields.h"
#include "common/format/scheme.h"
#include "master/context.h"
#include "master/copies/stored.h"
#include "master/requests/catalog.h"
#include "master/requests/duplicate.h"
#include "master/requests/input.h"
#include "master/requests/put.h"
#include "master/requests/reader.h"
#include "master/s3/document.h"
#include "master/s3/expiry.h"
#include "master/s3/joined.h"
#include "master/s3/names.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"
#include "master/shards/map/shards.h"

enum { PART_MIN = 5 * 1024 * 1024, ASKED_AT_ONCE = 16 };

struct part {
    unsigned number;
    char md5[MD5_HEX + 1];
    uint64_t size;
    size_t record; /* where it begins in `records` */
};

struct complete {
    struct s3 *s3;
    struct buf parts;  /* of struct part, as the client names them */
    struct part named; /* the one that he is naming */
    bool disordered;
    char joined[META_ETAG + UPLOAD_ID]; /* how the value's KEPT_JOINED begins */
    struct stored upload;
    struct catalog page;
    struct buf records; /* that were gathered, each with a NUL */
    size_t asked, asking;
    struct loop_later turn;
    struct pool_job job;
    enum status st;     /* of gathering, and of the job */
    struct buf list;    /* of the parts, for volumes */
    struct record at;   /* the places that have them all */
    struct stored part; /* that is being looked at, or read */
    size_t next;        /* of the parts, to be read */
    struct buf kept, fields;
    struct put_order put;
};

static void complete_clear(void *state)
{
    struct complete *complete = state;
    reader_free(complete->put.source);
    catalog_free(&complete->page);
    stored_free(&complete->upload);
    stored_free(&complete->part);
    record_free(&complete->at);
    buf_free(&complete->parts);
    buf_free(&complete->records);
    buf_free(&complete->list);
    buf_free(&complete->kept);
    buf_free(&complete->fields);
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
static void closed(void *arg, enum status st UNUSED, const char *why UNUSED, const char *md5 UNUSED)
{
    const struct complete *complete = arg;
    struct s3 *s3 = complete->s3;
    struct buf url = BUF_INIT;
    const char *host = s3_field(s3, "Host");
    expiry_wake(s3->worker->master->expiry);
    buf_addf(&url, "%s%s%.*s", url_scheme(), host ? host : "", (int)s3->head->path_len,
             s3->head->path);
    s3_xml_begin(s3, "CompleteMultipartUploadResult");
    s3_xml(s3, "Location", buf_text(&url));
    s3_xml_bucket(s3, "Bucket");
    s3_xml(s3, "Key", s3->key.bytes + s3->bucket_len);
    buf_addf(&s3->xml, "<ETag>\"%.*s\"</ETag>", (int)strcspn(complete->joined, " "),
             complete->joined);
    buf_free(&url);
    s3_answer(s3, 200);
}

/* Goes on to the answer where the key has this very value already; or to the shard that can tell.
 */
static bool was_completed(struct complete *complete)
{
    struct s3 *s3 = complete->s3;
    struct stored value = {.key = s3->key};
    size_t len = 0;
    enum status st = stored_read(s3->worker->master, &value);
    const char *joined = st ? NULL : kept_fields_find(value.meta.fields, KEPT_JOINED, &len);
    bool same = joined && !strncmp(joined, complete->joined, strlen(complete->joined));
    stored_free(&value);
    if (same)
        s3_edit(s3, &complete->upload.key, NULL, closed, complete);
    else if (st == ST_SHARD)
        s3_follow(s3, &s3->key);
    return same || st == ST_SHARD;
}

static void stored(void *arg, enum status st, const char *why, const char *md5 UNUSED)
{
    struct complete *complete = arg;
    if (!st)
        s3_edit(complete->s3, &complete->upload.key, NULL, closed, complete);
    else if (st == ST_SHARD)
        s3_follow(complete->s3, &complete->s3->key);
    else if (!was_completed(complete))
        s3_fail_writing(complete->s3, st, why);
}

static void refuse(struct complete *complete, enum s3_error error)
{
    if (!was_completed(complete))
        s3_refuse(complete->s3, error, NULL);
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
    if (st && st != ST_UNKNOWN)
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

static void locate(void *arg)
{
    struct complete *complete = arg;
    const struct record *rec = &complete->part.rec;
    for (size_t i = 0; i < part_count(complete) && !(complete->st = read_part(complete, i)); i++) {
        const char *common[RECORD_COPIES_MAX];
        size_t count = 0;
        for (size_t k = 0; k < rec->place_count; k++)
            if (!i || record_has_place(&complete->at, rec->places[k]))
                common[count++] = rec->places[k];
        buf_addf(&complete->list, "%s%s ", i ? "\n" : "", rec->md5);
        if ((complete->st =
                 name_path(&complete->list, &complete->part.key, rec->generation, rec->naming)) ||
            (complete->st = record_set_places(&complete->at, common, count)))
            break;
    }
}

static void add_joined(struct complete *complete)
{
    struct buf *lines = &complete->fields;
    buf_addf(lines, KEPT_JOINED ": %s", complete->joined);
    size_t without_sizes = lines->len, first = 0;
    for (size_t i = 1; i <= part_count(complete); i++) {
        uint64_t size = part_at(complete, first)->size;
        if (i == part_count(complete) || part_at(complete, i)->size != size) {
            buf_addf(lines, JOINED_RUN, i - first, size);
            first = i;
        }
    }
    if (lines->len >= KEPT_FIELDS_MAX)
        buf_truncate(lines, without_sizes);
    buf_addc(lines, '\n');
}

static void located(void *arg)
{
    struct complete *complete = arg;
    struct s3 *s3 = complete->s3;
    struct put_order *put = &complete->put;
    struct reader_spec spec = {.worker = s3->worker,
                               .request = http_request_id(s3->req),
                               .next = next_part,
                               .arg = complete};
    for (size_t i = 0; i < part_count(complete); i++)
        spec.length += part_at(complete, i)->size;
    enum status st = duplicate_fields(put, &complete->upload, &complete->kept);
    buf_adds(&complete->fields, put->fields);
    add_joined(complete);
    put->fields = complete->fields.data;
    put->parts = complete->list.data;
    put->parts_at = &complete->at;
    put->source = reader_new(&spec);
    s3_may_take_long(s3);
    if (complete->st || st || !put->source || !buf_ok(&complete->fields))
        stored(complete, complete->st ? complete->st : ST_NO_MEMORY, NULL, "");
    else
        s3_edit(s3, &s3->key, put, joined, complete);
}

/* --- parts on any shard --- */

struct question {
    struct complete *complete;
    struct part *part;
    struct stored value;
};

static void gathered(void *arg, enum status st)
{
    struct question *question = arg;
    struct complete *complete = question->complete;
    question->part->record = complete->records.len;
    if (st || !record_encode(&question->value.rec, &question->value.key, &complete->records))
        complete->st = st && st != ST_NOT_FOUND ? st : ST_CONFLICT;
    buf_addc(&complete->records, 0);
    stored_free(&question->value);
    free(question);
    complete->asking--;
    loop_later(complete->s3->worker->loop, &complete->turn);
}

static void gather(void *arg)
{
    struct complete *complete = arg;
    struct worker *worker = complete->s3->worker;
    for (size_t n = complete->asking; !complete->st && complete->asked < part_count(complete);
         n++) {
        if (n == ASKED_AT_ONCE)
            return;
        struct question *question = calloc(1, sizeof *question);
        if (!question) {
            complete->st = ST_NO_MEMORY;
            break;
        }
        question->complete = complete;
        question->part = part_at(complete, complete->asked++);
        names_part(&question->value.key, &complete->upload.key, question->part->number);
        complete->asking++;
        stored_find(worker, &question->value, gathered, question);
    }
    if (complete->asking)
        return;
    loop_later_clear(worker->loop, &complete->turn);
    if (complete->st || !buf_ok(&complete->records))
        refuse(complete, s3_error_of(complete->st ? complete->st : ST_NO_MEMORY));
    else
        pool_continue(worker->master->pool, &complete->job);
}

/* --- what can be refused --- */

static enum s3_error compare_parts(const struct complete *complete)
{
    const struct catalog_entry *at = complete->page.entries, *end = at + complete->page.count;
    enum s3_error error = S3_OK;
    for (size_t i = 0; i < part_count(complete); i++) {
        struct part *part = part_at(complete, i);
        while (at < end && names_number(at->key, at->len) != part->number)
            at++;
        if (at == end || at->kind != CATALOG_VALUE || !part->md5[0] ||
            strcmp(at->md5, part->md5) != 0)
            return S3_InvalidPart;
        part->size = at->size;
        if (part->size < PART_MIN && i + 1 < part_count(complete))
            error = S3_EntityTooSmall;
    }
    return error;
}

static void parts_listed(void *arg, enum status st)
{
    struct complete *complete = arg;
    const struct worker *worker = complete->s3->worker;
    enum s3_error error = st ? s3_error_of(st) : compare_parts(complete);
    catalog_free(&complete->page);
    complete->job =
        (struct pool_job){.run = locate, .done = located, .arg = complete, .loop = worker->loop};
    complete->turn = (struct loop_later){.fn = gather, .arg = complete};
    if (error)
        refuse(complete, error);
    else if (shards_active(worker->master->shards))
        gather(complete);
    else
        pool_continue(worker->master->pool, &complete->job);
}

static void upload_found(void *arg, enum status st)
{
    struct complete *complete = arg;
    if (st) {
        refuse(complete, st == ST_NOT_FOUND ? S3_NoSuchUpload : s3_error_of(st));
        return;
    }
    s3_want_parts(&complete->page, &complete->upload.key, 0);
    complete->page.limit = PARTS_MAX;
    catalog_start(&complete->page, complete->s3->worker, parts_listed, complete);
}

/* The MD5 of the parts' MD5s, and their number. */
static enum status name_value(struct complete *complete)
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
    (void)snprintf(complete->joined, sizeof complete->joined, "%s-%u %.*s", hex,
                   (uint16_t)part_count(complete), UPLOAD_ID,
                   upload->bytes + upload->len - UPLOAD_ID);
    return ST_OK;
}

static void document_read(void *state)
{
    struct complete *complete = state;
    enum status st = name_value(complete);
    if (st)
        s3_fail(complete->s3, st, NULL);
    else if (!part_count(complete) || complete->disordered)
        s3_refuse(complete->s3, complete->disordered ? S3_InvalidPartOrder : S3_MalformedXML, NULL);
    else if (!was_completed(complete))
        stored_find(complete->s3->worker, &complete->upload, upload_found, complete);
}

/* Of a part that is named twice in a row the later counts, as of one that was sent twice. */
static bool take_part(struct complete *complete)
{
    size_t count = part_count(complete);
    unsigned before = count ? part_at(complete, count - 1)->number : 0;
    complete->disordered |= complete->named.number < before;
    if (count && complete->named.number == before)
        buf_truncate(&complete->parts, --count * sizeof(struct part));
    buf_add(&complete->parts, &complete->named, sizeof complete->named);
    complete->named = (struct part){0};
    return count < PARTS_MAX && buf_ok(&complete->parts);
}

static bool element(void *state, const char *name, const char *text)
{
    struct complete *complete = state;
    char word[MD5_HEX + 2] = "";
    uint64_t number = 0;
    (void)sscanf(text + strspn(text, "\" \t\n"), "%33[^\" \t\n]", word);
    if (!strcmp(name, "ETag") && md5_parse(word, complete->named.md5))
        complete->named.md5[0] = 0;
    if (!strcmp(name, "PartNumber") && input_is_number(word, &number) && number <= PARTS_MAX)
        complete->named.number = (unsigned)number;
    return strcmp(name, "Part") != 0 || take_part(complete);
}

void s3_complete_upload(struct s3 *s3)
{
    static const struct s3_document document = {
        .expected = "the body must name 1 to 10000 <Part>s, each with <PartNumber> and <ETag>",
        .kept = true,
        .element = element,
        .read = document_read};
    struct complete *complete = s3_state(s3, sizeof *complete, complete_clear);
    if (complete && !s3_name_upload(s3, &complete->upload.key))
        s3_refuse(s3, S3_NoSuchUpload, NULL);
    else if (complete)
        s3_read_document(s3, &document);
}
