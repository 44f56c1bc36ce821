/*
 * Resolves arguments of the form s3://BUCKET/KEY, which means the key /BUCKET/KEY. As in `aws s3`,
 * nothing in such a URL is percent-decoded.
 *
 * "s3://b/k" is also the ordinary way to write the key /s3://b/k. This literal meaning wins if the
 * store has that key, so resolving a URL takes requests to the master.
 */
#pragma once

#include "tools/larder/terminal/arguments.h"

struct buf;
struct client;

/* What a command expects in the place of an argument. */
enum s3_url_use {
    S3_URL_KEY,
    S3_URL_PREFIX,
    S3_URL_FOLDER, /* A prefix to which the command adds a missing '/'. */
    S3_URL_PATH    /* A local file or directory. */
};

enum s3_url_meaning {
    S3_URL_FAILED, /* The lookup failed, and an error was printed. */
    S3_URL_LITERAL,
    S3_URL_BUCKET,
    /* The access key may write the literal key, but may not check whether it exists. */
    S3_URL_UNKNOWN
};

/* Returns whether the text begins with "s3://", in any letter case. */
bool s3_url_is(const char *text);
/* Returns whether the text is a URL, and not the path of an existing local file. */
bool s3_url_is_remote(const char *text);
/* Returns whether a URL ends in '/' or names only a bucket. */
bool s3_url_is_folder(const char *url);

/* Appends "/BUCKET/KEY" for a URL, or "/BUCKET/" if it names only a bucket. With `encode`, the
 * result is in the syntax of a KEY argument. */
void s3_url_convert(const char *url, bool encode, struct buf *out);

/* Looks up the meaning of a URL, and appends it to `out` as an ordinary argument. That is a URL
 * again only for S3_URL_LITERAL. `encoded` says whether the command percent-decodes arguments. */
[[nodiscard]] enum s3_url_meaning s3_url_resolve(struct client *client, const char *url,
                                                 enum s3_url_use use, bool encoded,
                                                 struct buf *out);

/* These return what the master says of a bucket, or false if it does not say. They print
 * nothing. */
bool s3_url_bucket_exists(struct client *client, const char *name);
bool s3_url_bucket_is_missing(struct client *client, const char *name);

/* Describes the arguments of a command. */
struct s3_url_plan {
    const char *master;
    bool raw;       /* Whether --raw was given, in which case no argument is a URL. */
    bool unencoded; /* Whether the command does not percent-decode arguments, even without --raw. */
    enum s3_url_use others, last; /* The uses of all arguments but the last, and of the last. */
    bool stores; /* The last argument that is not a path is the destination of new objects. */
    const char *advice; /* What to do instead of giving a URL for a local path. */
};

/* Resolves the URLs among the arguments, and calls `run` with the results. It sends no request if
 * there is no URL. If the plan stores objects at a URL, and that creates a bucket, it says so on
 * standard error, because the name may be mistyped. Returns the exit status. */
int s3_url_run(const struct s3_url_plan *plan, arguments_handler *run, void *arg, char *const *args,
               int count);
