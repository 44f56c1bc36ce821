/*
 * This file detects replaced disks and converts the facts about disks to and from JSON. disks.h
 * defines the terms and describes the steps that follow a replacement.
 *
 * These cases go unnoticed until a read, the audit or `larder verify` finds the missing replicas:
 *
 * - The disk was replaced or restored before the master and the volume server were upgraded to a
 *   release that records identities and stamps.
 * - The disk was replaced within a second of its very first write, before the master had recorded
 *   its identity.
 * - The older copy has the very stamp that the master remembers. That happens if the disk was
 *   copied while the volume server ran, and either side stopped before the master saw a newer
 *   stamp.
 * - The volume server was started twice on the older copy before the master checked it. The first
 *   start gave the copy a current stamp.
 * - The volume server was started on the older copy with its clock set to before the last write, so
 *   the new stamp is also earlier than the remembered one.
 * - The index was restored or rebuilt after the replacement. Backups contain no identities or
 *   stamps, but a restore is followed by `larder verify --repair`.
 * - In a cluster, the current leader had never seen the old disk or its last stamp. If only a
 *   follower reports the replacement, `larder add-volume --replace VOLUME` records it.
 * - The disk belongs to a WebDAV volume.
 */
#include "master/volumes/disks.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "master/volumes/volumes_state.h"

/* A mark is one of these values, or MARK_FIRST_IDENTITY plus the first 60 bits of the disk's
 * identity. */
enum {
    MARK_UNKNOWN, /* The disk is unavailable, or has never been seen. */
    /* The disk has neither an identity nor an owner, or its directory does not exist. */
    MARK_BLANK,
    /* The disk has an owner, but no identity yet. */
    MARK_OWNED,
    MARK_FIRST_IDENTITY
};

size_t disks_number(const char *name)
{
    if (strncmp(name, "sv", 2) != 0)
        return 0;
    size_t digits = strspn(name + 2, "0123456789ABCDEF");
    bool valid = !name[2 + digits] && (digits == 2 || (digits == 3 && name[2] != '0'));
    return valid ? strtoul(name + 2, NULL, 16) + 1 : 0;
}

const char *disks_name(size_t number, char name[DISK_NAME])
{
    name[0] = '\0';
    if (number)
        (void)snprintf(name, DISK_NAME, "sv%02zX", number - 1);
    return name;
}

/* Returns the disk's *slot*, which is its index in the per-disk arrays. Disks that are not tracked
 * individually share slot 0 with the volume's own directory. */
static size_t slot_of(const char *disk)
{
    size_t number = disks_number(disk);
    return number < VOLUME_DISKS ? number : 0;
}

size_t disks_find(struct volumes *volumes, const char *text, char name[VOLUME_NAME_MAX + 1])
{
    char volume[VOLUME_NAME_MAX + 1];
    const char *slash = strrchr(text, '/');
    size_t number = slash ? slot_of(slash + 1) : 0;
    if (!number)
        return 0;
    (void)snprintf(volume, sizeof volume, "%.*s", (int)(slash - text), text);
    return volumes_find(volumes, volume, name) ? number : 0;
}

bool disks_is_down(struct volumes *volumes, const char *name, size_t number)
{
    bool down = false;
    SCOPED_READ_LOCK(&volumes->lock);
    const struct volume *volume = volumes_by_name(volumes, name);
    for (size_t i = 0; volume && i < volume->subvolume_count; i++)
        if (disks_number(volume->subvolumes[i].name) == number)
            down = volume->subvolumes[i].state == VOLUME_DOWN;
    return down;
}

/* --- Marks --- */

static uint64_t mark_of(const char *id)
{
    char digits[16];
    (void)snprintf(digits, sizeof digits, "%.15s", id);
    return MARK_FIRST_IDENTITY + strtoull(digits, NULL, 16);
}

/* Returns true if this change of mark means that the disk was replaced. In normal use a disk gains
 * an owner and then an identity, and never loses either. */
