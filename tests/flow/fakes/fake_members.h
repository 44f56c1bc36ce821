/*
 * The real volume table and registry on the fake index, for tests of changes to volumes. The index
 * records each change as "NAME=JSON".
 */
#pragma once

#include "common/base/loop.h"
#include "master/repair/janitor.h"
#include "master/volumes/registry.h"
#include "master/volumes/volumes.h"
#include "tests/flow/fakes/fake_index.h"
#include "tests/flow/fakes/fake_master.h"

#define ID_A "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define ID_B "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"

static struct volumes *members;

void index_change_volume(struct index_change *change, const char *name, const char *value)
{
    buf_addf(&change->ops, "%s=%s", name, value);
    buf_addc(&change->ops, 0);
    buf_addc(&change->ops, 0);
}

static inline struct volume_facts facts_of(const char *name)
{
    struct volume_facts facts;
    (void)volumes_facts(members, name, &facts);
    return facts;
}

/* Adds a volume that joined the store at the time 7. */
static inline void member_is(const char *name, const char *id, const char *address)
{
    struct volume_facts facts = {.added_ms = 7};
    (void)snprintf(facts.id, sizeof facts.id, "%s", id);
    (void)snprintf(facts.address, sizeof facts.address, "%s", address);
    volumes_set(members, name, &facts);
}

/* Records a health check in which volume `i` has this ID, or has not responded if `id` is NULL. */
static inline void member_answers(size_t i, const char *id)
{
    struct volume_facts facts = facts_of(volumes_name(members, i));
    struct volume_report report = {
        .address = facts.address, .responded = id != NULL, .kind = VOLUME_LARDER};
    (void)snprintf(report.id, sizeof report.id, "%s", id ? id : "");
    (void)volumes_checked(members, i, &report);
}

/* Sets up a master with one event loop and no volumes. */
static inline void members_begin(void)
{
    master_is_new();
    index_holds("", "");
    members = volumes_new(1, 600000);
    ck_assert_ptr_nonnull(members);
    fake_master.volumes = members;
    fake_master.registry = registry_new(NULL, members);
    ck_assert_ptr_nonnull(fake_master.registry);
    fake_master.workers = &fake_worker;
    fake_master.worker_count = 1;
}

static inline void members_end(void)
{
    registry_free(fake_master.registry);
    registry_free(NULL);
    volumes_free(members);
}

void janitor_wake(struct janitor *)
{
}
