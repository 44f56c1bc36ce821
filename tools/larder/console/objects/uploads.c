/* This file passes the pieces of uploads between threads. One lock protects all uploads. */
#include "tools/larder/console/objects/uploads.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/base/alloc.h"
#include "common/base/hashes/crypto.h"
#include "common/base/lock.h"
#include "common/base/loop.h"
#include "tools/larder/terminal/interrupt.h"

enum { SIGNAL_MS = 100 }; /* A waiting reader checks this often whether a signal has arrived. */
enum { STORED_IDS = 4096 };

struct upload {
    struct uploads *all;
    const char *id;        /* NULL if this slot is free. */
    uint64_t size, offset; /* `offset` is the number of bytes that have been read. */
    const char *data;      /* The unread part of the current piece, which has `left` bytes. */
    size_t left;
    size_t piece_len; /* The length of the latest piece. */
    bool feeding;     /* A thread is in uploads_feed(). */
    bool over;        /* No more pieces are accepted. */
    int status;       /* The result, or 0 until upload_end(). */
    const struct buf *page;
};

struct uploads {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    unsigned pause_ms;
    struct upload slots[UPLOADS_MAX];
    char stored[STORED_IDS][SHA256_HEX + 1]; /* A ring of IDs. */
    size_t stored_count;
};

struct uploads *uploads_new(unsigned pause_ms)
{
    struct uploads *all = xcalloc(1, sizeof *all);

    (void)pthread_mutex_init(&all->lock, NULL);
    (void)pthread_cond_init(&all->changed, NULL);
    all->pause_ms = pause_ms;
    return all;
}

void uploads_free(struct uploads *all)
{
    free(all);
}

static void notify_and_unlock(struct uploads *all)
{
    (void)pthread_cond_broadcast(&all->changed);
    (void)pthread_mutex_unlock(&all->lock);
}

/* Waits for a change. Aborts the upload instead after `until_ms` or a signal. */
static void wait_or_abort(struct upload *upload, uint64_t until_ms)
{
    uint64_t wake_ms = loop_wall_ms() + SIGNAL_MS;
    const struct timespec wake = {.tv_sec = (time_t)(wake_ms / 1000),
                                  .tv_nsec = (long)(wake_ms % 1000) * 1000 * 1000};
    if (interrupt_seen() || loop_now_ms() >= until_ms)
        upload->over = true;
    else
        (void)pthread_cond_timedwait(&upload->all->changed, &upload->all->lock, &wake);
}

static bool is_same_id(const char *a, const char *b)
{
    return strlen(a) == strlen(b) && crypto_equal(a, b, strlen(a));
}

static struct upload *find(struct uploads *all, const char *id)
{
    for (struct upload *at = all->slots; at < all->slots + UPLOADS_MAX; at++)
        if (at->id && is_same_id(at->id, id))
            return at;
    return NULL;
}

static enum upload_outcome state_of(struct uploads *all, const char *id)
{
    const struct upload *upload = find(all, id);
    if (upload && (upload->feeding || !upload->size))
        return UPLOAD_BUSY;
    if (upload && !upload->over)
        return UPLOAD_CONTINUES;

    /* The ID of a stored upload permits nothing, so it needs no comparison in constant time. */
    for (size_t i = 0; i < all->stored_count && i < STORED_IDS; i++)
        if (strcmp(all->stored[i], id) == 0)
            return UPLOAD_STORED;
    return UPLOAD_UNKNOWN;
}

enum upload_outcome uploads_state(struct uploads *all, const char *id)
{
    SCOPED_LOCK(&all->lock);
    return state_of(all, id);
}

struct upload *upload_begin(struct uploads *all, const char *id, uint64_t size)
{
    struct upload *upload = NULL;
    SCOPED_LOCK(&all->lock);
    bool is_new = !find(all, id) && state_of(all, id) == UPLOAD_UNKNOWN;
    for (size_t i = 0; is_new && !upload && i < UPLOADS_MAX; i++)
        if (!all->slots[i].id) {
            upload = &all->slots[i];
            *upload = (struct upload){.all = all, .id = id, .size = size, .over = !size};
        }
    return upload;
}

long upload_read(struct upload *upload, char *to, size_t max)
{
    struct uploads *all = upload->all;
    uint64_t until_ms = loop_now_ms() + all->pause_ms;
    if (upload->offset == upload->size)
        return 0;

    SCOPED_LOCK(&all->lock);
    while (!upload->left && !upload->over)
        wait_or_abort(upload, until_ms);

    long result = -1;
    if (!upload->over) {
        size_t len = upload->left < max ? upload->left : max;
        memcpy(to, upload->data, len);
        upload->data += len;
        upload->left -= len;
        upload->offset += len;
        result = (long)len;
    }

    if (!upload->left)
        (void)pthread_cond_broadcast(&all->changed);
    return result;
}

void upload_end(struct upload *upload, int status, const struct buf *page)
{
    struct uploads *all = upload->all;
    uint64_t until_ms = loop_now_ms() + all->pause_ms;

    SCOPED_LOCK(&all->lock);
    upload->status = status;
    upload->page = page;
    if (status == 201)
        (void)snprintf(all->stored[all->stored_count++ % STORED_IDS], sizeof *all->stored, "%s",
                       upload->id);
    (void)pthread_cond_broadcast(&all->changed);

    /*
     * Wait until a piece's request has collected the result. The caller may free `page` only after
     * that request has copied it.
     */
    while (!upload->over)
        wait_or_abort(upload, until_ms);
    while (upload->feeding)
        (void)pthread_cond_wait(&all->changed, &all->lock);

    upload->id = NULL;
}

/* Lends a piece to the reader, and waits until it has been read or the upload has a result. The
 * wait needs no timeout, because the reader's request to the master has one. */
static enum upload_outcome feed(struct upload *upload, const struct buf *piece, int *status,
                                struct buf *page)
{
    struct uploads *all = upload->all;
    upload->data = piece->data;
    upload->left = upload->piece_len = piece->len;
    upload->feeding = true;
    (void)pthread_cond_broadcast(&all->changed);

    /* After the last piece has been read, keep waiting for the result. */
    while (!upload->status && (upload->left || upload->offset == upload->size))
        (void)pthread_cond_wait(&all->changed, &all->lock);
    upload->feeding = false;
    if (!upload->status)
        return UPLOAD_CONTINUES;

    upload->over = true;
    *status = upload->status;
    buf_add(page, buf_text(upload->page), upload->page->len);
    return UPLOAD_ENDED;
}

enum upload_outcome uploads_feed(struct uploads *all, const char *id, uint64_t offset,
                                 const struct buf *piece, int *status, struct buf *page)
{
    (void)pthread_mutex_lock(&all->lock);
    struct upload *upload = find(all, id);
    enum upload_outcome outcome = state_of(all, id);
    if (upload && outcome == UPLOAD_CONTINUES) {
        bool is_next = offset == upload->offset && piece->len <= upload->size - offset;
        bool is_repeated = piece->len == upload->piece_len && offset + piece->len == upload->offset;
        if (!piece->len || (!is_next && !is_repeated))
            outcome = UPLOAD_MISPLACED;
        else if (is_next)
            outcome = feed(upload, piece, status, page);
    }
    notify_and_unlock(all);
    return outcome;
}

void uploads_cancel(struct uploads *all, const char *id)
{
    (void)pthread_mutex_lock(&all->lock);
    struct upload *upload = find(all, id);
    if (upload)
        upload->over = true;
    notify_and_unlock(all);
}
