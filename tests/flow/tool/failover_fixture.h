/*
 * The fixture of tool_failover_*.c, which test how `larder server` changes and follows the roster.
 * It builds on machine_fixture.h.
 *
 * The code runs on the machine "a", whose state is in `self` and in its membership `record`. The
 * machine "b" has the master b:3000 and the volume b:3001, and so on. The roster lists the store's
 * machines, and is written as "MODE FOUNDER SEATS MACHINES", as in "cluster a abc abcd" or "single
 * a - ab". The founder runs the sole master, or has begun the cluster. A seat is a place among the
 * three members of etcd. A roster's `log` rises with each new cluster or sole master, and its
 * `revision` with each change. They start as LOG (5) and REVISION (3).
 *
 * prepare() resets the machine with a roster. respond() sets the response to all requests that
 * contain a text, and the last match counts. `done` records what the code has done. A spare is a
 * machine that is up and could take a seat, but has none. The planner is the part of the leader's
 * machine that decides on changes to the roster. `state` has the state of the failover checks, and
 * `home` is the machine's disk.
 */
#pragma once

#include <semaphore.h>

#include "common/base/json.h"
#include "common/protocol/reports/store_status.h"
#include "tests/flow/tool/machine_fixture.h"
#include "tools/larder/api/volume_choice.h"
#include "tools/larder/commands/maintenance/departure.h"
#include "tools/larder/server/failover/etcd_seat.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/failover/roster_client.h"

/* Describes a store. Its roster is `before` until `wait_ms` have passed, and then `after`, if that
 * is given. */
struct plan {
    const char *name;
    const char *before;

    /* Each of these has the letters of the machines with that trouble. */
    const char *down; /* The machine's volume is down. */
    const char *lost; /* Its volume is lost. */
    const char *gone; /* Its volume was removed from the store. */
    const char *etcd_down;
    const char *no_etcd;   /* It cannot run etcd. */
    const char *no_master; /* It cannot run a master. */
    const char *joining;   /* Its master has no index yet. */

    const char *down_after; /* The option --down-after. */
    bool failover_is_off;
    bool failover_is_unset; /* The store is older than failover. */
    bool is_follower;       /* This machine's master is not the leader. */
    bool is_unready;        /* This machine's master is not ready. */
    bool awaits_cluster;    /* The store is new, and is only waiting for its cluster. */

    unsigned wait_ms;
    const char *after;
};

/* `reason` is a text that says why a machine cannot run a program. Any text serves. */
static inline void set_obstacle(char *reason, bool has_obstacle)
{
    reason[0] = has_obstacle ? 'x' : '\0';
}

static inline const char *volume_state(const struct plan *plan, char machine)
{
    if (has(plan->down, machine))
        return "down";
    if (has(plan->lost, machine))
        return "lost";
    return "up";
}

/* Lets the machine learn the store's volumes from its master. The volume z:1 belongs to no machine.
 */
static inline void arrange_volumes(const struct plan *plan)
{
    struct buf *volumes =
        respond("/admin/volumes", 200, "{\"volumes\":[{\"name\":\"z:1\",\"address\":\"z:1\"}");
    for (size_t i = 0; i < record.roster->count; i++) {
        const struct roster_machine *entry = &record.roster->machines[i];
        if (!has(plan->gone, entry->id[0]))
            buf_addf(volumes, ",{\"name\":\"%s\",\"address\":\"%s\",\"state\":\"%s\"}",
                     entry->volumes, entry->volumes, volume_state(plan, entry->id[0]));
    }
    buf_adds(volumes, "]}");
    ck_assert(monitor_check(&self).has_volumes);

    for (const char *letter = plan->gone; letter && *letter; letter++) {
        char name[] = "?:3001";
        name[0] = *letter;
        struct member_volume *volume = member_volumes_add(&record.volumes, name, name, false);
        ck_assert(volume);
        volume->removed = true;
    }
}

/* Sets the status of this machine's master, and returns it. Its list of masters has the roster's
 * first machine as the leader ("writer"). */
static inline struct buf *arrange_status(const struct plan *plan)
{
    SCOPED_BUF masters = {};
    SCOPED_BUF etcds = {};
    for (size_t i = 0; i < record.roster->count; i++) {
        const struct roster_machine *entry = &record.roster->machines[i];
        char letter = entry->id[0];
        const char *separator = i == 0 ? "" : ",";
        const char *role = i == 0 ? "writer" : "follower";
        if (has(plan->joining, letter))
            role = "joining";
        buf_addf(&masters, "%s{\"address\":\"%s\",\"role\":\"%s\"}", separator, entry->address,
                 role);
        buf_addf(&etcds, "%s{\"url\":\"https://%c:2998\",\"healthy\":%s}", separator, letter,
                 has(plan->etcd_down, letter) ? "false" : "true");
    }

    struct buf *status = respond("/admin/status", 200, "");
    buf_addf(status, "{\"ready\":%s,\"cluster\":{\"role\":\"%s\",\"members\":[%s],\"etcd\":[%s]}}",
             plan->is_unready ? "false" : "true", plan->is_follower ? "follower" : "writer",
             buf_text(&masters), buf_text(&etcds));
    return status;
}

/* Resets the machine, and sets up the store that the plan describes. Returns the master's status,
 * which is valid until the next reset. */
static inline struct buf *arrange(const struct plan *plan)
{
    prepare(plan->before);
    if (plan->failover_is_off)
        record.roster->failover = FAILOVER_OFF;
    if (plan->failover_is_unset)
        record.roster->failover = FAILOVER_UNSET;
    roster_set_option(record.roster, SHARED_DOWN_AFTER, plan->down_after);

    for (size_t i = 0; i < record.roster->count; i++) {
        struct roster_machine *entry = &record.roster->machines[i];
        char letter = entry->id[0];
        set_obstacle(entry->no_etcd, has(plan->no_etcd, letter));
        set_obstacle(entry->no_master, has(plan->no_master, letter));

        char etcd_read[] = "?:2998/v3/kv/range";
        etcd_read[0] = letter;
        respond(etcd_read, has(plan->etcd_down, letter) ? 503 : 200, "{}");
    }

    arrange_volumes(plan);
    record.awaits_cluster = plan->awaits_cluster;
    return arrange_status(plan);
}

/* These are clusters of three, four and five machines, in which "a", "b" and "c" have the seats. */
#define CLUSTER_OF_3 "cluster a abc abc"
#define CLUSTER_OF_4 "cluster a abc abcd"
#define CLUSTER_OF_5 "cluster a abc abcde"

/* Creates the file which shows that the machine's member of etcd has data. */
static inline void put_etcd_data(void)
{
    put_file(ETCD_EVIDENCE, "");
}

/* The announcer runs in a thread of its own, which posts this for each request that it starts. */
static sem_t has_announced;
typeof(announcer_update) __real_announcer_update;

/* Records the start of each URL, which is as long as "http://a:3001". */
FAKE(struct http_call *, http_call_start, struct http_client *, const struct http_call_spec *spec)
{
    buf_addf(&done.requests, "%.13s ", spec->url);
    (void)sem_post(&has_announced);
    return NULL;
}
