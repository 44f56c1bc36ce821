/*
 * Handles ROUTE_ACCOUNTS; see larder-api(7) and larder-protocol(7), 'Master requests'. A GET lists
 * the accounts or, with ?revision, describes the stored ones, or exports them (?export), or lists
 * the lasting links (?links). A POST changes one account, group (?group) or link (?links), merges a
 * file (?merge), imports an export (?import), rotates all accounts (?rotate) or discards all
 * accounts (?discard). For ?access, see access_route.h, and for ?key-ring, key_ring_route.h.
 *
 * Secret keys cross the network in these requests. They therefore need TLS or loopback, unless the
 * client has the cluster secret and encrypts the bodies with it (?sealed).
 */
#include <stdio.h>
#include <stdlib.h>

#include "common/access/accounts/account_merge.h"
#include "common/access/accounts/account_request.h"
#include "common/access/accounts/account_slips.h"
#include "common/access/accounts/account_table.h"
#include "common/access/accounts/link_entry.h"
#include "common/access/accounts/revision_line.h"
#include "common/access/secret.h"
#include "common/access/secret_cipher.h"
#include "common/access/web_session.h"
#include "common/base/alloc.h"
#include "common/base/json_writer.h"
#include "common/base/log.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"
#include "common/http/server/http_request.h"
#include "common/http/server/http_text.h"
#include "common/protocol/key_ring_report.h"
#include "common/protocol/reports/access_report.h"
#include "master/accounts/accounts.h"
#include "master/accounts/edits.h"
#include "master/accounts/exports.h"
#include "master/accounts/links.h"
#include "master/accounts/rotation.h"
#include "master/admin/access_route.h"
#include "master/admin/admin.h"
#include "master/admin/key_ring_route.h"
#include "master/admin/link_check.h"
#include "master/buckets/access_settings.h"
#include "master/buckets/policy.h"
#include "master/buckets/stored_key_ring.h"
#include "master/config.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/http/key_era.h"
#include "master/http/request_log.h"
#include "master/objects/accounts_change.h"

enum { BODY_MAX = 2 * 1024 * 1024 }; /* Enough for an encrypted credentials file of any size. */

static bool is_encrypted(const struct http_request *req)
{
    return http_request_has(req, "sealed");
}

/* Returns false if it has refused the request. */
static bool check_privacy(struct http_request *req)
{
    bool is_private = is_encrypted(req) ? secret_is_set() : http_request_is_private(req);
    if (!is_private)
        http_reply_status(req, ST_DENIED,
                          is_encrypted(req)
                              ? "this master has no cluster secret; give it --secret FILE"
                              : "access keys can be managed only over TLS or loopback, "
                                "or with the cluster secret");
    return is_private;
}

static void respond(struct http_request *req, const struct buf *text)
{
    SCOPED_BUF encrypted = {};
    http_reply_header(req, "Cache-Control", "no-store");
    if (!is_encrypted(req))
        http_text_reply(req, 200, HTTP_TEXT_JSON, text);
    else if (secret_encrypt(&encrypted, ACCOUNTS_RESPONSE, text))
        http_reply(req, 200, encrypted.data, encrypted.len);
    else
        http_reply_status(req, ST_INTERNAL, NULL);
}

/* Adds the members of an account, without its secret key, to an open JSON object. This function,
 * like the others that describe stored entries, returns false if a stored line is invalid. */
[[nodiscard]] static bool add_account(struct buf *out, const char *name, const char *line)
{
    SCOPED_ACCOUNT_TEXT account = {};
    SCOPED_BUF why = {};
    if (!account_request_read_line(&account, line, &why))
        return false;

    json_put_text(out, "access_key", name);
    account_text_mark_permissions(&account);
    account_text_add_json(out, &account);
    return true;
}

/* Adds the members that say which parts of a policy have no effect. Returns false, and appends the
 * reason to `why`, if it has none at all. */
static bool add_check(struct buf *out, const struct account_text *policy, struct buf *why)
{
    SCOPED_BUF ignored = {};
    bool ok = accounts_check_policy(policy->details[DETAIL_DOCUMENT],
                                    policy->details[DETAIL_DIALECT], &ignored, why);
    if (ok && ignored.len)
        json_put_text(out, "ignored", ignored.data);
    return ok;
}

