/*
 * Sends the revivals of each chosen object. Its versions and delete markers go from the newest to
 * the oldest, so that an outdated or deleted version never becomes current, even if the command is
 * killed. A scan has that order, except that it begins each object with the null version.
 */
#include "tools/larder/recovery/rescue/revive.h"

#include "common/format/network/url.h"
#include "common/format/objects/guard_keys.h"
#include "common/http/client/http_call.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/buckets/settings.h"
#include "tools/larder/api/client.h"
#include "tools/larder/recovery/old_disk.h"
#include "tools/larder/recovery/old_sidecar.h"
#include "tools/larder/recovery/rescue/old_version.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { REQUEST_MS = 60000 };

struct reviver {
    const struct rescue *rescue;
    struct client *client;
    struct revive_choice *choice;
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
    SCOPED_BUF name = BUF_INIT;
    old_sidecar_name(&name, home);
    say("skipped   %s: %s\n", buf_text(&name), why);
}

static enum status post(struct reviver *reviver, const struct revival *revival)
{
    SCOPED_BUF path = BUF_INIT, body = BUF_INIT;
    buf_adds(&path, ROUTE_FINDINGS "?revival");
    url_put_bytes(&path, "key", reviver->object.bytes, reviver->object.len);
    revival_write(&body, &reviver->object, revival);
    if (!buf_ok(&path) || !buf_ok(&body))
        return ST_NO_MEMORY;

    const struct http_call_spec spec = {.method = "POST",
                                        .repeatable = true,
                                        .has_body = true,
                                        .body = body.data,
                                        .body_length = (int64_t)body.len,
                                        .timeout_ms = REQUEST_MS};
    unsigned tries = 0;
    enum status st;
    do
        st = client_send(reviver->client, &spec, buf_text(&path));
    while (client_should_retry(reviver->client, st, &tries));
    return st;
}

/* Warns if the master's last response has reported a public ACL. */
static void say_if_public(const struct reviver *reviver, const struct key *home)
{
    const char *verdict = client_header(reviver->client, REVIVAL_PUBLIC);
    char bucket[KEY_BUCKET_MAX + 1];
    if (!verdict || !key_is_client_object(&reviver->object) ||
        !settings_bucket_of(reviver->object.bytes, bucket))
        return;

    SCOPED_BUF name = BUF_INIT, word = BUF_INIT;
    history_full_name(&name, key_is_sidecar(home) ? &reviver->object : home);
    key_encode(&word, bucket, strlen(bucket));
    say("public    %s: it %s with a public ACL. To close it and the rest of its bucket, run "
        "'larder bucket %s --public off' afterwards\n",
        buf_text(&name), strcmp(verdict, "yes") == 0 ? "returns" : "may return", buf_text(&word));
}

/* Sends a revival, and prints the outcome. Returns ST_CONDITION if the master refuses it. */
static enum status offer(struct reviver *reviver, const struct key *home,
                         const struct revival *revival)
{
    SCOPED_BUF text = BUF_INIT;
    enum status st = post(reviver, revival);

    switch (st ? 0 : client_status(reviver->client)) {
    case 200: /* The index already has it. */
        say_if_public(reviver, home);
        return ST_OK;
    case 204:
        old_sidecar_name(&text, home);
        say("%-9s %s\n", revival->dry_run ? "found" : "verified", buf_text(&text));
        say_if_public(reviver, home);
        return ST_OK;
    case 412:
        (void)client_reason(reviver->client, &text);
        say_skipped(home, buf_text(&text));
        return ST_CONDITION;
    case 400:
    case 501:
        output_error("the master does not accept unknown objects. If it runs release 1.5.0 or "
                     "earlier, upgrade it, and run this command again");
        return ST_PEER;
    default:
        return client_explain(reviver->client, st, "bring back", &reviver->object);
    }
}

/* Adds the version's sidecar, if it has one. Returns why that is not possible, or NULL. */
static const char *add_sidecar(struct reviver *reviver, struct revival *revival)
{
    struct scan_group *group = &reviver->looked_up;
    struct key key;
    if (!key_is_client_object(&reviver->object))
        return NULL;

    enum status st = version_sidecar_key(&key, &reviver->object, revival->generation);
    if (!st)
        st = scan_lookup(reviver->lookup, &key, group);
    if (st)
        return status_text(st);
    if (!group->files.count)
        return NULL;

    /* Ignore a sidecar that is older than its version. An earlier object with generation 0 may have
     * left it. */
    if (!revival->generation &&
        old_disk_newest(&group->files)->modified < revival->version.meta.time_ms)
        return NULL;

    const char *why = old_version_describe(&revival->sidecar, group, &reviver->rescue->live);
    if (!why)
        return NULL;
    say_skipped(&key, why);
    return "it would lose its tags, lock and ACL, which the line above is about";
}

