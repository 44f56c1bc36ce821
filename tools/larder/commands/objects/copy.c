/*
 * Implements `larder cp` and `larder mv`. The master copies each object, so its data does not pass
 * through this program. `mv` reads the source's ETag before the copy, and deletes the source
 * afterwards only if the ETag is unchanged.
 */
#include <limits.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/format/network/url.h"
#include "common/format/objects/stored_headers.h"
#include "common/http/client/http_client.h"
#include "tools/larder/api/batch.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/api/versions.h"
#include "tools/larder/commands/objects/escaped_names.h"
#include "tools/larder/commands/objects/target.h"
#include "tools/larder/files/tree.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"

/* The master does not respond until a copy is complete, so the timeout is five minutes plus one
 * second per MB. */
enum { TIMEOUT_MS = 300 * 1000, BYTES_PER_MS = 1000, CONDITION_SIZE = 128 };

static const struct http_call_spec head_spec = {.method = "HEAD", .timeout_ms = TIMEOUT_MS};

static const char no_key[] =
    "there is no such key; use -r for a folder, or 'larder put' for a local file";
static const char replaced[] = "the source was replaced during the copy, so both keys were kept";
static const char other_headers[] =
    "the destination exists with the same content but different headers, and this master runs "
    "without --overwrite. Delete the destination with 'larder rm', and run the command again";

struct copy {
    struct batch_options options;
    bool moves, recursive;
    bool to_folder;     /* Whether `to` is a folder rather than the new key. */
    char *const *typed; /* The arguments before their URLs were resolved. */
    char *const *keys;  /* The sources, followed by the destination. */
    size_t count;       /* The number of sources. */
    char *version_text;
    struct version_id version; /* The version of the source, or VERSION_NONE. */
    struct buf from, to;       /* The source folder of -r, and the new key or its folder. */
};

static void list_keys(void *arg, struct batch *batch)
{
    const struct copy *copy = arg;
    struct listed_object object = {};
    for (size_t i = 0; i < copy->count; i++)
        if (!arguments_key(copy->keys[i], copy->options.raw, &object.key) ||
            !batch_add(batch, &object, ""))
            break;
}

static bool is_below(const char *key, const struct buf *prefix)
{
    return strncmp(key, buf_text(prefix), prefix->len) == 0;
}

/* Computes the new key for `from`. Returns NULL on success, or the reason why the object cannot be
 * copied. The new key must not be inside the source folder. For example, copying a/b/ to a/ would
 * turn a/b/b/x into a/b/x, which may itself be a source. */
static const char *new_key(const struct copy *copy, const struct key *from, struct key *to)
{
    const char *rest = "";
    if (copy->recursive)
        rest = from->bytes + copy->from.len;
    else if (copy->to_folder)
        rest = tree_name(from->bytes);
    const char *why = arguments_join(&copy->to, rest, to);
    if (why)
        return why;

    if (strcmp(from->bytes, to->bytes) == 0)
        return copy->version.kind ? "the source and the destination are the same key; use 'larder "
                                    "undo --version-id' to bring a version back"
                                  : "the source and the destination are the same key";
    if (copy->recursive && is_below(to->bytes, &copy->from))
        return "the new key would be inside the source folder; use a temporary destination first";
    return NULL;
}

/* Sets `condition` to an If-Match header with the source's current ETag. */
static enum batch_result read_etag(struct batch_job *job, char condition[CONDITION_SIZE])
{
    enum status st = client_send_retrying(job->client, &head_spec, &job->object->key, "?relay");
    const char *etag =
        !st && client_status(job->client) == 200 ? client_header(job->client, "ETag") : NULL;
    if (!st && client_status(job->client) == 404)
        return batch_fail(job, "move", no_key);
    if (!etag)
        return batch_explain(job, st, "move", &job->object->key);
    (void)snprintf(condition, CONDITION_SIZE, "If-Match: %s", etag);
    return BATCH_DONE;
}

/* Looks up the size and MD5 of the job's object, or of one of its versions. */
static enum batch_result find_source(struct batch_job *job, struct version_id version,
                                     struct listed_object *source)
{
    const struct key *from = &job->object->key;
    if (version.kind) {
        SCOPED_BUF why = {};
        enum batch_result result = BATCH_DONE;
        if (!versions_find(job->client, from, version, source, &why))
            result = batch_fail(job, "copy", buf_text(&why) + strspn(buf_text(&why), ": "));
        return result;
    }

