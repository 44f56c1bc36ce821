/* Converts the roster to and from JSON, and answers questions about it. */
#include "common/format/roster.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/hashes/block_digest.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/text.h"
#include "common/format/network/address.h"

enum { PORT_MAX = 65535 };

const char *const roster_option_names[SHARED_SETTINGS] = {
    [SHARED_NAME] = "name",
    [SHARED_OVERWRITE] = "overwrite",
    [SHARED_RELAY] = "relay",
    [SHARED_PROTECT] = "protect",
    [SHARED_MD5SUM] = "md5sum",
    [SHARED_CORS] = "cors",
    [SHARED_TRUSTED_PROXY] = "trusted-proxy",
    [SHARED_S3_DOMAIN] = "s3-domain",
    [SHARED_S3_URL] = "s3-url",
    [SHARED_MIN_REPLICAS] = "min-replicas",
    [SHARED_MAX_VALUE] = "max-value",
    [SHARED_ABANDON_AFTER] = "abandon-after",
    [SHARED_LIFECYCLE_DAY] = "lifecycle-day",
    [SHARED_DOWN_AFTER] = "down-after",
    [SHARED_REPAIR_SHARE] = "repair-share",
    [SHARED_ERASURE] = "erasure",
    [SHARED_CLIENT_KEYS] = "client-keys",
    [SHARED_ALLOW_UNENCRYPTED] = "allow-unencrypted",
    [SHARED_ALERT] = "alert",
    [SHARED_HEARTBEAT] = "heartbeat",
    [SHARED_REPLICAS] = "replicas",
    [SHARED_FAILOVER] = "failover",
};

static const char *const edit_names[] = {
    [EDIT_LINE] = "line", [EDIT_DELETION] = "deletion", [EDIT_COMMAND] = "command"};

static const char *const mode_names[] = {[ROSTER_SINGLE] = "single",
                                         [ROSTER_FORMING] = "forming",
                                         [ROSTER_CLUSTER] = "cluster",
                                         [ROSTER_DISSOLVING] = "dissolving"};

/* --- Questions --- */

bool roster_is_newer(const struct roster *a, const struct roster *b)
{
    if (!a)
        return false;
    if (!b)
        return true;
    return a->log > b->log || (a->log == b->log && a->revision > b->revision);
}

const char *roster_mode_name(enum roster_mode mode)
{
    return mode_names[mode];
}

bool roster_is_clustered(const struct roster *roster)
{
    return roster && (roster->mode == ROSTER_CLUSTER || roster->mode == ROSTER_DISSOLVING);
}

struct roster_machine *roster_find(const struct roster *roster, const char *id)
{
    for (size_t i = 0; roster && i < roster->count; i++)
        if (strcmp(roster->machines[i].id, id) == 0)
            return &roster->machines[i];
    return NULL;
}

void roster_digest_settings(const struct roster *roster, char digest[ROSTER_DIGEST_SIZE])
{
    static_assert(ROSTER_DIGEST_SIZE == BLOCK_DIGEST_HEX + 1);
    SCOPED_BUF text = {};
    buf_add_number(&text, roster->replicas);
    for (size_t i = 0; i < ROSTER_OPTIONS; i++)
        if (roster->options[i])
            buf_addf(&text, "\n%s=%s", roster_option_names[i], roster->options[i]);
    block_digest_hash128(buf_text(&text), text.len, digest);
}

bool roster_has_seat(const struct roster *roster, const char *id)
{
    for (size_t i = 0; roster && i < ROSTER_SEATS; i++)
        if (strcmp(roster->seats[i], id) == 0)
            return true;
    return false;
}

bool roster_can_seat(const struct roster_machine *machine)
{
    return !machine->no_master[0] && !machine->no_etcd[0];
}

bool roster_can_succeed(const struct roster *roster, const struct roster_machine *machine,
                        const struct roster_machine *predecessor)
{
    return roster->mode == ROSTER_CLUSTER && address_same(predecessor->address, machine->address) &&
           machine->etcd[0] && !machine->no_etcd[0] && !roster_has_seat(roster, machine->id);
}

bool roster_runs_master(const struct roster *roster, const struct roster_machine *machine)
{
    return roster->mode == ROSTER_CLUSTER ? !machine->no_master[0]
                                          : strcmp(roster->founder, machine->id) == 0;
}

bool roster_has_volume(const struct roster_machine *machine, const char *name)
{
    for (const char *at = machine->volumes; *at; at += strspn(at, ",")) {
        size_t len = strcspn(at, ",");
        if (len == strlen(name) && memcmp(at, name, len) == 0)
            return true;
        at += len;
    }
    return false;
}

