/* Reads the root access key's line in a table of accounts. */
#include "master/accounts/root_password.h"

#include "common/access/accounts/account_merge.h"
#include "common/access/accounts/account_request.h"
#include "common/access/accounts/account_table.h"
#include "common/access/accounts/account_text.h"

bool root_password_find(const struct account_table *table, struct buf *password)
{
    const struct account_entry *entry = table->first;
    while (entry && !account_line_is_root(entry->line))
        entry = entry->next;
    if (!entry)
        return true;

    SCOPED_ACCOUNT_TEXT root = {};
    if (account_request_find(table, entry->name, &root))
        return false;
    buf_adds(password, buf_text(&root.secret));
    return true;
}

enum backup_keys root_password_judge(const struct account_table *table)
{
    SCOPED_BUF password = {};
    (void)root_password_find(table, &password);
    return store_backup_judge_password(buf_text(&password));
}
