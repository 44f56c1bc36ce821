/*
 * Converts objects in the background. A *pass* walks over the index, and converts the objects that
 * await it, two at a time. No pass begins if the last one left nothing to do, and the index has not
 * changed since.
 *
 * While clients send requests, conversions run for --repair-share of the time. The job does not use
 * repair_pace.h, which measures how much the clients are slowed down. That method needs many
 * requests per second, which clients of large objects do not send. It also limits a pause to
 * seconds, which is too short for work that is seldom urgent.
 *
 * If space runs short (conversion_is_urgent()), the share does not apply, and passes follow each
 * other sooner. Otherwise, uploads would be refused although their objects fit as fragments.
 */
#include "master/repair/erasure/conversion_job.h"

#include <string.h>
#include <sys/param.h>

#include "common/format/objects/meta.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/repair/census/census.h"
#include "master/repair/erasure/conversion_need.h"
#include "master/repair/erasure/convert_key.h"
#include "master/repair/janitor.h"
#include "master/repair/key_walk.h"
#include "master/timed_job.h"

enum {
    CONCURRENCY = 2,
    TICK_MS = 100,
    PAUSE_FACTOR = 20,   /* The pause after a pass, as a multiple of its reading time. */
    URGENT_DIVISOR = 20, /* That pause is this many times shorter if conversion is urgent. */
    /* A *setback* is an attempt that neither succeeds nor yields. The pause doubles after each pass
     * that had setbacks and converted nothing, up to this many times. */
    DOUBLINGS_MAX = 6,
    /* Each refusal or failure in a row delays the next object by this much more, up to a limit. */
    SETBACK_MS = 250,
    SETBACK_MAX_MS = 5000,
    /* After this many in a row, the job stops calling conversion_note_freeing(). */
    STUCK_SETBACKS = 8,
    CLIENT_MS = 500, /* Clients count as active for this long after a request. */
    GONE_MS = 5000   /* After this long without a request, `owed_ms` is reset to 0. */
};

struct pass {
    uint64_t index_version; /* census_index_version() when the pass began. */
    /* The objects that were converted, that yielded, and that had any other result. */
    uint64_t converted, yielded, setbacks;
    uint64_t setbacks_in_a_row;
    bool is_clean; /* The pass has ended, and left nothing to convert. */
};

struct conversion_job {
    struct timed_job timed; /* It is `running` during a pass. */
    struct master *master;
    struct key_walk walk;
    struct index_cursor metas; /* The walk uses this and `meta_key` on the thread pool. */
    struct buf meta_key;
    struct pass pass;              /* The current or last pass. */
    unsigned doublings;            /* How often the pause has doubled; see DOUBLINGS_MAX. */
    uint64_t ended_ms, pause_ms;   /* When the last pass ended, and the usual pause after it. */
    bool is_urgent;                /* conversion_is_urgent() at the last tick. */
    uint64_t resume_ms;            /* No conversion begins before this time, after a setback. */
    uint64_t requests, request_ms; /* master_requests(), and when it last changed. */
    /* How long conversions must pause to keep to --repair-share, and when that was last updated. */
    uint64_t owed_ms, charged_ms;
};

/* --- Selecting keys, on the thread pool --- */

static bool read_meta(struct conversion_job *job, const struct index_cursor *entry,
                      const struct record_view *view, struct meta *meta)
{
    struct buf *key = &job->meta_key;
    buf_clear(key);
    buf_addf(key, INDEX_META "%.*s", (int)entry->key_len, entry->key);
    return index_cursor_seek(&job->metas, key) &&
           !key_order(job->metas.key, job->metas.key_len, key->data, key->len) &&
           meta_decode(meta, job->metas.value, view->generation, view->md5);
}

static unsigned select_key(void *arg, const struct index_cursor *entry)
{
    struct conversion_job *job = arg;
    const struct config *config = job->master->config;
    struct record_view view;
    struct meta meta;
    if (record_view_decode(&view, entry->value, entry->value_len))
        return KEY_WALK_CORRUPT;

    bool has_meta = config->erasure.data && read_meta(job, entry, &view, &meta);
    return conversion_wants_view(config, entry->key, entry->key_len, &view, has_meta ? &meta : NULL)
               ? KEY_WALK_FIRST
               : KEY_WALK_SKIP;
}

