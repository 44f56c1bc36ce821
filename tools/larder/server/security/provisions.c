/* Checks and creates the buckets, and keeps the master from reporting readiness too early. */
#include "tools/larder/server/security/provisions.h"

#include <errno.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/base/options/options.h"
#include "common/format/bucket_name.h"
#include "common/format/objects/key.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/buckets/bucket_route.h"
#include "tools/larder/api/buckets/buckets.h"
#include "tools/larder/api/client.h"
#include "tools/larder/server/disks/bucket_folders.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/network/master_client.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/server/settings/value.h"
#include "tools/larder/terminal/output.h"

#define PENDING_FILE "pending"
#define SEPARATORS   ",; \t\r\n"

enum {
    TURN_MS = 1000,  /* After this time, the supervisor's other work comes first. */
    REPORT_MS = 5000 /* Shorter failures, such as during an election, are not reported. */
};

/* --- One entry of --buckets --- */

/* An *entry* is NAME or NAME:PERMISSION. The permission applies to anonymous clients, and has the
 * meaning that `mc anonymous set` gives it. */
static const struct permission {
    const char *suffix;
    bool downloads, uploads;
} permissions[] = {{"", false, false},         {":", false, false},        {":none", false, false},
                   {":private", false, false}, {":download", true, false}, {":upload", false, true},
                   {":public", true, true}};

/* Holds one character more than the longest name, so that truncation cannot make a name valid. */
enum { NAME_SIZE = KEY_BUCKET_MAX + 2 };

/* Sets `name`, and returns the permission, or NULL if that is unknown. */
static const struct permission *split(const char *entry, size_t len, char name[NAME_SIZE])
{
    const char *colon = memchr(entry, ':', len);
    size_t name_len = colon ? (size_t)(colon - entry) : len;
    (void)snprintf(name, NAME_SIZE, "%.*s", (int)name_len, entry);

    for (size_t i = 0; i < countof(permissions); i++)
        if (strlen(permissions[i].suffix) == len - name_len &&
            !memcmp(permissions[i].suffix, entry + name_len, len - name_len))
            return &permissions[i];
    return NULL;
}

/* Returns whether the entry is valid. If not, it prints an error that begins with `origin`. */
static bool initial_bucket_check(const char *origin, const char *entry, size_t len)
{
    char name[NAME_SIZE];
    const struct permission *permission = split(entry, len, name);
    const char *why = bucket_name_check(name);

    if (why)
        output_error("%s: '%s' cannot be a bucket: %s", origin, options_redact(name), why);
    else if (!permission)
        output_error("%s: the bucket %s has an unknown permission. After the colon, write none, "
                     "private, download, upload or public",
                     origin, name);
    return !why && permission;
}

/* Appends a statement that allows the actions to everyone, after a comma if it is not the first. */
static void add_statement(struct buf *out, const char *actions, const char *bucket,
                          const char *objects)
{
    buf_addf(out,
             "%s{\"Effect\":\"Allow\",\"Principal\":{\"AWS\":[\"*\"]},\"Action\":[%s],"
             "\"Resource\":[\"arn:aws:s3:::%s%s\"]}",
             buf_text(out)[out->len ? out->len - 1 : 0] == '}' ? "," : "", actions, bucket,
             objects);
}

/* Appends the bucket policy for a permission. */
static void add_policy(struct buf *out, const char *bucket, const struct permission *permission)
{
    buf_adds(out, "{\"Version\":\"2012-10-17\", \"Statement\":[\n");
    add_statement(out, "\"s3:GetBucketLocation\"", bucket, "");
    if (permission->downloads) {
        add_statement(out, "\"s3:ListBucket\"", bucket, "");
        add_statement(out, "\"s3:GetObject\"", bucket, "/*");
    }
    if (permission->uploads) {
        add_statement(out, "\"s3:ListBucketMultipartUploads\"", bucket, "");
        add_statement(out,
                      "\"s3:AbortMultipartUpload\",\"s3:DeleteObject\","
                      "\"s3:ListMultipartUploadParts\",\"s3:PutObject\"",
                      bucket, "/*");
    }
    buf_adds(out, "\n]}");
}

/* Creates a bucket together with its policy. The master changes nothing if the bucket exists (409).
 * An ordinary CreateBucket then makes sure that the
 * bucket exists and stays. */
static bool create_open(struct client *client, const char *name,
                        const struct permission *permission, bool is_retry, struct buf *why)
{
    SCOPED_BUF policy = {};
    add_policy(&policy, name, permission);
    bool ok = bucket_route_change(client, "PUT", name, "create-with-policy", &policy, why);
    int http = client_status(client);
    if (ok)
        return true;
    if (http != 409)
        return false;

    if (!buckets_make(client, name, why))
        return false;

    if (is_retry)
        output_error("warning: the bucket %s exists, but its permission is not applied, because "
                     "an earlier attempt has failed. To open the bucket, set its policy yourself",
                     name);
    return true;
}

/* Creates the bucket of a valid entry. Only a bucket that this call creates gets the permission, so
 * that neither a retry nor a restart opens anything. With `is_retry`, it prints a warning if the
 * bucket exists without the permission. On failure, it appends a message to `why`. */
static bool initial_bucket_create(struct client *client, const char *entry, size_t len,
                                  bool is_retry, struct buf *why)
{
    char name[NAME_SIZE];
    SCOPED_BUF reason = {};
    const struct permission *permission = split(entry, len, name);

    bool ok;
    if (permission && (permission->downloads || permission->uploads))
        ok = create_open(client, name, permission, is_retry, &reason);
    else
        ok = buckets_make(client, name, &reason);

    if (!ok)
        buf_addf(why, "cannot create the bucket %s%s", name, buf_text(&reason));
    return ok;
}