static bool is_replacement(uint64_t before, uint64_t now)
{
    if (now == MARK_UNKNOWN || before < MARK_OWNED)
        return false;
    return before == MARK_OWNED ? now == MARK_BLANK : now != before;
}

void disks_seen(struct volume *volume, const struct volume_report *report)
{
    /* Without a readable top directory, the report says nothing about any disk. Otherwise, a disk
     * that it does not list has no directory yet, and stays blank. */
    bool known = report && report->id[0] && report->subvolume_count &&
                 volume_readable(report->subvolumes[0].state);
    for (size_t i = 0; i < VOLUME_DISKS; i++)
        volume->marks[i] = known ? MARK_BLANK : MARK_UNKNOWN;
    memset(volume->stamps, 0, sizeof volume->stamps);
    if (!known)
        return;

    volume->marks[0] = mark_of(report->id);
    for (size_t i = 0; i < report->subvolume_count; i++) {
        const struct subvolume_report *disk = &report->subvolumes[i];
        size_t slot = slot_of(disk->name);
        if ((slot || !*disk->name) && volume_readable(disk->state))
            volume->stamps[slot] = disk->stamps;
        if (!slot)
            continue;

        if (volume_readable(disk->state) && disk->id[0])
            volume->marks[slot] = mark_of(disk->id);
        else if (!volume_readable(disk->state) || !report->owners)
            volume->marks[slot] = MARK_UNKNOWN;
        else if (report->owners[i].owner.store[0])
            volume->marks[slot] = MARK_OWNED;
    }
}

/* Returns true if the disk has been rolled back. It then skipped from `found` to `first`, and so
 * never had the stamp that this master remembers (volume/disk/write_stamp.h). */
static bool is_older_copy(const struct disk_stamps *stamps, uint64_t remembered)
{
    return stamps->found < remembered && remembered < stamps->first;
}

/* Returns what is known of a disk since its last committed replacement. A replacement of the whole
 * volume counts for each of its disks. */
static struct disk_memory current_memory(const struct volume *volume,
                                         const struct volume_facts *facts, size_t slot)
{
    const struct disk_facts *disks = facts->local.disks;
    uint64_t replacements = disks[0].replacements + (slot ? disks[slot].replacements : 0);
    if (volume->memory[slot].replacements == replacements)
        return volume->memory[slot];
    return (struct disk_memory){replacements, disks[slot].mark, disks[slot].stamp};
}

/* Returns true if the disk was replaced and `facts` do not record that yet. */
static bool is_newly_replaced(const struct volume *volume, const struct volume_facts *facts,
                              size_t slot)
{
    struct disk_memory memory = current_memory(volume, facts, slot);
    return is_replacement(memory.mark, volume->marks[slot]) ||
           is_older_copy(&volume->stamps[slot], memory.stamp) ||
           (slot == 0 && facts->replaced_ms != facts->local.replaced_ms);
}

bool disks_is_unswept(const struct volume *volume, size_t number)
{
    return volume->facts.local.disks[number].unswept ||
           is_newly_replaced(volume, &volume->facts, number);
}

bool disks_is_in_doubt(const struct volume *volume, const char *disk)
{
    return disks_is_unswept(volume, 0) || disks_is_unswept(volume, slot_of(disk));
}

uint64_t disks_fingerprint(const struct volume *volume)
{
    uint64_t fingerprint = 0;
    for (size_t i = 0; i < VOLUME_DISKS; i++)
        fingerprint =
            fingerprint * 31 + volume->facts.local.disks[i].swept_ms + disks_is_unswept(volume, i);
    return fingerprint;
}

/* A disk no longer counts as given up once a disk is seen in its place, even before the facts
 * record that. */
bool disks_is_given_up(const struct volume *volume, const char *disk)
{
    size_t slot = slot_of(disk);
    return volume->facts.given_up[slot] && volume->marks[slot] == MARK_UNKNOWN;
}

