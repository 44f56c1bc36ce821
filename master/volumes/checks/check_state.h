/* The state of the health checks. It is private to health_check.c and the check_*.c files, which
 * all run on the first event loop. */
#pragma once

#include "master/context.h"
#include "master/index/index.h"
#include "master/volumes/disk_memory.h"
#include "master/volumes/registry.h"
#include "master/volumes/volumes.h"

/* The state of the health checks of one volume. */
struct check {
    struct health_check *health;
    size_t volume;
    char address[VOLUME_NAME_MAX + 1]; /* The address to which the last check was sent. */
    struct http_call *call;            /* The check in progress, or NULL. */
    uint64_t started_ms;               /* When the last check was sent (loop_now_ms()). */
    struct registry_change change;     /* Saves the volume's ID or disks in the index. */
    char id[IDENTITY_SIZE + 1];        /* The ID that `change` saves, or to which it applies. */
    struct zoning zoning;              /* The zone and weight that `change` saves. */
    bool saving;                       /* `change` is in progress. */
    bool decides;                      /* See disks_update(). */
    struct http_call *name_call; /* The request from check_send_name() in progress, or NULL. */
    uint64_t name_sent_ms;       /* When the name was last sent, from loop_now_ms(), or 0. */
    bool open;           /* A warning that the volume accepts unsigned requests was logged. */
    bool unsaved;        /* The volume's ID is not in the index yet. */
    bool left_behind;    /* The value of local_facts.left_behind that `change` saves. */
    uint64_t owned_term; /* The last term in which this master owned the volume, or 0. */
    uint64_t date_ms;    /* The Date of the last response, or 0 if the check failed. */
    struct webdav_owner *webdav; /* Sends the checks, and tracks the owner of a WebDAV volume. */
    /* The last check has no result yet, or has begun a change. A check saves only one. */
    bool needs_repeat;
    struct claims *claims; /* The claims on the volume's disks. */
};

struct health_check {
    struct worker *worker;
    struct loop_timer *timer;
    struct check **checks; /* One for each entry of the volume table. */
    size_t count;
    unsigned periods;   /* The ticks since all volumes were checked. */
    uint64_t beat;      /* The beat_number() of the last tick. */
    uint64_t idle_beat; /* The same for the period of an idle follower. */
    bool rests;         /* The last tick checked at the rate of an idle follower. */
    struct votes *votes;
    struct member_list *members;
    struct disk_saver saver;
    struct index_change restored;     /* Marks the index as restored if it is outdated. */
    bool warned_of_code;              /* See code_warning.h. */
    bool stopping;                    /* The disks are being released, and checks have stopped. */
    struct index_change epoch;        /* Begins this master's epoch in a cluster. */
    char epoch_id[IDENTITY_SIZE + 1]; /* The ID of the epoch that is being committed. */
    uint64_t epoch_term; /* The term of that epoch, or 0 if no commit is in progress. */
};

static inline struct master *check_master(const struct check *check)
{
    return check->health->worker->master;
}

static inline const char *check_volume_name(const struct check *check)
{
    return volumes_name(check_master(check)->volumes, check->volume);
}

/* --- check_result.c --- */
void check_apply_report(struct check *check, struct volume_report *report);

/* --- check_facts.c --- */
void check_save_facts(struct check *check, const struct volume_report *report, bool ours);

/* --- check_name.c --- */
void check_send_name(struct check *check, const struct volume_report *report);

/* --- check_clock.c --- */
void check_note_date(struct check *check, const struct http_call *call, enum status st);
void check_report_dates(const struct health_check *health);

/* --- check_epoch.c --- */
void check_begin_epoch(struct health_check *health);