[[nodiscard]] static bool add_policy(struct buf *out, const struct account_table *table,
                                     const char *entry)
{
    SCOPED_ACCOUNT_TEXT policy = {};
    SCOPED_BUF why = {};
    if (account_request_find(table, entry, &policy))
        return false;

    json_put_text(out, "policy", policy_entry_name(entry));
    json_put_text(out, "document", policy.details[DETAIL_DOCUMENT]);
    if (policy.details[DETAIL_DIALECT])
        json_put_text(out, "dialect", policy.details[DETAIL_DIALECT]);
    json_put_bool(out, "builtin", !account_table_line(table, entry));
    if (web_session_grants_to_subject(policy_entry_name(entry)))
        json_put_bool(out, "has_subject", true);

    if (!add_check(out, &policy, &why))
        json_put_text(out, "error", buf_text(&why));
    return true;
}

/* Adds the list of all groups, or only of the group `only` if that is not NULL. */
[[nodiscard]] static bool add_groups(struct buf *out, const struct account_table *table,
                                     const char *only)
{
    struct group_list list;
    bool is_valid = account_groups_list(table, &list);
    if (only) {
        list.groups = group_list_find(&list, only);
        list.count = list.groups != NULL;
    }

    if (is_valid)
        group_list_add(out, &list);
    wire_memory_free(&list.memory);
    return is_valid;
}

/* --- GET --- */

[[nodiscard]] static bool add_policies(const struct account_table *table, struct buf *out)
{
    char name[POLICY_ENTRY_SIZE];
    json_open_array(out, "policies");

    /* Groups and the sign-in secret also have the names of policy entries, and are left out. */
    for (const struct account_entry *entry = table->first; entry; entry = entry->next) {
        if (!entry->line || !policy_entry_name(entry->name) || group_entry_name(entry->name) ||
            !strcmp(entry->name, WEB_SECRET_ENTRY))
            continue;
        json_open_object(out, NULL);
        if (!add_policy(out, table, entry->name))
            return false;
        json_close_object(out);
    }

    /* A stored policy hides the built-in policy of the same name. */
    for (const struct builtin_policy *policy = builtin_policies; policy->name; policy++) {
        (void)snprintf(name, sizeof name, POLICY_ENTRY "%s", policy->name);
        if (account_table_line(table, name))
            continue;
        json_open_object(out, NULL);
        if (!add_policy(out, table, name))
            return false;
        json_close_object(out);
    }
    json_close_array(out);
    return true;
}

/* Adds the entry names of the removed access keys, policies and groups that the table remembers,
 * and whether it may have forgotten others. */
static void add_removed(const struct account_table *table, struct buf *out)
{
    json_open_array(out, "removed");
    for (const struct account_entry *entry = table->first; entry; entry = entry->next) {
        const char *name = group_entry_name(entry->name);
        if (!name)
            name = policy_entry_name(entry->name);

        /* The check of the name leaves out revoked secret keys and the sign-in secret. */
        if (!entry->line && !account_text_check_name(name ? name : entry->name))
            json_put_text(out, NULL, entry->name);
    }
    json_close_array(out);

    json_put_bool(out, "knows_all_removals", !table->horizon);
}

/*
 * Adds the access keys, policies and groups, after merging this master's credentials file into
 * `table`. An access key from a separate file is in force, but is not stored.
 */
static enum status add_list(const struct master *master, struct account_table *table,
                            struct buf *out)
{
    bool is_separate = master->config->credentials_role == SOURCE_SEPARATE;
    enum status st = accounts_merge_file(master, table);
    if (st)
        return st;

    json_open_array(out, "accounts");
    for (const struct account_entry *entry = table->first; entry; entry = entry->next) {
        if (!entry->line || policy_entry_name(entry->name) || link_entry_name(entry->name))
            continue;
        json_open_object(out, NULL);
        if (!add_account(out, entry->name, entry->line))
            return ST_CORRUPT;
        json_put_bool(out, "stored", !is_separate || !entry->in_file);
        json_close_object(out);
    }
    json_close_array(out);

    add_removed(table, out);
    if (!add_policies(table, out) || !add_groups(out, table, NULL))
        return ST_CORRUPT;
    return ST_OK;
}

