/* Redeems the authorization code of a sign-in to the console (OpenID Connect Core, 3.1.3). */
#pragma once

#include "master/oidc/exchange.h"

/* Sets exchange->parsed to the ID token, which is not checked yet. If that lacks a claim that
 * matters, it also sets exchange->userinfo. On failure, it appends the reason to exchange->why.
 * This function blocks, and must run in the pool of issuer_code_client(). */
[[nodiscard]] enum exchange_result code_flow_redeem(struct exchange *exchange);
/* Uses up `tokens` to read `profile`, which stays NULL if that fails. It blocks too. */
void code_flow_read_profile(struct exchange *exchange);
