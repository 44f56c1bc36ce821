/* Recognizes targets that are meant as something other than a key; see target.h. */
#include "tools/larder/commands/objects/target.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/text.h"
#include "common/format/bucket_name.h"
#include "common/format/network/address.h"
#include "common/format/objects/key.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/files/tree.h"
#include "tools/larder/terminal/output.h"

#define DOTS    "'.', '..' or '//'"
#define SILENCE ". --raw turns off this warning"

static const char *const explanations[] = {
    [TARGET_DASH] =
        "the destination must be a key or a prefix. To print an object, use 'larder get KEY'. To "
        "store standard input, use 'larder put KEY'. Add --raw if you want the name '-'",
    [TARGET_URL] = "the whole URL would become part of the key. Write BUCKET/NAME, and give the "
                   "store's address with --master. Add --raw if you want such a key",
    [TARGET_DOTS] = DOTS " would become part of the keys. Use a prefix such as photos/ or /, or "
                         "add --raw if you want such keys. To write local files, use 'larder get'",
    [TARGET_EMPTY] = "the destination is empty. Write / if you want the top of the store",
    [TARGET_NEXT_FILE] =
        "this names a local file, so its object would get the other file's content. To store both "
        "files, use 'larder put FILE... PREFIX/'. Add --raw if you mean it as the key",
    [TARGET_DOTS_IN_KEY] = DOTS " becomes part of the key, so browsers and 'larder get -r' may be "
                                "unable to read it" SILENCE,
    [TARGET_URL_AS_KEY] = "the whole URL becomes part of the key. If it names the store, write "
                          "BUCKET/NAME instead, and give the address with --master",
    [TARGET_HOST] = "its first part is taken as a folder in this store, and not as a host. Choose "
                    "a store with --master, or begin the key with / if you want that folder",
    [TARGET_OTHER_FILE] =
        "this names a local file, but is taken as the key, so the object gets the other file's "
        "content. To store both files, use 'larder put FILE... PREFIX/'" SILENCE,
    [TARGET_LOCAL] = "this looks like a local path, but the command continues, and uses it as a "
                     "name in the store. To download objects from there, use 'larder get'" SILENCE,
};

bool target_is_url(const char *text)
{
    const char *end = text;
    while (isalnum((unsigned char)*end))
        end++;
    return end > text && text_after_prefix(end, "://");
}

/* Returns whether the URL names this machine, or the default port of the native API or of S3. */
static bool looks_like_store(const char *url)
{
    struct address address;
    const char *host = strstr(url, "://") + strlen("://");
    if (address_parse(&address, host, strcspn(host, "/"), ADDRESS_EXTRAS))
        return false;
    return address_is_loopback(address.host) || address.port == 3000 || address.port == 9000;
}

static const char *skip_slash(const char *text)
{
    return text + (*text == '/');
}

/* Returns whether the two paths have the same first component. */
static bool have_same_top(const char *a, const char *b)
{
    a = skip_slash(a);
    b = skip_slash(b);
    size_t len = strcspn(a, "/");
    return len == strcspn(b, "/") && memcmp(a, b, len) == 0;
}

static bool is_directory(const char *path)
{
    struct stat info;
    return stat(path, &info) == 0 && S_ISDIR(info.st_mode);
}

/* Returns whether the path names a local directory other than the root, or an entry of one. */
static bool is_in_directory(const char *path)
{
    char parent[PATH_MAX];
    size_t len = strlen(path) - arguments_is_folder(path);
    (void)snprintf(parent, sizeof parent, "%.*s", (int)len, path);
    if (is_directory(parent))
        return true;

    parent[tree_name(parent) - parent] = 0;
    return strlen(parent) > 1 && is_directory(parent);
}

/* Returns whether the user may have meant the target of `sync` or `cp` as a local path. */
static bool may_be_local(const struct target *target)
{
    const char *text = target->typed, *source = target->source;
    if (text_after_prefix(text, "~/"))
        return true;

    /* `sync /srv/www /srv/www/` keeps the files' paths as their keys. */
    if (target->use == TARGET_SYNC)
        return *text == '/' && !text_after_prefix(text, source) && is_in_directory(text);
    if (target->use != TARGET_COPY || have_same_top(text, source))
        return false;

    /* A bare file name, as in `cp docs/a.pdf a.pdf`, would put the copy into no bucket. */
    bool is_file_name = !strchr(text, '/') && strchr(text, '.') && strchr(skip_slash(source), '/');
    return is_file_name || is_in_directory(text);
}

