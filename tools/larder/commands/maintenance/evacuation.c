/*
 * Sends a REBALANCE request for each object on the volumes that leave; see evacuation.h. The master
 * takes a draining volume out of a record only after it has confirmed all other replicas. If it
 * cannot, because too few volumes remain, one of those replicas is read instead, or K of the
 * fragments.
 */
#include "tools/larder/commands/maintenance/evacuation.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/format/erasure/form.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/api/volume_choice.h"
#include "tools/larder/commands/maintenance/departure.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/workers.h"

/* READS is the number of attempts to confirm an object. While a key is locked, the count of tries
 * is held at LOCKED_TRIES, so that client_should_retry() does not give up. */
enum { JOBS = 8, READS = 2, LOCKED_TRIES = 4 };
enum { COPY_MS = 6 * 3600 * 1000 }; /* Copying a large object can take hours. */

struct evacuation {
    const struct volume_choice *choice;
    const struct volume_list *volumes;
    const char *masters;
    struct progress *progress;
    atomic_bool has_failed;      /* A request to the master has failed, which stops the work. */
    atomic_bool has_unconfirmed; /* An object has no confirmed replica elsewhere. */
};

/* The state of one worker thread. */
struct checker {
    struct evacuation *evacuation;
    struct client *client;
    struct http_fetcher *fetcher;
};

/* --- Locations --- */

/* Returns "" or "/svXX" if the location is on this volume and can be read, and otherwise NULL. */
static const char *readable_disk(const struct listed_volume *volume, const char *location)
{
    if (!volume)
        return NULL;

    const char *name = volume->name;
    size_t len = strlen(name);
    if (strncmp(location, name, len) != 0 || (location[len] && location[len] != '/'))
        return NULL;

    const char *rest = location + len;
    const struct listed_disk *disk = volume_list_disk(volume, rest + strspn(rest, "/"));
    bool is_readable =
        volume_readable(volume->now.state) && (!disk || volume_readable(disk->now.state));
    return is_readable ? rest : NULL;
}

/* Returns whether the location is a readable disk of a running volume that leaves. */
static bool is_leaving(const struct volume_choice *choice, const char *location)
{
    for (size_t i = 0; i < choice->count; i++)
        if (readable_disk(choice->items[i].entry, location) &&
            departure_is_running(&choice->items[i]))
            return true;
    return false;
}

/* Returns whether a volume that leaves has a file of the object that is not known to be bad. */
static bool can_be_saved(const struct volume_choice *choice, const struct record *rec)
{
    if (rec->loss_acknowledged)
        return false;
    for (size_t i = 0; info_is_visible(rec) && i < rec->location_count; i++)
        if (is_leaving(choice, rec->locations[i]) && !(record_bad_bits(rec) >> i & 1))
            return true;
    return false;
}

/* --- One object --- */

static bool must_stop(struct evacuation *evacuation)
{
    return evacuation->has_failed || interrupt_seen();
}

/* Reads the record into `info`, which is left empty after a failure. Returns true if the volumes
 * that leave have nothing to save any more. */
static bool is_settled(struct checker *checker, const struct key *key, struct info *info)
{
    enum status st;
    info_free(info);
    info_init(info);
    if (info_fetch_quietly(checker->client, key, info, &st))
        return !can_be_saved(checker->evacuation->choice, &info->record);
    return !st && client_status(checker->client) == 404;
}

/* Asks the master to move the object. Returns true if the object is still on a volume that leaves,
 * so that the caller must read another replica. Between retries it checks the record, because the
 * drain works on the same keys: the drain locks a key while it copies the object, and may settle
 * the key first. */
static bool request_move(struct checker *checker, const struct key *key, struct info *info)
{
    const struct http_call_spec spec = {
        .method = "REBALANCE", .repeatable = true, .timeout_ms = COPY_MS};
    uint64_t until_ms = loop_now_ms() + COPY_MS;

    for (unsigned tries = 0; !must_stop(checker->evacuation);) {
        enum status st = client_key_send(checker->client, &spec, key, "");
        int http = st ? 0 : client_status(checker->client);
        if (http == 204 || http == 404)
            return !is_settled(checker, key, info);

        /* A locked key is retried for as long as a copy may take. */
        if (http == 409 && tries > LOCKED_TRIES && loop_now_ms() < until_ms)
            tries = LOCKED_TRIES;
        if (!client_should_retry(checker->client, st, &tries)) {
            if (!atomic_exchange(&checker->evacuation->has_failed, true))
                client_explain(checker->client, st, "confirm the replicas of", key);
        } else if (is_settled(checker, key, info)) {
            break;
        }
    }
    return false;
}

/*
 * Reads one file from its volume, and returns whether it is intact. A fragment must be sealed and
 * have the recorded MD5, but a replica passes if the record has no MD5. If the file is not intact,
 * `why` gets the reason, unless its location cannot be read at all.
 */