/* --- The pace --- */

/* Updates `owed_ms` for the time since the last call. It grows while conversions run and clients
 * are active, and shrinks while no conversion runs. Nothing is owed if conversion is urgent, if the
 * clients are gone, or with --erasure-pause=0. Call this before a conversion begins or ends. */
static void charge(struct conversion_job *job, uint64_t now)
{
    const struct config *config = job->master->config;
    uint64_t elapsed_ms = now - job->charged_ms;
    uint64_t requests = master_requests(job->master);
    if (requests != job->requests)
        job->request_ms = now;
    job->requests = requests;
    job->charged_ms = now;

    if (!config->erasure_pause_ms || job->is_urgent || now - job->request_ms >= GONE_MS)
        job->owed_ms = 0;
    else if (!job->walk.in_progress)
        job->owed_ms -= MIN(job->owed_ms, elapsed_ms);
    else if (now - job->request_ms < CLIENT_MS)
        job->owed_ms += elapsed_ms * (100 - config->repair_share) / config->repair_share;
}

/* Sets how many objects may be converted at a time. That is none during repairs, while the job owes
 * clients a pause, just after a setback, and while the store does not allow conversion. */
static void set_concurrency(struct conversion_job *job)
{
    char why[CONVERSION_TEXT];
    uint64_t now = loop_now_ms();
    bool repairing = janitor_is_repairing(job->master->janitor);
    charge(job, now);
    conversion_note_repair(job->master->conversion, repairing);

    bool pauses = repairing || job->owed_ms > TICK_MS || now < job->resume_ms ||
                  !conversion_is_possible(job->master, why);
    /* After a setback, convert only one object at a time. On a full disk, two conversions can keep
     * failing because each takes space that the other needs. */
    unsigned most = job->pass.setbacks_in_a_row || job->doublings ? 1 : CONCURRENCY;
    job->walk.concurrency = pauses ? 0 : most;
}

static uint64_t shortest_pause_ms(const struct conversion_job *job)
{
    return MAX(job->master->config->erasure_pause_ms, (unsigned)TICK_MS);
}

/* Returns true if the pause after the last pass is over. The pause is shorter if conversion is
 * urgent, unless so many passes in a row have converted nothing that hurrying would not help. */
static bool is_pass_due(const struct conversion_job *job)
{
    bool hurries = job->is_urgent && job->doublings < DOUBLINGS_MAX;
    return loop_now_ms() - job->ended_ms >= job->pause_ms / (hurries ? URGENT_DIVISOR : 1);
}

/* Returns the time until the next tick. With an erasure code, ticks come more often than passes, so
 * that the job notices when conversion becomes urgent. */
static uint64_t tick_interval_ms(const struct conversion_job *job)
{
    uint64_t divisor = job->master->config->erasure.data ? URGENT_DIVISOR : 1;
    return job->timed.running ? TICK_MS : MAX(shortest_pause_ms(job) / divisor, (unsigned)TICK_MS);
}

/* --- A pass --- */

static void key_ended(void *arg, const struct conversion_result *result)
{
    struct conversion_job *job = arg;
    struct pass *pass = &job->pass;
    if (result->outcome == CONVERSION_DONE) {
        pass->converted++;
        pass->setbacks_in_a_row = 0;
    } else if (result->outcome == CONVERSION_YIELDED) {
        pass->yielded++;
    } else {
        pass->setbacks++;
    }

    /* Delay the next object after a refusal or a failure. Such an attempt usually costs a commit
     * and several requests, and the next attempt is likely to end in the same way. */
    if (result->outcome >= CONVERSION_REFUSED) {
        pass->setbacks_in_a_row++;
        job->resume_ms = loop_now_ms() + MIN(pass->setbacks_in_a_row * SETBACK_MS, SETBACK_MAX_MS);
    }

    set_concurrency(job);
    key_walk_done(&job->walk);
}

