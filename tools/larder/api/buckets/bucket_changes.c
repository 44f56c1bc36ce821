/* Reads, checks and stores the everyday settings of a bucket; see bucket_changes.h. */
#include "tools/larder/api/buckets/bucket_changes.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/format/xml.h"
#include "tools/larder/api/buckets/bucket_documents.h"
#include "tools/larder/api/buckets/bucket_route.h"
#include "tools/larder/api/buckets/buckets.h"
#include "tools/larder/api/buckets/object_acls.h"
#include "tools/larder/api/buckets/open_uploads.h"
#include "tools/larder/api/client.h"

enum fetch_result { FETCHED, FETCH_DENIED, FETCH_FAILED };

/* Fetches the named document of a bucket. A setting that is not configured counts as FETCHED, and
 * leaves `document` empty. A document that cannot be parsed is a failure, because rewriting it
 * would lose its rules. */
static enum fetch_result fetch(struct client *client, const char *bucket, const char *name,
                               struct bucket_document *document, struct buf *why)
{
    struct xml *root;
    enum status st = bucket_route_get(client, bucket, name, &root);
    int http = st ? 0 : client_status(client);

    enum fetch_result result = FETCH_FAILED;
    *document = (struct bucket_document){};
    if (http == 200) {
        *document = (struct bucket_document){root, root ? NULL : client_json(client)};
        if (root || document->policy)
            return FETCHED;
    } else if (bucket_route_is_unset(http, root)) {
        result = FETCHED;
    } else if (bucket_route_is_denied(http, root)) {
        result = FETCH_DENIED;
    }

    if (result != FETCHED)
        bucket_route_why(client, st, root, why);
    xml_free(root);
    return result;
}

static enum fetch_result fetch_field(struct client *client, const char *bucket,
                                     enum bucket_field field, struct bucket_values *values,
                                     struct buf *why)
{
    struct bucket_document document;
    enum fetch_result result = fetch(client, bucket, bucket_document_name(field), &document, why);
    values->has[field] = result == FETCHED;
    bucket_document_read(&document, field, values);
    bucket_document_free(&document);
    return result;
}

bool bucket_changes_read(struct client *client, const char *bucket, struct bucket_values *values,
                         struct buf *why)
{
    *values = (struct bucket_values){};
    for (enum bucket_field field = 0; field < BUCKET_FIELDS; field++)
        if (fetch_field(client, bucket, field, values, why) == FETCH_FAILED)
            return false;

    buf_clear(why);
    return true;
}

/* --- Checking changes --- */

static bool refuse(struct buf *why, const char *reason)
{
    buf_clear(why);
    buf_addf(why, ": %s", reason);
    return false;
}

static bool turns_versioning_off(const struct bucket_values *wanted)
{
    return wanted->has[BUCKET_VERSIONING] && !wanted->versioning;
}

bool bucket_changes_check(const struct bucket_values *wanted, struct buf *why)
{
    if (wanted->has[BUCKET_RETENTION] && wanted->retention && turns_versioning_off(wanted))
        return refuse(why, "a default retention needs versioning, so leave versioning on");
    return true;
}

struct change {
    struct client *client;
    const char *bucket;
    /* Its `versioning` is the resulting state, even if the user did not ask to change it. */
    struct bucket_values wanted;
    struct buf *report, *why;
    /* Why fields are still on after they were turned off, in the form of `why`. */
    struct buf *unmet;
};

/* Checks that object lock does not prevent turning versioning off, and that the public access block
 * does not prevent public downloads. The master would refuse to turn versioning off only after
 * other fields have been changed. It would accept a policy in spite of RestrictPublicBuckets, but
 * the policy would have no effect. */
static bool check_obstacles(const struct change *change)
{
    struct bucket_document lock = {}, block = {};
    const struct bucket_values *wanted = &change->wanted;

    bool ok = true;
    if (turns_versioning_off(wanted))
        ok = fetch(change->client, change->bucket, "object-lock", &lock, change->why) == FETCHED;
    if (ok && wanted->has[BUCKET_PUBLIC] && wanted->public_downloads)
        ok = fetch(change->client, change->bucket, "publicAccessBlock", &block, change->why) ==
             FETCHED;

    if (lock.xml)
        ok = refuse(change->why, "versioning cannot be turned off, because the bucket has object "
                                 "lock, which is permanent");
    else if (bucket_document_blocks(block.xml, "BlockPublicPolicy") ||
             bucket_document_blocks(block.xml, "RestrictPublicBuckets"))
        ok = refuse(change->why, "the bucket's public access block forbids public downloads. "
                                 "Remove it with an S3 client (DeletePublicAccessBlock)");

    bucket_document_free(&lock);
    bucket_document_free(&block);
    return ok;
}

