/* Chooses the command for a request from a table. */
#include "master/s3/mc_admin/mc_commands.h"

#include <stdcountof.h>
#include <string.h>

#include "common/base/text.h"
#include "common/http/server/allow_list.h"
#include "master/s3/mc_admin/mc_call.h"
#include "master/s3/minio.h"
#include "master/s3/s3.h"

#define PREFIX MINIO_ADMIN_PATH "v3/"

#define ON_ACCOUNTS(method, name, parameters)                                                      \
    {ON_STORE, HTTP_##method, name, MC_COMMAND | NO_BUCKET, S3_NO_ACTION, mc_start, parameters, ""}
/* Setting a quota also needs the admin permission; see s3_check_quota_change(). */
#define ON_QUOTA(method, name)                                                                     \
    {ON_BUCKET, HTTP_##method, name, MC_COMMAND, ACTION_GetBucketQuota, mc_start, "bucket ", ""}

static const struct mc_command commands[] = {
    {ON_ACCOUNTS(PUT, "AddUser", "accessKey "), "add-user", mc_add_user, MC_BODY_USER, MC_DECRYPTS},
    {ON_ACCOUNTS(DELETE, "RemoveUser", "accessKey "), "remove-user", mc_remove_user, MC_NO_BODY, 0},
    {ON_ACCOUNTS(PUT, "SetUserStatus", "accessKey status "), "set-user-status", mc_set_user_status,
     MC_NO_BODY, 0},
    {ON_ACCOUNTS(GET, "GetUser", "accessKey "), "user-info", mc_show_user, MC_NO_BODY, 0},
    {ON_ACCOUNTS(GET, "ListUsers", ""), "list-users", mc_list_users, MC_NO_BODY, MC_ENCRYPTS},
    {ON_ACCOUNTS(PUT, "UpdateGroupMembers", ""), "update-group-members", mc_change_members,
     MC_BODY_MEMBERS, 0},
    {ON_ACCOUNTS(PUT, "SetGroupStatus", "group status "), "set-group-status", mc_set_group_status,
     MC_NO_BODY, 0},
    {ON_ACCOUNTS(GET, "GetGroup", "group "), "group", mc_show_group, MC_NO_BODY, 0},
    {ON_ACCOUNTS(GET, "ListGroups", ""), "groups", mc_list_groups, MC_NO_BODY, 0},
    {ON_ACCOUNTS(PUT, "CreatePolicy", "name "), "add-canned-policy", mc_create_policy, MC_NO_BODY,
     0},
    {ON_ACCOUNTS(DELETE, "RemovePolicy", "name "), "remove-canned-policy", mc_remove_policy,
     MC_NO_BODY, 0},
    {ON_ACCOUNTS(GET, "GetPolicy", "name v=2 "), "info-canned-policy", mc_show_policy, MC_NO_BODY,
     0},
    {ON_ACCOUNTS(GET, "ListPolicies", ""), "list-canned-policies", mc_list_policies, MC_NO_BODY, 0},
    {ON_ACCOUNTS(POST, "AttachPolicy", ""), "idp/builtin/policy/attach", mc_attach_policies,
     MC_BODY_ATTACHMENT, MC_DECRYPTS | MC_ENCRYPTS},
    {ON_ACCOUNTS(POST, "DetachPolicy", ""), "idp/builtin/policy/detach", mc_detach_policies,
     MC_BODY_ATTACHMENT, MC_DECRYPTS | MC_ENCRYPTS},
    {ON_ACCOUNTS(PUT, "SetUserPolicies", "userOrGroup policyName isGroup=false "),
     "set-user-or-group-policy", mc_set_policies, MC_NO_BODY, 0},
    {ON_ACCOUNTS(PUT, "SetGroupPolicies", "userOrGroup policyName isGroup=true "),
     "set-user-or-group-policy", mc_set_group_policies, MC_NO_BODY, 0},
    {ON_ACCOUNTS(PUT, "AddServiceAccount", ""), "add-service-account", mc_add_service,
     MC_BODY_NEW_SERVICE, MC_DECRYPTS | MC_ENCRYPTS},
    {ON_ACCOUNTS(POST, "UpdateServiceAccount", "accessKey "), "update-service-account",
     mc_edit_service, MC_BODY_SERVICE_EDIT, MC_DECRYPTS | MC_NO_CONTENT},
    {ON_ACCOUNTS(DELETE, "RemoveServiceAccount", "accessKey "), "delete-service-account",
     mc_remove_service, MC_NO_BODY, MC_NO_CONTENT},
    {ON_ACCOUNTS(GET, "GetServiceAccount", "accessKey "), "info-service-account", mc_show_service,
     MC_NO_BODY, MC_ENCRYPTS},
    {ON_ACCOUNTS(GET, "ListServiceAccounts", "user "), "list-service-accounts", mc_list_services,
     MC_NO_BODY, MC_ENCRYPTS},
    {ON_ACCOUNTS(GET, "GetAccessKey", "accessKey "), "info-access-key", mc_show_service, MC_NO_BODY,
     MC_ENCRYPTS},
    {ON_ACCOUNTS(GET, "ListAccessKeys",
                 "users all=true listType=all listType=svcacc-only listType=users-only "),
     "list-access-keys-bulk", mc_list_access_keys, MC_NO_BODY, MC_ENCRYPTS},
    {ON_ACCOUNTS(GET, "ListPolicyEntities", "user group policy "), "idp/builtin/policy-entities",
     mc_list_entities, MC_NO_BODY, MC_ENCRYPTS},
    {ON_ACCOUNTS(GET, "ServerInfo", "metrics "), "info", mc_show_server, MC_NO_BODY, MC_STATUS},
    {ON_QUOTA(PUT, "PutBucketQuota"), "set-bucket-quota", mc_set_quota, MC_BODY_QUOTA, 0},
    {ON_QUOTA(GET, "GetBucketQuota"), "get-bucket-quota", mc_show_quota, MC_NO_BODY, 0},
};

static bool matches(const struct mc_command *command, const struct http_head *head)
{
    struct parameter parameter;
    if (head->method != command->operation.method ||
        head->path_len != strlen(PREFIX) + strlen(command->path) ||
        memcmp(head->path + strlen(PREFIX), command->path, strlen(command->path)) != 0)
        return false;

    for (size_t at = 0; query_next(head->query, head->query_len, &at, &parameter);)
        if (!allow_list_has(command->operation.parameters, &parameter))
            return false;
    return true;
}

static enum s3_error read_bucket(struct s3 *s3)
{
    char path[KEY_BUCKET_MAX + 2] = "/";
    long len = key_query(s3->head->query, s3->head->query_len, "bucket", path + 1, sizeof path - 1);
    if (len <= 0 || strpbrk(path + 1, "/%"))
        return S3_InvalidBucketName;
    return s3_read_path(&s3->key, &s3->bucket_len, path, (size_t)len + 1);
}

static const struct s3_operation *find_operation(const struct http_head *head)
{
    for (size_t i = 0; i < countof(commands); i++)
        if (matches(&commands[i], head))
            return &commands[i].operation;
    return NULL;
}

bool mc_is_command(const struct http_head *head)
{
    return text_begins_with(head->path, head->path_len, PREFIX) && find_operation(head);
}

static enum s3_error choose(struct s3 *s3)
{
    if (!text_begins_with(s3->head->path, s3->head->path_len, PREFIX))
        return S3_XMinioAdminVersionMismatch;
    s3->operation = find_operation(s3->head);
    if (!s3->operation)
        return S3_NotImplemented;
    return s3->operation->target == ON_BUCKET ? read_bucket(s3) : S3_OK;
}

bool mc_dispatch(struct s3 *s3)
{
    s3->key = (struct key){}; /* The settings of a bucket named "minio" do not apply. */
    s3->bucket_len = 0;
    enum s3_error error = choose(s3);
    if (error)
        s3_refuse(s3, error, NULL);
    return !error;
}
