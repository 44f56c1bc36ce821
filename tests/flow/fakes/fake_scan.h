/* A read-only fake index with the keys "/k00000" and so on. Every third key is unlinked. */
#pragma once

#include "common/base/buf.h"
#include "common/format/objects/record.h"
#include "master/index/index.h"
#include "tests/flow/fakes/fake_base.h"

static struct {
    unsigned count;          /* The number of keys. */
    unsigned name_len;       /* The keys are padded with 'x' to this length. */
    enum status scan_fails;  /* A scan fails with this at the key `fail_at`. */
    unsigned fail_at;        /* This counts the keys of all scans. */
    unsigned seen;           /* The number of keys that were returned so far. */
    enum status read_fails;  /* index_get_all() fails with this. */
    bool in_scan;            /* index_get_all() must not be called now, as it would lock twice. */
    unsigned gone;           /* This key exists only for scans. */
    struct buf prefix_asked; /* The prefix of the last scan. */
} fake_scan;

static inline size_t key_name(unsigned i, char name[KEY_MAX + 1])
{
    int len = snprintf(name, KEY_MAX, "/k%05u", i);
    memset(name + len, 'x', KEY_MAX - (size_t)len);
    size_t full = fake_scan.name_len > (unsigned)len ? fake_scan.name_len : (size_t)len;
    name[full] = 0;
    return full;
}

static inline void fill_record(struct record *rec, unsigned i)
{
    record_init(rec);
    rec->state = i % 3 == 2 ? KEY_UNLINKED : KEY_LIVE;
    rec->generation = i;
}

enum status index_scan(struct index *, const struct buf *prefix, const struct buf *start,
                       bool (*fn)(void *arg, const char *key, size_t len, const struct record *rec),
                       void *arg)
{
    char from[KEY_MAX + 1];
    char name[KEY_MAX + 1];
    (void)snprintf(from, sizeof from, "%s", buf_text(start));
    buf_clear(&fake_scan.prefix_asked);
    buf_add(&fake_scan.prefix_asked, buf_text(prefix), prefix->len);
    fake_scan.in_scan = true;
    bool more = true;
    for (unsigned i = 0; i < fake_scan.count && more; i++) {
        size_t len = key_name(i, name);
        if (strcmp(name, from) < 0 || strncmp(name, buf_text(prefix), prefix->len) != 0)
            continue;
        if (fake_scan.scan_fails && ++fake_scan.seen > fake_scan.fail_at)
            break;
        struct record rec;
        fill_record(&rec, i);
        more = fn(arg, name, len, &rec);
    }
    fake_scan.in_scan = false;
    return fake_scan.scan_fails && fake_scan.seen > fake_scan.fail_at ? fake_scan.scan_fails
                                                                      : ST_OK;
}

static struct {
    bool (*fn)(void *arg, const char *key, size_t len, enum key_state state);
    void *arg;
} state_scan;

static inline bool scan_state(void *, const char *key, size_t len, const struct record *rec)
{
    return state_scan.fn(state_scan.arg, key, len, rec->state);
}

enum status
index_scan_states(struct index *index, const struct buf *prefix, const struct buf *start, uint64_t,
                  bool (*fn)(void *arg, const char *key, size_t len, enum key_state state),
                  void *arg)
{
    state_scan.fn = fn;
    state_scan.arg = arg;
    return index_scan(index, prefix, start, scan_state, NULL);
}

/* Every fourth key has a work entry. */
enum status index_scan_work(struct index *, const struct buf *start,
                            bool (*fn)(void *arg, const char *key, size_t len,
                                       const struct record *rec),
                            void *arg)
{
    char name[KEY_MAX + 1];
    bool more = true;
    const struct record rec = {.suspect = true};
    for (unsigned i = 0; i < fake_scan.count && more; i += 4) {
        size_t len = key_name(i, name);
        if (strcmp(name, buf_text(start)) >= 0)
            more = fn(arg, name, len, &rec);
    }
    return ST_OK;
}

enum status index_get_all(struct index *, const struct key *key, struct record *rec)
{
    ck_assert(!fake_scan.in_scan);
    unsigned i = (unsigned)strtoul(key->bytes + 2, NULL, 10);
    record_init(rec);
    if (fake_scan.read_fails)
        return fake_scan.read_fails;
    if (i < fake_scan.count && i != fake_scan.gone)
        fill_record(rec, i);
    return ST_OK;
}

static inline void scan_is(unsigned count)
{
    buf_free(&fake_scan.prefix_asked);
    memset(&fake_scan, 0, sizeof fake_scan);
    fake_scan.count = count;
    fake_scan.gone = count;
}

bool index_restored(const struct index *)
{
    return false;
}

bool index_outdated(const struct index *)
{
    return false;
}
