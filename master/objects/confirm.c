/*
 * Checks with the volume servers that an object in the index is still the current version.
 *
 * The directory of each replica is listed in turn. A HEAD would not be enough, because the file of
 * a replaced object stays for a while next to the newer version, and the file of an unlinked object
 * stays permanently. A HEAD is used only if a server cannot list directories.
 *
 * Some file names are split into directories (name.h), so a newer version may be in a different
 * directory from the version in the index. In that case, the directory of the newer version is
 * listed first. So is the directory that its fragments would have.
 *
 * A fragment is checked like a replica, but K of them must be present.
 *
 * A noncurrent version or a delete marker is checked under its version key. Later versions do not
 * affect it, except that a null version replaces an earlier one.
 *
 * A volume server cannot be queried for the tombstone of one key, so the disk's entire list of
 * tombstones is read. That is done only if some replicas are missing and others remain.
 */
#include "master/objects/confirm.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/format/network/url.h"
#include "common/format/objects/name.h"
#include "common/format/objects/version.h"
#include "common/http/client/http_client.h"
#include "common/protocol/routes.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/index/trust.h"
#include "master/objects/stored.h"
#include "master/volumes/disks.h"
#include "master/volumes/volume_request.h"

enum { TIMEOUT_MS = 5000 };

/* The requests for one location, in order. They list the directory that a newer version's fragments
 * would have, that of a newer replica, and that of the file itself. HEAD_CURRENT replaces them if
 * the server cannot list directories. */
enum step { LIST_FRAGMENTS, LIST_NEWER, LIST_CURRENT, HEAD_CURRENT };

/* What the check has found at one replica's location. */
enum finding {
    UNKNOWN, /* The volume has not been asked, or has not responded. */
    PRESENT,
    UNREADABLE,
    MISSING,
    MAYBE_DELETED /* The replica is missing, and its disk's tombstones have not been read yet. */
};

struct confirmation {
    struct worker *worker;
    struct stored object;
    struct key file_key;       /* the key that name_parse() gives for the object's file */
    struct key tombstone_key;  /* the key whose tombstone would cover the object */
    enum version_kind history; /* the kind of the object's history key, or VERSION_NONE */
    struct buf current;        /* the path of a replica of the object */
    struct buf file_path;      /* the path of `file` */
    struct buf newer;          /* the path that a newer version would have, up to its generation */
    struct buf fragment;       /* the path that a fragment of a newer version would have */
    struct buf path;           /* a scratch path that starts with the directory being listed */
    size_t directory_len;
    struct object_file file; /* the file that is being checked */
    enum finding *finding;   /* its element of `findings` */
    bool has_lower_null;     /* Its location has a null version of a lower generation. */
    enum step step;
    uint64_t tried; /* for stored_next_file() */
    enum finding findings[RECORD_REPLICAS_MAX];
    bool must_confirm;  /* trust_must_confirm() was true when the check began. */
    bool changed;       /* The object was unlinked, replaced or deleted. */
    enum status lookup; /* the result of reading the record */
    struct loop_message message;
    confirm_done *done;
    void *arg;
};

/* Returns one bit for each replica that has this finding. */
static uint64_t replicas_with(const struct confirmation *check, enum finding finding)
{
    uint64_t replicas = 0;
    for (size_t i = 0; i < check->object.rec.location_count; i++)
        if (check->findings[i] == finding)
            replicas |= (uint64_t)1 << i;
    return replicas;
}

static void finish(struct confirmation *check, enum status st)
{
    check->done(check->arg, st, replicas_with(check, PRESENT));
    stored_free(&check->object);
    buf_free(&check->current);
    buf_free(&check->file_path);
    buf_free(&check->newer);
    buf_free(&check->fragment);
    buf_free(&check->path);
    free(check);
}

/*
 * Returns the result of the check so far.
 *
 * If some replicas are missing and others remain, the cause is unclear. The missing ones may have
 * been moved or lost. Or the object may have been deleted, without leaving a tombstone on their
 * disks. If an operator chose to restore the index, the object is served anyway. If the index
 * turned out to be an outdated copy, the object is not served.
 */
