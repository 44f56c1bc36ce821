/*
 * Implements `larder stat`, which prints a key's record, the object's tags and lock, and the state
 * of each replica. It fetches the record from the master, and then sends a HEAD request for each
 * replica in turn. No content is read, so a replica is shown as DAMAGED only if the index marks it
 * as corrupt, or if its size or recorded MD5 is wrong. Fragments are treated like replicas.
 */
#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/base/options/options.h"
#include "common/format/json_key.h"
#include "common/format/objects/key.h"
#include "common/http/client/http_fetch.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/api/object_properties.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/api/versions.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/commands/objects/shown_key.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

/* The result of probing one replica. */
struct replica {
    const char *location;             /* The location in the record. */
    char address[INVENTORY_LOCATION]; /* The address to which the request was sent. */
    struct label label;
    int64_t size; /* The size that the file should have, or -1 if it is not known. */
    struct volume_copy copy;
    bool responded;
    bool corrupt; /* Whether the index marks the replica as corrupt. */
    char why[VOLUME_WHY];
    const char *state; /* The result of replica_state(). */
};

/* The result of probing all replicas of a key. */
struct probes {
    struct replica *replicas; /* In the order of the record. */
    size_t count;
    bool sizes_differ;
};

/* Sends a HEAD request for one replica, and fills in `replica`, which must be zeroed. If the
 * request fails, the replica is shown as unreachable, but it may still be intact. */
static void probe_replica(struct http_fetcher *fetcher, const struct inventory *volumes,
                          const struct info *info, size_t i, struct replica *replica)
{
    const struct record *record = &info->record;
    replica->location = record->locations[i];
    replica->label = record->labels[i];
    replica->corrupt = record->bad.corrupt & record_file_bit(record, record_file(record, i));
    inventory_address(volumes, replica->location, replica->address);
    const struct volume_file file = {replica->address, &info->key, record->generation,
                                     record->naming, replica->label};
    replica->responded = !volume_file_head(fetcher, &file, true, &replica->copy, replica->why);
}

struct encryption {
    bool is_on, has_client_key;
    uint64_t plain_size;
    char plain_md5[MD5_HEX + 1]; /* It is "" if the store does not know it. */
};

/* Returns the stored size that the master lists for this version, or -1 if it is not known. A coded
 * object has its size in its manifest. Sets *encryption only if the object is encrypted. */
static int64_t find_size(struct client *client, const struct info *info,
                         struct encryption *encryption)
{
    struct listed_object object;
    struct key key;
    SCOPED_BUF why = {};
    enum status st;
    struct version_id version = version_key_object(&key, &info->key);

    /* Use the listed size only if the listing has the same content as the record. */
    bool known = false;
    if (info->record.state == KEY_LIVE) {
        bool is_found = version.kind ? versions_find(client, &key, version, &object, &why)
                                     : object_list_find(client, &key, &object, &st) == OBJECT_FOUND;
        known = is_found && strcmp(object.stored_md5, info->record.md5) == 0;
    }

    if (known && object.stored_size != object.size) {
        *encryption = (struct encryption){true, object.encrypted_size > 0, object.size, ""};
        if (object_has_store_key(&object))
            memcpy(encryption->plain_md5, object.md5, sizeof object.md5);
        return (int64_t)object.stored_size;
    }
    if (info->record.manifest_count)
        return (int64_t)info->record.manifests[0].size;
    return known ? (int64_t)object.size : -1;
}

static bool has_wrong_size(const struct replica *replica)
{
    return replica->copy.exists && replica->size >= 0 &&
           replica->copy.size != (uint64_t)replica->size;
}

/* Returns the word that describes a replica's state. "there" means that no problem was found. */
static const char *replica_state(const struct replica *replica, const char *md5)
{
    if (!replica->responded)
        return "unreachable";
    if (!replica->copy.exists)
        return "MISSING";

    bool has_wrong_md5 = md5[0] && replica->copy.md5[0] && strcmp(md5, replica->copy.md5) != 0;
    if (replica->corrupt || replica->copy.is_unsealed || has_wrong_size(replica) || has_wrong_md5)
        return "DAMAGED";
    return "there";
}

