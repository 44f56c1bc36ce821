/* What the files of this folder call of each other; nobody else's business. */
#ifndef LARDER_MASTER_PARTS_H
#define LARDER_MASTER_PARTS_H

#include "master/index/index.h"
#include "master/shards/map/state.h"

/* --- change.c: the one way in which the map changes, one change at a time --- */

/* The struct is the caller's, and stays untouched by it until `done`. */
struct map_change {
    /* Its turn, on any loop: makes `map`, which has room for SHARDS_MAX, what it shall be, and adds
     * to `change` what is to be written with it; or says why not. */
    enum status (*decide)(void *arg, struct shard_map *map, struct index_change *change);
    /* On `loop`, never before map_change() has returned. ST_OK: it is durable, and in use. */
    void (*done)(void *arg, enum status st);
    void *arg;
    struct loop *loop;
    bool urgent; /* it overtakes those that wait */
    /* change.c's own: */
    struct shards *shards;
    struct index_change change;
    struct loop_message message;
    enum status st;
    struct map_change *next;
};
void map_change(struct shards *shards, struct map_change *change);

/* --- report.c --- */

/* Whether this master could give and take keys now. */
bool report_is_ready(struct shards *shards) MUST_CHECK;
/* Appends this master's; as the answer to `asker`, with the volumes where he needs them. */
void report_write(struct shards *shards, const struct shard_report *requester, struct buf *out);
void report_reply(struct shards *shards, struct http_request *req,
                  const struct shard_report *requester);

/* The report of another master, on its way into map and peers. */
struct incoming_report {
    struct shard_report report;
    bool is_response;                      /* a greeting of ours */
    void (*done)(void *arg, bool trusted); /* `believed`: it speaks for the shard that it names */
    void *arg;
    /* report.c's own: */
    struct map_change change;
};
void report_receive(struct worker *worker, struct incoming_report *incoming);

/* --- volume_list.c: all shards have the volumes of the first --- */

uint64_t volume_list_digest(struct volumes *volumes);
/* Appends ,"volumes":[…] */
void volume_list_write(struct volumes *volumes, struct buf *out);
/* `list` stays until `taken`, which may be called before this returns. */
bool volume_list_adopt(struct worker *worker, const struct json *list, void (*done)(void *arg),
                       void *arg) MUST_CHECK;

/* --- members.c --- */

/* For a `decide`: what follows from the peers' news: a move ends, a restored index is placed. */
enum status members_advance(struct shards *shards, struct shard_map *map) MUST_CHECK;

/* --- heartbeat.c and send_keys.c: at work on the first loop. Freed when the loops have ended. ---
 */

struct heartbeat *heartbeat_new(struct worker *worker) MUST_CHECK;
void heartbeat_stop(struct heartbeat *heartbeat);
bool heartbeat_idle(const struct heartbeat *heartbeat) MUST_CHECK;
void heartbeat_free(struct heartbeat *heartbeat);

struct key_sender *key_sender_new(struct worker *worker) MUST_CHECK;
/* There may be something to give. */
void key_sender_wake(struct key_sender *sender);
void key_sender_stop(struct key_sender *sender);
bool key_sender_idle(const struct key_sender *sender) MUST_CHECK;
void key_sender_free(struct key_sender *sender);

/* What stands before a key in the entries that move with it. */
const char *moved_key(const char *entry, size_t *len);

#endif