static enum status conclusion(const struct confirmation *check)
{
    const struct record *rec = &check->object.rec;
    bool is_readable =
        form_is_readable(rec->labels, rec->location_count, replicas_with(check, PRESENT));
    bool some_missing = replicas_with(check, MISSING) || replicas_with(check, MAYBE_DELETED);
    bool may_be_deleted =
        some_missing && !(is_readable && trust_may_serve_in_doubt(check->worker->master));
    if (check->must_confirm && (check->changed || may_be_deleted))
        return ST_LAGGING;
    return is_readable ? ST_OK : ST_UNAVAILABLE;
}

/* Returns true if a later file with this naming takes the place of the object. */
static bool is_replaced_by(const struct confirmation *check, enum naming naming)
{
    return check->history == VERSION_NONE || check->history == VERSION_SIDECAR ||
           (check->history == VERSION_NULL && naming_is_null(naming));
}

/* Returns true if a listed file is known to belong to an object with another MD5. */
static bool is_other_object(const struct record *rec, const struct json *entry, struct label label)
{
    const char *md5 = json_text(json_member(entry, "md5"));
    const char *text = json_text(json_member(entry, "manifest"));
    struct manifest manifest;
    if (label_is_fragment(label))
        md5 = text && manifest_parse(text, strlen(text), &manifest) ? manifest.md5 : NULL;
    return md5 && *md5 && *rec->md5 && strcmp(md5, rec->md5) != 0;
}

/* Examines one entry of a listed directory. It sets `changed` if the entry shows that the object
 * was replaced or unlinked, and sets the finding if the entry is the file itself. */
static void read_entry(struct confirmation *check, const struct json *entry)
{
    const struct stored *object = &check->object;
    const char *name = json_text(json_member(entry, "name"));
    struct label label;
    struct key key;
    uint64_t generation;
    enum naming naming;
    buf_truncate(&check->path, check->directory_len);
    buf_adds(&check->path, name ? name : "");

    /* A long file name is split into directories that end in '-', possibly in the middle of its
     * generation number. Such a directory holds a newer version if it sorts after the current
     * file's path. */
    bool is_split_directory =
        is_replaced_by(check, NAMING_LARDER) &&
        strncmp(buf_text(&check->path), check->newer.data, check->newer.len) == 0 &&
        check->path.data[check->path.len - 1] == '-';
    if (is_split_directory && strcmp(check->path.data, check->current.data) > 0)
        check->changed = true;

    if (name_parse(buf_text(&check->path), check->path.len, &key, &generation, &naming, &label) ||
        strcmp(key.bytes, check->file_key.bytes) != 0)
        return;

    if (generation < object->rec.generation && naming_is_null(naming) &&
        naming_is_null(object->rec.naming))
        check->has_lower_null = true;

    if (generation < object->rec.generation ||
        (generation > object->rec.generation && !is_replaced_by(check, naming)))
        return;
    if (generation > object->rec.generation || json_bool(json_member(entry, "unlinked"), false) ||
        is_other_object(&object->rec, entry, label))
        check->changed = true;
    else if (check->step == LIST_CURRENT && label_equal(label, check->file.label) &&
             *check->finding != PRESENT)
        *check->finding = json_bool(json_member(entry, "unreadable"), false) ? UNREADABLE : PRESENT;
}

static size_t directory_len(const struct buf *path)
{
    return (size_t)(strrchr(path->data, '/') + 1 - path->data);
}

static bool in_same_directory(const struct buf *a, const struct buf *b)
{
    size_t len = directory_len(a);
    return len == directory_len(b) && !memcmp(a->data, b->data, len);
}

/* Returns whether an item in a disk's list of tombstones deletes the object. It overwrites
 * `check->path`. */
static bool covers_object(struct confirmation *check, const struct json *tombstone)
{
    const char *path = json_text(json_member(tombstone, "path"));
    struct key key;
    uint64_t generation;
    enum naming naming;
    struct label label;
    buf_clear(&check->path);
    buf_addf(&check->path, "/%s", path ? path : "");
    return !name_parse(buf_text(&check->path), check->path.len, &key, &generation, &naming,
                       &label) &&
           !label_is_fragment(label) && strcmp(key.bytes, check->tombstone_key.bytes) == 0 &&
           (uint64_t)json_int(json_member(tombstone, "generation"), 0) >=
               check->object.rec.generation;
}

