/* Keeps a copy running on a machine of its store when the addresses, CA or access keys change. */
#pragma once

struct buf;
struct offsite_copies;

enum renewal {
    RENEWAL_FAILED,     /* The saved token does not work, or this machine has no copy. */
    RENEWAL_KEY_KEPT,   /* The token works, perhaps with new addresses or a new CA. */
    RENEWAL_KEY_CHANGED /* The store had refused the token, which now has a new secret key. */
};

/* Replaces the saved token if it has stopped working, and its store is the one on this machine. It
 * prints nothing, because the copy's next connection explains any failure. */
enum renewal offsite_renew_token(void);

/* Appends a paragraph that names the copies of other machines, if there are any, and says how to
 * give them new tokens. */
void offsite_advise_new_tokens(struct buf *out, const struct offsite_copies *copies);
