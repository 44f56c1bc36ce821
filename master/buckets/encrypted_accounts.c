/* Checks the outer form of the stored accounts, which needs no secret. */
#include "master/buckets/encrypted_accounts.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/text.h"

static bool parse(const char *bucket, const char *text, size_t, void **,
                  struct setting_error *error)
{
    uint64_t base;
    if (strcmp(bucket, ACCOUNTS_BUCKET) == 0 && decimal_next(&text, &base) && *text == ' ')
        return true;
    return setting_refuse(error, "InvalidArgument",
                          "These are not the store's encrypted access keys");
}

/*
 * Refuses a table unless its BASE is the number of the current settings, so that no concurrent
 * change is lost. A change of the key ring leaves the table as it is.
 */
static bool check(const struct bucket_settings *before, const struct bucket_settings *after,
                  struct setting_error *error)
{
    const char *text = after->text[SETTING_ACCOUNTS];
    const char *earlier = before->text[SETTING_ACCOUNTS];
    bool is_new = text && (!earlier || strcmp(text, earlier) != 0);
    if (is_new && strtoull(text, NULL, 10) != before->number)
        return setting_refuse(error, ACCOUNTS_CONFLICT, "The access keys have changed meanwhile");
    return true;
}

const struct setting_kind encrypted_accounts_kind = {.parse = parse, .check = check};