static void check_tombstones(struct confirmation *check);

static void tombstones_done(void *arg, struct http_call *call, enum status st)
{
    struct confirmation *check = arg;
    size_t len = 0;
    const char *body = !st && http_call_status(call) == 200 ? http_call_body(call, &len) : NULL;
    struct json *json = body ? json_parse_names(body, len, NULL) : NULL;
    const struct json *list = json_member(json, "tombstones");

    /* A list that cannot be read might contain the tombstone. */
    check->changed = !list && (st || http_call_status(call) != 404);
    for (size_t i = 0; i < json_count(list) && !check->changed; i++)
        check->changed = covers_object(check, json_item(list, i));
    json_free(json);
    check_tombstones(check);
}

/* Reads the tombstones of the next disk that lacks its replica. If none is left, or if they could
 * not change the result, it ends the check. */
static void check_tombstones(struct confirmation *check)
{
    const struct http_call_spec spec = {
        .method = "GET", .done = tombstones_done, .arg = check, .timeout_ms = TIMEOUT_MS};
    uint64_t unread = replicas_with(check, MAYBE_DELETED);
    if (!check->must_confirm || !unread || conclusion(check)) {
        finish(check, conclusion(check));
        return;
    }

    int replica = __builtin_ctzll(unread);
    const char *location = check->object.rec.locations[replica];
    check->findings[replica] = MISSING;

    /* A location is the name of a volume, optionally followed by that of a disk. */
    const char *disk = strrchr(location, '/');
    if (!disk || !disks_number(disk + 1))
        disk = location + strlen(location);
    char volume[VOLUME_NAME_MAX + 1];
    (void)snprintf(volume, sizeof volume, "%.*s", (int)(disk - location), location);

    buf_clear(&check->path);
    buf_adds(&check->path, ROUTE_TOMBSTONES);
    url_put_text(&check->path, "place", *disk ? disk : "/");
    (void)volume_request(check->worker, volume, buf_text(&check->path), &spec);
}

static void send_step(struct confirmation *check, enum step step);

static void check_next_replica(struct confirmation *check)
{
    uint64_t before = check->tried;
    const struct record *rec = &check->object.rec;
    check->file = stored_next_file(check->worker, &check->object, false, &check->tried);
    if (!check->file.location) {
        check_tombstones(check);
        return;
    }

    struct buf *path = &check->file_path;
    buf_clear(path);
    enum status st =
        name_path(path, &check->object.key, rec->generation, rec->naming, check->file.label);
    if (st) {
        finish(check, st);
        return;
    }

    /* stored_next_file() has added the chosen file's bit to `tried`. */
    check->finding = &check->findings[__builtin_ctzll(check->tried ^ before)];
    check->has_lower_null = false;
    send_step(check, check->must_confirm ? LIST_FRAGMENTS : LIST_NEWER);
}

static void listing_done(void *arg, struct http_call *call, enum status st)
{
    struct confirmation *check = arg;
    const struct master *master = check->worker->master;
    size_t len = 0;
    int status = st ? 0 : http_call_status(call);
    const char *body = status == 200 ? http_call_body(call, &len) : NULL;
    struct json *listing = body ? json_parse_names(body, len, NULL) : NULL;
    bool known = listing || status == 404;
    bool cannot_list = !known && (status == 200 || status == 403 || status == 405);

    for (size_t i = 0; i < json_count(listing); i++)
        read_entry(check, json_item(listing, i));
    json_free(listing);

    if (cannot_list && check->must_confirm && !trust_may_serve_in_doubt(master)) {
        finish(check, ST_LAGGING);
    } else if (cannot_list) {
        send_step(check, HEAD_CURRENT);
    } else if (known && check->step != LIST_CURRENT) {
        send_step(check, check->step == LIST_FRAGMENTS ? LIST_NEWER : LIST_CURRENT);
    } else {
        if (known && *check->finding == UNKNOWN) {
            bool keeps_tombstones =
                volumes_kind(master->volumes, check->file.location) == VOLUME_LARDER;
            *check->finding = keeps_tombstones ? MAYBE_DELETED : MISSING;
            /* A key that was deleted and written again starts over at generation 0. */
            check->changed |= check->has_lower_null;
        }
        check_next_replica(check);
    }
}

