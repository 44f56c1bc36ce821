/* Computes the retry fingerprint of an attempt, without sending requests. See
 * retry_fingerprint.h. */
#include "master/repair/retry_fingerprint.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/table.h"
#include "common/format/objects/meta.h"
#include "master/repair/locked_record.h"
#include "master/replicas/evidence.h"

static uint64_t add_number(uint64_t hash, uint64_t number)
{
    return hash_bytes(hash, (const char *)&number, sizeof number);
}

static uint64_t add_text(uint64_t hash, const char *text)
{
    return hash_bytes(hash, text, strlen(text) + 1);
}

/* Hashes what the record says about the object's files: their version, their locations, and which
 * are bad. */
static uint64_t hash_files(const struct record *rec)
{
    uint64_t hash = add_text(rec->generation, rec->md5);
    for (size_t i = 0; i < rec->location_count; i++)
        hash = add_number(add_text(hash, rec->locations[i]), rec->labels[i].number);
    return add_number(add_number(hash, rec->bad.missing), rec->bad.corrupt);
}

/* Adds the state of a location's disk to the hash. A disk that is only slow counts as up, because
 * that state comes and goes with the load. */
static uint64_t add_disk(uint64_t hash, struct volumes *volumes, const char *location)
{
    enum volume_state state = volumes_state(volumes, location);
    hash = add_number(add_text(hash, location), state == VOLUME_SLOW ? VOLUME_UP : state);
    return add_number(hash, volumes_keeps(volumes, location));
}

/* Hashes the record together with the state of the disks that have its files. */
static uint64_t hash_record(struct volumes *volumes, const struct record *rec)
{
    uint64_t hash = add_number(add_number(hash_files(rec), rec->state), rec->since);
    for (size_t i = 0; i < rec->location_count; i++) {
        hash = add_disk(hash, volumes, rec->locations[i]);
        hash = add_number(hash,
                          volumes_in_doubt(volumes, rec->locations[i], record_suspect_since(rec)));
    }
    return add_number(hash, volumes_loss_count(volumes));
}

/* Adds a location that a purge sends a request to, if it accepts deletes. */
static void add_target(uint64_t *hash, struct volumes *volumes, const char *location)
{
    if (volume_erasable(volumes_state(volumes, location)) || volumes_is_removed(volumes, location))
        *hash = add_number(add_text(*hash, location), volumes_settled(volumes, location));
}

uint64_t retry_fingerprint_of_purge(const struct locked_record *entry)
{
    struct volumes *volumes = entry->worker->master->volumes;
    const struct record *rec = &entry->rec;
    uint64_t hash = 0, now = loop_wall_ms();

    /* Add the locations that purge.c would contact: those of the garbage that is due, and those at
     * which it would write or remove the tombstone. It removes the tombstone once no garbage is
     * left, and writes it while there is garbage but no holder. */
    for (size_t i = 0; i < rec->garbage.count; i++)
        if (garbage_is_due(&rec->garbage.list[i], now))
            add_target(&hash, volumes, rec->garbage.list[i].location);
    for (size_t i = 0; i < rec->holder_count && !rec->garbage.count; i++)
        add_target(&hash, volumes, rec->holders[i]);
    for (size_t i = 0; i < rec->maybe_count && !(rec->garbage.count && rec->holder_count); i++)
        add_target(&hash, volumes, rec->maybes[i]);

    return hash ? add_number(hash, hash_record(volumes, rec)) : 0;
}

uint64_t retry_fingerprint_of_repair(const struct locked_record *entry)
{
    const struct master *master = entry->worker->master;
    const struct record *rec = &entry->rec;
    uint64_t hash = add_number(hash_record(master->volumes, rec), rec->suspect);
    SCOPED_BUF text = {};
    struct meta meta;
    struct ranked *ranked;
    size_t count;

    if (volumes_rank(master->volumes, &entry->key, &ranked, &count))
        return hash;

    /* Add every location to which the repair could copy the object. */
    bool has_size = !index_get_meta(master->index, &entry->key, rec, &text, &meta);
    for (size_t i = 0; i < count; i++) {
        const char *location = ranked[i].location;
        bool lacks_space = has_size && !record_has_fragments(rec) &&
                           !(record_file_bit(rec, replica_at(location)) & ~record_bad_bits(rec)) &&
                           volumes_lack_space(master->volumes, location, meta.stored_size);
        if (lacks_space && rec->under_replicated)
            volumes_await_space(master->volumes, location, meta.stored_size);

        hash = add_number(add_disk(hash, master->volumes, location), ranked[i].zone);
        hash = add_number(hash, lacks_space);
    }
    free(ranked);
    return hash;
}

uint32_t retry_fingerprint_of_files(const struct record *rec, uint64_t asked,
                                    const struct fanout_response *response)
{
    uint64_t hash = add_number(hash_files(rec), asked);
    for (size_t i = 0; i < rec->location_count; i++) {
        if (!(asked & file_bit(i)))
            continue;
        hash = add_number(hash, evidence_of(rec, rec->labels[i], response));
        hash = add_number(hash, response->is_quarantined);
        response++;
    }
    return (uint32_t)hash | 1;
}
