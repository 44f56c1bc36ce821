/* Converts the membership record to and from JSON. */
#include "tools/larder/server/disks/membership.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/text.h"
#include "common/format/network/address.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/terminal/memory_paths.h"

/* The values of the member "format". FORMAT is the newest; format_of() says when each applies. */
enum { FIRST_FORMAT = 1, CLUSTER_FORMAT = 2, SECRETS_FORMAT = 3, FORMAT = 4, SLOT_MAX = 65535 };

const char *const setting_names[SETTINGS] = {
    [SETTING_LISTEN] = "listen",
    [SETTING_ADVERTISE] = "advertise",
    [SETTING_ZONE] = "zone",
    [SETTING_CREDENTIALS] = "credentials",
    [SETTING_SECRET] = "secret",
    [SETTING_TLS_CERT] = "tls-cert",
    [SETTING_TLS_KEY] = "tls-key",
    [SETTING_TLS_CA] = "tls-ca",
    [SETTING_SECRETS_DIR] = "secrets-dir",
};

/* --- The volumes of the store --- */

struct member_volume *member_volumes_find(const struct member_volumes *list, const char *text)
{
    for (size_t i = 0; i < list->count; i++)
        if (strcmp(list->items[i].name, text) == 0)
            return &list->items[i];
    for (size_t i = 0; i < list->count; i++)
        if (address_same(list->items[i].address, text))
            return &list->items[i];
    return NULL;
}

struct member_volume *member_volumes_add(struct member_volumes *list, const char *name,
                                         const char *address, bool lost)
{
    struct member_volume volume = {.lost = lost};
    if (!name || !address || address_volume_name(name, strlen(name), volume.name) ||
        address_volume_name(address, strlen(address), volume.address))
        return NULL;

    size_t at = 0;
    while (at < list->count && strcmp(list->items[at].name, volume.name) != 0)
        at++;
    if (at == list->count) {
        list->items = xreallocarray(list->items, at + 1, sizeof *list->items);
        list->count++;
    }

    list->items[at] = volume;
    return &list->items[at];
}

bool member_volumes_parse(struct member_volumes *list, const struct json *array)
{
    bool ok = json_is_list(array);
    for (size_t i = 0; i < json_count(array) && ok; i++) {
        const struct json *item = json_item(array, i);
        struct member_volume *volume = member_volumes_add(
            list, json_text(json_member(item, "name")), json_text(json_member(item, "address")),
            json_bool(json_member(item, "lost"), false));
        if (!volume)
            return false;
        volume->removed = json_bool(json_member(item, "removed"), false);
    }
    return ok;
}

/* Opens an object in an array, on an indented line of its own. */
static void open_item(struct buf *out)
{
    json_break(out);
    json_put_raw(out, NULL, "  {");
}

static void add_flag(struct buf *out, const char *name, bool set)
{
    if (set)
        json_put_bool(out, name, true);
}

void member_volumes_format(const struct member_volumes *list, struct buf *out)
{
    json_open_array(out, "volumes");
    for (size_t i = 0; i < list->count; i++) {
        const struct member_volume *volume = &list->items[i];
        open_item(out);
        json_put_text(out, "name", volume->name);
        json_put_text(out, "address", volume->address);
        add_flag(out, "lost", volume->lost);
        add_flag(out, "removed", volume->removed);
        json_close_object(out);
    }
    json_close_array(out);
}

void member_volumes_free(struct member_volumes *list)
{
    free(list->items);
    *list = (struct member_volumes){NULL, 0};
}

/* --- The settings of the store --- */

static void replace_text(char **text, const char *value)
{
    char *copy = value ? xstrdup(value) : NULL;
    free(*text);
    *text = copy;
}

void own_setting_set_line(struct own_setting *own, const char *line)
{
    replace_text(&own->line, line);
}

void own_setting_edit(struct own_setting *own, enum edit_kind kind, uint64_t time_ms,
                      const char *value)
{
    replace_text(&own->value, value);
    own->edit = (struct roster_edit){.kind = kind, .time_ms = time_ms};
}

/* --- Reading a record --- */

static bool read_number(const struct json *object, const char *name, int64_t min, int64_t max,
                        unsigned *to)
{
    int64_t number = json_int(json_member(object, name), -1);
    *to = (unsigned)number;
    return number >= min && number <= max;
}

