/* Implements `larder import`, which copies buckets and users from another S3 store. */
#include <errno.h>
#include <limits.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/access/secret.h"
#include "common/base/json.h"
#include "common/format/bucket_name.h"
#include "common/format/xml.h"
#include "common/http/client/http_signing.h"
#include "common/protocol/reports/account_report.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/import/bucket.h"
#include "tools/larder/import/drives.h"
#include "tools/larder/import/id_table.h"
#include "tools/larder/import/job.h"
#include "tools/larder/import/policies_only.h"
#include "tools/larder/import/users.h"
#include "tools/larder/terminal/access_key.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/local_config.h"

enum { DEFAULT_JOBS = 16 };

struct import_command {
    char *master, *endpoint, *users, *version_ids;
    struct option_list minio_data;
    bool adds_missing_users;
    struct import import;
};

static char *variable(const char *name)
{
    char *value = getenv(name);
    return value && *value ? value : NULL;
}

/*
 * Fills in the source from its URL and the AWS_ variables. Prints an error and returns false if any
 * of them is missing or invalid.
 */
static bool describe_source(struct endpoint *source, const char *url)
{
    char tls_why[HTTP_TLS_WHY_SIZE];
    const char *region = variable("AWS_REGION");
    *source = (struct endpoint){.is_source = true,
                                .access_key = variable("AWS_ACCESS_KEY_ID"),
                                .secret_key = variable("AWS_SECRET_ACCESS_KEY"),
                                .token = variable("AWS_SESSION_TOKEN"),
                                .tls.ca = variable("AWS_CA_BUNDLE")};
    (void)snprintf(source->region, sizeof source->region, "%s", region ? region : "");

    const char *why = endpoint_set_url(source, url);
    if (why)
        output_error("the source's URL is invalid: %s. Write it like http://HOST:9000, and name "
                     "any buckets as further arguments",
                     why);
    else if (!source->access_key || !source->secret_key)
        output_error(
            "the source's access key is missing. Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
    else if (source->tls.ca && !http_tls_check_files(&source->tls, "", "AWS_CA_BUNDLE", tls_why))
        output_error("%s", tls_why);
    else
        return true;
    return false;
}

static bool check_names(char *const *buckets, int count)
{
    for (int i = 0; i < count; i++)
        if (!*buckets[i] || buckets[i][strspn(buckets[i], BUCKET_NAME_LISTED)]) {
            output_error("'%s' is not the name of a bucket. Only whole buckets can be imported",
                         options_redact(buckets[i]));
            return false;
        }
    return true;
}

static void ask_for_access_key(const char *permission, const char *fault)
{
    const char *disk = local_config_disk();
    output_error("this import needs an access key of larder with the %s permission, but %s. %s "
                 "'larder key add NAME --permissions keys%s%s'%s",
                 permission, fault,
                 local_config_accounts() ? "Create one with"
                                         : "On the store's machine, create one with",
                 disk ? " --store " : "", disk ? disk : "",
                 ", and put it in LARDER_ACCESS_KEY and LARDER_SECRET_KEY");
}

/* Returns whether the account that the master has described may carry out the import, and prints an
 * error if not. It needs the admin permission. With --users (`has_users`), it also needs the keys
 * permission, for which the cluster secret can stand in if the store has access keys. */
static bool check_account(const struct account_report *account, bool has_users)
{
    bool may_import_users = account->keys || (secret_is_set() && account->has_name);
    if (account->admin && (!has_users || may_import_users))
        return true;

    const char *fault = "none is set";
    if (account->admin && !account->has_name)
        fault = "the store has no access keys, and so no users yet";
    else if (access_key_is_set())
        fault = "the one in use lacks it";
    else if (local_config_accounts())
        fault = access(local_config_accounts(), R_OK) ? "this user cannot read the store's"
                                                      : "the store has none";
    ask_for_access_key(account->admin ? "keys" : "admin", fault);
    return false;
}

/* Fills in larder's S3 endpoint, and checks that the access key may import. The URL comes from the
 * master unless `url` is given. The request is signed with the access key alone, because the S3
 * endpoint does not accept the cluster secret. */
static bool describe_larder(struct endpoint *larder, struct import *import, const char *url,
                            bool has_users)
{
    struct client *client = import->client;
    access_key_use_alone();
    *larder = (struct endpoint){.access_key = access_key_is_set() ? access_key_name() : NULL,
                                .secret_key = access_key_secret()};

    enum status st = client_request(client, "GET", ROUTE_ACCOUNT);
    http_signing_override(NULL, NULL); /* Later requests to the master may use the secret. */

    /* A refusal for lack of an access key is left to check_account(), which gives better advice. */
    int http = st ? 0 : client_status(client);
    bool lacks_access_key = !larder->access_key && (http == 401 || http == 403);
    if (http != 200 && !lacks_access_key) {
        client_explain(client, st, "start the import", NULL);
        return false;
    }

    SCOPED_JSON *json = client_json(client);
    struct account_report account;
    account_report_read(&account, json);
    bool ok = check_account(&account, has_users);
    import->encryption = account.encryption;
    url = url ? url : account.s3; /* The text belongs to `json`. */
    wire_memory_free(&account.memory);
    if (!ok)
        return false;

    if (!*url) {
        output_error("this master has no S3 endpoint. Restart it with --s3 PORT, or name another "
                     "master's with --endpoint");
        return false;
    }
    const char *why = endpoint_set_url(larder, url);
    if (why)
        output_error("larder's S3 endpoint is invalid: %s. Write it like https://HOST:PORT", why);
    return !why;
}

/* Returns the result of ListBuckets, or NULL after printing an error with the advice. */
static struct xml *list_buckets(struct remote *remote, const char *advice)
{
    struct xml *root = NULL;
    if (remote_get(remote, NULL, NULL, NULL)) {
        if (!xml_parse(&root, buf_text(&remote->body), remote->body.len) &&
            !strcmp(root->name, "ListAllMyBucketsResult")) {
            const char *token = xml_text(root, "ContinuationToken");
            if (!token || !*token)
                return root;
        }
        (void)remote_reject(remote, "its response is not a complete list of buckets");
    }

    output_error("could not list the buckets: %s. %s", remote->why, advice);
    xml_free(root);
    return NULL;
}

static const struct xml *first_bucket(const struct xml *list)
{
    return xml_child(xml_child(list, "Buckets"), "Bucket");
}

static bool has_bucket(const struct xml *list, const char *name)
{
    const struct xml *bucket = first_bucket(list);
    while (bucket && !xml_has_text(bucket, "Name", name))
        bucket = xml_next(bucket);
    return bucket != NULL;
}

struct bucket_check {
    struct import *import;
    const struct xml *listed;
};

/*
 * Counts an error if the source has not listed a bucket that is on MinIO's drives. It always
 * returns true, so that the search continues.
 */
static bool check_is_listed(void *arg, const char *name)
{
    const struct bucket_check *check = arg;
    if (!has_bucket(check->listed, name)) {
        output_error("could not import /%s/: it is on MinIO's drives, but the source's access key "
                     "cannot see it. Use MinIO's root key, or name the buckets that you want",
                     name);
        check->import->counts[COUNT_ERRORS]++;
    }
    return true;
}

/* Names the buckets that only MinIO's drives or only larder have. `listed` has the source's
 * buckets, and `own` has larder's. */
static void compare_buckets(struct import_job *job, const struct xml *listed, const struct xml *own)
{
    struct import *import = job->import;
    struct bucket_check check = {import, listed};
    if (import->drives && !drives_find_buckets(import->drives, check_is_listed, &check))
        import->counts[COUNT_ERRORS]++;

    for (const struct xml *bucket = first_bucket(own); bucket; bucket = xml_next(bucket)) {
        const char *name = xml_text(bucket, "Name");
        if (!name || has_bucket(listed, name))
            continue;
        if (import->is_policies_only)
            import_report_unchecked_policy(job, name);
        else
            buf_addf(&import->buckets,
                     "  /%s/ is only in larder, and keeps its objects and any public access\n",
                     name);
    }
}

/* Searches all of larder's buckets, which `own` lists, for an import that has left no record. */
static void examine_store(struct import_job *job, const struct xml *own)
{
    if (job->import->is_policies_only)
        return;

    for (const struct xml *bucket = first_bucket(own); bucket; bucket = xml_next(bucket))
        if (xml_text(bucket, "Name"))
            import_examine_bucket(job, xml_text(bucket, "Name"));
}

/* Imports the named buckets, or all of the source's buckets if `count` is 0. `own` lists larder's
 * buckets. Returns false if the import could not begin. */
static bool import_buckets(struct import_job *job, const struct xml *own, char *const *buckets,
                           int count)
{
    /* Refuse a destination that is not larder. The master reports its public URL, which may still
     * lead to the old store. */
    if (job->larder.endpoint.is_minio ||
        !strcmp(job->larder.endpoint.url, job->source.endpoint.url)) {
        output_error("nothing was imported, because larder's S3 endpoint %s is the source, or "
                     "another MinIO. Check the source's URL, or name larder's with --endpoint",
                     job->larder.endpoint.url);
        return false;
    }

    void (*import_one)(struct import_job *, const char *) =
        job->import->is_policies_only ? import_policy : import_bucket;
    bool are_recorded = true;
    for (int i = 0; i < count; i++)
        are_recorded &= import_consult_record(job, buckets[i]);
    if (!are_recorded)
        examine_store(job, own);

    for (int i = 0; i < count; i++)
        import_one(job, buckets[i]);
    if (count)
        return true;

    SCOPED_XML *root = list_buckets(
        &job->source, "Check that the URL is the source's S3 endpoint, and check AWS_ACCESS_KEY_ID "
                      "and AWS_SECRET_ACCESS_KEY. For a private CA, set AWS_CA_BUNDLE");
    if (!root)
        return false;
    job->import->has_read_source = true;
    job->import->is_from_minio = job->source.endpoint.is_minio;

    const struct xml *first = first_bucket(root);
    if (!first)
        output_error("warning: the source shows no buckets to this access key");

    for (const struct xml *bucket = first; bucket; bucket = xml_next(bucket)) {
        const char *name = xml_text(bucket, "Name");
        if (name && *name)
            are_recorded &= import_consult_record(job, name);
    }
    if (!are_recorded)
        examine_store(job, own);

    for (const struct xml *bucket = first; bucket; bucket = xml_next(bucket))
        import_one(job, xml_text(bucket, "Name") ? xml_text(bucket, "Name") : "");
    compare_buckets(job, root, own);
    return true;
}

static bool import_and_report(struct import_job *job, char *const *buckets, int count)
{
    const char *advice =
        "If larder's S3 endpoint has another address from here, name it with --endpoint";
    SCOPED_XML *own = list_buckets(&job->larder, advice);
    if (!own || !import_buckets(job, own, buckets, count))
        return false;
    return import_report(job->import);
}

static bool import_objects(struct import *import, const struct endpoint *source,
                           const struct endpoint *larder, char *const *buckets, int count)
{
    struct import_job job = {.import = import};
    bool ok = remote_open(&job.source, source) && remote_open(&job.larder, larder);
    if (!ok)
        output_error("could not start the import, because too many files are open");
    else
        ok = import_and_report(&job, buckets, count);

    buf_free(&job.settings);
    buf_free(&import->buckets);
    remote_close(&job.source);
    remote_close(&job.larder);
    buf_free(&import->closed_buckets);
    for (enum omission_rank rank = 0; rank < OMISSION_RANKS; rank++)
        buf_free(&import->omissions[rank]);
    return ok;
}

static bool check_options(const struct import_command *command)
{
    const struct import *import = &command->import;
    const char *other = NULL;
    if (command->users)
        other = "--users";
    else if (command->minio_data.count)
        other = "--minio-data";
    else if (command->version_ids)
        other = "--version-ids";
    else if (import->is_current_only)
        other = "--current-only";
    else if (import->deletes)
        other = "--delete";
    else if (import->copies_deleted)
        other = "--copy-deleted";
    else if (import->overwrites)
        other = "--overwrite";

    if (command->adds_missing_users && !command->users) {
        output_error("--add-missing-users needs --users");
        return false;
    }

    if (!import->is_policies_only || !other)
        return true;
    output_error("%s cannot be combined with --bucket-policies-only", other);
    return false;
}

static int run(void *arg, char *const *args, int count)
{
    struct import_command *command = arg;
    struct endpoint source, larder;

    if (!check_options(command))
        return EXIT_TROUBLE;
    if (command->users && access(command->users, R_OK)) {
        output_file_error("cannot read", command->users, strerror(errno));
        return EXIT_FAILED;
    }
    if (!describe_source(&source, args[0]) || !check_names(args + 1, count - 1))
        return EXIT_TROUBLE;

    struct client *client = client_new(command->master);
    if (!client)
        return EXIT_TROUBLE;
    client_raise_fd_limit();
    interrupt_watch();

    struct import *import = &command->import;
    import->client = client;
    import->replaces_settings |= import->overwrites_settings;
    struct users_options users = {.path = command->users,
                                  .is_dry_run = import->is_dry_run,
                                  .trusts_source_ip = import->trusts_source_ip,
                                  .adds_missing = command->adds_missing_users};

    bool ok = true;
    if (command->minio_data.count) {
        import->drives = drives_open(&command->minio_data);
        ok = import->drives != NULL;
    }
    if (ok)
        ok = describe_larder(&larder, import, command->endpoint, command->users != NULL);
    if (ok && command->users)
        ok = import_users_check(client, &users);
    if (ok && command->version_ids) {
        import->ids = id_table_new(command->version_ids);
        ok = import->ids != NULL;
    }
    if (ok)
        ok = import_objects(import, &source, &larder, args + 1, count - 1);
    if (!id_table_end(import->ids, import->has_read_source && !import_is_stopping(import)))
        ok = false;

    /* The users are imported even if some objects have failed. */
    if (command->users && import->has_read_source && !interrupt_seen()) {
        users.follows_unrecorded = import->follows_unrecorded;
        if (!import_users(client, &users, buf_text(&import->locked_buckets)))
            ok = false;
    } else if (command->users) {
        output_error("no users were imported, because the import ended early");
        ok = false;
    }

    buf_free(&import->locked_buckets);
    drives_free(import->drives);
    client_free(client);
    return output_flush() && ok ? EXIT_OK : EXIT_FAILED;
}

static const char summary[] =
    "Copies the named buckets, or all, from the S3 store at URL, which it never changes. Set\n"
    "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY to that store's access key. It copies bucket\n"
    "settings, and objects with their times, ETags, metadata, tags, locks and encryption. A "
    "bucket\n"
    "that it creates also gets the old versions and delete markers, and is closed until it has\n"
    "them. It then compares both listings, and lists what it did not carry. Run it again to\n"
    "resume, or to copy what has changed.\n"
    "For a complete move, and for objects that MinIO does not list, see larder-migration(7).\n"
    "Exit status: 0 all objects, versions and users have arrived, 1 some may not have, 2 usage "
    "error.\n\n"
    "Examples:\n"
    "  # See what an import of all buckets would do.\n"
    "  larder import --dry-run http://minio:9000\n"
    "  # Copy two buckets.\n"
    "  larder import http://minio:9000 photos invoices\n"
    "  # Copy all buckets, and also MinIO's users, groups and policies.\n"
    "  larder import --users iam-info.zip http://minio:9000";

int import_run(int argc, char **argv)
{
    struct import_command command = {.import.jobs = DEFAULT_JOBS};
    struct import *import = &command.import;
    const struct option_spec options[] = {
        MASTER_OPTION(command.master),
        {"endpoint", 0, OPTION_TEXT, &command.endpoint, 0, 0, NULL, "URL",
         "URL of larder's S3 endpoint (default: the URL that the master reports)"},
        {"users", 0, OPTION_TEXT, &command.users, 0, 0, NULL, "FILE",
         "also import the users, groups and policies in FILE, a ZIP file from 'mc admin cluster "
         "iam "
         "export'"},
        {"add-missing-users", 0, OPTION_FLAG, &command.adds_missing_users, 0, 0, NULL, NULL,
         "create missing users, groups and policies even if larder may have forgotten their "
         "removal; the import says if it needs this"},
        {"minio-data", 0, OPTION_LIST, &command.minio_data, 0, 0, NULL, "DIR,...",
         "directories of MinIO's drives, to search for objects that MinIO does not list; the "
         "import says if it needs them"},
        {"current-only", 0, OPTION_FLAG, &import->is_current_only, 0, 0, NULL, NULL,
         "copy no old versions or delete markers; a bucket that is created in this way never gets "
         "them"},
        {"version-ids", 0, OPTION_TEXT, &command.version_ids, 0, 0, NULL, "FILE",
         "replace FILE with a CSV table of each imported version's old and new ID"},
        {"dry-run", 'n', OPTION_FLAG, &import->is_dry_run, 0, 0, NULL, NULL,
         "print what would be done, and change nothing"},
        {"overwrite", 0, OPTION_FLAG, &import->overwrites, 0, 0, NULL, NULL,
         "also replace objects that were changed or deleted in larder"},
        {"copy-deleted", 0, OPTION_FLAG, &import->copies_deleted, 0, 0, NULL, NULL,
         "also copy objects and buckets that were, or may have been, deleted in larder"},
        {"replace-settings", 0, OPTION_FLAG, &import->replaces_settings, 0, 0, NULL, NULL,
         "also copy changes to bucket settings, except to those that were changed in larder"},
        {"overwrite-settings", 0, OPTION_FLAG, &import->overwrites_settings, 0, 0, NULL, NULL,
         "like --replace-settings, but also undo the changes that were made in larder"},
        {"bucket-policies-only", 0, OPTION_FLAG, &import->is_policies_only, 0, 0, NULL, NULL,
         "only copy the bucket policies; change no object, and create no bucket"},
        {"delete", 0, OPTION_FLAG, &import->deletes, 0, 0, NULL, NULL,
         "delete imported objects, and destroy unlocked versions, that the source no longer has"},
        {"leave-locked-versions", 0, OPTION_FLAG, &import->leaves_locked, 0, 0, NULL, NULL,
         "accept that locked versions which are not copied remain only at the source"},
        {"ignore-etags", 0, OPTION_FLAG, &import->ignores_etags, 0, 0, NULL, NULL,
         "do not verify the bytes against the source's ETags"},
        {"trust-source-ip", 0, OPTION_FLAG, &import->trusts_source_ip, 0, 0, NULL, NULL,
         "import policies that test aws:SourceIp; first make sure that larder sees the clients' "
         "real addresses"},
        {"jobs", 0, OPTION_UNSIGNED, &import->jobs, 1, 256, NULL, "N",
         "objects to copy at a time (default: 16)"},
    };

    const struct option_program program = {"larder import", "URL [BUCKET]...", summary, options,
                                           countof(options)};
    return arguments_run(&program, argc, argv, 1, INT_MAX, run, &command);
}