/* The response has the secret keys, so only the cluster secret may open it. */
static void show_export(const struct master *master, struct http_request *req)
{
    SCOPED_BUF text = {}, out = {};
    if (!is_encrypted(req)) {
        http_reply_status(req, ST_DENIED,
                          "an export needs the cluster secret; use 'larder key export'");
        return;
    }

    const char *why = accounts_export(master, &text, NULL);
    if (why) {
        http_reply_status(req, ST_LAGGING, why);
        return;
    }

    log_event(LOG_INFO, "master", "request=%s peer=%s event=accounts-exported",
              http_request_id(req), http_request_peer(req));
    json_begin(&out);
    json_put_text(&out, EXPORT_MEMBER, buf_text(&text));
    json_close_object(&out);
    respond(req, &out);
}

static void add_expiry_of_creators(struct credentials *credentials, struct link_list *list)
{
    for (size_t i = 0; credentials && i < list->count; i++) {
        struct account *creator;
        if (credentials_find(credentials, list->links[i].creator, &creator))
            list->links[i].creator_expires_ms = account_expires_ms(creator);
        account_release(creator);
    }
}

static void show_links(const struct master *master, struct http_request *req)
{
    struct stored_accounts stored = {};
    struct link_list list = {};
    SCOPED_BUF out = {};

    const char *why = accounts_read_stored(master, &stored);
    enum status st = why ? ST_LAGGING : accounts_remove_ended_links(master, &stored.table);
    if (!st && !links_list(&stored.table, &list))
        st = ST_CORRUPT;

    if (st) {
        http_reply_status(req, st, st == ST_CORRUPT ? ACCOUNTS_INVALID : why);
    } else {
        add_expiry_of_creators(master->credentials, &list);
        link_list_write(&out, &list);
        respond(req, &out);
    }
    wire_memory_free(&list.memory);
    account_table_free(&stored.table);
}

void accounts_show(struct worker *worker, struct http_request *req)
{
    const struct master *master = worker->master;
    if (http_request_has(req, KEY_RING_QUERY)) {
        key_ring_route_show(worker, req, respond);
        return;
    }

    bool lists = !http_request_has(req, "revision");
    if (lists && !check_privacy(req))
        return;
    if (lists && http_request_has(req, "export")) {
        show_export(master, req);
        return;
    }
    if (lists && http_request_has(req, LINKS_QUERY)) {
        show_links(master, req);
        return;
    }

    struct stored_accounts stored = {};
    SCOPED_BUF out = {};
    const char *why = accounts_read_stored(master, &stored);
    enum status st = why ? ST_LAGGING : ST_OK;

    json_begin(&out);
    json_put_uint(&out, "revision", stored.table.revision);
    json_put_bool(&out, "needs_previous_secret",
                  stored.needs_reencryption || stored_key_ring_is_outdated(master));
    json_put_bool(&out, "needs_rotation", account_rotation_is_due(&stored.table));
    json_put_bool(&out, "separate_file", master->config->credentials_role == SOURCE_SEPARATE);
    if (!st && lists)
        st = add_list(master, &stored.table, &out);
    json_close_object(&out);
    json_break(&out);

    if (st)
        http_reply_status(req, st, st == ST_CORRUPT ? ACCOUNTS_INVALID : why);
    else
        respond(req, &out);
    account_table_free(&stored.table);
}

/* --- POST --- */

struct editing {
    struct accounts_change change;
    struct http_request *req;
    struct buf body;
    int source;                     /* The enum account_source of a file that is merged. */
    struct account_request request; /* For a group, it has only the name of the entry. */
    struct group_change group;
    struct link_change link;
    struct link_list added_link;
    struct account_import import;
    struct wire_memory memory;
};

static void editing_free(struct editing *editing)
{
    buf_free(&editing->body);
    account_request_free(&editing->request);
    account_import_clear(&editing->import);
    wire_memory_free(&editing->added_link.memory);
    wire_memory_free(&editing->memory);
    free(editing);
}

static enum status merge_file(void *arg, struct account_table *table, struct buf *why)
{
    const struct editing *editing = arg;
    return account_merge(table, &editing->body, (enum account_source)editing->source, why);
}

/*
 * Returns false if all secret keys were rotated after the request was authenticated (key_era.h).
 * Each attempt checks again, because the change that has overtaken it may be a rotation.
 */
