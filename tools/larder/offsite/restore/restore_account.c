/* Checks the users' policies before a restore gets its access key. */
#include "tools/larder/offsite/restore/restore_account.h"

#include "common/access/accounts/restore_key.h"
#include "common/base/json.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/offsite/restore/restore_rules.h"
#include "tools/larder/terminal/output.h"

/* Appends the names of the policies or access keys in a list whose document depends on tags. */
static void add_tag_readers(void *arg, const char *member UNUSED, const struct json *list)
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

bool offsite_restore_account(struct client *admin, bool without_tags, struct account_text *wanted)
{
    wanted->permissions = RESTORE_KEY_PERMISSIONS;
    buf_adds(&wanted->prefixes, RESTORE_KEY_PREFIXES);
    if (without_tags)
        return true;

    SCOPED_BUF why = BUF_INIT, names = BUF_INIT;
    SCOPED_JSON *lists = accounts_call(admin, &(struct accounts_call){.retries = true}, &why);
    if (!lists) {
        output_error("could not check the users' policies: %s", buf_text(&why));
        return false;
    }

    json_each(lists, add_tag_readers, &names);
    if (!names.len && buf_ok(&names))
        return true;
    output_error("a restore could expose objects, because the copy has no tags, and these users' "
                 "policies depend on tags: %s. Make sure that they give no access to an object "
                 "without tags, and then add --without-tags to this command",
                 buf_text(&names));
    return false;
}
