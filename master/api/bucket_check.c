/* Implements bucket_check.h. s3/names.h describes the bucket marker. */
#include "master/api/bucket_check.h"

#include <stdio.h>
#include <stdlib.h>

#include "master/objects/catalog.h"
#include "master/objects/stored.h"

#define MISSING                                                                                    \
    "the bucket does not exist, and the policies of this access key do not allow creating it"

struct check {
    struct worker *worker;
    struct key marker;
    struct catalog page; /* Its limit is 0, so the first key is reported in `next`. */
    authorized *done;
    void *arg;
};

static void finish(struct check *check, enum status st)
{
    check->done(check->arg, st, st == ST_DENIED ? MISSING : NULL);
    catalog_free(&check->page);
    free(check);
}

static void listed(void *arg, enum status st)
{
    struct check *check = arg;
    finish(check, st || check->page.next.len ? st : ST_DENIED);
}

static void marker_checked(void *arg, enum status st)
{
    struct check *check = arg;
    if (st)
        catalog_start(&check->page, check->worker, listed, check);
    else
        finish(check, ST_OK);
}

void bucket_check_eager(struct worker *worker, const char *bucket, size_t len, authorized *done,
                        void *arg)
{
    if (len > KEY_BUCKET_MAX + 2) {
        done(arg, ST_DENIED, MISSING);
        return;
    }
    struct check *check = malloc(sizeof *check);
    if (!check) {
        done(arg, ST_NO_MEMORY, NULL);
        return;
    }
    *check = (struct check){.worker = worker, .page.names_only = true, .done = done, .arg = arg};
    buf_add(&check->page.prefix, bucket, len);
    check->marker.len = (size_t)snprintf(check->marker.bytes, sizeof check->marker.bytes,
                                         KEY_INTERNAL "b%.*s", (int)len - 1, bucket);
    stored_check_eager(worker, &check->marker, marker_checked, check);
}
