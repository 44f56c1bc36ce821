/*
 * Implements `larder put` and `larder sync`, which store standard input, files or a directory as
 * objects. `sync` is like `put -r`, but skips files that the store already has.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tools/larder/api/batch.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/known_md5.h"
#include "tools/larder/api/readable_objects.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/api/upload.h"
#include "tools/larder/commands/objects/target.h"
#include "tools/larder/files/media_type.h"
#include "tools/larder/files/tree.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"

struct put {
    struct batch_options options;
    char *type;
    bool with_md5, recursive, syncs, dry_run, reads_all;
    const char *target; /* The key or the folder, as it was typed. */
    char *const *paths; /* The files to store, or a single directory. */
    size_t count;
    struct buf prefix;
    struct batch *batch;
    struct readable_objects stored; /* Only the listing thread of a sync uses this. */
};

static const char *type_of(const struct put *put, const struct key *key, const char *file)
{
    const char *type = put->type ? put->type : media_type(key->bytes);
    return type ? type : media_type(file);
}

/* --- Storing one object --- */

/* A folder's *marker* is an empty object whose key ends in '/'. This function is called if that key
 * exists already. It returns true if the existing object is empty too, and otherwise prints an
 * error. */
static bool check_existing_marker(struct client *client, const struct key *key)
{
    struct listed_object object;
    enum status st;
    if (object_list_find(client, key, &object, &st) == OBJECT_FOUND && !object.size)
        return true;

    output_file_error("did not replace", key->bytes,
                      "the input is empty, and that object may have data. Rename it with 'larder "
                      "mv', or delete it with 'larder rm'");
    return false;
}

/* Returns whether the master has refused a stream because it was empty. */
static bool was_empty(const struct upload *upload, struct client *client)
{
    return upload->length < 0 && !upload->sent && client_status(client) == 411;
}

/*
 * Uploads the file, and returns whether it was stored. It prints an error on failure, unless
 * was_empty() is true. A negative `upload->length` means a stream, which cannot be sent twice.
 */
static bool send_one(const struct put *put, struct upload *upload, struct client *client,
                     const struct key *key)
{
    /* Refuse an empty file, which often comes from a failed program, unless it marks a folder. */
    if (upload->length == 0 && !arguments_is_folder(key->bytes)) {
        output_file_error("could not store", upload->file,
                          "it is empty; to store an empty file, use 'larder put FILE PREFIX/'");
        return false;
    }
    upload->only_creates = upload->length == 0;

    uint64_t total = upload->length > 0 ? (uint64_t)upload->length : 0;
    struct progress_share share = {.progress = progress_new_bytes("computing the MD5", total)};
    bool ok = true;
    if (put->with_md5)
        ok = upload_digest(upload, &share);
    progress_free(share.progress);
    if (!ok)
        return false;

    /* Send directly to the leader, because standard input cannot be sent again after a redirect. */
    client_find_leader(client);
    bool interactive = isatty(upload->fd);
    if (interactive)
        output_error(
            "reading the object from the keyboard; press Ctrl-D to finish or Ctrl-C to cancel.\n"
            "To store a file, use 'larder put KEY FILE' or 'larder put FILE PREFIX/'.");
    share = (struct progress_share){.progress =
                                        interactive ? NULL : progress_new_bytes("storing", total)};

    enum status st;
    unsigned tries = 0;
    do /* Retry if the key has just moved to another shard. */
        st = upload_send(upload, client, key, type_of(put, key, upload->file), &share);
    while (!st && client_status(client) == 307 && upload->length >= 0 &&
           client_should_retry(client, st, &tries));
    progress_free(share.progress);

    if (!st && upload->only_creates && client_status(client) == 412)
        return check_existing_marker(client, key);
    ok = !st && client_status(client) == 201;
    if (!ok && !upload->failed && !was_empty(upload, client))
        client_explain(client, st, "put", key);
    return ok;
}

