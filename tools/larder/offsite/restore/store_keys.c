/* Finds the former root password, and brings back the access keys that it has encrypted. */
#include "tools/larder/offsite/restore/store_keys.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/access/accounts/account_details.h"
#include "common/access/accounts/account_export.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "tools/larder/api/accounts_import.h"
#include "tools/larder/server/security/root_key.h"
#include "tools/larder/server/settings/report.h"
#include "tools/larder/terminal/output.h"

enum { PROMPTS_MAX = 3, NAMES_SHOWN_MAX = 50 };

/* --- The password --- */

static bool try_password(struct store_keys *keys, const char *encrypted, const char *password)
{
    wire_memory_free(&keys->memory);
    keys->memory = (struct wire_memory){};
    return password && *password &&
           store_backup_decrypt(encrypted, password, &keys->content, &keys->memory);
}

static bool try_file(struct store_keys *keys, const char *encrypted, const char *path)
{
    SCOPED_BUF password = {};
    if (!root_key_read_password(path, &password))
        return false;
    return try_password(keys, encrypted, buf_text(&password));
}

/* The operator may have given the new store the former password. */
static bool try_own_password(struct store_keys *keys, const char *encrypted, const char *dir)
{
    if (try_password(keys, encrypted, getenv("LARDER_ROOT_PASSWORD")))
        return true;

    struct settings_report report = {.dir = -1};
    bool is_open = false;
    if (dir && !settings_report_open(&report, dir)) {
        const char *path = settings_report_row(&report, "root-password-file").value;
        if (!access(path, R_OK))
            is_open = try_file(keys, encrypted, path);
    }
    settings_report_close(&report);
    return is_open;
}

/* getpass() would read standard input, which may have a token, if there were no terminal. */
static bool has_terminal(void)
{
    FILE *terminal = output_is_terminal() ? fopen("/dev/tty", "re") : NULL;
    if (terminal)
        (void)fclose(terminal);
    return terminal != NULL;
}

static bool ask_for_password(struct store_keys *keys, const char *encrypted)
{
    (void)output_flush();
    output_note("The copied store's root password opens its access keys and settings. To restore "
                "without them, press Enter.");

    for (int i = 0; i < PROMPTS_MAX; i++) {
        char *typed = getpass("Former root password: ");
        const char *password = typed ? text_trim(typed) : "";
        if (!*password)
            return false;
        if (try_password(keys, encrypted, password))
            return true;
        output_note("That password does not open them.");
    }
    return false;
}

const char *store_keys_open(struct store_keys *keys, const char *encrypted,
                            const char *password_file, const char *dir)
{
    if (password_file) {
        if (try_file(keys, encrypted, password_file))
            return NULL;
        return "--root-password-file does not have the root password that the copied store had in "
               "its last night, or the copy has been altered";
    }

    if (try_own_password(keys, encrypted, dir))
        return NULL;
    if (has_terminal() && ask_for_password(keys, encrypted))
        return NULL;
    return "they need the root password that the copied store had in its last night";
}

/* --- The plan --- */

static const char *user_name(const char *entry)
{
    return policy_entry_name(entry) ? NULL : entry;
}

static const char *policy_name(const char *entry)
{
    return group_entry_name(entry) ? NULL : policy_entry_name(entry);
}

/* Prints the entries of one kind. `name_of` returns NULL for an entry of another kind. */
static void show_entries(const struct account_table *table, const char *kind,
                         const char *(*name_of)(const char *entry))
{
    SCOPED_BUF names = {};
    size_t count = 0;
    for (const struct account_entry *entry = table->first; entry; entry = entry->next) {
        const char *name = entry->line ? name_of(entry->name) : NULL;
        if (name && ++count <= NAMES_SHOWN_MAX)
            buf_addf(&names, "%s%s", count > 1 ? ", " : "", name);
    }

    if (count > NAMES_SHOWN_MAX)
        buf_addf(&names, ", and %zu more", count - NAMES_SHOWN_MAX);
    if (count)
        say("  Add these %s, unless the store has or had them: %s.\n", kind, buf_text(&names));
}

bool store_keys_plan(struct store_keys *keys)
{
    struct account_table kept = {};
    bool is_valid =
        account_export_keep_valid(keys->content.export, loop_wall_ms(), &keys->export, &kept);
    if (is_valid) {
        show_entries(&kept, "access keys", user_name);
        show_entries(&kept, "groups", group_entry_name);
        show_entries(&kept, "policies", policy_name);
    }

    account_table_free(&kept);
    return is_valid;
}

/* --- The import --- */

bool store_keys_import(const struct store_keys *keys, struct client *admin, bool has_tags)
{
    SCOPED_BUF why = {};
    if (accounts_import_export(admin, &keys->export, has_tags ? IMPORT_WITH_TAGS : IMPORT_CHECKED,
                               &why))
        return true;

    output_error("could not restore all access keys: %s", buf_text(&why));
    return false;
}

void store_keys_free(struct store_keys *keys)
{
    wire_memory_free(&keys->memory);
    buf_free(&keys->export);
}