static void head_done(void *arg, struct http_call *call, enum status st)
{
    struct confirmation *check = arg;
    int status = st ? 0 : http_call_status(call);
    if (status == 200)
        *check->finding = PRESENT;
    else if (status == 404)
        *check->finding = MISSING;
    check_next_replica(check);
}

/* Sends the request for a step. A listing is skipped if its directory is that of the file itself,
 * which is listed last anyway. */
static void send_step(struct confirmation *check, enum step step)
{
    if (step == LIST_FRAGMENTS && in_same_directory(&check->fragment, &check->file_path))
        step = LIST_NEWER;
    if (step == LIST_NEWER && in_same_directory(&check->newer, &check->file_path))
        step = LIST_CURRENT;

    bool head = step == HEAD_CURRENT;
    const struct http_call_spec spec = {.method = head ? "HEAD" : "GET",
                                        .done = head ? head_done : listing_done,
                                        .arg = check,
                                        .timeout_ms = TIMEOUT_MS};
    const struct buf *file = &check->file_path;
    if (step == LIST_FRAGMENTS)
        file = &check->fragment;
    else if (step == LIST_NEWER)
        file = &check->newer;

    check->step = step;
    check->directory_len = directory_len(file);
    buf_clear(&check->path);
    buf_add(&check->path, file->data, check->directory_len);
    buf_adds(&check->path,
             head ? file->data + check->directory_len : "?meta&fragments&client-keys");

    (void)volume_request(check->worker, check->file.location, buf_text(&check->path), &spec);
}

static void begin(void *arg)
{
    struct confirmation *check = arg;
    if (check->lookup)
        finish(check, check->lookup);
    else
        check_next_replica(check);
}

/* Computes the keys and the paths with which listed files are compared. The current time stands for
 * the generation of a newer version. */
static enum status name_files(struct confirmation *check)
{
    const struct key *key = &check->object.key;
    const struct record *rec = &check->object.rec;
    check->history = version_key_object(&check->file_key, key).kind;
    if (check->history == VERSION_SIDECAR)
        check->file_key = *key;
    check->tombstone_key = check->file_key;

    enum status st = name_path(&check->current, key, rec->generation, rec->naming, REPLICA_LABEL);
    if (!st)
        st = name_path(&check->newer, &check->file_key, loop_wall_ms(), NAMING_LARDER,
                       REPLICA_LABEL);
    if (!st)
        st = name_path(&check->fragment, &check->file_key, loop_wall_ms(), NAMING_LARDER,
                       (struct label){{CODE_DATA_MIN, 1}, 1});
    if (!st && !naming_is_null(rec->naming))
        st = version_key(&check->tombstone_key, &check->file_key,
                         version_id_of(rec->generation, rec->naming));
    return st;
}

void confirm_start(struct worker *worker, const struct key *key, confirm_done *done, void *arg)
{
    struct confirmation *check = xmalloc(sizeof *check);
    *check = (struct confirmation){.worker = worker, .object.key = *key, .done = done, .arg = arg};
    check->must_confirm = trust_must_confirm(worker->master);

    struct record *rec = &check->object.rec;
    enum status st = index_get(worker->master->index, key, rec);
    if (!st && rec->state != KEY_LIVE)
        st = ST_NOT_FOUND;
    if (!st)
        st = name_files(check);
    if (!st)
        buf_truncate(&check->newer, strcspn(check->newer.data, ".") + 1);

    check->lookup = st == ST_NOT_FOUND ? ST_LAGGING : st;
    check->message = (struct loop_message){.fn = begin, .arg = check};
    loop_post(worker->loop, &check->message);
}