bool roster_guess_volume(const struct roster_machine *machine, char address[VOLUME_NAME_MAX + 1])
{
    const char *port = memrchr(machine->volumes, ':', strcspn(machine->volumes, ","));
    int host_len = (int)(strrchr(machine->address, ':') - machine->address);
    char text[2 * VOLUME_NAME_MAX];
    if (!port)
        return false;

    (void)snprintf(text, sizeof text, "%.*s:%ld", host_len, machine->address,
                   strtol(port + 1, NULL, 10));
    return !address_volume_name(text, strlen(text), address);
}

void roster_add_etcd_url(const struct roster_machine *machine, enum etcd_port port, struct buf *out)
{
    const char *colon = strrchr(machine->address, ':');
    buf_addf(out, "https://%.*s:%ld", (int)(colon - machine->address), machine->address,
             strtol(colon + 1, NULL, 10) - (long)port);
}

/* --- Changes --- */

static void drop_former(struct roster *roster, size_t i)
{
    size_t after = --roster->former_count - i;
    memmove(roster->former + i, roster->former + i + 1, after * sizeof *roster->former);
}

static void forget_former(struct roster *roster, const char *address)
{
    for (size_t i = roster->former_count; i--;)
        if (strcmp(roster->former[i], address) == 0)
            drop_former(roster, i);
}

static void add_former(struct roster *roster, const char *address)
{
    forget_former(roster, address);
    if (roster->former_count == ROSTER_FORMER_MAX)
        drop_former(roster, 0);
    memcpy(roster->former[roster->former_count++], address, strlen(address) + 1);
}

void roster_put(struct roster *roster, const struct roster_machine *machine)
{
    struct roster_machine copy = *machine, *entry = roster_find(roster, machine->id);
    char address[VOLUME_NAME_MAX + 1];
    copy.volumes = xstrdup(machine->volumes);

    /*
     * The old address of a machine that has moved becomes a former one. An address that is in use
     * again stops being one.
     */
    if (entry && strcmp(entry->address, machine->address) != 0 &&
        roster_guess_volume(entry, address))
        add_former(roster, address);
    if (roster_guess_volume(machine, address))
        forget_former(roster, address);

    if (entry) {
        free(entry->volumes);
        *entry = copy;
        return;
    }

    roster->machines = xreallocarray(roster->machines, roster->count + 1, sizeof copy);
    roster->machines[roster->count++] = copy;
}

void roster_remove(struct roster *roster, struct roster_machine *machine)
{
    char address[VOLUME_NAME_MAX + 1];
    if (roster_guess_volume(machine, address))
        add_former(roster, address);

    free(machine->volumes);
    size_t after = --roster->count - (size_t)(machine - roster->machines);
    memmove(machine, machine + 1, after * sizeof *machine);
}

void roster_set_option(struct roster *roster, enum roster_option option, const char *value)
{
    char *copy = value ? xstrdup(value) : NULL;
    free(roster->options[option]);
    roster->options[option] = copy;
}

void roster_free(struct roster *roster)
{
    if (!roster)
        return;
    for (size_t i = 0; i < roster->count; i++)
        free(roster->machines[i].volumes);
    for (size_t i = 0; i < ROSTER_VALUES; i++)
        free(roster->options[i]);
    free(roster->machines);
    free(roster);
}

/* --- Reading --- */

bool roster_read_id(const struct json *value, char id[IDENTITY_SIZE + 1])
{
    const char *text = json_text(value);
    if (!text || strlen(text) != IDENTITY_SIZE || strspn(text, "0123456789abcdef") != IDENTITY_SIZE)
        return false;
    memcpy(id, text, IDENTITY_SIZE + 1);
    return true;
}

static bool read_number(const struct json *object, const char *name, int64_t min, int64_t max,
                        unsigned *to)
{
    int64_t number = json_int(json_member(object, name), 0);
    *to = (unsigned)number;
    return number >= min && number <= max;
}

struct roster_edit roster_read_edit(const struct json *object)
{
    struct roster_edit edit = {.time_ms = json_unsigned(object, "time")};
    for (enum edit_kind kind = EDIT_LINE; kind <= EDIT_COMMAND; kind++)
        if (strcmp(string_member(object, "by"), edit_names[kind]) == 0)
            edit.kind = kind;

    if (edit.kind == EDIT_NONE || !json_copy_text(object, "host", edit.host, sizeof edit.host))
        return (struct roster_edit){.kind = EDIT_NONE};
    return edit;
}

static const char *const secrets_names[] = {"", "on-disks", "exposed", "without-copy", "apart"};

