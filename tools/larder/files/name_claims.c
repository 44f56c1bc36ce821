/* Compares keys in the form in which the file system compares names; see name_claims.h. */
#include "tools/larder/files/name_claims.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <search.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/table.h"
#include "common/format/objects/key.h"

/* Creates a temporary file whose name ends in `created`, and returns true if the file is also found
 * with the ending `sought`. */
static bool confuses(int dir, const char *created, const char *sought)
{
    char name[40], other[40];
    uint64_t random = hash_seed();
    (void)snprintf(name, sizeof name, ".larder-%" PRIx64 "%s", random, created);
    (void)snprintf(other, sizeof other, ".larder-%" PRIx64 "%s", random, sought);

    int file = openat(dir, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (file < 0)
        return false;
    (void)close(file);

    bool is_found = !faccessat(dir, other, F_OK, 0);
    (void)unlinkat(dir, name, 0);
    return is_found;
}

struct name_rules name_rules_probe(const char *directory)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s", directory);
    int dir;
    char *at = path;
    while ((dir = open(at, O_PATH | O_CLOEXEC)) < 0 && errno == ENOENT && strcmp(at, ".") != 0)
        at = dirname(at);
    if (dir < 0)
        return (struct name_rules){};

    struct name_rules rules = {};
    rules.ignores_case = confuses(dir, "a", "A");
    rules.ignores_final_dots = confuses(dir, "a", "a.");
    rules.ignores_composition = confuses(dir, "\u00e9", "e\u0301");
    rules.ignores_variants = confuses(dir, "2", "\u00b2");
    (void)close(dir);
    return rules;
}

bool name_rules_ignore_any(struct name_rules rules)
{
    return rules.ignores_case || rules.ignores_final_dots || rules.ignores_composition;
}

static int by_text(const void *a, const void *b)
{
    return strcmp(a, b);
}

bool name_claims_add(struct name_claims *claims, const char *key, struct buf *why)
{
    if (!name_rules_ignore_any(claims->rules) || key[strlen(key) - 1] == '/')
        return true;

    /* An entry is the folded key, followed by the key itself. */
    SCOPED_BUF entry = {};
    name_add_folded(claims->rules, key, &entry);
    buf_addf(&entry, "%c%s", 0, key);
    void *node = allocated(tsearch(entry.data, &claims->tree, by_text));

    const char *found = *(const char **)node, *owner = found + strlen(found) + 1;
    if (found == entry.data)
        entry = (struct buf){}; /* The tree owns the text now. */
    if (!strcmp(owner, key))
        return true;

    key_encode(why, owner, strlen(owner));
    buf_adds(why, " has the same file, because the destination cannot tell their names apart. "
                  "Use a file system such as ext4, or rename one of the objects");
    return false;
}

const char *name_claims_find(struct name_claims *claims, const char *key)
{
    if (!claims->tree)
        return NULL;

    SCOPED_BUF folded = {};
    name_add_folded(claims->rules, key, &folded);
    void *node = tfind(buf_text(&folded), &claims->tree, by_text);
    return node ? *(const char **)node + folded.len + 1 : NULL;
}

void name_claims_clear(struct name_claims *claims)
{
    tdestroy(claims->tree, free);
    *claims = (struct name_claims){.rules = claims->rules};
}
