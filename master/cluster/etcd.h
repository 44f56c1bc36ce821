/*
 * A blocking client of etcd's JSON gateway. One client a thread. Every request has a deadline;
 * where an endpoint does not answer, the next one is asked from then on.
 */
#ifndef LARDER_MASTER_ETCD_H
#define LARDER_MASTER_ETCD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"
#include "common/format/etcd_answer.h"

struct etcd;

/* Each endpoint is a URL without a trailing slash. The strings must outlive the client.
 * NULL: no memory. */
struct etcd *etcd_new(char *const *endpoints, size_t count) MUST_CHECK;
void etcd_free(struct etcd *etcd);
/* From any thread: what is asked at the moment, and from now on, is given up at once
 * (ST_OUTCOME_UNKNOWN; a read is ST_UNAVAILABLE), until the client's own thread resumes, for a last
 * word. */
void etcd_interrupt(struct etcd *etcd);
void etcd_resume(struct etcd *etcd);

/* What keeps the masters from their etcd at the moment, as a sentence for people: which address
 * does not answer, why, and what to do where that is known. False, and "": nothing. Of all clients
 * of this process, for any thread. It is logged when it begins and when it ends. */
enum { ETCD_TROUBLE_MAX = 480 };
bool etcd_trouble(char text[ETCD_TROUBLE_MAX]);

/* Records whether etcd has lost the log that this master was following. While it has,
 * etcd_trouble() returns ETCD_EMPTIED. */
#define ETCD_EMPTIED "etcd no longer has the log of this store, so it was emptied or replaced"
#define ETCD_EMPTIED_ADVICE                                                                        \
    "Start a new log from the most recent index, as larder-cluster(7) describes"
void etcd_note_emptied(bool emptied);
/* Returns true if etcd responds but has lost that log. */
bool etcd_is_emptied(void);

/*
 * All requests take `ms` milliseconds at most, and return
 *   ST_OK           it was done
 *   ST_UNAVAILABLE  it was not done: nobody took it
 *   ST_OUTCOME_UNKNOWN      it may have been done, now or later: no answer, or one that does not
 * tell ST_NO_SPACE     it was not done: etcd is out of space ST_NOT_FOUND    it was not done: there
 * is no such lease ST_PEER         it was not done: refused for another reason A change is sent
 * once, but for endpoints that do not take it.
 */

/* The answer to the last request, valid until the next one; where that was not ST_OK `message` has
 * the reason. */
const struct etcd_answer *etcd_last(const struct etcd *etcd);

struct etcd_range {
    const char *key;
    const char *end;  /* behind the last key; NULL: this key only */
    unsigned limit;   /* 0: all */
    bool local;       /* from what the asked etcd has itself ("serializable"): may be old */
    int64_t revision; /* as it was at this one; 0: as it is */
};

/* etcd above its quota answers this and etcd_delete(), but refuses every transaction (3.4 before
 * 3.4.20, 3.5 before 3.5.7; later ones those that write). The answer's revision is the one that was
 * read, if the range named none. Never ST_OUTCOME_UNKNOWN: a read is simply sent to the next
 * endpoint. */
enum status etcd_range(struct etcd *etcd, const struct etcd_range *range, unsigned ms) MUST_CHECK;
/* Deletes a key, or with `end` all from `key` up to it. */
enum status etcd_delete(struct etcd *etcd, const char *key, const char *end,
                        unsigned ms) MUST_CHECK;

struct etcd_compare {
    const char *key;
    enum { ETCD_VALUE, ETCD_CREATED, ETCD_LEASE } test;
    const char *value; /* ETCD_VALUE */
    int64_t number;    /* the create revision (0: the key is not there), or the lease */
};

struct etcd_put {
    const char *key;
    const void *value;
    size_t value_len; /* 0: the value is a text */
    int64_t lease;    /* 0: none */
};

/* Where all compares are true the puts are done; else `otherwise` is a key to read at the same
 * moment, or NULL. The answer's `succeeded` tells. A list ends with a NULL key, or is full. */
enum { ETCD_COMPARES = 3, ETCD_PUTS = 2 };
struct etcd_txn {
    struct etcd_compare compares[ETCD_COMPARES];
    struct etcd_put puts[ETCD_PUTS];
    const char *otherwise;
};
enum status etcd_txn(struct etcd *etcd, const struct etcd_txn *txn, unsigned ms) MUST_CHECK;

/* What takes a number. */
enum etcd_command {
    ETCD_GRANT,      /* a lease for so many seconds: the answer's `lease` and `ttl` */
    ETCD_KEEP_ALIVE, /* a lease; ST_NOT_FOUND where it is gone */
    ETCD_REVOKE,     /* a lease */
    ETCD_COMPACT     /* forgets what was before a revision */
};
enum status etcd_command(struct etcd *etcd, enum etcd_command command, int64_t number,
                         unsigned ms) MUST_CHECK;

#endif