static bool check_era(const struct editing *editing, struct buf *why)
{
    accounts_refresh(editing->change.worker->master);
    if (!key_era_has_ended(editing->change.worker, editing->req))
        return true;
    buf_adds(why, KEY_ERA_ENDED);
    return false;
}

static enum status apply_request(void *arg, struct account_table *table, struct buf *why)
{
    const struct editing *editing = arg;
    if (!check_era(editing, why))
        return ST_LAGGING;
    if (editing->group.name)
        return accounts_apply_group(editing->change.worker->master, table, &editing->group, why);
    return accounts_apply_request(editing->change.worker->master, table, &editing->request, why);
}

static enum status apply_link(void *arg, struct account_table *table, struct buf *why)
{
    struct editing *editing = arg;
    const struct http_trace *trace = http_request_trace(editing->req);
    if (!check_era(editing, why))
        return ST_LAGGING;

    wire_memory_free(&editing->added_link.memory);
    editing->added_link = (struct link_list){};
    return accounts_apply_link(editing->change.worker->master, table, &editing->link,
                               trace->by_secret ? NULL : trace->user, &editing->added_link, why);
}

static enum status rotate_all(void *arg, struct account_table *table, struct buf *why)
{
    const struct editing *editing = arg;
    if (!check_era(editing, why))
        return ST_LAGGING;
    return accounts_rotate(editing->change.worker->master, table, &editing->body, why);
}

static enum status import_export(void *arg, struct account_table *table, struct buf *why)
{
    struct editing *editing = arg;
    if (!check_era(editing, why))
        return ST_LAGGING;
    return accounts_import(editing->change.worker->master, table, &editing->import, why);
}

static void describe_import(struct account_import_report report, struct buf *out)
{
    struct wire wire = wire_writer(out);
    wire_account_import_report(&wire, &report);
    wire_end_line(&wire);
}

/* Warns if a bucket's policy or ACL grants something to the name of a new access key. That grant
 * may be meant for a former access key of the same name. */
static void warn_of_named_grants(const struct master *master, const char *name, struct buf *warning)
{
    const struct bucket_settings *at = bucket_settings_next(master, "");
    while (at && !policy_allows_by_name(at->parsed[SETTING_POLICY], name) &&
           !acl_granted(bucket_acl(at), name, false))
        at = bucket_settings_next(master, at->bucket);
    if (!at)
        return;

    buf_adds(warning, "the policy or ACL of the bucket '");
    key_encode(warning, at->bucket, strlen(at->bucket));
    buf_adds(warning, "' already grants access to this name. If that was meant for a former access "
                      "key, remove the grant. 'larder key show NAME' lists all buckets");
}

static void add_warning(const struct editing *editing, const char *line, struct buf *out)
{
    const struct account_request *request = &editing->request;
    const char *of_root = account_slips_root_warning(line);
    bool adds_user = request->action == ACCOUNT_ADD && !policy_entry_name(request->name.data) &&
                     !request->wanted.details[DETAIL_PARENT];

    SCOPED_BUF warning = {};
    if (of_root)
        buf_adds(&warning, of_root);
    else if (request->wanted.secret.len && account_line_is_root(line))
        buf_adds(&warning, "this is the new root password. Put it into the file or variable that "
                           "has the old one. Record it outside the store's machines too, because "
                           "you need it if a system disk fails");
    else if (adds_user)
        warn_of_named_grants(editing->change.worker->master, request->name.data, &warning);

    if (warning.len)
        json_put_text(out, "warning", warning.data);
}

/*
 * Logs a successful change, and writes the body of the response. A merge gets the lines of a
 * credentials file, and every other change gets JSON. Returns false if a stored line is invalid.
 */