/* Prints the line for one replica. */
static void print_replica(const struct replica *replica)
{
    char label[LABEL_TEXT];
    say("  %-40s %s", replica->location, replica->state);
    if (label_is_fragment(replica->label))
        say(", fragment %s", label_text(replica->label, label));
    if (replica->copy.exists)
        say(", %" PRIu64 " bytes", replica->copy.size);
    if (has_wrong_size(replica))
        say(" instead of %" PRId64, replica->size);
    if (strcmp(replica->address, replica->location) != 0)
        say(", at %s", replica->address);
    if (!replica->responded)
        say(" (%s)", replica->why);
    say("\n");
}

static void add_replica_json(const struct replica *replica, struct buf *out)
{
    char label[LABEL_TEXT];
    json_open_object(out, NULL);
    json_put_text(out, "location", replica->location);
    if (label_is_fragment(replica->label))
        json_put_text(out, "label", label_text(replica->label, label));
    json_put_text(out, "state", replica->state);
    if (replica->copy.exists)
        json_put_uint(out, "size", replica->copy.size);
    if (!replica->responded)
        json_put_text(out, "reason", replica->why);
    json_close_object(out);
}

/* Returns whether the replicas that exist differ in size. Fragments are not compared. */
static bool sizes_differ(const struct replica *replicas, size_t count)
{
    const struct volume_copy *previous = NULL;
    for (size_t i = 0; i < count; i++) {
        if (!replicas[i].copy.exists || label_is_fragment(replicas[i].label))
            continue;
        if (previous && previous->size != replicas[i].copy.size)
            return true;
        previous = &replicas[i].copy;
    }
    return false;
}

/* Probes all replicas, and returns false if any has a problem. The caller frees their array. */
static bool probe_replicas(struct http_fetcher *fetcher, const struct inventory *volumes,
                           const struct info *info, int64_t size, struct probes *probes)
{
    const struct record *record = &info->record;
    struct replica *replicas = xcalloc(record->location_count, sizeof *replicas);
    *probes = (struct probes){.replicas = replicas, .count = record->location_count};

    for (size_t i = 0; i < probes->count; i++)
        probe_replica(fetcher, volumes, info, i, &replicas[i]);

    /* If the replicas differ in size, do not compare them with the size that the master lists. If
     * the index has no size for an object, the master gets the size from one replica, which may be
     * the corrupt one. */
    probes->sizes_differ = sizes_differ(replicas, probes->count);
    bool knows_size = size >= 0 && !probes->sizes_differ;
    bool ok = !probes->sizes_differ;
    for (size_t i = 0; i < probes->count; i++) {
        struct label label = replicas[i].label;
        replicas[i].size = knows_size ? (int64_t)label_file_size(label, (uint64_t)size) : -1;
        replicas[i].state = replica_state(&replicas[i], record_file_md5(record, label));
        ok = ok && strcmp(replicas[i].state, "there") == 0;
    }
    return ok;
}

static void print_replicas(const struct probes *probes)
{
    for (size_t i = 0; i < probes->count; i++)
        print_replica(&probes->replicas[i]);
    if (probes->sizes_differ)
        say("  The sizes differ; run 'larder verify --deep' to find the corrupt replica.\n");
}

static void add_replicas_json(const struct probes *probes, struct buf *out)
{
    json_open_array(out, "replicas");
    for (size_t i = 0; i < probes->count; i++)
        add_replica_json(&probes->replicas[i], out);
    json_close_array(out);
}

/* Prints a title and a list, or nothing if the list is empty. */
static void print_list(const char *title, char *const *list, size_t count)
{
    if (count)
        say("%s\n", title);
    for (size_t i = 0; i < count; i++)
        say("  %s\n", list[i]);
}

/* Prints the key and its state. The generation and MD5 are meaningful only for live and unlinked
 * keys. */