static bool read_flag(const struct json *object, const char *name)
{
    return json_bool(json_member(object, name), false);
}

static bool read_disk(const struct json *json, struct disk *disk)
{
    *disk = (struct disk){.has_index = read_flag(json, "index"),
                          .initialized = read_flag(json, "initialized"),
                          .replaces = read_flag(json, "replaces"),
                          .fd = -1};
    return roster_read_id(json_member(json, "id"), disk->id) &&
           read_number(json, "slot", 0, SLOT_MAX, &disk->slot) &&
           json_copy_text(json, "path", disk->path, sizeof disk->path) &&
           json_copy_text(json, "name", disk->name, sizeof disk->name);
}

static bool read_failover(const struct json *json, struct membership *m)
{
    const struct json *roster = json_member(json, "roster"), *seat = json_member(json, "seat");
    m->roster = roster_read(roster);
    m->index_log = (uint64_t)json_int(json_member(json, "index_log"), 0);
    m->index_is_copy = read_flag(json, "index_is_copy");

    m->seat.log = (uint64_t)json_int(json_member(seat, "log"), 0);
    m->seat.is_founding = read_flag(seat, "founding");
    m->seat.has_begun = read_flag(seat, "begun");

    /* A negative number in the JSON has become larger than INT64_MAX. */
    return (m->roster || !roster) && m->index_log <= INT64_MAX && m->seat.log <= INT64_MAX &&
           json_copy_text(seat, "address", m->seat.address, sizeof m->seat.address) &&
           json_copy_text(seat, "peers", m->seat.peers, sizeof m->seat.peers);
}

/* Reads the members in which release 1.7.0 and earlier kept what the roster had yet to receive. */
static void read_earlier_edits(const struct json *json, struct membership *m)
{
    const struct roster *roster = m->roster;
    const char *values[SHARED_SETTINGS] = {[SHARED_NAME] = json_text(json_member(json, "name"))};
    char replicas[16] = "auto";
    if (m->fixed_replicas)
        (void)snprintf(replicas, sizeof replicas, "%u", m->replicas);

    if (read_flag(json, "new_replicas"))
        values[SHARED_REPLICAS] = replicas;
    if (json_member(json, "failover"))
        values[SHARED_FAILOVER] = read_flag(json, "failover") ? "true" : "false";
    if (read_flag(json, "client_keys") && !(roster && roster->options[SHARED_CLIENT_KEYS]))
        values[SHARED_CLIENT_KEYS] = "true";
    if (read_flag(json, "new_erasure") || !(roster && roster->options[SHARED_ERASURE]))
        values[SHARED_ERASURE] = m->erasure[0] ? m->erasure : NULL;

    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++)
        if (values[i])
            own_setting_edit(&m->shared[i], EDIT_LINE, 0, values[i]);
    own_setting_set_line(&m->shared[SHARED_ERASURE], json_text(json_member(json, "given_erasure")));
}

static bool read_shared(const struct json *json, struct membership *m)
{
    const struct json *shared = json_member(json, "shared");
    m->has_lines = read_flag(json, "has_lines");
    if (!json_copy_text(json, "erasure", m->erasure, sizeof m->erasure))
        return false;
    if (!shared) {
        read_earlier_edits(json, m);
        return true;
    }

    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++) {
        const struct json *item = json_member(shared, roster_option_names[i]);
        struct roster_edit edit = roster_read_edit(item);
        const char *value = edit.kind ? json_text(json_member(item, "value")) : NULL;
        own_setting_edit(&m->shared[i], edit.kind, edit.time_ms, value);
        own_setting_set_line(&m->shared[i], json_text(json_member(item, "line")));
    }
    return true;
}

