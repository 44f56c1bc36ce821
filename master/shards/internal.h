/*
 * Declarations shared by the files in master/shards. Code outside this directory must not include
 * this header.
 */
#pragma once

#include "master/index/index.h"
#include "master/shards/map/state.h"

struct http_request;

/* --- change.c: all changes to the map, one at a time --- */

/* A request to change the map. The caller owns the struct, and must not touch it until `done` is
 * called. */
struct map_change {
    /* Edits `map`, a copy with space for SHARDS_MAX shards, and adds to `change` anything that must
     * be written with it. Returning an error cancels the change. It may run on any event loop. */
    enum status (*decide)(void *arg, struct shard_map *map, struct index_change *change);
    /* Called on `loop`. ST_OK means that the change is durable and the new map is in use. */
    void (*done)(void *arg, enum status st);
    void *arg;
    struct loop *loop;
    bool urgent; /* true to overtake queued changes that are not urgent */
    /* Private to change.c: */
    struct shards *shards;
    struct index_change change;
    struct loop_message message;
    enum status st;
    struct map_change *next;
};
void map_change(struct shards *shards, struct map_change *change);

/* --- report.c --- */

/* Returns true if this master could send and receive keys now. */
[[nodiscard]] bool report_is_ready(struct shards *shards);
/* Appends this master's report. If the report is a response, `requester` is the report in the
 * request, and the volume list is included if the requester needs it. Otherwise `requester` is
 * NULL. */
void report_write(struct shards *shards, const struct shard_report *requester, struct buf *out);
void report_reply(struct shards *shards, struct http_request *req,
                  const struct shard_report *requester);

/* Another master's report, while report_receive() merges it into the map and the peer's state. */
struct incoming_report {
    struct shard_report report;
    bool is_response; /* true if the report is the response to a heartbeat from this master */
    /* `trusted` is true if the report comes from the leader of the shard that it names. */
    void (*done)(void *arg, bool trusted);
    void *arg;
    /* Private to report.c: */
    struct map_change change;
};
void report_receive(struct worker *worker, struct incoming_report *incoming);

/* --- volume_list.c: copying the first shard's volume list --- */

uint64_t volume_list_digest(struct volumes *volumes);
/* Adds the member "volumes" to an open JSON object. */
void volume_list_write(struct volumes *volumes, struct buf *out);
/* Copies the volumes in `list` into this shard's registry, and then calls `done`. `list` must
 * remain valid until then. */
void volume_list_adopt(struct worker *worker, const struct json *list, void (*done)(void *arg),
                       void *arg);

/* --- shard_requests.c --- */

/* Ends a completed move, or recovers the positions of a restored index, if the status of the peers
 * allows it. Call it from a `decide` callback. */
void members_advance(struct shards *shards, struct shard_map *map);

/*
 * --- heartbeat.c and send_keys.c ---
 *
 * Both run on the first event loop, and must be freed only after the loops have stopped.
 */

[[nodiscard]] struct heartbeat *heartbeat_new(struct worker *worker);
void heartbeat_stop(struct heartbeat *heartbeat);
[[nodiscard]] bool heartbeat_idle(const struct heartbeat *heartbeat);

[[nodiscard]] struct key_sender *key_sender_new(struct worker *worker);
/* Starts a batch if there are keys to send and the sender is neither busy nor pausing. */
void key_sender_wake(struct key_sender *sender);
void key_sender_stop(struct key_sender *sender);
[[nodiscard]] bool key_sender_idle(const struct key_sender *sender);
void key_sender_free(struct key_sender *sender);

/* Returns the key within the name of an index entry, and changes *len from the name's length to the
 * key's. Returns NULL if the entry is not of a kind that moves with its key. */
const char *moved_key(const char *entry, size_t *len);
