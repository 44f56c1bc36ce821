/*
 * A fake etcd within the test's process. It has keys with revisions and leases, and transactions.
 * The test chooses a fault for each request. A request without a response can take effect later.
 */
#pragma once

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "master/cluster/etcd.h"
#include "master/cluster/oplog.h"
#include "tests/flow/fakes/fake_base.h"

enum fake_fault {
    FAULT_NONE,
    FAULT_AWAY,    /* No member accepts the request. */
    FAULT_LOST,    /* The request is lost, and the sender cannot know that. */
    FAULT_DONE,    /* The request takes effect, but its response is lost. */
    FAULT_LATE,    /* There is no response, and it takes effect before the next request. */
    FAULT_FULL,    /* The request is refused for lack of space. */
    FAULT_FILLED,  /* It takes effect, but is then reported as refused for lack of space. */
    FAULT_USURPED, /* Just before it, another master becomes the leader, and appends. */
    FAULTS
};

struct etcd {
    struct etcd_response answer;
    size_t selected;
};

enum { FAKE_KEYS = 16, FAKE_STEPS = 8 };

struct fake_key {
    char key[OPLOG_KEY_MAX];
    char *value;
    size_t len;
    int64_t created, modified, lease;
    char *before; /* The previous value, for reads of an older revision, or NULL. */
    size_t before_len;
};

/* A transaction that is still in transit after its sender has stopped waiting for it. */
struct fake_late {
    bool there;
    struct etcd_txn txn;
    char texts[8][OPLOG_KEY_MAX]; /* The keys and the values to compare. */
    char values[ETCD_PUTS][2048];
};

static struct {
    struct fake_key keys[FAKE_KEYS];
    size_t count;
    int64_t revision;
    /* The fault of each request in turn. Requests after the end of the script have no fault. */
    enum fake_fault script[FAKE_STEPS];
    enum fake_fault reads, writes; /* These apply to all such requests, and override the script. */
    void (*responding)(const struct etcd *etcd); /* Runs after each successful request. */
    unsigned requests;
    struct fake_late late;
    void (*usurp)(void);
} fake_etcd;

static inline struct fake_key *fake_key_find(const char *key)
{
    for (size_t i = 0; i < fake_etcd.count; i++)
        if (strcmp(fake_etcd.keys[i].key, key) == 0)
            return &fake_etcd.keys[i];
    return NULL;
}

static inline void fake_put(const char *key, const void *value, size_t len, int64_t lease)
{
    struct fake_key *at = fake_key_find(key);
    fake_etcd.revision++;
    if (!at) {
        ck_assert_uint_lt(fake_etcd.count, FAKE_KEYS);
        at = &fake_etcd.keys[fake_etcd.count++];
        memset(at, 0, sizeof *at);
        (void)snprintf(at->key, sizeof at->key, "%s", key);
        at->created = fake_etcd.revision;
    }
    free(at->before);
    at->before = at->value;
    at->before_len = at->len;
    at->value = xmalloc(len + 1);
    memcpy(at->value, value, len);
    at->value[len] = 0;
    at->len = len;
    at->modified = fake_etcd.revision;
    at->lease = lease;
}

static inline void fake_etcd_clear(void)
{
    for (size_t i = 0; i < fake_etcd.count; i++) {
        free(fake_etcd.keys[i].value);
        free(fake_etcd.keys[i].before);
    }
    memset(&fake_etcd, 0, sizeof fake_etcd);
}

/* Adds a key to a response, as it is now or at an older revision. Only one older value is kept. */
static inline void fake_answer_key(struct etcd_response *answer, const char *key, int64_t revision)
{
    const struct fake_key *at = fake_key_find(key);
    bool old = at && revision && at->modified > revision;
    if (!at || (old && !at->before))
        return;
    size_t len = old ? at->before_len : at->len;
    answer->kvs = realloc(answer->kvs, (answer->count + 1) * sizeof *answer->kvs);
    struct etcd_kv *kv = &answer->kvs[answer->count++];
    *kv = (struct etcd_kv){.key = strdup(at->key),
                           .key_len = strlen(at->key),
                           .value = malloc(len + 1),
                           .value_len = len,
                           .create_revision = at->created,
                           .mod_revision = at->modified,
                           .lease = at->lease};
    memcpy(kv->value, old ? at->before : at->value, len + 1);
}

static inline bool fake_compare(const struct etcd_compare *compare)
{
    const struct fake_key *at = fake_key_find(compare->key);
    if (compare->test == ETCD_CREATED)
        return compare->number == (at ? at->created : 0);
    if (compare->test == ETCD_LEASE)
        return at && compare->number == at->lease;
    return at && at->len == strlen(compare->value) &&
           memcmp(at->value, compare->value, at->len) == 0;
}

static inline size_t fake_length(const struct etcd_put *put)
{
    return put->value_len ? put->value_len : strlen(put->value);
}

