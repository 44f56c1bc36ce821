/* Edits, writes and reads the list of offsite copies, and decides when a copy is overdue. */
#include "common/protocol/offsite_copies.h"

#include <stdio.h>
#include <string.h>

enum {
    HOUR = 3600,
    NIGHTLY_LIMIT = 30 * HOUR, /* This leaves six hours for retries, or for a slow night. */
    CONTINUOUS_LIMIT = 3 * OFFSITE_REPORT_SECONDS
};

const char *const offsite_schedule_names[] = {"nightly", "continuous", NULL};

/* A valid name needs no escaping in a terminal, a shell command or a metric's label. */
bool offsite_name_is_valid(const char *name)
{
    size_t len = strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
                              "0123456789._-:/@");
    return len > 0 && len <= OFFSITE_NAME_MAX && !name[len];
}

struct offsite_copy *offsite_copies_find(struct offsite_copies *copies, const char *name)
{
    for (size_t i = 0; i < copies->count; i++)
        if (strcmp(copies->list[i].name, name) == 0)
            return &copies->list[i];
    return NULL;
}

static bool append(struct offsite_copies *copies, const struct offsite_copy *copy)
{
    if (copies->count == OFFSITE_COPIES_MAX)
        return false;

    copies->list[copies->count++] = *copy;
    return true;
}

bool offsite_copies_put(struct offsite_copies *copies, const struct offsite_copy *copy)
{
    struct offsite_copy *known = offsite_copies_find(copies, copy->name);
    if (!known)
        return append(copies, copy);

    known->schedule = copy->schedule;
    known->failing = copy->failing;
    if (copy->last_success) {
        known->last_success = copy->last_success;
        known->lacks_keys = copy->lacks_keys;
    }
    return true;
}

void offsite_copies_remove(struct offsite_copies *copies, const char *name)
{
    struct offsite_copy *copy = offsite_copies_find(copies, name);
    if (!copy)
        return;

    const struct offsite_copy *last = &copies->list[--copies->count];
    memmove(copy, copy + 1, (size_t)(last - copy) * sizeof *copy);
}

void offsite_copies_assess(struct offsite_copies *copies, uint64_t now)
{
    for (size_t i = 0; i < copies->count; i++) {
        struct offsite_copy *copy = &copies->list[i];
        uint64_t since = copy->last_success ? copy->last_success : copy->registered;

        /* Until its first success, a continuous copy gets the longer limit too. */
        bool reports_hourly = copy->schedule == OFFSITE_CONTINUOUS && copy->last_success;
        uint64_t limit = reports_hourly ? CONTINUOUS_LIMIT : NIGHTLY_LIMIT;

        /* A time far in the future comes from a wrong clock, and must not hide a failing copy. */
        copy->age_seconds = now > since ? now - since : 0;
        copy->overdue = copy->age_seconds > limit || since > now + limit;
    }
}

void offsite_copies_merge(struct offsite_copies *copies, const struct offsite_copies *other)
{
    for (size_t i = 0; i < other->count; i++) {
        const struct offsite_copy *copy = &other->list[i];
        struct offsite_copy *known = offsite_copies_find(copies, copy->name);
        if (!known)
            (void)append(copies, copy);
        else if (copy->last_success > known->last_success)
            *known = *copy;
        else if (copy->last_success == known->last_success)
            known->failing |= copy->failing;
    }
}

static void wire_offsite_copy(struct wire *wire, struct offsite_copy *copy)
{
    const char *name = copy->name;

    wire_open(wire, NULL);
    wire_text(wire, "name", &name);
    copy->schedule = wire_choice(wire, "schedule", copy->schedule, offsite_schedule_names);
    wire_uint(wire, "registered", &copy->registered);
    wire_uint(wire, "last_success", &copy->last_success);
    wire_uint_if_any(wire, "age_seconds", &copy->age_seconds);
    wire_flag(wire, "overdue", &copy->overdue);
    wire_flag(wire, "failing", &copy->failing);
    wire_flag(wire, "lacks_keys", &copy->lacks_keys);
    wire_close(wire);

    /* The reader leaves an invalid name empty, so that wire_offsite_copies() skips the copy. */
    if (!wire->out && offsite_name_is_valid(name))
        (void)snprintf(copy->name, sizeof copy->name, "%s", name);
}

void wire_offsite_copies(struct wire *wire, struct offsite_copies *copies)
{
    size_t count = copies->count;
    struct offsite_copy *list = wire_open_list(wire, "offsite", copies->list, &count, sizeof *list);

    for (size_t i = 0; i < count; i++) {
        wire_offsite_copy(wire, &list[i]);
        if (!wire->out && list[i].name[0])
            (void)append(copies, &list[i]);
    }
    wire_close(wire);
}

void offsite_copies_write(struct offsite_copies *copies, struct buf *out)
{
    struct wire wire = wire_writer(out);
    wire_offsite_copies(&wire, copies);
    wire_end_line(&wire);
}

bool offsite_copies_read(struct offsite_copies *copies, const struct json *json)
{
    struct wire_memory memory = {};
    struct wire wire = wire_reader(json, &memory);

    copies->count = 0;
    wire_offsite_copies(&wire, copies);
    wire_memory_free(&memory);
    return json != NULL;
}