static bool read_record(const struct json *json, struct membership *m)
{
    const struct json *disks = json_member(json, "disks");
    int64_t revision = json_int(json_member(json, "revision"), -1);
    m->revision = (uint64_t)revision;

    m->joined = read_flag(json, "joined");
    m->fixed_replicas = read_flag(json, "fixed_replicas");
    m->secured = read_flag(json, "secured");
    m->is_private = read_flag(json, "private");
    m->tls = read_flag(json, "tls");
    m->tls_declined = read_flag(json, "tls_declined");
    m->minio_root = read_flag(json, "minio_root");
    m->minio_options = read_flag(json, "minio_options");
    m->minio_openid = read_flag(json, "minio_openid");
    m->minio_openid_full = read_flag(json, "minio_openid_full");
    if (!roster_read_id(json_member(json, "minio_issuer"), m->minio_issuer))
        m->minio_issuer[0] = 0;

    m->needs_rebuild = read_flag(json, "needs_rebuild");
    m->needs_rebalance = read_flag(json, "needs_rebalance");
    m->needs_encryption = read_flag(json, "needs_encryption");
    m->ignores_root_key = read_flag(json, "ignores_root_key");
    m->takes_over = read_flag(json, "takes_over");
    m->awaits_cluster = read_flag(json, "awaits_cluster");
    m->secrets_have_token = read_flag(json, "secrets_have_token");

    bool ok = revision >= 0 && revocations_read(&m->revoked, json) &&
              json_copy_text(json, "secrets_at", m->secrets_at, sizeof m->secrets_at) &&
              json_copy_text(json, "exposed_secret", m->exposed_secret, sizeof m->exposed_secret) &&
              read_failover(json, m) && roster_read_id(json_member(json, "store"), m->store) &&
              roster_read_id(json_member(json, "machine"), m->machine) &&
              read_number(json, "replicas", 1, PLACEMENT_BEST_MAX, &m->replicas) &&
              read_shared(json, m) && read_number(json, "next_slot", 0, SLOT_MAX, &m->next_slot) &&
              json_copy_text(json, "host", m->host, sizeof m->host) &&
              member_volumes_parse(&m->volumes, json_member(json, "volumes")) &&
              json_count(disks) >= 1 && json_count(disks) <= DISKS_MAX;

    for (size_t i = 0; i < SETTINGS && ok; i++)
        ok = json_copy_text(json_member(json, "settings"), setting_names[i], m->settings[i],
                            sizeof m->settings[i]);

    size_t indexes = 0;
    for (; ok && m->disk_count < json_count(disks); m->disk_count++) {
        ok = read_disk(json_item(disks, m->disk_count), &m->disks[m->disk_count]);
        indexes += m->disks[m->disk_count].has_index;
    }

    /* Exactly one disk has the index, except that a machine that has joined may have none. */
    return ok && (indexes == 1 || (!indexes && m->joined && role_of(m) != ROLE_SOLE));
}

struct membership *membership_parse(const char *text, size_t len, char self[IDENTITY_SIZE + 1],
                                    const char **why)
{
    SCOPED_JSON *json = json_parse(text, len, NULL);
    struct membership *membership = xcalloc(1, sizeof *membership);
    int64_t format = json_int(json_member(json, "format"), 0);

    if (format > FORMAT)
        *why = "a newer release of larder wrote it";
    else if (format < FIRST_FORMAT || (self && !roster_read_id(json_member(json, "self"), self)) ||
             !read_record(json, membership))
        *why = "it is corrupt";
    else
        *why = NULL;

    if (!*why)
        return membership;
    membership_free(membership);
    return NULL;
}

bool membership_has_secrets_in_memory(const struct membership *membership)
{
    return text_after_prefix(membership->secrets_at, MEMORY_DIR_OF_SECRETS) != NULL;
}

/* --- Writing a record --- */

/* Returns the oldest format that suits the record, so that only releases that would misread the
 * record refuse it:
 *
 * - A release without the fourth format would take the secrets in memory for lost.
 * - A release without the third format would create secrets in place of those that have moved, or
 *   use revoked secrets.
 * - A release that knows only the first format runs the only master unless the machine has joined,
 *   and expects an index only on that master's machine. */
static int format_of(const struct membership *m)
{
    if (membership_has_secrets_in_memory(m))
        return FORMAT;
    if (m->secrets_at[0] || m->settings[SETTING_SECRETS_DIR][0] || m->revoked.hex[0])
        return SECRETS_FORMAT;

    bool has_index = false;
    for (size_t i = 0; i < m->disk_count; i++)
        has_index = has_index || m->disks[i].has_index;
    bool is_plain = m->joined ? role_of(m) == ROLE_VOLUMES && !has_index : role_of(m) == ROLE_SOLE;
    return is_plain ? FIRST_FORMAT : CLUSTER_FORMAT;
}