/* Appends the selected rules as sentences, each after a space. */
static void add_rules(struct buf *out, const struct change *change, enum bucket_field field,
                      const struct bucket_document *document, enum rule_selection selection)
{
    SCOPED_BUF rules = {};
    bucket_document_describe(&rules, document, field, selection, &change->wanted);
    for (const char *line = buf_text(&rules), *end; (end = strchr(line, '\n')); line = end + 1)
        buf_addf(out, " %.*s", (int)(end - line), line);
}

/* Returns false, and appends the reason to `why`, if rules would defeat the wanted value. */
static bool check_rules(const struct change *change, enum bucket_field field,
                        const struct bucket_document *document, struct buf *why)
{
    SCOPED_BUF rules = {};
    add_rules(&rules, change, field, document, RULES_IN_THE_WAY);

    bool is_clear = !rules.len;
    if (!is_clear) {
        buf_addf(why, "%s setting '%s: ", why->len ? ". The" : ": the", bucket_field_title(field));
        bucket_values_format(why, &change->wanted, field);
        buf_addf(why, "' cannot take effect.%s Change or remove that %swith an S3 client",
                 buf_text(&rules), field == BUCKET_PUBLIC ? "in the console or " : "");
    }
    return is_clear;
}

/*
 * Reads the field's value into `present`. Returns false if that fails, or if the field is to be
 * turned on and a rule would defeat that.
 */
static bool check_field(const struct change *change, enum bucket_field field,
                        struct bucket_values *present)
{
    struct bucket_document document;
    const char *name = bucket_document_name(field);
    bool ok = fetch(change->client, change->bucket, name, &document, change->why) == FETCHED;
    bucket_document_read(&document, field, present);
    if (ok && bucket_values_is_on(&change->wanted, field))
        ok = check_rules(change, field, &document, change->why);
    bucket_document_free(&document);
    return ok;
}

/* Checks that each wanted field can be read, and learns whether the bucket has versioning. */
static bool prepare(struct change *change)
{
    struct bucket_values *wanted = &change->wanted, present = {};
    buf_clear(change->why);
    if (!bucket_changes_check(wanted, change->why))
        return false;

    for (enum bucket_field field = 0; field < BUCKET_FIELDS; field++) {
        if (!wanted->has[field] && field != BUCKET_VERSIONING)
            continue;
        if (!check_field(change, field, &present))
            return false;
    }

    /* A default retention needs versioning. */
    if (wanted->has[BUCKET_RETENTION] && wanted->retention && !present.versioning)
        wanted->has[BUCKET_VERSIONING] = wanted->versioning = true;
    if (!wanted->has[BUCKET_VERSIONING])
        wanted->versioning = present.versioning;

    return check_obstacles(change);
}

/* --- Making changes --- */

/* Stores the wanted value of a field, replaces `document` with the result, and names the changed
 * rules in `notes`. An unchanged value is not stored, because turning off versioning or a retention
 * that was never on must not configure it. */
static bool store(const struct change *change, enum bucket_field field,
                  struct bucket_document *document, struct buf *notes)
{
    struct bucket_values present = {};
    SCOPED_BUF before = {}, after = {};
    bucket_document_read(document, field, &present);
    bucket_document_write(&before, document, change->bucket, field, &present);
    bucket_document_write(&after, document, change->bucket, field, &change->wanted);

    bool unchanged = buf_equal(&before, &after) &&
                     !bucket_document_needs_rewrite(document, field, &change->wanted);
    if (unchanged)
        return true;

    bool deletes = !after.len;
    if (!bucket_route_change(change->client, deletes ? "DELETE" : "PUT", change->bucket,
                             bucket_document_name(field), deletes ? NULL : &after, change->why))
        return false;

    add_rules(notes, change, field, document, RULES_REPLACED);
    bucket_document_free(document);
    if (!bucket_document_parse(document, field, &after))
        return refuse(change->why, "the new setting was stored, but cannot be parsed");
    return true;
}

/* Adds a line with the field's new value and its effect to the report. Each sentence in `notes`
 * begins with a space. */
static void report_field(const struct change *change, enum bucket_field field,
                         const struct buf *notes)
{
    struct buf *report = change->report;
    SCOPED_BUF effect = {};
    bucket_values_explain(&effect, &change->wanted, field);

    buf_addf(report, "%s: ", bucket_field_title(field));
    bucket_values_format(report, &change->wanted, field);

    if (effect.len)
        buf_addf(report, ". %s", buf_text(&effect));
    else if (notes->len)
        buf_addc(report, '.');
    buf_addf(report, "%s\n", buf_text(notes));
}

/* --- Closing a bucket --- */

/* Returns whether the ACL gives a group, such as all users, any permission other than READ. */
static bool grants_group_more_than_read(const struct xml *acl)
{
    const struct xml *grant = xml_child(xml_child(acl, "AccessControlList"), "Grant");
    for (; grant; grant = xml_next(grant))
        if (xml_child(xml_child(grant, "Grantee"), "URI") &&
            !xml_has_text(grant, "Permission", "READ"))
            return true;
    return false;
}

