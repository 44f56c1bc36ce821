/* Describes the permissions of an access key as a policy, for clients that know only policies. */
#pragma once

struct buf;

/* Adds statements to an open JSON array. `permissions` has bits of enum right, and `prefixes` has
 * the form of that member of struct account_text. Returns false if a prefix is invalid. */
[[nodiscard]] bool permissions_add_statements(struct buf *out, unsigned permissions,
                                              const char *prefixes);