/* Points out that `larder put FILE KEY` has its arguments in the wrong order. They are not swapped
 * automatically, because a mistyped file name would then overwrite some other object. */
static void suggest_order(const char *first, const char *second)
{
    struct stat info;
    bool is_input = strcmp(first, "-") == 0;
    if (access(second, F_OK) == 0 || errno != ENOENT || (!is_input && stat(first, &info) != 0))
        return;

    if (target_is_url(second))
        output_error("a key is not a URL. Use 'larder put BUCKET/NAME FILE', and give the store's "
                     "address with --master");
    else if (is_input)
        output_error("the key comes first: to store standard input, run 'larder put %s'", second);
    else if (S_ISDIR(info.st_mode))
        output_error("to store a directory, run 'larder put -r %s %s/'", first, second);
    else if (*second && !strchr(second + 1, '/'))
        output_error("to store the file in the bucket %s, run 'larder put %s %s/'. Otherwise the "
                     "key comes before the file, as in 'larder put BUCKET/NAME %s'",
                     second, first, second, first);
    else
        output_error("the key comes before the file: run 'larder put %s %s'. To store the file "
                     "under its own name in a folder, end the folder's name with '/'",
                     second, first);
}

/* Refuses to store data under the name of a folder, where S3 clients would not see it, and where
 * the next such command would replace it. */
static bool check_not_folder(const struct put *put, const struct key *key, struct upload *upload)
{
    if (put->options.raw || !arguments_is_folder(key->bytes))
        return true;
    if (target_is_url(key->bytes + 1)) /* It names a web page, and has had its warning. */
        return true;
    if (upload_expect_empty(upload))
        return true;

    output_file_error("cannot store an object as", put->target,
                      "it is a folder. Add a name, or put the file first, as in 'larder put FILE "
                      "PREFIX/'. Add --raw if you want a key that ends in '/'");
    target_explain_raw(put->target);
    return false;
}

/* Stores an open file, and returns the exit status. */
static int put_opened(const struct put *put, struct upload *upload, struct client *client,
                      const struct key *key)
{
    if (!check_not_folder(put, key, upload))
        return EXIT_TROUBLE;

    /* If the master cannot list, as while a shard is down, the upload may still succeed. */
    bool may_lack_slash = !put->options.raw && !arguments_is_folder(key->bytes);
    if (may_lack_slash && target_find_folder(client, key) == OBJECT_FOUND &&
        !target_is_object(client, key)) {
        target_refuse_folder(put->target);
        return EXIT_TROUBLE;
    }

    bool is_stored = send_one(put, upload, client, key);

    /* With --raw, only sending a stream shows that it is empty, and thus a folder's marker. */
    bool may_be_marker = was_empty(upload, client) && arguments_is_folder(key->bytes);
    if (may_be_marker && upload_expect_empty(upload))
        is_stored = send_one(put, upload, client, key);

    if (!is_stored) {
        if (was_empty(upload, client))
            output_file_error("could not store", upload->file,
                              "it was empty. To store a file, run 'larder put KEY FILE'. For an "
                              "empty file, use 'larder put FILE PREFIX/'");
        return EXIT_FAILED;
    }
    return EXIT_OK;
}

/* Stores one object and returns the exit status. The client is created first, so that an invalid
 * master URL is reported before any of the file is read. */
static int put_one(void *arg, char *const *args, int count)
{
    const struct put *put = arg;
    const char *file = count == 2 ? args[1] : "-";
    const struct target target = {TARGET_PUT_KEY, put->target, args[0], file, put->options.raw};
    struct key key;
    if (!arguments_key(args[0], put->options.raw, &key))
        return EXIT_TROUBLE;
    SCOPED_CLIENT *client = client_new(put->options.master);
    if (!client)
        return EXIT_TROUBLE;

    struct upload upload;
    int result = EXIT_FAILED;
    if (upload_open(&upload, AT_FDCWD, strcmp(file, "-") == 0 ? NULL : file, 0))
        result = target_check(&target) ? put_opened(put, &upload, client, &key) : EXIT_TROUBLE;
    else if (upload.fd < 0)
        suggest_order(args[0], file);
    upload_close(&upload);
    return result;
}