static bool is_intact(struct checker *checker, const struct info *info, struct object_file file,
                      char why[VOLUME_WHY])
{
    const struct record *rec = &info->record;
    const char *md5 = record_file_md5(rec, file.label);

    for (size_t i = 0; i < checker->evacuation->volumes->count; i++) {
        const struct listed_volume *volume = &checker->evacuation->volumes->items[i];
        const char *disk = readable_disk(volume, file.location);
        char address[VOLUME_NAME_MAX + 16];
        struct volume_copy copy;
        if (!disk)
            continue;

        (void)snprintf(address, sizeof address, "%s%s", volume->address, disk);
        const struct volume_file wanted = {address, &info->key, rec->generation, rec->naming,
                                           file.label};
        if (volume_file_read(checker->fetcher, &wanted, &copy, NULL, NULL, why))
            return false;

        bool is_sealed = copy.exists && !copy.is_unsealed;
        if (is_sealed && (*md5 ? strcmp(md5, copy.md5) == 0 : !label_is_fragment(file.label)))
            return true;
        (void)snprintf(why, VOLUME_WHY,
                       "the %s on %s is missing or corrupt. Run 'larder verify --deep --repair'",
                       label_is_fragment(file.label) ? "fragment" : "one", address);
        return false;
    }
    return false;
}

/*
 * Reads the object's files on the volumes that stay, until the intact ones are enough to read the
 * object. If they are not, it returns false, and `why` has the reason.
 */
static bool is_readable_elsewhere(struct checker *checker, const struct info *info,
                                  char why[VOLUME_WHY])
{
    const struct record *rec = &info->record;
    uint64_t intact = 0;
    (void)snprintf(why, VOLUME_WHY, "%s",
                   record_has_fragments(rec)
                       ? "too few of its fragments are on other volumes that are up"
                       : "no volume that is up has one, or has accepted one");

    for (size_t i = 0; i < rec->location_count; i++) {
        bool is_candidate = !is_leaving(checker->evacuation->choice, rec->locations[i]) &&
                            !(record_bad_bits(rec) >> i & 1);
        if (is_candidate && is_intact(checker, info, record_file(rec, i), why))
            intact |= UINT64_C(1) << i;
        if (form_is_readable(rec->labels, rec->location_count, intact))
            return true;
    }
    return false;
}

/* Moves one object, or confirms that it is readable elsewhere. After a failed read it tries again,
 * because a client may just have replaced the object. */
static void check_key(void *state, void *item)
{
    struct checker *checker = state;
    struct key *key = item;
    char why[VOLUME_WHY] = "";
    SCOPED_INFO info = {};

    bool is_unconfirmed = true;
    for (int i = 0; i < READS && is_unconfirmed; i++) {
        bool must_read = request_move(checker, key, &info);
        is_unconfirmed = must_read && !is_readable_elsewhere(checker, &info, why);
    }

    /* Only the first such object is reported. */
    if (is_unconfirmed && !atomic_exchange(&checker->evacuation->has_unconfirmed, true)) {
        SCOPED_BUF name = {};
        key_encode(&name, key->bytes, key->len);
        output_error("could not confirm %s of %s: %s",
                     record_has_fragments(&info.record) ? "enough other fragments"
                                                        : "another replica",
                     buf_text(&name), why);
    }

    progress_add(checker->evacuation->progress, 1);
    free(key);
}

/* --- All objects --- */

static void checker_end(void *state)
{
    struct checker *checker = state;
    client_free(checker->client);
    http_fetcher_free(checker->fetcher);
    free(checker);
}

static void *checker_begin(void *arg)
{
    struct evacuation *evacuation = arg;
    struct checker *checker = xmalloc(sizeof *checker);
    *checker = (struct checker){evacuation, client_new(evacuation->masters), http_fetcher_new()};
    if (checker->client && checker->fetcher)
        return checker;
    checker_end(checker);
    return NULL;
}

bool evacuation_run(const struct departure *departure, const struct volume_choice *choice,
                    struct client *client, const char *masters)
{
    struct evacuation evacuation = {.choice = choice,
                                    .volumes = &departure->volumes,
                                    .masters = masters,
                                    .progress = progress_new("confirming", "keys", 0)};
    const struct workers_callbacks work = {checker_begin, check_key, checker_end, &evacuation};
    struct workers *workers = workers_new(JOBS, &work);
    if (!workers) {
        progress_free(evacuation.progress);
        output_error("could not start the threads or their connections");
        return false;
    }

    struct keylist *list = keylist_new(client, "/", 1);
    SCOPED_INFO info = {};

    enum status st = ST_OK;
    while (!st && !must_stop(&evacuation)) {
        st = keylist_next(list, &info);
        if (!st && can_be_saved(choice, &info.record))
            workers_submit_copy(workers, &info.key, sizeof info.key);
    }

    keylist_free(list);
    workers_finish(workers);
    progress_free(evacuation.progress);

    /* ST_NOT_FOUND means that the listing has reached its end. */
    return st == ST_NOT_FOUND && !must_stop(&evacuation) && !evacuation.has_unconfirmed;
}
