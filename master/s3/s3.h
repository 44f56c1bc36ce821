/* A request of S3 from its head to its answer: what it asks, and how it is answered. */
#ifndef LARDER_MASTER_S3_H
#define LARDER_MASTER_S3_H

#include <stdbool.h>
#include <stdint.h>

#include "common/access/credentials.h"
#include "common/access/signature.h"
#include "common/base/buf.h"
#include "common/format/key.h"
#include "common/format/meta.h"
#include "common/http/http_request.h"
#include "master/cluster/cluster.h"
#include "master/objects/edit.h"
#include "master/s3/errors.h"

#define S3_DECLARATION "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"

struct s3 {
    struct worker *worker;
    struct http_request *req;
    const struct http_head *sent; /* the request as the client sent and signed it */
    const struct http_head *head; /* the same with the headers from its query, for operations */
    struct http_head *unwrapped;  /* owns `sent` if another master has forwarded the request */
    struct http_head *merged;     /* owns `head` if it differs from `sent` */
    unsigned hops;                /* masters of a store with shards that have passed it on */
    char host_bucket[KEY_BUCKET_MAX + 1]; /* where the host names it; else "" */
    struct signer signer;
    struct key key;       /* "/BUCKET/NAME"; of a bucket "/BUCKET/" */
    size_t bucket_len;    /* of "/BUCKET/"; 0: it names none */
    bool bucket_unmarked; /* the bucket exists only through its keys; see buckets.h */
    const struct s3_operation *operation;
    struct read_index_wait wait;
    struct payload *payload;                      /* its body, once that is wanted */
    struct buf document;                          /* that body, where it is kept for s3_follow() */
    char match[META_ETAG], none_match[META_ETAG]; /* room for s3_quoted() */
    void *state;                                  /* the operation's */
    void (*clear)(void *state);
    /* The message and the callbacks for a step that waits for the next loop iteration. */
    struct loop_message message;
    void (*upload_found)(void *s3, enum status st);
    edit_done *edit_done;
    void *edit_arg;
    enum status edit_error;
    /* The answer: */
    int status; /* The status to send once the bucket marker is written. */
    struct buf xml;
    const char *root;                /* the element that is still to be closed */
    struct loop_timer *timer;        /* s3_may_take_long()'s: */
    bool started, sending, answered; /* the 200 has left; a blank is leaving; the rest waits */
};

/* NULL: no memory, which was answered. */
struct s3 *s3_new(struct worker *worker, struct http_request *req) MUST_CHECK;
/* `size` zeroed bytes for the operation's struct, whose first member is set to `s3`. They are freed
 * with the request or by the next call, after `clear` (may be NULL). NULL: no memory, which was
 * answered. */
void *s3_state(struct s3 *s3, size_t size, void (*clear)(void *state)) MUST_CHECK;
/* For a request that was answered by other means than those below. */
void s3_free(struct s3 *s3);

/* --- What it asks --- */

/* Reads "/BUCKET[/NAME]", percent-encoded. */
enum s3_error s3_read_path(struct key *key, size_t *bucket_len, const char *path,
                           size_t len) MUST_CHECK;
/* Returns whether the method is GET or HEAD. */
bool s3_reads(const struct s3 *s3);
const char *s3_header(const struct s3 *s3, const char *name);
/* Returns whether the request has a header that makes a change conditional. */
bool s3_is_conditional(const struct s3 *s3);
/* Whether the query has a parameter. Appends its value; false: that is malformed. */
bool s3_has(const struct s3 *s3, const char *name);
bool s3_text(const struct s3 *s3, const char *name, struct buf *out) MUST_CHECK;
/* Entity tags as HTTP wants them: S3 takes one without its quotes, too. NULL stays NULL. */
const char *s3_quoted(const char *tags, char buffer[META_ETAG]);
bool s3_may(const struct s3 *s3, enum right right, const struct key *key);

/* --- Elements of the answer --- */

void s3_xml_begin(struct s3 *s3, const char *root);
void s3_xml(struct s3 *s3, const char *name, const char *text);
void s3_xml_bytes(struct s3 *s3, const char *name, const char *text, size_t len, bool as_url);
void s3_xml_number(struct s3 *s3, const char *name, uint64_t number);
void s3_xml_time(struct s3 *s3, const char *name, uint64_t ms);
void s3_xml_bucket(struct s3 *s3, const char *name);
/* Who asks: he counts as the owner of all that he sees. Without a name: no element around it. */
void s3_xml_account(struct s3 *s3, const char *name);

/* Where the answer is long in coming the client gets a 200 and blanks, so that he waits. */
void s3_may_take_long(struct s3 *s3);

/* --- The end: `s3` and its state are gone afterwards. `why` may be NULL. --- */

void s3_answer(struct s3 *s3, int status);
void s3_refuse(struct s3 *s3, enum s3_error error, const char *why);
void s3_fail(struct s3 *s3, enum status st, const char *why);
/* Returns true if `st` is ST_OK. Otherwise calls s3_fail() and returns false. */
bool s3_check(struct s3 *s3, enum status st, const char *why) MUST_CHECK;

#endif
