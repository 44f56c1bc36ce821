/*
 * Recognizes the objects of a restored index whose replicas were all copied without attributes.
 *
 * Such a file shows only when it was copied. A key that is deleted and written again reuses
 * generation 0, so only the content shows whether the file is the object in the index. If the
 * index's MD5 were applied to a later object, the volume servers would quarantine that object.
 */
#ifndef LARDER_TOOLS_COPIED_FILES_H
#define LARDER_TOOLS_COPIED_FILES_H

struct http_fetcher;
struct inventory;
struct record;
struct scan_group;

/* If `known` has generation 0 and its files have no attributes, reads them until a replica or K
 * fragments match its MD5s. Their creation times are then cleared, so that resolve() does not treat
 * them as a new object. The same is done if none is found to differ. `known` may be NULL. */
void copied_files_recognize(struct http_fetcher *fetcher, const struct inventory *inventory,
                            const struct record *known, struct scan_group *group);

#endif
