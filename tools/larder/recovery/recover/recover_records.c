/*
 * Sends the revivals of each chosen object. Its versions and delete markers go from the newest to
 * the oldest, so that an outdated or deleted version never becomes current, even if the command is
 * killed. A scan has that order, except that it begins each object with the null version.
 */
#include "tools/larder/recovery/recover/recover_records.h"

#include "common/format/network/url.h"
#include "common/format/objects/guard_keys.h"
#include "common/http/client/http_call.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/buckets/settings.h"
#include "tools/larder/api/client.h"
#include "tools/larder/recovery/old_disk.h"
#include "tools/larder/recovery/old_sidecar.h"
#include "tools/larder/recovery/recover/old_version.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { REQUEST_MS = 60000 };

struct record_recovery {
    const struct file_recovery *recovery;
    struct client *client;
    struct recover_records_choice *choice;
    /* A second reader of the unknown files, and the result of its latest lookup. */
    struct scan_reader *lookup;
    struct scan_group looked_up;
    /* The remaining members describe the current object. */
    struct key object;
    bool is_named; /* Whether the user has given its key. */
    /* What has become of its newest unknown version. */
    enum { NEWEST_AWAITED, NEWEST_IN_STORE, NEWEST_SKIPPED } newest;
    struct scan_group null; /* The null version, which waits here until it is its turn. */
};

static void say_skipped(const struct key *home, const char *why)
{
    SCOPED_BUF name = {};
    old_sidecar_name(&name, home);
    say("skipped   %s: %s\n", buf_text(&name), why);
}

static enum status post(struct record_recovery *records, const struct revival *revival)
{
    SCOPED_BUF path = {}, body = {};
    buf_adds(&path, ROUTE_FINDINGS "?revival");
    url_put_bytes(&path, "key", records->object.bytes, records->object.len);
    revival_write(&body, &records->object, revival);

    const struct http_call_spec spec = {.method = "POST",
                                        .repeatable = true,
                                        .has_body = true,
                                        .body = body.data,
                                        .body_length = (int64_t)body.len,
                                        .timeout_ms = REQUEST_MS};
    unsigned tries = 0;
    enum status st;
    do
        st = client_send(records->client, &spec, buf_text(&path));
    while (client_should_retry(records->client, st, &tries));
    return st;
}

/* Warns if the master's last response has reported a public ACL. */
static void say_if_public(const struct record_recovery *records, const struct key *home)
{
    const char *verdict = client_header(records->client, REVIVAL_PUBLIC);
    char bucket[KEY_BUCKET_MAX + 1];
    if (!verdict || !key_is_client_object(&records->object) ||
        !settings_bucket_of(records->object.bytes, bucket))
        return;

    SCOPED_BUF name = {}, word = {};
    history_full_name(&name, key_is_sidecar(home) ? &records->object : home);
    key_encode(&word, bucket, strlen(bucket));
    say("public    %s: it %s with a public ACL. To close it and the rest of its bucket, run "
        "'larder bucket %s --public off' afterwards\n",
        buf_text(&name), strcmp(verdict, "yes") == 0 ? "returns" : "may return", buf_text(&word));
}

/* Sends a revival, and prints the outcome. Returns ST_CONDITION if the master refuses it. */
static enum status offer(struct record_recovery *records, const struct key *home,
                         const struct revival *revival)
{
    SCOPED_BUF text = {};
    enum status st = post(records, revival);

    switch (st ? 0 : client_status(records->client)) {
    case 200: /* The index already has it. */
        say_if_public(records, home);
        return ST_OK;
    case 204:
        old_sidecar_name(&text, home);
        say("%-9s %s\n", revival->dry_run ? "found" : "verified", buf_text(&text));
        say_if_public(records, home);
        return ST_OK;
    case 412:
        (void)client_reason(records->client, &text);
        say_skipped(home, buf_text(&text));
        return ST_CONDITION;
    default:
        return client_explain(records->client, st, "bring back", &records->object);
    }
}

/* Adds the version's sidecar, if it has one. Returns why that is not possible, or NULL. */
static const char *add_sidecar(struct record_recovery *records, struct revival *revival)
{
    struct scan_group *group = &records->looked_up;
    struct key key;
    if (!key_is_client_object(&records->object))
        return NULL;

    enum status st = version_sidecar_key(&key, &records->object, revival->generation);
    if (!st)
        st = scan_lookup(records->lookup, &key, group);
    if (st)
        return status_text(st);
    if (!group->files.count)
        return NULL;

    /* Ignore a sidecar that is older than its version. An earlier object with generation 0 may have
     * left it. */
    if (!revival->generation &&
        old_disk_newest(&group->files)->modified < revival->version.meta.time_ms)
        return NULL;

    const char *why = old_version_describe(&revival->sidecar, group, &records->recovery->live);
    if (!why)
        return NULL;
    say_skipped(&key, why);
    return "it would lose its tags, lock and ACL, which the line above is about";
}

