/*
 * This file manages the persistent part of the volume table: names, identities and addresses, and
 * their JSON form in the index (larder-files(5), 'Index'). The results of health checks are in
 * volumes_table.c.
 *
 * New changes go through the registry. The startup code and the cluster code call volumes_set()
 * directly, with facts that the index has already. Other code gets copies of the facts, which it
 * may keep indefinitely but which may become outdated.
 */
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/lock.h"
#include "common/base/loop.h"
#include "common/format/network/address.h"
#include "common/format/placement/shares.h"
#include "common/protocol/headers.h"
#include "master/volumes/disks.h"
#include "master/volumes/volumes_state.h"

/* --- JSON --- */

/* Appends the shared facts, and leaves the JSON object open. Shards compare this text, so the order
 * of the members must not change. */
static void describe_shared(struct buf *out, const char *name, const struct volume_facts *facts)
{
    json_begin(out);
    json_put_text(out, "id", facts->id);
    json_put_uint(out, "added", facts->added_ms);
    if (facts->address[0] && strcmp(facts->address, name) != 0)
        json_put_text(out, "address", facts->address);
    if (facts->draining)
        json_put_bool(out, "draining", true);
    if (facts->removed)
        json_put_bool(out, "removed", true);
    if (facts->fresh)
        json_put_bool(out, "fresh", true);
    zoning_describe(out, &facts->zoning);
    disks_describe_shared(out, facts);
}

void volumes_describe(struct buf *out, const char *name, const struct volume_facts *facts)
{
    describe_shared(out, name, facts);
    if (facts->removed && facts->local.drained)
        json_put_bool(out, "drained", true);
    if (facts->local.left_behind)
        json_put_bool(out, "left_behind", true);
    if (facts->local.unverified)
        json_put_bool(out, "unverified", true);
    disks_describe_local(out, facts);
    json_close_object(out);
}

void volumes_describe_shared(struct buf *out, const char *name, const struct volume_facts *facts)
{
    describe_shared(out, name, facts);
    json_close_object(out);
}

void volumes_read(struct volume_facts *facts, const char *text)
{
    SCOPED_JSON *json = json_parse(text, strlen(text), NULL);
    const char *id = json_text(json_member(json, "id"));
    const char *address = json_text(json_member(json, "address"));

    memset(facts, 0, sizeof *facts);
    if (id && strlen(id) == IDENTITY_SIZE)
        memcpy(facts->id, id, IDENTITY_SIZE + 1);
    if (address && placement_volume_name(address, strlen(address), facts->address))
        facts->address[0] = 0;
    facts->added_ms = (uint64_t)json_int(json_member(json, "added"), 0);
    facts->draining = json_bool(json_member(json, "draining"), false);
    facts->removed = json_bool(json_member(json, "removed"), false);
    facts->local.drained = json_bool(json_member(json, "drained"), false);
    facts->local.left_behind = json_bool(json_member(json, "left_behind"), false);
    facts->local.unverified = json_bool(json_member(json, "unverified"), false);
    facts->fresh = json_bool(json_member(json, "fresh"), false);
    zoning_read(&facts->zoning, json);
    disks_read(facts, json);
}

/* --- Reading and changing the facts --- */

bool volumes_facts(struct volumes *volumes, const char *name, struct volume_facts *facts)
{
    (void)pthread_rwlock_rdlock(&volumes->lock);
    const struct volume *volume = volumes_by_name(volumes, name);
    if (volume)
        *facts = volume->facts;
    (void)pthread_rwlock_unlock(&volumes->lock);
    if (volume)
        return true;

    memset(facts, 0, sizeof *facts);
    memcpy(facts->address, name, strlen(name) + 1);
    facts->added_ms = loop_wall_ms();
    facts->fresh = true;
    return false;
}

/* Adds a volume to the table. The caller holds the write lock. */
static struct volume *add_volume(struct volumes *volumes, const char *name)
{
    size_t count = volumes->count + 1;
    /* NOLINTNEXTLINE(bugprone-sizeof-expression): this is an array of pointers */
    volumes->list = xreallocarray(volumes->list, count, sizeof *volumes->list);
    volumes->shares = xreallocarray(volumes->shares, count, sizeof *volumes->shares);
    volumes->zonings = xreallocarray(volumes->zonings, count, sizeof *volumes->zonings);

    struct volume *volume = xcalloc(1, sizeof *volume);
    volume->name_len = strlen(name);
    memcpy(volume->name, name, volume->name_len + 1);
    memcpy(volume->facts.address, name, volume->name_len + 1);

    volumes->list[volumes->count++] = volume;
    volumes_add_name(volumes, volume);
    volumes_apply_zoning(volumes);
    return volume;
}

static bool affects_zoning(const struct volume_facts *before, const struct volume_facts *after)
{
    return !zoning_equal(&before->zoning, &after->zoning) || before->removed != after->removed ||
           strcmp(before->address, after->address) != 0 || !before->id[0] != !after->id[0];
}

/* Replaces a volume's facts and applies the consequences. A new address makes the state unknown.
 * Draining, removal and replaced disks raise `loss_count`. Starting or stopping a drain also raises
 * `drain_changes`, so that a request to remove the volume can detect that the drain was cancelled
 * while the request ran. The caller holds the write lock. */
