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
#include <wchar.h>
#include <wctype.h>

#include "common/base/table.h"
#include "common/format/objects/key.h"

struct name_rules name_rules_probe(const char *directory)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s", directory);
    int dir;
    char *at = path;
    while ((dir = open(at, O_PATH | O_CLOEXEC)) < 0 && errno == ENOENT && strcmp(at, ".") != 0)
        at = dirname(at);
    if (dir < 0)
        return (struct name_rules){0};

    char name[32], upper[32], dotted[33];
    uint64_t random = hash_seed();
    (void)snprintf(name, sizeof name, ".larder-%" PRIx64, random);
    (void)snprintf(upper, sizeof upper, ".LARDER-%" PRIx64, random);
    (void)snprintf(dotted, sizeof dotted, "%s.", name);

    struct name_rules rules = {0};
    int file = openat(dir, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (file >= 0) {
        (void)close(file);
        rules.ignores_case = !faccessat(dir, upper, F_OK, 0);
        rules.ignores_final_dots = !faccessat(dir, dotted, F_OK, 0);
        (void)unlinkat(dir, name, 0);
    }
    (void)close(dir);
    return rules;
}

/* Appends the key in upper case, and without any dots that the file system ignores. If the system
 * has no locale for UTF-8, only ASCII letters change. */
static void fold(struct name_claims *claims, const char *key, struct buf *out)
{
    if (!claims->locale)
        claims->locale = newlocale(LC_CTYPE_MASK, "C.UTF-8", NULL);
    locale_t previous = uselocale(claims->locale);

    for (size_t len; *key; key += len) {
        len = strspn(key, ".");
        if (claims->rules.ignores_final_dots && len && len == strcspn(key, "/"))
            continue;

        wchar_t letter;
        len = mbrtowc(&letter, key, MB_LEN_MAX, &(mbstate_t){0});
        if (len <= MB_LEN_MAX) {
            buf_addf(out, "%lc", towupper((wint_t)letter));
        } else {
            buf_addc(out, *key);
            len = 1;
        }
    }
    (void)uselocale(previous);
}

static int by_text(const void *a, const void *b)
{
    return strcmp(a, b);
}

bool name_claims_add(struct name_claims *claims, const char *key, struct buf *why)
{
    if (!claims->rules.ignores_case || key[strlen(key) - 1] == '/')
        return true;

    /* An entry is the folded key, followed by the key itself. */
    SCOPED_BUF entry = BUF_INIT;
    fold(claims, key, &entry);
    buf_addf(&entry, "%c%s", 0, key);
    void *node = buf_ok(&entry) ? tsearch(entry.data, &claims->tree, by_text) : NULL;
    if (!node) {
        buf_adds(why, "out of memory");
        return false;
    }

    const char *found = *(const char **)node, *owner = found + strlen(found) + 1;
    if (found == entry.data)
        entry = (struct buf)BUF_INIT; /* The tree owns the text now. */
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

    SCOPED_BUF folded = BUF_INIT;
    fold(claims, key, &folded);
    void *node = buf_ok(&folded) ? tfind(buf_text(&folded), &claims->tree, by_text) : NULL;
    return node ? *(const char **)node + folded.len + 1 : NULL;
}

void name_claims_clear(struct name_claims *claims)
{
    tdestroy(claims->tree, free);
    if (claims->locale)
        freelocale(claims->locale);
    *claims = (struct name_claims){.rules = claims->rules};
}