/* --- Storing several files --- */

/* Returns why something other than a regular file is not stored under its own name. */
static const char *describe_special(mode_t mode)
{
    if (S_ISDIR(mode))
        return "it is a directory; use 'larder put -r DIR PREFIX/'";
    if (S_ISLNK(mode))
        return "it is a symbolic link, which is followed only if you name it in 'larder put'";
    if (S_ISSOCK(mode))
        return "it is a socket";
    return "it is a pipe or a device, which only 'larder put KEY FILE' reads";
}

/* Gives a file's item the MD5 of its object, if that object is readable and has the file's size. */
static void add_stored_md5(struct put *put, struct listed_object *item)
{
    const struct listed_object *stored = readable_objects_find(&put->stored, &item->key);
    if (stored && stored->size == item->size && !stored->encrypted_size)
        memcpy(item->md5, stored->md5, sizeof item->md5);
}

static bool add_file(void *arg, const struct tree_entry *entry)
{
    struct put *put = arg;
    mode_t mode = entry->stat.st_mode;
    if (entry->error && strcmp(entry->path, "-") == 0)
        return batch_omit(put->batch, BATCH_FAILED, "standard input",
                          "it has no name; use 'larder put PREFIX/NAME'");
    if (entry->error)
        return batch_omit(put->batch, BATCH_FAILED, entry->path, strerror(entry->error));
    if (S_ISLNK(mode) && known_md5_is_entry(entry->path))
        return true; /* A sync of the home directory would report thousands of these links. */
    if (!S_ISREG(mode))
        return batch_omit(put->batch, put->recursive ? BATCH_SKIPPED : BATCH_FAILED, entry->path,
                          describe_special(mode));

    struct listed_object object = {.size = (uint64_t)entry->stat.st_size};
    const char *why = arguments_join(&put->prefix, entry->relative, &object.key);
    if (why)
        return batch_omit(put->batch, BATCH_FAILED, entry->path, why);

    if (put->syncs && !batch_is_counting(put->batch))
        add_stored_md5(put, &object);
    return batch_add(put->batch, &object, entry->path);
}

static void list_files(void *arg, struct batch *batch)
{
    struct put *put = arg;
    put->batch = batch;
    if (put->recursive) {
        put->stored = (struct readable_objects){
            .list = {.client = batch_client(batch), .prefix = &put->prefix}};
        tree_walk(put->paths[0], add_file, put);
        readable_objects_free(&put->stored);
        return;
    }

    for (size_t i = 0; i < put->count; i++) {
        struct tree_entry entry = {.path = put->paths[i], .relative = tree_name(put->paths[i])};
        entry.error = stat(entry.path, &entry.stat) == 0 ? 0 : errno;
        if (!add_file(put, &entry))
            break;
    }
}

/* Returns BATCH_SAME if the file has this MD5, and BATCH_DONE if it has another. */
static enum batch_result compare_md5(const struct put *put, struct upload *upload, const char *md5)
{
    if (!put->reads_all && known_md5_matches(upload, md5))
        return BATCH_SAME;

    if (!known_md5_compute(upload))
        return BATCH_FAILED;
    return strcmp(upload->md5, md5) == 0 ? BATCH_SAME : BATCH_DONE;
}

/* Compares a file with its object. Returns BATCH_SAME if they match, and BATCH_DONE if the file has
 * to be stored, in which case an encrypted object stays encrypted. If the index has no MD5 of a
 * plain object, a file of the same size matches if it is older than the object. */
static enum batch_result compare(const struct put *put, struct batch_job *job,
                                 struct upload *upload)
{
    struct listed_object stored;
    enum object_lookup found;
    enum status st;
    unsigned tries = 0;
    do
        found = object_list_find(job->client, &job->object->key, &stored, &st);
    while (client_should_retry(job->client, st, &tries));
    if (found == OBJECT_UNKNOWN)
        return batch_explain(job, st, "look up", &job->object->key);