    enum object_lookup found;
    enum status st;
    unsigned tries = 0;
    do
        found = object_list_find(job->client, from, source, &st);
    while (client_should_retry(job->client, st, &tries));

    if (found == OBJECT_UNKNOWN)
        return batch_explain(job, st, "look up", from);
    return found == OBJECT_ABSENT ? batch_fail(job, "copy", no_key) : BATCH_DONE;
}

/* Asks the master to copy the job's object to `to`, and sets `md5` to the MD5 of the copy. It first
 * looks up the source's current size and MD5, because the values in the job may be out of date. An
 * outdated MD5 could make delete_source() conclude that the source was replaced. */
static enum batch_result copy_object(struct batch_job *job, struct version_id version,
                                     const struct key *to, char md5[MD5_HEX + 1])
{
    const struct key *from = &job->object->key;
    struct listed_object source = {};
    char id[VERSION_ID_TEXT];
    enum batch_result found = find_source(job, version, &source);
    if (found != BATCH_DONE)
        return found;

    uint64_t ms = TIMEOUT_MS + source.size / BYTES_PER_MS;
    const struct http_call_spec spec = {.method = "PUT",
                                        .has_body = true,
                                        .body = "",
                                        .timeout_ms = ms < INT_MAX ? (unsigned)ms : INT_MAX};
    SCOPED_BUF query = {};
    url_put_bytes(&query, "from", from->bytes, from->len);
    if (version.kind)
        url_put_text(&query, "versionId", version_id_text(version, id));

    enum status st = client_send_retrying(job->client, &spec, to, query.data);

    bool created = !st && client_status(job->client) == 201;
    const char *reported = created ? client_header(job->client, "Content-Md5") : NULL;
    (void)snprintf(md5, MD5_HEX + 1, "%s", reported ? reported : source.md5);
    return created ? BATCH_DONE : batch_not_stored(job, st, to, md5);
}

/* Leaves out larder's internal headers, such as a kept time, which a copy need not have. */
static void collect_copied_header(void *lines, const char *name, const char *value)
{
    if (!stored_headers_is_internal(name))
        stored_headers_collect(lines, name, value);
}

/* Appends the stored headers of an object to `lines`, with a newline before and after each header.
 * Returns BATCH_SAME on success. */
static enum batch_result read_headers(struct batch_job *job, const struct key *key,
                                      const char *query, struct buf *lines)
{
    enum status st = client_send_retrying(job->client, &head_spec, key, query);
    if (st || client_status(job->client) != 200)
        return batch_explain(job, st, "read the headers of", key);

    const char *type = client_header(job->client, "Content-Type");
    SCOPED_BUF stored = {};
    client_each_header(job->client, collect_copied_header, &stored);
    buf_addf(lines, "\nContent-Type: %s\n%s", type ? type : "", buf_text(&stored));
    return BATCH_SAME;
}

/* Returns whether every line of `lines` also occurs in `text`, in any order. */
static bool has_lines(const struct buf *text, const struct buf *lines)
{
    for (const char *at = buf_text(lines), *end; (end = strchr(at + 1, '\n')); at = end)
        if (!memmem(buf_text(text), text->len, at, (size_t)(end + 1 - at)))
            return false;
    return true;
}

/* Returns BATCH_SAME if the source and the destination have the same stored headers. An existing
 * destination counts as a copy only if both its content and its headers match. */
static enum batch_result compare_headers(struct batch_job *job, struct version_id version,
                                         const char *doing, const struct key *to)
{
    SCOPED_BUF source = {}, destination = {};
    char query[VERSIONS_QUERY];
    enum batch_result result = read_headers(
        job, &job->object->key, version.kind ? versions_query(version, query) : "?relay", &source);
    if (result == BATCH_SAME)
        result = read_headers(job, to, "?relay", &destination);
    if (result == BATCH_SAME &&
        !(has_lines(&source, &destination) && has_lines(&destination, &source)))
        result = batch_fail(job, doing, other_headers);
    return result;
}

static bool discard(void *, const char *, size_t)
{
    return true;
}

/* Reads an existing destination before `mv` deletes the source. A matching MD5 in the index does
 * not prove that the replicas still exist, and a HEAD request would not reach them. */
