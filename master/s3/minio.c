/* Tells the users of `mc admin`, `mc quota` and `mc replicate` what to use instead. */
#include "master/s3/minio.h"

#include <string.h>

#include "common/http/http_head.h"
#include "master/s3/s3.h"

#define ADMIN_PATH   "/minio/admin/"
#define NO_ADMIN_API "larder does not have MinIO's admin API. "
#define NO_REPLICATION                                                                             \
    "larder does not replicate buckets to other stores. To keep a copy elsewhere, use "            \
    "'larder follow'; see larder-offsite(7)"

/* The first entry that has one of its words in the request's path applies. */
static const struct {
    const char *words[4];
    const char *advice;
} replacements[] = {
    {{"replication", "remote-target", "batch"}, NO_REPLICATION},
    {{"quota"}, NO_ADMIN_API "Use 'larder bucket NAME --quota SIZE'"},
    {{"user", "account", "group", "polic"},
     NO_ADMIN_API "Use 'larder key' for access keys and their permissions"},
    {{"heal"}, NO_ADMIN_API "Use 'larder scrub --wait'"},
    {{"pools"}, NO_ADMIN_API "Use 'larder status' and 'larder drain'"},
    {{"rebalance"}, NO_ADMIN_API "Use 'larder rebalance'"},
    {{"info"}, NO_ADMIN_API "Use 'larder status'"},
};

static bool path_has(const struct http_head *head, const char *word)
{
    return word && memmem(head->path, head->path_len, word, strlen(word));
}

bool s3_is_minio_admin(const struct s3 *s3)
{
    if (s3->head->path_len < strlen(ADMIN_PATH) ||
        memcmp(s3->head->path, ADMIN_PATH, strlen(ADMIN_PATH)) != 0)
        return false;
    const char *agent = s3_header(s3, "User-Agent");
    return agent && strstr(agent, "madmin-go");
}

const char *s3_minio_advice(const struct s3 *s3)
{
    const struct http_head *head = s3->head;
    if (!s3_is_minio_admin(s3)) {
        /* MinIO adds parameters such as ?replication-metrics to S3's ?replication. */
        bool replicates = head->query_len >= strlen("replication") &&
                          memcmp(head->query, "replication", strlen("replication")) == 0;
        return replicates ? NO_REPLICATION : NULL;
    }
    for (size_t i = 0; i < sizeof replacements / sizeof replacements[0]; i++)
        for (size_t n = 0; n < sizeof replacements[i].words / sizeof(const char *); n++)
            if (path_has(head, replacements[i].words[n]))
                return replacements[i].advice;
    return NO_ADMIN_API "See 'MinIO equivalents' in larder-migration(7), and 'larder help'";
}
