/* See activity.h. */
#include "master/admin/activity.h"

#include <string.h>

#include "common/base/idle.h"
#include "common/format/objects/key.h"
#include "common/http/server/http_request.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "master/cluster/member.h"
#include "master/cluster/self_check.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/volumes/volumes.h"

static bool has_path(const struct http_head *head, const char *path)
{
    return head->path_len == strlen(path) && memcmp(head->path, path, head->path_len) == 0;
}

/* A volume server renews its registration once a minute. If that changes anything, the index
 * changes too. */
static bool is_routine(const struct http_head *head)
{
    return key_is_admin(head->path, head->path_len) &&
           (has_path(head, ROUTE_HEALTH) || has_path(head, ROUTE_READY) ||
            has_path(head, ROUTE_METRICS) || http_head_header(head, HEADER_ROUTINE) ||
            (has_path(head, ROUTE_ADD_VOLUME) && http_head_header(head, HEADER_IDENTITY)));
}

void activity_note_request(const struct http_head *head)
{
    if (!is_routine(head))
        idle_note_work();
}

/* etcd's revision changes with the log, the leader and the list of masters, and is 0 while etcd is
 * unreachable. */
void activity_watch(struct activity *seen, const struct master *master)
{
    struct cluster *cluster = master->cluster;
    const struct activity now = {.sequence = index_sequence(master->index),
                                 .reach = volumes_reach_stamp(master->volumes),
                                 .revision = cluster ? cluster->revision : 0};
    if (now.sequence != seen->sequence || now.reach != seen->reach ||
        now.revision != seen->revision ||
        (cluster && (!cluster->leader_lease || !cluster_reaches_etcd(cluster))) ||
        self_check_result(master->self_check).kind != SICK_NOT)
        idle_note_work();
    *seen = now;
}