static void print_record(const struct info *info, bool is_encrypted)
{
    const struct record *record = &info->record;
    SCOPED_BUF key = {};
    struct version_parts parts;
    char id[VERSION_ID_TEXT];

    bool in_history = version_key_split(info->key.bytes, info->key.len, &parts);
    shown_key_add(&key, parts.key, parts.len);
    say("key:        %s\nstate:      %s\n", buf_text(&key), key_state_text(record->state));
    if (!info_is_visible(record))
        return;

    say("generation: %" PRIu64 "\nmd5:        %s%s\n", record->generation,
        record->md5[0] ? record->md5 : "not known", is_encrypted ? " (of the ciphertext)" : "");
    if (in_history || record->naming == NAMING_VERSION) {
        const char *kind = in_history ? "old" : "current";
        if (naming_is_marker(record->naming))
            kind = "delete marker";
        say("version:    %s (%s)\n",
            version_id_text(version_id_of(record->generation, record->naming), id), kind);
    }
    if (record->naming == NAMING_MKV && !name_is_same_in_both(&info->key))
        say("naming:     minikeyvalue's\n");
}

/* Appends what print_record() prints, as the start of a JSON object. */
static void add_record_json(const struct info *info, struct buf *out)
{
    const struct record *record = &info->record;
    struct version_parts parts;
    char id[VERSION_ID_TEXT];
    bool in_history = version_key_split(info->key.bytes, info->key.len, &parts);
    json_begin(out);
    json_put_key(out, "key", parts.key, parts.len);
    json_put_text(out, "state", key_state_text(record->state));
    if (!info_is_visible(record))
        return;

    json_put_uint(out, "generation", record->generation);
    json_put_text(out, "md5", record->md5);
    if (in_history || record->naming == NAMING_VERSION) {
        json_put_text(out, "version",
                      version_id_text(version_id_of(record->generation, record->naming), id));
        json_put_bool(out, "marker", naming_is_marker(record->naming));
    }
}

/* Fetches the object's tags and lock, and appends them. Delete markers and hidden objects have
 * none. */
static void add_properties(struct client *client, const struct info *info, bool json,
                           struct buf *out)
{
    struct object_properties properties = {};
    struct key key;
    struct version_id version = version_key_object(&key, &info->key);
    if (info->record.state == KEY_LIVE && !naming_is_marker(info->record.naming))
        object_properties_fetch(client, &key, version, &properties);

    if (json)
        object_properties_json(&properties, out);
    else
        object_properties_text(&properties, out);
    object_properties_free(&properties);
}

/* Prints the work that remains for the key: moving replicas, handling its tombstone, and removing
 * old replicas. */
static void print_pending_work(const struct info *info)
{
    const struct record *record = &info->record;
    if (info_is_misplaced(info))
        print_list("wanted at:", info->wanted, info->wanted_count);
    if (record->has_tombstone)
        say("tombstone:  %" PRIu64 "\n", record->tombstone);
    print_list("kept on:", record->holders, record->holder_count);

    if (record->garbage.count)
        say("to remove:\n");
    for (size_t i = 0; i < record->garbage.count; i++) {
        const struct garbage_entry *file = &record->garbage.list[i];
        char label[LABEL_TEXT];
        say("  %s generation %" PRIu64, file->location, file->generation);
        if (label_is_fragment(file->label))
            say(", fragment %s", label_text(file->label, label));
        say("\n");
    }
}

static void print_counts(const struct record *record)
{
    size_t replicas = form_count(record->labels, record->location_count, ALL_FILES, NO_CODE);
    size_t fragments = record->location_count - replicas;
    const char *note = record->under_replicated ? " (fewer than wanted)" : "";
    if (replicas || !fragments)
        say("copies:     %zu%s\n", replicas, note);
    if (fragments)
        say("fragments:  %zu%s\n", fragments, note);
}

