/* Keeps a bucket's journal in consecutive lists of numbers, and in memory; see journal.h. */
#include "tools/larder/import/journal.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/hashes/crc.h"
#include "common/base/lock.h"
#include "tools/larder/import/number_list.h"
#include "tools/larder/import/record.h"
#include "tools/larder/terminal/output.h"

enum { ENTRY_SIZE = sizeof(uint64_t) };

/* An entry is a digest with one of these numbers in its lowest two bits. An announcement is an
 * ENTRY_UNSURE, and each ENTRY_WITHDRAWN cancels one of those. */
enum { ENTRY_UNSURE, ENTRY_SURE, ENTRY_WITHDRAWN, ENTRY_KINDS = 4 };

struct journal {
    struct buf loaded;    /* A sorted array of entries. */
    pthread_mutex_t lock; /* It guards the remaining members. */
    struct list_place next;
    struct buf unsaved; /* An array of entries. */
};

/* --- Entries --- */

/* The digest covers the ETag and the time, so an object that is written again at the source is a
 * new one. Only the seconds count, because the source does not always report more. */
uint64_t journal_digest(const char *key, const char *etag, uint64_t modified_ms)
{
    unsigned char seconds[ENTRY_SIZE];
    for (size_t i = 0; i < sizeof seconds; i++)
        seconds[i] = (unsigned char)(modified_ms / 1000 >> 8 * i);

    uint64_t digest = crc64nvme_update(0, key, strlen(key) + 1);
    digest = crc64nvme_update(digest, etag, strlen(etag) + 1);
    digest = crc64nvme_update(digest, seconds, sizeof seconds);
    digest -= digest % ENTRY_KINDS;
    return digest ? digest : ENTRY_KINDS;
}

static int compare_entries(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;
    return (left > right) - (left < right);
}

enum arrival journal_find(const struct journal *journal, uint64_t digest)
{
    const uint64_t *entries = (const void *)journal->loaded.data;
    size_t count = journal->loaded.len / ENTRY_SIZE, first = 0;

    /* Search for the digest's first entry. */
    for (size_t end = count; first < end;) {
        size_t middle = first + (end - first) / 2;
        if (entries[middle] < digest)
            first = middle + 1;
        else
            end = middle;
    }

    size_t found[ENTRY_KINDS] = {};
    for (size_t i = first; i < count && entries[i] - digest < ENTRY_KINDS; i++)
        found[entries[i] - digest]++;

    if (found[ENTRY_SURE])
        return ARRIVAL_SURE;
    return found[ENTRY_UNSURE] > found[ENTRY_WITHDRAWN] ? ARRIVAL_UNSURE : ARRIVAL_NEVER;
}

/* --- Loading --- */

static bool read_lists(struct journal *journal, struct buf *why)
{
    struct number_list list;
    for (; number_list_read(journal->next, &list, why); journal->next.index++) {
        if (!list.count)
            return true;
        buf_add(&journal->loaded, list.numbers, list.count * ENTRY_SIZE);
    }
    return false;
}

struct journal *journal_load(struct client *client, const char *bucket)
{
    SCOPED_BUF why = {};
    struct journal *journal = xmalloc(sizeof *journal);
    *journal =
        (struct journal){.next = {client, bucket, RECORD_LISTS}, .lock = PTHREAD_MUTEX_INITIALIZER};

    if (!read_lists(journal, &why)) {
        output_error("could not read the journal of the imports into /%s/%s", bucket,
                     buf_text(&why));
        journal_free(journal);
        return NULL;
    }

    if (journal->loaded.len)
        qsort(journal->loaded.data, journal->loaded.len / ENTRY_SIZE, ENTRY_SIZE, compare_entries);
    return journal;
}

void journal_free(struct journal *journal)
{
    if (!journal)
        return;

    buf_free(&journal->loaded);
    buf_free(&journal->unsaved);
    pthread_mutex_destroy(&journal->lock);
    free(journal);
}

/* --- Saving --- */

/* Stores the list in the first free place. A place may have been taken by another import, or by
 * this list if the response was lost. The caller holds the lock. */
static bool append_list(struct journal *journal, const struct number_list *list, struct buf *why)
{
    while (!number_list_create(journal->next, list, why)) {
        SCOPED_BUF ignored = {};
        struct number_list found;
        if (!number_list_read(journal->next, &found, &ignored) || !found.count)
            return false;

        buf_clear(why);
        if (found.count == list->count &&
            !memcmp(found.numbers, list->numbers, list->count * ENTRY_SIZE))
            break;
        journal->next.index++;
    }

    journal->next.index++;
    return true;
}

/* Saves as many entries as fit into one list, or keeps them for another attempt. The caller holds
 * the lock. */
static bool save_list(struct journal *journal, struct buf *why)
{
    struct buf *unsaved = &journal->unsaved;
    struct number_list list;
    size_t size = unsaved->len < sizeof list.numbers ? unsaved->len : sizeof list.numbers;
    list.count = size / ENTRY_SIZE;
    memcpy(list.numbers, unsaved->data + unsaved->len - size, size);

    if (!append_list(journal, &list, why))
        return false;
    buf_truncate(unsaved, unsaved->len - size);
    return true;
}

static void add_entry(struct journal *journal, uint64_t entry)
{
    SCOPED_BUF why = {};
    SCOPED_LOCK(&journal->lock);
    buf_add(&journal->unsaved, &entry, sizeof entry);

    /* Ignore a failure here, because journal_save() tries again, and reports it. */
    size_t count = journal->unsaved.len / ENTRY_SIZE;
    if (count && count % NUMBER_LIST_MAX == 0)
        (void)save_list(journal, &why);
}

void journal_add(struct journal *journal, uint64_t digest, enum arrival arrival)
{
    if (arrival > journal_find(journal, digest))
        add_entry(journal, digest + (arrival == ARRIVAL_SURE ? ENTRY_SURE : ENTRY_UNSURE));
}

bool journal_announce(struct journal *journal, const uint64_t *digests, size_t count,
                      struct buf *why)
{
    struct number_list list = {.count = count};
    assert(count && count <= NUMBER_LIST_MAX);
    for (size_t i = 0; i < count; i++)
        list.numbers[i] = digests[i] + ENTRY_UNSURE;

    SCOPED_LOCK(&journal->lock);
    return append_list(journal, &list, why);
}

void journal_withdraw(struct journal *journal, uint64_t digest)
{
    add_entry(journal, digest + ENTRY_WITHDRAWN);
}

bool journal_save(struct journal *journal)
{
    SCOPED_BUF why = {};
    bool ok = true;
    pthread_mutex_lock(&journal->lock);
    while (ok && journal->unsaved.len)
        ok = save_list(journal, &why);
    pthread_mutex_unlock(&journal->lock);

    if (!ok)
        output_error("could not save the journal of the imports into /%s/%s", journal->next.bucket,
                     buf_text(&why));
    return ok;
}