static bool ignore_public_acls(const struct change *change, const struct xml *block)
{
    SCOPED_BUF text = {};
    buf_adds(&text, "<PublicAccessBlockConfiguration>");
    for (const struct xml *item = block ? block->first : NULL; item; item = item->next)
        if (strcmp(item->name, "IgnorePublicAcls") != 0)
            xml_add_element(&text, item);
    buf_adds(&text, "<IgnorePublicAcls>true</IgnorePublicAcls></PublicAccessBlockConfiguration>");
    return bucket_route_change(change->client, "PUT", change->bucket, "publicAccessBlock", &text,
                               change->why);
}

static void name_first_public(void *arg, const struct open_upload *upload)
{
    struct buf *name = arg;
    if (upload->is_public && !name->len)
        key_encode(name, upload->key.bytes, upload->key.len);
}

/* Returns whether the public access block is needed, because an open upload has a public ACL, which
 * cannot be changed. Unless `may_block` is set, it reports that upload in `unmet` instead. Call it
 * before the objects are examined, because an upload may become an object at any time. */
static bool examine_uploads(const struct change *change, bool may_block, struct buf *notes)
{
    SCOPED_BUF name = {}, cause = {};
    bool is_listed =
        open_uploads_list(change->client, change->bucket, "", name_first_public, &name, &cause);
    if (name.len && may_block) {
        buf_addf(notes, " The open upload of %s has a public ACL.", name.data);
        return true;
    }

    const char *start = change->unmet->len ? ". The" : ": the";
    if (name.len)
        buf_addf(change->unmet,
                 "%s open upload of %s will become a public object. Abort it, or try again when it "
                 "is complete",
                 start, name.data);
    else if (!is_listed)
        buf_addf(change->unmet,
                 "%s open uploads may become public objects, because they could not be examined%s",
                 start, buf_text(&cause));
    return false;
}

/*
 * Turns off public ACLs with the public access block, if the bucket or an open upload uses ACLs.
 * Returns false if a request fails. In these cases, it sets *objects_remain instead, because ACLs
 * still apply:
 *
 * - The bucket's ACL lets everyone upload, and the block would end those uploads too.
 *   confirm_private() then reports the ACL.
 * - The access key may not read that ACL or the block.
 * - The bucket has not turned ACLs on. Without a block, single objects can be shared later.
 */
static bool close_acls(const struct change *change, struct buf *notes, bool *objects_remain)
{
    struct client *client = change->client;
    struct bucket_document acl = {}, ownership = {}, block = {};
    enum fetch_result has_block =
        fetch(client, change->bucket, "publicAccessBlock", &block, change->why);
    enum fetch_result has_acl = FETCH_FAILED;
    if (has_block != FETCH_FAILED)
        has_acl = fetch(client, change->bucket, "acl", &acl, change->why);
    bool ok = has_acl != FETCH_FAILED;
    if (ok)
        ok = fetch(client, change->bucket, "ownershipControls", &ownership, change->why) !=
             FETCH_FAILED;

    bool acls_apply = ok && bucket_document_heeds_acls(ownership.xml, block.xml);
    bool may_block = acls_apply && has_block == FETCHED && has_acl == FETCHED &&
                     !grants_group_more_than_read(acl.xml);
    bool sets_block = may_block && bucket_document_uses_acls(ownership.xml, acl.xml);
    if (acls_apply && !sets_block)
        sets_block = examine_uploads(change, may_block, notes);

    if (sets_block) {
        ok = ignore_public_acls(change, block.xml);
        buf_adds(
            notes,
            " The public access block now ignores the public ACLs of the bucket and its objects.");
    } else if (acls_apply) {
        *objects_remain = true;
    }

    bucket_document_free(&acl);
    bucket_document_free(&ownership);
    bucket_document_free(&block);
    return ok;
}

static void explain_public(const struct change *change, const struct bucket_document *policy,
                           unsigned reasons)
{
    struct buf *why = change->unmet;
    buf_addf(why, "%s bucket is still public", why->len ? ". The" : ": the");

    if (reasons & PUBLIC_BY_POLICY) {
        buf_adds(why, ". Its policy has another statement for everyone.");
        add_rules(why, change, BUCKET_PUBLIC, policy, RULES_IN_THE_WAY);
        buf_adds(why, " Change the policy in the console or with an S3 client");
    }
    if (reasons & PUBLIC_BY_ADDRESSES)
        buf_adds(why, ". Its policy admits everyone from certain addresses. Change the policy in "
                      "the console or with an S3 client");
    if (reasons & PUBLIC_BY_ACL)
        buf_adds(why, ". Its ACL is public; set the ACL 'private' with an S3 client");
    if (reasons & (PUBLIC_BY_ANONYMOUS | PUBLIC_BY_ANONYMOUS_PREFIX))
        buf_adds(why, ". The access key 'anonymous' covers it; limit that with 'larder key add "
                      "anonymous --update --bucket LIST', or run 'larder key remove anonymous'");
    if (reasons & PUBLIC_BY_OPEN_STORE)
        buf_adds(why, ". The store has no access keys, so all its clients have full access; see "
                      "'larder help key'");
}

