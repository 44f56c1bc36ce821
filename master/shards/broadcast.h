/* What an operator asks of one master, and all shards have to answer or know. */
#ifndef LARDER_MASTER_BROADCAST_H
#define LARDER_MASTER_BROADCAST_H

#include "master/shards/map/shards.h"

struct http_request;

struct shard_answer {
    char address[SHARD_ADDRESS]; /* that was asked */
    uint64_t number;             /* of its list; 0: it gave no 2xx */
    struct json *json;           /* NULL: neither that, nor any */
};

struct shard_answers {
    struct shard_map *map;     /* by which they were asked */
    struct shard_answer *list; /* of map->shards */
    bool agree;                /* all have answered by that list: no key was missed */
    char why[SHARDS_WHY];      /* one has not answered; "": all have */
};

/* `answers` is gone afterwards; NULL: no memory. */
typedef void shards_asked(void *arg, const struct shard_answers *responses);

/* Sends a request without a body to the writer of each shard, also of this one; to those that take
 * keys when those that give have answered. So a key that moves may be met twice, but is met.
 * `asked` is called once, perhaps before this returns. `method` must stay. */
void shards_broadcast(struct worker *worker, const char *method, const char *path,
                      unsigned timeout_ms, shards_asked *done, void *arg);

/* Whether a request is for all of them: there are shards, and it has no ?own. */
bool shards_are_meant(struct worker *worker, const struct http_request *req) MUST_CHECK;

/* At the first shard, after a change of the volumes: 200 with this text, when the shards that are
 * up know of it, or after some seconds. */
void shards_reply_when_known(struct worker *worker, struct http_request *req, const char *text);

#endif