[[nodiscard]] static bool describe_result(const struct editing *editing,
                                          const struct account_table *table, struct buf *out)
{
    const struct account_request *request = &editing->request;
    const char *name = buf_text(&request->name), *line = account_table_line(table, name);

    if (editing->change.edit == merge_file) {
        for (const struct account_entry *entry = table->first; entry; entry = entry->next)
            if (entry->line && !link_entry_name(entry->name))
                buf_addf(out, "%s\n", entry->line);
        if (table->refused.len) {
            buf_addf(out, ACCOUNTS_REFUSED "%s\n", buf_text(&table->refused));
            log_event(LOG_WARN, "master",
                      "request=%s peer=%s event=accounts-refused accounts=\"%s\"",
                      http_request_id(editing->req), http_request_peer(editing->req),
                      buf_text(&table->refused));
        }
        buf_addf(out, REVISION_LINE_PREFIX "%" PRIu64 "\n", table->revision);
        return true;
    }

    const char *event = line ? "account-stored" : "account-removed";
    if (editing->change.discards)
        event = "accounts-discarded";
    else if (editing->change.edit == rotate_all)
        event = "accounts-rotated";
    else if (editing->change.edit == import_export)
        event = "accounts-imported";
    log_event(LOG_INFO, "master", "request=%s peer=%s event=%s account=%s",
              http_request_id(editing->req), http_request_peer(editing->req), event,
              *name ? name : "-");
    request_log_note_change(editing->req, event, name);

    if (editing->change.edit == import_export) {
        describe_import(editing->import.report, out);
        return true;
    }

    bool is_valid = true;
    json_begin(out);
    if (editing->change.edit == rotate_all)
        accounts_add_unchanged(editing->change.worker->master, table, out);
    else if (editing->group.name)
        is_valid = add_groups(out, table, editing->group.name);
    else if (line && policy_entry_name(name))
        is_valid = add_policy(out, table, name);
    else if (line)
        is_valid = add_account(out, name, line);

    if (line)
        add_warning(editing, line, out);
    if (line && request->generated)
        json_put_text(out, "secret_key", buf_text(&request->wanted.secret));
    json_close_object(out);
    json_break(out);
    return is_valid;
}

/* Works like describe_result() for a change of a link. */
static void describe_link(struct editing *editing, struct buf *out)
{
    struct link_list *added = &editing->added_link;
    const char *event = added->count ? "link-added" : "link-revoked";
    const char *name = added->count ? added->links[0].name : editing->link.name;

    log_event(LOG_INFO, "master", "request=%s peer=%s event=%s link=%s",
              http_request_id(editing->req), http_request_peer(editing->req), event, name);
    request_log_note_change(editing->req, event, name);
    link_list_write(out, added);
}

static void edited(void *arg, enum status st, const char *why, const struct account_table *table)
{
    struct editing *editing = arg;
    SCOPED_BUF out = {};
    /* After a rotation, this makes the requests that are still waiting fail check_era(). */
    accounts_refresh(editing->change.worker->master);

    bool is_file = editing->change.edit == merge_file;
    if (is_file && !st && table->size_limit) { /* Only the file's removals have been stored. */
        st = ST_TOO_LARGE;
        why = ACCOUNTS_TOO_LARGE;
    }
    if (is_file && (!st || st == ST_TOO_LARGE))
        accounts_note_oversized_file(editing->change.worker->master, st == ST_TOO_LARGE);

    if (st) {
        http_reply_status(editing->req, st, why);
    } else if (editing->change.edit == apply_link) {
        describe_link(editing, &out);
        respond(editing->req, &out);
    } else if (describe_result(editing, table, &out)) {
        respond(editing->req, &out);
    } else {
        http_reply_status(editing->req, ST_CORRUPT, ACCOUNTS_INVALID);
    }
    editing_free(editing);
}

/*
 * Decrypts and parses the body, and chooses the function that will edit the accounts. Returns NULL,
 * or what is wrong with the request.
 */
