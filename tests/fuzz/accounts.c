/* Any input is tried as a stored table, a credentials file, an export, a request and an encrypted
 * text. Whatever is accepted can be stored and read again. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/access/accounts/account_export.h"
#include "common/access/accounts/account_groups.h"
#include "common/access/accounts/account_merge.h"
#include "common/access/accounts/account_request.h"
#include "common/access/accounts/credentials.h"
#include "common/access/secret.h"
#include "common/access/secret_cipher.h"
#include "master/accounts/links.h"
#include "tests/fuzz/fuzz.h"

#define START                                                                                      \
    "9 2\n5 0 0 K secret admin\n6 1 1 gone\n9 0 1 app secret read /a/ # note\n"                    \
    "9 0 0 user secret download #+iam policies=p\n9 0 0 job secret download #+iam parent=user\n"   \
    "9 0 0 policy#p secret download #+iam document={}\n"                                           \
    "9 0 0 policy#group#g secret download #+iam policies=p\n"                                      \
    "9 0 0 member secret download #+iam policies= groups=g\n"

static void set_up(void)
{
    static const char text[] = "not the secret of the corpus";
    char path[64], why[SECRET_WHY];
    int fd = memfd_create("secret", 0);
    check(write(fd, text, strlen(text)) > 0, "the secret is written");
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    check(secret_setup(path, why), "the secret is read");
    (void)close(fd);
}

/* Frees the table, after checking its stored form if the input was accepted. */
static void finish(struct account_table *table, bool accepted)
{
    struct account_table again = {};
    struct buf stored = {}, before = {}, after = {};
    if (accepted) {
        account_table_add_lines(table, false, &before);
        account_table_commit(table, 100, &stored);
        check(account_table_parse(&again, stored.data), "the stored form is valid");
        account_table_add_lines(&again, false, &after);
        check(buf_equal(&before, &after), "it has the same accounts");
    }
    account_table_free(table);
    account_table_free(&again);
    buf_free(&stored);
    buf_free(&before);
    buf_free(&after);
}

static void *parse_policy(const char *document, const char *)
{
    return strdup(document);
}

/* Expands and lists the groups of a table, and returns whether all its lines are valid. */
static bool load_groups(const struct account_table *table)
{
    static const struct policy_reader reader = {parse_policy, free};
    struct credentials *set = credentials_new(&reader);
    struct group_list list;
    SCOPED_BUF lines = {};
    account_table_add_lines(table, false, &lines);
    bool ok = account_groups_list(table, &list) && credentials_replace(set, &lines, NULL);
    wire_memory_free(&list.memory);
    credentials_free(set);
    return ok;
}

static void try_groups(const struct buf *input, struct buf *why)
{
    struct account_table table = {};
    struct group_change change;
    struct wire_memory memory = {};
    check(account_table_parse(&table, START), "the first table is valid");
    bool accepted = group_change_parse(&change, input, &memory)
                        ? !account_merge(&table, input, SOURCE_SEPARATE, why)
                        : !account_groups_apply(&change, &table, &(struct account_table){}, why);
    check(!accepted || load_groups(&table), "the changed table can be loaded");
    finish(&table, accepted);
    wire_memory_free(&memory);
}

static void try_link(const struct buf *input, struct buf *why)
{
    struct account_table table = {};
    const struct link_accounts accounts = {&table, &(struct account_table){}, .now_ms = 2000};
    struct link_change change;
    struct link_list added = {}, listed = {};
    struct wire_memory memory = {};
    check(account_table_parse(&table, START), "the first table is valid");

    bool accepted = !link_change_parse(&change, input, &memory) &&
                    !links_add(&accounts, &change, NULL, &added, why);
    bool is_listed = links_list(&table, &listed);
    check(!accepted ||
              (is_listed && listed.count == 1 && !strcmp(listed.links[0].key, added.links[0].key)),
          "a new link is listed with its key");

    finish(&table, accepted);
    wire_memory_free(&listed.memory);
    wire_memory_free(&added.memory);
    wire_memory_free(&memory);
}

static void try_import(const struct buf *input, bool force, struct buf *why)
{
    struct account_table table = {};
    struct account_import import = {.file = input, .guards = "", .force = force};
    SCOPED_BUF before = {}, after = {};
    check(account_table_parse(&table, START), "the first table is valid");
    account_table_add_lines(&table, false, &before);

    bool accepted = !account_import(&import, &table, why);
    account_table_add_lines(&table, false, &after);
    check(strncmp(before.data, after.data, before.len) == 0, "an import only appends");

    account_import_clear(&import);
    finish(&table, accepted);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct account_table table = {};
    struct account_request request = {};
    struct buf input = {}, why = {}, encrypted = {}, opened = {};
    if (!secret_is_set())
        set_up();
    buf_add(&input, bytes, len);
    finish(&table, account_table_parse(&table, buf_text(&input)) && table.revision < UINT32_MAX);
    for (enum account_source source = SOURCE_SEPARATE; source <= SOURCE_IMPORT; source++) {
        check(account_table_parse(&table, START), "the first table is valid");
        finish(&table, !account_merge(&table, &input, source, &why));
        check(account_table_parse(&table, START), "the first table is valid");
        table.size_limit = strlen(START);
        finish(&table, !account_merge(&table, &input, source, &why));
    }
    check(account_table_parse(&table, START), "the first table is valid");
    finish(&table, !account_request_parse(&request, &input) &&
                       !account_request_apply(&request, &table, &(struct account_table){}, &why));
    try_groups(&input, &why);
    try_link(&input, &why);
    try_import(&input, false, &why);
    try_import(&input, true, &why);
    check(!secret_decrypt(&opened, "fuzz", buf_text(&input), len),
          "only an encrypted text can be opened");
    check(secret_encrypt(&encrypted, "fuzz", &input) &&
              secret_decrypt(&opened, "fuzz", encrypted.data, encrypted.len) &&
              buf_equal(&input, &opened),
          "an encrypted text can be opened");
    check(!secret_decrypt(&opened, "other", encrypted.data, encrypted.len),
          "but not for another purpose");
    account_request_free(&request);
    buf_free(&input);
    buf_free(&why);
    buf_free(&encrypted);
    buf_free(&opened);
    return 0;
}