static void apply_facts(struct volumes *volumes, struct volume *volume,
                        const struct volume_facts *facts)
{
    struct volume_facts before = volume->facts;
    volume->facts = *facts;
    volume->facts.forgets_id = false;
    if (!facts->id[0] && !facts->forgets_id)
        memcpy(volume->facts.id, before.id, sizeof before.id);
    if (!facts->address[0])
        memcpy(volume->facts.address, volume->name, volume->name_len + 1);
    volume->facts.drain_changes = before.drain_changes + (before.draining != facts->draining);

    bool has_moved = strcmp(before.address, volume->facts.address) != 0;
    if (has_moved && volume->checked) {
        volumes_set_state(volume, VOLUME_UNKNOWN, "its address has changed");
        volume->lost = false;
        volume->missed_checks = 0;
    }
    if (has_moved) { /* Its files may have been copied to other disks. */
        volume->encrypted = false;
        volume->declaration = DECLARATION_UNKNOWN;
    }

    volumes_update_encrypted(volumes);
    volumes_update_digest(volumes, volume);
    if (affects_zoning(&before, &volume->facts))
        volumes_apply_zoning(volumes);

    /* disks_need_sweep() also logs the replaced disks, which no longer matter after a removal. */
    bool needs_sweep = facts->removed && !before.removed;
    if (!needs_sweep)
        needs_sweep = disks_need_sweep(volume, &before);
    if (needs_sweep || before.draining != facts->draining)
        volumes->loss_count++;
}

void volumes_set(struct volumes *volumes, const char *name, const struct volume_facts *facts)
{
    SCOPED_WRITE_LOCK(&volumes->lock);
    struct volume *volume = volumes_by_name(volumes, name);
    if (!volume)
        volume = add_volume(volumes, name);
    apply_facts(volumes, volume, facts);
}

/* --- Finding a volume --- */

/* Copies the volume's name. Returns false if `volume` is NULL or was removed. The caller holds the
 * lock. */
static bool copy_name(const struct volume *volume, char name[VOLUME_NAME_MAX + 1])
{
    if (!volume || volume->facts.removed)
        return false;
    memcpy(name, volume->name, volume->name_len + 1);
    return true;
}

/* Returns the volume at this address, or NULL. The caller holds the lock. */
static const struct volume *by_address(const struct volumes *volumes, const char *address)
{
    const struct volume *found = NULL;
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        if (!volume->facts.removed && strcmp(volume->facts.address, address) == 0 &&
            (!found || found->state == VOLUME_FOREIGN))
            found = volume;
    }

    /* Other spellings of the same address (address_same()) are tried only if nothing matches
     * exactly. An existing store may have two volumes whose addresses differ only in their
     * spelling. */
    for (size_t i = 0; i < volumes->count && !found; i++)
        if (!volumes->list[i]->facts.removed &&
            address_same(volumes->list[i]->facts.address, address))
            found = volumes->list[i];
    return found;
}

/* Names take precedence, because the address of one volume may be the name of another. */
bool volumes_find(struct volumes *volumes, const char *text, char name[VOLUME_NAME_MAX + 1])
{
    SCOPED_READ_LOCK(&volumes->lock);
    return copy_name(volumes_by_name(volumes, text), name) ||
           copy_name(by_address(volumes, text), name);
}

bool volumes_at(struct volumes *volumes, const char *address, char name[VOLUME_NAME_MAX + 1])
{
    SCOPED_READ_LOCK(&volumes->lock);
    return copy_name(by_address(volumes, address), name);
}

/* A linear search is enough, because there are only tens of volumes. */
const struct volume *volumes_by_id(const struct volumes *volumes, const char *id, bool removed,
                                   const struct volume *except)
{
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        if (volume != except && volume->facts.removed == removed &&
            strcmp(volume->facts.id, id) == 0)
            return volume;
    }
    return NULL;
}

bool volumes_with_id(struct volumes *volumes, const char *id, char name[VOLUME_NAME_MAX + 1])
{
    SCOPED_READ_LOCK(&volumes->lock);
    return copy_name(volumes_by_id(volumes, id, false, NULL), name);
}

bool volumes_removed_id(struct volumes *volumes, const char *id)
{
    SCOPED_READ_LOCK(&volumes->lock);
    return volumes_by_id(volumes, id, true, NULL) != NULL;
}

void volumes_write_address(const struct volume *volume, const char *location, struct buf *out)
{
    if (volume)
        buf_adds(out, volume->facts.address);
    buf_adds(out, volume ? location + volume->name_len : location);
}

void volumes_add_address(struct volumes *volumes, const char *location, struct buf *out)
{
    const char *rest;
    SCOPED_READ_LOCK(&volumes->lock);
    volumes_write_address(volumes_by_location(volumes, location, &rest), location, out);
}

const char *volumes_reach(struct volumes *volumes, const char *location, struct buf *out,
                          char header[VOLUMES_HEADER], size_t *batch_base)
{
    const char *rest;
    SCOPED_READ_LOCK(&volumes->lock);
    const struct volume *volume = volumes_by_location(volumes, location, &rest);
    *batch_base = volume && volume->takes_batches ? out->len + strlen(volume->facts.address) : 0;
    volumes_write_address(volume, location, out);

    bool known = volume && volume->facts.id[0];
    if (known)
        (void)stpcpy(stpcpy(header, HEADER_IDENTITY ": "), volume->facts.id);
    return known ? header : NULL;
}
