/* Checks the conditions under which a store's settings and access keys return, and orders the
 * steps. */
#include "tools/larder/offsite/restore/restore_store.h"

#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/account_text.h"
#include "common/base/json.h"
#include "common/protocol/key_ring_report.h"
#include "common/store_key/key_ring.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/api/lineage.h"
#include "tools/larder/offsite/chosen_state.h"
#include "tools/larder/offsite/copy/night_rules.h"
#include "tools/larder/offsite/needed_keys.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/offsite/restore/saved_ring.h"
#include "tools/larder/offsite/restore/source.h"
#include "tools/larder/offsite/saved_store.h"
#include "tools/larder/offsite/store.h"
#include "tools/larder/offsite/store_endpoint.h"
#include "tools/larder/terminal/access_key.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

/* --- The user --- */

/* Connects to the store of a piped token with the user's own access key, if there is one. This
 * machine's cluster secret is not used, because it may belong to another store. */
static struct client *connect_with_own_key(const struct offsite_token *token)
{
    const char *path = getenv("LARDER_CREDENTIALS");
    if (!access_key_setup(path && *path ? path : NULL) || !access_key_is_set())
        return NULL;

    struct client_credentials credentials = offsite_token_credentials(token);
    credentials.access_key = access_key_name();
    credentials.secret_key = access_key_secret();
    return client_new_as(buf_text(&token->masters), &credentials);
}

/* Connects as the user. Returns NULL, or why the user cannot manage the store's access keys. */
static const char *connect_as_user(struct restore_store *restore)
{
    const struct offsite_token *token = &restore->store->token;
    if (!*token->access_key)
        return "this store has no access keys. Restart it with a root "
               "access key";

    bool is_piped = !restore->store->owns_key;
    restore->admin = is_piped ? connect_with_own_key(token) : offsite_admin_client();
    if (!restore->admin)
        return "a token lacks the permission 'keys'. Use a machine of the store, or also set "
               "LARDER_ACCESS_KEY and LARDER_SECRET_KEY to an access key with that permission";

    SCOPED_BUF why = {};
    SCOPED_JSON *list =
        accounts_call(restore->admin, &(struct accounts_call){.retries = true}, &why);
    if (!list) {
        output_error("%s", buf_text(&why));
        return "this store does not let you manage access keys, which needs the permission 'keys'";
    }

    char id[IDENTITY_SIZE + 1];
    if (!offsite_fetch_store_id(restore->admin, id) || strcmp(id, token->store) != 0)
        return "your credentials lead to another store than the token";

    if (!is_piped && local_config_disk() && local_config_lists(buf_text(&token->masters))) {
        buf_adds(&restore->dir, local_config_disk());
        restore->settings.dir = buf_text(&restore->dir);
    }
    return NULL;
}

/* --- The plan --- */

/* Opens the content, and prints what it would change. Returns NULL, or why it cannot return. */
static const char *plan_return(struct restore_store *restore, const char *encrypted,
                               const char *former)
{
    const char *obstacle = connect_as_user(restore);
    if (obstacle)
        return obstacle;

    obstacle = store_keys_open(&restore->keys, encrypted, restore->options->root_password_file,
                               restore->settings.dir);
    if (obstacle)
        return obstacle;

    saved_ring_add(restore->keys.content.key_ring);

    /* Several stores may have had the same root password. */
    const struct backup_content *content = &restore->keys.content;
    if (strcmp(content->store, former) != 0)
        return "the newest night has those of another store than the copied one";

    SCOPED_JSON *present = saved_store_fetch(restore->admin);
    if (!present)
        return "this store's own settings could not be read";

    /* The time is authentic, so it reveals an old night that poses as the newest. */
    char time[ISO_TIME_TEXT];
    say("The store's access keys and settings, as they were at %s:\n",
        account_text_time(content->time_ms, time));
    if (!store_keys_plan(&restore->keys))
        return "this release cannot read the saved access keys";

    const struct store_backup own = store_backup_read(present);
    restore->settings.saved = content->settings;
    store_settings_plan(&restore->settings, &own.settings);

    say("  Later revocations are unknown, so an access key that was removed, rotated or restricted "
        "after that time works again as before.\n"
        "  The copy lacks each machine's own settings, such as webhook targets, single sign-on and "
        "encrypted-disks. If a bucket depends on one, set it first.\n");
    return NULL;
}

/* If this store has taken the copy over, says how the former store's access keys can return. They
 * do not return unasked, because the user may have left them out on purpose. */
static bool mention_former_store(struct chosen_state *chosen)
{
    const struct catalog *catalog = &chosen->copy.catalog;
    struct catalog_entry *oldest = catalog->entries;
    if (!catalog->count || !catalog_is_night(oldest) ||
        oldest->number == chosen->state.night.number)
        return true;

    struct list_reader reader = {};
    struct list_head head = {};
    bool has_former = copy_open_list(&chosen->copy, oldest, &reader, &head) == LIST_IS_VALID &&
                      strcmp(lineage_store(head.lineage), chosen->present) != 0;
    list_reader_free(&reader);
    head_free(&head);
    if (!has_former)
        return true;
    if (!chosen_state_read_last_head(chosen))
        return false;

    const struct list_head *last = &chosen->last_head;
    if (last->night_count && store_backup_read(last->store).keys == BACKUP_KEYS_ENCRYPTED) {
        uint32_t number = (uint32_t)last->nights[last->night_count - 1].number;
        const struct catalog_entry *night = catalog_night_up_to(catalog, number);
        say("If this store still lacks the access keys of the store that it replaces, repeat the "
            "command with --at %s.\n",
            night_of((night ? night : oldest)->time_ms, true).name);
    }
    return true;
}