    /* Even an unchanged file would seem to differ, and replace the object with plain text. */
    if (found == OBJECT_FOUND && stored.encrypted_size)
        return batch_fail(job, "compare", status_text(ST_NEEDS_KEY));
    upload->is_encrypted = found == OBJECT_FOUND && object_has_store_key(&stored);
    if (found == OBJECT_ABSENT || stored.size != (uint64_t)upload->length)
        return BATCH_DONE;

    /* An encrypted multipart object never gets an MD5, unless it is uploaded again in one piece. */
    if (!stored.md5[0] && upload->is_encrypted)
        return BATCH_DONE;
    if (!stored.md5[0])
        return upload->modified_ms < stored.time_ms ? BATCH_SAME : BATCH_DONE;
    return compare_md5(put, upload, stored.md5);
}

/* Returns BATCH_SAME if the store has a readable object with the file's content, and BATCH_DONE if
 * the file has to be stored. The listing may be hours old, so it never causes an upload. */
static enum batch_result check_stored(const struct put *put, struct batch_job *job,
                                      struct upload *upload)
{
    const struct listed_object *listed = job->object;
    enum batch_result result = BATCH_DONE;
    if (listed->md5[0] && listed->size == (uint64_t)upload->length)
        result = compare_md5(put, upload, listed->md5);
    if (result != BATCH_DONE)
        return result;

    result = compare(put, job, upload);
    if (result == BATCH_SAME)
        result = batch_check_readable(job, &listed->key);
    return result;
}

/* Called if a PUT was refused because the key already has the same content. Returns BATCH_SAME if
 * the object also has the type given with --type. Otherwise it reports a failure. */
static enum batch_result compare_type(struct batch_job *job, const char *wanted)
{
    enum status st = client_key_request(job->client, "HEAD", &job->object->key, "?relay");
    if (st || client_status(job->client) != 200)
        return batch_explain(job, st, "read the headers of", &job->object->key);

    const char *type = client_header(job->client, "Content-Type");
    if (type && strcmp(type, wanted) == 0)
        return BATCH_SAME;
    return batch_fail(job, "store",
                      "it exists with the same content but a different type, and this master runs "
                      "without --overwrite. Delete it with 'larder rm', and run the command again");
}

/*
 * Uploads one file of the batch. Returns BATCH_SAME if the master refuses to overwrite an object
 * that already has this content.
 */
static enum batch_result store(const struct put *put, struct batch_job *job, struct upload *upload)
{
    const struct key *key = &job->object->key;
    enum status st;
    unsigned tries = 0;
    if (put->syncs && !known_md5_compute(upload))
        return BATCH_FAILED;
    if (put->with_md5 && !upload_digest(upload, NULL))
        return BATCH_FAILED;

    do {
        if (tries || upload->length < 0)
            client_find_leader(job->client);
        st = upload_send(upload, job->client, key, type_of(put, key, ""), &job->share);
    } while (upload->length >= 0 && client_should_retry(job->client, st, &tries));

    if (!st && client_status(job->client) == 201)
        return BATCH_DONE;

    if (upload->failed || !upload_digest(upload, NULL))
        return BATCH_FAILED;
    enum batch_result result = batch_not_stored(job, st, key, upload->md5);
    if (result == BATCH_SAME && put->type && *put->type)
        result = compare_type(job, put->type);
    return result;
}

/* Stores one file. O_NONBLOCK and O_NOFOLLOW guard against a pipe or a symbolic link that has
 * replaced the file since it was listed. */
static enum batch_result put_item(void *arg, struct batch_job *job)
{
    const struct put *put = arg;
    struct upload upload;
    enum batch_result result = BATCH_DONE;
    if (!upload_open(&upload, AT_FDCWD, job->path, O_NONBLOCK | (put->recursive ? O_NOFOLLOW : 0)))
        result = BATCH_FAILED;
    else if (!upload.is_regular)
        result = batch_fail(job, "store", "it is no longer a regular file");
    else if (put->syncs)
        result = check_stored(put, job, &upload);

