/*
 * Each replica's directory is listed in turn. A HEAD would not do, because the file of a replaced
 * object stays for a while beside the newer version, and that of an unlinked object stays for good.
 */
#include "master/copies/confirm.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/json.h"
#include "common/format/name.h"
#include "common/http/http_client.h"
#include "master/context.h"
#include "master/copies/stored.h"
#include "master/index/index.h"
#include "master/volumes/reach.h"

enum { ANSWER_MS = 5000 };

struct confirmation {
    struct worker *worker;
    struct stored object;
    struct buf path; /* begins with the object's directory */
    size_t directory_len;
    uint64_t tried, asking, holding; /* bits for the places of the record */
    bool missing;                    /* a replica is gone */
    bool changed;                    /* a replica was unlinked, or has a successor */
    confirm_done *done;
    void *arg;
};

static void finish(struct confirmation *check, enum status st)
{
    check->done(check->arg, st, check->holding);
    stored_free(&check->object);
    buf_free(&check->path);
    free(check);
}

/* A missing replica may have been moved or lost, or the object was deleted while the other volumes
 * were offline. An operator who restores a backup has accepted that risk in order to read. */
static enum status judge(const struct confirmation *check)
{
    if (check->changed ||
        (check->missing && (!check->holding || index_outdated(check->worker->master->index))))
        return ST_LAGGING;
    return check->holding ? ST_OK : ST_UNAVAILABLE;
}

static void read_entry(struct confirmation *check, const struct json *entry)
{
    const struct stored *object = &check->object;
    const char *name = json_text(json_member(entry, "name"));
    const char *md5 = json_text(json_member(entry, "md5"));
    struct key key;
    uint64_t generation;
    enum naming naming;
    buf_truncate(&check->path, check->directory_len);
    buf_adds(&check->path, name ? name : "");
    if (name_parse(buf_text(&check->path), check->path.len, &key, &generation, &naming) ||
        strcmp(key.bytes, object->key.bytes) != 0 || generation < object->rec.generation)
        return;
    if (generation > object->rec.generation || json_bool(json_member(entry, "unlinked"), false) ||
        (md5 && *md5 && *object->rec.md5 && strcmp(md5, object->rec.md5) != 0))
        check->changed = true;
    else
        check->holding |= check->asking;
}

static void ask_next(struct confirmation *check);

static void listed(void *arg, struct http_call *call, enum status st)
{
    struct confirmation *check = arg;
    size_t len = 0;
    int status = st ? 0 : http_call_status(call);
    const char *body = status == 200 ? http_call_body(call, &len) : NULL;
    struct json *listing = body ? json_parse_names(body, len, NULL) : NULL;
    for (size_t i = 0; i < json_count(listing); i++)
        read_entry(check, json_item(listing, i));
    if ((listing || status == 404) && !(check->holding & check->asking))
        check->missing = true;
    json_free(listing);
    ask_next(check);
}

static void ask_next(struct confirmation *check)
{
    const struct http_call_spec spec = {
        .method = "GET", .done = listed, .arg = check, .timeout_ms = ANSWER_MS};
    uint64_t before = check->tried;
    const char *place = stored_next_place(check->worker, &check->object, false, &check->tried);
    check->asking = check->tried ^ before;
    buf_truncate(&check->path, check->directory_len);
    buf_adds(&check->path, "?meta");
    if (buf_ok(&check->path) && !place)
        finish(check, judge(check));
    else if (!buf_ok(&check->path) ||
             !reach_call(check->worker, place, buf_text(&check->path), &spec))
        finish(check, ST_NO_MEMORY);
}

void confirm_start(struct worker *worker, const struct key *key, confirm_done *done, void *arg)
{
    struct confirmation *check = malloc(sizeof *check);
    if (!check) {
        done(arg, ST_NO_MEMORY, 0);
        return;
    }
    *check = (struct confirmation){.worker = worker, .object.key = *key, .done = done, .arg = arg};
    struct record *rec = &check->object.rec;
    enum status st = index_get(worker->master->index, key, rec);
    if (!st && rec->state != KEY_LIVE)
        st = ST_NOT_FOUND;
    if (!st)
        st = name_path(&check->path, key, rec->generation, rec->naming);
    if (st) {
        finish(check, st == ST_NOT_FOUND ? ST_LAGGING : st);
        return;
    }
    check->directory_len = (size_t)(strrchr(buf_text(&check->path), '/') + 1 - check->path.data);
    ask_next(check);
}