static enum batch_result check_present(struct batch_job *job, const struct key *to)
{
    const struct http_call_spec spec = {.method = "GET", .write = discard, .stall_ms = TIMEOUT_MS};
    enum status st = client_send_retrying(job->client, &spec, to, "?relay");
    if (!st && client_status(job->client) == 200)
        return BATCH_DONE;
    return batch_explain(job, st, "read the existing destination", to);
}

/* Deletes the source if it still matches `condition`, an If-Match header. A 412 response means
 * either that the source was replaced or that it no longer exists, so the key is looked up to tell
 * which. */
static enum batch_result delete_source(struct batch_job *job, const char *condition,
                                       const char *md5)
{
    /* If-Match alone is not enough. If the source was replaced before the master read it and then
     * changed back, its ETag matches again, but the copy has the wrong content. An ETag without a
     * '-' is an MD5, so in that case check that it equals the MD5 of the copy. */
    if (!strchr(condition + strlen("If-Match"), '-') && !strstr(condition, md5))
        return batch_fail(job, "move", replaced);

    const struct key *key = &job->object->key;
    const char *headers[] = {condition, NULL};
    const struct http_call_spec spec = {
        .method = "DELETE", .headers = headers, .timeout_ms = TIMEOUT_MS};
    struct listed_object current;
    enum status st = client_send_retrying(job->client, &spec, key, "");
    int http = st ? 0 : client_status(job->client);
    if (http == 412 && object_list_find(job->client, key, &current, &st) != OBJECT_ABSENT)
        return batch_fail(job, "move", replaced);

    if (http == 204)
        batch_note_delete(job);
    if (http == 204 || http == 404 || http == 412)
        return BATCH_DONE;
    return batch_explain(job, st, "delete the already copied source", key);
}

/*
 * Copies or moves one object. BATCH_SAME means that the destination existed with the same content,
 * so that nothing was copied. `mv` then still deletes the source.
 */
static enum batch_result copy_item(void *arg, struct batch_job *job)
{
    const struct copy *copy = arg;
    struct key to;
    char condition[CONDITION_SIZE] = "";
    char md5[MD5_HEX + 1] = "";
    const char *doing = copy->moves ? "move" : "copy";
    const char *why = new_key(copy, &job->object->key, &to);
    if (why)
        return batch_fail(job, doing, why);

    enum batch_result result = copy->moves ? read_etag(job, condition) : BATCH_DONE;
    if (result != BATCH_DONE)
        return result;

    result = copy_object(job, copy->version, &to, md5);
    if (result == BATCH_SAME)
        result = compare_headers(job, copy->version, doing, &to);
    if (copy->moves && result == BATCH_SAME)
        result = check_present(job, &to);
    if (copy->moves && result == BATCH_DONE)
        result = delete_source(job, condition, md5);
    return result;
}

/* Returns whether the store is known to have keys in the folder. */
static bool has_keys(const struct copy *copy, const char *folder)
{
    SCOPED_BUF prefix = {};
    struct listed_object object;
    struct object_list list = {
        .client = client_new(copy->options.master), .prefix = &prefix, .quiet = true};
    bool found = list.client && arguments_folder(folder, false, &prefix) &&
                 !object_list_next(&list, &object);
    object_list_free(&list);
    client_free(list.client);
    return found;
}

/* Returns whether the destination for the key `source` may be meant as a local path. It counts as a
 * key only if its first component is not a local file, and it begins with '/' or with a bucket. */
static bool may_be_local(const struct copy *copy, const char *destination, const char *source)
{
    /* `top` is the destination's first component. */
    char top[PATH_MAX];
    bool absolute = *destination == '/';
    size_t len = absolute + strcspn(destination + absolute, "/");
    (void)snprintf(top, sizeof top, "%.*s", (int)len, destination);
    if (access(top, F_OK) == 0)
        return true;
    if (absolute || strncmp(destination, source + 1, len + 1) == 0)
        return false;

    /* A bare name may be a file. Any other may be local unless the store has its first folder. */
    return !destination[len] || !has_keys(copy, top);
}

/* In `aws s3 cp`, an argument that is not a URL is a local path. This function prints an error and
 * returns false if the command line looks like such an upload or download. */