bool disks_need_sweep(const struct volume *volume, const struct volume_facts *before)
{
    const struct volume_facts *facts = &volume->facts;
    bool needed = facts->local.replaced_ms != before->local.replaced_ms;
    for (size_t i = 0; i < VOLUME_DISKS; i++) {
        const struct disk_facts *old = &before->local.disks[i], *now = &facts->local.disks[i];
        char name[DISK_NAME];
        bool replaced = now->unswept && now->replacements != old->replacements;
        if (replaced)
            log_event(LOG_WARN, "volumes",
                      "volume=%s%s%s event=disk-replaced advice=\"its replicas count as missing "
                      "until they are copied again; 'larder repair --wait' waits for that\"",
                      volume->name, i ? " disk=" : "", disks_name(i, name));

        needed = needed || replaced || (facts->given_up[i] && !before->given_up[i]);
    }
    return needed;
}

/* Returns the mark that a disk which is down should have, or MARK_UNKNOWN. A disk may already be
 * down when the master first sees it, and its volume server then reports the identity that it
 * expects. */
static uint64_t expected_mark(const struct volume *volume, size_t slot)
{
    for (size_t i = 0; slot && volume->marks[0] && i < volume->subvolume_count; i++) {
        const struct subvolume_report *report = &volume->subvolumes[i];
        if (report->state == VOLUME_DOWN && report->id[0] && slot_of(report->name) == slot)
            return mark_of(report->id);
    }
    return MARK_UNKNOWN;
}

/* Returns what the volume declares if it is up, and otherwise what it last declared. */
static enum declaration current_declaration(const struct volume *volume)
{
    if (volume->state != VOLUME_UP)
        return volume->declaration;
    return volume->encrypted ? DECLARATION_MADE : DECLARATION_ABSENT;
}

bool disks_any_undeclared(struct volumes *volumes)
{
    bool found = false;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count && !found; i++) {
        const struct volume *volume = volumes->list[i];
        found = !volume->facts.removed && current_declaration(volume) == DECLARATION_ABSENT;
    }
    return found;
}

bool disks_learn(struct volumes *volumes, const char *name)
{
    bool changed = false;
    SCOPED_WRITE_LOCK(&volumes->lock);
    struct volume *volume = volumes_by_name(volumes, name);
    for (size_t i = 0; volume && i < VOLUME_DISKS; i++) {
        if (is_newly_replaced(volume, &volume->facts, i))
            continue;

        struct disk_memory memory = current_memory(volume, &volume->facts, i);
        uint64_t mark = volume->marks[i];
        if (mark == MARK_UNKNOWN && memory.mark < MARK_FIRST_IDENTITY)
            mark = expected_mark(volume, i);
        if (mark >= MARK_OWNED)
            memory.mark = mark;
        if (volume->stamps[i].last > memory.stamp)
            memory.stamp = volume->stamps[i].last;

        changed = changed || memcmp(&memory, &volume->memory[i], sizeof memory) != 0;
        volume->memory[i] = memory;
    }

    if (volume && volume->declaration != current_declaration(volume)) {
        volume->declaration = current_declaration(volume);
        changed = true;
    }
    return changed;
}

/* Every change that requires a sweep raises `loss_count`. A sweep that began at the current count
 * has therefore covered every disk that the stored facts list as unswept. */
bool disks_update(struct volumes *volumes, const char *name, bool decides,
                  struct volume_facts *facts)
{
    (void)pthread_rwlock_rdlock(&volumes->lock);
    const struct volume *volume = volumes_by_name(volumes, name);
    bool changed = false;

