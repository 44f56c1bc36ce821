/* Keeps a copy running on a machine of its store when the addresses, CA or access keys change. */
#ifndef LARDER_TOOLS_OFFSITE_RENEWAL_H
#define LARDER_TOOLS_OFFSITE_RENEWAL_H

struct buf;
struct offsite_copies;

/* Replaces the saved token if it has stopped working, and its store is the one on this machine.
 * Otherwise it prints nothing, because the next connection explains any failure. The process must
 * have no other threads, and must not have connected to a store. */
void offsite_renew_token(void);

/* Appends a paragraph that names the copies of other machines, if there are any, and says how to
 * give them new tokens. */
void offsite_advise_new_tokens(struct buf *out, const struct offsite_copies *copies);

#endif