static bool check_not_local(const struct copy *copy)
{
    const char *destination = copy->typed[copy->count];
    for (size_t i = 0; i < copy->count && !copy->options.raw; i++) {
        const char *source = copy->typed[i];

        if (s3_url_is(destination) && !s3_url_is(source) &&
            (strcmp(source, "-") == 0 || access(source, F_OK) == 0)) {
            output_file_error("this command does not upload", source,
                              "use 'larder put FILE s3://BUCKET/KEY' or 'larder put -r DIR "
                              "s3://BUCKET/PREFIX/'. If you mean a key, write it with s3:// too");
            return false;
        }

        bool from_bucket = s3_url_is(source) && !s3_url_is(copy->keys[i]);
        if (from_bucket && !s3_url_is(destination) &&
            may_be_local(copy, destination, copy->keys[i])) {
            output_file_error(
                "this command does not download to", destination,
                "use 'larder get s3://BUCKET/KEY FILE' or 'larder get -r "
                "s3://BUCKET/PREFIX/ DIR'. If you mean a key, write it with s3:// too");
            return false;
        }
    }
    return true;
}

/* Checks the two keys of a copy to a new name. As in `put`, "backups%2F" must not give an ordinary
 * object the name of a folder. */
static bool check_key_pair(const struct copy *copy)
{
    struct key from, to;
    bool raw = copy->options.raw;
    if (!arguments_key(copy->keys[0], raw, &from) || !arguments_key(copy->keys[1], raw, &to))
        return false;
    if (!arguments_is_folder(to.bytes) || arguments_is_folder(from.bytes))
        return true;

    output_file_error(
        "cannot store an object as", copy->typed[1],
        "it is a folder. Add a name, or write '/' instead of %2F to keep the object's name");
    return false;
}

/* Parses the sources and the destination, `last`. Prints an error and returns false if they are not
 * valid. */
static bool read_arguments(struct copy *copy, const char *last)
{
    bool raw = copy->options.raw;
    struct key key;
    const struct target target = {TARGET_COPY, copy->typed[copy->count], last, copy->keys[0], raw};
    if (!check_not_local(copy) || !target_check(&target))
        return false;

    copy->to_folder = arguments_is_folder(last);
    if (copy->count > 1 && (copy->recursive || !copy->to_folder)) {
        output_error("there are too many arguments; %s",
                     copy->recursive ? "-r takes two prefixes"
                                     : "with several keys, the destination must end in '/'");
        return false;
    }

    if (copy->recursive) {
        if (!arguments_folder(copy->keys[0], raw, &copy->from) ||
            !arguments_folder(last, raw, &copy->to))
            return false;
        if (!is_below(buf_text(&copy->to), &copy->from))
            return true;
        output_error("the folder '%s' cannot be copied or moved into itself ('%s')", copy->keys[0],
                     last);
        return false;
    }
    if (!copy->to_folder)
        return check_key_pair(copy) && arguments_prefix(last, raw, &copy->to);

    for (size_t i = 0; i < copy->count; i++)
        if (!arguments_key(copy->keys[i], raw, &key))
            return false;
    return arguments_prefix(last, raw, &copy->to) &&
           arguments_names_differ(copy->keys, copy->count, raw);
}

/* Refuses a new key that is the name of a folder without its slash. Returns an exit status. */
static int check_new_key(const struct copy *copy)
{
    struct key to;
    SCOPED_CLIENT *client = client_new(copy->options.master);
    if (!client || !arguments_key(copy->keys[1], false, &to))
        return EXIT_TROUBLE;

    /* `mv` is refused even if an object has the name too, because its source does not remain. */
    enum object_lookup found = target_find_folder(client, &to);
    if (found == OBJECT_FOUND && (copy->moves || !target_is_object(client, &to))) {
        target_refuse_folder(copy->typed[1]);
        return EXIT_TROUBLE;
    }

    /* Without an answer, only `cp` continues, because its source remains. */
    if (found == OBJECT_UNKNOWN && copy->moves) {
        output_file_error("could not move an object to", copy->typed[1],
                          "the master has not said whether that is a folder. See 'larder status', "
                          "and try again");
        return EXIT_FAILED;
    }
    return EXIT_OK;
}

/* Asks the store whether the names may mean other objects than the user does. Returns an exit
 * status. */
