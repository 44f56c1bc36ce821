/* Parses the JSON bodies of MinIO's admin API. */
#pragma once

#include "common/base/buf.h"

enum { MC_BODY_MAX = 64 * 1024 };

enum mc_body_kind {
    MC_NO_BODY,
    MC_BODY_USER,
    MC_BODY_ATTACHMENT,
    MC_BODY_NEW_SERVICE,
    MC_BODY_SERVICE_EDIT,
    MC_BODY_QUOTA,
    MC_BODY_MEMBERS,
    MC_BODY_KINDS
};

/* A field that the body omits is NULL, 0 or empty. */
struct mc_body {
    struct json *json; /* Owns the strings. */
    const char *access_key, *secret_key, *user, *group, *name, *description;
    const char *status;  /* STATUS_ENABLED or STATUS_DISABLED. */
    struct buf policies; /* Names, separated by commas. */
    bool has_document;   /* If true while `document` is empty, the inline policy is removed. */
    struct buf document;
    uint64_t expires_ms; /* It may be EXPIRES_NEVER. */
    uint64_t quota;
    const struct json *members; /* A list of strings that is not empty. */
    bool removes;               /* The members are removed from the group instead of added. */
};

/* Fills in a zeroed struct. Returns false and appends to `why` if the text is malformed, or sets a
 * member that is unknown for this kind of body. Such a member is not ignored, because it might be a
 * restriction. Call mc_body_free() in both cases. */
[[nodiscard]] bool mc_body_parse(struct mc_body *body, enum mc_body_kind kind,
                                 const struct buf *text, struct buf *why);
void mc_body_free(struct mc_body *body);

/* Returns STATUS_ENABLED for "enabled" or "on", STATUS_DISABLED for "disabled" or "off", and
 * otherwise NULL. */
const char *mc_status(const char *word);
#define MC_BAD_STATUS "The status must be 'enabled' or 'disabled'"
