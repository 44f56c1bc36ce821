/* Writes and reads the response to GET /admin/volumes; see volume_list.h. */
#include "common/protocol/volume_list.h"

#include <string.h>

#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/format/network/address.h"

/* --- The message --- */

/* Returns the object that is being read. */
static const struct json *open_object(const struct wire *wire)
{
    return wire->levels[wire->depth - 1].json;
}

static void wire_state(struct wire *wire, struct volume_condition *now)
{
    if (!now->state_text)
        now->state_text = volume_state_text(now->state);
    wire_text(wire, "state", &now->state_text);
    now->state = volume_state_parse(now->state_text);
}

static void wire_kind(struct wire *wire, struct listed_volume *volume)
{
    static const char *const kinds[] = {[VOLUME_WEBDAV] = "plain", [VOLUME_LARDER] = "larder"};
    if (!volume->kind_text)
        volume->kind_text = kinds[volume->kind];
    wire_text(wire, "kind", &volume->kind_text);
    volume->kind = strcmp(volume->kind_text, kinds[VOLUME_LARDER]) ? VOLUME_WEBDAV : VOLUME_LARDER;
}

static void wire_figures(struct wire *wire, struct volume_condition *now)
{
    wire_uint(wire, "free", &now->free);
    wire_uint(wire, "total", &now->total);
    wire_uint(wire, "errors", &now->errors);
}

static void wire_usage(struct wire *wire, struct volume_condition *now)
{
    bool is_reported = true;
    if (wire_optional(wire, "usable", &is_reported)) {
        wire_uint(wire, "used", &now->used);
        wire_uint(wire, "usable", &now->usable);
    } else {
        now->used = now->total > now->free ? now->total - now->free : 0;
        now->usable = now->free;
    }
}

static void wire_downtime(struct wire *wire, struct volume_condition *now)
{
    if (wire_optional(wire, "down_seconds", &now->has_downtime))
        wire_uint(wire, "down_seconds", &now->down_seconds);
}

/* Unlike zoning_describe(), this also writes the defaults, and the weight as a decimal number. */
static void wire_zoning(struct wire *wire, struct zoning *zoning)
{
    char weight[WEIGHT_TEXT];
    if (!wire->out) {
        zoning_read(zoning, open_object(wire));
        return;
    }

    json_put_text(wire->out, "zone", zoning->zone);
    json_put_raw(wire->out, "weight", zoning_weight_text(zoning, weight));
    json_put_uint(wire->out, "weight_millionths", zoning_weight(zoning));
}

/* The member is null until a check has completed. */
static void wire_check_age(struct wire *wire, struct listed_volume *volume)
{
    static const char name[] = "check_age_ms";
    bool was_checked = volume->check_age_ms != NEVER_CHECKED;
    if (wire_nullable(wire, name, &was_checked))
        wire_uint(wire, name, &volume->check_age_ms);
    else
        volume->check_age_ms = NEVER_CHECKED;
}

static void wire_disk(struct wire *wire, struct listed_disk *disk)
{
    wire_open_entry(wire, &disk->name);
    wire_state(wire, &disk->now);
    wire_figures(wire, &disk->now);
    wire_usage(wire, &disk->now);
    wire_downtime(wire, &disk->now);
    wire_uint_if_any(wire, "inodes_percent", &disk->inodes_percent);
    wire_flag(wire, "unused", &disk->unused);
    wire_flag(wire, "stalled", &disk->stalled);
    wire_flag(wire, "given_up", &disk->given_up);
    wire_close(wire);
}

