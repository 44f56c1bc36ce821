/* Lists a bucket's versions, reads the ACLs that are not the default, and rewrites those that are
 * public. */
#include "tools/larder/api/buckets/object_acls.h"

#include <stdio.h>

#include "common/format/xml.h"
#include "tools/larder/api/buckets/bucket_route.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/versions.h"
#include "tools/larder/terminal/output.h"

enum outcome {
    WAS_PRIVATE,
    CLOSED,
    FAILED,
    FAILED_FOR_ALL, /* The master does not respond, or is too old. */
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

/* After a failure, `cause` is set as by client_why(). */
static enum outcome close_version(struct client *client, const struct listed_object *object,
                                  struct buf *cause)
{
    char id[VERSION_ID_TEXT], query[VERSIONS_QUERY];
    const char *name = object->key.bytes + 1;
    (void)snprintf(query, sizeof query, "acl&versionId=%s", version_id_text(object->version, id));

    SCOPED_XML *acl = NULL;
    enum status st = bucket_route_get(client, name, query, &acl);
    int http = st ? 0 : client_status(client);
    bool is_too_old = bucket_route_is_too_old(http, acl);
    if (http == 404 && !is_too_old) /* It has been deleted since it was listed. */
        return WAS_PRIVATE;
    if (http != 200 || !xml_child(acl, "AccessControlList")) {
        bucket_route_why(client, st, acl, cause);
        return st || is_too_old ? FAILED_FOR_ALL : FAILED;
    }

    SCOPED_BUF document = BUF_INIT;
    if (!write_private_acl(&document, acl))
        return WAS_PRIVATE;
    if (!bucket_route_change(client, "PUT", name, query, &document, cause))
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

        SCOPED_BUF cause = BUF_INIT;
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
    uint64_t counts[OUTCOMES] = {0};
    SCOPED_BUF prefix = BUF_INIT;
    buf_addf(&prefix, "/%s/", bucket);
    struct object_list list = {.client = client,
                               .prefix = &prefix,
                               .quiet = true,
                               .retry = true,
                               .versions = true,
                               .acls = true};

    enum status st = buf_ok(&prefix) ? close_listed(&list, counts, why) : ST_NO_MEMORY;
    object_list_free(&list);
    if (st && !counts[FAILED]) {
        buf_adds(why, "the objects could not be listed");
        versions_why_unlisted(client, st, why);
    }

    if (counts[CLOSED])
        progress_counts(notes, " Closed # object~ that had a public ACL.", &counts[CLOSED]);
    return !st && !counts[FAILED] && !counts[FAILED_FOR_ALL];
}