/* Fills in the revival of the group's version or sidecar. Returns why it cannot be brought back, or
 * NULL. */
static const char *describe(struct record_recovery *records, const struct scan_group *group,
                            struct revival *revival)
{
    const struct live_disks *live = &records->recovery->live;
    struct key object;
    if (key_is_sidecar(&group->key)) {
        revival->generation = version_key_object(&object, &group->key).generation;
        return old_version_describe(&revival->sidecar, group, live);
    }

    if (records->newest == NEWEST_SKIPPED && !records->is_named)
        return "a newer version was skipped, so this one could become current. To accept that, "
               "name its key with --unknown";

    const char *why = old_version_describe(&revival->version, group, live);
    revival->generation = revival->version.rec.generation;
    if (why)
        return why;
    return add_sidecar(records, revival);
}

/* Recovers one version or sidecar. ST_CONDITION stands for a skipped one, which is no failure. */
static enum status recover_group(struct record_recovery *records, const struct scan_group *group)
{
    struct revival revival = {.dry_run = records->recovery->dry_run};
    enum status st = ST_CONDITION;
    const char *why = describe(records, group, &revival);
    if (interrupt_seen())
        st = ST_CLOSED;
    else if (why)
        say_skipped(&group->key, why);
    else
        st = offer(records, &group->key, &revival);
    revival_free(&revival);

    if (records->newest == NEWEST_AWAITED && !key_is_sidecar(&group->key))
        records->newest = st ? NEWEST_SKIPPED : NEWEST_IN_STORE;
    return st == ST_CONDITION ? ST_OK : st;
}

/* Recovers the waiting null version, unless a version with this generation is newer and must
 * precede it. With generation 0, the null version waits no longer. */
static enum status recover_null(struct record_recovery *records, uint64_t generation)
{
    const struct scan_list *files = &records->null.files;
    if (!files->count || old_disk_newest(files)->generation < generation)
        return ST_OK;
    enum status st = recover_group(records, &records->null);
    scan_group_clear(&records->null);
    return st;
}

static bool is_current(const struct record_recovery *records, const struct key *key)
{
    return !key_order(key->bytes, key->len, records->object.bytes, records->object.len);
}

static void begin_object(struct record_recovery *records, const struct key *object)
{
    records->object = *object;
    records->newest = NEWEST_AWAITED;
    records->is_named = false;
    for (size_t i = 0; i < records->choice->count; i++) {
        struct named_key *named = &records->choice->named[i];
        if (is_current(records, &named->key))
            records->is_named = named->is_found = true;
    }
}

static enum status visit(struct record_recovery *records, const struct scan_group *group)
{
    struct key object;
    struct version_id id = version_key_object(&object, &group->key);
    bool is_next_object = !is_current(records, &object);
    enum status st = recover_null(records, is_next_object ? 0 : id.generation);
    if (is_next_object)
        begin_object(records, &object);
    if (st || !(records->choice->all || records->is_named))
        return st;

    /* The null version is only put aside, for recover_null(). */
    if (id.kind == VERSION_NONE)
        return scan_lookup(records->lookup, &object, &records->null);

    /* If a sidecar's version is unknown too, the two are sent together. */
    if (id.kind == VERSION_SIDECAR) {
        st = old_disk_find_version(records->lookup, &group->key, &records->looked_up);
        if (st != ST_NOT_FOUND)
            return st;
    }
    return recover_group(records, group);
}

enum status recover_records_run(const struct file_recovery *recovery, struct client *client,
                                struct recover_records_choice *choice, const struct scan *unknown)
{
    struct record_recovery records = {.recovery = recovery,
                                      .client = client,
                                      .choice = choice,
                                      .lookup = scan_reader_new(unknown)};
    struct scan_reader *reader = scan_reader_new(unknown);
    struct scan_group group = {};

    enum status st = ST_OK;
    while (!st) {
        st = scan_next(reader, &group);
        if (!st)
            st = visit(&records, &group);
    }
    if (st == ST_NOT_FOUND)
        st = recover_null(&records, 0);

    for (size_t i = 0; i < choice->count && !st; i++)
        if (!choice->named[i].is_found)
            say_skipped(&choice->named[i].key, "no unknown object has this key");

    scan_group_free(&group);
    scan_group_free(&records.null);
    scan_group_free(&records.looked_up);
    scan_reader_free(records.lookup);
    scan_reader_free(reader);
    return st;
}
