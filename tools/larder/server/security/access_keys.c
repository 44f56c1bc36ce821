/* Decides when the credentials file is exchanged with the store (mirror.h). */
#include "tools/larder/server/security/access_keys.h"

#include <fcntl.h>
#include <unistd.h>

#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/routes.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/network/master_client.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/server/security/mirror.h"
#include "tools/larder/server/security/secrets_dir.h"
#include "tools/larder/terminal/output.h"

enum {
    BACKOFF_FACTOR = 4, /* The pause after a failed attempt, as a multiple of its duration. */
    REPORT_MS = 10000   /* Shorter failures, such as during an election, are not reported. */
};

bool access_keys_are_imported(const struct machine *machine)
{
    return machine->members->settings[SETTING_CREDENTIALS][0];
}

/* --- The previous secret --- */

bool access_keys_keep_secret(const struct machine *machine, const struct buf *last)
{
    const struct disk *home = secrets_home(machine);
    SCOPED_BUF kept = {};
    bool has_changed = last->len && !buf_equal(last, &machine->token.secret);

    /* A file with an even earlier secret stays, because the access keys may still be encrypted with
     * that secret. */
    bool is_needed = files_read(home, PREVIOUS_SECRET, &kept) && !buf_equal(&kept, last) &&
                     !buf_equal(&kept, &machine->token.secret);
    if (is_needed)
        return true;

    if (has_changed)
        return files_write(home, PREVIOUS_SECRET, last, FILE_PRIVATE);
    (void)unlinkat(home->fd, PREVIOUS_SECRET, 0);
    return true;
}

void access_keys_read_previous_secret(const struct machine *machine, struct buf *secret)
{
    const char *given = machine->options->previous_secret;
    bool is_read = given ? !durable_read(AT_FDCWD, given, secret)
                         : files_read(secrets_home(machine), PREVIOUS_SECRET, secret);
    if (!is_read)
        buf_clear(secret);
}

/* Overwrites the previous secret with the current one. The file is not deleted, because a master
 * that restarts still names it. */
static void forget_secret(const struct machine *machine)
{
    const struct disk *home = secrets_home(machine);
    if (files_exist(home, PREVIOUS_SECRET))
        (void)files_write(home, PREVIOUS_SECRET, &machine->token.secret, FILE_PRIVATE);
}

void access_keys_find_previous_secret(const struct machine *machine, struct buf *path)
{
    const struct disk *home = secrets_home(machine);
    if (machine->options->previous_secret)
        buf_adds(path, machine->options->previous_secret);
    else if (files_exist(home, PREVIOUS_SECRET))
        buf_addf(path, "%s/" PREVIOUS_SECRET, home->path);
}

void access_keys_add_options(const struct machine *machine, struct child *child)
{
    SCOPED_BUF previous = {};
    if (!machine->members->secured)
        return;

    child_add(child, "--credentials-role=%s",
              access_keys_are_imported(machine) ? "import" : "mirror");
    access_keys_find_previous_secret(machine, &previous);
    if (previous.len)
        child_add(child, "--previous-secret=%s", buf_text(&previous));
    ring_file_add_options(machine, child);
}

/* --- The file --- */

static bool post(void *arg, const char *path, const char *body, struct buf *response)
{
    struct machine *machine = arg;
    size_t len;
    bool ok = master_client_post(machine, path, body);
    buf_adds(response, ok ? http_fetch_body(machine->fetcher, &len) : master_client_why(machine));
    return ok;
}

/*
 * Exchanges the file with the store, and remembers the result. A failure is printed once: at once
 * if the mirror cannot be written, and otherwise after REPORT_MS.
 */
static void exchange(struct machine *machine, struct mirror *mirror)
{
    struct access_keys *keys = &machine->access_keys;
    bool was_edited = keys->has_synced && !buf_equal(&mirror->content, &keys->synced);
    uint64_t began_ms = loop_now_ms();

    if (!mirror_exchange(mirror)) {
        uint64_t now_ms = loop_now_ms();
        keys->retry_ms = now_ms + BACKOFF_FACTOR * (now_ms - began_ms);
        if (!keys->failing_since_ms)
            keys->failing_since_ms = now_ms;

        if (keys->has_reported ||
            (!mirror->is_local && now_ms < keys->failing_since_ms + REPORT_MS))
            return;
        keys->has_reported = true;
        output_error("%s and the store's access keys cannot be synchronized yet: %s", mirror->path,
                     buf_text(&mirror->why));
        return;
    }

    if (was_edited && mirror->undone.len)
        output_error("%s was older than the store's access keys, so it has not changed %s. Edit "
                     "the present file, and keep its #revision line, or use 'larder key'",
                     mirror->path, mirror->undone.data);

    buf_assign(&keys->seen, &mirror->content);
    buf_assign(&keys->synced, &mirror->content);
    keys->revision = mirror->revision;
    keys->has_synced = true;
    keys->has_reported = false;
    keys->failing_since_ms = 0;
}

/* Remembers the file's content, and returns whether the file has stopped changing. */
static bool note_content(struct access_keys *keys, const struct buf *content)
{
    bool quiet = !keys->has_looked || buf_equal(content, &keys->seen);
    keys->has_looked = true;
    buf_assign(&keys->seen, content);
    return quiet;
}

/* Returns whether the file must be exchanged with the store, whose accounts have this revision.
 * That is so at first, after an edit of the file, and if the store has lost changes. A mirror also
 * follows newer revisions. An imported file does not, or two machines whose files differ would keep
 * undoing each other's imports. */
static bool is_due(const struct access_keys *keys, const struct mirror *mirror, uint64_t revision)
{
    return !keys->has_synced || !buf_equal(&mirror->content, &keys->synced) ||
           revision < keys->revision ||
           (revision > keys->revision && mirror->source == SOURCE_MIRROR);
}

void access_keys_sync(struct machine *machine)
{
    struct access_keys *keys = &machine->access_keys;
    struct mirror mirror = {.path = machine->paths.credentials,
                            .source =
                                access_keys_are_imported(machine) ? SOURCE_IMPORT : SOURCE_MIRROR,
                            .post = post,
                            .arg = machine};
    if (!machine->members->secured || loop_now_ms() < keys->retry_ms)
        return;

    SCOPED_JSON *state = master_client_get(machine, ROUTE_ACCOUNTS "?revision");
    uint64_t revision = (uint64_t)json_int(json_member(state, "revision"), 0);
    if (state)
        keys->latest_revision = revision;
    if (revision && !json_bool(json_member(state, "needs_previous_secret"), true))
        forget_secret(machine);

    bool is_ready = mirror_read(&mirror);
    if (is_ready)
        is_ready = note_content(keys, &mirror.content);
    if (is_ready && state && is_due(keys, &mirror, revision))
        exchange(machine, &mirror);
    mirror_free(&mirror);
}

bool access_keys_merge(struct machine *machine, struct buf *accounts, struct buf *why)
{
    if (!machine->access_keys.has_synced) {
        buf_addf(why, "the store has not received %s yet", machine->paths.credentials);
        return false;
    }

    struct mirror mirror = {
        .source = SOURCE_MIRROR, .post = post, .arg = machine, .content = *accounts};
    *accounts = (struct buf){};

    bool ok = mirror_merge(&mirror, accounts);
    buf_adds(why, buf_text(&mirror.why));
    mirror_free(&mirror);
    return ok;
}

void access_keys_free(struct access_keys *keys)
{
    buf_free(&keys->seen);
    buf_free(&keys->synced);
}
