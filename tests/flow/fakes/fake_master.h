/* A master without threads, sockets or disks. It has the parts of struct worker that flows need. */
#pragma once

#include "common/format/objects/key.h"
#include "master/cluster/one_machine_uploads.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/repair/late_md5.h"
#include "tests/flow/fakes/fake_base.h"

static struct config fake_config;
static struct master fake_master;
static struct worker fake_worker;
static struct key fake_key;

/* The index has no epoch, because these tests change no disk that has an owner. */
bool index_epoch(struct index *, struct epoch *)
{
    return false;
}

/* Every volume is on another machine. */
enum one_machine_verdict one_machine_judge(const struct master *, struct one_machine_upload *,
                                           const char *const *, size_t)
{
    return ONE_MACHINE_PUBLISH;
}

void one_machine_release(void)
{
    ck_abort();
}

/* No MD5 is pending in these tests. */
bool late_md5_schedule(struct late_md5 *, const struct key *, bool)
{
    return false;
}

bool late_md5_demand(struct master *, const struct key *)
{
    return false;
}

void late_md5_wait_eager(struct worker *, const struct key *,
                         void (*done)(void *arg, enum status st), void *arg)
{
    done(arg, ST_OK);
}

/* Resets the master. It keeps three replicas, needs two for a write, and has 3 seconds of grace. */
static inline void master_is_new(void)
{
    be_quiet();
    trace[0] = 0;
    fake_config = (struct config){
        .replicas = 3, .min_replicas = 2, .subvolumes = 1, .md5sum = true, .grace_ms = 3000};
    fake_master.config = &fake_config;
    fake_worker.master = &fake_master;
    fake_worker.random = 1;
    ck_assert_int_eq(key_from_bytes(&fake_key, "/k", 2), ST_OK);
}