/* Recognizes `put *.tar` with two files, which has the form `put KEY FILE`. */
static bool names_other_file(const struct target *target)
{
    struct stat key, source;
    if (target->use != TARGET_PUT_KEY)
        return false;
    if (stat(target->typed, &key) != 0 || stat(target->source, &source) != 0)
        return false;

    bool is_same = key.st_dev == source.st_dev && key.st_ino == source.st_ino;
    return S_ISREG(key.st_mode) && S_ISREG(source.st_mode) && !is_same;
}

static bool have_same_directory(const char *a, const char *b)
{
    size_t len = (size_t)(tree_name(a) - a);
    return len == (size_t)(tree_name(b) - b) && memcmp(a, b, len) == 0;
}

enum target_fault target_judge(const struct target *target)
{
    const char *text = target->resolved;
    if (target->raw || s3_url_is(text))
        return TARGET_FINE;
    if (strcmp(text, "-") == 0)
        return TARGET_DASH;

    /* A cache of web pages uses their URLs as its keys. */
    if (target_is_url(text)) {
        bool may_be_key = target->use == TARGET_PUT_KEY && !looks_like_store(text);
        return may_be_key ? TARGET_URL_AS_KEY : TARGET_URL;
    }

    /* A file in another directory may well be the new content of a mirrored one. */
    if (names_other_file(target))
        return have_same_directory(target->typed, target->source) ? TARGET_NEXT_FILE
                                                                  : TARGET_OTHER_FILE;

    /* A script that runs `put "$dir/$file"` reads its objects back with the same spelling. */
    if (!tree_is_normalized(skip_slash(text))) {
        bool names_file = target->use == TARGET_PUT_KEY && tree_is_normalized(tree_name(text));
        return names_file ? TARGET_DOTS_IN_KEY : TARGET_DOTS;
    }

    if (s3_url_is(target->typed))
        return TARGET_FINE;
    if (!*text)
        return TARGET_EMPTY;

    /* A colon in the first component suggests HOST:PATH, as in scp or rsync. */
    if (text[strcspn(text, ":/")] == ':' && strchr(text, '/'))
        return TARGET_HOST;
    return may_be_local(target) ? TARGET_LOCAL : TARGET_FINE;
}

void target_explain_raw(const char *typed)
{
    if (s3_url_is(typed))
        output_error("with --raw, write /BUCKET/KEY, because s3:// would become part of the key");
    else if (strchr(typed, '%'))
        output_error("with --raw, write the characters themselves, because an escape such as %%20 "
                     "would become part of the key");
}

bool target_check(const struct target *target)
{
    enum target_fault fault = target_judge(target);
    if (fault == TARGET_FINE)
        return true;

    /* The faults from TARGET_DOTS_IN_KEY on get only a warning. */
    bool is_allowed = fault >= TARGET_DOTS_IN_KEY;
    const char *shown =
        target_is_url(target->resolved) ? options_redact(target->typed) : target->typed;
    output_file_error(is_allowed ? "warning about" : "cannot store objects at",
                      *shown ? shown : "''", explanations[fault]);
    if (strstr(explanations[fault], "--raw"))
        target_explain_raw(target->typed);
    return is_allowed;
}

bool target_lacks_bucket(struct client *client, const struct buf *prefix)
{
    SCOPED_BUF bucket = {};
    buf_add(&bucket, prefix->data + 1, strcspn(prefix->data + 1, "/"));
    return bucket.len && s3_url_bucket_is_missing(client, buf_text(&bucket));
}

bool target_is_object(struct client *client, const struct key *key)
{
    struct listed_object object;
    enum status st;
    return object_list_find(client, key, &object, &st) == OBJECT_FOUND;
}

enum object_lookup target_find_folder(struct client *client, const struct key *key)
{
    const char *name = key->bytes + 1;
    if (!bucket_name_check(name) && s3_url_bucket_exists(client, name))
        return OBJECT_FOUND;

    /* A 4xx response means that this user has no such folder, or that its name is too long. */
    enum object_lookup found = object_list_find_folder(client, key->bytes, key->len);
    return found == OBJECT_UNKNOWN && client_status(client) / 100 == 4 ? OBJECT_ABSENT : found;
}

void target_refuse_folder(const char *typed)
{
    output_file_error(
        "cannot store an object as", typed,
        "a bucket or folder has that name. To store objects in it, end its name with '/', "
        "and give it as the last argument. Add --raw if you want an object beside it");
    target_explain_raw(typed);
}