    if (result == BATCH_DONE && !put->dry_run)
        result = store(put, job, &upload);
    if (result == BATCH_DONE && put->syncs)
        batch_print(job);

    upload_close(&upload);
    return result;
}

/* Points out that `PREFIX/ DIR` is the wrong order. */
static void suggest_directory_first(const struct put *put)
{
    struct stat info;
    if (access(put->paths[0], F_OK) == 0 || errno != ENOENT)
        return;

    if (stat(put->target, &info) == 0 && S_ISDIR(info.st_mode))
        output_error("the local directory comes first, as in 'larder %s DIR PREFIX/'. To download "
                     "a folder, use 'larder get -r PREFIX/ DIR'",
                     put->syncs ? "sync" : "put -r");
}

static int put_many(void *arg, char *const *args, int count)
{
    struct put *put = arg;
    const struct batch_plan plan = {.options = &put->options,
                                    .doing = put->syncs ? "syncing" : "storing",
                                    .done = put->dry_run ? "would be stored" : "stored",
                                    .unit = "files",
                                    .moves_bytes = true,
                                    .list = list_files,
                                    .work = put_item,
                                    .arg = put};

    put->paths = args;
    put->count = (size_t)count - 1;
    const struct target target = {put->syncs ? TARGET_SYNC : TARGET_PUT_FOLDER, put->target,
                                  args[count - 1], args[0], put->options.raw};
    bool ok = target_check(&target) &&
              arguments_folder(args[count - 1], put->options.raw, &put->prefix) &&
              arguments_names_differ(args, put->count, true);
    int result = ok ? batch_run(&plan) : EXIT_TROUBLE;
    if (result != EXIT_OK && put->recursive)
        suggest_directory_first(put);

    known_md5_prune();
    buf_free(&put->prefix);
    return result;
}

/* --- The commands --- */

static const char use_get_or_cp[] =
    "use 'larder get' to download, or 'larder cp' to copy within the store";

static int put_in_folder(void *arg, char *const *args, int count)
{
    struct put *put = arg;
    const struct s3_url_plan plan = {
        .master = put->options.master,
        .raw = put->options.raw,
        .others = S3_URL_PATH,
        .last = S3_URL_FOLDER,
        .stores = !put->dry_run,
        .advice = put->recursive ? "use 'larder get -r PREFIX/ DIR' to download new and changed "
                                   "objects, or 'larder cp -r' to copy within the store"
                                 : use_get_or_cp};
    put->target = args[count - 1];
    return s3_url_run(&plan, put_many, arg, args, count);
}

static int put_as_key(struct put *put, char *const *args, int count)
{
    const struct s3_url_plan plan = {.master = put->options.master,
                                     .raw = put->options.raw,
                                     .others = S3_URL_KEY,
                                     .last = count == 2 ? S3_URL_PATH : S3_URL_KEY,
                                     .stores = true,
                                     .advice = use_get_or_cp};
    put->target = args[0];
    return s3_url_run(&plan, put_one, put, args, count);
}

/* Checks the value of --type. A newline in it would start another header. */
static bool check_type(const char *type)
{
    for (; type && *type; type++)
        if ((unsigned char)*type < ' ' || *type == 0x7f) {
            output_error("put: --type must not contain control characters");
            return false;
        }
    return true;
}

/* Chooses the form of `put`. If the last of several arguments ends in '/', the form is `FILE...
 * PREFIX/`. It cannot be `KEY FILE`, because a file name never ends in '/'. A URL is
 * always the destination, so `FILE s3://BUCKET/KEY` works too. */
