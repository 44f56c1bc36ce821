/*
 * This module lists a directory in the format of nginx's `autoindex_format json`, in pieces of
 * bounded size. All functions block and must run on a thread pool.
 */
#pragma once

#include "common/base/status.h"
#include "volume/objects/store.h"

struct buf;
struct listing;

/* LISTING_BASIC gives only what nginx gives: the name, type, mtime and size. LISTING_META adds the
 * attributes of files. LISTING_BELOW also adds the contents of subdirectories, if that is cheap.
 * See larder-protocol(7). */
enum listing_form { LISTING_BASIC, LISTING_META, LISTING_BELOW };

/* Opens the directory that `op` names, which stays open until listing_free(). `op` must outlive the
 * listing. Returns ST_NOT_FOUND if the path does not exist or is not a directory. Other errors
 * include ST_UNAVAILABLE and ST_IO. */
[[nodiscard]] enum status listing_begin(struct listing **listing, const struct store_op *op,
                                        enum listing_form form);

/* Adds the exact time and the stored headers to the attributes of each file. */
void listing_include_headers(struct listing *listing);

/* Lists the entries in the order of their inode numbers instead of their names, so that a hard disk
 * reads the inodes in one sweep. Call it before listing_next(). */
void listing_use_inode_order(struct listing *listing);

/* Appends about 64 KiB of the listing, and sets *more to false after the last piece. After an
 * error, the listing can only be freed. */
[[nodiscard]] enum status listing_next(struct listing *listing, struct buf *out, bool *more);

/* Appends the members that a listing with headers has for an open file, from its time onwards.
 * Changes object->headers. */
void listing_describe(struct store_object *object, struct buf *out);

/* Accepts NULL. */
void listing_free(struct listing *listing);