static bool read_machine(struct roster *roster, const struct json *json)
{
    struct roster_machine m = {.volumes = (char *)string_member(json, "volumes"),
                               .stopped = json_bool(json_member(json, "stopped"), false)};
    const char *address = string_member(json, "address");
    if (!roster_read_id(json_member(json, "id"), m.id) || roster_find(roster, m.id))
        return false;
    if (address_volume_name(address, strlen(address), m.address) || strchr(m.address, '/') ||
        !strchr(m.address, ':'))
        return false;

    bool valid = read_number(json, "s3", 0, PORT_MAX, &m.s3_port) &&
                 read_number(json, "console", 0, PORT_MAX, &m.console_port) &&
                 json_copy_text(json, "release", m.release, sizeof m.release) &&
                 json_copy_text(json, "etcd", m.etcd, sizeof m.etcd) &&
                 json_copy_text(json, "no_master", m.no_master, sizeof m.no_master) &&
                 json_copy_text(json, "no_etcd", m.no_etcd, sizeof m.no_etcd) &&
                 json_copy_text(json, "settings", m.settings, sizeof m.settings) &&
                 json_copy_text(json, "set_aside", m.set_aside, sizeof m.set_aside) &&
                 json_copy_text(json, "alert_failure", m.alert_failure, sizeof m.alert_failure);
    if (!valid)
        return false;

    for (enum roster_secrets i = 0; i < countof(secrets_names); i++)
        if (!strcmp(string_member(json, "secrets"), secrets_names[i]))
            m.secrets = i;

    const struct json *lines = json_member(json, "lines");
    m.names_lines = json_is_list(lines);
    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++)
        for (size_t at = 0; at < json_count(lines); at++)
            m.has_line[i] |=
                text_is_one_of(roster_option_names[i], json_text(json_item(lines, at)));

    roster_put(roster, &m);
    return true;
}

static bool read_former(struct roster *roster, const struct json *list)
{
    for (size_t i = 0; i < json_count(list); i++) {
        const char *text = json_text(json_item(list, i));
        char address[VOLUME_NAME_MAX + 1];
        if (!text || address_volume_name(text, strlen(text), address))
            return false;
        add_former(roster, address);
    }
    return true;
}

static bool read_mode(struct roster *roster, const struct json *json)
{
    const struct json *seats = json_member(json, "seats");
    while (strcmp(mode_names[roster->mode], string_member(json, "mode")) != 0) {
        if (roster->mode == ROSTER_DISSOLVING)
            return false;
        roster->mode++;
    }

    bool ok = json_count(seats) == (roster->mode == ROSTER_SINGLE ? 0 : ROSTER_SEATS);
    for (size_t i = 0; i < json_count(seats) && ok; i++)
        ok = roster_read_id(json_item(seats, i), roster->seats[i]);
    return ok;
}

struct roster *roster_read(const struct json *json)
{
    const struct json *machines = json_member(json, "machines");
    const struct json *failover = json_member(json, "failover");
    int64_t log = json_int(json_member(json, "log"), 0);
    int64_t revision = json_int(json_member(json, "revision"), 0);
    if (log <= 0 || revision <= 0)
        return NULL;

    struct roster *roster = xcalloc(1, sizeof *roster);
    roster->log = (uint64_t)log;
    roster->revision = (uint64_t)revision;
    if (failover)
        roster->failover = json_bool(failover, false) ? FAILOVER_ON : FAILOVER_OFF;
    roster->fixed_replicas = json_bool(json_member(json, "fixed_replicas"), false);
    roster->remembers_options = json_bool(json_member(json, "remembers_options"), false);
    roster->awaits_cluster = json_bool(json_member(json, "awaits_cluster"), false);
    roster->minio_root = json_bool(json_member(json, "minio_root"), false);
    roster->minio_options = json_bool(json_member(json, "minio_options"), false);
    roster->minio_openid = json_bool(json_member(json, "minio_openid"), false);
    roster->minio_openid_full = json_bool(json_member(json, "minio_openid_full"), false);

    bool ok = roster_read_id(json_member(json, "store"), roster->store) &&
              roster_read_id(json_member(json, "founder"), roster->founder) &&
              read_mode(roster, json) &&
              json_copy_text(json, "failure", roster->failure, sizeof roster->failure) &&
              read_number(json, "replicas", 1, PLACEMENT_BEST_MAX, &roster->replicas) &&
              read_former(roster, json_member(json, "former"));

    const struct json *options = json_member(json, "options");
    for (enum roster_option i = 0; i < ROSTER_VALUES; i++)
        roster_set_option(roster, i, json_text(json_member(options, roster_option_names[i])));
    const struct json *edits = json_member(json, "edits");
    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++)
        roster->edits[i] = roster_read_edit(json_member(edits, roster_option_names[i]));

    for (size_t i = 0; i < json_count(machines) && ok; i++)
        ok = read_machine(roster, json_item(machines, i));

    /* The founder may have left the store only while all machines run masters. */
    if (ok && (roster->mode == ROSTER_CLUSTER || roster_find(roster, roster->founder)))
        return roster;
    roster_free(roster);
    return NULL;
}