static bool begin_key(void *arg, const struct key *key, unsigned)
{
    struct conversion_job *job = arg;
    charge(job, loop_now_ms());
    convert_key_start(job->timed.worker, "conversion", key, key_ended, job);
    return true;
}

static void end_pass(void *arg, enum status st)
{
    struct conversion_job *job = arg;
    struct pass *pass = &job->pass;

    enum status metas_st = index_cursor_end(&job->metas);
    bool saw_all = !metas_st && !st && !job->walk.stopped;
    job->timed.running = false;
    pass->is_clean = saw_all && !pass->yielded && !pass->setbacks;
    conversion_note_repair(job->master->conversion, false);
    if (pass->is_clean)
        conversion_clear_failure(job->master->conversion);

    job->doublings =
        pass->setbacks && !pass->converted ? MIN(job->doublings + 1, DOUBLINGS_MAX) : 0;
    uint64_t factor = job->master->config->erasure_pause_ms ? PAUSE_FACTOR : 1;
    job->ended_ms = loop_now_ms();
    job->pause_ms = MAX(shortest_pause_ms(job) << job->doublings, factor * job->walk.reading_ms);
}

static void begin_pass_if_needed(struct conversion_job *job)
{
    char why[CONVERSION_TEXT];
    uint64_t version = census_index_version(job->master->index);

    /* Without a code, a pass can only decode objects, so it needs an index that has fragments. */
    bool has_purpose = job->master->config->erasure.data || index_has_fragments(job->master->index);
    if (!has_purpose || (job->pass.is_clean && version == job->pass.index_version) ||
        !conversion_is_possible(job->master, why))
        return;

    job->pass = (struct pass){.index_version = version};
    job->timed.running = true;
    index_cursor_begin(&job->metas, job->master->index, INDEX_META "/", strlen(INDEX_META "/"),
                       NULL);
    key_walk_start(&job->walk);
}

static void tick(void *arg)
{
    struct conversion_job *job = arg;
    char why[CONVERSION_TEXT];
    bool leads = master_may_write(job->master);
    job->is_urgent = leads && conversion_is_urgent(job->master);

    if (!leads)
        conversion_clear_failure(job->master->conversion);
    else if (!job->timed.running && is_pass_due(job))
        begin_pass_if_needed(job);

    /* Announce that space is being freed only while the pass gets somewhere. After a pass that had
     * only setbacks, the next one must first convert an object. */
    bool makes_progress = job->timed.running && (job->pass.converted || !job->doublings) &&
                          job->pass.setbacks_in_a_row < STUCK_SETBACKS;
    if (job->is_urgent && makes_progress && conversion_is_possible(job->master, why))
        conversion_note_freeing(job->master->conversion);

    loop_timer_set(job->timed.timer, tick_interval_ms(job));
    if (!leads) {
        key_walk_stop(&job->walk);
    } else if (job->timed.running) {
        set_concurrency(job);
        key_walk_advance(&job->walk);
    }
}

/* --- Starting and stopping --- */

struct conversion_job *conversion_job_new(struct worker *worker)
{
    const struct config *config = worker->master->config;
    struct conversion_job *job = timed_job_new(sizeof *job, worker, tick, TICK_MS);
    job->master = worker->master;
    job->ended_ms = loop_now_ms();
    job->pause_ms = config->erasure_pause_ms;
    job->walk = (struct key_walk){.worker = worker,
                                  .prefix = "/",
                                  .select = select_key,
                                  .begin = begin_key,
                                  .ended = end_pass,
                                  .arg = job};

    if (config->converts)
        key_walk_init(&job->walk);
    else
        timed_job_stop(job);
    return job;
}

void conversion_job_stop(void *arg)
{
    struct conversion_job *job = arg;
    timed_job_stop(job);
    conversion_stop(job->master->conversion);
    key_walk_stop(&job->walk);
}

void conversion_job_free(void *arg)
{
    struct conversion_job *job = arg;
    if (job->timed.running)
        (void)index_cursor_end(&job->metas);
    key_walk_free(&job->walk);
    buf_free(&job->meta_key);
    timed_job_free(job);
}
