/* Keeps the state of conversion as a whole. See conversion.h. */
#include "master/repair/erasure/conversion.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/objects/version.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/trust.h"
#include "master/repair/census/census.h"
#include "master/repair/janitor.h"
#include "master/volumes/placement/code_fit.h"

/* How long conversion_frees_space() stays true, in addition to the grace period. It covers the
 * pause between passes, and the time until the freed space has been measured. */
enum { FREEING_MS = 10000 };

struct conversion {
    struct master *master;
    atomic_bool stopped;
    _Atomic uint64_t freeing_until_ms;
    pthread_mutex_t lock; /* Protects the members below. */
    struct conversion_report report;
    struct key failed_key; /* The key of `report.failure`. */
};

struct conversion *conversion_new(struct master *master)
{
    struct conversion *conversion = xcalloc(1, sizeof *conversion);
    conversion->master = master;
    (void)pthread_mutex_init(&conversion->lock, NULL);
    return conversion;
}

void conversion_free(struct conversion *conversion)
{
    if (conversion)
        (void)pthread_mutex_destroy(&conversion->lock);
    free(conversion);
}

bool conversion_is_possible(const struct master *master, char why[CONVERSION_TEXT])
{
    const struct config *config = master->config;
    why[0] = 0;
    if (!trust_may_maintain(master)) {
        (void)snprintf(why, CONVERSION_TEXT, "the index may be out of date");
        return false;
    }

    if (!config->erasure.data)
        return true;
    return code_fit_check(master->volumes, config->erasure, config->replicas, why);
}

bool conversion_repairs_wait(const struct master *master)
{
    struct census_report census;
    census_get_report(master->census, &census);
    return !census.complete || (census_awaits_repair(&census.count) && census.count.coded_below) ||
           (census_awaits_repair(&census.internal) && census.internal.coded_below);
}

/* Conversion is urgent if the replicas of the waiting objects take more than a quarter as much
 * space as is still usable, and more than half of the store is full. The size of this backlog shows
 * how far uploads are ahead of conversion. */
bool conversion_is_urgent(const struct master *master)
{
    struct census_report census;
    if (!master->config->erasure.data)
        return false;

    census_get_report(master->census, &census);
    uint64_t backlog = census.count.awaiting_bytes + census.internal.awaiting_bytes;
    return backlog &&
           code_fit_is_short_of_space(master->volumes, 4 * backlog * master->config->replicas);
}

bool conversion_frees_space(const struct master *master)
{
    return loop_now_ms() < atomic_load(&master->conversion->freeing_until_ms);
}

void conversion_note_freeing(struct conversion *conversion)
{
    atomic_store(&conversion->freeing_until_ms,
                 loop_now_ms() + FREEING_MS + conversion->master->config->grace_ms);
}

void conversion_report(const struct master *master, struct conversion_report *report)
{
    char why[CONVERSION_TEXT];
    (void)pthread_mutex_lock(&master->conversion->lock);
    *report = master->conversion->report;
    (void)pthread_mutex_unlock(&master->conversion->lock);

    /* Drop the reason for waiting if the census finds nothing left to convert. The object that
     * waited may be gone long before the next pass notices that. */
    struct census_report census;
    census_get_report(master->census, &census);
    if (census.complete && !census.count.awaiting && !census.internal.awaiting)
        report->waiting[0] = 0;

    if (master->config->converts && !conversion_is_possible(master, why))
        (void)snprintf(report->waiting, sizeof report->waiting, "%s", why);
}

/* Logs a failure, and describes it in `text`. */
static void describe_failure(const struct key *key, const struct conversion_result *result,
                             char text[CONVERSION_TEXT])
{
    SCOPED_BUF name = {};
    struct version_parts object;
    (void)version_key_split(key->bytes, key->len, &object);
    key_encode(&name, object.key, object.len);

    bool is_proof = result->outcome == CONVERSION_WRONG_PROOF;
    log_event(is_proof ? LOG_ERROR : LOG_WARN, "conversion", "event=%s key=%s error=\"%s\"",
              is_proof ? "proof-failed" : "failed", buf_text(&name), result->why);
    (void)snprintf(text, CONVERSION_TEXT, "%.200s could not be converted: %.700s", buf_text(&name),
                   result->why);
}

void conversion_note(struct conversion *conversion, const struct key *key,
                     const struct conversion_result *result)
{
    struct conversion_report *report = &conversion->report;
    const struct key *failed = &conversion->failed_key;
    char failure[CONVERSION_TEXT] = "";
    if (result->outcome >= CONVERSION_FAILED)
        describe_failure(key, result, failure);

    /* Wake the janitor to remove the fragments that other disks have accepted, because they occupy
     * space that the next attempt needs. */
    if (result->outcome == CONVERSION_REFUSED)
        janitor_wake(conversion->master->janitor);

    SCOPED_LOCK(&conversion->lock);
    report->written_bytes += result->bytes;

    /* Update the report. The comparison relies on the order of enum conversion_outcome. */
    if (failure[0]) {
        memcpy(report->failure, failure, sizeof failure);
        report->failure_kind = result->outcome;
        report->failures++;
        report->failed_proofs += result->outcome == CONVERSION_WRONG_PROOF;
        conversion->failed_key = *key;
    } else if (result->outcome >= CONVERSION_WAITS) {
        memcpy(report->waiting, result->why, sizeof result->why);
    } else if (result->outcome == CONVERSION_DONE && result->bytes) {
        report->converted++;
        report->waiting[0] = 0;
        if (!key_order(key->bytes, key->len, failed->bytes, failed->len))
            report->failure[0] = 0;
    }
}

void conversion_note_repair(struct conversion *conversion, bool yields)
{
    SCOPED_LOCK(&conversion->lock);
    conversion->report.yields_to_repair = yields;
}

void conversion_clear_failure(struct conversion *conversion)
{
    SCOPED_LOCK(&conversion->lock);
    conversion->report.failure[0] = conversion->report.waiting[0] = 0;
}

void conversion_stop(struct conversion *conversion)
{
    atomic_store(&conversion->stopped, true);
}

bool conversion_is_stopped(const struct conversion *conversion)
{
    return atomic_load(&conversion->stopped);
}
