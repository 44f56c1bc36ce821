/*
 * The registry is the only way to change the persistent facts about a volume (struct volume_facts).
 * It applies changes one at a time, in the order of submission. Each is based on the result of the
 * previous one, is committed to the index, and is then applied to the volume table. The index and
 * the table therefore agree.
 *
 * The queue needs no limit of its own. It holds at most one change per volume from the health
 * checks, and changes requested over HTTP, which the connection limit bounds.
 */
#pragma once

#include "common/base/loop.h"
#include "master/index/index.h"
#include "master/volumes/volumes.h"

struct registry;

/* `index` and `volumes` must outlive the registry. */
[[nodiscard]] struct registry *registry_new(struct index *index, struct volumes *volumes);
/* Frees the registry. Changes that are still waiting never complete. */
void registry_free(struct registry *registry);

/* A change to one volume. The caller owns the struct and zeroes it before its first use, and must
 * not touch it between registry_submit() and `done`. */
struct registry_change {
    char name[VOLUME_NAME_MAX + 1];
    /* Modifies `facts`, which are the volume's current facts, or returns an error to reject the
     * change. `known` is true if the volume is in the table. This function may run on any thread,
     * and must not block. */
    enum status (*decide)(void *arg, bool known, struct volume_facts *facts);
    /* Called once, on `loop`. ST_OK means that both the index and the table have the change. Any
     * other status comes from decide(), the index or the table. */
    void (*done)(void *arg, enum status st);
    void *arg;
    struct loop *loop;
    /* The remaining members are private to the registry. */
    struct registry *registry;
    struct volume_facts facts;
    struct index_change change;
    struct loop_message message;
    enum status st;
    struct registry_change *next;
};

/* Queues a change. It may be called from any event loop. */
void registry_submit(struct registry *registry, struct registry_change *change);
/* Frees the memory that the change has allocated. The change must not be in progress, unless all
 * event loops have ended. */
void registry_change_free(struct registry_change *change);
