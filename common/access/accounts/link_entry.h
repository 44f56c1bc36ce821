/*
 * A *lasting link* is a URL of `larder share` that can be listed and revoked. It is signed by a
 * service account of its own, whose parent is the link's *creator*, and whose policy allows only
 * reading one object or version. master/accounts/links.h adds, lists and removes these accounts.
 *
 * They differ from other service accounts in these ways:
 *
 * 1. The secret key ends with a digest that involves the creator's secret key. A link therefore
 *    stops working when its creator is rotated, by whatever means.
 * 2. Only the stored table has them. No credentials file, export or backup can contain or supply
 *    one, so none can bring a revoked link back, and the table need not remember removed links.
 * 3. They have their own limits, and do not count against the table's.
 */
#pragma once

struct buf;

/* The access key of a link starts with this. No request can add another access key with a '#'. */
#define LINK_ENTRY "shared-link#"

/* Returns the name of the link that an entry holds, or NULL if it holds something else. */
const char *link_entry_name(const char *entry_name);

/* Appends the access key of a link as its URL spells it, which is with unreserved characters only.
 * For example, "shared-link#a&b" becomes "shared-link-a~26b". */
void link_spelling_add(struct buf *out, const char *entry_name);
/* Reverses link_spelling_add() in place. Returns false if `text` is not spelt in that way. */
[[nodiscard]] bool link_spelling_decode(char *text);

/* Appends a random secret key for a link. Returns false if the kernel provides no random bytes, or
 * if OpenSSL fails. */
[[nodiscard]] bool link_secret_add(struct buf *out, const char *creator_secret);
/* Returns whether link_secret_add() has made `secret` from this secret key of the creator. */
[[nodiscard]] bool link_secret_matches(const char *secret, const char *creator_secret);