/* Prints all that is known about the key. Returns whether no problem was found. */
static bool print_key(struct client *client, struct http_fetcher *fetcher,
                      const struct inventory *volumes, const struct info *info, bool json)
{
    SCOPED_BUF out = {};
    struct probes probes;
    bool ok;
    struct encryption encryption = {};
    int64_t size = find_size(client, info, &encryption);

    if (json) {
        add_record_json(info, &out);
        add_properties(client, info, true, &out);
        ok = probe_replicas(fetcher, volumes, info, size, &probes);
        if (encryption.is_on) {
            json_put_text(&out, "encryption", encryption.has_client_key ? "SSE-C" : "SSE-S3");
            json_put_uint(&out, "plain_size", encryption.plain_size);
        }
        if (*encryption.plain_md5)
            json_put_text(&out, "plain_md5", encryption.plain_md5);
        add_replicas_json(&probes, &out);
        json_close_object(&out);
        say("%s\n", buf_text(&out));
    } else {
        print_record(info, encryption.is_on);
        add_properties(client, info, false, &out);
        say("%s", buf_text(&out));
        print_counts(&info->record);
        (void)fflush(stdout); /* A volume server may take seconds to respond. */

        ok = probe_replicas(fetcher, volumes, info, size, &probes);
        print_replicas(&probes);
        if (encryption.is_on)
            say("encrypted:  with %s, %" PRIu64 " bytes of plain text\n",
                encryption.has_client_key ? "a client's key (SSE-C)" : "the store's key (SSE-S3)",
                encryption.plain_size);
        if (*encryption.plain_md5)
            say("plain md5:  %s\n", encryption.plain_md5);
        print_pending_work(info);
    }

    free(probes.replicas);
    return ok && info_is_visible(&info->record);
}

/* Returns whether the key's newest version is known to be a delete marker. */
static bool newest_is_marker(struct client *client, const struct key *key)
{
    SCOPED_BUF prefix = {};
    struct object_list list = {
        .client = client, .prefix = &prefix, .quiet = true, .versions = true};
    struct listed_object newest;
    buf_add(&prefix, key->bytes, key->len);
    bool found = !object_list_next(&list, &newest) && newest.key.len == key->len && newest.marker;
    object_list_free(&list);
    return found;
}

/* Prints the error for a key that has no record. If the index was restored from a backup, the key
 * may still exist on the volumes. The request for the record returns 404 either way, so this
 * function also sends an ordinary GET. That GET returns 503 if the master cannot be sure that the
 * key is absent. */
static void explain_missing(struct client *client, const char *master, const struct key *key)
{
    SCOPED_CLIENT *reader = client_new(master);
    bool unknown = false;
    if (reader) {
        enum status st = client_key_request(reader, "GET", key, "?redirect");
        unknown = !st && client_status(reader) == 503;
    }

    client_explain(unknown ? reader : client, ST_OK, "find", key);
    if (!unknown && newest_is_marker(client, key))
        output_error(
            "a delete marker hides this key; see 'larder ls --versions' and 'larder undo'");
}

/* Fetches the record of a version, which is under the object's own key while it is current, and
 * otherwise under its version key. Prints an error on failure. */
static enum status fetch_version(struct client *client, const struct key *key,
                                 struct version_id version, struct info *info)
{
    const struct record *record = &info->record;
    struct key history;
    enum status st = info_fetch(client, key, info);
    if (!st && info_is_visible(record) &&
        version_id_equal(version_id_of(record->generation, record->naming), version))
        return ST_OK;
    if (st && st != ST_NOT_FOUND)
        return st;

    info_free(info);
    st = version_key(&history, key, version) ? ST_NOT_FOUND : info_fetch(client, &history, info);
    if (st != ST_NOT_FOUND && (st || info_is_visible(record)))
        return st;
    output_error("there is no such version; see 'larder ls --versions'");
    return ST_NOT_FOUND;
}

struct stat_options {
    char *master, *version;
    bool raw, json;
};

