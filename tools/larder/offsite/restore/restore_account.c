/* Checks the users' policies before a restore gets its access key. */
#include "tools/larder/offsite/restore/restore_account.h"

#include "common/base/json.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/offsite/restore/restore_rules.h"
#include "tools/larder/terminal/output.h"

/* Appends the names of the policies or access keys in a list whose document depends on tags. */
static void add_tag_readers(void *arg, const char *, const struct json *list)
{
    struct buf *names = arg;
    for (size_t i = 0; i < json_count(list); i++) {
        const struct json *item = json_item(list, i);
        const char *name = json_text(json_member(item, "access_key"));
        if (restore_policy_reads_tags(string_member(item, "document")))
            buf_addf(names, "%s%s", names->len ? ", " : "",
                     name ? name : string_member(item, "policy"));
    }
}

bool restore_find_tag_readers(struct client *admin, struct buf *names)
{
    SCOPED_BUF why = {};
    SCOPED_JSON *lists = accounts_call(admin, &(struct accounts_call){.retries = true}, &why);
    if (!lists) {
        output_error("could not check the users' policies: %s", buf_text(&why));
        return false;
    }

    json_each(lists, add_tag_readers, names);
    return true;
}
