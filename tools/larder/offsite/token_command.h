/* The steps of `larder offsite token`. If they return false, they have printed why. */
#pragma once

#include "tools/larder/offsite/token.h"

struct client;

/* Sets the token's masters to those of the client. */
void token_command_set_masters(struct offsite_token *token, struct client *client);
/* Sets the token's CA to the certificates in the file `path`. The token gets no CA if `path` is
 * NULL, or if `masters` does not use HTTPS. */
[[nodiscard]] bool token_command_set_ca(struct offsite_token *token, const char *masters,
                                        const char *path);
/* Creates an access key that can only read, and puts it into the token. */
[[nodiscard]] bool token_command_add_reader(struct client *admin, struct offsite_token *token);
