/* Holds the webhook targets and the reports about their queues, which all threads of a master
 * share. */
#include "master/webhooks/webhooks.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/lock.h"
#include "common/http/http_tls.h"
#include "master/context.h"
#include "master/index/index_notifications.h"

struct webhooks {
    pthread_mutex_t lock; /* Protects the next two members. */
    struct webhook_targets targets;
    struct webhook_reports reports;
    _Atomic uint64_t version;        /* See webhooks_version(). */
    _Atomic uint64_t empty_revision; /* See webhooks_note_empty(). */
    atomic_bool load_failed, has_given_up;
};

struct webhooks *webhooks_new(void)
{
    struct webhooks *webhooks = xcalloc(1, sizeof *webhooks);
    (void)pthread_mutex_init(&webhooks->lock, NULL);
    return webhooks;
}

void webhooks_free(struct webhooks *webhooks)
{
    if (webhooks)
        (void)pthread_mutex_destroy(&webhooks->lock);
    free(webhooks);
}

/* --- The targets --- */

static bool uses_tls(const struct webhook_targets *targets)
{
    for (size_t i = 0; i < targets->count; i++)
        if (!strncmp(targets->list[i].url, "https:", strlen("https:")))
            return true;
    return false;
}

bool webhooks_load(struct webhooks *webhooks, const char *path, struct buf *why)
{
    struct webhook_targets *targets = xcalloc(1, sizeof *targets);
    bool loaded = webhook_targets_read(targets, path, why);
    if (loaded && uses_tls(targets))
        http_tls_load_system_cas();

    if (loaded) {
        (void)pthread_mutex_lock(&webhooks->lock);
        webhooks->targets = *targets;
        (void)pthread_mutex_unlock(&webhooks->lock);
        webhooks->version++;
    }
    webhooks->load_failed = !loaded;
    free(targets);
    return loaded;
}

bool webhooks_load_failed(struct webhooks *webhooks)
{
    return webhooks->load_failed;
}

uint64_t webhooks_version(struct webhooks *webhooks)
{
    return webhooks->version;
}

void webhooks_copy_targets(struct webhooks *webhooks, struct webhook_targets *to)
{
    SCOPED_LOCK(&webhooks->lock);
    *to = webhooks->targets;
}

bool webhooks_has_target(struct webhooks *webhooks, const char *name)
{
    SCOPED_LOCK(&webhooks->lock);
    return webhook_targets_find(&webhooks->targets, name) != NULL;
}

void webhooks_list_names(struct webhooks *webhooks, const char *separator, struct buf *out)
{
    SCOPED_LOCK(&webhooks->lock);
    for (size_t i = 0; i < webhooks->targets.count; i++)
        buf_addf(out, "%s%s", i ? separator : "", webhooks->targets.list[i].name);
}

/* --- The queues --- */

static void copy_reports(struct webhooks *webhooks, struct webhook_reports *to,
                         const struct webhook_reports *from)
{
    SCOPED_LOCK(&webhooks->lock);
    to->count = from->count;
    memcpy(to->list, from->list, from->count * sizeof *from->list);
}

void webhooks_publish(struct webhooks *webhooks, const struct webhook_reports *reports)
{
    copy_reports(webhooks, &webhooks->reports, reports);
}

void webhooks_get_reports(struct webhooks *webhooks, struct webhook_reports *reports)
{
    copy_reports(webhooks, reports, &webhooks->reports);
}

void webhooks_note_empty(struct webhooks *webhooks, uint64_t revision)
{
    webhooks->empty_revision = revision;
}

bool webhooks_may_have_events(const struct master *master)
{
    return master->webhooks->empty_revision != index_notifications_revision(master->index);
}

void webhooks_give_up(struct webhooks *webhooks)
{
    webhooks->has_given_up = true;
}

bool webhooks_has_given_up(struct webhooks *webhooks)
{
    return webhooks->has_given_up;
}
