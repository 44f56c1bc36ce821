/* Decides which policies a verified token gets, and issues its temporary access keys. */
#pragma once

#include "master/oidc/exchange.h"

/* Sets the exchange's `identity`, `name`, keys and `lacks_claims`, or appends the reason for a
 * refusal to its `why`. A second call replaces the results of the first. */
[[nodiscard]] enum exchange_result grant_keys(struct exchange *exchange);
