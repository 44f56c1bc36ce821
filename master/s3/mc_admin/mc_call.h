/* Declares the state of one admin request (mc_commands.h), and the functions that translate MinIO's
 * commands into larder's accounts and settings. */
#pragma once

#include "common/access/accounts/account_request.h"
#include "common/protocol/groups.h"
#include "master/s3/dispatch.h"
#include "master/s3/errors.h"
#include "master/s3/mc_admin/mc_body.h"

struct mc_call {
    struct s3 *s3;
    /* The request. */
    struct buf subject; /* The user, group, service account or policy that the query names. */
    struct buf value;   /* The subject's new status or policies, from the query. */
    struct buf text;    /* The body, decrypted. */
    struct mc_body body;
    /* `table` has all accounts and policies. `found` is the entry that was last looked up. */
    struct account_table table;
    struct account_text found;
    struct group_list groups; /* See mc_read_groups(). */
    /* The result. */
    struct account_request change; /* If it has no name, nothing is changed. */
    /* If this has a name, it is applied instead of `change`, which then serves only the logs. */
    struct group_change group_change;
    struct buf names; /* The array behind the list in `group_change`. */
    struct buf out;   /* The response. */
    const char *why;  /* A static text that replaces the error's default message, or NULL. */
    bool is_corrupt;  /* A stored entry is invalid, so the result must not be used. */
};

/* A translation fills in the result, but neither stores anything nor responds. It runs again if
 * another change of the accounts came first. */
typedef enum s3_error mc_translation(struct mc_call *call);

enum mc_flags {
    MC_DECRYPTS = 1,   /* The request's body is encrypted. */
    MC_ENCRYPTS = 2,   /* The response's body is encrypted. */
    MC_NO_CONTENT = 4, /* Success is a 204. */
    MC_STATUS = 8 /* The command shows the store's state, and needs only the admin permission. */
};

struct mc_command {
    /* This member must be first, so that s3->operation can be cast to the command. */
    struct s3_operation operation;
    const char *path;
    mc_translation *translate;
    enum mc_body_kind body;
    unsigned flags;
};

void mc_start(struct s3 *s3);

static inline enum s3_error mc_refusal(struct mc_call *call, enum s3_error error, const char *why)
{
    call->why = why;
    return error;
}

/* Returns a detail of call->found, or "" if it is not set. */
static inline const char *mc_detail(const struct mc_call *call, enum account_detail detail)
{
    return call->found.details[detail] ? call->found.details[detail] : "";
}

/* --- mc_users.c --- */

/* What an access key is to MinIO: a user has policies, and a service account has a parent. */
enum mc_kind { MC_MISSING, MC_USER, MC_SERVICE, MC_KEY_WITH_PERMISSIONS };

/* These functions set call->found: to any entry of the table, to an access key, or to a user. */
bool mc_find_entry(struct mc_call *call, const char *name);
enum mc_kind mc_find_key(struct mc_call *call, const char *name);
[[nodiscard]] enum s3_error mc_find_user(struct mc_call *call, const char *name);
/* Begins call->change for an access key, with the secret key and the status of the body. */
[[nodiscard]] enum s3_error mc_change_key(struct mc_call *call, enum account_action action,
                                          const char *name);
mc_translation mc_add_user, mc_remove_user, mc_set_user_status, mc_show_user, mc_list_users;

/* --- mc_groups.c --- */

/* Sets call->found. */
[[nodiscard]] enum s3_error mc_find_group(struct mc_call *call, const char *name);
/* Fills in call->groups, and returns it. A translation may call this only once. */
const struct group_list *mc_read_groups(struct mc_call *call);
/* Gives a group the policies in call->change.wanted. */
[[nodiscard]] enum s3_error mc_change_group_policies(struct mc_call *call, const char *group);
mc_translation mc_change_members, mc_set_group_status, mc_show_group, mc_list_groups;

/* --- mc_policies.c --- */

/* Appends a policy with the statements of all the policies of a user and its groups. It replaces
 * call->found. */
void mc_merge_policies(struct mc_call *call, const char *user, struct buf *out);
mc_translation mc_create_policy, mc_remove_policy, mc_show_policy, mc_list_policies,
    mc_attach_policies, mc_detach_policies, mc_set_policies, mc_set_group_policies;

/* --- mc_service_accounts.c --- */

mc_translation mc_add_service, mc_edit_service, mc_remove_service, mc_show_service,
    mc_list_services;

/* Appends the member "expiration". */
void mc_put_expiry(struct buf *out, uint64_t ms);

/* --- mc_relations.c --- */

mc_translation mc_list_access_keys, mc_list_entities;

/* --- mc_info.c --- */

mc_translation mc_show_server;

/* --- mc_quotas.c --- */

/* mc_set_quota() leaves the setting's document in `out`. */
mc_translation mc_set_quota, mc_show_quota;