/* Fills in the revival of the group's version or sidecar. Returns why it cannot be brought back, or
 * NULL. */
static const char *describe(struct reviver *reviver, const struct scan_group *group,
                            struct revival *revival)
{
    const struct live_disks *live = &reviver->rescue->live;
    struct key object;
    if (key_is_sidecar(&group->key)) {
        revival->generation = version_key_object(&object, &group->key).generation;
        return old_version_describe(&revival->sidecar, group, live);
    }

    if (reviver->newest == NEWEST_SKIPPED && !reviver->is_named)
        return "a newer version was skipped, so this one could become current. To accept that, "
               "name its key with --unknown";

    const char *why = old_version_describe(&revival->version, group, live);
    revival->generation = revival->version.rec.generation;
    if (why)
        return why;
    return add_sidecar(reviver, revival);
}

/* Revives one version or sidecar. ST_CONDITION stands for a skipped one, which is no failure. */
static enum status revive_group(struct reviver *reviver, const struct scan_group *group)
{
    struct revival revival = {.dry_run = reviver->rescue->dry_run};
    enum status st = ST_CONDITION;
    const char *why = describe(reviver, group, &revival);
    if (interrupt_seen())
        st = ST_CLOSED;
    else if (why)
        say_skipped(&group->key, why);
    else
        st = offer(reviver, &group->key, &revival);
    revival_free(&revival);

    if (reviver->newest == NEWEST_AWAITED && !key_is_sidecar(&group->key))
        reviver->newest = st ? NEWEST_SKIPPED : NEWEST_IN_STORE;
    return st == ST_CONDITION ? ST_OK : st;
}

/* Revives the waiting null version, unless a version with this generation is newer and must precede
 * it. With generation 0, the null version waits no longer. */
static enum status revive_null(struct reviver *reviver, uint64_t generation)
{
    const struct scan_list *files = &reviver->null.files;
    if (!files->count || old_disk_newest(files)->generation < generation)
        return ST_OK;
    enum status st = revive_group(reviver, &reviver->null);
    scan_group_clear(&reviver->null);
    return st;
}

static bool is_current(const struct reviver *reviver, const struct key *key)
{
    return !key_order(key->bytes, key->len, reviver->object.bytes, reviver->object.len);
}

static void begin_object(struct reviver *reviver, const struct key *object)
{
    reviver->object = *object;
    reviver->newest = NEWEST_AWAITED;
    reviver->is_named = false;
    for (size_t i = 0; i < reviver->choice->count; i++) {
        struct named_key *named = &reviver->choice->named[i];
        if (is_current(reviver, &named->key))
            reviver->is_named = named->is_found = true;
    }
}

static enum status visit(struct reviver *reviver, const struct scan_group *group)
{
    struct key object;
    struct version_id id = version_key_object(&object, &group->key);
    bool is_next_object = !is_current(reviver, &object);
    enum status st = revive_null(reviver, is_next_object ? 0 : id.generation);
    if (is_next_object)
        begin_object(reviver, &object);
    if (st || !(reviver->choice->all || reviver->is_named))
        return st;

    /* The null version is only put aside, for revive_null(). */
    if (id.kind == VERSION_NONE)
        return scan_lookup(reviver->lookup, &object, &reviver->null);

    /* If a sidecar's version is unknown too, the two are sent together. */
    if (id.kind == VERSION_SIDECAR) {
        st = old_disk_find_version(reviver->lookup, &group->key, &reviver->looked_up);
        if (st != ST_NOT_FOUND)
            return st;
    }
    return revive_group(reviver, group);
}

enum status revive_run(const struct rescue *rescue, struct client *client,
                       struct revive_choice *choice, const struct scan *unknown)
{
    struct reviver reviver = {
        .rescue = rescue, .client = client, .choice = choice, .lookup = scan_reader_new(unknown)};
    struct scan_reader *reader = scan_reader_new(unknown);
    struct scan_group group = {0};

    enum status st = reader && reviver.lookup ? ST_OK : ST_NO_MEMORY;
    while (!st) {
        st = scan_next(reader, &group);
        if (!st)
            st = visit(&reviver, &group);
    }
    if (st == ST_NOT_FOUND)
        st = revive_null(&reviver, 0);

    for (size_t i = 0; i < choice->count && !st; i++)
        if (!choice->named[i].is_found)
            say_skipped(&choice->named[i].key, "no unknown object has this key");

    scan_group_free(&group);
    scan_group_free(&reviver.null);
    scan_group_free(&reviver.looked_up);
    scan_reader_free(reviver.lookup);
    scan_reader_free(reader);
    return st;
}
