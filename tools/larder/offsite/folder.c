/* Finds the user's folder and the server's, and chooses between them. */
#include "tools/larder/offsite/folder.h"

#include <stdlib.h>
#include <unistd.h>

#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/schedule.h"
#include "tools/larder/terminal/local_config.h"

bool offsite_folder_choose_server(const struct folder_facts *facts)
{
    return facts->has_users_server && !facts->is_named && !facts->has_users_copy &&
           !facts->has_units;
}

static void find_users_folder(struct buf *path)
{
    const char *home = getenv("HOME");
    if (geteuid() == 0 || getenv("LARDER_CONFIG_DIR"))
        local_config_find_dir(path);
    if (!path->len)
        buf_addf(path, "%s/.config/larder", home ? home : "");
}

static bool has_users_file(const char *name)
{
    SCOPED_BUF path = {};
    find_users_folder(&path);
    buf_addf(&path, "/%s", name);
    return access(buf_text(&path), F_OK) == 0;
}

/* Returns the server's folder if that is the right one, and otherwise NULL. The choice is kept,
 * because it must not change while a command deletes the files. */
static const char *servers_folder(void)
{
    static struct buf folder;
    static enum { UNDECIDED, USERS, SERVERS } choice;

    if (choice == UNDECIDED) {
        const char *named = getenv("LARDER_CONFIG_DIR");
        struct folder_facts facts = {.is_named = named && *named};
        facts.has_users_copy =
            has_users_file(OFFSITE_CONFIG_FILE) || has_users_file(OFFSITE_BY_HAND_FILE);
        facts.has_users_server = local_config_find_offsite(&folder);
        facts.has_units = facts.has_users_server && offsite_has_units();
        choice = offsite_folder_choose_server(&facts) ? SERVERS : USERS;
    }
    return choice == SERVERS ? buf_text(&folder) : NULL;
}

bool offsite_is_supervised(void)
{
    return servers_folder() != NULL;
}

void offsite_folder_find(struct buf *path)
{
    buf_clear(path);
    if (offsite_is_supervised())
        buf_adds(path, servers_folder());
    else
        find_users_folder(path);
}
