/* What the tests of the volume table share: adding volumes, recording health checks, and
 * lookups. */
#pragma once

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "master/volumes/volumes.h"
#include "tests/flow/fakes/fake_base.h"
#include "tests/flow/fakes/fake_loop.h"

#define ID_A "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define ID_B "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"

static struct volumes *volumes;
static struct key key; /* An arbitrary key, which three_volumes() sets. */

/* Adds a volume. `id` is NULL if it is not known yet. */
static inline void add(const char *name, const char *id)
{
    struct volume_facts facts;
    ck_assert(!volumes_facts(volumes, name, &facts));
    (void)snprintf(facts.id, sizeof facts.id, "%s", id ? id : "");
    volumes_set(volumes, name, &facts);
}

/* Sets up three volumes with three subvolumes each. A volume counts as lost after ten minutes
 * down. */
static inline void three_volumes(void)
{
    be_quiet();
    fake_now = 1000;
    volumes = volumes_new(3, 600000);
    ck_assert_ptr_nonnull(volumes);
    add("a:1", NULL);
    add("b:1", NULL);
    add("b:1/sub", NULL);
    ck_assert_int_eq(key_from_bytes(&key, "/k", 2), ST_OK);
}

static inline void no_volumes(void)
{
    volumes_free(volumes);
    volumes_free(NULL);
}

#define ck_state(location, state) ck_assert_int_eq(volumes_state(volumes, location), state)

/* --- Health checks --- */

/* Records a health check in which volume `i` has this ID. "" means no ID, and NULL no response. */
static inline bool checked(size_t i, const char *id)
{
    struct volume_report report = {.responded = id != NULL, .kind = VOLUME_LARDER};
    struct volume_facts facts;
    (void)volumes_facts(volumes, volumes_name(volumes, i), &facts);
    report.address = facts.address;
    (void)snprintf(report.id, sizeof report.id, "%s", id ? id : "");
    bool first = volumes_checked(volumes, i, &report);
    ck_assert_ptr_null(report.subvolumes);
    return first;
}

/* Records a health check in which volume `i` reports this one disk. */
static inline void checked_disk(size_t i, const struct subvolume_report *disk)
{
    struct volume_facts facts;
    (void)volumes_facts(volumes, volumes_name(volumes, i), &facts);
    struct volume_report report = {.address = facts.address,
                                   .responded = true,
                                   .kind = VOLUME_LARDER,
                                   .free = 7,
                                   .subvolume_count = 1};
    memcpy(report.id, facts.id, sizeof report.id);
    report.subvolumes = xcalloc(1, sizeof *report.subvolumes);
    *report.subvolumes = *disk;
    (void)volumes_checked(volumes, i, &report);
}

static inline void checked_subvolume(size_t i, const char *name, enum volume_state state)
{
    struct subvolume_report disk = {.state = state};
    (void)snprintf(disk.name, sizeof disk.name, "%s", name);
    checked_disk(i, &disk);
}

/* --- Readers --- */

/* Returns whether a lookup warns that the replica at `location` may be slow. */
static inline bool hesitates(const char *location)
{
    struct key any = {.len = 2, .bytes = "/k"};
    struct replica_status copy;
    struct buf text = {};
    (void)volumes_lookup(volumes, &any, 1, &location, 1, &text, &copy, &(uint64_t){0});
    ck_assert_uint_eq(copy.len, text.len);
    buf_free(&text);
    return copy.lagging;
}