static void wire_volume(struct wire *wire, struct listed_volume *volume)
{
    wire_open(wire, NULL);
    wire_text(wire, "name", &volume->name);
    wire_text(wire, "address", &volume->address);
    if (!*volume->address)
        volume->address = volume->name;

    wire_state(wire, &volume->now);
    wire_kind(wire, volume);
    wire_text(wire, "id", &volume->id);
    wire_figures(wire, &volume->now);

    volume->disks = wire_open_map(wire, "subvolumes", volume->disks, &volume->disk_count,
                                  sizeof *volume->disks);
    for (size_t i = 0; i < volume->disk_count; i++)
        wire_disk(wire, &volume->disks[i]);
    wire_close(wire);

    wire_uint(wire, "added", &volume->added_ms);
    wire_zoning(wire, &volume->zoning);
    if (!wire->out || volume->default_zone)
        wire_text_if_any(wire, "default_zone", &volume->default_zone);
    wire_text(wire, "host", &volume->host);
    wire_text(wire, "dir", &volume->dir);
    wire_usage(wire, &volume->now);
    wire_bool(wire, "encrypted", &volume->encrypted);
    wire_downtime(wire, &volume->now);

    wire_check_age(wire, volume);
    wire_uint_if_any(wire, "read_age_ms", &volume->read_age_ms);
    wire_flag(wire, "stale", &volume->stale);
    wire_flag(wire, "displaced", &volume->displaced);
    wire_flag(wire, "unverified", &volume->unverified);
    wire_flag(wire, "frozen", &volume->frozen);
    wire_bool(wire, "unswept", &volume->unswept);
    wire_text(wire, "why", &volume->why);
    wire_close(wire);
}

const char *listed_volume_zone(const struct listed_volume *volume)
{
    bool has_default = volume->default_zone && *volume->default_zone;
    return has_default ? volume->default_zone : volume->zoning.zone;
}

static void wire_volumes(struct wire *wire, struct volume_list *list)
{
    list->items = wire_open_list(wire, "volumes", list->items, &list->count, sizeof *list->items);
    for (size_t i = 0; i < list->count; i++) {
        wire_break(wire);
        wire_volume(wire, &list->items[i]);
    }
    wire_close(wire);
    wire_flag(wire, "needs_encryption", &list->needs_encryption);
    wire_end_line(wire);
}

void volume_list_json(struct buf *out, struct volume_list *list)
{
    struct wire wire = wire_writer(out);
    wire_volumes(&wire, list);
}

bool volume_list_read(struct volume_list *list, struct json *json)
{
    volume_list_free(list);
    list->memory.json = json;
    struct wire wire = wire_reader(json, &list->memory);
    wire_volumes(&wire, list);
    return json_is_list(json_member(json, "volumes"));
}

void volume_list_free(struct volume_list *list)
{
    wire_memory_free(&list->memory);
    *list = (struct volume_list){};
}

/* --- Lookups --- */

const struct listed_volume *volume_list_by_name(const struct volume_list *list, const char *name)
{
    for (size_t i = 0; i < list->count; i++)
        if (!strcmp(list->items[i].name, name))
            return &list->items[i];
    for (size_t i = 0; i < list->count; i++)
        if (address_same(list->items[i].name, name))
            return &list->items[i];
    return NULL;
}

const struct listed_volume *volume_list_by_id(const struct volume_list *list, const char *id)
{
    for (size_t i = 0; *id && i < list->count; i++)
        if (!strcmp(list->items[i].id, id))
            return &list->items[i];
    return NULL;
}

/*
 * Returns a volume with this address. The search continues after a lost or foreign one, in case
 * another matches too.
 */
static const struct listed_volume *find_address(const struct volume_list *list, const char *address,
                                                bool exactly)
{
    const struct listed_volume *found = NULL;
    for (size_t i = 0; i < list->count && (!found || volume_gone(found->now.state)); i++) {
        const char *listed = list->items[i].address;
        bool matches = exactly ? !strcmp(listed, address) : address_same(listed, address);
        if (matches)
            found = &list->items[i];
    }
    return found;
}

const struct listed_volume *volume_list_by_address(const struct volume_list *list,
                                                   const char *address)
{
    const struct listed_volume *found = find_address(list, address, true);
    return found ? found : find_address(list, address, false);
}

const struct listed_disk *volume_list_disk(const struct listed_volume *volume, const char *name)
{
    for (size_t i = 0; i < volume->disk_count; i++)
        if (!strcmp(volume->disks[i].name, name))
            return &volume->disks[i];
    return NULL;
}

static bool is_on_loopback(const char *text)
{
    struct address address;
    return !address_parse(&address, text, strlen(text), ADDRESS_PATH) &&
           address_is_loopback(address.host);
}

const char *volume_shown_name(const char *name, const char *address)
{
    return is_on_loopback(name) && !is_on_loopback(address) ? address : name;
}

bool volume_can_scrub(const struct listed_volume *volume)
{
    return volume->kind == VOLUME_LARDER && volume_readable(volume->now.state);
}