static int check_names(const struct copy *copy)
{
    const struct escaped_names sources = {.master = copy->options.master,
                                          .names = copy->typed,
                                          .count = (int)copy->count,
                                          .are_folders = copy->recursive};
    if (copy->options.raw)
        return EXIT_OK;

    int result = copy->moves ? escaped_names_check(&sources) : EXIT_OK;
    if (result != EXIT_OK || copy->recursive || copy->to_folder)
        return result;
    return check_new_key(copy);
}

static int copy_objects(void *arg, char *const *args, int count)
{
    struct copy *copy = arg;
    const struct batch_plan plan = {.options = &copy->options,
                                    .doing = copy->moves ? "moving" : "copying",
                                    .done = copy->moves ? "moved" : "copied",
                                    .unit = "keys",
                                    .moves_bytes = copy->recursive,
                                    .prefix = &copy->from,
                                    .list = copy->recursive ? NULL : list_keys,
                                    .work = copy_item,
                                    .arg = copy};

    copy->keys = args;
    copy->count = (size_t)count - 1;
    int result = EXIT_TROUBLE;
    if (read_arguments(copy, args[count - 1]))
        result = check_names(copy);
    if (result == EXIT_OK)
        result = batch_run(&plan);

    buf_free(&copy->from);
    buf_free(&copy->to);
    return result;
}

static int resolve_urls(void *arg, char *const *args, int count)
{
    struct copy *copy = arg;
    bool to_folder = copy->recursive || arguments_is_folder(args[count - 1]);
    const struct s3_url_plan plan = {.master = copy->options.master,
                                     .raw = copy->options.raw,
                                     .others = copy->recursive ? S3_URL_FOLDER : S3_URL_KEY,
                                     .last = to_folder ? S3_URL_FOLDER : S3_URL_KEY,
                                     .stores = true};
    copy->typed = args;
    if (!arguments_version(copy->version_text, count == 2 && !copy->recursive, &copy->version))
        return EXIT_TROUBLE;
    return s3_url_run(&plan, copy_objects, copy, args, count);
}

static int run(bool moves, const char *synopsis, const char *summary, int argc, char **argv)
{
    struct copy copy = {.moves = moves};
    const struct option_spec options[] = {
        BATCH_OPTIONS(copy.options),
        {"recursive", 'r', OPTION_FLAG, &copy.recursive, 0, 0, NULL, NULL,
         "work on all keys under PREFIX/"},
        VERSION_OPTION(copy.version_text, "copy this version of KEY"),
    };
    /* Only cp has the last option. */
    const struct option_program program = {moves ? "larder mv" : "larder cp", synopsis, summary,
                                           options, countof(options) - moves};
    return arguments_run(&program, argc, argv, 2, argc, resolve_urls, &copy);
}

#define OVERWRITING                                                                                \
    "An existing object is replaced without a question, unless the store refuses overwrites.\n"    \
    "'larder server' allows them by default; a separate larder-master needs --overwrite.\n"

int cp_run(int argc, char **argv)
{
    return run(false, "KEY NEW\n   or: larder cp KEY... NEW/\n   or: larder cp -r PREFIX/ NEW/",
               "Copies objects, with their stored headers and tags, within the store. A copy does\n"
               "not inherit the lock or the ACL.\n" OVERWRITING
               "Exit status: 0 everything was copied, 1 something failed, 2 usage error.\n"
               "\n"
               "Examples:\n"
               "  # Copy an object.\n"
               "  larder cp docs/report.pdf docs/draft.pdf\n"
               "  # Copy a folder to another bucket.\n"
               "  larder cp -r docs/photos/ archive/photos/",
               argc, argv);
}

int mv_run(int argc, char **argv)
{
    return run(
        true, "KEY NEW\n   or: larder mv KEY... NEW/\n   or: larder mv -r PREFIX/ NEW/",
        "Renames objects by copying them and then deleting the sources. A source that is\n"
        "replaced during the copy is not deleted. In a bucket with versioning, the sources\n"
        "remain as versions and still take up space. Locks and ACLs do not move.\n" OVERWRITING
        "Exit status: 0 everything was moved, 1 something failed, 2 usage error.\n"
        "\n"
        "Examples:\n"
        "  # Rename an object.\n"
        "  larder mv docs/draft.pdf docs/final.pdf\n"
        "  # Rename a folder.\n"
        "  larder mv -r archive/photos/ archive/pictures/",
        argc, argv);
}
