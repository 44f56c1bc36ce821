/* Lists a bucket's versions, reads the ACLs that are not the default, and rewrites those that are
 * public. */
#include "tools/larder/api/buckets/object_acls.h"

#include <stdio.h>

#include "common/format/xml.h"
#include "tools/larder/api/buckets/bucket_route.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/versions.h"
#include "tools/larder/terminal/output.h"

/* A request for one ACL takes about as long as listing this many versions. */
enum { COST_OF_ACL = 20 };

enum outcome {
    WAS_PRIVATE,
    IS_PUBLIC,
    CLOSED,
    FAILED,
    FAILED_FOR_ALL, /* The master does not respond. */
    OUTCOMES
};

/* Appends the ACL without its grants to groups. Returns whether it had any. */
static bool write_private_acl(struct buf *out, const struct xml *acl)
{
    bool was_public = false;
    const struct xml *grant = xml_child(xml_child(acl, "AccessControlList"), "Grant");

    buf_adds(out, "<AccessControlPolicy><AccessControlList>");
    for (; grant; grant = xml_next(grant)) {
        if (xml_child(xml_child(grant, "Grantee"), "URI"))
            was_public = true;
        else
            xml_add_element(out, grant);
    }
    buf_adds(out, "</AccessControlList></AccessControlPolicy>");
    return was_public;
}

static const char *acl_query(const struct listed_object *object, char query[VERSIONS_QUERY])
{
    char id[VERSION_ID_TEXT];
    (void)snprintf(query, VERSIONS_QUERY, "acl&versionId=%s", version_id_text(object->version, id));
    return query;
}

/* Reads the version's ACL, and appends its private form to `document`. After a failure, `cause` is
 * set as by client_why(). */
static enum outcome examine_version(struct client *client, const struct listed_object *object,
                                    struct buf *document, struct buf *cause)
{
    char query[VERSIONS_QUERY];
    SCOPED_XML *acl = NULL;
    enum status st =
        bucket_route_get(client, object->key.bytes + 1, acl_query(object, query), &acl);
    int http = st ? 0 : client_status(client);
    if (http == 404 && acl) /* It has been deleted since it was listed. */
        return WAS_PRIVATE;
    if (http != 200 || !xml_child(acl, "AccessControlList")) {
        bucket_route_why(client, st, acl, cause);
        return st ? FAILED_FOR_ALL : FAILED;
    }

    return write_private_acl(document, acl) ? IS_PUBLIC : WAS_PRIVATE;
}

/* Sets `prefix`, which must outlive the listing. */
static struct object_list list_versions(struct client *client, const char *bucket,
                                        struct buf *prefix)
{
    buf_addf(prefix, "/%s/", bucket);
    return (struct object_list){
        .client = client, .prefix = prefix, .quiet = true, .versions = true, .acls = true};
}

/* --- Finding a public object --- */

static enum object_exposure examine_listed(struct object_list *list, uint64_t *budget)
{
    struct listed_object object;
    enum status st;
    while (!(st = object_list_next(list, &object))) {
        bool has_acl = !object.marker && !object.has_default_acl;
        uint64_t cost = has_acl ? COST_OF_ACL : 1;
        if (*budget < cost)
            return OBJECTS_UNKNOWN;
        *budget -= cost;
        if (!has_acl)
            continue;

        SCOPED_BUF document = {}, cause = {};
        enum outcome outcome = examine_version(list->client, &object, &document, &cause);
        if (outcome != WAS_PRIVATE)
            return outcome == IS_PUBLIC ? OBJECTS_PUBLIC : OBJECTS_UNKNOWN;
    }
    return st == ST_NOT_FOUND ? OBJECTS_PRIVATE : OBJECTS_UNKNOWN;
}

enum object_exposure object_acls_examine(struct client *client, const char *bucket,
                                         uint64_t *budget)
{
    SCOPED_BUF prefix = {};
    struct object_list list = list_versions(client, bucket, &prefix);
    list.nowait = true;

    enum object_exposure exposure = examine_listed(&list, budget);
    object_list_free(&list);
    return exposure;
}

/* --- Closing all objects --- */

/* After a failure, `cause` is set as by client_why(). */
static enum outcome close_version(struct client *client, const struct listed_object *object,
                                  struct buf *cause)
{
    SCOPED_BUF document = {};
    enum outcome outcome = examine_version(client, object, &document, cause);
    if (outcome != IS_PUBLIC)
        return outcome;

    char query[VERSIONS_QUERY];
    const char *name = object->key.bytes + 1;
    if (!bucket_route_change(client, "PUT", name, acl_query(object, query), &document, cause))
        return FAILED;
    return CLOSED;
}

/* Counts the outcomes, and returns the status of the listing. */
static enum status close_listed(struct object_list *list, uint64_t counts[OUTCOMES],
                                struct buf *why)
{
    struct listed_object object;
    while (!counts[FAILED_FOR_ALL]) {
        enum status st = object_list_next(list, &object);
        if (st)
            return st == ST_NOT_FOUND ? ST_OK : st;
        if (object.marker || object.has_default_acl)
            continue;

        SCOPED_BUF cause = {};
        enum outcome outcome = close_version(list->client, &object, &cause);
        if (cause.len && !counts[FAILED]) {
            buf_adds(why, "the ACL of ");
            key_encode(why, object.key.bytes, object.key.len);
            buf_addf(why, " could not be read or changed%s", buf_text(&cause));
        }
        counts[outcome]++;
    }
    return ST_OK;
}

bool object_acls_close(struct client *client, const char *bucket, struct buf *notes,
                       struct buf *why)
{
    uint64_t counts[OUTCOMES] = {};
    SCOPED_BUF prefix = {};
    struct object_list list = list_versions(client, bucket, &prefix);
    list.retry = true;

    enum status st = close_listed(&list, counts, why);
    object_list_free(&list);
    if (st && !counts[FAILED]) {
        buf_adds(why, "the objects could not be listed");
        versions_why_unlisted(client, st, why);
    }

    if (counts[CLOSED])
        progress_counts(notes, " Closed # object~ that had a public ACL.", &counts[CLOSED]);
    return !st && !counts[FAILED] && !counts[FAILED_FOR_ALL];
}