    /* The volume's own directory is updated last, because its replacement count affects the other
     * disks. */
    for (size_t i = VOLUME_DISKS; volume && i-- > 0;) {
        struct disk_facts *disk = &facts->local.disks[i];
        uint64_t mark = volume->marks[i];
        bool replaced = is_newly_replaced(volume, facts, i);
        bool swept = !replaced && disk->unswept && volumes->swept_loss_count == volumes->loss_count;

        /* A disk that was given up has a successor if any disk is seen in its place. */
        bool returned = decides && facts->given_up[i] && mark != MARK_UNKNOWN;

        if (decides && is_older_copy(&volume->stamps[i], current_memory(volume, facts, i).stamp))
            volumes->rolled_back = true;
        if (replaced) {
            disk->replacements++;
            disk->mark = mark;
            disk->stamp = volume->stamps[i].last;
        }
        if (replaced || swept)
            disk->unswept = replaced;
        if (swept)
            disk->swept_ms = loop_wall_ms();
        if (returned)
            facts->given_up[i] = false;
        changed = changed || replaced || swept || returned;
    }

    (void)pthread_rwlock_unlock(&volumes->lock);
    facts->local.replaced_ms = facts->replaced_ms;
    return changed;
}

/* --- Queries --- */

bool volumes_take_rollback(struct volumes *volumes)
{
    return atomic_exchange(&volumes->rolled_back, false);
}

bool volumes_in_doubt(struct volumes *volumes, const char *location, uint64_t suspect_ms)
{
    const char *disk;
    bool doubt = false;
    SCOPED_READ_LOCK(&volumes->lock);
    const struct volume *volume = volumes_by_location(volumes, location, &disk);
    if (volume) {
        size_t slot = slot_of(disk);
        const struct disk_facts *disks = volume->facts.local.disks;
        doubt =
            disks_is_in_doubt(volume, disk) ||
            (suspect_ms && (suspect_ms <= disks[0].swept_ms || suspect_ms <= disks[slot].swept_ms));
    }
    return doubt;
}

bool disks_await_sweep(const struct volume *volume)
{
    for (size_t i = 0; i < VOLUME_DISKS; i++)
        if (disks_is_unswept(volume, i))
            return true;
    return false;
}

bool volumes_await_sweep(struct volumes *volumes)
{
    bool awaits = false;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++)
        if (!awaits && !volumes->list[i]->facts.removed)
            awaits = disks_await_sweep(volumes->list[i]);
    return awaits;
}

void volumes_swept(struct volumes *volumes, uint64_t loss_count)
{
    SCOPED_WRITE_LOCK(&volumes->lock);
    volumes->swept_loss_count = loss_count;
}

/* --- JSON --- */

void disks_describe_shared(struct buf *out, const struct volume_facts *facts)
{
    if (facts->replaced_ms)
        json_put_uint(out, "replaced", facts->replaced_ms);
    disks_describe_given_up(out, facts);
}

void disks_describe_given_up(struct buf *out, const struct volume_facts *facts)
{
    char name[DISK_NAME];
    size_t count = 0;
    for (size_t i = 1; i < VOLUME_DISKS; i++) {
        if (!facts->given_up[i])
            continue;
        if (count++ == 0)
            json_open_array(out, "given_up");
        json_put_text(out, NULL, disks_name(i, name));
    }
    if (count)
        json_close_array(out);
}

/* Begins the JSON object for one disk, with the members that disks_describe_memory() and
 * disks_describe_local() both write. The caller closes the object. */
static void begin_disk(struct buf *out, size_t slot, const struct disk_memory *disk)
{
    char name[DISK_NAME];
    char mark[sizeof "ffffffffffffffff"];
    (void)snprintf(mark, sizeof mark, "%" PRIx64, disk->mark);
    json_open_object(out, disks_name(slot, name));
    json_put_uint(out, "replacements", disk->replacements);
    json_put_text(out, "mark", mark);
    json_put_uint(out, "stamp", disk->stamp);
}

