/*
 * The environment variables that `larder server` reads. They are taken out of the environment, so
 * that no child process inherits a secret key.
 */
#pragma once

#include "common/base/options/options.h"

struct machine;
struct server_options;

/* The variables that do not simply stand for a setting. The others are in settings/table.c. */
enum variable {
    LARDER_ROOT_USER,
    LARDER_ROOT_USER_FILE,
    LARDER_ROOT_PASSWORD,
    LARDER_ROOT_PASSWORD_FILE,
    LARDER_FORMER_ROOT_PASSWORD,
    LARDER_FORMER_ROOT_PASSWORD_FILE,
    LARDER_API_LINE, /* The images set this for MinIO's command; see banner_print_api(). */
    MINIO_ROOT_USER,
    MINIO_ROOT_USER_FILE,
    MINIO_ROOT_PASSWORD,
    MINIO_ROOT_PASSWORD_FILE,
    MINIO_KMS_AUTO_ENCRYPTION,
    VARIABLES
};
extern const char *const variable_names[VARIABLES];

/* Fills `variables` and `environment` with the values, without surrounding white space. A blank
 * variable counts as unset. */
void variables_take(struct server_options *options);
/* Checks larder's own variables for settings, and adds them to `machine->variables`. For MinIO's,
 * see minio_options.h. */
[[nodiscard]] bool variables_apply(struct machine *machine);
/* Names every MINIO_ variable that is still in the environment in a warning, and removes it. Call
 * this after variables_take(), webhook_file_choose() and minio_openid_take() have taken theirs. */
void variables_drop_unused(void);
void variables_free(struct server_options *options);

/* Parses "on", "off" and their synonyms. Returns OPTION_UNSET for NULL and for any other value. */
[[nodiscard]] enum option_switch variables_switch(const char *value);
