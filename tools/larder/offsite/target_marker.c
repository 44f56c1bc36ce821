/* Reads and writes TARGET's marker, and adds the README.txt that explains the copy. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/text.h"
#include "tools/larder/offsite/target_encryption.h"
#include "tools/larder/offsite/target_files.h"
#include "tools/larder/offsite/target_rules.h"
#include "tools/larder/terminal/output.h"

/* This file has the new marker while the old one is replaced. SFTP and exFAT cannot replace a file
 * atomically, and a copy without a marker stops its job. */
#define SPARE_MARKER OFFSITE_MARKER ".next"

static const unsigned char offsite_readme[] = {
#embed "target_readme.txt"
};

/* --- Reading --- */

/* Sets the members that come from the marker. A text that is no marker leaves `store` empty. */
static void parse_marker(struct offsite_target *target, const struct buf *text)
{
    SCOPED_JSON *json = json_parse(buf_text(text), text->len, NULL);
    const char *id = string_member(json, "id");
    if (strlen(id) != IDENTITY_SIZE || !hex_copy(target->id, id, IDENTITY_SIZE))
        *target->id = '\0';

    /* Releases that write a mirror name the store in "store", and so refuse a newer copy. */
    bool is_old = !json_member(json, "copy_of");
    if (!json_copy_text(json, is_old ? "store" : "copy_of", target->store, sizeof target->store))
        *target->store = '\0';

    if (!json_copy_text(json, "job", target->job, sizeof target->job))
        *target->job = '\0';

    target->needs_keys = json_bool(json_member(json, "needs_keys"), false);
    target->is_mirror = *target->store && (is_old || json_bool(json_member(json, "mirror"), false));
}

bool offsite_target_read_marker(struct offsite_target *target)
{
    if (!offsite_target_get(target, OFFSITE_MARKER, &target->marker))
        return false;
    parse_marker(target, &target->marker);
    if (*target->store)
        return true;

    SCOPED_BUF spare = {};
    buf_clear(&target->marker);
    if (!offsite_target_get(target, SPARE_MARKER, &spare))
        return false;
    parse_marker(target, &spare);
    return true;
}

bool offsite_target_check_store(const struct offsite_target *target, const char *store)
{
    /* larder has checked its own passphrase, but a user's remote may have changed since. */
    bool has_users_crypt = target->crypt.len && !offsite_target_is_encrypted(target);
    if (!*target->store)
        output_error(
            "TARGET lacks the copy's file " OFFSITE_MARKER ", so its disk is probably not "
            "mounted%s. To begin a copy on another, empty disk, run 'larder offsite setup' "
            "again. If the copy is lost, first run 'larder offsite remove'",
            has_users_crypt ? ", or its passphrase is wrong. Check both" : ". Mount that disk");
    else if (strcmp(target->store, store) != 0)
        output_error("TARGET has the copy of another store. Mount the right disk, or run 'larder "
                     "offsite setup' again");
    return *target->store && !strcmp(target->store, store);
}

bool offsite_target_admit_job(struct offsite_target *target, const char *job)
{
    if (target_rules_admit(target->job, job)) {
        (void)snprintf(target->job, sizeof target->job, "%s", job);
        return true;
    }

    /* Without the variable, the command could remove the other job, if both share a machine. */
    SCOPED_BUF variable = {};
    const char *folder = getenv("LARDER_CONFIG_DIR");
    if (folder && *folder)
        buf_addf(&variable, "LARDER_CONFIG_DIR=%s ", folder);
    output_error("this job may not write to TARGET, because another job was set up for it. To end "
                 "this job, run '%slarder offsite remove' on its machine. If this job should write "
                 "to TARGET instead, repeat its 'larder offsite setup'",
                 buf_text(&variable));
    return false;
}

bool offsite_target_check_same(const struct offsite_target *target)
{
    /* This struct borrows the paths, and owns only the marker's text. */
    struct offsite_target found = {.location = target->location,
                                   .path = target->path,
                                   .base = target->base,
                                   .crypt = target->crypt};
    bool is_read = offsite_target_read_marker(&found);
    buf_free(&found.marker);
    if (!is_read || !offsite_target_check_store(&found, target->store))
        return false;

    if (!strcmp(found.id, target->id))
        return offsite_target_admit_job(&found, target->job);
    output_error("TARGET's disk was exchanged, so the next attempt compares everything");
    return false;
}

/* --- Writing --- */

static void format_marker(const struct offsite_target *target, struct buf *text)
{
    json_begin(text);
    json_put_text(text, "copy_of", target->store);
    json_put_bool(text, "needs_keys", target->needs_keys);
    json_put_text(text, "id", target->id);
    json_put_text(text, "job", target->job);
    if (target->is_mirror)
        json_put_bool(text, "mirror", true);
    json_close_object(text);
    buf_addc(text, '\n');
}

/* Writes the marker so that either it or the spare is valid at every moment. */
static bool write_marker(struct offsite_target *target, const struct buf *text, bool was_marked)
{
    bool replaces_marker = target->marker.len > 0;
    if (replaces_marker && !offsite_target_put(target, SPARE_MARKER, text))
        return false;

    buf_clear(&target->marker);
    if (!offsite_target_put(target, OFFSITE_MARKER, text))
        return false;
    buf_add(&target->marker, text->data, text->len);
    target->has_reserved = true;

    return was_marked ? offsite_target_delete(target, SPARE_MARKER) : true;
}

static bool write_readme(struct offsite_target *target)
{
    if (offsite_target_is_encrypted(target) && !target_encryption_write_readme(target))
        return false;

    SCOPED_BUF text = {};
    buf_add(&text, offsite_readme, sizeof offsite_readme);
    target->has_readme = offsite_target_put(target, OFFSITE_README, &text);
    return target->has_readme;
}

bool offsite_target_mark(struct offsite_target *target, const char *store, bool needs_keys)
{
    bool lacks_id = !*target->id && offsite_target_is_on_disk(target);
    if (lacks_id && durable_new_identity(target->id)) {
        output_error("cannot generate an ID for TARGET: the kernel provides no random bytes");
        return false;
    }

    /* `store` may point into the struct. */
    bool was_marked = *target->store != '\0';
    if (store != target->store)
        (void)snprintf(target->store, sizeof target->store, "%s", store);
    target->needs_keys = needs_keys;

    SCOPED_BUF text = {};
    format_marker(target, &text);
    if (!buf_equal(&text, &target->marker) && !write_marker(target, &text, was_marked))
        return false;

    /* The README follows the marker, because it would otherwise pass for a user's file. */
    return target->has_readme ? true : write_readme(target);
}