static const char *parse(struct editing *editing, const struct buf *text)
{
    struct http_request *req = editing->req;
    SCOPED_BUF source = {};

    if (!is_encrypted(req))
        buf_add(&editing->body, buf_text(text), text->len);
    else if (secret_decrypt(&editing->body, ACCOUNTS_REQUEST, buf_text(text), text->len) !=
             DECRYPTED)
        return "the body is not encrypted with this master's cluster secret";

    if (http_request_has(req, ACCESS_QUERY) || http_request_has(req, KEY_RING_QUERY))
        return NULL;
    if (http_request_has(req, "rotate")) {
        editing->change.edit = rotate_all;
        return NULL;
    }
    if (http_request_has(req, "import")) {
        editing->change.edit = import_export;
        editing->import.file = &editing->body;
        editing->import.force = http_request_has(req, "force");
        editing->import.has_tags = http_request_has(req, "tagged");
        return NULL;
    }
    if (http_request_has(req, LINKS_QUERY)) {
        editing->change.edit = apply_link;
        return link_change_parse(&editing->link, &editing->body, &editing->memory);
    }
    if (http_request_has(req, GROUP_QUERY)) {
        const char *why = group_change_parse(&editing->group, &editing->body, &editing->memory);
        editing->change.edit = apply_request;
        buf_addf(&editing->request.name, GROUP_ENTRY "%s", editing->group.name);
        return why;
    }
    if (!http_request_has(req, "merge")) {
        editing->change.edit = apply_request;
        return account_request_parse(&editing->request, &editing->body);
    }

    editing->change.edit = merge_file;
    if (!input_text(req, "merge", &source))
        editing->source = text_choice(ACCOUNT_SOURCES, buf_text(&source), source.len);
    /*
     * An unknown word gives -1, and is refused like SOURCE_SEPARATE. The response has all secret
     * keys, so only the cluster secret may open it.
     */
    if (editing->source <= SOURCE_SEPARATE || !is_encrypted(req))
        return "?merge must be 'mirror' or 'import', and needs ?sealed";
    return NULL;
}

/* Responds to a request that only validates a policy, and stores nothing. */
static void check_policy(struct editing *editing)
{
    SCOPED_BUF out = {}, why = {};
    json_begin(&out);
    bool ok = add_check(&out, &editing->request.wanted, &why);
    json_close_object(&out);

    if (ok)
        respond(editing->req, &out);
    else
        http_reply_status(editing->req, ST_BAD_REQUEST, buf_text(&why));
    editing_free(editing);
}

/* Starts the change, unless a check has failed with `st`. */
static void start_change(void *arg, enum status st, const char *why)
{
    struct editing *editing = arg;
    if (st)
        edited(editing, st, why, NULL);
    else
        accounts_change(&editing->change);
}

/* Adds the link to a table that is not stored, and starts the real change if that link would
 * work. */
static void try_link(struct editing *editing)
{
    struct worker *worker = editing->change.worker;
    struct stored_accounts stored = {};
    SCOPED_BUF why = {};

    const char *unavailable = accounts_read_stored(worker->master, &stored);
    enum status st =
        unavailable ? ST_LAGGING : accounts_remove_ended_links(worker->master, &stored.table);
    if (!st)
        st = apply_link(editing, &stored.table, &why);
    account_table_free(&stored.table);

    if (st)
        edited(editing, st, unavailable ? unavailable : why.data, NULL);
    else
        link_check_eager(worker, editing->req, editing->added_link.links, start_change, editing);
}

/* Starts the change once the body has been read. If `discards` is set, `text` is NULL. */
static void begin(struct worker *worker, struct http_request *req, enum status st,
                  const struct buf *text, int discards)
{
    if (st) {
        http_reply_status(req, st, NULL);
        return;
    }

    struct editing *editing = xcalloc(1, sizeof *editing);
    editing->req = req;
    editing->change = (struct accounts_change){.worker = worker,
                                               .request_id = http_request_id(req),
                                               .discards = discards,
                                               .done = edited,
                                               .arg = editing};

    const char *why = discards ? NULL : parse(editing, text);
    if (why) {
        edited(editing, ST_BAD_REQUEST, why, NULL);
        return;
    }
    if (http_request_has(req, ACCESS_QUERY)) {
        access_route_start(worker, req, &editing->body, respond);
        editing_free(editing);
        return;
    }
    if (http_request_has(req, KEY_RING_QUERY)) {
        key_ring_route_merge(worker, req, &editing->body, respond);
        editing_free(editing);
        return;
    }
    if (editing->request.action == ACCOUNT_CHECK) {
        check_policy(editing);
        return;
    }

    if (editing->change.edit == apply_link && editing->link.action == LINK_ADD)
        try_link(editing);
    else
        start_change(editing, ST_OK, NULL);
}

void accounts_edit(struct worker *worker, struct http_request *req)
{
    if (!check_privacy(req))
        return;
    if (http_request_has(req, "discard"))
        begin(worker, req, ST_OK, NULL, true);
    else
        input_body(worker, req, BODY_MAX, begin, false, "send the request as JSON");
}