void disks_describe_memory(struct volumes *volumes, const char *name, struct buf *out)
{
    size_t count = 0;
    (void)pthread_rwlock_rdlock(&volumes->lock);
    const struct volume *volume = volumes_by_name(volumes, name);
    if (volume && volume->declaration != DECLARATION_UNKNOWN) {
        json_begin(out);
        json_put_bool(out, "encrypted", volume->declaration == DECLARATION_MADE);
        count++;
    }

    for (size_t i = 0; volume && i < VOLUME_DISKS; i++) {
        if (!volume->memory[i].mark && !volume->memory[i].stamp)
            continue;

        if (count++ == 0)
            json_begin(out);
        begin_disk(out, i, &volume->memory[i]);
        json_close_object(out);
    }
    (void)pthread_rwlock_unlock(&volumes->lock);
    if (count)
        json_close_object(out);
}

void disks_describe_local(struct buf *out, const struct volume_facts *facts)
{
    size_t count = 0;
    if (facts->local.replaced_ms)
        json_put_uint(out, "replaced_seen", facts->local.replaced_ms);

    for (size_t i = 0; i < VOLUME_DISKS; i++) {
        const struct disk_facts *disk = &facts->local.disks[i];
        if (!disk->replacements)
            continue;

        if (count++ == 0)
            json_open_object(out, "disks");
        begin_disk(out, i, &(struct disk_memory){disk->replacements, disk->mark, disk->stamp});
        if (disk->swept_ms)
            json_put_uint(out, "swept", disk->swept_ms);
        if (disk->unswept)
            json_put_bool(out, "unswept", true);
        json_close_object(out);
    }

    if (count)
        json_close_object(out);
}

static struct disk_memory parse_disk(const struct json *json)
{
    const char *mark = json_text(json_member(json, "mark"));
    return (struct disk_memory){.replacements =
                                    (uint64_t)json_int(json_member(json, "replacements"), 0),
                                .mark = mark ? strtoull(mark, NULL, 16) : MARK_UNKNOWN,
                                .stamp = (uint64_t)json_int(json_member(json, "stamp"), 0)};
}

static void read_memory(void *arg, const char *name, const struct json *json)
{
    struct volume *volume = arg;
    if (slot_of(name) || !*name) {
        volume->memory[slot_of(name)] = parse_disk(json);
    } else if (strcmp(name, "encrypted") == 0) {
        volume->encrypted = json_bool(json, false);
        volume->declaration = volume->encrypted ? DECLARATION_MADE : DECLARATION_ABSENT;
    }
}

void disks_read_memory(struct volumes *volumes, const char *name, const char *text)
{
    SCOPED_JSON *json = json_parse(text, strlen(text), NULL);
    SCOPED_WRITE_LOCK(&volumes->lock);
    struct volume *volume = volumes_by_name(volumes, name);
    if (volume)
        json_each(json, read_memory, volume);
    volumes_update_encrypted(volumes);
}

static void read_disk(void *arg, const char *name, const struct json *json)
{
    struct volume_facts *facts = arg;
    struct disk_memory disk = parse_disk(json);
    size_t slot = slot_of(name);
    if (slot || !*name)
        facts->local.disks[slot] =
            (struct disk_facts){.replacements = disk.replacements,
                                .mark = disk.mark,
                                .stamp = disk.stamp,
                                .swept_ms = (uint64_t)json_int(json_member(json, "swept"), 0),
                                .unswept = json_bool(json_member(json, "unswept"), false)};
}

void disks_read(struct volume_facts *facts, const struct json *json)
{
    const struct json *given_up = json_member(json, "given_up");
    facts->replaced_ms = (uint64_t)json_int(json_member(json, "replaced"), 0);
    facts->local.replaced_ms = (uint64_t)json_int(json_member(json, "replaced_seen"), 0);

    for (size_t i = 0; i < json_count(given_up); i++) {
        const char *name = json_text(json_item(given_up, i));
        if (name && slot_of(name))
            facts->given_up[slot_of(name)] = true;
    }
    json_each(json_member(json, "disks"), read_disk, facts);
}