static inline void fake_do(const struct etcd_txn *txn, struct etcd_response *answer)
{
    answer->succeeded = true;
    for (size_t i = 0; i < ETCD_COMPARES && txn->compares[i].key; i++)
        answer->succeeded = answer->succeeded && fake_compare(&txn->compares[i]);
    for (size_t i = 0; answer->succeeded && i < ETCD_PUTS && txn->puts[i].key; i++)
        fake_put(txn->puts[i].key, txn->puts[i].value, fake_length(&txn->puts[i]),
                 txn->puts[i].lease);
    if (!answer->succeeded && txn->otherwise)
        fake_answer_key(answer, txn->otherwise, 0);
    answer->revision = fake_etcd.revision;
}

static inline const char *fake_keep(struct fake_late *late, size_t *count, const char *text)
{
    if (!text)
        return NULL;
    ck_assert_uint_lt(*count, 8);
    (void)snprintf(late->texts[*count], sizeof late->texts[0], "%s", text);
    return late->texts[(*count)++];
}

/* Delays a transaction. It is copied, because the caller's memory is gone when it arrives. */
static inline void fake_delay(const struct etcd_txn *txn)
{
    struct fake_late *late = &fake_etcd.late;
    size_t count = 0;
    *late = (struct fake_late){.there = true, .txn = *txn};
    for (size_t i = 0; i < ETCD_COMPARES && txn->compares[i].key; i++) {
        late->txn.compares[i].key = fake_keep(late, &count, txn->compares[i].key);
        late->txn.compares[i].value = fake_keep(late, &count, txn->compares[i].value);
    }
    for (size_t i = 0; i < ETCD_PUTS && txn->puts[i].key; i++) {
        size_t len = fake_length(&txn->puts[i]);
        ck_assert_uint_le(len, sizeof late->values[i]);
        memcpy(late->values[i], txn->puts[i].value, len);
        late->txn.puts[i].key = fake_keep(late, &count, txn->puts[i].key);
        late->txn.puts[i].value = late->values[i];
        late->txn.puts[i].value_len = len;
    }
    late->txn.otherwise = NULL;
}

/* Applies the delayed transaction, if there is one. */
static inline void fake_arrive(void)
{
    struct etcd_response answer = {};
    if (fake_etcd.late.there)
        fake_do(&fake_etcd.late.txn, &answer);
    fake_etcd.late.there = false;
    etcd_response_free(&answer);
}

static inline enum fake_fault fake_next_fault(enum fake_fault lasting)
{
    if (lasting)
        return lasting;
    unsigned step = fake_etcd.requests++;
    return step < FAKE_STEPS ? fake_etcd.script[step] : FAULT_NONE;
}

const struct etcd_response *etcd_last(const struct etcd *etcd)
{
    return &etcd->answer;
}

/* The fake has only one member. */
void etcd_return_to_own(struct etcd *)
{
}

enum status etcd_txn(struct etcd *etcd, const struct etcd_txn *txn, unsigned)
{
    struct etcd_response lost = {};
    etcd_response_free(&etcd->answer);
    fake_arrive();
    switch (fake_next_fault(fake_etcd.writes)) {
    case FAULT_AWAY:
        return ST_UNAVAILABLE;
    case FAULT_FULL:
        return ST_NO_SPACE;
    case FAULT_FILLED:
        fake_do(txn, &lost);
        etcd_response_free(&lost);
        return ST_NO_SPACE;
    case FAULT_LOST:
        return ST_OUTCOME_UNKNOWN;
    case FAULT_LATE:
        fake_delay(txn);
        return ST_OUTCOME_UNKNOWN;
    case FAULT_DONE:
        fake_do(txn, &lost);
        etcd_response_free(&lost);
        return ST_OUTCOME_UNKNOWN;
    case FAULT_USURPED:
        fake_etcd.usurp();
        break;
    default:
        break;
    }
    fake_do(txn, &etcd->answer);
    if (fake_etcd.responding)
        fake_etcd.responding(etcd);
    return ST_OK;
}

enum status etcd_range(struct etcd *etcd, const struct etcd_range *range, unsigned)
{
    struct etcd_response *answer = &etcd->answer;
    etcd_response_free(answer);
    fake_arrive();
    enum fake_fault fault = fake_next_fault(fake_etcd.reads);
    ck_assert_msg(range->end || !range->local, "the read of %s may be stale", range->key);
    if (fault == FAULT_USURPED)
        fake_etcd.usurp();
    else if (fault != FAULT_NONE)
        return ST_UNAVAILABLE;
    for (size_t i = 0; i < fake_etcd.count; i++) {
        const char *key = fake_etcd.keys[i].key;
        if (range->end ? strcmp(key, range->key) >= 0 && strcmp(key, range->end) < 0
                       : strcmp(key, range->key) == 0)
            fake_answer_key(answer, key, range->revision);
    }
    answer->revision = fake_etcd.revision;
    if (fake_etcd.responding)
        fake_etcd.responding(etcd);
    return ST_OK;
}