/* Asks the master whether the bucket is still public, and if so, appends the reason to `unmet`.
 * Returns false if a request fails. */
static bool confirm_private(const struct change *change, const struct bucket_document *policy)
{
    struct bucket_list list;
    bool listed = buckets_summarize(change->client, change->bucket, &list, change->why);
    bool known = listed && list.count && list.items->is_public_known;

    if (known && list.items->public_by)
        explain_public(change, policy, list.items->public_by);
    else if (listed && !known)
        buf_addf(change->unmet,
                 "%s bucket may still be public for another reason, and this access key may not "
                 "find out",
                 change->unmet->len ? ". The" : ": the");

    buckets_free(&list);
    return listed;
}

/* Closes what the policy does not cover. Returns false if a request for the bucket fails. */
static bool close_bucket(const struct change *change, const struct bucket_document *policy,
                         struct buf *notes)
{
    bool objects_remain = false;
    if (!close_acls(change, notes, &objects_remain))
        return false;
    if (!confirm_private(change, policy))
        return false;
    if (!objects_remain)
        return true;

    SCOPED_BUF cause = {};
    if (!object_acls_close(change->client, change->bucket, notes, &cause))
        buf_addf(change->unmet,
                 "%s bucket may still have public objects, because %s. Correct that and try again, "
                 "or set IgnorePublicAcls with an S3 client (PutPublicAccessBlock)",
                 change->unmet->len ? ". The" : ": the", buf_text(&cause));
    return true;
}

/* --- Applying all fields --- */

/* Changes one field. It fetches the field's document again, because an earlier field may have
 * changed it. Returns false if a request fails. */
static bool apply_field(const struct change *change, enum bucket_field field)
{
    struct bucket_document document;
    SCOPED_BUF notes = {};

    size_t unmet_before = change->unmet->len;
    bool closes = field == BUCKET_PUBLIC && !change->wanted.public_downloads;
    const char *name = bucket_document_name(field);
    bool stored = fetch(change->client, change->bucket, name, &document, change->why) == FETCHED;
    if (stored)
        stored = store(change, field, &document, &notes);
    if (stored && closes)
        stored = close_bucket(change, &document, &notes);

    if (stored && !closes) {
        bool takes_effect = check_rules(change, field, &document, change->unmet);
        if (takes_effect && bucket_document_others(&document, field))
            buf_addf(&notes, " %s", bucket_document_others(&document, field));
    }

    /* Report the field as changed, unless this call has added a reason to `unmet`. */
    if (stored && change->unmet->len == unmet_before) {
        add_rules(&notes, change, field, &document, RULES_BESIDE);
        report_field(change, field, &notes);
    } else if (stored) {
        /* Append the notes without their final period, because a reason has none. */
        buf_addf(change->unmet, ".%s", buf_text(&notes));
        buf_truncate(change->unmet, change->unmet->len - strlen("."));
    }

    bucket_document_free(&document);
    return stored;
}

/* Appends `label` to `why`, followed by the titles of the wanted fields from `field` on. */
static void name_fields(const struct change *change, const char *label, enum bucket_field field)
{
    for (; field < BUCKET_FIELDS; field++) {
        if (change->wanted.has[field]) {
            buf_addf(change->why, "%s%s", label, bucket_field_title(field));
            label = ", ";
        }
    }
}

bool bucket_changes_apply(struct client *client, const char *bucket,
                          const struct bucket_values *wanted, struct buf *report, struct buf *why)
{
    SCOPED_BUF unmet = {};
    struct change change = {client, bucket, *wanted, report, why, &unmet};
    if (!prepare(&change)) {
        buf_adds(why, ". No setting was changed");
        return false;
    }

    enum bucket_field field = 0;
    for (; field < BUCKET_FIELDS; field++) {
        if (!change.wanted.has[field])
            continue;
        if (!apply_field(&change, field))
            break;
    }

    if (field < BUCKET_FIELDS) {
        buf_addf(why, ". Failed: %s", bucket_field_title(field));
        name_fields(&change, ". Not attempted: ", field + 1);
        buf_adds(why, unmet.len ? ". Before that" : "");
    } else {
        buf_clear(why);
    }
    buf_adds(why, buf_text(&unmet));
    return field == BUCKET_FIELDS && !unmet.len;
}