static void add_failover(const struct membership *m, struct buf *out)
{
    if (!m->roster)
        return;
    json_break(out);
    roster_format(m->roster, "roster", out);
    json_break(out);
    json_put_uint(out, "index_log", m->index_log);
    add_flag(out, "index_is_copy", m->index_is_copy);

    if (!m->seat.log)
        return;
    json_open_object(out, "seat");
    json_put_uint(out, "log", m->seat.log);
    json_put_text(out, "address", m->seat.address);
    add_flag(out, "founding", m->seat.is_founding);
    add_flag(out, "begun", m->seat.has_begun);
    json_put_text(out, "peers", m->seat.peers);
    json_close_object(out);
}

static void add_shared(const struct membership *m, struct buf *out)
{
    if (m->erasure[0])
        json_put_text(out, "erasure", m->erasure);
    add_flag(out, "has_lines", m->has_lines);

    json_break(out);
    json_open_object(out, "shared");
    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++) {
        const struct own_setting *own = &m->shared[i];
        if (!own->line && own->edit.kind == EDIT_NONE)
            continue;

        json_open_object(out, roster_option_names[i]);
        if (own->line)
            json_put_text(out, "line", own->line);
        roster_format_edit(&own->edit, out);
        if (own->value)
            json_put_text(out, "value", own->value);
        json_close_object(out);
    }
    json_close_object(out);
}

void membership_format(const struct membership *membership, const char *self, struct buf *out)
{
    const struct membership *m = membership;
    json_begin(out);
    json_put_int(out, "format", format_of(m));
    json_put_text(out, "store", m->store);
    json_put_text(out, "machine", m->machine);
    json_break(out);
    json_put_text(out, "self", self);
    json_put_uint(out, "revision", m->revision);
    json_break(out);

    json_put_uint(out, "replicas", m->replicas);
    json_put_uint(out, "next_slot", m->next_slot);
    json_put_text(out, "host", m->host);
    add_flag(out, "joined", m->joined);
    add_flag(out, "fixed_replicas", m->fixed_replicas);
    add_flag(out, "secured", m->secured);
    add_flag(out, "private", m->is_private);
    add_flag(out, "tls", m->tls);
    add_flag(out, "tls_declined", m->tls_declined);
    add_flag(out, "minio_root", m->minio_root);
    add_flag(out, "minio_options", m->minio_options);
    add_flag(out, "minio_openid", m->minio_openid);
    add_flag(out, "minio_openid_full", m->minio_openid_full);
    if (*m->minio_issuer)
        json_put_text(out, "minio_issuer", m->minio_issuer);
    add_flag(out, "needs_rebuild", m->needs_rebuild);
    add_flag(out, "needs_rebalance", m->needs_rebalance);
    add_flag(out, "needs_encryption", m->needs_encryption);
    add_flag(out, "takes_over", m->takes_over);
    add_flag(out, "awaits_cluster", m->awaits_cluster);
    add_flag(out, "ignores_root_key", m->ignores_root_key);

    add_shared(m, out);
    if (m->secrets_at[0])
        json_put_text(out, "secrets_at", m->secrets_at);
    if (m->exposed_secret[0])
        json_put_text(out, "exposed_secret", m->exposed_secret);
    add_flag(out, "secrets_have_token", m->secrets_have_token);
    revocations_format(&m->revoked, out);

    json_break(out);
    json_open_object(out, "settings");
    for (size_t i = 0; i < SETTINGS; i++)
        if (m->settings[i][0])
            json_put_text(out, setting_names[i], m->settings[i]);
    json_close_object(out);

    json_break(out);
    json_open_array(out, "disks");
    for (size_t i = 0; i < m->disk_count; i++) {
        const struct disk *disk = &m->disks[i];
        open_item(out);
        json_put_text(out, "id", disk->id);
        json_put_uint(out, "slot", disk->slot);
        json_put_text(out, "path", disk->path);
        json_put_text(out, "name", disk->name);
        add_flag(out, "index", disk->has_index);
        add_flag(out, "initialized", disk->initialized);
        add_flag(out, "replaces", disk->replaces);
        json_close_object(out);
    }
    json_close_array(out);

    json_break(out);
    member_volumes_format(&m->volumes, out);
    add_failover(m, out);

    json_close_object(out);
    json_break(out);
}

void membership_free(struct membership *membership)
{
    if (!membership)
        return;
    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++) {
        free(membership->shared[i].line);
        free(membership->shared[i].value);
    }
    member_volumes_free(&membership->volumes);
    roster_free(membership->roster);
    free(membership);
}