static int put_objects(void *arg, char *const *args, int count)
{
    struct put *put = arg;
    if (!check_type(put->type) ||
        (put->recursive && !arguments_check_count("larder put", count, 2, 2)))
        return EXIT_TROUBLE;

    char *last = args[count - 1];
    bool to_url = count > 1 && !put->options.raw && s3_url_is_remote(last);
    bool to_folder = put->recursive || (count > 1 && arguments_is_folder(last)) ||
                     (to_url && s3_url_is_folder(last));
    if (to_folder)
        return put_in_folder(put, args, count);
    if (count == 2 && to_url)
        return put_as_key(put, (char *[]){last, args[0]}, count);
    if (count <= 2)
        return put_as_key(put, args, count);
    output_error("put: there are too many arguments; with several files, PREFIX/ must come last, "
                 "and end in '/'");
    return EXIT_TROUBLE;
}

int put_run(int argc, char **argv)
{
    struct put put = {.with_md5 = true};
    const struct option_spec options[] = {
        BATCH_OPTIONS(put.options),
        {"recursive", 'r', OPTION_FLAG, &put.recursive, 0, 0, NULL, NULL,
         "store all files under DIR, including subdirectories"},
        {"type", 't', OPTION_TEXT, &put.type, 0, 0, NULL, "TYPE",
         "Content-Type to store (default: from the extension)"},
        {"md5", 0, OPTION_FLAG, &put.with_md5, 0, 0, NULL, NULL,
         "read each file twice, to send its MD5; --no-md5 skips that (default: on)"},
    };

    const struct option_program program = {
        "larder put",
        "KEY [FILE|-]\n   or: larder put FILE s3://BUCKET/KEY\n   or: larder put FILE... PREFIX/\n "
        "  or: larder put -r DIR PREFIX/",
        "Stores FILE, or standard input, as the object KEY. If the last argument ends in '/',\n"
        "stores each FILE under its own name in that folder.\n"
        "With -r, symbolic links and special files are skipped with a message.\n"
        "An existing object is replaced without a question, unless the store refuses overwrites.\n"
        "'larder server' allows them by default; a separate larder-master needs --overwrite.\n"
        "Exit status: 0 success, 1 something failed, 2 usage error.\n"
        "\n"
        "Examples:\n"
        "  # Store a file as the object docs/report.pdf.\n"
        "  larder put docs/report.pdf report.pdf\n"
        "  # Store a directory with its subdirectories.\n"
        "  larder put -r photos docs/photos/\n"
        "  # Store the output of a program.\n"
        "  tar -cz photos | larder put docs/photos.tar.gz",
        options, countof(options)};
    return arguments_run(&program, argc, argv, 1, argc, put_objects, &put);
}

int sync_run(int argc, char **argv)
{
    struct put put = {.with_md5 = true, .recursive = true, .syncs = true};
    const struct option_spec options[] = {
        BATCH_OPTIONS(put.options),
        {"dry-run", 'n', OPTION_FLAG, &put.dry_run, 0, 0, NULL, NULL, "only print the keys"},
        READ_ALL_OPTION(put.reads_all),
    };

    const struct option_program program = {
        "larder sync", "DIR PREFIX/",
        "Stores the files under DIR that are missing from PREFIX/ or differ in size or MD5, and\n"
        "prints their keys. Nothing is deleted.\n"
        "Symbolic links and special files are skipped with a message, which is not a failure.\n"
        "An object that is encrypted with a client's key is kept, and counts as a failure.\n"
        "A changed file replaces its object, unless the store refuses overwrites. 'larder server'\n"
        "allows them by default; a separate larder-master needs --overwrite.\n"
        "Exit status: 0 all regular files are in the store, 1 something failed, 2 usage error.\n"
        "\n"
        "Examples:\n"
        "  # See which files are new or have changed.\n"
        "  larder sync --dry-run photos docs/photos/\n"
        "  # Store those files.\n"
        "  larder sync photos docs/photos/",
        options, countof(options)};
    return arguments_run(&program, argc, argv, 2, 2, put_in_folder, &put);
}