struct roster *roster_parse(const char *text, size_t len)
{
    SCOPED_JSON *json = text && len <= ROSTER_TEXT_MAX ? json_parse(text, len, NULL) : NULL;
    return roster_read(json);
}

struct roster *roster_copy(const struct roster *roster)
{
    SCOPED_BUF text = {};
    if (roster)
        roster_format(roster, NULL, &text);
    return roster_parse(buf_text(&text), text.len);
}

/* --- Writing --- */

static void add_text(struct buf *out, const char *name, const char *text)
{
    if (*text)
        json_put_text(out, name, text);
}

void roster_format_edit(const struct roster_edit *edit, struct buf *out)
{
    if (edit->kind == EDIT_NONE)
        return;
    json_put_text(out, "by", edit_names[edit->kind]);
    json_put_uint(out, "time", edit->time_ms);
    add_text(out, "host", edit->host);
}

static void add_edits(struct buf *out, const struct roster *roster)
{
    json_open_object(out, "edits");
    for (size_t i = 0; i < SHARED_SETTINGS; i++) {
        if (roster->edits[i].kind == EDIT_NONE)
            continue;
        json_open_object(out, roster_option_names[i]);
        roster_format_edit(&roster->edits[i], out);
        json_close_object(out);
    }
    json_close_object(out);
}

static void add_machine(struct buf *out, const struct roster_machine *machine)
{
    json_break(out);
    json_open_object(out, NULL);
    json_put_text(out, "id", machine->id);
    json_put_text(out, "address", machine->address);
    json_put_uint(out, "s3", machine->s3_port);
    json_put_uint(out, "console", machine->console_port);
    json_put_text(out, "volumes", machine->volumes);
    add_text(out, "release", machine->release);
    add_text(out, "etcd", machine->etcd);
    add_text(out, "no_master", machine->no_master);
    add_text(out, "no_etcd", machine->no_etcd);
    add_text(out, "set_aside", machine->set_aside);
    add_text(out, "alert_failure", machine->alert_failure);
    add_text(out, "settings", machine->settings);
    add_text(out, "secrets", secrets_names[machine->secrets]);
    if (machine->stopped)
        json_put_bool(out, "stopped", true);

    if (machine->names_lines) {
        json_open_array(out, "lines");
        for (size_t i = 0; i < SHARED_SETTINGS; i++)
            if (machine->has_line[i])
                json_put_text(out, NULL, roster_option_names[i]);
        json_close_array(out);
    }
    json_close_object(out);
}

void roster_format(const struct roster *roster, const char *name, struct buf *out)
{
    if (name)
        json_open_object(out, name);
    else
        json_begin(out);

    json_put_text(out, "store", roster->store);
    json_put_uint(out, "log", roster->log);
    json_put_uint(out, "revision", roster->revision);
    json_put_text(out, "mode", mode_names[roster->mode]);
    if (roster->failover != FAILOVER_UNSET)
        json_put_bool(out, "failover", roster->failover == FAILOVER_ON);
    add_text(out, "failure", roster->failure);

    json_break(out);
    json_put_text(out, "founder", roster->founder);
    json_open_array(out, "seats");
    for (size_t i = 0; i < ROSTER_SEATS; i++)
        add_text(out, NULL, roster->seats[i]);
    json_close_array(out);

    json_break(out);
    json_put_uint(out, "replicas", roster->replicas);
    json_put_bool(out, "fixed_replicas", roster->fixed_replicas);
    json_put_bool(out, "remembers_options", roster->remembers_options);
    if (roster->awaits_cluster)
        json_put_bool(out, "awaits_cluster", true);
    if (roster->minio_root)
        json_put_bool(out, "minio_root", true);
    if (roster->minio_options)
        json_put_bool(out, "minio_options", true);
    if (roster->minio_openid)
        json_put_bool(out, "minio_openid", true);
    if (roster->minio_openid_full)
        json_put_bool(out, "minio_openid_full", true);

    json_open_object(out, "options");
    for (size_t i = 0; i < ROSTER_VALUES; i++)
        if (roster->options[i])
            json_put_text(out, roster_option_names[i], roster->options[i]);
    json_close_object(out);
    add_edits(out, roster);

    if (roster->former_count) {
        json_open_array(out, "former");
        for (size_t i = 0; i < roster->former_count; i++)
            json_put_text(out, NULL, roster->former[i]);
        json_close_array(out);
    }

    json_open_array(out, "machines");
    for (size_t i = 0; i < roster->count; i++)
        add_machine(out, &roster->machines[i]);
    json_close_array(out);
    json_close_object(out);
}