static int stat_key(void *arg, char *const *args, int)
{
    const struct stat_options *options = arg;
    struct key key;
    struct version_id version;
    if (!arguments_key(args[0], options->raw, &key) ||
        !arguments_version(options->version, true, &version))
        return EXIT_TROUBLE;

    SCOPED_INFO info = {};
    SCOPED_CLIENT *client = client_new(options->master);
    struct http_fetcher *fetcher = http_fetcher_new();
    struct inventory *volumes = NULL;
    int result = client && fetcher ? EXIT_FAILED : EXIT_TROUBLE;

    /* The volumes come first, so that an account without the admin permission is told about that
     * permission, and not about a lesser one that the record needs. */
    if (client && fetcher && !inventory_fetch(&volumes, client, NULL)) {
        enum status st = version.kind ? fetch_version(client, &key, version, &info)
                                      : info_fetch(client, &key, &info);
        if (st == ST_NOT_FOUND && !version.kind)
            explain_missing(client, options->master, &key);
        else if (!st && print_key(client, fetcher, volumes, &info, options->json))
            result = EXIT_OK;
    }

    inventory_free(volumes);
    http_fetcher_free(fetcher);
    return output_flush() ? result : EXIT_FAILED;
}

static int resolve_url(void *arg, char *const *args, int count)
{
    const struct stat_options *options = arg;
    const struct s3_url_plan plan = {
        .master = options->master, .raw = options->raw, .last = S3_URL_KEY};
    return s3_url_run(&plan, stat_key, arg, args, count);
}

static const char summary[] =
    "Prints the index's record of KEY as 'NAME: VALUE' lines, and then each replica's\n"
    "location and state: 'there', 'MISSING', 'DAMAGED' (wrong size or MD5, or reported as\n"
    "corrupt) or 'unreachable'. The replicas' contents are not read. The last lines show any\n"
    "replicas that are still to be created or removed. This command needs admin permission.\n"
    "If the store has a cluster secret, checking the replicas needs that too (--secret);\n"
    "without it, they are shown as 'unreachable'.\n\n"
    "The fragments of an erasure-coded object are listed like replicas, with a label such as\n"
    "'2of4+2'. In JSON, that is the member \"label\".\n\n"
    "The lines 'retention', 'legal hold' and 'tag' appear if the object has them. In a 'tag'\n"
    "line, characters beyond ASCII and any '=' in the tag's key are percent-encoded.\n\n"
    "An encrypted object has the line 'encrypted', or in JSON\n"
    "\"encryption\":\"SSE-C\" or \"SSE-S3\", and \"plain_size\":N. Its MD5 and replicas are the\n"
    "ciphertext's. If the store knows the MD5 of the plain text, that is in the line\n"
    "'plain md5', or in \"plain_md5\".\n\n"
    "--json prints {\"key\":encoded, \"state\":S, \"generation\":N, \"md5\":hex or \"\",\n"
    "\"replicas\":[{\"location\":L, \"state\":S, \"size\":N}, ...]}. If they apply, it adds\n"
    "\"version\":ID, \"marker\":true|false, \"retention\":{\"mode\":M, \"until\":TIME},\n"
    "\"legal_hold\":\"ON\"|\"OFF\" and \"tags\":{KEY:VALUE, ...}. If the tags or the lock could\n"
    "not be read, \"not_known\" gives the reason. A key that is neither live nor unlinked has no\n"
    "\"generation\" or \"md5\". An unreachable replica has a \"reason\" instead of a \"size\".\n\n"
    "Exit status: 0 all replicas are 'there', 1 some are not or the key does not exist,\n"
    "2 usage error.\n"
    "\n"
    "Examples:\n"
    "  # See where an object's replicas are.\n"
    "  larder stat docs/report.pdf";

int stat_run(int argc, char **argv)
{
    struct stat_options stat_options = {};
    const struct option_spec options[] = {
        MASTER_OPTION(stat_options.master),
        {"raw", 0, OPTION_FLAG, &stat_options.raw, 0, 0, NULL, NULL, "do not percent-decode KEY"},
        {"json", 'j', OPTION_FLAG, &stat_options.json, 0, 0, NULL, NULL, "print one JSON document"},
        VERSION_OPTION(stat_options.version, "show this version of KEY"),
    };
    const struct option_program program = {"larder stat", "KEY", summary, options,
                                           countof(options)};
    return arguments_run(&program, argc, argv, 1, 1, resolve_url, &stat_options);
}
