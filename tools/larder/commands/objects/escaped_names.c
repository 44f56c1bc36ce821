/* Looks up typed names without decoding them; see escaped_names.h. */
#include "tools/larder/commands/objects/escaped_names.h"

#include <string.h>

#include "common/base/text.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

bool name_has_escape(const char *text)
{
    for (const char *at = strchr(text, '%'); at; at = strchr(at + 1, '%'))
        if (hex_value(at[1]) >= 0 && hex_value(at[2]) >= 0)
            return true;
    return false;
}

/* Returns ST_OK if the listing has its prefix as a key or, for a folder, has any key. A 4xx
 * response gives ST_NOT_FOUND, because this user then cannot have got the name from a listing. */
static enum status find_first(struct object_list *list, bool is_folder)
{
    struct listed_object first;
    enum status st = object_list_next(list, &first);
    object_list_free(list);

    if (!st)
        return is_folder || first.key.len == list->prefix->len ? ST_OK : ST_NOT_FOUND;
    return st == ST_PEER && client_status(list->client) / 100 == 4 ? ST_NOT_FOUND : st;
}

static int check_name(const struct escaped_names *typed, struct client *client, const char *name)
{
    SCOPED_BUF literal = {};
    bool is_read = typed->are_folders ? arguments_folder(name, true, &literal)
                                      : arguments_prefix(name, true, &literal);
    if (!is_read)
        return EXIT_FAILED;

    struct object_list visible = {.client = client,
                                  .prefix = &literal,
                                  .quiet = true,
                                  .versions = typed->have_versions,
                                  .nowait = true};
    struct object_list hidden = {
        .client = client, .prefix = &literal, .quiet = true, .unlinked = true};
    enum status st = find_first(&visible, typed->are_folders);
    if (st == ST_NOT_FOUND)
        st = find_first(&hidden, typed->are_folders);
    if (st == ST_NOT_FOUND)
        return EXIT_OK;

    if (st) {
        client_explain(client, st == ST_PEER ? ST_OK : st, "look up a name with an escape", NULL);
        return EXIT_FAILED;
    }
    output_file_error("nothing was changed, because of the ambiguous name", name,
                      "the store has exactly that name, but decoding its % gives another. Add "
                      "--raw, and write each name as it is stored");
    return EXIT_TROUBLE;
}

int escaped_names_check(const struct escaped_names *typed)
{
    SCOPED_CLIENT *client = NULL;
    for (int i = 0; i < typed->count; i++) {
        const char *name = typed->names[i];
        if (!name_has_escape(name) || s3_url_is(name)) /* A URL is never decoded. */
            continue;

        if (!client)
            client = client_new(typed->master);
        int result = client ? check_name(typed, client, name) : EXIT_TROUBLE;
        if (result != EXIT_OK)
            return result;
    }
    return EXIT_OK;
}