bool restore_store_plan(struct restore_store *restore, struct chosen_state *chosen)
{
    if (!store_rules_concern(restore->options, restore->path))
        return true;

    const char *copied =
        chosen->state.lineage ? lineage_store(chosen->state.lineage) : chosen->copied;
    if (!store_rules_replace_store(copied, chosen->present, restore->lacks_former_store))
        return mention_former_store(chosen);
    if (!chosen_state_read_last_head(chosen))
        return false;

    const char *former = lineage_store(chosen->last_head.lineage);
    const struct store_backup backup = store_backup_read(chosen->last_head.store);
    if (backup.keys == BACKUP_KEYS_ENCRYPTED)
        restore->obstacle = plan_return(restore, backup.encrypted, former);
    else if (restore->options->root_password_file)
        restore->obstacle = "the newest night lacks them";

    if (restore->obstacle) {
        restore->state = RETURN_BLOCKED;
        say("The access keys will not return, because %s.\n", restore->obstacle);
    } else if (backup.keys == BACKUP_KEYS_ENCRYPTED) {
        restore->state = RETURN_PLANNED;
        return true;
    } else {
        say("The copy has no access keys. If you have exported them, run 'larder key import FILE' "
            "after the restore.\n");
    }

    store_settings_show_unverified(&backup.settings);
    return true;
}

/* --- The key ring --- */

static struct json *call_key_ring(struct restore_store *restore, const struct buf *body)
{
    SCOPED_BUF why = {};
    struct accounts_call call = {
        .query = KEY_RING_QUERY, .body = body, .is_repeatable = true, .retries = true};
    struct json *report = accounts_call(restore->admin, &call, &why);
    if (!report)
        output_error("%s", buf_text(&why));
    return report;
}

/* Returns NULL, or why the store cannot get the keys that it lacks, which may be in `text`. */
static const char *find_ring(struct restore_store *restore, struct source *source, struct buf *text)
{
    /* The copied store itself normally has them, and a token cannot find out more. */
    const struct chosen_state *chosen = &source->chosen;
    const char *copied = chosen->state.lineage ? lineage_store(chosen->state.lineage) : "";
    const char *obstacle = restore->admin ? NULL : connect_as_user(restore);
    if (obstacle)
        return strcmp(copied, chosen->present) ? obstacle : NULL;

    SCOPED_JSON *json = call_key_ring(restore, NULL);
    if (!json)
        return "this store's own keys could not be read";

    const struct key_ring_report report = key_ring_report_read(json);
    if (needed_keys_are_in(&source->needed_keys, report.usable_ids))
        return NULL;

    if (restore->options->without_keys)
        return "--without-keys leaves it out";
    if (*report.obstacle) {
        buf_addf(
            text,
            "this store could not protect it: %s. You can also restore plain files with --to DIR",
            report.obstacle);
        return text->data;
    }

    obstacle = saved_ring_open(source, restore->settings.dir);
    restore->merges_ring = !obstacle;
    return obstacle;
}

void restore_store_plan_ring(struct restore_store *restore, struct source *source)
{
    SCOPED_BUF text = {};
    const char *obstacle = source->needed_keys.len ? find_ring(restore, source, &text) : NULL;
    if (obstacle)
        say("The objects that the copied store has encrypted will not return without their key. "
            "That key cannot be restored, because %s.\n",
            obstacle);
    else if (restore->merges_ring)
        say("Add the keys of the copy's encrypted objects to this store.\n");
}

/* --- The changes --- */

void restore_store_begin(struct restore_store *restore)
{
    if (restore->merges_ring) {
        /* If this fails, the store refuses the objects that need the keys. */
        SCOPED_BUF plain = {};
        key_ring_format(key_ring_of_process(), &plain);
        json_free(call_key_ring(restore, &plain));
    }

    if (restore->state == RETURN_PLANNED)
        restore->has_failed = !store_settings_apply(&restore->settings, STEP_BEFORE_BUCKETS);
}

static void explain_second_attempt(void)
{
    output_note(
        "To try again without restoring the objects, repeat the command with --settings-only, and "
        "name a file that has the former root password with --root-password-file. If you do not "
        "want the access keys and the store's settings, add --without-keys.");
}

bool restore_store_finish(struct restore_store *restore, bool has_tags)
{
    if (restore->state == RETURN_NOTHING)
        return true;
    if (restore->state == RETURN_BLOCKED) {
        output_error("the access keys were not restored, because %s", restore->obstacle);
        explain_second_attempt();
        return false;
    }

    /* A setting such as `overwrite` restricts the applications, so they must wait for it. */
    restore->has_failed |= !store_settings_apply(&restore->settings, STEP_AFTER_BUCKETS);
    if (restore->has_failed)
        output_error("the access keys were not restored, because they must follow the settings");
    else if (store_keys_import(&restore->keys, restore->admin, has_tags))
        return store_settings_apply_secrets(&restore->settings);

    explain_second_attempt();
    return false;
}

void restore_store_free(struct restore_store *restore)
{
    store_keys_free(&restore->keys);
    buf_free(&restore->dir);
    client_free(restore->admin);
}
