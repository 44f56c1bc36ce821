/* The steps of `larder offsite token`. If they return false, they have printed why. */
#ifndef LARDER_TOOLS_OFFSITE_TOKEN_COMMAND_H
#define LARDER_TOOLS_OFFSITE_TOKEN_COMMAND_H

#include "tools/larder/offsite/token.h"

struct client;

/* Sets the token's store ID, masters and CA to those of the administrator's store. */
bool token_command_set_addresses(struct client *admin, struct offsite_token *token) MUST_CHECK;
/* Creates an access key that can only read, and puts it into the token. */
bool token_command_add_reader(struct client *admin, struct offsite_token *token) MUST_CHECK;

#endif