/* --- Before the store starts --- */

static bool parse_buckets(const char *origin, const char *list, struct buf *buckets)
{
    for (list += strspn(list, SEPARATORS); *list; list += strspn(list, SEPARATORS)) {
        size_t len = strcspn(list, SEPARATORS);
        if (!initial_bucket_check(origin, list, len))
            return false;
        buf_addf(buckets, "%.*s\n", (int)len, list);
        list += len;
    }

    return true;
}

bool provisions_check_buckets(const char *list)
{
    SCOPED_BUF buckets = {};
    return !list || parse_buckets("--buckets", list, &buckets);
}

bool provisions_choose(struct machine *machine)
{
    const char *list = setting_choice(machine, "buckets");
    bool is_option = given_find(machine->options->given, "buckets") != NULL;

    for (size_t i = 0; machine->is_new && i < machine->members->disk_count; i++) {
        const struct disk *disk = &machine->members->disks[i];
        if (disk->fd >= 0 && !bucket_folders_list(disk->path, &machine->provisions.buckets))
            return false;
    }

    if (!root_key_choose(machine))
        return false;
    return parse_buckets(is_option ? "--buckets" : "LARDER_BUCKETS", list ? list : "",
                         &machine->provisions.buckets);
}

/* A store must be able to start on a full disk, so only --setup-only depends on the file. */
bool provisions_prepare(struct machine *machine)
{
    struct provisions *provisions = &machine->provisions;
    const struct disk *home = directories_home(machine);
    SCOPED_BUF left = {};

    /* A script that runs mkdir at every start may have a bucket of this name. */
    (void)unlinkat(home->fd, PENDING_FILE, AT_REMOVEDIR);
    bool has_file = files_read(home, PENDING_FILE, &left);
    bool ok = true;
    if (!provisions->buckets.len)
        ok = parse_buckets("DIR/" PENDING_FILE, buf_text(&left), &provisions->buckets);

    provisions->has_any = has_file || provisions->buckets.len || machine->root_key.name;
    provisions->is_pending = provisions->has_any;
    if (ok && provisions->has_any) {
        bool is_written = files_write(home, PENDING_FILE, &provisions->buckets, FILE_PUBLIC);
        ok = is_written || !machine->options->setup_only;
    }

    for (size_t i = 0; ok && machine->is_new && i < machine->members->disk_count; i++)
        bucket_folders_remove(machine->members->disks[i].fd, buf_text(&provisions->buckets));
    return ok;
}

void provisions_add_options(const struct machine *machine, struct child *child)
{
    if (machine->provisions.has_any)
        child_add(child, "--unready-file=%s/" PENDING_FILE, directories_home(machine)->path);
}

/* --- While it runs --- */

/* Returns whether the master is ready apart from the provisions. With ?part, its status disregards
 * --unready-file. */
static bool accepts_writes(struct machine *machine)
{
    SCOPED_STATUS status = {};
    return store_status_take(&status, master_client_get(machine, ROUTE_STATUS "?part")) &&
           status.ready;
}

/* Creates the next buckets, for up to TURN_MS. It returns true unless a request has failed, even if
 * buckets are left for the next call. */
static bool create_buckets(struct machine *machine, struct buf *why)
{
    struct provisions *provisions = &machine->provisions;
    if (provisions->created == provisions->buckets.len)
        return true;

    uint64_t until_ms = loop_now_ms() + TURN_MS;
    struct client *client = client_new(machine->master);
    bool ok = client != NULL;
    if (!ok)
        buf_adds(why, "the master cannot be contacted");

    while (ok && provisions->created < provisions->buckets.len && loop_now_ms() < until_ms) {
        const char *line = provisions->buckets.data + provisions->created;
        size_t len = strcspn(line, "\n");
        ok = initial_bucket_create(client, line, len, provisions->is_retry, why);
        provisions->is_retry = !ok;
        if (ok)
            provisions->created += len + 1;
    }

    client_free(client);
    return ok;
}

static bool finish(struct machine *machine, struct buf *why)
{
    const struct disk *home = directories_home(machine);
    if (unlinkat(home->fd, PENDING_FILE, 0) && errno != ENOENT) {
        buf_addf(why, "cannot delete %s/" PENDING_FILE ": %s", home->path, strerror(errno));
        return false;
    }
    machine->provisions.is_pending = false;
    return true;
}

static void report_failure(struct provisions *provisions, const struct buf *why)
{
    uint64_t now_ms = loop_now_ms();
    if (!provisions->failing_since_ms)
        provisions->failing_since_ms = now_ms;
    if (provisions->has_reported || now_ms < provisions->failing_since_ms + REPORT_MS)
        return;

    provisions->has_reported = true;
    output_error("the root access key or the buckets are not ready: %s; trying again",
                 buf_text(why));
}

void provisions_apply(struct machine *machine)
{
    struct provisions *provisions = &machine->provisions;
    if (!provisions->is_pending || !accepts_writes(machine))
        return;

    SCOPED_BUF why = {};
    bool ok = true;
    if (machine->root_key.name)
        ok = root_key_store(machine, &why);
    if (ok)
        ok = create_buckets(machine, &why);
    if (ok && provisions->created >= provisions->buckets.len)
        ok = finish(machine, &why);

    if (!ok)
        report_failure(provisions, &why);
}

void provisions_free(struct machine *machine)
{
    buf_free(&machine->provisions.buckets);
    buf_free(&machine->root_key.secret);
}
