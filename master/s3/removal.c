#include "master/s3/removal.h"

#include <stdlib.h>
#include <string.h>

#include "master/api/shard_rpc.h"

enum { AT_ONCE = 32 };

struct item {
    struct removal *removal;
    const char *key;
    bool conditional;
};

static void go_on(struct removal *removal);

static void tell(struct removal *removal, const char *key, enum status st, const char *why)
{
    if (removal->each)
        removal->each(removal->arg, key, st, why);
}

static void deleted(void *arg, enum status st, const char *why, const char *md5 UNUSED)
{
    struct item *item = arg;
    struct removal *removal = item->removal;
    tell(removal, item->key, st == ST_NOT_FOUND && !item->conditional ? ST_OK : st, why);
    free(item);
    removal->under_way--;
    go_on(removal);
}

static enum status begin(struct removal *removal, const char *text, const char *match)
{
    struct key key;
    struct item *item = malloc(sizeof *item);
    if (!item)
        return ST_NO_MEMORY;
    *item = (struct item){removal, text, *match != 0};
    const struct edit_operation order = {
        .request = removal->request, .match = *match ? match : NULL, .done = deleted, .arg = item};
    enum status st = key_from_bytes(&key, text, strlen(text));
    if (st || (st = shard_edit_submit(removal->worker, &key, &order)))
        free(item);
    return st;
}

static void go_on(struct removal *removal)
{
    struct buf *list = &removal->list;
    while (removal->under_way < AT_ONCE && buf_ok(list) && removal->next < list->len) {
        const char *key = list->data + removal->next;
        const char *match = key + strlen(key) + 1;
        removal->next += strlen(key) + strlen(match) + 2;
        enum status st = begin(removal, key, match);
        if (st)
            tell(removal, key, st, NULL);
        else
            removal->under_way++;
    }
    if (removal->under_way)
        return;
    enum status st = buf_ok(list) ? ST_OK : ST_NO_MEMORY;
    buf_free(list);
    removal->done(removal->arg, st);
}

void removal_add(struct removal *removal, const char *key, const char *match)
{
    buf_add(&removal->list, key, strlen(key) + 1);
    buf_add(&removal->list, match, strlen(match) + 1);
}

void removal_start(struct removal *removal)
{
    removal->next = 0;
    go_on(removal);
}
